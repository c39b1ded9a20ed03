/* write_buffer.h - holds in memory the changes that the state store does not have yet.
 *
 * For each table, the buffer has an ordered map from keys to rows.  A deleted key maps to a
 * *tombstone*, which hides the store's row until a flush deletes it.  With a=1 and b=2 in the
 * store, "put a=3, delete b, put c=4, put d=5, delete d" leaves
 *
 *   a -> row 3,  b -> tombstone,  c -> row 4
 *
 * The key d needs no tombstone, because the store never had it.  A row keeps its address in memory
 * until its key is put or deleted again. */
#ifndef STATEMACHINE_MVCC_WRITE_BUFFER_H
#define STATEMACHINE_MVCC_WRITE_BUFFER_H

#include <base/slice.h>
#include <statemachine/statemachine.h>
#include <storage/state_store.h>

#include <bsd/sys/tree.h>

/* The number of 64-bit words in `head`, where each tree node caches the start of its key. */
enum { BUFFER_HEAD_WORDS = 2 };

struct buffer_entry {
    RB_ENTRY(buffer_entry) link;
    /* The first bytes of the key, as big-endian numbers padded with zeros.  Comparing these numbers
     * decides most comparisons of keys. */
    uint64_t head[BUFFER_HEAD_WORDS];
    /* The row's key, which is stored in `bytes`.  A temporary node that is built only for a search
     * points to the caller's key instead. */
    const unsigned char *key;
    uint16_t key_size;
    /* An estimate of how much of an LMDB page the flush must rewrite because of this row, in
     * sixteenths of a page.  It is 16 if no other changed row lies in the same page, and less if
     * several do. */
    uint8_t page_share;
    bool tombstone : 1;
    /* True if neither the store nor an older write buffer has this key.  Deleting the key then
     * simply removes it from this buffer, and leaves no tombstone. */
    bool is_new : 1;
    uint32_t row_size;     /* The size of the value in bytes, or 0 for a tombstone. */
    unsigned char bytes[]; /* Holds the key, followed by the value. */
};

struct buffer_table {
    RB_HEAD(buffer_tree, buffer_entry) tree;
    /* The node with the greatest key.  Keys that arrive in ascending order are inserted after it
     * without a search. */
    struct buffer_entry *last;
    /* The node at which the latest search ended.  The next search first looks here and at the
     * adjacent node, because consecutive searches are often for close keys. */
    struct buffer_entry *finger;
};

/* A zeroed struct write_buffer is a valid empty buffer. */
struct write_buffer {
    struct buffer_table tables[STATE_TABLES];
    size_t n;
    /* Running totals, which buffer_usage_of reports in struct buffer_usage (statemachine.h):
     *   bytes           the memory that the buffer uses
     *   appended_bytes  the part of `bytes` that holds new rows of the history (TABLE_REVISIONS)
     *   charge          the most bytes that a flush can add to the state's file
     *   fragments        the number of key fragments that a flush writes or deletes, except those
     *                   appended to the history.  LMDB limits the size of keys, so a key is stored
     *                   as one fragment for each KEY_FRAGMENT_SIZE bytes.
     *   freed_bytes     the approximate size of the obsolete key versions that a flush deletes */
    uint64_t bytes, appended_bytes, charge, fragments, freed_bytes;
    /* An estimate of how many LMDB pages of TABLE_REVISIONS a flush rewrites, in sixteenths of a
     * page. */
    uint64_t revisions_page_shares;
    uint64_t index_page_shares; /* The same estimate for all other tables together. */
    /* A caller sets this while it changes consecutive keys.  Such keys often share an LMDB page, so
     * the buffer then estimates fewer pages for the flush to rewrite. */
    bool writes_adjacent_keys;
    /* A caller sets this flag while it inserts rows into the middle of TABLE_REVISIONS.  Unlike
     * appended rows, such rows make the flush rewrite existing pages, so the buffer raises its
     * estimate of those pages. */
    bool inserts_old_changes;
    /* The approximate size of the one row that the next buffer_delete removes from TABLE_REVISIONS.
     * Compaction overwrites this field before each such call.  The buffer uses the size to estimate
     * how many pages the flush will rewrite. */
    size_t swept_bytes;
};

/* Frees all rows, and leaves the buffer empty and ready for reuse. */
void buffer_clear(struct write_buffer *buffer);
struct buffer_usage buffer_usage_of(const struct write_buffer *buffer);

/* Returns the node for `key`, which may be a tombstone, or NULL if the buffer does not have the
 * key. */
struct buffer_entry *buffer_find(struct write_buffer *buffer, enum state_table table,
                                 struct slice key);
/* Adds or replaces the row of `key`, and returns `row_size` bytes of memory that the caller must
 * fill with the row.  It is safe for `key` to point into the buffer_entry that is being replaced.
 *
 * Pass `is_new` only if neither the store nor an older buffer has a live row for the key.  Deleting
 * the key then needs no tombstone. */
unsigned char *buffer_put(struct write_buffer *buffer, enum state_table table, struct slice key,
                          size_t row_size, bool is_new);
void buffer_delete(struct write_buffer *buffer, enum state_table table, struct slice key);

/* Returns the first node whose key is at least `key`, or if `backward` is set, the last node whose
 * key is at most `key`.  Returns NULL if there is none.  An empty `key` selects the table's first
 * node, or its last node if `backward` is set. */
struct buffer_entry *buffer_seek(struct write_buffer *buffer, enum state_table table,
                                 struct slice key, bool backward);
/* Returns the next node in the order of keys, or the previous one if `backward` is set.  Returns
 * NULL at the end of the table. */
struct buffer_entry *buffer_neighbor(struct buffer_entry *node, bool backward);

/* Fills `out` with one change for each row and tombstone in the buffer, sorted by table and key,
 * for writing to the state store.  `out` must have space for `buffer->n` elements.  The changes
 * point into the buffer. */
void buffer_changes(struct write_buffer *buffer, struct state_change *out);

static inline struct slice buffer_key(const struct buffer_entry *node)
{
    return slice_of(node->key, node->key_size);
}

static inline struct slice buffer_row(const struct buffer_entry *node)
{
    return slice_of(node->bytes + node->key_size, node->row_size);
}

#endif
