/* inspect_keys.c - prints the keys, the history and the leases for `holdfast inspect state`.
 *
 * Only the state machine knows how these are stored, so they are read through it, one batch per
 * read transaction.  If the node is running, later batches may show a later state. */
#include <tools/inspect/inspect_keys.h>

#include <backup/export_format.h>
#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/slice.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_import.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_reads.h>
#include <tools/inspect/inspect_auth.h>
#include <tools/inspect/inspect_line.h>
#include <tools/inspect/inspect_output.h>
#include <tools/readonly_walk.h>
#include <wire/command/command.h>
#include <wire/kv.h>

#include <stdio.h>

struct keys_walk {
    struct inspect *inspect;
    struct inspect_line line;
    /* The key after which the listing of the current lease's keys continues, or NULL if that lease
     * has no more keys. */
    struct blob *after;
    uint64_t lease; /* The id of the lease that was printed last. */
    /* When the history of keys is printed, `at` is the next change to print.  `end` is where the
     * history ended when the command began.  Printing stops there, so that the command finishes
     * even if the node keeps writing. */
    struct kv_position at, end;
};

static bool wants_more(const struct keys_walk *walk)
{
    return walk->inspect->shown < walk->inspect->limit;
}

static struct inspect_line *begin_line(struct keys_walk *walk)
{
    const struct inspect *inspect = walk->inspect;
    line_begin(&walk->line, inspect->out, inspect->json, KEY_SHOWN_MAX);
    if (inspect->json)
        line_text(&walk->line, "table", inspect_table_names[inspect->table]);
    return &walk->line;
}

static void end_line(struct keys_walk *walk)
{
    line_end(&walk->line);
    walk->inspect->shown++;
}

static void write_item(struct inspect_line *line, const struct kv_item *item)
{
    line_u64(line, "create_revision", item->create_revision);
    line_u64(line, "version", item->version);
    line_u64(line, "size", item->value.size);
    line_bytes(line, "value", item->value);
    if (item->lease != 0)
        line_id(line, "lease", item->lease);
}

static bool show_key(void *arg, const struct kv_item *item, struct key_lease lease, bool is_damaged)
{
    (void)lease;
    struct keys_walk *walk = arg;
    struct inspect_line *line = begin_line(walk);
    line_bytes(line, "key", item->key);
    line_u64(line, "revision", item->revision);
    if (is_damaged) {
        line_bool(line, "damaged", true);
        walk->inspect->damaged++;
    } else {
        write_item(line, item);
    }
    end_line(walk);
    return wants_more(walk);
}

/* Prints a key in the format that `holdfast import` reads.  A damaged key is skipped with a
 * warning. */
static bool export_key(void *arg, const struct kv_item *item, struct key_lease lease,
                       bool is_damaged)
{
    struct keys_walk *walk = arg;
    if (is_damaged) {
        fputs("holdfast: skipping the damaged key ", stderr);
        text_quote(stderr, item->key, KEY_SHOWN_MAX);
        fputc('\n', stderr);
        walk->inspect->damaged++;
        return true;
    }
    bool has_granted_lease = lease.ttl_ms != 0 && !lease.is_implicit;
    export_write_item(&(struct export_writer){ .out = walk->inspect->out },
                      &(struct export_item){ item->key, item->value, lease.ttl_ms,
                                             has_granted_lease ? item->lease : 0,
                                             lease.expires_ms });
    walk->inspect->shown++;
    return wants_more(walk);
}

static void show_change(struct keys_walk *walk, const struct kv_change *change)
{
    struct inspect_line *line = begin_line(walk);
    line_u64(line, "revision", change->item.revision);
    line_word(line, "type", change->deleted ? "delete" : "put");
    line_bytes(line, "key", change->item.key);
    if (!change->deleted)
        write_item(line, &change->item);
    if (change->expired)
        line_bool(line, "expired", true);
    if (change->author.size > 0)
        line_name(line, "by", change->author);
    end_line(walk);
}

/* Prints the next batch of changes.  Repeated calls print a contiguous range of revisions.  The
 * range begins at the oldest revision whose changes are all still stored, and ends at the revision
 * that was current at the first call. */
