/* replication.c - sends a leader's log to its followers, and derives the commit index from their
 * replies (§5.3, §5.4.2). */
#include "progress.h"
#include "raft_state.h"
#include "raft_terms.h"

#include <holdfast/panic.h>
#include <holdfast/raft.h>

/* ---- sending */

static void append_message(struct raft *r, uint32_t slot, raft_index prev, uint32_t n)
{
    ASSERT(prev >= r->log.base); /* terms before the base are forgotten (B21) */
    struct raft_msg *msg = raft_message(r, RAFT_APPEND, r->slot_id[slot]);
    msg->append.prev = prev;
    msg->append.prev_term = terms_at(&r->log, prev);
    msg->append.commit = r->commit;
    msg->append.n = n;
}

static uint32_t batch_from(const struct raft *r, raft_index next)
{
    raft_index left = r->log.last + 1 - next;
    return left < r->config.batch_entries ? (uint32_t)left : r->config.batch_entries;
}

static void send_probe(struct raft *r, uint32_t slot, bool with_entries)
{
    struct progress *p = &r->progress[slot];
    append_message(r, slot, p->next - 1, with_entries ? batch_from(r, p->next) : 0);
    p->probe_sent = true;
    p->probe_empty = !with_entries || p->next > r->log.last;
}

/* The last probe was not answered: repeats it without its entries, which may be large. */
void replicate_probe_again(struct raft *r, uint32_t slot)
{
    send_probe(r, slot, false);
}

/* An empty append after everything that was sent: its reply shows whether all of it arrived. */
void replicate_check_tail(struct raft *r, uint32_t slot)
{
    append_message(r, slot, r->progress[slot].next - 1, 0);
}

/* Sends as many entries as this follower may get now, often none. */
void replicate_to(struct raft *r, uint32_t slot)
{
    struct progress *p = &r->progress[slot];
    if (slot == r->self || slot_is_witness(r, slot))
        return;
    if (p->state == PROGRESS_SNAPSHOT) {
        if (!p->probe_sent)
            snapshot_offer(r, slot);
        return;
    }
    if (p->state == PROGRESS_PROBE) {
        if (!p->probe_sent)
            send_probe(r, slot, true);
        return;
    }
    for (uint32_t sent = 0; sent < APPENDS_PER_STEP; sent++) {
        if (p->next > r->log.last || p->inflight_n >= r->config.max_inflight)
            return;
        uint32_t n = batch_from(r, p->next);
        append_message(r, slot, p->next - 1, n);
        progress_sent(p, p->next + n - 1);
    }
}

void replicate_to_all(struct raft *r)
{
    for (uint32_t i = 0; i < r->n_slots; i++)
        replicate_to(r, i);
}

/* The leader is a follower of itself with its disk as the network. */
void replicate_to_self(struct raft *r)
{
    struct raft_msg *msg = raft_message(r, RAFT_APPEND_REPLY, r->config.self);
    msg->append_reply.ok = true;
    msg->append_reply.match = r->log.last;
}

/* ---- new entries */

/* "a leader ... commits a blank no-op entry into the log at the start of its term", §8. */
void append_noop(struct raft *r)
{
    raft_save_entries(r, r->log.last + 1, 0, 1);
    r->update->what |= RAFT_SAVE_NOOP;
    raft_log_append(r, r->term, 1);
    r->last_noop = r->log.last;
    replicate_to_self(r);
    replicate_to_all(r);
}

enum raft_status on_propose(struct raft *r, const enum raft_kind *kinds, uint32_t n)
{
    ASSERT(n >= 1 && n <= RAFT_BATCH_MAX && kinds != NULL);
    for (uint32_t i = 0; i < n; i++)
        ASSERT(kinds[i] == RAFT_DATA || (kinds[i] == RAFT_NOOP && n == 1));
    if (r->role != RAFT_LEADER || r->transfer_to != 0)
        return RAFT_NOT_LEADER;
    if (r->log.last + n > RAFT_NUMBER_MAX)
        return RAFT_BUSY;
    if (kinds[0] == RAFT_NOOP) {
        append_noop(r);
        return RAFT_OK;
    }
    raft_save_entries(r, r->log.last + 1, 0, n);
    raft_log_append(r, r->term, n);
    replicate_to_self(r);
    replicate_to_all(r);
    return RAFT_OK;
}

/* ---- replies */

/* A member with no recorded incarnation may have come back with an empty disk: what it had
 * acknowledged is gone. */
struct progress *replicate_note_reply(struct raft *r, const struct raft_msg *msg)
{
    uint32_t slot = raft_slot(r, msg->from);
    struct progress *p = &r->progress[slot];
    if (p->incarnation != 0 && p->incarnation != msg->incarnation)
        progress_init(p, r->log.last + 1);
    p->incarnation = msg->incarnation;
    p->contact = r->now;
    p->unreachable = false;
    return p;
}

/* "If there exists an N such that N > commitIndex, a majority of matchIndex[i] >= N, and
 * log[N].term == currentTerm: set commitIndex = N", Figure 2, Leaders.  An entry of an older term
 * may be on a majority and still be overwritten (Figure 8): it is committed only by one of this
 * term after it. */
static void advance_commit(struct raft *r)
{
    uint64_t match[RAFT_MEMBERS_MAX];
    for (uint32_t i = 0; i < r->members.n; i++)
        match[i] = r->progress[i].match;
    raft_index reached = members_reached(r, match);
    bool own_term = terms_at(&r->log, reached) == r->term;
    if (reached > r->commit && own_term) {
        raft_commit_to(r, reached);
        read_on_commit(r);
        change_advance(r);
    }
}

