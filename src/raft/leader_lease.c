/* leader_lease.c - the promises of followers on which lease reads rely (thesis 6.4.1), and how
 * fresh the commit index is, on the leader and on followers.
 *
 * Every time here is when a heartbeat or ping was sent, never when its reply arrived: a reply may
 * have waited in a socket while this process was paused.  A follower's promise begins when the
 * heartbeat arrives; the leader counts it from when the heartbeat was sent, so it always ends first
 * on the leader.
 *
 * docs/internals/RAFT.md, "Leases", says why a lease of a majority is enough while configurations
 * change. */
#include "progress.h"
#include "raft_state.h"

#include <holdfast/raft.h>

/* ---- a leader */

/* A tenth is subtracted because clocks may run at different rates. */
static raft_msec without_margin(raft_msec ms)
{
    return ms * 9 / 10;
}

raft_msec lease_confirmed(const struct raft *r, raft_msec now)
{
    if (r->role != RAFT_LEADER || !read_knows_commit(r))
        return 0;
    raft_msec answered[RAFT_MEMBERS_MAX];
    for (uint32_t i = 0; i < r->members.n; i++)
        answered[i] = i == r->self ? now : r->progress[i].answered;
    return members_reached(r, answered);
}

void lease_on_heartbeat_sent(struct raft *r, uint32_t slot, raft_msec confirmed,
                             struct raft_msg *heartbeat)
{
    struct progress *p = &r->progress[slot];
    if (p->timed_round == 0) {
        p->timed_round = r->round;
        p->asked = r->now;
    }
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
    p->answered = p->asked;
    if (promised > 0 && p->promised_until < p->asked + without_margin(promised))
        p->promised_until = p->asked + without_margin(promised);
}

/* There is no lease before the first commit of the term: until then the commit index may lag behind
 * what an earlier leader has answered (thesis 6.4).  Nor after this leader asked another server to
 * campaign, because voters may elect that one in spite of their promises: "a leader should expire
 * its lease before transferring leadership". */
raft_msec raft_lease(const struct raft *r)
{
    if (r->role != RAFT_LEADER || !read_knows_commit(r) || r->sent_timeout_now)
        return 0;
    raft_msec until[RAFT_MEMBERS_MAX];
    for (uint32_t i = 0; i < r->members.n; i++)
        until[i] = i == r->self ? UINT64_MAX : r->progress[i].promised_until;
    return members_reached(r, until);
}

/* ---- a follower */

static void on_pong(struct raft *r, const struct raft_msg *heartbeat)
{
    raft_msec behind = heartbeat->heartbeat.behind_ms;
    if (behind > r->ping_sent || r->ping_sent - behind < r->fresh)
        return;
    r->fresh = r->ping_sent - behind;
    r->fresh_commit = heartbeat->heartbeat.commit;
}

/* Without the quorum check votes are never withheld, so nothing is promised. */
void lease_promise(struct raft *r, const struct raft_msg *heartbeat, struct raft_msg *reply)
{
    uint64_t pong = heartbeat->heartbeat.pong;
    if (pong == r->ping)
        on_pong(r, heartbeat);
    if (pong == r->ping || pong == 0) { /* else the newest ping is still in flight */
        r->ping++;
        r->ping_sent = r->now;
    }
    reply->heartbeat_reply.ping = r->ping;
    reply->heartbeat_reply.promise_ms =
        r->config.check_quorum ? (uint32_t)r->config.election_min_ms : 0;
}

/* ---- both */

raft_msec raft_freshness(const struct raft *r, raft_msec now, raft_index *commit)
{
    raft_msec confirmed = lease_confirmed(r, now);
    *commit = confirmed > r->fresh ? r->commit : r->fresh_commit;
    return confirmed > r->fresh ? confirmed : r->fresh;
}
