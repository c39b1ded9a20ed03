/* write_buffer.c - implements the write buffer with one red-black tree for each table.
 *
 * A tree node contains its key and its row.  So a change costs one allocation, and a flush copies
 * nothing: the batch for the state store points into the nodes.
 *
 * The buffer also estimates how many LMDB pages its flush will rewrite.  LMDB holds those pages in
 * memory until it commits, so the server counts them when it decides whether to flush. */
#include <statemachine/mvcc/write_buffer.h>

#include <base/blob.h>
#include <base/limits.h>
#include <base/panic.h>
#include <base/rb_tree.h>
#include <storage/row_charge.h>

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum {
    /* The memory that each tree node costs beyond its own size: malloc's header of 16 bytes, and
     * one element in the array of changes that a flush builds. */
    NODE_OVERHEAD = 16 + sizeof(struct state_change),
    SHARES_PER_PAGE = 16,
    /* LMDB stores a row above this size in overflow pages of its own.  Deleting the row frees those
     * pages without rewriting them. */
    INLINE_ROW_MAX = 2048,
    /* Two rows of TABLE_REVISIONS probably lie in the same LMDB page if their revisions differ by
     * at most this much. */
    NEIGHBOUR_REVISIONS = 4,
};

/* Compares the keys of two tree nodes.  Their `head` fields usually decide the order. */
static inline int node_compare(const struct buffer_entry *a, const struct buffer_entry *b)
{
    for (int i = 0; i < BUFFER_HEAD_WORDS; i++)
        if (a->head[i] != b->head[i])
            return a->head[i] < b->head[i] ? -1 : 1;
    if (a->key_size > sizeof a->head && b->key_size > sizeof b->head)
        return slice_compare(buffer_key(a), buffer_key(b));
    /* The heads are equal, and one key fits entirely into its head.  That key is thus a prefix of
     * the other, as with "a" and "a\0".  The shorter key sorts first. */
    return (a->key_size > b->key_size) - (a->key_size < b->key_size);
}

RB_GENERATE_PRIVATE(buffer_tree, buffer_entry, link, node_compare)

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

static struct buffer_entry probe_of(struct slice key)
{
    struct buffer_entry probe = { .key = key.data, .key_size = (uint16_t)key.size };
    for (size_t i = 0; i < BUFFER_HEAD_WORDS; i++)
        probe.head[i] = head_word(key, i * sizeof probe.head[0]);
    return probe;
}

/* ---- searching */

static bool is_after_last(const struct buffer_table *table, const struct buffer_entry *probe)
{
    return table->last == NULL || node_compare(table->last, probe) < 0;
}

/* The result of a search in a tree.  If `order` is 0, `node` has the key.  Otherwise the key would
 * be inserted as the left (order < 0) or right (order > 0) child of `node`. */
struct place {
    struct buffer_entry *node; /* `node` is NULL only if the tree is empty. */
    int order;
};

/* Searches for the key of `probe` only at `finger` and its neighbours.  `finger` is the node where
 * the previous search ended.  Returns false if the key lies further away.  This often saves a
 * search from the root, because a write usually follows a read of the same key, and scans go in
 * ascending order. */
static bool locate_nearby(struct buffer_entry *finger, const struct buffer_entry *probe,
                          struct place *out)
{
    *out = (struct place){ finger, node_compare(probe, finger) };
    if (out->order == 0)
        return true;
    bool backward = out->order < 0;
    struct buffer_entry *next = buffer_neighbor(finger, backward);
    int next_order = next != NULL ? node_compare(probe, next) : -out->order;
    bool is_beyond_next = backward ? next_order < 0 : next_order > 0;
    if (is_beyond_next)
        return false;
    const struct buffer_entry *child_toward_next =
        backward ? RB_LEFT(finger, link) : RB_RIGHT(finger, link);
    bool is_at_next = next_order == 0;
    /* `finger` and `next` are adjacent in key order.  Going forward, a new key between them becomes
     * the right child of `finger` if that pointer is NULL, and otherwise the left child of `next`.
     * Going backward, left and right are swapped. */
    if (is_at_next || child_toward_next != NULL)
        *out = (struct place){ next, next_order };
    return true;
}

static struct place locate(struct buffer_table *table, const struct buffer_entry *probe)
{
    struct place place = { table->last, 1 };
    if (is_after_last(table, probe))
        return place;
    if (table->finger == NULL || !locate_nearby(table->finger, probe, &place)) {
        struct buffer_entry *node = RB_ROOT(&table->tree);
        do {
            place = (struct place){ node, node_compare(probe, node) };
            node = place.order < 0 ? RB_LEFT(node, link) : RB_RIGHT(node, link);
        } while (place.order != 0 && node != NULL);
    }
    table->finger = place.node;
    return place;
}

