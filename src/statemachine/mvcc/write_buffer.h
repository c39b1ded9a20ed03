/* write_buffer.h - one generation of changes that the state store does not have yet: for each table
 * an ordered map of keys to rows, or to tombstones, which say that the key is gone.
 *
 * With a=1 and b=2 in the store, "put a=3, delete b, put c=4, put d=5, delete d" leaves
 *
 *   a -> row 3,  b -> tombstone,  c -> row 4
 *
 * A row stays where it is until its key is put or deleted again. */
#ifndef STATEMACHINE_MVCC_WRITE_BUFFER_H
#define STATEMACHINE_MVCC_WRITE_BUFFER_H

#include <holdfast/blob.h>
#include <holdfast/state_store.h>
#include <holdfast/statemachine.h>

#include <bsd/sys/tree.h>

enum { BUFFER_HEAD = 2 }; /* words of the key cached in the node */

struct buffer_node {
    RB_ENTRY(buffer_node) link;
    uint64_t head[BUFFER_HEAD]; /* the key's first bytes as zero-padded numbers; enough for most
                                 * comparisons */
    const unsigned char *key;   /* points into `bytes`, except in a probe */
    uint16_t key_size;
    uint8_t page_share; /* of a page that its flush rewrites, in 1/PAGE_SHARES */
    bool tombstone : 1;
    bool is_new : 1;       /* no older generation has the key, so deleting needs no tombstone */
    uint32_t row_size;     /* 0 in a tombstone */
    unsigned char bytes[]; /* the key, then the row */
};

struct buffer_table {
    RB_HEAD(buffer_tree, buffer_node) tree;
    struct buffer_node *last;   /* the greatest; keys that arrive in order need no search */
    struct buffer_node *finger; /* where the latest search ended; the next one often ends nearby */
};

struct write_buffer { /* zeros: empty */
    struct buffer_table tables[STATE_TABLES];
    size_t n;
    uint64_t bytes, appended_bytes, charge, segments, freed_bytes; /* see struct buffer_usage */
    uint64_t page_shares[2]; /* of the other tables, of TABLE_REVISIONS */
    /* Hints for the estimate of pages, set by the writer: */
    bool writes_adjacent_keys; /* it changes neighbouring keys, which share pages */
    bool inserts_old_changes;  /* it inserts changes between older ones */
    size_t swept_bytes;        /* about the size of the changes that it deletes */
};

void buffer_clear(struct write_buffer *buffer); /* frees every node */
struct buffer_usage buffer_usage_of(const struct write_buffer *buffer);

struct buffer_node *buffer_find(struct write_buffer *buffer, enum state_table table,
                                struct slice key);
/* Returns the row's memory, `row_size` bytes for the caller to fill.  `is_new`: the key is known to
 * be absent.  `key` may point into the node that is replaced. */
unsigned char *buffer_put(struct write_buffer *buffer, enum state_table table, struct slice key,
                          size_t row_size, bool is_new);
void buffer_delete(struct write_buffer *buffer, enum state_table table, struct slice key);

/* The first node >= `key`, or backward the last node <= `key`; NULL if none.  An empty key selects
 * the first or last node of the tree. */
struct buffer_node *buffer_seek(struct write_buffer *buffer, enum state_table table,
                                struct slice key, bool backward);
struct buffer_node *buffer_step(struct buffer_node *node, bool backward); /* or NULL */

/* The nodes in order as changes for the state store, into an array of buffer->n elements. */
void buffer_changes(struct write_buffer *buffer, struct state_change *out);

static inline struct slice buffer_key(const struct buffer_node *node)
{
    return slice_of(node->key, node->key_size);
}

static inline struct slice buffer_row(const struct buffer_node *node)
{
    return slice_of(node->bytes + node->key_size, node->row_size);
}

#endif
