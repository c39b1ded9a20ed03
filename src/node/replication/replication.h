/* replication.h - the small modules around the Raft core and the log. */
#ifndef NODE_REPLICATION_REPLICATION_H
#define NODE_REPLICATION_REPLICATION_H

#include "../node_private.h"
#include "../peers.h"

/* ---- raft_core.c: steps the Raft core and carries out what its update asks for */

/* An event's payload, stored if the core requests it. */
struct source {
    const struct record *records;              /* of an append: decoded, */
    const struct slice *bytes;                 /* as received, */
    struct blob *owner;                        /* and the buffer that holds them */
    const struct op_list *ops;                 /* of a proposal */
    const struct configuration *configuration; /* of a change of the members, or of a snapshot */
    struct set_aside set_aside;                /* before a snapshot erases entries */
    const char *terms;                         /* the term history of its sender */
};

void core_start(struct node *node, const struct raft_config *config, struct raft_boot *boot);

/* Sets the event's time itself: a loop iteration may be slow.  `source` may be NULL. */
enum raft_status core_step(struct node *node, struct raft_event *event,
                           const struct source *source);
bool core_is_stepping(const struct node *node);
/* Runs the core's timer, and steps it with this node's messages to itself. */
void core_run(struct node *node);
uint64_t core_deadline(const struct node *node);
uint64_t core_timestamp(const struct node *node); /* that an entry would get now */
/* Of the write that the last step asked for; 0: none. */
raft_ticket core_last_ticket(const struct node *node);
/* What the core knows of a member; false: there is no such member. */
bool core_progress(const struct node *node, raft_id id, struct raft_progress *out);

/* ---- outbox.c: the Raft core's messages: sent, or held until the log write that they depend on is
 * durable */

enum { APPEND_BYTES_MAX = 4 * 1024 * 1024 }; /* of one append message, over all its frames */

void outbox_start(struct node *node);
void outbox_send(struct node *node, const struct raft_msg *msg);
/* Sends the messages whose writes have become durable. */
void outbox_release(struct node *node);
/* The oldest message of this node to itself. */
bool outbox_take_loopback(struct node *node, struct raft_msg *msg);

/* ---- follower_pacing.c: which followers get new entries immediately, and which a little later */

void pacing_sent(struct node *node, struct peer *peer, raft_index last); /* entries up to `last` */
void pacing_acknowledged(struct node *node, const struct raft_msg *msg);
void pacing_reset(struct node *node, struct peer *peer);
void pacing_flush(struct node *node, raft_id id); /* the peer is waiting for its queued frames */
bool pacing_is_immediate(struct node *node, raft_id id);

/* ---- leader_promise.c: leader stickiness: how long this node promises its leader not to vote for
 * another node (docs/internals/RAFT.md, "Leases") */

void promise_start(struct node *node);
/* The longest promise that this node may send, or may have sent before it restarted. */
uint32_t promise_longest_ms(const struct node *node);
void promise_expire(struct node *node, uint64_t now_ms);
/* A log write that changes nothing, unless the row is being written anyway. */
void promise_save_again(struct node *node);
void promise_saved(struct node *node, const struct log_job *job);

/* ---- apply_log.c: applies committed entries and flushes the resulting state
 * (docs/internals/MVCC.md, "The write buffer") */

void apply_start(struct node *node); /* also when the state was replaced */
/* Applies some committed entries and calls `fn` for each.  True if reads now see more. */
typedef void apply_fn(struct node *node, const struct record *record,
                      const struct command_result *result);
bool apply_run(struct node *node, apply_fn *fn);
/* Requests the pages that the next entries need, if the state exceeds memory. */
void apply_prefetch(struct node *node);

void apply_flush(struct node *node); /* if it is time */
void apply_flushed(struct node *node, struct state_job *job);
bool apply_is_flushing(const struct node *node);
uint64_t apply_deadline(const struct node *node);

/* ---- log_compaction.c: drops log entries that the state store already covers */

/* Also after a snapshot: the log begins after it. */
void compact_start(struct node *node, raft_index base);
void compact_run(struct node *node);
/* A follower that is alive still needs entries up to `last`. */
bool compact_is_needed_by_followers(struct node *node, raft_index last);
/* Drops the entries up to `last`, which the state store covers, even if a follower needs them.
 * True: the log's writer has all jobs for that. */
bool compact_through(struct node *node, raft_index last);

/* ---- term_history.c: where the latest terms begin in this node's history, compacted or not.
 *
 * It shows how much of this node's data a snapshot includes.  For example:
 *
 *     this node   1 1 3 3 3            "1 1 a0f3, 3 3 77c1": term, first index, checksum
 *     snapshot    1 1 3 4 4 4 4 5      "1 1 a0f3, 3 3 77c1, 4 4 09be, 5 8 e412"
 *
 * Both have term 3, so they agree up to entry 3 (Log Matching, §5.3).  The snapshot lacks this
 * node's entries 4 and 5. */

enum {
    TERM_ROWS_MAX = 32,
    TERM_ROW_BYTES = META_TEXT_MAX - 1,
    TERM_TEXT_MAX = TERM_ROWS_MAX * TERM_ROW_BYTES,
};

void term_history_start(struct node *node);

/* Before the log drops the entries up to `last`. */
void term_history_save(struct node *node, raft_index last);
/* For the receiver of a snapshot at `last`. */
void term_history_text(struct node *node, raft_index last, char out[TERM_TEXT_MAX]);

/* What this node must keep if it installs the snapshot, whose sender has the history `text`. */
struct set_aside term_history_compare(struct node *node, const char *text,
                                      const struct snapshot_info *snapshot);
/* Takes over the sender's history, and fills `rows` for the job that installs its snapshot.
 * Returns their number. */
uint32_t term_history_adopt(struct node *node, const char *text, const struct log_job *install,
                            struct meta_put rows[TERM_ROWS_MAX]);

#endif
