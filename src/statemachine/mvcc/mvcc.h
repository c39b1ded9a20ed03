/* mvcc.h - the multi-version store: the keys, and every change of them since the last compaction.
 *
 * Each change is appended to TABLE_REVISIONS under its position (revision, number within the
 * revision), with a link to the previous change of the same key.  Two indexes point to the latest
 * change of each key: TABLE_KEYS for keys that exist, and TABLE_DELETED for deleted keys.  After
 *
 *     revision 2: put a=1, put b=1     revision 3: put a=2     revision 4: delete b
 *
 * the tables are
 *
 *     revisions   (2,0) a=1                      keys      a -> (3,0)
 *                 (2,1) b=1
 *                 (3,0) a=2, previous (2,0)      deleted   b -> (4,0)
 *                 (4,0) b deleted, previous (2,1)
 *
 * A read names a *view*: a position, which sees all changes before it.  The read starts at the
 * key's latest change, and follows the links back until it reaches a change in its view.  So a
 * writer need not hide its work: a reader of revision 3 gets the same answer before, during and
 * after revision 4.  The same links let a partly applied revision be rolled back.
 * docs/internals/MVCC.md has more.
 *
 * The functions of this folder subtract the time that they use from the budget `*work`.  They leave
 * the store's read transaction open, so the caller must call tables_end_read. */
#ifndef STATEMACHINE_MVCC_MVCC_H
#define STATEMACHINE_MVCC_MVCC_H

#include "rows.h"
#include "tables.h"

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/kv.h>
#include <holdfast/limits.h>
#include <holdfast/pattern.h>
#include <holdfast/state_store.h>
#include <holdfast/statemachine.h>
#include <holdfast/when.h>

/* A row of TABLE_REVISIONS that a compaction has made unreadable, and that waits to be deleted. */
struct obsolete_change {
    uint64_t revision;
    uint32_t sub;
    uint32_t size : 31; /* An estimate of the row's size in bytes. */
    uint32_t is_tombstone : 1;
};

/* A min-heap of compacted changes that wait to be deleted, oldest first.  All zeros is empty. */
struct sweep_queue {
    struct obsolete_change *heap;
    size_t n, capacity;
};

struct mvcc {
    struct tables tables;

    /* The first group of fields is equal on all nodes.  The fields above `revision` already include
     * the changes of a revision that is only partly applied. */
    /* How many changes have been made in the next revision, which is not committed yet. */
    uint32_t unfinished_changes;
    /* The number of keys that exist, and their total size as the quota counts it
     * (key_data_bytes). */
    uint64_t keys, data_bytes;
    /* `charged` is the most that all changes ever made can have added to the state's file, in
     * bytes. `prepaid` is the part of it that is reserved for deleting the keys that now exist. */
    uint64_t charged, prepaid;
    uint64_t offset; /* The total size (change_row_weight) of all changes ever made. */
    /* The sum of the checksums of all puts ever made.  It lets the digest, by which nodes compare
     * their states, cover old versions too. */
    uint64_t puts_sum;
    uint64_t time_ms;  /* The time that new changes are stamped with.  mvcc_set_time sets it. */
    uint64_t revision; /* The last revision that is completely applied. */
    /* The compaction revision, and the value that `offset` had at the end of that revision. */
    uint64_t compacted, compacted_offset;
    /* The wall-clock times of the revisions `revision` and `compacted`. */
    uint64_t revision_ms, compacted_ms;

