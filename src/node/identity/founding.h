/* founding.h - keeps a node that has lost its disk from founding an empty cluster.
 *
 * Example: A founds a cluster alone, and B and C join it.  A loses its disk, and restarts with its
 * old flags.  To A that looks like a first start, so it would elect itself, report every key as
 * absent, and acknowledge writes.  The same holds for two founders of a cluster that has grown to
 * five.
 *
 * But B and C keep calling A's address.  So a founder first *listens* for longer than the pause
 * between two such calls, and starts no election meanwhile.  It greets each caller, and exits if
 * the caller refuses it (refusals.h).  Clients' requests wait, as they do for any election.
 *
 * If A has also lost its cluster key, or a flag such as --auth, it cannot talk to B and C.  So each
 * call of a node that A turns away renews the wait.
 *
 * A restored cluster does not listen, because no refusal ends a node that has data. */
#ifndef NODE_IDENTITY_FOUNDING_H
#define NODE_IDENTITY_FOUNDING_H

#include <node/shared/node_private.h>
#include <wire/frame/envelope.h>

/* Sets `evidence.awaits_calls` if this node is about to found an empty cluster. */
void founding_start(struct node *node);
/* Clears it when its time has passed, or another founder has been elected. */
void founding_run(struct node *node);
uint64_t founding_deadline(const struct node *node);
/* Call with each message, before its sender is added to the peers. */
void founding_on_message(struct node *node, const struct envelope *envelope);
/* The network's on_turned_away (peer.h).  `arg` is the node. */
void founding_on_turned_away(void *arg, const char *from);

#endif
