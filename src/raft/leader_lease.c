/* leader_lease.c - uses heartbeats to compute the leader's lease (thesis 6.4.1), and to measure how
 * stale a server's commit index may be.
 *
 * In each heartbeat reply, a follower promises not to vote for another server for some time.  The
 * leader has a lease while the promises of a majority last.  For example, the leader sends a
 * heartbeat at time 1000, and a follower that receives it at 1020 promises 500 ms.  The follower
 * refuses votes until 1520.  The leader counts from 1000, subtracts a tenth for clock drift, and
 * relies on the promise until 1450.
 *
 * To measure staleness, a follower puts a sequence number, `ping`, into its heartbeat reply, say at
 * time 2000.  The leader echoes the number in the `pong` field of its next heartbeat, which proves
 * that this heartbeat was sent after 2000.  So at time 2300, the follower knows that the commit
 * index in the heartbeat is at most 300 ms old.
 *
 * Both measurements count from when a message was sent, never from when its answer arrived, because
 * the answer may have waited in a socket while this process was paused.
 *
 * docs/internals/RAFT.md, "Leases", explains why leases stay safe during configuration changes. */
#include <raft/leader_lease.h>

#include <raft/members.h>
#include <raft/progress.h>
#include <raft/raft_state.h>
#include <raft/read_index.h>

/* ---- On the leader */

/* `ms` is the time for which a follower has promised not to vote.  Returns nine tenths of it.  The
 * leader relies on only that much, because the follower's clock may run faster than the
 * leader's. */
static raft_msec minus_drift_margin(raft_msec ms)
{
    return ms * 9 / 10;
}

raft_msec lease_confirmed_at(const struct raft *r, raft_msec now)
{
    if (r->role != RAFT_LEADER || !has_committed_in_term(r))
        return 0;
    raft_msec followed_at[RAFT_MEMBERS_MAX];
    for (uint32_t i = 0; i < r->members.n; i++)
        followed_at[i] = i == r->self ? now : r->progress[i].followed_at;
    return members_quorum_value(r, followed_at);
}

void lease_on_heartbeat_sent(struct raft *r, uint32_t slot, raft_msec confirmed,
                             struct raft_msg *heartbeat)
{
    struct progress *p = &r->progress[slot];
    /* Remember when this heartbeat was sent, unless an earlier one still awaits its reply. */
    if (p->timed_round == 0) {
        p->timed_round = r->round;
        p->timed_sent_at = r->now;
    }
    /* Report to the follower that the heartbeat's commit index was up to date at the time
     * `confirmed`, when a majority last confirmed this server as leader.
     *
     * The servers share no clock, so send an offset: `confirmed` was `behind` ms before the
     * follower's reply number `p->ping` arrived.  The follower subtracts `behind` from the time at
     * which it sent that reply. */
    raft_msec behind = confirmed < p->ping_received ? p->ping_received - confirmed : 0;
    if (p->ping == 0 || confirmed == 0 || behind > UINT32_MAX)
        return;
    heartbeat->heartbeat.pong = p->ping;
    heartbeat->heartbeat.behind_ms = (uint32_t)behind;
}

void lease_on_reply(struct raft *r, uint32_t slot, const struct raft_msg *reply)
{
    struct progress *p = &r->progress[slot];
    if (reply->heartbeat_reply.ping != 0 && reply->heartbeat_reply.ping != p->ping) {
        p->ping = reply->heartbeat_reply.ping;
        p->ping_received = r->now;
    }
    if (p->timed_round == 0 || reply->heartbeat_reply.round < p->timed_round)
        return;
    raft_msec promised = reply->heartbeat_reply.promise_ms;
    p->timed_round = 0;
    p->followed_at = p->timed_sent_at;
    if (promised > 0 && p->promised_until < p->timed_sent_at + minus_drift_margin(promised))
        p->promised_until = p->timed_sent_at + minus_drift_margin(promised);
}

/* Returns the time until which a majority has promised not to elect another leader, or 0 if this
 * server has no lease.  A leader has no lease until it has committed an entry of its own term.
 * Before that, its commit index may not cover writes that an earlier leader has acknowledged
 * (thesis 6.4).
 *
 * A leader also has no lease after it has sent TimeoutNow, because voters may elect the receiver in
 * spite of their promises: "a leader should expire its lease before transferring leadership". */
raft_msec raft_lease(const struct raft *r)
{
    if (r->role != RAFT_LEADER || !has_committed_in_term(r) || r->sent_timeout_now)
        return 0;
    raft_msec until[RAFT_MEMBERS_MAX];
    for (uint32_t i = 0; i < r->members.n; i++)
        until[i] = i == r->self ? UINT64_MAX : r->progress[i].promised_until;
    return members_quorum_value(r, until);
}

/* ---- On a follower */

/* Updates the follower's measure of its staleness: at the time `r->fresh_as_of`, the cluster had
 * committed nothing beyond the index `r->fresh_commit`.
 *
 * Call only if `heartbeat` echoes `r->ping`, the sequence number in this follower's latest
 * heartbeat reply.  The echo proves that the leader sent `heartbeat` after the time
 * `r->ping_sent`. */
static void on_pong(struct raft *r, const struct raft_msg *heartbeat)
{
    raft_msec behind = heartbeat->heartbeat.behind_ms;
    if (behind > r->ping_sent)
        return;
    /* The leader says that its commit index was up to date `behind` ms before it received this
     * follower's reply number `r->ping`.  The follower knows only when it sent that reply, so it
     * counts back from then.  The result errs on the early side, which is safe. */
    raft_msec fresh_as_of = r->ping_sent - behind;
    if (fresh_as_of < r->fresh_as_of)
        return;
    r->fresh_as_of = fresh_as_of;
    r->fresh_commit = heartbeat->heartbeat.commit;
}

/* Sets `promise_ms` in a follower's heartbeat reply.  Without the option `check_quorum`, the
 * promise is 0 ms, because the follower then grants votes even while it has a leader (on_vote in
 * election.c). */
void lease_promise(struct raft *r, const struct raft_msg *heartbeat, struct raft_msg *reply)
{
    uint64_t pong = heartbeat->heartbeat.pong;
    bool is_ping_echoed = pong == r->ping;
    if (is_ping_echoed)
        on_pong(r, heartbeat);
    bool is_leader_echoing = pong != 0;
    /* The follower knows the send time of only its current `ping`, so it cannot use an echo of an
     * older one.  So take a new number only once the current one has come back, or if the leader
     * echoes nothing.  Otherwise, on a slow network, every echo would come too late. */
    if (is_ping_echoed || !is_leader_echoing) {
        r->ping++;
        r->ping_sent = r->now;
    }
    reply->heartbeat_reply.ping = r->ping;
    reply->heartbeat_reply.promise_ms =
        r->config.check_quorum ? (uint32_t)r->config.election_min_ms : 0;
}

/* ---- On any server */

raft_msec raft_freshness(const struct raft *r, raft_msec now, raft_index *commit)
{
    raft_msec confirmed = lease_confirmed_at(r, now);
    *commit = confirmed > r->fresh_as_of ? r->commit : r->fresh_commit;
    return confirmed > r->fresh_as_of ? confirmed : r->fresh_as_of;
}
