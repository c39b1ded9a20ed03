/* scrub_schedule.h - has the snapshot thread verify the state regularly, so that damage to data
 * that is never read is found while the other members still have it. */
#ifndef NODE_HEALTH_SCRUB_SCHEDULE_H
#define NODE_HEALTH_SCRUB_SCHEDULE_H

#include "../node_private.h"

#include <holdfast/node.h>
#include <holdfast/storage.h>

void scrub_start(struct node *node);
void scrub_run(struct node *node);
uint64_t scrub_deadline(const struct node *node);
void scrub_done(struct node *node, const struct snapshot_job *job); /* may call node_damaged */
void scrub_status(const struct node *node, struct node_status *out);

#endif
