/* revision_jump.h - raises the revision of a restored or recovered cluster above all revisions
 * that the old cluster can have issued. */
#ifndef STATEMACHINE_REVISION_JUMP_H
#define STATEMACHINE_REVISION_JUMP_H

#include <base/err.h>

#include <stdint.h>

struct record;
struct statemachine;

MUST_CHECK enum err jump_load(struct statemachine *sm);
/* Raises the revision, and compacts all earlier history.  jump_target computes the new revision
 * from the time of `entry` and `min_revision`.  No revision may be partly applied. */
void jump_apply(struct statemachine *sm, uint64_t min_revision, const struct record *entry);

#endif
