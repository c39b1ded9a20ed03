/* scrub_schedule.h - starts regular scrubs, which run on the snapshot thread. A scrub finds damage
 * in data that no client reads, while other members still have a good copy. */
#ifndef NODE_HEALTH_SCRUB_SCHEDULE_H
#define NODE_HEALTH_SCRUB_SCHEDULE_H

#include <node/node.h>
#include <node/shared/node_private.h>
#include <storage/snapshot_store.h>

void scrub_start(struct node *node);
/* Starts a scrub when one is due.  A running scrub keeps freed pages from being reused, so this
 * function cancels it if writes need that space. */
void scrub_run(struct node *node);
uint64_t scrub_deadline(const struct node *node);
/* Handles a finished scrub.  Calls node_damaged if the scrub has found damage. */
void scrub_done(struct node *node, const struct snapshot_job *job);
void scrub_status(const struct node *node, struct node_status *out);

#endif
