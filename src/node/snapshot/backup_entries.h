/* backup_entries.h - serves committed log entries to a continuous backup (OP_ENTRIES).
 *
 * The node keeps nothing for such a backup: no connection, no buffer, and no extra entries in its
 * log.  So a backup that is slow or has stopped cannot harm the node. */
#ifndef NODE_SNAPSHOT_BACKUP_ENTRIES_H
#define NODE_SNAPSHOT_BACKUP_ENTRIES_H

#include <base/err.h>
#include <node/op.h>
#include <node/shared/node_private.h>

/* Copies the applied log entries that follow the index op->after into the response, op->block.
 * Returns ERR_COMPACTED if the log no longer has the first requested entry.
 *
 * Stops early if the block is full, or after WORK_SLICE units of processor time.  Afterwards
 * subtracts the units used from `*work`, stopping at 0.  A small `*work` does not shorten the
 * call. */
MUST_CHECK enum err backup_entries_read(struct node *node, struct entries_op *op, uint64_t *work);

#endif