static struct buffer_entry *node_at(struct place place)
{
    return place.order == 0 ? place.node : NULL;
}

struct buffer_entry *buffer_find(struct write_buffer *buffer, enum state_table table,
                                 struct slice key)
{
    if (buffer->tables[table].last == NULL)
        return NULL;
    struct buffer_entry probe = probe_of(key);
    return node_at(locate(&buffer->tables[table], &probe));
}

struct buffer_entry *buffer_neighbor(struct buffer_entry *node, bool backward)
{
    return backward ? RB_PREV(buffer_tree, NULL, node) : RB_NEXT(buffer_tree, NULL, node);
}

struct buffer_entry *buffer_seek(struct write_buffer *buffer, enum state_table table,
                                 struct slice key, bool backward)
{
    struct buffer_table *rows = &buffer->tables[table];
    struct buffer_entry probe = probe_of(key);
    if (is_after_last(rows, &probe) || (backward && key.size == 0))
        return backward ? rows->last : NULL;
    struct buffer_entry *node = RB_NFIND(buffer_tree, &rows->tree, &probe);
    return backward && node_compare(node, &probe) != 0 ? buffer_neighbor(node, true) : node;
}

/* ---- estimating the buffer's memory and the cost of its flush */

/* Adds `node` to the buffer's totals if `sign` is 1, or subtracts it if `sign` is -1. */
static void account(struct write_buffer *buffer, enum state_table table,
                    const struct buffer_entry *node, int sign)
{
    uint64_t bytes = sizeof *node + NODE_OVERHEAD + node->key_size + node->row_size;
    buffer->n += (size_t)sign;
    buffer->bytes += (uint64_t)sign * bytes;
    if (table == TABLE_REVISIONS)
        buffer->revisions_page_shares += (uint64_t)sign * node->page_share;
    else
        buffer->index_page_shares += (uint64_t)sign * node->page_share;
    bool is_appended = node->page_share == 0;
    uint64_t fragments = 1u + (node->key_size - 1u) / KEY_FRAGMENT_SIZE;
    if (!is_appended)
        buffer->fragments += (uint64_t)sign * fragments;
    /* `buffer->charge` is the most bytes that the buffered rows can add to the file.  For
     * TABLE_REVISIONS, state_row_charge assumes that rows go at the end of the B-tree.  But an
     * import from etcd inserts rows in the middle, which may split pages.  For such rows, use the
     * formula for TABLE_KEYS, which allows for splits. */
    enum state_table charged_as = table == TABLE_REVISIONS && !is_appended ? TABLE_KEYS : table;
    if (!node->tombstone)
        buffer->charge +=
            (uint64_t)sign * state_row_charge(charged_as, node->key_size, node->row_size);
    if (table == TABLE_REVISIONS && !node->tombstone)
        buffer->appended_bytes += (uint64_t)sign * bytes;
}

/* Returns true if the buffer has another row of TABLE_REVISIONS that probably lies in the same LMDB
 * page as `node`.  The keys of that table begin with the revision, so head[0], the key's first 8
 * bytes, is the revision. */
static bool has_neighbour(struct buffer_entry *node)
{
    const struct buffer_entry *before = buffer_neighbor(node, true),
                              *after = buffer_neighbor(node, false);
    return (before != NULL && node->head[0] - before->head[0] <= NEIGHBOUR_REVISIONS) ||
           (after != NULL && after->head[0] - node->head[0] <= NEIGHBOUR_REVISIONS);
}

/* Estimates how much of an LMDB page must be rewritten to store the buffered row `node` on disk.
 * The unit is 1/SHARES_PER_PAGE of a page. */
static uint8_t page_share_of(const struct write_buffer *buffer, enum state_table table,
                             struct buffer_entry *node)
{
    if (table != TABLE_REVISIONS)
        return buffer->writes_adjacent_keys ? 1 : SHARES_PER_PAGE;
    bool is_appended = !node->tombstone && !buffer->inserts_old_changes;
    /* An appended row goes into a new page, so no existing page is rewritten for it. */
    if (is_appended)
        return 0;
    if (!has_neighbour(node))
        return SHARES_PER_PAGE;
    /* Another buffered row probably lies in the same LMDB page, so this row causes only part of the
     * page's rewrite.  Count 1/SHARES_PER_PAGE of the page, plus a part proportional to the row's
     * size.  For a tombstone, use the size of the row being deleted (`swept_bytes`).  A large row
     * adds nothing for its size, because LMDB stores it outside the page. */
    size_t bytes = node->tombstone ? buffer->swept_bytes : node->row_size;
    size_t bytes_in_page = bytes < INLINE_ROW_MAX ? bytes : 0;
    return (uint8_t)(1 + bytes_in_page * SHARES_PER_PAGE / INLINE_ROW_MAX);
}

