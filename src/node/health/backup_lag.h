/* backup_lag.h - tracks how far the cluster's continuous backup lags behind its writes.
 *
 * Each request of `holdfast backup --follow` says which entries the backup has stored.  From that,
 * the node that serves the request learns a wall-clock time up to which the backup has every write.
 * The members pass the latest such time on in their status reports, so every member knows it, and
 * measuring writes nothing to the log.  The lag is the age of that time. */
#ifndef NODE_HEALTH_BACKUP_LAG_H
#define NODE_HEALTH_BACKUP_LAG_H

#include "../node_private.h"

#include <stdint.h>

/* Records that a backup has every write that was made before `time_ms`. */
void backup_lag_note(struct node *node, uint64_t time_ms);
/* Returns the lag, which is at least 1, or 0 if no backup follows the cluster. */
uint64_t backup_lag_ms(const struct node *node);

#endif
