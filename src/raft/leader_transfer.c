/* leader_transfer.c - transfers leadership to another voter (thesis 3.10).
 *
 * The leader stops accepting proposals and brings the target's log up to date.  It then sends
 * TimeoutNow, which makes the target start an election without waiting for its timeout. */
#include <raft/leader_transfer.h>

#include <raft/election.h>
#include <raft/members.h>
#include <raft/progress.h>
#include <raft/raft_state.h>
#include <raft/raft_update.h>

/* Picks the voter with the longest matching log as the next leader.  Among voters with equally long
 * logs, the one that answered most recently wins.  In a joint configuration only the new voters
 * qualify, because the others are about to leave or to become learners. */
uint32_t transfer_most_advanced(const struct raft *r)
{
    uint32_t best = r->members.n;
    for (uint32_t i = 0; i < r->members.n; i++) {
        if (i == r->self || !r->members.at[i].voter || slot_is_witness(r, i))
            continue;
        const struct progress *p = &r->progress[i];
        if (best == r->members.n || p->match > r->progress[best].match ||
            (p->match == r->progress[best].match && p->contact > r->progress[best].contact))
            best = i;
    }
    return best;
}

/* Sends TimeoutNow to the target of a leadership transfer, once the target has the leader's whole
 * log.  Only then can the target be sure to win the election (thesis 3.10). */
void transfer_advance(struct raft *r)
{
    if (r->transfer_to == 0 || r->transfer_sent)
        return;
    if (r->progress[raft_slot(r, r->transfer_to)].match < r->log.last)
        return;
    raft_message(r, RAFT_TIMEOUT_NOW, r->transfer_to);
    r->transfer_sent = true;
    r->sent_timeout_now = true;
    raft_emit(r, RAFT_TRACE_TRANSFER, r->transfer_to, RAFT_TRANSFER_SENT, 0, 0);
}

enum raft_status on_transfer(struct raft *r, raft_id to)
{
    if (r->role != RAFT_LEADER)
        return RAFT_NOT_LEADER;
    if (r->transfer_to != 0)
        return RAFT_BUSY;
    uint32_t slot = to == 0 ? transfer_most_advanced(r) : raft_slot(r, to);
    if (slot >= r->members.n || slot == r->self || !r->members.at[slot].voter ||
        slot_is_witness(r, slot))
        return RAFT_INVALID;
    r->transfer_to = r->members.at[slot].id;
    r->transfer_sent = false;
    r->transfer_deadline = r->now + raft_commit_timeout(r);
    raft_emit(r, RAFT_TRACE_TRANSFER, r->transfer_to, RAFT_TRANSFER_BEGUN, 0, 0);
    transfer_advance(r);
    return RAFT_OK;
}

/* Gives up the leadership transfer.  leader_tick calls this when `transfer_deadline` has passed:
 * "If leadership transfer does not complete after about an election timeout, the prior leader
 * aborts the transfer and resumes accepting client requests" (thesis 3.10). */
void transfer_abort(struct raft *r)
{
    raft_emit(r, RAFT_TRACE_TRANSFER, r->transfer_to, RAFT_TRANSFER_ABORTED, 0, 0);
    transfer_end(r);
}

raft_id raft_transfer_target(const struct raft *r)
{
    return r->transfer_to;
}

void transfer_end(struct raft *r)
{
    r->transfer_to = 0;
    r->transfer_sent = false;
}

/* A candidate can safely ignore the message.  A leader sends appends or heartbeats before it sends
 * TimeoutNow, and those turn a candidate into a follower.  So the target of a transfer is no longer
 * a candidate when TimeoutNow arrives. */
void on_timeout_now(struct raft *r, const struct raft_msg *msg)
{
    if (!may_campaign(r) || r->role == RAFT_CANDIDATE || r->role == RAFT_LEADER) {
        raft_emit(r, RAFT_TRACE_IGNORED, msg->type, msg->from, msg->term, r->term);
        return;
    }
    campaign(r, true);
}
