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

/* A min-heap of compacted changes that wait to be deleted, oldest first.  A zeroed struct is an
 * empty heap. */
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

    /* ---- fields that are local to this node, so no command's result may depend on them */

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
    /* The size of the changes that were compacted since this node last began to delete compacted
     * versions. */
    uint64_t unswept_bytes;
    /* The time, in units of about 50 ns, that reads have spent since the last flush on stepping
     * over deleted keys in the write buffer.  A high value triggers a flush, which removes those
     * keys. */
    uint64_t wasted_work;
    /* The estimated processor time of all reads of rows so far, in units of about 50 ns. mvcc_spend
     * adds to it, even when the caller's time budget is already spent. */
    uint64_t rows_work;
    /* The store keeps a running total of its waits for the disk (store_work).  This is the part of
     * that total which mvcc_spend has already subtracted from some caller's time budget. */
    uint64_t store_work_spent;
};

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

#endif
