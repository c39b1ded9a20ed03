/* raft_fixture.h - the fixture of these tests, one Raft server: the test plays the network, the
 * disk and the clock.
 *
 * The server is number 1 of a cluster whose other members exist only as messages that the test
 * writes.  Its log begins as a list of terms. */
#ifndef PAPER_RAFT_FIXTURE_H
#define PAPER_RAFT_FIXTURE_H

#include <raft/raft.h>

#include <check.h>

enum { FIXTURE_SELF = 1, FIXTURE_OWN_MAX = 64 };

struct fixture {
    struct raft *raft;
    struct raft_config config; /* election 100..200 ms, heartbeat 10 ms; set before fixture_boot */
    struct raft_members members;
    const struct raft_config_at *configs; /* of the log; set before fixture_boot */
    uint32_t n_configs;
    struct raft_position mark; /* of a witness; likewise */
    bool stateless;            /* likewise */
    raft_msec now;
    enum raft_status status;            /* of the last event */
    struct raft_update u;               /* of the last event */
    const struct raft_members *carried; /* the next append's last entry is this configuration */
    uint32_t n_own;
    struct raft_msg own[FIXTURE_OWN_MAX]; /* to itself, waiting for the disk */
    uint32_t traced[RAFT_TRACES];
    uint64_t trace_v[RAFT_TRACES][4]; /* the last of each */
};

/* A list of terms, for logs and appends: TERMS(1, 1, 2) is a log of three entries. */
struct terms {
    uint32_t n;
    raft_term at[64];
};
#define TERMS(...)                                                                        \
    ((struct terms){ sizeof((raft_term[]){ __VA_ARGS__ }) / sizeof(raft_term), { __VA_ARGS__ } })
#define NO_TERMS ((struct terms){ 0, { 0 } })

/* A new cluster: `voters` voters 1..voters, then `learners`. PreVote and CheckQuorum are off, so
 * that a test sees the paper alone unless it switches them on. */
void fixture_init(struct fixture *f, uint32_t voters, uint32_t learners);
/* "1vo 2ox 4v 5": ids with v for voter, o for voter of the old configuration, x for leaving,
 * w for witness.  With an o anywhere it is a joint one. */
struct raft_members fixture_members(const char *text);
void fixture_boot(struct fixture *f, raft_term term, raft_id vote, raft_index commit,
                  struct terms log);
/* The same, with a log that begins after `base`. */
void fixture_boot_compacted(struct fixture *f, raft_term term, raft_index base, raft_term base_term,
                            raft_index commit, struct terms log);
void fixture_fini(struct fixture *f);

/* ---- events; each returns the status */
enum raft_status fixture_handle(struct fixture *f, struct raft_event event);
enum raft_status fixture_tick(struct fixture *f, raft_msec ms_later);
enum raft_status fixture_recv(struct fixture *f, struct raft_msg msg, struct terms entries);
enum raft_status fixture_append(struct fixture *f, raft_id from, raft_term term, raft_index prev,
                                raft_term prev_term, struct terms entries, raft_index commit);
enum raft_status fixture_accept(struct fixture *f, raft_id from, raft_index match);
enum raft_status fixture_refuse(struct fixture *f, raft_id from, raft_index prev,
                                raft_index conflict, raft_term conflict_term);
enum raft_status fixture_heartbeat(struct fixture *f, raft_id from, raft_term term,
                                   raft_index commit, raft_term commit_term, uint64_t round);
enum raft_status fixture_heartbeat_reply(struct fixture *f, raft_id from, uint64_t round);
enum raft_status fixture_vote(struct fixture *f, raft_id from, raft_term term, raft_index last,
                              raft_term last_term);
enum raft_status fixture_pre_vote(struct fixture *f, raft_id from, raft_term term, raft_index last,
                                  raft_term last_term);
enum raft_status fixture_grant(struct fixture *f, raft_id from, raft_term term);
enum raft_status fixture_propose(struct fixture *f, uint32_t n);
enum raft_status fixture_read(struct fixture *f, uint64_t tag);
enum raft_status fixture_transfer(struct fixture *f, raft_id to);
enum raft_status fixture_unreachable(struct fixture *f, raft_id peer);
enum raft_status fixture_snapshot(struct fixture *f, raft_id from, raft_term term, raft_index base,
                                  raft_term base_term);
enum raft_status fixture_compacted(struct fixture *f, raft_index last);
enum raft_status fixture_installed(struct fixture *f, raft_index last, raft_term last_term);
enum raft_status fixture_change(struct fixture *f, const char *members);
/* An append of one configuration. */
enum raft_status fixture_append_members(struct fixture *f, raft_id from, raft_term term,
                                        raft_index prev, raft_term prev_term, const char *members,
                                        raft_index commit);

/* The disk has written everything: delivers the server's messages to itself. */
void fixture_persist(struct fixture *f);

/* ---- short ways to a role; the update afterwards is that of the event which took it there */
void fixture_become_candidate(struct fixture *f); /* by a timeout; its vote is not yet durable */
void fixture_become_leader(struct fixture *f);    /* the no-op is not yet durable */
void fixture_become_follower_of(struct fixture *f, raft_id leader, raft_term term);

/* Server 1 of `members` leads term 2; its no-op, entry 2, is committed and on all members. */
void fixture_lead(struct fixture *f, const char *members);

/* ---- its state */
void fixture_must_use(const struct fixture *f, const char *members, raft_index index);
struct raft_progress fixture_progress(const struct fixture *f, raft_id id); /* id 0: not a member */

/* ---- the output of the last event */
const struct raft_msg *fixture_sent(const struct fixture *f, enum raft_msg_type type, raft_id to);
uint32_t fixture_count(const struct fixture *f, enum raft_msg_type type);

#endif
