/* tables.h - presents the write buffers and the state store as one set of tables.
 *
 * A row can be in three layers.  A read takes it from the first layer that has its key:
 *
 *     open buffer     changes since the last flush began; all writes go here
 *     sealed buffer   changes that a flush is writing at the moment
 *     store           the LMDB file
 *
 * No result may depend on which layer has a row, because nodes flush at different times.
 *
 * A row that was read is valid until tables_end_read, or until its key is written.  A walk (an
 * iterator over a range of keys) keeps only its current row and the previous one valid. */
#ifndef STATEMACHINE_MVCC_TABLES_H
#define STATEMACHINE_MVCC_TABLES_H

#include <base/err.h>
#include <base/slice.h>
#include <statemachine/mvcc/key_gaps.h>
#include <statemachine/mvcc/write_buffer.h>
#include <storage/state_store.h>

struct tables {
    struct state_store *store;
    struct write_buffer open, sealed;
    /* True while a read transaction of the store is open.  The first access to the store opens
     * it. */
    bool store_reading;
    /* The number of statemachine_begin_batch calls that have not ended yet.  While it is above 0,
     * tables_end_read leaves the store's read transaction open. */
    unsigned batch_depth;
    /* The sum, modulo 2^64, of the checksums of all rows in the replicated tables.  It is the main
     * part of the digest by which nodes compare their states. */
    uint64_t sum;
    /* For each table, the key ranges that are known to contain no rows, so that scans can skip
     * them.  tables_replace keeps the ranges up to date, but buffer_put does not.  So record no
     * ranges for a table that is written directly with buffer_put, such as TABLE_DELETED: scans
     * would miss rows. */
    struct key_gaps gaps[STATE_TABLES];
};

#define NO_ROW ((struct slice){ NULL, 0 })

/* Looks up `key` in the write buffers and then in the store.  Returns OK, ERR_NOT_FOUND, or an
 * error of the store. */
MUST_CHECK enum err tables_get(struct tables *tables, enum state_table table, struct slice key,
                               struct slice *row);
/* Ends the store's read transaction, which invalidates the rows read so far.  Call this before
 * returning to the event loop, because LMDB cannot reuse pages while a reader may need them. */
void tables_end_read(struct tables *tables);

/* Returns how many large rows the store has copied to the heap so far.  Reading a large row makes
 * such a copy, which normally lives until the read transaction ends.  A loop over an unbounded
 * number of rows must free the copies sooner.  For that, call this function before reading, and
 * pass its result to tables_free_copies_since afterwards. */
static inline size_t tables_copy_count(const struct tables *tables)
{
    return tables->store->copies;
}

/* Frees the heap copies of large rows that were read since tables_copy_count returned `n_copies`.
 * The current rows of open iterators (struct walk) stay valid. */
static inline void tables_free_copies_since(struct tables *tables, size_t n_copies)
{
    if (tables->store->copies > n_copies)
        tables->store->ops->release(tables->store, n_copies);
}

/* Clears `tables->gaps` and frees its memory. */
void tables_forget_gaps(struct tables *tables);

/* Writes `row` under `key` in a replicated table, and updates the checksum tables->sum.  `old` must
 * be the key's current row.  Pass NO_ROW as `old` to create the key, or as `row` to delete it. */
void tables_replace(struct tables *tables, enum state_table table, struct slice key,
                    struct slice old, struct slice row);
/* The next functions write and read the row `name` of TABLE_META.  A number is stored as decimal
 * text, and an id as hexadecimal text.  A get returns ERR_NOT_FOUND if the row is absent, and
 * ERR_CORRUPT if it cannot be parsed. */
void tables_put_number(struct tables *tables, const char *name, uint64_t number);
void tables_put_id(struct tables *tables, const char *name, uint64_t id);
MUST_CHECK enum err tables_get_number(struct tables *tables, const char *name, uint64_t *number);
MUST_CHECK enum err tables_get_id(struct tables *tables, const char *name, uint64_t *id);
/* Stores `text` in the row `name` of TABLE_META.  Pass NO_ROW as `text` to delete the row. */
void tables_put_text(struct tables *tables, const char *name, struct slice text);
MUST_CHECK enum err tables_get_text(struct tables *tables, const char *name, struct slice *text);

/* ---- walks: iterating over a range of a table, in the order of its keys */

struct walk_range {
    /* The range includes `lower` and excludes `upper`.  An empty slice means no bound. */
    struct slice lower, upper;
    /* If not empty, the walk starts with the key that follows this one in the walk's direction. */
    struct slice after;
    bool backward;
    /* If true, the walk returns only keys, and the store neither reads nor verifies their
     * values. */
    bool keys_only;
};

/* An iterator over a range of one table.  It merges the two write buffers and the store. */
struct walk {
    bool ended;
    /* The current key and its row.  They are not valid once `ended` is set. */
    struct slice key, row;
    /* True if a write buffer marks the current key as deleted, so the key has no row.  The iterator
     * does not skip deleted keys, so that the caller can pause within a long sequence of them. */
    bool is_tombstone;

    /* Only tables.c uses the remaining fields, except that callers may read `table` and `range`. */
    struct tables *tables;
    enum state_table table;
    struct walk_range range;
    const struct state_store_ops *ops;
    /* The walk's position in each of the two write buffers: first the open one, then the sealed
     * one.  An element is NULL if its buffer has no further key in the range. */
    struct buffer_entry *nodes[2];
    struct state_cursor *cursor;
    /* True if the store's cursor is on a row within the range.  `store_key` and `store_row` then
     * hold that row. */
    bool store_has_row;
    struct slice store_key, store_row;
    /* Says which layers have a row at `key`: bit 0 for the open write buffer, bit 1 for the sealed
     * one, and bit 2 for the store. */
    unsigned sources;
};

/* Positions `walk` at the first key of `range`.  The caller must call walk_close, even after an
 * error.  The walk does not copy the bytes of the range's bounds, so they must stay valid until
 * walk_close.
 *
 * While the walk is open, the caller may change the table only at keys that the walk has already
 * passed. */
MUST_CHECK enum err walk_open(struct walk *walk, struct tables *tables, enum state_table table,
                              const struct walk_range *range);
MUST_CHECK enum err walk_next(struct walk *walk);
/* Moves the walk to `key`.  If the table lacks that key, moves to the next key in the walk's
 * direction. */
MUST_CHECK enum err walk_jump(struct walk *walk, struct slice key);
MUST_CHECK enum err walk_skip_tombstones(struct walk *walk);
/* Advances `walk` by at most *n keys, and sets *n to the number of keys skipped.  This is a much
 * faster way to count keys than calling walk_next.  `walk` must run forward, with `keys_only` set.
 *
 * Only keys that have been flushed to the store can be skipped.  So the function may skip fewer
 * keys than remain, or none. */
MUST_CHECK enum err walk_skip_keys(struct walk *walk, uint64_t *n);
void walk_close(struct walk *walk);

/* tables_for_each calls a function of this type for each row of a table, in the order of the keys.
 * If the function returns an error, tables_for_each stops and returns that error. */
typedef enum err row_fn(void *arg, struct slice key, struct slice row);
MUST_CHECK enum err tables_for_each(struct tables *tables, enum state_table table, row_fn *fn,
                                    void *arg);

#endif
