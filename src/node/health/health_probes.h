/* health_probes.h - the status report that each member sends to every other one, once a second.
 *
 * A report has the sender's health, its free space and its measurements of disk and links.  The
 * reply measures the round trip and the clocks.  So every node knows the state of all links, and
 * diagnoses itself (diagnosis.h).  Safety depends on none of this. */
#ifndef NODE_HEALTH_HEALTH_PROBES_H
#define NODE_HEALTH_HEALTH_PROBES_H

#include "../node_private.h"

#include <holdfast/node.h>
#include <holdfast/raft.h>
#include <holdfast/wire.h>

void probes_start(struct node *node);
void probes_run(struct node *node);
void probes_report_changes(struct node *node); /* of the pause or the health; after all reads */
uint64_t probes_deadline(const struct node *node);
void probes_on_report(struct node *node, raft_id from, const struct frame *frame);
void probes_on_reply(struct node *node, raft_id from, const struct frame *frame);
void probes_peer_lost(struct node *node, raft_id id);
/* Lets this member ignore the priorities while it leads the next term. */
void probes_pin(struct node *node, raft_id successor);

/* The round trip from this member to the nearest majority; UINT32_MAX: not known. */
uint32_t probes_majority_us(const struct node *node, raft_id id);

/* These fill in the results of the last check. */
void probes_status(const struct node *node, struct node_status *out);
void probes_member(const struct node *node, struct node_member *member);

#endif
