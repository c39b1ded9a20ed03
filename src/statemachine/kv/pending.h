/* pending.h - one generation of changes that the state store does not have yet: an ordered map
 * of table and key to a row, or to a tombstone, which says that the key is gone.
 *
 * The order is the state store's: by table, then by key as bytes.  Rows stay where they are
 * until their key is put or deleted again.
 *
 * With a=1 and b=2 in the store, "put a=3, delete b, put c=4" leaves
 *
 *   a -> row 3,  b -> tombstone,  c -> row 4
 *
 * and a read sees a=3 and c=4. */
#ifndef STATEMACHINE_KV_PENDING_H
#define STATEMACHINE_KV_PENDING_H

#include <holdfast/storage.h>

#include <bsd/sys/tree.h>

enum { PENDING_HEAD = 2 }; /* words of the key cached in the node */

struct pending_node {
    RB_ENTRY(pending_node) link;
    uint64_t head[PENDING_HEAD]; /* the key's first bytes as zero-padded numbers; enough for most
                                  * comparisons */
    const unsigned char *key; /* points into `bytes`, except in a probe */
    uint16_t key_size;
    uint8_t table;
    bool tombstone : 1;
    bool existed : 1;      /* in the stage: the key was there before the batch */
    uint32_t row_size;     /* 0 in a tombstone */
    uint32_t row_capacity; /* bytes after the key, in use or not */
    unsigned char bytes[]; /* the key, then the row */
};

RB_HEAD(pending_tree, pending_node);

struct pending {
    struct pending_tree tree;
    struct pending_node *last; /* the greatest; keys that arrive in order need no search */
    size_t n;
    size_t bytes; /* all that its nodes occupy */
};

void pending_init(struct pending *pending);
void pending_clear(struct pending *pending); /* frees every node */

/* A search key, reusable across tables; borrows the key.  `row_size` is 0. */
struct pending_node pending_probe(enum state_table table, struct slice key);
struct pending_node *pending_find(struct pending *pending, const struct pending_node *probe);

/* Returns the row's buffer, `row_size` bytes to be written by the caller.  One allocation, or none
 * if the key is there already and its buffer fits. `key` may be that of the node replaced. */
unsigned char *pending_put(struct pending *pending, enum state_table table, struct slice key,
                           size_t row_size);
/* The same after a lookup: `old` is what pending_find found in this table, or NULL. */
unsigned char *pending_put_found(struct pending *pending, const struct pending_node *probe,
                                 struct pending_node *old, size_t row_size);
void pending_delete(struct pending *pending, enum state_table table, struct slice key);
void pending_remove(struct pending *pending, struct pending_node *node); /* leaves no tombstone */

/* Moves every node of `from` into `into`, where it replaces what was there.  The work is that of
 * moving the smaller of the two. */
void pending_merge(struct pending *into, struct pending *from);

/* The first node of the table with a key >= `key` (the last with a key <= `key`, backward);
 * key of size 0: the first, the last, of all.  NULL: there is none. */
struct pending_node *pending_seek(struct pending *pending, enum state_table table, struct slice key,
                                  bool backward);
/* The neighbour in the same table, or NULL. */
struct pending_node *pending_step(struct pending_node *node, bool backward);

/* The nodes in order as changes for the state store, into an array of pending->n elements. */
void pending_changes(struct pending *pending, struct state_change *out);

static inline struct slice pending_key(const struct pending_node *node)
{
    return slice_of(node->key, node->key_size);
}

static inline struct slice pending_row(const struct pending_node *node)
{
    return slice_of(node->bytes + node->key_size, node->row_size);
}

#endif