bool append_reply_is_possible(const struct raft *r, const struct raft_msg *msg)
{
    uint32_t slot = raft_slot(r, msg->from);
    if (slot_is_witness(r, slot))
        return msg->append_reply.ok && msg->append_reply.match <= r->progress[slot].marked;
    if (msg->append_reply.match > r->log.last)
        return false; /* no append reached further */
    return msg->append_reply.ok || msg->append_reply.conflict <= msg->append_reply.match;
}

static void become_probe(struct raft *r, uint32_t slot)
{
    struct progress *p = &r->progress[slot];
    progress_become_probe(p);
    raft_emit(r, RAFT_TRACE_PROBE, r->slot_id[slot], p->match, p->next, 0);
}

/* The follower's log matches up to `match`, durably.  The leader acknowledges its own writes the
 * same way, and a delay cannot make that wrong: it is from this term (older ones were dropped
 * before), and within its term a leader "never overwrites or deletes entries in its log" (Leader
 * Append-Only, §5.3), so the entries up to there are still those that the ticket made durable. */
static void on_accepted(struct raft *r, uint32_t slot, raft_index match)
{
    struct progress *p = &r->progress[slot];
    bool answers_probe = p->state == PROGRESS_PROBE && match + 1 >= p->next;
    bool advanced = progress_matched(p, match);
    /* A probe with entries is answered by a higher match; a reply that does not advance match is
     * stale and must not cause everything to be resent. */
    if (answers_probe && (advanced || (p->probe_empty && match == p->match)))
        progress_become_replicate(p);
    /* It has a snapshot now, or had the entries all along: what it needs next is here. */
    if (p->state == PROGRESS_SNAPSHOT && p->match >= r->log.base)
        progress_become_replicate(p);
    if (advanced)
        advance_commit(r);
}

/* Below base the terms of the local log are forgotten, and base itself is where terms_find ends
 * whether or not the logs agree there: they cannot if the follower's hint lies before it, or its
 * term there is lower. */
static bool match_is_compacted(const struct raft *r, const struct raft_msg *msg, raft_index agree)
{
    return agree < r->log.base || msg->append_reply.conflict < r->log.base ||
           (agree == r->log.base && msg->append_reply.conflict_term < r->log.base_term);
}

/* The follower has no entry at prev, or another one. */
static void on_refused(struct raft *r, uint32_t slot, const struct raft_msg *msg)
{
    struct progress *p = &r->progress[slot];
    raft_index prev = msg->append_reply.match;
    /* A rejection is stale if the follower has acknowledged prev since, if another index is being
     * probed, or if everything in flight is being resent already.  One resend is allowed per
     * advance of match; otherwise stale rejections would multiply.  next always stays above
     * match. */
    bool late = prev <= p->match || prev >= p->next || msg->append_reply.conflict < p->match ||
                (p->state == PROGRESS_PROBE ? prev != p->next - 1 : p->resent) ||
                p->state == PROGRESS_SNAPSHOT;
    if (late) {
        raft_emit(r, RAFT_TRACE_IGNORED, msg->type, msg->from, msg->term, r->term);
        return;
    }
    /* §5.3: "decrement nextIndex to bypass all of the conflicting entries in that term": the
     * entries here of later terms than the follower's at `conflict` are not in its log.  If
     * something was lost on the way, this is the last entry that arrived, though it may not be
     * durable there yet. */
    raft_index agree =
        terms_find(&r->log, msg->append_reply.conflict, msg->append_reply.conflict_term);
    if (agree >= prev)
        agree = prev - 1;
    if (agree < p->match)
        agree = p->match;
    if (p->state == PROGRESS_REPLICATE)
        progress_become_probe(p);
    p->probe_sent = false;
    p->next = match_is_compacted(r, msg, agree) ? p->match + 1 : agree + 1;
    snapshot_if_needed(r, slot);
    if (p->state == PROGRESS_PROBE)
        raft_emit(r, RAFT_TRACE_PROBE, msg->from, p->match, p->next, 0);
}

void on_append_reply(struct raft *r, const struct raft_msg *msg)
{
    if (r->role != RAFT_LEADER) {
        raft_emit(r, RAFT_TRACE_IGNORED, msg->type, msg->from, msg->term, r->term);
        return;
    }
    uint32_t slot = raft_slot(r, msg->from);
    replicate_note_reply(r, msg);
    if (msg->append_reply.ok)
        on_accepted(r, slot, msg->append_reply.match);
    else
        on_refused(r, slot, msg);
    if (r->role != RAFT_LEADER)
        return;            /* that was the commit of its own removal */
    if (slot < r->n_slots) /* a witness that has just left has none */
        replicate_to(r, slot);
    transfer_advance(r);
}

/* Appends in flight are probably lost, and new ones would be too: waits for a heartbeat reply, then
 * probes. */
enum raft_status on_unreachable(struct raft *r, raft_id peer)
{
    uint32_t slot = raft_slot(r, peer);
    if (peer == 0 || slot == r->self)
        return RAFT_INVALID;
    if (slot < r->n_slots && r->role == RAFT_LEADER) {
        struct progress *p = &r->progress[slot];
        if (p->state == PROGRESS_REPLICATE)
            become_probe(r, slot);
        snapshot_if_needed(r, slot);
        p->probe_sent = p->unreachable = true;
    }
    return RAFT_OK;
}

/* The driver found the last append too large to send whole.  What is left follows with the next
 * answer, as if the append had ended there. */
enum raft_status on_sent(struct raft *r, raft_id peer, raft_index last)
{
    uint32_t slot = raft_slot(r, peer);
    if (peer == 0 || slot == r->self)
        return RAFT_INVALID;
    if (slot < r->n_slots && r->role == RAFT_LEADER) {
        progress_sent_partly(&r->progress[slot], last);
        snapshot_if_needed(r, slot);
    }
    return RAFT_OK;
}
