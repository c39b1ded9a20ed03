/* quota_table.h - the quotas of prefixes, and the running count of what the keys under each use.
 *
 * updates.c reports each change of a live key, including those that a rollback makes.  The counts
 * live in memory, and each flush saves the changed ones.  quotas.c decides what they allow.
 *
 * A new quota does not know the keys that exist already.  They are counted in steps, in the order
 * of the keys.  A change before the count's cursor adjusts the count, and the count finds a change
 * behind the cursor when it gets there. */
#ifndef STATEMACHINE_MVCC_QUOTA_TABLE_H
#define STATEMACHINE_MVCC_QUOTA_TABLE_H

#include <base/blob.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <statemachine/mvcc/rows.h>
#include <statemachine/mvcc/tables.h>

/* An amount of data, or a change of that amount. */
struct quota_use {
    int64_t bytes, keys;
};

/* Returns the effect of changing a key's row from `before` to `after`.  NULL is no row. */
static inline struct quota_use quota_use_change(size_t key_size, const struct index_row *before,
                                                const struct index_row *after)
{
    uint64_t bytes = key_data_bytes(key_size, after) - key_data_bytes(key_size, before);
    return (struct quota_use){ (int64_t)bytes, (after != NULL) - (before != NULL) };
}

struct quota {
    struct blob *prefix;
    uint64_t head; /* The first bytes of `prefix` as a number, which speeds up searches. */
    uint64_t max_bytes, max_keys; /* 0 means no limit. */
    struct quota_use use;
    /* The lowest `use` since the limits were set.  It is above a limit only if the limit was set
     * below the use. */
    struct quota_use lowest;
    struct blob *cursor; /* The first key that is not counted yet, or NULL if all are. */

    /* True if the current entry has changed the quota or its keys.  `before` is then the use before
     * the entry.  `change` is the entry's net effect, which includes keys behind the cursor. */
    bool is_touched;
    struct quota_use before, change;
    struct quota *next_touched;

    uint32_t slot; /* The number in the name of the quota's row. */
    bool is_unsaved;
    uint64_t checksum; /* The quota's part of quota_table.sum. */
};

struct quota_table {
    uint32_t n, n_counting;
    struct quota *at[QUOTAS_MAX]; /* Sorted by prefix.  No prefix begins with another. */
    struct quota *touched;
    uint64_t sum; /* A checksum of all quotas, as of the last quota_table_settle.  0 if none. */
};

/* The largest name and text of a quota's row in TABLE_META. */
enum {
    QUOTA_ROW_NAME_MAX = 16,
    QUOTA_ROW_MAX = 6 * 21 + 2 * (QUOTA_PREFIX_MAX + KEY_SIZE_MAX) + 2
};

/* Returns the quota that covers `key`, or NULL. */
struct quota *quota_table_find(const struct quota_table *table, struct slice key);
/* Returns a quota whose prefix begins with `prefix`, or with which `prefix` begins, or NULL. */
struct quota *quota_table_find_overlap(const struct quota_table *table, struct slice prefix);

/* Adds a quota that has no limits and has counted nothing.  There must be space, and no overlap. */
struct quota *quota_table_add(struct quota_table *table, struct slice prefix);
void quota_table_set_limits(struct quota_table *table, struct quota *quota, uint64_t max_bytes,
                            uint64_t max_keys);
void quota_table_remove(struct quota_table *table, struct quota *quota, struct tables *tables);
/* Takes one step of the first count of `quota`, unless that count is complete.  The step has the
 * same extent on every node.  Adds the units of work that it took to *work_done. */
MUST_CHECK enum err quota_table_count(struct quota_table *table, struct quota *quota,
                                      struct tables *tables, uint64_t *work_done);

/* Records that `key` was created, resized or deleted. */
void quota_table_note(struct quota_table *table, struct slice key, struct quota_use change);
/* Like quota_table_note, for a change that is only planned: it affects quota.change alone.
 * Returns the quota that it affects, or NULL. */
struct quota *quota_table_plan(struct quota_table *table, struct slice key,
                               struct quota_use change);
/* Zeroes each quota.change.  Call this between planning changes and making them. */
void quota_table_forget_plan(struct quota_table *table);
/* Ends the current entry. */
void quota_table_settle(struct quota_table *table);

/* Writes the rows of the quotas that have changed since the last call. */
void quota_table_save(struct quota_table *table, struct tables *tables);
MUST_CHECK enum err quota_table_load(struct quota_table *table, struct tables *tables);
/* Counts all keys afresh, and returns ERR_CORRUPT if a quota has another count. */
MUST_CHECK enum err quota_table_verify(const struct quota_table *table, struct tables *tables);
void quota_table_fini(struct quota_table *table);

#endif
