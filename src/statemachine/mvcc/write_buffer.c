/* write_buffer.c - the ordered maps of the write buffer, on red-black trees.
 *
 * A node holds its key and row, so that a change costs one allocation and the batch for the state
 * store needs no copy: its slices point into the nodes. */
#include "write_buffer.h"

#include <holdfast/panic.h>

#include <stdlib.h>

enum {
    NODE_OVERHEAD = 16 + sizeof(struct state_change), /* malloc's, and its place in the batch */
    PAGE_SHARES = 16,
    INLINE_ROW_MAX = 2048,   /* LMDB gives a larger row pages of its own, which are only freed */
    NEIGHBOUR_REVISIONS = 4, /* changes that are this close are probably in the same page */
};

/* Zero padding can make the heads of a shorter and a longer key equal.  The sizes then decide, as
 * for any common prefix. */
static int node_compare(const struct buffer_node *a, const struct buffer_node *b)
{
    for (int i = 0; i < BUFFER_HEAD; i++)
        if (a->head[i] != b->head[i])
            return a->head[i] < b->head[i] ? -1 : 1;
    if (a->key_size > sizeof a->head && b->key_size > sizeof b->head)
        return slice_compare(buffer_key(a), buffer_key(b));
    return (a->key_size > b->key_size) - (a->key_size < b->key_size);
}

/* RB_GENERATE_STATIC relies on a name that libbsd's header leaves undefined on Linux. */
RB_GENERATE_INTERNAL(buffer_tree, buffer_node, link, node_compare, static __attribute__((unused)))

static uint64_t head_word(struct slice key, size_t from)
{
    const unsigned char *bytes = key.data;
    uint64_t word = 0;
    if (key.size >= from + sizeof word)
        return big_endian_get(bytes + from, sizeof word);
    for (size_t i = from; i < key.size; i++)
        word |= (uint64_t)bytes[i] << (56 - 8 * (i - from));
    return word;
}

static struct buffer_node probe_of(struct slice key)
{
    struct buffer_node probe = { .key = key.data, .key_size = (uint16_t)key.size };
    for (size_t i = 0; i < BUFFER_HEAD; i++)
        probe.head[i] = head_word(key, i * sizeof probe.head[0]);
    return probe;
}

/* ---- searching */

static bool is_after_last(const struct buffer_table *table, const struct buffer_node *probe)
{
    return table->last == NULL || node_compare(table->last, probe) < 0;
}

static struct buffer_node *find(struct buffer_table *table, struct buffer_node *probe)
{
    if (is_after_last(table, probe))
        return NULL;
    if (table->found == NULL || node_compare(table->found, probe) != 0)
        table->found = RB_FIND(buffer_tree, &table->tree, probe);
    return table->found;
}

struct buffer_node *buffer_find(struct write_buffer *buffer, enum state_table table,
                                struct slice key)
{
    if (buffer->tables[table].last == NULL)
        return NULL;
    struct buffer_node probe = probe_of(key);
    return find(&buffer->tables[table], &probe);
}

struct buffer_node *buffer_step(struct buffer_node *node, bool backward)
{
    return backward ? RB_PREV(buffer_tree, NULL, node) : RB_NEXT(buffer_tree, NULL, node);
}

struct buffer_node *buffer_seek(struct write_buffer *buffer, enum state_table table,
                                struct slice key, bool backward)
{
    struct buffer_table *rows = &buffer->tables[table];
    struct buffer_node probe = probe_of(key);
    if (is_after_last(rows, &probe) || (backward && key.size == 0))
        return backward ? rows->last : NULL;
    struct buffer_node *node = RB_NFIND(buffer_tree, &rows->tree, &probe);
    return backward && node_compare(node, &probe) != 0 ? buffer_step(node, true) : node;
}

/* ---- accounting */

/* `sign` is 1 or -1. */
static void account(struct write_buffer *buffer, enum state_table table,
                    const struct buffer_node *node, int sign)
{
    uint64_t bytes = sizeof *node + NODE_OVERHEAD + node->key_size + node->row_size;
    buffer->n += (size_t)sign;
    buffer->bytes += (uint64_t)sign * bytes;
    buffer->tables[table].page_shares += (uint64_t)sign * node->page_share;
    if (table == TABLE_REVISIONS && !node->tombstone)
        buffer->appended_bytes += (uint64_t)sign * bytes;
}

static bool has_neighbour(struct buffer_node *node)
{
    const struct buffer_node *before = buffer_step(node, true), *after = buffer_step(node, false);
    return (before != NULL && node->head[0] - before->head[0] <= NEIGHBOUR_REVISIONS) ||
           (after != NULL && after->head[0] - node->head[0] <= NEIGHBOUR_REVISIONS);
}

