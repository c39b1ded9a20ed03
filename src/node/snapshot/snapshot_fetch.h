/* snapshot_fetch.h - when the leader no longer has the next entries. */
#ifndef NODE_SNAPSHOT_SNAPSHOT_FETCH_H
#define NODE_SNAPSHOT_SNAPSHOT_FETCH_H

#include "../node_private.h"

#include <holdfast/frame.h>
#include <holdfast/node.h>
#include <holdfast/raft.h>
#include <holdfast/snapshot_store.h>

void fetch_start(struct node *node);
void fetch_fini(struct node *node);
void fetch_wanted(struct node *node); /* on RAFT_FETCH, or if entries do not fit */
void fetch_run(struct node *node);
uint64_t fetch_deadline(const struct node *node);
void fetch_done(struct node *node, struct snapshot_job *job); /* BEGIN, WRITE, VERIFY, ABORT */
void fetch_on_open_reply(struct node *node, raft_id from, const struct frame *frame);
void fetch_on_chunk(struct node *node, raft_id from, const struct frame *frame);

/* True, once: the state store is to install what was fetched. */
bool fetch_begins_install(struct node *node);
void fetch_installed(struct node *node); /* after the install: reopens the state machine */

void fetch_status(const struct node *node, struct node_status *out);
raft_id fetch_sender(const struct node *node); /* 0: nothing is being fetched */
bool fetch_is_idle(const struct node *node);
bool fetch_transfer(const struct node *node, struct node_transfer *out); /* false: none */

#endif
