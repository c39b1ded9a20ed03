/* snapshots.h - copies of the whole state: sent to followers that lag too far behind, fetched by
 * them, and taken as backups. */
#ifndef NODE_SNAPSHOT_SNAPSHOTS_H
#define NODE_SNAPSHOT_SNAPSHOTS_H

#include "../node_private.h"

/* ---- snapshot_send.c */

void serve_start(struct node *node);
void serve_end(struct node *node); /* backups end with ERR_SHUTTING_DOWN */
void serve_run(struct node *node);
uint64_t serve_deadline(const struct node *node);
void serve_done(struct node *node, struct snapshot_job *job); /* COPY, READ, DROP */

void serve_on_open(struct node *node, raft_id from, const struct frame *frame);
void serve_on_read(struct node *node, raft_id from, const struct frame *frame);
void serve_backup(struct node *node, struct op *op); /* OP_BACKUP_* */
void serve_refuse_waiting(struct node *node); /* ends backups that wait for something */

bool serve_waits_for_flush(const struct node *node);
/* Whether a recent copy for a follower failed for lack of space. */
bool serve_lacks_room(const struct node *node);
/* The index of the oldest snapshot that a follower fetches, and its size; UINT64_MAX: none does. */
raft_index serve_oldest(const struct node *node, uint64_t *size);

/* ---- snapshot_fetch.c: when the leader no longer has the next entries */

void fetch_start(struct node *node);
void fetch_end(struct node *node);
void fetch_wanted(struct node *node); /* the Raft core says so (RAFT_FETCH) */
void fetch_run(struct node *node);
uint64_t fetch_deadline(const struct node *node);
void fetch_done(struct node *node, struct snapshot_job *job); /* BEGIN, WRITE, VERIFY, ABORT */
void fetch_on_open_reply(struct node *node, raft_id from, const struct frame *frame);
void fetch_on_part(struct node *node, raft_id from, const struct frame *frame);

/* True, once: the state store is to install what was fetched. */
bool fetch_begins_install(struct node *node);
void fetch_installed(struct node *node); /* after the install: reopens the state machine */

void fetch_status(const struct node *node, struct node_status *out);
raft_id fetch_sender(const struct node *node); /* 0: nothing is being fetched */

#endif