    /* The remaining fields are local to this node, so no command's result may depend on them. */
    /* No key was deleted after this position.  So a read of a later position can skip
     * TABLE_DELETED. */
    struct kv_position last_delete;
    /* The bounds of a range whose keys are still being deleted, but which reads already treat as
     * empty (mvcc_publish_range_delete).  Both are NULL if there is no such range. */
    struct blob *deleting_lower, *deleting_upper;
    /* A lease whose keys are still being deleted, but which reads already treat as gone
     * (mvcc_publish_lease_end).  It is 0 if there is no such lease. */
    uint64_t ending_lease;
    /* The sweep deletes the versions that a compaction has made unreadable.  `horizon` is the
     * revision up to which the latest sweep deletes, so reads of older revisions fail.  `swept` is
     * the horizon of the last sweep that has finished. */
    uint64_t horizon, swept;
    /* The position of the next change that the sweep (the deletion of compacted versions)
     * examines. */
    struct kv_position sweep_at;
    /* The compacted changes that have been found, but not deleted yet. */
    struct sweep_queue obsolete;
    /* The size of the changes that were compacted since `horizon` last moved. */
    uint64_t unswept_bytes;
    /* The time, in units of about 50 ns, that reads have spent since the last flush on stepping
     * over deleted keys in the write buffer.  A high value triggers a flush, which removes those
     * keys. */
    uint64_t wasted_work;
    /* The total of all costs that mvcc_spend has counted, including those that exceeded a
     * budget. */
    uint64_t rows_work;
    /* The value of store_work at the last mvcc_spend, so that each wait for the disk is counted
     * once. */
    uint64_t store_work_spent;
};

enum {
    /* These constants estimate the processor time of basic steps, in units of work of about 50
     * ns. */
    WORK_ITEM = 3,    /* The cost of verifying, decoding and copying one row of TABLE_KEYS. */
    WORK_CHANGE = 4,  /* The cost of stepping to the next row of TABLE_REVISIONS and decoding it. */
    WORK_LOOKUP = 16, /* The cost of one search for a key in a table. */
    WORK_PERMISSION = 8,   /* The cost of finding a key in a client's permissions. */
    WORK_READ_BYTES = 256, /* Verifying and copying this many bytes costs one unit. */
    WORK_MATCH_STEPS = 16, /* This many steps of pattern_matches cost one unit. */
    /* The store splits a key into segments of KEY_SEGMENT_SIZE bytes.  This is the extra cost of
     * each segment after the first. */
    WORK_SEGMENT = 4 * WORK_LOOKUP,
};

static inline uint64_t key_extra_segments(struct slice key)
{
    return key.size > KEY_SEGMENT_SIZE ? (key.size - 1) / KEY_SEGMENT_SIZE : 0;
}

/* Returns how much more time it takes to find or skip `key` than a short key, in units of work. */
static inline uint64_t key_extra_work(struct slice key)
{
    return WORK_SEGMENT * key_extra_segments(key);
}

static inline void work_spend(uint64_t *work, uint64_t amount)
{
    *work -= amount < *work ? amount : *work;
}

/* Returns the total cost of the store's reads that callers cannot predict, in units of work (50
 * ns): waits for the disk, and verifying the segments of long keys.  The store measures both. */
static inline uint64_t store_work(const struct state_store *store)
{
    return WORK_PER_US * store->waited_us + WORK_LOOKUP * store->verified_segments;
}

/* Subtracts `amount` from the time budget `*work`, plus any time that the store has waited for the
 * disk or spent on long keys since the last call.  Every loop that reads rows must call this
 * function, or a slow disk would let the loop run far beyond its budget. */
static inline void mvcc_spend(struct mvcc *mvcc, uint64_t *work, uint64_t amount)
{
    uint64_t total = store_work(mvcc->tables.store);
    amount += total - mvcc->store_work_spent;
    mvcc->store_work_spent = total;
    mvcc->rows_work += amount;
    work_spend(work, amount);
}

/* Compiles the key pattern `match` into `buf`, and returns `buf`.  Returns NULL if `match` is
 * empty. */
static inline const struct pattern *mvcc_compile(struct slice match, struct pattern *buf,
                                                 uint64_t *work)
{
    if (match.size == 0)
        return NULL;
    pattern_compile(buf, match);
    work_spend(work, WORK_LOOKUP * buf->words);
    return buf;
}

