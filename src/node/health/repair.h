/* repair.h - a node whose state is damaged replaces it by another member's snapshot.
 *
 *   step           ends when                        Raft                 clients
 *   stateless      a snapshot is installed          as if it were down   refused
 *   catching up    a quorum's index is applied      as usual             refused
 *
 * The node keeps its identity, term, vote and log. */
#ifndef NODE_HEALTH_REPAIR_H
#define NODE_HEALTH_REPAIR_H

#include "../node_private.h"

#include <holdfast/err.h>
#include <holdfast/node.h>
#include <holdfast/storage.h>

/* After configs_boot.  ERR_CORRUPT: the node is stateless and knows no other member. */
MUST_CHECK enum err repair_boot(struct node *node, char *message);
void repair_start(struct node *node); /* after the other modules */
/* Keeps in the log what a repair would need. */
void repair_tick(struct node *node);
void repair_run(struct node *node);
uint64_t repair_deadline(const struct node *node);
void repair_saved(struct node *node, const struct log_job *job); /* any finished write of the log */
bool repair_is_in_progress(const struct node *node);
void repair_status(const struct node *node, struct node_status *out);

#endif
