/* backup_end.h - tracks the last log entry that the continuous backup has confirmed.
 *
 * After the loss of a majority, it shows whether a restore keeps more than a recovery.  The
 * members, a witness too, pass it on in their reports.  It is a lower bound: the latest
 * confirmations may have reached only nodes that are lost. */
#ifndef NODE_HEALTH_BACKUP_END_H
#define NODE_HEALTH_BACKUP_END_H

#include <node/shared/node_private.h>
#include <raft/raft.h>

/* Loads the saved entry, and node->backed_up_ms. */
void backup_end_start(struct node *node);
/* Returns the last entry that the backup has confirmed, or zeros. */
struct raft_position backup_end_position(const struct node *node);
void backup_end_set(struct node *node, struct raft_position end);
/* Saves the entry and node->backed_up_ms, if a restart would otherwise forget too much. */
void backup_end_save(struct node *node);

#endif
