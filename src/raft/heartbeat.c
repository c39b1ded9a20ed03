/* heartbeat.c - a leader's periodic work: it sends heartbeats, and steps down if no majority
 * answers them (thesis 6.2).
 *
 * A heartbeat reply shows that a follower is reachable.  So the reply is also the moment at which
 * the leader repeats a message that the follower seems to have missed. */
#include <raft/heartbeat.h>

#include <raft/leader_lease.h>
#include <raft/leader_transfer.h>
#include <raft/members.h>
#include <raft/progress.h>
#include <raft/raft_state.h>
#include <raft/raft_terms.h>
#include <raft/raft_update.h>
#include <raft/read_index.h>
#include <raft/replication.h>
#include <raft/role.h>
#include <raft/snapshot.h>
#include <raft/witness.h>

void heartbeat_all(struct raft *r, bool to_witnesses)
{
    raft_term commit_term = terms_at(&r->log, r->commit);
    raft_msec confirmed = lease_confirmed_at(r, r->now);
    for (uint32_t i = 0; i < r->n_slots; i++) {
        if (i == r->self || (slot_is_witness(r, i) && !to_witnesses))
            continue;
        struct raft_msg *msg = raft_message(r, RAFT_HEARTBEAT, r->slot_id[i]);
        msg->heartbeat.commit = commit_term > 0 ? r->commit : 0;
        msg->heartbeat.commit_term = commit_term;
        if (i < r->members.n && r->members.at[i].incarnation != 0)
            msg->heartbeat.match = r->progress[i].match;
        msg->heartbeat.round = r->round;
        msg->heartbeat.fewer_copies = r->fewer_copies;
        msg->heartbeat.bypassed = witness_bypasses(r, i);
        lease_on_heartbeat_sent(r, i, confirmed, msg);
    }
}

raft_msec raft_quorum_contact(const struct raft *r, raft_msec now)
{
    raft_msec contact[RAFT_MEMBERS_MAX];
    if (r->role != RAFT_LEADER)
        return 0;
    for (uint32_t i = 0; i < r->members.n; i++)
        contact[i] = i == r->self ? now : r->progress[i].contact;
    return members_quorum_value(r, contact);
}

/* Returns the time by which a member must answer the leader again.  `contact` is when the member
 * last answered. */
raft_msec contact_deadline(const struct raft *r, raft_msec contact)
{
    /* Even a healthy member is silent while it waits for a disk read. */
    raft_msec disk_read_ms = r->latency.pause_ms;
    bool has_answered = contact > r->quorum_timer_start;
    if (has_answered)
        return contact + raft_network_timeout(r) + disk_read_ms;
    /* Before its first answer, the member may have to write a new term to disk.  So use
     * raft_commit_timeout, which allows for a disk write as well as a round trip. */
    return r->quorum_timer_start + raft_commit_timeout(r) + disk_read_ms;
}

static raft_msec quorum_deadline(const struct raft *r)
{
    return contact_deadline(r, raft_quorum_contact(r, r->now));
}

void leader_tick(struct raft *r)
{
    /* "A leader in Raft steps down if an election timeout elapses without a successful round of
     * heartbeats to a majority of its cluster" (thesis 6.2). */
    if (r->config.check_quorum && r->now >= quorum_deadline(r)) {
        raft_emit(r, RAFT_TRACE_STEP_DOWN, RAFT_STEP_DOWN_QUORUM, r->term, 0, 0);
        become_follower(r, r->term, 0);
        return;
    }
    if (r->transfer_to != 0 && r->now >= r->transfer_deadline)
        transfer_abort(r);
    if (r->now < r->heartbeat_deadline)
        return;
    members_forget_departed(r);
    for (uint32_t i = 0; i < r->n_slots; i++)
        progress_on_heartbeat(&r->progress[i]);
    r->heartbeat_deadline = r->now + r->config.heartbeat_ms;
    r->round++; /* Replies echo this number, which shows which heartbeat they answer. */
    heartbeat_all(r, true);
}

raft_msec leader_deadline(const struct raft *r)
{
    raft_msec deadline = r->heartbeat_deadline;
    if (r->config.check_quorum && !raft_is_only_voter(r) && quorum_deadline(r) < deadline)
        deadline = quorum_deadline(r);
    if (r->transfer_to != 0 && r->transfer_deadline < deadline)
        deadline = r->transfer_deadline;
    return deadline;
}

/* Resends whatever may have been lost on the way to a follower that has just answered a heartbeat:
 *   - A witness is asked again to acknowledge the last log index that was sent to it (`mark_sent`).
 *   - A follower that needs a snapshot is offered the snapshot again.
 *   - A follower with unanswered appends gets an empty append, which it rejects if it lacks the
 *     preceding entries.  The leader thus resends large batches only if they were really lost.
 *
 * Each linearizable read causes an extra heartbeat, so replies can be frequent.  The leader
 * therefore resends at most once per heartbeat interval. */
static void retry_replication(struct raft *r, uint32_t slot)
{
    struct progress *p = &r->progress[slot];
    if (p->retried)
        return;
    if (slot_is_witness(r, slot)) {
        p->retried = true;
        if (p->match < p->mark_sent)
            witness_send_mark(r, slot);
    } else if (p->state == PROGRESS_SNAPSHOT) {
        p->retried = true;
        snapshot_offer(r, slot);
    } else if (p->state == PROGRESS_PROBE && p->probe_sent) {
        p->retried = true;
        replicate_probe_again(r, slot);
    } else if (p->is_overdue) {
        p->retried = true;
        replicate_check_for_loss(r, slot);
    }
}

void on_heartbeat_reply(struct raft *r, const struct raft_msg *msg)
{
    if (r->role != RAFT_LEADER) {
        raft_emit(r, RAFT_TRACE_IGNORED, msg->type, msg->from, msg->term, r->term);
        return;
    }
    uint32_t slot = raft_slot(r, msg->from);
    struct progress *p = replicate_note_reply(r, msg);
    lease_on_reply(r, slot, msg);
    if (msg->heartbeat_reply.round > p->round) {
        p->round = msg->heartbeat_reply.round;
        read_release(r);
    }
    retry_replication(r, slot);
    replicate_to(r, slot);
}
