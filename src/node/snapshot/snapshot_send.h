/* snapshot_send.h - sends snapshots of the whole state, to followers that lag too far behind and to
 * backup clients. */
#ifndef NODE_SNAPSHOT_SNAPSHOT_SEND_H
#define NODE_SNAPSHOT_SNAPSHOT_SEND_H

#include <node/node.h>
#include <node/op.h>
#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <storage/snapshot_store.h>
#include <wire/frame/frame.h>

void sender_start(struct node *node);
/* Fails all pending backup requests with ERR_SHUTTING_DOWN. */
void sender_fini(struct node *node);
void sender_run(struct node *node);
uint64_t sender_deadline(const struct node *node);
/* Call when the snapshot store has finished a SNAPSHOT_COPY, SNAPSHOT_READ, SNAPSHOT_SPOOL or
 * SNAPSHOT_DROP job. */
void sender_job_done(struct node *node, struct snapshot_job *job);

/* These two handle a follower's request to open a snapshot, and its request for a chunk. */
void sender_on_open(struct node *node, raft_id from, const struct frame *frame);
void sender_on_read(struct node *node, raft_id from, const struct frame *frame);
/* Starts serving a client's request to open, read or close a backup (OP_BACKUP_OPEN, OP_BACKUP_READ
 * or OP_BACKUP_CLOSE). */
void sender_submit_backup(struct node *node, struct op *op);
/* Ends each backup that has a pending request, and fails that request with ERR_SHUTTING_DOWN. */
void sender_refuse_waiting(struct node *node);

/* Deletes the snapshots that no follower or backup is reading. Normally they are kept for a while,
 * in case another follower needs them. */
void sender_drop_unused(struct node *node);
/* Returns the log index of the oldest snapshot that a follower is fetching, and stores that
 * snapshot's size in `*size`. Returns UINT64_MAX if no follower is fetching. */
raft_index sender_oldest_index(const struct node *node, uint64_t *size);
/* Describes the progress of at most `max` transfers in `out`, and returns their number. */
uint32_t sender_transfers(const struct node *node, struct node_transfer *out, uint32_t max);

#endif
