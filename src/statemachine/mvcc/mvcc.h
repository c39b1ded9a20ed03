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

#include "tables.h"

#include <holdfast/blob.h>
#include <holdfast/kv.h>

/* A row of TABLE_REVISIONS that a compaction has made unreadable, and that waits to be deleted. */
struct obsolete_change {
    uint64_t revision;
    uint32_t sub;
    uint32_t size : 31; /* An estimate of the row's size in bytes. */
    uint32_t is_tombstone : 1;
};

/* A min-heap of the changes that compaction has made obsolete and that have yet to be deleted,
 * oldest first.  A zeroed struct is an empty heap. */
struct sweep_queue {
    struct obsolete_change *heap;
    size_t n, capacity;
};

struct mvcc {
    struct tables tables;

    /* ---- replicated fields, which are equal on all nodes
     *
     * Those above `revision` already include the changes of a revision that is partly applied. */

    /* How many changes have been made in the next revision, which is not committed yet. */
    uint32_t unfinished_changes;
    /* The number of keys that exist, and their total size as the quota counts it
     * (key_data_bytes). */
    uint64_t keys, data_bytes;
    /* `charged` is an upper bound on the bytes that all changes so far have added to the state's
     * file.  `prepaid` is the part of `charged` that is reserved for deleting the keys that now
     * exist. */
    uint64_t charged, prepaid;
    uint64_t offset; /* The total size (change_row_weight) of all changes ever made. */
    /* The sum of the checksums of all puts ever made.  Nodes compare their states by a digest, and
     * this sum makes the digest cover old versions too. */
    uint64_t puts_sum;
    uint64_t time_ms;  /* The time that new changes are stamped with.  mvcc_set_time sets it. */
    uint64_t revision; /* The last revision that is completely applied. */
    /* `compacted` is the revision at which the history was last compacted.  `compacted_offset` is
     * the total size of all changes up to and including that revision (see `offset`). */
    uint64_t compacted, compacted_offset;
    /* The wall-clock times of the revisions `revision` and `compacted`. */
    uint64_t revision_ms, compacted_ms;

    /* ---- fields that are local to this node, so no command's result may depend on them */

    /* The position (revision, and number within it) after which no key has been deleted.  A read at
     * a later position need not look in TABLE_DELETED. */
    struct kv_position last_delete;
    /* The bounds of a range whose keys are still being deleted, but which reads already treat as
     * empty (mvcc_publish_range_delete).  Both are NULL if there is no such range. */
    struct blob *deleting_lower, *deleting_upper;
    /* The id of an ended lease whose keys are still being deleted, or 0 if there is none.  Reads
     * already treat those keys as gone (mvcc_publish_lease_end). */
    uint64_t ending_lease;
    /* A sweep is a pass that deletes the versions that a compaction has made unreadable.  `horizon`
     * is the compaction revision that the latest sweep works up to; reads of older revisions fail.
     * `swept` is the `horizon` of the last completed sweep. */
    uint64_t horizon, swept;
    /* The position of the next change that the sweep (the deletion of compacted versions)
     * examines. */
    struct kv_position sweep_at;
    /* The compacted changes that have been found, but not deleted yet. */
    struct sweep_queue obsolete;
    /* The size of the changes that were compacted since the latest sweep began, and so are left for
     * a later sweep to delete. */
    uint64_t unswept_bytes;
    /* How much time reads have spent skipping deleted keys in the write buffer since the last
     * flush, in units of about 50 ns.  A high value triggers a flush, which removes those keys from
     * the buffer. */
    uint64_t wasted_work;
    /* The estimated processor time of all row reads so far, in units of about 50 ns.  mvcc_spend
     * always adds the full cost here, even if the caller's time budget has run out. */
    uint64_t rows_work;
    /* The value of store_work() at the last call of mvcc_spend.  store_work() is the total time
     * that the store has spent on disk waits and long keys.  mvcc_spend subtracts only the increase
     * from its caller's time budget. */
    uint64_t store_work_spent;
};

/* Returns the position that the next change will get.  A read at this position sees all changes so
 * far, including those of a partly applied revision. */
static inline struct kv_position mvcc_end(const struct mvcc *mvcc)
{
    return (struct kv_position){ mvcc->revision + 1, mvcc->unfinished_changes };
}

/* Returns the latest revision that reads may see.  Normally that is the last fully applied
 * revision.  But the next revision is readable early if only a large delete remains to be applied,
 * because reads can skip the keys that it will delete (mvcc_publish_range_delete). */
static inline uint64_t mvcc_readable_revision(const struct mvcc *mvcc)
{
    bool is_published = mvcc->deleting_lower != NULL || mvcc->ending_lease != 0;
    return is_published ? mvcc->revision + 1 : mvcc->revision;
}

#endif
