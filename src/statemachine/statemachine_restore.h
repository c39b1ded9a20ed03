/* statemachine_restore.h - starts a new cluster from an old state, for `holdfast restore` and
 * `holdfast recover`.
 *
 * Clients may still hold revisions that the old cluster issued after the state was saved.  So the
 * new cluster's revision *jumps* above any revision that the old cluster can have reached, and all
 * history before the jump is compacted.  src/statemachine/revision_jump.c explains how the new
 * revision is chosen. */
#ifndef STATEMACHINE_STATEMACHINE_RESTORE_H
#define STATEMACHINE_STATEMACHINE_RESTORE_H

#include <base/config/when.h>
#include <base/err.h>

struct state_store;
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

/* Prepares a restored state, before any node runs on it.  Records that the next log entry must
 * raise the revision far above `highest`, the old cluster's highest known revision, and at least to
 * `min_revision`.
 *
 * Call this function until it fails or sets *done.  The state may be flushed between calls. */
MUST_CHECK enum err statemachine_restore(struct statemachine *sm, struct moment highest,
                                         uint64_t min_revision, uint64_t *work, bool *done);
/* Returns true if the state was restored from a backup and has applied no log entry since.  Until
 * the jump, clients must not see the state, because the old cluster may have used the same revision
 * numbers for other data. */
bool statemachine_awaits_revision_jump(const struct statemachine *sm);
/* Returns the store of `sm`, which has the changes up to the last flush. */
struct state_store *statemachine_store(const struct statemachine *sm);

#endif
