/* snapshots.h - snapshots of the whole state, for followers that lag too far behind and for
 * backups. */
#ifndef NODE_SNAPSHOT_SNAPSHOTS_H
#define NODE_SNAPSHOT_SNAPSHOTS_H

#include "../node_private.h"

/* ---- snapshot_send.c */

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

/* ---- snapshot_space.c: the disk space that an outgoing snapshot holds, and when writes need it */

struct snapshot_space {
    enum {
        HELD_COPY,     /* the store made a copy at once */
        HELD_STREAMED, /* it pins the state's pages, and more of them with every flush */
        HELD_SPOOLING,
        HELD_SPOOLED, /* in a temporary file */
        HELD_STUCK,   /* still streamed, because the spool failed */
    } held;
    uint64_t size;
    uint64_t replacements; /* of the state's file, before the snapshot was created */
    uint64_t state_bytes;  /* of that file; all are pinned once it is replaced */
    uint64_t pinned_bytes; /* of the state, when the snapshot was ready */
    struct snapshot_job spool;
};

struct snapshot_space snapshot_space_begin(const struct node *node); /* before SNAPSHOT_COPY */
void snapshot_space_on_created(struct node *node, struct snapshot_space *space,
                               const struct snapshot_job *copy);
/* May submit SNAPSHOT_SPOOL, with the `user` of the copy. */
void snapshot_space_run(struct node *node, struct snapshot_space *space);
void snapshot_space_on_spooled(struct snapshot_space *space);

bool snapshot_space_pins(const struct snapshot_space *space);
/* The transfer must end.  `is_stalled`: its receiver has stopped reading. */
bool snapshot_space_is_needed(const struct node *node, const struct snapshot_space *space,
                              bool is_stalled);

/* ---- snapshot_fetch.c: when the leader no longer has the next entries */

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

/* ---- defragmenter.c: returns the free pages of log and state to the file system */

void defrag_start(struct node *node);
void defrag_fini(struct node *node); /* its op ends with ERR_SHUTTING_DOWN */
void defrag_submit(struct node *node, struct op *op);
void defrag_run(struct node *node);
void defrag_job_done(struct node *node, const struct snapshot_job *job); /* REWRITE */
void defrag_saved(struct node *node, const struct log_job *job); /* any finished write of the log */
bool defrag_is_running(const struct node *node);
bool defrag_transfer(const struct node *node, struct node_transfer *out); /* false: none */

#endif
