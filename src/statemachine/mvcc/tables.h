/* tables.h - the state's tables as the state machine sees them: the open write buffer over the
 * sealed one over the store.  Which of the three has a row must never affect a result, because
 * nodes flush at different times.
 *
 * A row that was read is valid until tables_end_read, or until its key is written.  A walk keeps
 * only its current row and the one before. */
#ifndef STATEMACHINE_MVCC_TABLES_H
#define STATEMACHINE_MVCC_TABLES_H

#include "key_gaps.h"
#include "write_buffer.h"

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/state_store.h>

struct tables {
    struct state_store *store;
    struct write_buffer open, sealed;
    bool store_reading;   /* the first access begins a read of the store */
    unsigned batch_depth; /* while there are any, that read is not ended */
    uint64_t sum;         /* of the checksums of all rows in replicated tables, modulo 2^64 */
    /* Only for tables whose rows are all created by tables_replace, which splits the gaps. */
    struct key_gaps gaps[STATE_TABLES];
};

#define NO_ROW ((struct slice){ NULL, 0 })

/* OK, ERR_NOT_FOUND, or the store's error. */
MUST_CHECK enum err tables_get(struct tables *tables, enum state_table table, struct slice key,
                               struct slice *row);
/* Must be called before returning to the node: an open read pins pages. */
void tables_end_read(struct tables *tables);

/* Large rows use memory until they are released.  A loop without a work budget must take a mark,
 * and release the rows read since then.  Open walks keep their rows. */
static inline size_t tables_mark(const struct tables *tables)
{
    return tables->store->copies;
}

static inline void tables_release(struct tables *tables, size_t mark)
{
    if (tables->store->copies > mark)
        tables->store->ops->release(tables->store, mark);
}

void tables_forget_gaps(struct tables *tables); /* frees their memory */

/* Replaces a row and keeps `sum`.  `old` is what the key has now; either may be NO_ROW. */
void tables_replace(struct tables *tables, enum state_table table, struct slice key,
                    struct slice old, struct slice row);
/* Rows of TABLE_META.  Numbers are decimal, ids hexadecimal; anything else is ERR_CORRUPT. */
void tables_put_number(struct tables *tables, const char *name, uint64_t number);
void tables_put_id(struct tables *tables, const char *name, uint64_t id);
MUST_CHECK enum err tables_get_number(struct tables *tables, const char *name, uint64_t *number);
MUST_CHECK enum err tables_get_id(struct tables *tables, const char *name, uint64_t *id);
void tables_put_text(struct tables *tables, const char *name, struct slice text);
MUST_CHECK enum err tables_get_text(struct tables *tables, const char *name, struct slice *text);

/* ---- walking over a table in order */

struct walk_range {
    struct slice lower, upper; /* see kv_range_contains */
    struct slice after;        /* start after this key, in the walk's direction; size 0: none */
    bool backward;
    bool keys_only; /* rows are neither read nor verified */
};

struct walk {
    bool ended;
    struct slice key, row; /* the current one, unless ended */
    bool is_tombstone;     /* the key is absent.  The walk stops here so that its user can pause */

    /* private */
    struct tables *tables;
    enum state_table table;
    struct walk_range range;
    const struct state_store_ops *ops;
    struct buffer_node *nodes[2]; /* the next of each buffer, the open one first; or NULL */
    struct state_cursor *cursor;
    bool store_has; /* a next row: */
    struct slice store_key, store_row;
    unsigned sources; /* bits: which of these three are at `key` */
};

/* The range is borrowed until walk_close, which must be called even after a failure.  Until then,
 * only keys that the walk has passed may be written. */
MUST_CHECK enum err walk_open(struct walk *walk, struct tables *tables, enum state_table table,
                              const struct walk_range *range);
MUST_CHECK enum err walk_next(struct walk *walk);
/* Moves the walk to `key`, or else to the next key in its direction. */
MUST_CHECK enum err walk_jump(struct walk *walk, struct slice key);
MUST_CHECK enum err walk_skip_tombstones(struct walk *walk);
/* Moves a forward walk of keys over at most *n of them, none a tombstone, and says how many.  Much
 * faster than walk_next, but only while the store alone has them. */
MUST_CHECK enum err walk_skip_keys(struct walk *walk, uint64_t *n);
void walk_close(struct walk *walk);

/* Calls `fn` for all rows of a table, until it returns an error. */
typedef enum err row_fn(void *arg, struct slice key, struct slice row);
MUST_CHECK enum err tables_for_each(struct tables *tables, enum state_table table, row_fn *fn,
                                    void *arg);

#endif
