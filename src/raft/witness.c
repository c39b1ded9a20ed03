/* witness.c - implements the leader's and the witness's side of the protocol for a witness.
 *
 * The witness votes only for candidates whose log reaches the mark, and never campaigns.  So it
 * acknowledges and votes just like a follower that has stored all entries up to the mark.  Quorums
 * and the safety proof (paper §5.4.3) are therefore unchanged.  For example:
 *
 *     A (leader)    1 2 3 4 5 6     entries 5 and 6 are committed by A and W
 *     B (down)      1 2 3 4         W refuses to vote for B until B has entry 6
 *     W (witness)             6
 *
 * If A now fails, B cannot be elected, because W's mark is ahead of B's log.  To keep that rare,
 * the leader normally commits entries without the witness.  It asks for the witness's
 * acknowledgement only while too many of the other voters are down or slow.
 *
 * "The witness" in docs/internals/MEMBERSHIP.md has the numbered rules.  Rule 1, on voting, is
 * implemented in election.c. */
#include <raft/witness.h>

#include <raft/follower.h>
#include <raft/heartbeat.h>
#include <raft/members.h>
#include <raft/progress.h>
#include <raft/raft_state.h>
#include <raft/raft_terms.h>
#include <raft/raft_update.h>
#include <raft/read_index.h>

/* ---- On the witness */

static void raise_mark(struct raft *r, struct raft_position position)
{
    if (raft_is_before(r->mark, position))
        r->mark = position;
}

static void save_mark(struct raft *r)
{
    r->update->what |= RAFT_SAVE_MARK;
    r->saved_mark = r->mark;
    r->next_mark_save_at = r->now + RAFT_MARK_SAVE_MS;
}

/* Handles the leader's request that this witness acknowledge the log up to an index.  raft_handle
 * holds the reply back until the mark is durable (rule 2 of "The witness" in
 * docs/internals/MEMBERSHIP.md). */
void on_mark(struct raft *r, const struct raft_msg *msg)
{
    struct raft_position position = { msg->mark.index, msg->term };
    follow_leader(r, msg->from);
    raise_mark(r, position);
    if (raft_is_before(r->saved_mark, position))
        save_mark(r);
    struct raft_msg *reply = raft_message(r, RAFT_APPEND_REPLY, msg->from);
    reply->append_reply.ok = true;
    reply->append_reply.match = position.index;
}

/* On each heartbeat, raises this witness's mark to the leader's commit index.
 *
 * This keeps a server that has lost committed entries from being elected, for example one that
 * returns with an old copy of its data directory.  No valid candidate is excluded, because Raft
 * requires a leader to have all committed entries anyway.
 *
 * The witness acknowledges nothing here, so the new mark need not be saved at once (rule 5 of
 * "The witness" in docs/internals/MEMBERSHIP.md). */
void witness_on_heartbeat(struct raft *r, const struct raft_msg *msg)
{
    raise_mark(r, (struct raft_position){ msg->heartbeat.commit, msg->heartbeat.commit_term });
    witness_save_if_due(r);
}

void witness_save_if_due(struct raft *r)
{
    if (r->now >= r->next_mark_save_at && raft_is_before(r->saved_mark, r->mark))
        save_mark(r);
}

/* The copy of the mark on disk (`saved_mark`) may be older.  If `mark` refuses this candidate but
 * `saved_mark` would not, a restart could turn the refusal into a vote for a candidate that lacks
 * committed entries.  So in that case, save `mark` now (rule 5 of "The witness" in
 * docs/internals/MEMBERSHIP.md). */
void witness_on_vote(struct raft *r, const struct raft_msg *msg)
{
    struct raft_position candidate = { msg->vote.last, msg->vote.last_term };
    if (raft_is_before(candidate, r->mark) && !raft_is_before(candidate, r->saved_mark))
        save_mark(r);
}

/* ---- On the leader */

/* Returns true if the server can store new entries now: it is connected, has replied recently, and
 * needs no snapshot. */
static bool can_store_entries(const struct raft *r, uint32_t slot)
{
    const struct progress *p = &r->progress[slot];
    return slot == r->self || (!p->unreachable && p->state != PROGRESS_SNAPSHOT &&
                               r->now < contact_deadline(r, p->contact));
}

/* Returns the highest index that a majority has acknowledged, assuming that every witness has
 * acknowledged the index `witnessed`. */
static raft_index quorum_match_assuming(const struct raft *r, raft_index witnessed)
{
    uint64_t match[RAFT_MEMBERS_MAX];
    for (uint32_t i = 0; i < r->members.n; i++)
        match[i] = slot_is_witness(r, i) ? witnessed : r->progress[i].match;
    return members_quorum_value(r, match);
}

static bool has_majority_without_witness(const struct raft *r)
{
    uint64_t present[RAFT_MEMBERS_MAX];
    for (uint32_t i = 0; i < r->members.n; i++)
        present[i] = !slot_is_witness(r, i) && can_store_entries(r, i);
    return members_quorum_value(r, present) != 0;
}

/* Starts a catch-up round (as in Ongaro's thesis, 4.2.1), which measures whether commits are fast
 * enough without the witness.  `stored` is the highest index that has a majority without the
 * witness.  The round is finished when that index reaches `target`.  decide_witness_use checks how
 * long the round takes. */
