/* expiry_backlog.c - sorts a large backlog of expired keys by name, and builds the COMMAND_EXPIRE
 * entries that delete them.
 *
 * Sorting a million keys at once would block the event loop, so this is a merge sort in small
 * steps.  Each iteration of the event loop reads some keys, and sorts them into a *list*.  The
 * lists are merged later, while the commands are built. */
#include <node/requests/leases/expiry_backlog.h>

#include <base/arithmetic.h>
#include <base/err.h>
#include <base/rb_tree.h>
#include <base/slice.h>
#include <node/replication/lease_clock.h>
#include <wire/command/command.h>
#include <wire/kv.h>

#include <stdlib.h>

enum {
    /* The memory for sorting expired keys is limited to the option --write-buffer divided by this
     * number.  For example, a --write-buffer of 64 MiB allows 32 MiB, enough for a million keys of
     * 30 bytes. */
    WRITE_BUFFER_DIVISOR = 2,
    /* Sorting one key, or adding it to a COMMAND_EXPIRE, costs WORK_KEY + size / BYTES_PER_WORK
     * units of work. */
    WORK_KEY = 8,
    BYTES_PER_WORK = 64,
    LENGTH_PREFIX_SIZE = 2,
};

/* A list of expired keys in ascending order. */
struct sorted_list {
    RB_ENTRY(sorted_list) link;
    size_t next_offset; /* The offset in `keys` of the first key that is not consumed yet. */
    size_t end_offset;
    /* The keys, back to back.  Each has a length prefix of LENGTH_PREFIX_SIZE bytes. */
    unsigned char keys[];
};

static struct slice next_key(const struct sorted_list *list)
{
    const unsigned char *header = list->keys + list->next_offset;
    return slice_of(header + LENGTH_PREFIX_SIZE, little_endian_get(header, LENGTH_PREFIX_SIZE));
}

/* Orders two sorted lists of keys by their next key, for a merge sort. */
static int compare_lists(const struct sorted_list *a, const struct sorted_list *b)
{
    int order = slice_compare(next_key(a), next_key(b));
    if (order != 0)
        return order;
    /* Both lists can contain the same key, if the key expired, was put again, and expired again.
     * RB_INSERT rejects equal elements, so break the tie by address. */
    return ((uintptr_t)a > (uintptr_t)b) - ((uintptr_t)a < (uintptr_t)b);
}

RB_GENERATE_PRIVATE(sorted_lists, sorted_list, link, compare_lists)

static void free_lists(struct expiry_backlog *backlog)
{
    for (struct sorted_list *list; (list = RB_ROOT(&backlog->lists)) != NULL; free(list))
        RB_REMOVE(sorted_lists, &backlog->lists, list);
}

void expiry_backlog_clear(struct expiry_backlog *backlog)
{
    free_lists(backlog);
    *backlog = (struct expiry_backlog){ 0 };
}

static void spend_on_keys(struct node *node, size_t n, size_t bytes)
{
    node_spend(node, n * WORK_KEY + bytes / BYTES_PER_WORK);
}

/* ---- collecting and sorting the expired keys */

