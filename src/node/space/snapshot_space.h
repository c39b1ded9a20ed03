/* snapshot_space.h - keeps an outgoing snapshot or backup from taking the space that writes need.
 *
 * A snapshot is normally streamed from an open LMDB read transaction, which needs no disk space at
 * first.  But the transaction pins each page that a later flush frees, so the state's file grows.
 * When that gets expensive, the snapshot is *spooled*: written to a temporary file, so that the
 * transaction can end.  If neither way leaves space for writes, the transfer is aborted. */
#ifndef NODE_SPACE_SNAPSHOT_SPACE_H
#define NODE_SPACE_SNAPSHOT_SPACE_H

#include "../node_private.h"
#include "space_decide.h"

#include <holdfast/snapshot_store.h>

/* The sender keeps one of these for each outgoing snapshot. */
struct snapshot_space {
    enum snapshot_hold held;
    uint64_t size;
    /* The number of times that the state's file had been replaced, as of the request for this
     * snapshot.  A different count later shows that the snapshot reads an old file. */
    uint64_t replacements;
    uint64_t file_bytes; /* The size of the state file that the snapshot reads. */
    /* The bytes of free pages that LMDB could not reuse because of open read transactions, measured
     * when the snapshot became ready. */
    uint64_t pinned_at_start_bytes;
    struct snapshot_job spool;
};

/* Call before submitting the SNAPSHOT_COPY job that creates the snapshot. */
struct snapshot_space snapshot_space_begin(const struct node *node);
/* Call when `copy`, the SNAPSHOT_COPY job that creates the snapshot, has succeeded. */
void snapshot_space_on_created(struct node *node, struct snapshot_space *space,
                               const struct snapshot_job *copy);
/* Moves the snapshot from its read transaction to a temporary file, if keeping the transaction open
 * has become too expensive.  The SNAPSHOT_SPOOL job that does this gets the same `user` as the
 * SNAPSHOT_COPY job. */
void snapshot_space_run(struct node *node, struct snapshot_space *space);
/* Call when the SNAPSHOT_SPOOL job has finished, whether it succeeded or not. */
void snapshot_space_on_spooled(struct snapshot_space *space);

/* Returns true if the snapshot still holds a read transaction on the state. */
bool snapshot_space_pins(const struct snapshot_space *space);
/* Returns true if the disk space that an outgoing snapshot occupies is needed for writes.  The
 * transfer must then be aborted.  `is_receiver_stalled` is true if the follower or the backup
 * client has stopped reading. */
bool snapshot_space_is_needed(const struct node *node, const struct snapshot_space *space,
                              bool is_receiver_stalled);

#endif
