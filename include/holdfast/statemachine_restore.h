/* statemachine_restore.h - starts a new cluster from an old state, for `holdfast restore` and
 * `holdfast recover`.
 *
 * Clients may still hold revisions that the old cluster issued after the state was saved.  So the
 * new cluster's revision *jumps* above any revision that the old cluster can have reached, and all
 * history before the jump is compacted.  src/statemachine/revision_jump.c explains how the new
 * revision is chosen. */
#ifndef HOLDFAST_STATEMACHINE_RESTORE_H
#define HOLDFAST_STATEMACHINE_RESTORE_H

#include <holdfast/err.h>
#include <holdfast/when.h>

struct statemachine;

/* The facts from which a restored or recovered cluster computes its new, much higher revision. */
struct jump {
    struct moment latest; /* The last revision of the old state, with its time. */
    uint64_t now_ms;
    /* The lowest new revision that the operator allows (--min-revision), or 0. */
    uint64_t min_revision;
};
enum jump_fault { JUMP_SAFE, JUMP_CLOCK_BEHIND, JUMP_TOO_HIGH };
/* Returns the revision at which a restored or recovered cluster continues.  The revision is
 * normally derived from the wall-clock time `jump->now_ms`.  If that time is implausible, *fault
 * says why, and the result is `jump->latest.revision` plus a fixed step instead. */
uint64_t jump_target(const struct jump *jump, enum jump_fault *fault);

/* The time to live for a lease that a rollback brings back. */
struct restored_ttl {
    uint64_t lease, ttl_ms;
};

/* The arguments of statemachine_restore, which rolls the state back to `revision`.
 *
 * Revision numbers that were already used must not be reused.  So the first log entry after the
 * restore raises the revision far above `latest`, and at least to `min_revision`. */
struct restore_point {
    uint64_t revision;
    struct moment latest; /* The state's last revision and its time, from before any rollback. */
    uint64_t min_revision;
    /* A rollback may bring back a key whose lease has since ended.  The lease's time to live is no
     * longer known, so the key gets this time to live instead.  0 means LEASE_TTL_UNKNOWN_MS. */
    uint64_t unknown_ttl_ms;
    /* Times to live for individual ended leases, which override `unknown_ttl_ms`.  Sorted by lease
     * id, in ascending order.  The caller owns the array, and statemachine_restore only reads it.
     */
    struct restored_ttl *ttls;
    size_t n_ttls;
};
/* Prepares a restored state, before any node runs on it.  Rolls back all revisions after
 * point->revision.
 *
 * The restored cluster must not reuse the old cluster's revision numbers.  So the function also
 * records in the state that the next log entry must raise the revision far ahead (see jump_target).
 *
 * Call this function repeatedly until it sets *done.  The state may be flushed between calls.
 * Returns ERR_OUT_OF_RANGE if point->revision is compacted or does not exist yet. */
MUST_CHECK enum err statemachine_restore(struct statemachine *sm, const struct restore_point *point,
                                         uint64_t *work, bool *done);
/* Returns true if the state was restored from a backup and has applied no log entry since.  The
 * next entry will raise the revision above all revisions of the old cluster.  Until then, clients
 * must not see the state, because the old cluster may have used the same revision numbers for other
 * data. */
bool statemachine_awaits_revision_jump(const struct statemachine *sm);

#endif