static int compare_keys(const void *a, const void *b)
{
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

/* Sorts the keys of `page`, and adds them to the backlog as one sorted list.  `page` has at most
 * `n_max` keys. */
static void add_list(struct node *node, struct expiry_backlog *backlog,
                     const struct encoded_items *page, size_t n_max)
{
    struct slice *keys = memory_new_array(n_max, sizeof *keys);
    struct kv_item item;
    size_t n = 0, bytes = 0;
    for (size_t at = 0; encoded_items_next(page, &at, &item); n++) {
        keys[n] = item.key;
        bytes += item.key.size;
    }
    qsort(keys, n, sizeof *keys, compare_keys);
    size_t list_bytes = sizeof(struct sorted_list) + n * LENGTH_PREFIX_SIZE + bytes;
    struct sorted_list *list = memory_new(list_bytes);
    for (size_t i = 0; i < n; i++) {
        little_endian_put(list->keys + list->end_offset, keys[i].size, LENGTH_PREFIX_SIZE);
        slice_copy(list->keys + list->end_offset + LENGTH_PREFIX_SIZE, keys[i]);
        list->end_offset += LENGTH_PREFIX_SIZE + keys[i].size;
    }
    free(keys);
    RB_INSERT(sorted_lists, &backlog->lists, list);
    backlog->n_keys += n;
    backlog->key_bytes += bytes;
    backlog->memory_bytes += list_bytes;
    spend_on_keys(node, n, bytes);
}

static void end_collecting(struct expiry_backlog *backlog)
{
    backlog->has_collected = true;
    /* Deleting keys in sorted order rewrites fewer disk pages, but that pays only for many keys.
     * So discard the collected keys if they are few.  The leader then proposes COMMAND_EXPIRE
     * without a list of keys, and the state machine finds the expired keys itself. */
    if (backlog->n_keys < EXPIRY_SORTED_KEYS_MIN)
        free_lists(backlog);
    /* Estimate how many further commands, without a list of keys, will be needed to remove the
     * leases.  An underestimate is harmless: the leader's next check for expired leases finds the
     * rest. */
    uint64_t commands_for_count_limit = backlog->cursor.n_leases / EXPIRE_KEYS_MAX;
    uint64_t commands_for_size_limit = backlog->key_bytes / EXPIRE_BYTES_MAX;
    backlog->lease_commands_left = 1 + max_u64(commands_for_count_limit, commands_for_size_limit);
}

bool expiry_backlog_is_full(uint64_t memory_bytes, uint64_t write_buffer_bytes)
{
    return memory_bytes >= write_buffer_bytes / WRITE_BUFFER_DIVISOR;
}

static void collect_keys(struct node *node, struct expiry_backlog *backlog)
{
    /* Spend only half of this loop iteration's processor time on reading expired keys.  The rest is
     * for sorting them, and for the expiry of other leases in leases_run. */
    uint64_t allowed_work = node->work / 2, work = allowed_work;
    uint64_t n_before = backlog->cursor.n_leases;
    struct encoded_items page = { 0 };
    enum err err = statemachine_list_due_keys(node->sm, lease_clock_at(node, node->now_ms),
                                              &backlog->cursor, &page, &work);
    node_spend(node, allowed_work - work);
    if (page.size > 0)
        add_list(node, backlog, &page, backlog->cursor.n_leases - n_before);
    encoded_items_clear(&page);
    /* A read error need not be reported here.  Applying the next COMMAND_EXPIRE reads the same
     * rows, and reports the error then. */
    if (err != OK || backlog->cursor.has_ended ||
        expiry_backlog_is_full(backlog->memory_bytes, node->config.write_buffer_bytes))
        end_collecting(backlog);
}

/* ---- building the commands */

static struct blob *encode_next_keys(struct node *node, struct expiry_backlog *backlog)
{
    struct slice keys[EXPIRE_KEYS_MAX];
    /* `keys` points into the sorted lists, so exhausted lists are freed only after the
     * encoding. */
    struct sorted_list *exhausted[EXPIRE_KEYS_MAX];
    size_t n = 0, n_exhausted = 0, bytes = 0;
    for (; !command_expire_is_full(n, bytes) && !RB_EMPTY(&backlog->lists); n++) {
        struct sorted_list *list = RB_MIN(sorted_lists, &backlog->lists);
        RB_REMOVE(sorted_lists, &backlog->lists, list);
        keys[n] = next_key(list);
        bytes += keys[n].size;
        list->next_offset += LENGTH_PREFIX_SIZE + keys[n].size;
        if (list->next_offset < list->end_offset)
            RB_INSERT(sorted_lists, &backlog->lists, list);
        else
            exhausted[n_exhausted++] = list;
    }
    struct blob *command = command_encode_expire_keys(keys, n);
    for (size_t i = 0; i < n_exhausted; i++)
        free(exhausted[i]);
    spend_on_keys(node, n, bytes);
    return command;
}

struct blob *expiry_backlog_next_command(struct node *node, struct expiry_backlog *backlog)
{
    if (!backlog->has_collected) {
        collect_keys(node, backlog);
        return NULL;
    }
    if (!RB_EMPTY(&backlog->lists))
        return encode_next_keys(node, backlog);
    backlog->lease_commands_left--;
    if (backlog->lease_commands_left == 0)
        expiry_backlog_clear(backlog);
    return command_encode_expire();
}
