/* snapshot_space.h - keeps an outgoing snapshot or backup from taking the disk space that writes
 * need.
 *
 * A snapshot is normally streamed from an open LMDB read transaction, which needs no disk space at
 * first.  But while the transaction is open, LMDB cannot reuse the pages that later writes free, so
 * the state's file grows.  When that growth gets too costly, the snapshot is written to a temporary
 * file ("spooled"), so that the transaction can end.  If neither streaming nor spooling leaves
 * enough space for writes, the transfer is aborted. */
#ifndef NODE_SPACE_SNAPSHOT_SPACE_H
#define NODE_SPACE_SNAPSHOT_SPACE_H

#include <node/shared/node_private.h>
#include <node/space/space_decide.h>
#include <storage/snapshot_store.h>

/* Tracks the disk space that one outgoing snapshot occupies on the sending node. */
struct snapshot_space {
    enum snapshot_hold held;
    uint64_t size;
    /* The generation of the state's file when this snapshot was requested.  The generation grows
     * each time the file is replaced, for example by a defragmentation. */
    uint64_t file_generation;
    uint64_t file_bytes; /* The size of the LMDB file from which this snapshot is taken. */
    /* The bytes of pinned pages when this snapshot was created.  Any growth beyond this baseline is
     * blamed on the snapshot's own read transaction. */
    uint64_t pinned_at_start_bytes;
    struct snapshot_job spool;
};

/* Call before submitting the SNAPSHOT_COPY job that creates the snapshot. */
struct snapshot_space snapshot_space_begin(const struct node *node);
/* Call when `copy`, the SNAPSHOT_COPY job that creates the snapshot, has finished.  Records the
 * snapshot's size, and whether the snapshot keeps an LMDB read transaction open. */
void snapshot_space_on_created(struct node *node, struct snapshot_space *space,
                               const struct snapshot_job *copy);
/* If the snapshot's read transaction pins too much disk space, submits a SNAPSHOT_SPOOL job.  The
 * job's `user` pointer is copied from the SNAPSHOT_COPY job that created the snapshot. */
void snapshot_space_run(struct node *node, struct snapshot_space *space);
/* Call when the SNAPSHOT_SPOOL job has finished, whether it succeeded or not. */
void snapshot_space_on_spooled(struct snapshot_space *space);

bool snapshot_space_has_read_txn(const struct snapshot_space *space);
/* Returns true if the disk space that an outgoing snapshot occupies is needed for writes.  The
 * transfer must then be aborted.  `is_receiver_stalled` is true if the follower or the backup
 * client has stopped reading. */
bool snapshot_space_must_be_freed(const struct node *node, const struct snapshot_space *space,
                                  bool is_receiver_stalled);

#endif
