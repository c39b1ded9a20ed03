/* backup_entries.h - serves committed log entries to a continuous backup (OP_ENTRIES).
 *
 * The node keeps nothing for such a backup: no connection, no buffer, and no extra entries in its
 * log.  So a backup that is slow or has stopped cannot harm the node. */
#ifndef NODE_SNAPSHOT_BACKUP_ENTRIES_H
#define NODE_SNAPSHOT_BACKUP_ENTRIES_H

#include "../node_private.h"

#include <holdfast/err.h>
#include <holdfast/op.h>

/* Copies the applied log entries that follow the index op->after into the response, op->block.
 * Stops early if the block is full or one time slice is used up.  Subtracts the processor time used
 * from the budget `*work`.  Returns ERR_COMPACTED if the log no longer has the first requested
 * entry. */
MUST_CHECK enum err backup_entries_read(struct node *node, struct entries_op *op, uint64_t *work);

#endif