static uint8_t page_share_of(const struct write_buffer *buffer, enum state_table table,
                             struct buffer_node *node)
{
    if (table != TABLE_REVISIONS)
        return buffer->dense ? 1 : PAGE_SHARES;
    if (!node->tombstone && !buffer->scattered)
        return 0;
    if (!has_neighbour(node))
        return PAGE_SHARES;
    size_t bytes = node->tombstone ? buffer->swept_bytes : node->row_size;
    return (uint8_t)(1 + (bytes < INLINE_ROW_MAX ? bytes : 0) * PAGE_SHARES / INLINE_ROW_MAX);
}

struct buffer_usage buffer_usage_of(const struct write_buffer *buffer)
{
    uint64_t shares = 0;
    for (int table = 0; table < TABLE_REVISIONS; table++)
        shares += buffer->tables[table].page_shares;
    return (struct buffer_usage){ buffer->bytes, buffer->appended_bytes, shares / PAGE_SHARES,
                                  buffer->tables[TABLE_REVISIONS].page_shares / PAGE_SHARES };
}

/* ---- changing */

static void insert(struct buffer_table *table, struct buffer_node *node)
{
    if (!is_after_last(table, node)) {
        ASSERT(RB_INSERT(buffer_tree, &table->tree, node) == NULL);
        return;
    }
    RB_SET(node, table->last, link);
    if (table->last != NULL)
        RB_RIGHT(table->last, link) = node;
    else
        RB_ROOT(&table->tree) = node;
    buffer_tree_RB_INSERT_COLOR(&table->tree, node);
    table->last = node;
}

static void remove_node(struct write_buffer *buffer, enum state_table table,
                        struct buffer_node *node)
{
    struct buffer_table *rows = &buffer->tables[table];
    if (node == rows->last)
        rows->last = buffer_step(node, true);
    rows->found = NULL;
    RB_REMOVE(buffer_tree, &rows->tree, node);
    account(buffer, table, node, -1);
    free(node);
}

/* `wanted` is a probe with the flags and the row size of the new node. */
static struct buffer_node *add_node(struct write_buffer *buffer, enum state_table table,
                                    const struct buffer_node *wanted, struct buffer_node *old)
{
    struct buffer_node *node =
        memory_grow(NULL, 1, sizeof *node + wanted->key_size + wanted->row_size);
    *node = *wanted;
    node->key = memcpy(node->bytes, wanted->key, wanted->key_size);
    if (old != NULL)
        remove_node(buffer, table, old);
    insert(&buffer->tables[table], node);
    node->page_share = page_share_of(buffer, table, node);
    account(buffer, table, node, 1);
    return node;
}

unsigned char *buffer_put(struct write_buffer *buffer, enum state_table table, struct slice key,
                          size_t row_size, bool is_new)
{
    struct buffer_node probe = probe_of(key), *node = find(&buffer->tables[table], &probe);
    ASSERT(key.size > 0 && key.size <= UINT16_MAX && row_size <= UINT32_MAX);
    if (node == NULL || node->tombstone || node->row_size != row_size) {
        probe.row_size = (uint32_t)row_size;
        probe.is_new = node != NULL ? node->is_new : is_new;
        node = add_node(buffer, table, &probe, node);
    }
    return node->bytes + node->key_size;
}

void buffer_delete(struct write_buffer *buffer, enum state_table table, struct slice key)
{
    struct buffer_node probe = probe_of(key), *node = find(&buffer->tables[table], &probe);
    probe.tombstone = true;
    if (node != NULL && node->is_new)
        remove_node(buffer, table, node);
    else if (node == NULL || !node->tombstone)
        add_node(buffer, table, &probe, node);
}

/* ---- as a whole */

void buffer_changes(struct write_buffer *buffer, struct state_change *out)
{
    struct buffer_node *node;
    for (enum state_table table = 0; table < STATE_TABLES; table++)
        RB_FOREACH (node, buffer_tree, &buffer->tables[table].tree)
            *out++ = (struct state_change){
                table, buffer_key(node), node->tombstone ? slice_of(NULL, 0) : buffer_row(node)
            };
}

static void free_tree(struct buffer_node *root)
{
    if (root == NULL)
        return;
    free_tree(RB_LEFT(root, link));
    free_tree(RB_RIGHT(root, link));
    free(root);
}

void buffer_clear(struct write_buffer *buffer)
{
    for (int table = 0; table < STATE_TABLES; table++)
        free_tree(RB_ROOT(&buffer->tables[table].tree));
    *buffer = (struct write_buffer){ 0 };
}
