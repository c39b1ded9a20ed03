/* pending.c - the ordered map behind the pending table, on a red-black tree.
 *
 * A node holds its key and row, so that a change costs one allocation and the batch for the
 * state store needs no copy: its slices point into the nodes. */
#include "pending.h"

#include <holdfast/panic.h>

#include <stdlib.h>

/* Zero padding can make the heads of a shorter and a longer key equal.  The sizes then decide, as
 * for any common prefix. */
static int node_compare(const struct pending_node *a, const struct pending_node *b)
{
    if (a->table != b->table)
        return a->table < b->table ? -1 : 1;
    for (int i = 0; i < PENDING_HEAD; i++)
        if (a->head[i] != b->head[i])
            return a->head[i] < b->head[i] ? -1 : 1;
    if (a->key_size > sizeof a->head && b->key_size > sizeof b->head)
        return slice_compare(pending_key(a), pending_key(b));
    return (a->key_size > b->key_size) - (a->key_size < b->key_size);
}

/* RB_GENERATE_STATIC relies on a name that libbsd's header leaves undefined on Linux. */
RB_GENERATE_INTERNAL(pending_tree, pending_node, link, node_compare,
                     static __attribute__((unused)))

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

struct pending_node pending_probe(enum state_table table, struct slice key)
{
    struct pending_node probe = { .key = key.data, .key_size = (uint16_t)key.size,
                                  .table = (uint8_t)table };
    for (size_t i = 0; i < PENDING_HEAD; i++)
        probe.head[i] = head_word(key, i * sizeof probe.head[0]);
    return probe;
}

static size_t node_bytes(const struct pending_node *node)
{
    return sizeof *node + node->key_size + node->row_capacity;
}

void pending_init(struct pending *pending)
{
    RB_INIT(&pending->tree);
    pending->last = NULL;
    pending->n = 0;
    pending->bytes = 0;
}

static void free_tree(struct pending_node *root)
{
    if (root == NULL)
        return;
    free_tree(RB_LEFT(root, link));
    free_tree(RB_RIGHT(root, link));
    free(root);
}

void pending_clear(struct pending *pending)
{
    free_tree(RB_ROOT(&pending->tree));
    pending_init(pending);
}

struct pending_node *pending_find(struct pending *pending, const struct pending_node *probe)
{
    struct pending_node *node = RB_ROOT(&pending->tree);
    while (node != NULL) {
        int order = node_compare(probe, node);
        if (order == 0)
            return node;
        node = order < 0 ? RB_LEFT(node, link) : RB_RIGHT(node, link);
    }
    return NULL;
}

static bool is_after_last(const struct pending *pending, const struct pending_node *node)
{
    return pending->last == NULL || node_compare(pending->last, node) < 0;
}

static void append(struct pending *pending, struct pending_node *node)
{
    RB_SET(node, pending->last, link);
    if (pending->last != NULL)
        RB_RIGHT(pending->last, link) = node;
    else
        RB_ROOT(&pending->tree) = node;
    pending_tree_RB_INSERT_COLOR(&pending->tree, node);
    pending->last = node;
}

/* Returns the node that has this key already, and then inserts nothing. */
static struct pending_node *insert(struct pending *pending, struct pending_node *node)
{
    struct pending_node *same = NULL;
    if (is_after_last(pending, node))
        append(pending, node);
    else
        same = RB_INSERT(pending_tree, &pending->tree, node);
    if (same == NULL) {
        pending->n++;
        pending->bytes += node_bytes(node);
    }
    return same;
}

/* Frees `old`.  Both have the same key, so the tree keeps its shape. */
static void replace(struct pending *pending, struct pending_node *old, struct pending_node *node)
{
    struct pending_node *parent = RB_PARENT(old, link);
    node->link = old->link;
    if (parent == NULL)
        RB_ROOT(&pending->tree) = node;
    else if (RB_LEFT(parent, link) == old)
        RB_LEFT(parent, link) = node;
    else
        RB_RIGHT(parent, link) = node;
    if (RB_LEFT(node, link) != NULL)
        RB_PARENT(RB_LEFT(node, link), link) = node;
    if (RB_RIGHT(node, link) != NULL)
        RB_PARENT(RB_RIGHT(node, link), link) = node;
    if (pending->last == old)
        pending->last = node;
    pending->bytes = pending->bytes - node_bytes(old) + node_bytes(node);
    free(old);
}

/* A node may be reused unless it is so large that keeping it would waste memory. */
static bool fits(const struct pending_node *node, size_t row_size)
{
    return row_size <= node->row_capacity && node->row_capacity / 2 <= row_size + 64;
}

