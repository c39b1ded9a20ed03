/* snapshot_send.h - sends snapshots of the whole state, to followers that lag too far behind and to
 * backup clients. */
#ifndef NODE_SNAPSHOT_SNAPSHOT_SEND_H
#define NODE_SNAPSHOT_SNAPSHOT_SEND_H

#include "../node_private.h"

#include <holdfast/frame.h>
#include <holdfast/node.h>
#include <holdfast/op.h>
#include <holdfast/raft.h>
#include <holdfast/snapshot_store.h>

void sender_start(struct node *node);
void sender_fini(struct node *node); /* backups end with ERR_SHUTTING_DOWN */
void sender_run(struct node *node);
uint64_t sender_deadline(const struct node *node);
void sender_job_done(struct node *node, struct snapshot_job *job); /* COPY, READ, SPOOL, DROP */

void sender_on_open(struct node *node, raft_id from, const struct frame *frame);
void sender_on_read(struct node *node, raft_id from, const struct frame *frame);
void sender_submit_backup(struct node *node, struct op *op); /* OP_BACKUP_* */
void sender_refuse_waiting(struct node *node); /* ends backups that wait for something */

void sender_drop_unused(struct node *node); /* the snapshots that are kept for later followers */
/* The index of the oldest snapshot that a follower fetches, and its size; UINT64_MAX: none does. */
raft_index sender_oldest_index(const struct node *node, uint64_t *size);
uint32_t sender_transfers(const struct node *node, struct node_transfer *out, uint32_t max);

#endif
