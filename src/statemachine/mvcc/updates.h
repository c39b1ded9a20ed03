/* updates.h - writes changes of keys into the next, uncommitted revision, and commits that revision
 * or rolls it back.
 *
 * Reads do not see the changes until mvcc_commit. */
#ifndef STATEMACHINE_MVCC_UPDATES_H
#define STATEMACHINE_MVCC_UPDATES_H

#include <base/err.h>
#include <base/slice.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/mvcc/rows.h>
#include <wire/kv.h>

/* Adds a put of `key` to the next, uncommitted revision.  `before` is the key's current row in
 * TABLE_KEYS, or NULL if the key does not exist.  Sets *after to the new row.  It is safe for
 * `value` to point into the store or the write buffer. */
MUST_CHECK enum err mvcc_put(struct mvcc *mvcc, struct slice key, const struct index_row *before,
                             struct slice value, uint64_t lease, struct index_row *after,
                             uint64_t *work);
/* Watchers see whether a key was deleted because its time to live or its lease ran out. */
enum delete_cause { DELETE_REQUESTED, DELETE_EXPIRED };
/* Adds a delete of `key` to the next revision.  The key must exist, and `before` is its current row
 * in TABLE_KEYS. */
void mvcc_delete(struct mvcc *mvcc, struct slice key, const struct index_row *before,
                 enum delete_cause cause, uint64_t *work);
/* A callback that mvcc_undo calls for each change that it rolls back.  `had` is the lease of `key`
 * before the rollback, and `has` is its lease afterwards.  0 means no lease. */
typedef void lease_undo_fn(void *arg, struct slice key, uint64_t had, uint64_t has);
/* Rolls back the latest put or delete, which must have been made since the last mvcc_commit.  Calls
 * `fn` with the affected key, and with its leases before and after the rollback. */
MUST_CHECK enum err mvcc_undo(struct mvcc *mvcc, lease_undo_fn *fn, void *arg, uint64_t *work);
/* Lets reads see the uncommitted revision while a range delete in it is still running, which can
 * take seconds.  Reads then treat the range [lower, upper) as already empty.  The caller promises
 * that deleting the keys in that range is all that remains to be done in the revision. */
void mvcc_publish_range_delete(struct mvcc *mvcc, struct slice lower, struct slice upper);
/* Lets reads see the uncommitted revision before it is finished.  The caller promises that the
 * revision's remaining changes only delete the keys that are bound to `lease`.  Reads of the
 * revision then skip those keys. */
void mvcc_publish_lease_end(struct mvcc *mvcc, uint64_t lease);
/* Completes the uncommitted revision, so that reads see it.  If no key was changed, no revision is
 * created. */
void mvcc_commit(struct mvcc *mvcc);
/* Inserts a key that is imported from etcd, without making a new revision.  The key must not exist
 * yet.  Sets *after to the key's new row in TABLE_KEYS.
 *
 * The put is stored at the position (`item->revision`, `sub`) in the history.  `item->revision`
 * must not exceed the latest revision.  To guarantee that the position is unused, `sub` must be
 * higher than every `sub` used so far in any revision.
 *
 * This rewrites history, so the caller must first compact up to the latest revision, by calling
 * mvcc_jump (compaction.h). */
MUST_CHECK enum err mvcc_import_put(struct mvcc *mvcc, const struct kv_item *item, uint32_t sub,
                                    struct index_row *after, uint64_t *work);
/* Removes a key during an import from etcd.  `before` is the key's row in TABLE_KEYS.
 *
 * The delete becomes part of the latest revision, and creates no new one.  `sub` is the delete's
 * sequence number in that revision.  As for mvcc_import_put, it must be higher than every `sub`
 * used so far in any revision.
 *
 * This rewrites history, so the caller must first compact up to the latest revision, by calling
 * mvcc_jump (compaction.h). */
void mvcc_import_delete(struct mvcc *mvcc, struct slice key, const struct index_row *before,
                        uint32_t sub, uint64_t *work);
void mvcc_fini(struct mvcc *mvcc);

#endif
