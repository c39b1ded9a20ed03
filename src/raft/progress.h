/* progress.h - what a leader knows about one member's log, and the appends in flight to that
 * member.
 *
 * For example, `match` is 10, and the leader sends two appends with the entries 11..14 and 15..20.
 * Now `next` is 21, and `inflight` is {14, 20}.  A reply with match 14 leaves {20}.  If the
 * connection then fails, the leader sets `next` back to 15 and probes: it sends one append at a
 * time until one is accepted. */
#ifndef RAFT_PROGRESS_H
#define RAFT_PROGRESS_H

#include <raft/raft.h>

enum progress_state {
    /* The leader does not know where the two logs match.  It sends one append (a probe) at a time,
     * and waits for the reply. */
    PROGRESS_PROBE,
    /* The logs match, so the leader sends up to `max_inflight` appends without waiting for
     * replies. */
    PROGRESS_REPLICATE,
    /* The entries that the member needs are compacted.  It gets no appends until it has installed a
     * snapshot (paper §7). */
    PROGRESS_SNAPSHOT,
};

struct progress {
    /* The id of the data directory from which the member has replied, or 0 before its first
     * reply. */
    raft_incarnation incarnation;
    /* The paper's matchIndex: the last entry known to be durable on the member.  It never decreases
     * within a term, unless the member loses its disk. */
    raft_index match;
    /* The paper's nextIndex: the next entry to send.  It is always above `match`. */
    raft_index next;
    raft_index commit_sent; /* The commit index in the last append or RAFT_COMMIT to the member. */
    enum progress_state state;
    /* True while the leader waits for the reply to a probing append, or to a message that asks the
     * member to fetch a snapshot.  Meanwhile the leader sends no further message of either kind. */
    bool probe_sent;
    /* True if the last probing append had no entries.  Normally only a reply that raises `match`
     * ends the probing, because any other reply is a late answer to an older append.  An empty
     * probe may leave `match` as it is, so a reply that acknowledges exactly `match` then counts
     * too. */
    bool probe_empty;
    /* True if appends sent to this member have gone unanswered for a whole heartbeat interval.  The
     * flag is updated once per interval, and can be true only in the state PROGRESS_REPLICATE. */
    bool is_overdue;
    /* True if retry_replication has already had its turn for this member in the current heartbeat
     * interval.  The flag limits repeats of an unanswered message to one per interval. */
    bool retried;
    /* True once the leader has moved `next` back to resend the unacknowledged appends.  The leader
     * then ignores further rejections from the member, because each would trigger another resend.
     * Cleared when `match` rises or the heartbeat interval ends. */
    bool resent;
    bool unreachable; /* True from a RAFT_UNREACHABLE event until the member's next reply. */
    /* Used only if the member is a witness.  The highest log index that the leader has asked the
     * witness to acknowledge. */
    raft_index mark_sent;
    raft_msec contact; /* When the member last replied in this term, or 0 if it has not. */
    uint64_t round;    /* The highest heartbeat sequence number that the member has echoed. */

    /* To compute its lease, the leader times one heartbeat at a time.  `timed_round` is the
     * sequence number of the heartbeat being timed, or 0 if there is none.  The timing ends when
     * the member answers that heartbeat or a later one. */
    uint64_t timed_round;
    raft_msec timed_sent_at; /* When the heartbeat `timed_round` was sent. */
    /* A time at which the member is known to have still followed this leader, or 0.  It is the
     * value of `timed_sent_at` for the last timed heartbeat that the member answered. */
    raft_msec followed_at;
    /* The member has promised to vote for no other server until this time, on the leader's
     * clock. */
    raft_msec promised_until;

    /* The sequence number in the member's latest heartbeat reply (its "ping"), or 0.  The leader
     * echoes the number in its next heartbeat (the "pong").  The member knows when it sent the
     * number, so it can work out how stale that heartbeat's commit index is at most
     * (leader_lease.c). */
    uint64_t ping;
    raft_msec ping_received;
    /* The values of `match` and `next` at the start of this heartbeat interval. */
    raft_index heartbeat_match, heartbeat_next;
    uint32_t inflight_head, inflight_n;
    /* A ring buffer with the last index of each unacknowledged append, oldest first. */
    raft_index inflight[RAFT_INFLIGHT_MAX];
};

void progress_init(struct progress *p, raft_index next);

/* These three functions switch the follower to another progress state.  Each forgets the appends in
 * flight, and sets `next` back to the entry after `match`. */
void progress_become_probe(struct progress *p);
void progress_become_replicate(struct progress *p);
void progress_become_snapshot(struct progress *p);

/* Records that an append which ends at index `last` was sent, and advances `next` past it. */
void progress_sent(struct progress *p, raft_index last);

/* Call after progress_sent if the append was cut short, and only the entries up to `last` were
 * sent.  Moves `next` back, so that the remaining entries are sent later. */
void progress_sent_partly(struct progress *p, raft_index last);

/* Records that the member has acknowledged the log up to `match`.  Returns true if that raises
 * `p->match`. */
bool progress_matched(struct progress *p, raft_index match);

/* Call once per heartbeat interval.  Sets `is_overdue` if appends have gone unanswered for the
 * whole interval.  Also allows retransmissions again, both of unanswered messages (clears
 * `retried`) and of rejected appends (clears `resent`). */
void progress_on_heartbeat(struct progress *p);

#endif
