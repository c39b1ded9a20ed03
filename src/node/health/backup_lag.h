/* backup_lag.h - tracks how far the cluster's continuous backup lags behind its writes.
 *
 * In each request that it sends, `holdfast backup --follow` says which entries the backup has
 * stored.  From that, the node that serves the request works out a wall-clock time: for example,
 * "the backup has every write up to 12:00:00".  At 12:00:05, the lag is then 5 seconds.
 *
 * The other members learn that time from status reports, so tracking the lag needs no entries in
 * the Raft log. */
#ifndef NODE_HEALTH_BACKUP_LAG_H
#define NODE_HEALTH_BACKUP_LAG_H

#include <node/shared/node_private.h>

#include <stdint.h>

/* Records that a backup has every write that was made before `time_ms`. */
void backup_lag_note(struct node *node, uint64_t time_ms);
/* Returns how far the continuous backup is behind: the current time minus the time up to which the
 * backup has every write.  0 means that there is no continuous backup, so a real lag of 0 is
 * returned as 1. */
uint64_t backup_lag_ms(const struct node *node);

#endif