/* Subtracts from the time budget `*work` the cost of moving `walk` past its current key. */
static inline void mvcc_spend_step(struct mvcc *mvcc, const struct walk *walk, uint64_t *work)
{
    uint64_t amount = 1 + key_extra_work(walk->key);
    if (walk->is_tombstone)
        mvcc->wasted_work += amount;
    mvcc_spend(mvcc, work, amount);
}

/* Returns the position that the next change will get.  A read at this position sees all changes so
 * far, including those of a partly applied revision. */
static inline struct kv_position mvcc_end(const struct mvcc *mvcc)
{
    return (struct kv_position){ mvcc->revision + 1, mvcc->unfinished_changes };
}

/* Returns the latest revision that reads may see.  This includes the partly applied revision if all
 * that remains of it is a large delete whose keys reads can skip (mvcc_publish_range_delete). */
static inline uint64_t mvcc_readable_revision(const struct mvcc *mvcc)
{
    bool is_published = mvcc->deleting_lower != NULL || mvcc->ending_lease != 0;
    return is_published ? mvcc->revision + 1 : mvcc->revision;
}

/* ---- finds the version that one key has at a position in the history.
 *
 * A `view` is such a position.  It includes all changes before it (kv.h). */

/* One version of a key.  `row.value_checksum` is set only if this is the key's latest version. */
struct version {
    struct index_row row;
    /* `value.data` is NULL until the value has been read, as by mvcc_read_value. */
    struct slice value;
};

/* Finds the version that `key` has at the position `view`.  Returns ERR_KEY_NOT_FOUND if the key
 * does not exist there.  Call mvcc_read_value to get the value. */
MUST_CHECK enum err mvcc_find(struct mvcc *mvcc, struct kv_position view, struct slice key,
                              struct version *out, uint64_t *work);
/* Like mvcc_find, but starts at the change of `key` at position `from`, and follows the key's
 * changes backward.  If that change is a put, it must not lie before the position `view`. */
MUST_CHECK enum err mvcc_find_before(struct mvcc *mvcc, struct kv_position view, struct slice key,
                                     struct kv_position from, struct version *out, uint64_t *work);
/* Refers to one change of a key, which is a put or a delete.  If `at.revision` is 0, no change is
 * known. */
struct change_link {
    struct kv_position at;
    bool is_put;
};
/* Finds the last change of `key` before the position `view`, even if that change is a delete.  If
 * it is a delete before mvcc->horizon, compaction may have removed its row.  Unlike mvcc_find, this
 * function does not hide keys that a large delete in progress has yet to reach. */
MUST_CHECK enum err mvcc_find_link(struct mvcc *mvcc, struct kv_position view, struct slice key,
                                   struct change_link *out, uint64_t *work);
/* Sets version->value, unless it is set already.  The value points into the store or the write
 * buffer, and is valid until the read ends (tables.h). */
MUST_CHECK enum err mvcc_read_value(struct mvcc *mvcc, struct slice key, struct version *version,
                                    uint64_t *work);
/* Asks the store to load, in the background, the values of up to `n` keys that follow `after` in
 * `range`.  A scan calls this when one value had to come from the disk, because the next values
 * probably will too.  Does nothing if the state fits into memory. */
MUST_CHECK enum err mvcc_prefetch_values(struct mvcc *mvcc, struct walk_range range,
                                         struct slice after, uint64_t n, uint64_t *work);
/* Reads the change at position `at`.  Returns ERR_CORRUPT if there is none, or if `key` is not
 * empty and the change belongs to another key. */
MUST_CHECK enum err mvcc_read_change(struct mvcc *mvcc, struct kv_position at, struct slice key,
                                     struct change_row *out, uint64_t *work);
struct version version_of(const struct change_row *change);
struct kv_item version_item(struct slice key, const struct version *version, bool with_value);

/* A large delete becomes visible before all of its keys are removed (mvcc_publish_range_delete and
 * mvcc_publish_lease_end).  These two functions return true if a read at the position `view` must
 * treat a key as deleted for that reason. */
