/* verdict.h - acts on the evidence that the other files of this folder record (situation.h). */
#ifndef NODE_IDENTITY_VERDICT_H
#define NODE_IDENTITY_VERDICT_H

#include <node/shared/node_private.h>
#include <node/situation.h>

situation_set verdict_situations(const struct node *node);
/* Call after the detectors have started. */
void verdict_start(struct node *node);
/* Sets the modes, and logs each situation that has begun or ended.  Call after a detector has run,
 * before the Raft core or a client gets another turn. */
void verdict_run(struct node *node);

#endif
