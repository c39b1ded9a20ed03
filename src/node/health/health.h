/* health.h - the small modules of src/node/health (docs/internals/HEALTH.md). */
#ifndef NODE_HEALTH_HEALTH_H
#define NODE_HEALTH_HEALTH_H

#include "../node_private.h"

/* ---- member_health.c: the leader's one verdict on each member.
 *
 * A member reports its own `enum health`.  The leader adds what only it can see: that the member
 * does not answer, or does not keep up.  Safety depends on none of this. */

/* What this node reports. */
enum health health_own(const struct node *node);
/* A follower knows only what the member reports. */
enum health health_of(const struct node *node, raft_id id);

/* Only on the leader: */
void health_run(struct node *node);
/* For how long another member's health has been the same. */
uint64_t health_age_ms(const struct node *node, raft_id id);
/* The worst health in the healthiest majority of these voters. */
enum health health_of_majority(const struct node *node, const struct raft_members *members);

/* ---- health_probes.c: the status report that each member sends to every other one, once a second.
 *
 * A report has the sender's health, its free space and its measurements of disk and links.  The
 * reply measures the round trip and the clocks.  So every node knows the state of all links, and
 * diagnoses itself (diagnosis.h).  Safety depends on none of this. */

void probes_start(struct node *node);
void probes_run(struct node *node);
void probes_report_changes(struct node *node); /* of the pause or the health; after all reads */
uint64_t probes_deadline(const struct node *node);
void probes_on_report(struct node *node, raft_id from, const struct frame *frame);
void probes_on_reply(struct node *node, raft_id from, const struct frame *frame);
void probes_peer_lost(struct node *node, raft_id id);
/* Lets this member ignore the priorities while it leads the next term. */
void probes_pin(struct node *node, raft_id successor);

/* The round trip from this member to the nearest majority; UINT32_MAX: not known. */
uint32_t probes_majority_us(const struct node *node, raft_id id);

/* These fill in the results of the last check. */
void probes_status(const struct node *node, struct node_status *out);
void probes_member(const struct node *node, struct node_member *member);

/* ---- blocked_links.c: links that carry heartbeats, but no entries.
 *
 * The network finds them: its connections are answered by the peer's loop, so a hung disk never
 * looks like one.  Each member lists its own in its reports.  Safety depends on none of this. */

/* Asks the network about this node's links.  True: a link of any member is blocked. */
bool blocked_links_update(struct node *node);

/* Either end says so. */
bool blocked_between(const struct node *node, raft_id a, raft_id b);
/* This member has a blocked link, and its other links reach no majority that stores entries. */
bool blocked_from_majority(const struct node *node, raft_id id);
/* That is true of this node, and another voter could lead and commit. */
bool blocked_has_successor(const struct node *node);

/* ---- probation.c: a node with a higher --leader-priority than the leader's does not report itself
 * healthy, and so does not take over, until it has shown that it would not have to yield again */

enum { PREFERRED_AFTER_MS = 10 * 1000 }; /* of good health, before a higher priority takes over */

void probation_start(struct node *node);
void probation_run(struct node *node);      /* sets node->best_health */
void probation_on_write(struct node *node); /* any write of the log has finished */
/* This node has yielded to a member with `free_bytes`, because a write did not fit here. */
void probation_require_space(struct node *node, uint64_t free_bytes);

/* ---- digest_check.c: finds nodes whose data differs from the others' */

void digest_start(struct node *node);   /* also when the state was replaced */
void digest_applied(struct node *node); /* one entry */
/* True: this node's data may have diverged, and no client may see it (node_is_diverged). */
bool digest_run(struct node *node, uint64_t now_ms);
uint64_t digest_deadline(const struct node *node);
void digest_on_request(struct node *node, raft_id from, const struct frame *frame);
void digest_on_reply(struct node *node, raft_id from, const struct frame *frame);
/* This node's log and the cluster's hold different entries at `index`. */
void digest_contradicted(struct node *node, raft_index index);
raft_index digest_asked(const struct node *node); /* the entry that the current request is about */

/* ---- repair.c: a node whose state is damaged replaces it by another member's snapshot.
 *
 *   step           ends when                        Raft                 clients
 *   stateless      a snapshot is installed          as if it were down   refused
 *   catching up    a quorum's index is applied      as usual             refused
 *
 * The node keeps its identity, term, vote and log. */

/* After configs_boot.  ERR_CORRUPT: the node is stateless and knows no other member. */
MUST_CHECK enum err repair_boot(struct node *node, char *message);
void repair_start(struct node *node); /* after the other modules */
/* Keeps in the log what a repair would need. */
void repair_tick(struct node *node);
void repair_run(struct node *node);
uint64_t repair_deadline(const struct node *node);
void repair_saved(struct node *node, const struct log_job *job); /* any finished write of the log */
bool repair_is_in_progress(const struct node *node);
void repair_status(const struct node *node, struct node_status *out);

/* ---- scrub_schedule.c: has the snapshot thread verify the state regularly, so that damage to data
 * that is never read is found while the other members still have it */

void scrub_start(struct node *node);
void scrub_run(struct node *node);
uint64_t scrub_deadline(const struct node *node);
void scrub_done(struct node *node, const struct snapshot_job *job); /* may call node_damaged */
void scrub_status(const struct node *node, struct node_status *out);

/* ---- leadership.c: the one place where a leader yields (docs/internals/HEALTH.md) */

enum yield_reason {
    YIELD_REQUESTED,
    YIELD_REMOVED,
    YIELD_PRIORITY,
    YIELD_STOPPING,
    YIELD_DISK,
    YIELD_SPACE,
    YIELD_DEFRAGMENTING,
    YIELD_DEGRADED,
};

struct yield {
    enum yield_reason reason;
    /* What else the successor must be or have; each may be 0. */
    raft_id id;
    const struct configuration *voter_in;
    uint64_t free_bytes;
};

void leadership_start(struct node *node);
/* Yields if this node's own health demands it.  Keeps it from campaigning while it cannot lead. */
void leadership_run(struct node *node);

/* Transfers the leadership to the best member that would do better.  Returns the target of the
 * transfer in progress, which may be an earlier one.  0: there is no such member, or the last
 * attempt was too recent. */
raft_id leadership_yield(struct node *node, struct yield yield);

/* A stopping leader has a member to wait for. */
bool leadership_has_successor(const struct node *node);

/* ---- charge_limit.c: the leader's side of flow control: combines the members' reports into the
 * limit that it logs, and decides whether a write is proposed, waits or is refused */

void charge_limit_start(struct node *node);
void charge_limit_on_report(struct node *node, raft_id from, const struct frame *frame);
void charge_limit_run(struct node *node); /* before the writes of each iteration */

/* A COMMAND_LIMITS if the logged one is out of date, else NULL.  The caller owns it. */
struct blob *charge_limit_next_command(const struct node *node);

/* `pending`: the expected charges of the writes that were admitted before. */
bool charge_limit_admits(const struct node *node, const struct op *op, uint64_t pending);
/* For the oldest write that is not admitted.  True: the members are asked for more, and it should
 * wait.  False: it is to be refused. */
bool charge_limit_request_space(struct node *node, const struct op *op);

/* How much more space a majority needs for a write that waits, or for the next one after a write
 * that found it full.  0 in an idle cluster, and if only a minority is full, even the leader. */
uint64_t charge_limit_lacking_bytes(const struct node *node);
/* With two nodes and a witness, while both keep up: the free space of the fuller one.  Otherwise
 * UINT64_MAX. */
uint64_t charge_limit_copies_free_bytes(const struct node *node);

#endif