struct buffer_usage buffer_usage_of(const struct write_buffer *buffer)
{
    return (struct buffer_usage){ .bytes = buffer->bytes,
                                  .appended_bytes = buffer->appended_bytes,
                                  .charge = buffer->charge,
                                  .fragments = buffer->fragments,
                                  .freed_bytes = buffer->freed_bytes,
                                  .index_pages = buffer->index_page_shares / SHARES_PER_PAGE,
                                  .swept_pages = buffer->revisions_page_shares / SHARES_PER_PAGE };
}

uint64_t buffer_rewritten_bytes(const struct buffer_usage *buffer, const struct state_stats *store)
{
    uint64_t page_bytes = store->space.page_bytes;
    uint64_t revisions_bytes = MIN(store->revisions_bytes, store->used_bytes);
    uint64_t index_bytes_max = store->used_bytes - revisions_bytes;
    uint64_t swept_bytes_max = revisions_bytes > 0 ? revisions_bytes : store->used_bytes;
    uint64_t index_bytes = MIN(buffer->index_pages * page_bytes, index_bytes_max);
    uint64_t swept_bytes = MIN(buffer->swept_pages * page_bytes, swept_bytes_max);
    return index_bytes + swept_bytes;
}

/* ---- changing */

static void insert(struct buffer_table *table, struct buffer_entry *node, struct place place)
{
    ASSERT(place.order != 0);
    RB_SET(node, place.node, link);
    if (place.node == NULL)
        RB_ROOT(&table->tree) = node;
    else if (place.order < 0)
        RB_LEFT(place.node, link) = node;
    else
        RB_RIGHT(place.node, link) = node;
    buffer_tree_RB_INSERT_COLOR(&table->tree, node);
    if (place.node == table->last && place.order > 0)
        table->last = node;
    else
        table->finger = node;
}

static void remove_node(struct write_buffer *buffer, enum state_table table,
                        struct buffer_entry *node)
{
    struct buffer_table *rows = &buffer->tables[table];
    rows->finger = buffer_neighbor(node, true);
    if (node == rows->last)
        rows->last = rows->finger;
    RB_REMOVE(buffer_tree, &rows->tree, node);
    account(buffer, table, node, -1);
    free(node);
}

/* Allocates a node with the key, the flags and the row size of `wanted`, and inserts it at `place`.
 * An existing node with the same key is replaced and freed.  The caller fills in the new node's
 * row. */
static struct buffer_entry *add_node(struct write_buffer *buffer, enum state_table table,
                                     const struct buffer_entry *wanted, struct place place)
{
    struct buffer_entry *node =
        memory_grow(NULL, 1, sizeof *node + wanted->key_size + wanted->row_size);
    *node = *wanted;
    node->key = memcpy(node->bytes, wanted->key, wanted->key_size);
    if (place.order == 0) {
        remove_node(buffer, table, place.node);
        place = locate(&buffer->tables[table], node);
    }
    insert(&buffer->tables[table], node, place);
    node->page_share = page_share_of(buffer, table, node);
    account(buffer, table, node, 1);
    return node;
}

unsigned char *buffer_put(struct write_buffer *buffer, enum state_table table, struct slice key,
                          size_t row_size, bool is_new)
{
    struct buffer_entry probe = probe_of(key);
    struct place place = locate(&buffer->tables[table], &probe);
    struct buffer_entry *node = node_at(place);
    ASSERT(key.size > 0 && key.size <= UINT16_MAX && row_size <= UINT32_MAX);
    if (node == NULL || node->tombstone || node->row_size != row_size) {
        probe.row_size = (uint32_t)row_size;
        probe.is_new = node != NULL ? node->is_new : is_new;
        node = add_node(buffer, table, &probe, place);
    }
    return node->bytes + node->key_size;
}

void buffer_delete(struct write_buffer *buffer, enum state_table table, struct slice key)
{
    struct buffer_entry probe = probe_of(key);
    struct place place = locate(&buffer->tables[table], &probe);
    struct buffer_entry *node = node_at(place);
    probe.tombstone = true;
    if (node != NULL && node->is_new)
        remove_node(buffer, table, node);
    else if (node == NULL || !node->tombstone)
        add_node(buffer, table, &probe, place);
}

/* ---- flushing and freeing the whole buffer */

void buffer_changes(struct write_buffer *buffer, struct state_change *out)
{
    struct buffer_entry *node;
    for (enum state_table table = 0; table < STATE_TABLES; table++) {
        RB_FOREACH (node, buffer_tree, &buffer->tables[table].tree) {
            struct slice row = node->tombstone ? slice_of(NULL, 0) : buffer_row(node);
            *out = (struct state_change){ table, buffer_key(node), row };
            out++;
        }
    }
}

static void free_tree(struct buffer_entry *root)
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