static enum err show_changes(void *arg, struct statemachine *sm, bool *done)
{
    struct keys_walk *walk = arg;
    struct changes_query query = { .bytes_max = PAGE_BYTES_MAX,
                                   .revision_bytes_max = PAGE_BYTES_MAX,
                                   .with_authors = true };
    unsigned char buf[KEY_SIZE_MAX];
    struct encoded_items page = { 0 };
    struct kv_change change;
    uint64_t work = WORK_SLICE;
    list_query_range(&(struct list_query){ .prefix = walk->inspect->prefix }, buf, &query.lower,
                     &query.upper);
    if (walk->end.revision == 0)
        walk->end = kv_view_at(statemachine_applied_revision(sm));
    if (walk->at.revision < statemachine_oldest_watchable(sm))
        walk->at = (struct kv_position){ statemachine_oldest_watchable(sm), 0 };
    enum err err = statemachine_changes(sm, &query, &walk->at, &page, &work);
    for (size_t at = 0; wants_more(walk) && encoded_items_next_change(&page, &at, &change);)
        show_change(walk, &change);
    *done = !wants_more(walk) || !kv_position_before(walk->at, walk->end);
    encoded_items_clear(&page);
    return err;
}

static void show_leased_key(struct keys_walk *walk, struct slice key)
{
    struct inspect_line *line = begin_line(walk);
    line_id(line, "lease", walk->lease);
    line_bytes(line, "key", key);
    end_line(walk);
}

/* Prints the next batch of the keys that are attached to the lease walk->lease.  If more keys
 * remain, walk->after is set to the key after which to continue, and otherwise to NULL. */
static enum err show_leased_keys(struct keys_walk *walk, struct statemachine *sm)
{
    struct list_result page = { 0 };
    struct kv_item item;
    uint64_t work = UINT64_MAX;
    struct slice after = walk->after != NULL ? blob_slice(walk->after) : slice_of(NULL, 0);
    enum err err = statemachine_lease_keys(sm, walk->lease, after, &page, &work);
    for (size_t at = 0; wants_more(walk) && encoded_items_next(&page.items, &at, &item);)
        if (slice_has_prefix(item.key, walk->inspect->prefix))
            show_leased_key(walk, item.key);
    blob_unref(walk->after);
    walk->after = page.more ? blob_ref(page.last) : NULL;
    list_result_clear(&page);
    return err;
}

/* Prints each lease followed by its keys, and returns after about PAGE_KEYS_MAX lines.  The next
 * call continues from there. */
static enum err show_leases(void *arg, struct statemachine *sm, bool *done)
{
    struct keys_walk *walk = arg;
    uint64_t end = walk->inspect->shown + PAGE_KEYS_MAX;
    enum err err = OK;
    while (err == OK && walk->inspect->shown < end && wants_more(walk)) {
        if (walk->after == NULL) {
            struct lease lease;
            enum err found = statemachine_read_next_lease(sm, walk->lease, &lease);
            if (found != OK) {
                err = found == ERR_NO_LEASE ? OK : found;
                break;
            }
            walk->lease = lease.info.id;
            const struct command grant = { .type = COMMAND_SET_LEASE, .lease = lease.info };
            inspect_write_auth(begin_line(walk), &grant);
            end_line(walk);
        }
        err = show_leased_keys(walk, sm);
    }
    *done = walk->inspect->shown < end || !wants_more(walk);
    return err;
}

static void print_buffered(void *arg)
{
    const struct keys_walk *walk = arg;
    inspect_print(walk->inspect);
}

enum err inspect_walk_keys(struct inspect *inspect, struct readonly *readonly)
{
    struct keys_walk keys = { .inspect = inspect, .at = { .revision = 1 } };
    struct walk walk = { .readonly = readonly, .arg = &keys, .after_txn = print_buffered };
    if (inspect->prefix.size > KEY_SIZE_MAX)
        return OK; /* No key can have such a long prefix. */
    if (inspect->table == INSPECT_KV)
        return walk_keys(&walk, inspect->prefix, inspect->export ? export_key : show_key);
    enum err err = walk_statemachine(
        &walk, inspect->table == INSPECT_HISTORY ? show_changes : show_leases, &keys);
    blob_unref(keys.after);
    return err;
}
