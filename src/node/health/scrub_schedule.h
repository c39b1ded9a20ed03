/* scrub_schedule.h - starts regular scrubs. In a *scrub*, the snapshot thread reads and verifies
 * the whole state. That finds damage in data that no client reads, while other members still have a
 * good copy. */
#ifndef NODE_HEALTH_SCRUB_SCHEDULE_H
#define NODE_HEALTH_SCRUB_SCHEDULE_H

#include "../node_private.h"

#include <holdfast/node.h>
#include <holdfast/snapshot_store.h>

void scrub_start(struct node *node);
/* Starts a scrub when one is due. Cancels a running scrub if writes need the disk space that it
 * keeps from being reused. */
void scrub_run(struct node *node);
uint64_t scrub_deadline(const struct node *node);
/* Takes a finished scrub job. If the scrub has found damage, calls node_damaged. */
void scrub_done(struct node *node, const struct snapshot_job *job);
void scrub_status(const struct node *node, struct node_status *out);

#endif