bool mvcc_is_in_deleting_range(const struct mvcc *mvcc, struct kv_position view, struct slice key);
bool mvcc_has_ending_lease(const struct mvcc *mvcc, struct kv_position view,
                           const struct index_row *row);
/* Returns ERR_COMPACTED if this node may have deleted versions that a read at `view` needs. */
MUST_CHECK enum err mvcc_check_view(const struct mvcc *mvcc, struct kv_position view);

/* ---- moves a scan of a table past deleted keys that are still in the write buffer. */

/* Advances `walk` past the keys that the write buffer marks as deleted, to the next row that
 * exists. The walk must go forward over TABLE_KEYS or TABLE_LEASE_KEYS.  If the time budget `*work`
 * runs out first, the walk stays on a deleted key. */
MUST_CHECK enum err mvcc_pass_tombstones(struct mvcc *mvcc, struct walk *walk, uint64_t *work);

/* ---- lists or counts the keys of a range, at any position in the history. */

/* Implements statemachine_list, whose comment has the contract.  Transactions also call it for
 * every comparison, list and delete of a range. */
MUST_CHECK enum err mvcc_list(struct mvcc *mvcc, struct kv_position view,
                              const struct list_query *query, struct list_result *result,
                              uint64_t *work);
/* Empties the page in `result`, but keeps its position.  The next mvcc_list then fills it with the
 * following keys, even if the page was complete. */
void list_result_continue(struct list_result *result);
void list_result_set_last(struct list_result *result, struct slice key);
/* Marks a full page as complete, and records that more keys follow after its last item. */
void list_result_end_with_more(struct list_result *result);

/* Implements statemachine_changes, whose comment has the contract. */
MUST_CHECK enum err mvcc_changes(struct mvcc *mvcc, const struct changes_query *query,
                                 struct kv_position *at, struct kv_page *out, uint64_t *work);

/* ---- reads the past changes of a key or a prefix, newest first. */

/* Implements statemachine_history, whose comment has the contract. */
MUST_CHECK enum err mvcc_history(struct mvcc *mvcc, const struct history_query *query,
                                 struct history_result *result, uint64_t *work);
/* Returns the oldest revision that a new read may ask for, with its time. */
struct moment mvcc_oldest(const struct mvcc *mvcc);
/* Finds the wall-clock time of `revision`.  Returns ERR_COMPACTED if the revision is before the
 * compaction revision, and ERR_OUT_OF_RANGE if it does not exist yet. */
MUST_CHECK enum err mvcc_revision_time(struct mvcc *mvcc, uint64_t revision, uint64_t *time_ms);
/* Finds the revision that a time, an age or a revision number refers to.  The comment of
 * statemachine_resolve has the contract. */
MUST_CHECK enum err mvcc_resolve(struct mvcc *mvcc, struct when when, uint64_t now_ms,
                                 struct moment *out);
/* Sets the time of the next revision from the time stamp of its log entry.  Must be called before
 * the entry changes any key. */
void mvcc_set_time(struct mvcc *mvcc, uint64_t entry_ms);

/* ---- changes keys in the next revision, and commits that revision or rolls it back.
 *
 * Reads do not see the changes until mvcc_commit. */

/* Adds a put of `key` to the next revision.  `before` is the key's current row in TABLE_KEYS, or
 * NULL if the key does not exist.  Sets *after to the new row.  `value` may point into the store or
 * the write buffer. */
MUST_CHECK enum err mvcc_put(struct mvcc *mvcc, struct slice key, const struct index_row *before,
                             struct slice value, uint64_t lease, struct index_row *after,
                             uint64_t *work);
/* Adds a delete of `key` to the next revision.  The key must exist, and `before` is its current row
 * in TABLE_KEYS. */
void mvcc_delete(struct mvcc *mvcc, struct slice key, const struct index_row *before,
                 uint64_t *work);
