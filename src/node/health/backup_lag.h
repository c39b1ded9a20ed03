/* backup_lag.h - tracks how far the cluster's continuous backup lags behind its writes.
 *
 * In each request that it sends, `holdfast backup --follow` says which entries the backup has
 * stored.  From that, the node that serves the request works out a wall-clock time: for example,
 * "the backup has every write up to 12:00:00".  At 12:00:05, the lag is then 5 seconds.
 *
 * The other members learn that time from status reports, so tracking the lag needs no entries in
 * the Raft log.  Each node saves the time, so the lag of a dead backup goes on growing after a
 * restart.  Silence never ends it: only a report that the backup has no entries does. */
#ifndef NODE_HEALTH_BACKUP_LAG_H
#define NODE_HEALTH_BACKUP_LAG_H

#include <node/shared/node_private.h>
#include <raft/raft.h>

#include <stdint.h>

/* Loads the saved entry, and node->backed_up_ms. */
void backup_lag_start(struct node *node);
/* Records that the backup has the entries up to `end`, and so every write that was made before
 * `time_ms`.  An `end` of zeros says that the operator switched the backup off at that time. */
void backup_lag_note(struct node *node, uint64_t time_ms, struct raft_position end);
/* Call about once a second. */
void backup_lag_check(struct node *node);
/* Returns how far the continuous backup is behind: the current time minus the time up to which the
 * backup has every write.  0 means that there is no continuous backup, so a real lag of 0 is
 * returned as 1. */
uint64_t backup_lag_ms(const struct node *node);
/* Returns the last entry that the backup has confirmed, or zeros.  After the loss of a majority, it
 * shows whether a restore keeps more than a recovery.  The members, a witness too, pass it on in
 * their reports.  It is a lower bound: the latest confirmations may have reached only nodes that
 * are lost. */
struct raft_position backup_lag_end(const struct node *node);

#endif
