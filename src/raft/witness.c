/* witness.c - a voter without a log.  docs/internals/WITNESS.md numbers the rules.
 *
 * To Raft, a witness is a follower that receives a whole prefix of the leader's log at once, keeps
 * only its last position, the mark, and never campaigns.  So quorums and the proof of §5.4.3 stay
 * as they are.  Rule 1, its vote, is in election.c. */
#include "progress.h"
#include "raft_state.h"
#include "raft_terms.h"

#include <holdfast/raft.h>

/* ---- the witness */

static void raise_mark(struct raft *r, struct raft_position position)
{
    if (raft_is_before(r->mark, position))
        r->mark = position;
}

static void save_mark(struct raft *r)
{
    r->update->what |= RAFT_SAVE_MARK;
    r->saved_mark = r->mark;
    r->mark_due = r->now + RAFT_MARK_SAVE_MS;
}

/* Rule 2.  Like any reply, this one waits for the write. */
void on_mark(struct raft *r, const struct raft_msg *msg)
{
    struct raft_position position = { msg->mark.index, msg->term };
    follow(r, msg->from);
    raise_mark(r, position);
    if (raft_is_before(r->saved_mark, position))
        save_mark(r);
    struct raft_msg *reply = raft_message(r, RAFT_APPEND_REPLY, msg->from);
    reply->append_reply.ok = true;
    reply->append_reply.match = position.index;
}

/* Rule 5.  Every electable log has the committed entries, so this refuses only a server that has
 * lost some.  Nothing is acknowledged, so the write can wait. */
void witness_on_heartbeat(struct raft *r, const struct raft_msg *msg)
{
    raise_mark(r, (struct raft_position){ msg->heartbeat.commit, msg->heartbeat.commit_term });
    witness_save_if_due(r);
}

void witness_save_if_due(struct raft *r)
{
    if (r->now >= r->mark_due && raft_is_before(r->saved_mark, r->mark))
        save_mark(r);
}

/* Rule 5.  A restart must not undo a refusal. */
void witness_on_vote(struct raft *r, const struct raft_msg *msg)
{
    struct raft_position candidate = { msg->vote.last, msg->vote.last_term };
    if (raft_is_before(candidate, r->mark) && !raft_is_before(candidate, r->saved_mark))
        save_mark(r);
}

/* ---- the leader */

static bool is_present(const struct raft *r, uint32_t slot)
{
    const struct progress *p = &r->progress[slot];
    return slot == r->self || (!p->unreachable && p->state != PROGRESS_SNAPSHOT &&
                               r->now < contact_deadline(r, p->contact));
}

/* The index that would be committed if the witnesses had acknowledged `witnessed`. */
static raft_index stored_with(const struct raft *r, raft_index witnessed)
{
    uint64_t match[RAFT_MEMBERS_MAX];
    for (uint32_t i = 0; i < r->members.n; i++)
        match[i] = slot_is_witness(r, i) ? witnessed : r->progress[i].match;
    return members_reached(r, match);
}

/* Rule 4.  A round ends when the voters with data have stored all that a mark could have committed
 * at its start.  While commits wait for them, any progress is enough; to catch up, they must finish
 * a round in time (thesis 4.2.1).  If they make steady progress but the rounds do not shrink, only
 * waiting for them restores the copies. */
static void check_need(struct raft *r, raft_index stored, raft_index markable)
{
    struct witness_use *use = &r->witness;
    uint64_t present[RAFT_MEMBERS_MAX];
    for (uint32_t i = 0; i < r->members.n; i++)
        present[i] = !slot_is_witness(r, i) && is_present(r, i);
    raft_msec timeout = raft_commit_timeout(r) + r->latency.pause_ms;
    bool is_late = r->now >= use->round_since + timeout;
    use->is_steady = use->is_steady && r->now < use->progress_at + timeout;
    if (stored > use->stored)
        use->progress_at = r->now;
    bool progresses = stored > use->stored && !use->is_needed && read_knows_commit(r);
    if (stored >= use->round_index || progresses) {
        bool is_outpaced = use->is_steady && markable - stored >= use->round_size;
        use->is_needed = use->is_needed && is_late && !is_outpaced;
        use->is_steady = true;
        use->round_size = markable - stored;
        use->round_index = markable;
        use->round_since = use->progress_at = r->now;
    } else if (is_late) {
        use->is_needed = true;
    }
    use->is_needed = use->is_needed || members_reached(r, present) == 0;
    use->stored = stored;
}

void witness_send_mark(struct raft *r, uint32_t slot)
{
    raft_message(r, RAFT_MARK, r->slot_id[slot])->mark.index = r->progress[slot].marked;
}

/* Rule 3: a mark ahead of the disks would make the witness refuse every candidate.
 *
 * A mark on a committed entry prevents no failover.  So each no-op gets one, which shows that the
 * witness can store marks. */
void witness_advance(struct raft *r)
{
    struct witness_use *use = &r->witness;
    if (!members_have_witness(&r->members)) {
        *use = (struct witness_use){ 0 };
        r->fewer_copies = r->bypassed = false;
        return;
    }
    raft_index markable = stored_with(r, r->log.last);
    check_need(r, stored_with(r, 0), markable);
    raft_index mark = use->is_needed ? markable : r->last_noop <= r->commit ? r->last_noop : 0;
    for (uint32_t i = 0; i < r->members.n && terms_at(&r->log, mark) == r->term; i++) {
        if (!slot_is_witness(r, i) || mark <= r->progress[i].marked)
            continue;
        r->progress[i].marked = mark;
        use->marked = mark > use->marked ? mark : use->marked;
        witness_send_mark(r, i);
    }
    r->fewer_copies = use->is_needed || use->stored < use->marked;
    r->bypassed = false;
}

bool witness_bypasses(const struct raft *r, uint32_t slot)
{
    uint64_t has_mark[RAFT_MEMBERS_MAX];
    if (!r->fewer_copies || !slot_is_voter(r, slot) || slot_is_witness(r, slot))
        return false;
    for (uint32_t i = 0; i < r->members.n; i++)
        has_mark[i] = slot_is_witness(r, i) ||
                      (i != slot && is_present(r, i) && r->progress[i].match >= r->witness.marked);
    return members_reached(r, has_mark) > 0;
}