/* mvcc_undo calls this function for each change that it rolls back.  `had` is the lease that the
 * change gave to `key`, and `has` is the lease that the key has again.  0 means no lease. */
typedef void lease_undo_fn(void *arg, struct slice key, uint64_t had, uint64_t has);
/* Rolls back the last change of the uncommitted revision, and reports the key's leases to `fn`. */
MUST_CHECK enum err mvcc_undo(struct mvcc *mvcc, lease_undo_fn *fn, void *arg, uint64_t *work);
/* Makes the uncommitted revision readable before it is finished.  The caller promises that all its
 * remaining changes are deletes of the keys from `lower` up to `upper`.  Reads of the revision then
 * skip that range, and need not wait for a delete that may take seconds. */
void mvcc_publish_range_delete(struct mvcc *mvcc, struct slice lower, struct slice upper);
void mvcc_publish_lease_end(struct mvcc *mvcc,
                            /* Like mvcc_publish_range_delete, if the remaining changes delete the
                             * keys that are bound to `lease`. */
                            uint64_t lease);
/* Finishes the next revision, so that reads see it.  If no key was changed, no revision is made. */
void mvcc_commit(struct mvcc *mvcc);
/* Inserts a key that is imported from etcd at its old revision, item->revision, without making a
 * new revision.  The key must not exist, item->revision must not be in the future, and the whole
 * history must be compacted (mvcc_jump).  `sub` becomes the change's number within its revision,
 * and must be higher than that of any change so far. */
MUST_CHECK enum err mvcc_load(struct mvcc *mvcc, const struct kv_item *item, uint32_t sub,
                              struct index_row *after, uint64_t *work);
/* Removes a key during an import from etcd, without making a new revision.  `before` is the key's
 * row in TABLE_KEYS.  The rules of mvcc_load for `sub` and for the history apply here too. */
void mvcc_unload(struct mvcc *mvcc, struct slice key, const struct index_row *before, uint32_t sub,
                 uint64_t *work);
void mvcc_fini(struct mvcc *mvcc);

/* ---- moves the compaction revision, and deletes the versions that this makes unreadable.
 *
 * That deletion is called the *sweep*.  It removes the versions that no read of revision
 * mvcc->horizon or later needs. */

/* Makes `revision` the oldest revision that new reads may ask for, but deletes nothing yet.
 * Returns ERR_COMPACTED if it is not above the current compaction revision, and ERR_OUT_OF_RANGE if
 * it does not exist yet.  Any other error is a failure of the store. */
MUST_CHECK enum err mvcc_compact(struct mvcc *mvcc, uint64_t revision);
/* Finds the latest revision at which a compaction keeps at least `bytes` of changes, or drops only
 * revisions from before `time_ms`.  The comment of statemachine_find_compaction has the details. */
MUST_CHECK enum err mvcc_find_compaction(struct mvcc *mvcc, uint64_t bytes, uint64_t time_ms,
                                         uint64_t *revision);
/* Raises the latest revision to `revision` without changing a key, and compacts all history before
 * it.  Even reads that are in progress can no longer see older revisions. */
void mvcc_jump(struct mvcc *mvcc, uint64_t revision, uint64_t time_ms);
/* Reads the last change of the latest revision.  Returns ERR_NOT_FOUND if that revision has
 * none. */
MUST_CHECK enum err mvcc_latest_change(struct mvcc *mvcc, struct change_row *out);
void mvcc_begin_sweep(struct mvcc *mvcc, uint64_t revision);
/* An import calls this after it has added a delete at the position `added`, at the end of revision
 * mvcc->horizon.  Makes sure that the sweep (the removal of compacted versions) visits that delete,
 * even if it had finished.  Otherwise the replaced version would stay until the next compaction,
 * which may never come in a full store. */
void mvcc_extend_sweep(struct mvcc *mvcc, struct kv_position added);
MUST_CHECK enum err mvcc_sweep(struct mvcc *mvcc, uint64_t *work);

#endif
