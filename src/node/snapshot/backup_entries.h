/* backup_entries.h - serves committed log entries to a continuous backup (OP_ENTRIES).
 *
 * The node keeps nothing for such a backup: no connection, no buffer, and no extra entries in its
 * log.  So a backup that is slow or has stopped cannot harm the node. */
#ifndef NODE_SNAPSHOT_BACKUP_ENTRIES_H
#define NODE_SNAPSHOT_BACKUP_ENTRIES_H

#include "../node_private.h"

#include <holdfast/err.h>
#include <holdfast/op.h>

/* Fills op->block with applied entries, and subtracts the processor time for that from `*work`.
 * Returns ERR_COMPACTED if the log no longer has the first entry that the request asks for. */
MUST_CHECK enum err backup_entries_read(struct node *node, struct entries_op *op, uint64_t *work);

#endif