/* The node of this key with capacity for the row: the old one, or a new one in its place. */
static struct pending_node *reuse_or_allocate(struct pending *pending,
                                              const struct pending_node *probe,
                                              struct pending_node *old, size_t row_size)
{
    size_t key_size = probe->key_size;
    if (old != NULL && fits(old, row_size)) {
        old->row_size = (uint32_t)row_size;
        return old;
    }
    ASSERT(key_size > 0 && key_size <= STATE_KEY_MAX && row_size <= UINT32_MAX / 2);
    struct pending_node *node = memory_grow(NULL, 1, sizeof *node + key_size + row_size);
    *node = *probe;
    node->existed = old != NULL ? old->existed : probe->existed;
    node->key = node->bytes;
    memcpy(node->bytes, probe->key, key_size);
    node->row_size = node->row_capacity = (uint32_t)row_size;
    if (old != NULL)
        replace(pending, old, node);
    else
        ASSERT(insert(pending, node) == NULL);
    return node;
}

unsigned char *pending_put_found(struct pending *pending, const struct pending_node *probe,
                                 struct pending_node *old, size_t row_size)
{
    struct pending_node *node = reuse_or_allocate(pending, probe, old, row_size);
    node->tombstone = false;
    return node->bytes + node->key_size;
}

unsigned char *pending_put(struct pending *pending, enum state_table table, struct slice key,
                           size_t row_size)
{
    struct pending_node probe = pending_probe(table, key);
    return pending_put_found(pending, &probe, pending_find(pending, &probe), row_size);
}

void pending_delete(struct pending *pending, enum state_table table, struct slice key)
{
    struct pending_node probe = pending_probe(table, key);
    probe.existed = true;
    struct pending_node *old =
        is_after_last(pending, &probe) ? NULL : pending_find(pending, &probe);
    reuse_or_allocate(pending, &probe, old, 0)->tombstone = true;
}

void pending_remove(struct pending *pending, struct pending_node *node)
{
    if (node == pending->last)
        pending->last = RB_PREV(pending_tree, &pending->tree, node);
    RB_REMOVE(pending_tree, &pending->tree, node);
    pending->n--;
    pending->bytes -= node_bytes(node);
    free(node);
}

struct merge {
    struct pending *into;
    bool overwrite;            /* of two nodes with the same key, the one that moves in stays */
    struct pending_node *next; /* after the last key that both had: often the next such key */
};

/* Takes the tree below `node` apart, in the order of its keys. */
static void move_tree(struct merge *merge, struct pending_node *node)
{
    if (node == NULL)
        return;
    struct pending_node *right = RB_RIGHT(node, link);
    move_tree(merge, RB_LEFT(node, link));
    bool guessed = merge->next != NULL && node_compare(merge->next, node) == 0;
    struct pending_node *same = guessed ? merge->next : insert(merge->into, node);
    if (same != NULL) {
        merge->next = RB_NEXT(pending_tree, NULL, same);
        if (merge->overwrite)
            replace(merge->into, same, node);
        else
            free(node);
    }
    move_tree(merge, right);
}

void pending_merge(struct pending *into, struct pending *from)
{
    if (from->n <= into->n) {
        move_tree(&(struct merge){ .into = into, .overwrite = true }, RB_ROOT(&from->tree));
    } else {
        move_tree(&(struct merge){ .into = from }, RB_ROOT(&into->tree));
        *into = *from;
    }
    pending_init(from);
}

struct pending_node *pending_seek(struct pending *pending, enum state_table table, struct slice key,
                                  bool backward)
{
    /* Backward without a key: what lies before the first key of the next table. */
    bool from_end = backward && key.size == 0;
    struct pending_node probe =
        pending_probe(from_end ? (enum state_table)(table + 1) : table, key);
    struct pending_node *node = RB_NFIND(pending_tree, &pending->tree, &probe);
    if (backward && (node == NULL || node_compare(node, &probe) != 0))
        node = node == NULL ? pending->last
                            : RB_PREV(pending_tree, &pending->tree, node);
    return node != NULL && node->table == table ? node : NULL;
}

struct pending_node *pending_step(struct pending_node *node, bool backward)
{
    struct pending_node *next = backward ? RB_PREV(pending_tree, NULL, node)
                                         : RB_NEXT(pending_tree, NULL, node);
    return next != NULL && next->table == node->table ? next : NULL;
}

void pending_changes(struct pending *pending, struct state_change *out)
{
    struct pending_node *node;
    size_t i = 0;
    RB_FOREACH(node, pending_tree, &pending->tree) {
        out[i].table = (enum state_table)node->table;
        out[i].key = pending_key(node);
        out[i].value = node->tombstone ? slice_of(NULL, 0) : pending_row(node);
        i++;
    }
    ASSERT(i == pending->n);
}
