/* probes.h - members measure each other: round trips, clocks and disks.
 *
 * Each member probes every other one, and the reply carries the other's own measurements.  So every
 * node knows the state of all links, and diagnoses itself (diagnosis.h).  An ill leader hands over
 * to a healthy voter.  Safety depends on none of this. */
#ifndef NODE_PROBES_H
#define NODE_PROBES_H

#include "node_private.h"

void probes_start(struct node *node);
void probes_run(struct node *node, uint64_t now_ms);
uint64_t probes_deadline(const struct node *node);
void probes_on_probe(struct node *node, raft_id from, const struct frame *frame);
void probes_on_reply(struct node *node, raft_id from, const struct frame *frame);

/* These fill in the results of the last check. */
void probes_status(const struct node *node, struct node_status *out);
void probes_member(const struct node *node, struct node_member *member);

#endif