static void start_catch_up_round(struct raft *r, raft_index stored, raft_index target)
{
    struct witness_use *use = &r->witness;
    /* A round is steady as long as `stored` grows at least once per commit timeout. */
    use->is_steady = true;
    use->round_size = target - stored;
    use->round_index = target;
    use->round_since = r->now;
    use->progress_at = r->now;
}

/* Sets `r->witness.is_needed`, which says whether commits rely on the witness.  It becomes true
 * when too few voters with a log respond in time to form a majority, and false when they have
 * caught up (rule 4 of "The witness" in docs/internals/MEMBERSHIP.md).
 *
 * `stored` is the highest index that has a majority without the witness.  `committable` is the
 * highest index that would have a majority with the witness. */
static void decide_witness_use(struct raft *r, raft_index stored, raft_index committable)
{
    struct witness_use *use = &r->witness;
    raft_msec timeout = raft_commit_timeout(r) + r->latency.pause_ms;
    bool is_late = r->now >= use->round_since + timeout;
    bool is_round_finished = stored >= use->round_index;
    bool has_progressed = stored > use->stored;
    use->is_steady = use->is_steady && r->now < use->progress_at + timeout;
    if (has_progressed)
        use->progress_at = r->now;

    if (!use->is_needed) {
        if (is_round_finished || (has_progressed && has_committed_in_term(r)))
            start_catch_up_round(r, stored, committable);
        else if (is_late)
            use->is_needed = true;
    } else if (is_round_finished) {
        raft_index lag = committable - stored;
        /* While commits count the witness's acknowledgement, they do not wait for a slow follower.
         * Under heavy load, that follower may work steadily and still end a round with as large a
         * backlog (`lag`) as it began with (`round_size`).  It would always lack committed entries,
         * and could not take over as leader.  So stop using the witness, which slows the clients
         * until the follower has caught up. */
        bool is_outpaced = use->is_steady && lag >= use->round_size;
        /* If the voters with a log have finished the catch-up round within `timeout`, they can
         * commit without the witness. */
        bool is_fast_enough = !is_late;
        if (is_fast_enough || is_outpaced)
            use->is_needed = false;
        start_catch_up_round(r, stored, committable);
    }
    if (!has_majority_without_witness(r))
        use->is_needed = true;
    use->stored = stored;
}

void witness_send_mark(struct raft *r, uint32_t slot)
{
    struct raft_msg *msg = raft_message(r, RAFT_MARK, r->slot_id[slot]);
    msg->mark.index = r->progress[slot].mark_sent;
}

/* Returns the log index (the "mark") to send to the witness, or 0 for none.
 *
 * `committable` is the highest index that would have a majority if the witness acknowledged it. */
static raft_index choose_mark(const struct raft *r, raft_index committable)
{
    if (r->witness.is_needed) {
        /* The mark must not exceed `committable`, because entries after that index may not be on
         * any server's disk yet.  If a crash erased them everywhere, no candidate's log would reach
         * the mark, and the witness could never vote again (rule 3 of "The witness" in
         * docs/internals/MEMBERSHIP.md). */
        return committable;
    }
    /* Commits do not need the witness now.  Still make the witness save an index now and then, to
     * test its disk.  Use the index of the latest no-op or configuration entry: such entries are
     * rare, so the witness rarely has to write. */
    raft_index test_index = r->last_noop_or_config;
    /* Return 0 until the entry at `test_index` is committed.  A witness that has saved the index
     * refuses to vote for candidates that lack the entry, which could block a failover.  Once the
     * entry is committed, Raft rules out those candidates anyway. */
    return test_index <= r->commit ? test_index : 0;
}

/* Decides whether commits need a witness, and sets `fewer_copies` while entries may be committed
 * with its help.
 *
 * Also sends each witness its next mark. */
void witness_advance(struct raft *r)
{
    struct witness_use *use = &r->witness;
    if (!members_have_witness(&r->members)) {
        *use = (struct witness_use){ 0 };
        r->fewer_copies = false;
        r->bypassed = false;
        return;
    }
    raft_index committable = quorum_match_assuming(r, r->log.last);
    decide_witness_use(r, quorum_match_assuming(r, 0), committable);
    raft_index mark = choose_mark(r, committable);
    /* The message to the witness contains the log index `mark`, but not the term of that entry.
     * The witness assumes the leader's current term.  So send the index only if its entry really is
     * of that term. */
    bool is_own_term = terms_at(&r->log, mark) == r->term;
    for (uint32_t i = 0; is_own_term && i < r->members.n; i++) {
        if (!slot_is_witness(r, i) || mark <= r->progress[i].mark_sent)
            continue;
        r->progress[i].mark_sent = mark;
        use->mark_sent = mark > use->mark_sent ? mark : use->mark_sent;
        witness_send_mark(r, i);
    }
    r->fewer_copies = use->is_needed || use->stored < use->mark_sent;
    r->bypassed = false;
}

bool witness_bypasses(const struct raft *r, uint32_t slot)
{
    uint64_t has_mark[RAFT_MEMBERS_MAX];
    if (!r->fewer_copies || !slot_is_voter(r, slot) || slot_is_witness(r, slot))
        return false;
    for (uint32_t i = 0; i < r->members.n; i++)
        has_mark[i] = slot_is_witness(r, i) || (i != slot && can_store_entries(r, i) &&
                                                r->progress[i].match >= r->witness.mark_sent);
    return members_quorum_value(r, has_mark) > 0;
}
