/* receive.c - validates an incoming message, adopts its term if that is higher, and passes the
 * message to its handler.
 *
 * Messages come from the network, so bad content must never trigger an assertion.  A message that
 * no correct peer can have sent is refused before any state has changed. */
#include <raft/receive.h>

#include <base/panic.h>
#include <raft/election.h>
#include <raft/follower.h>
#include <raft/heartbeat.h>
#include <raft/leader_transfer.h>
#include <raft/members.h>
#include <raft/raft_state.h>
#include <raft/raft_update.h>
#include <raft/replication.h>
#include <raft/role.h>
#include <raft/snapshot.h>
#include <raft/witness.h>

/* Returns true if `index` and `term` form a valid log position whose term is at most `highest`.
 * The start of the log, where both are 0, is valid. */
static bool is_position(raft_index index, raft_term term, raft_term highest)
{
    return index <= RAFT_NUMBER_MAX && (index == 0) == (term == 0) && term <= highest;
}

static bool entries_are_well_formed(const struct raft_msg *msg, const struct raft_entry *entries)
{
    raft_term term = msg->append.prev_term > 0 ? msg->append.prev_term : 1;
    for (uint32_t i = 0; i < msg->append.n; i++) {
        if (entries[i].term < term || entries[i].term > msg->term)
            return false;
        bool known = entries[i].kind == RAFT_MEMBERS
                         ? entries[i].members != NULL && members_are_valid(entries[i].members)
                         : entries[i].kind == RAFT_NOOP || entries[i].kind == RAFT_DATA;
        if (!known)
            return false;
        term = entries[i].term;
    }
    return true;
}

static bool append_is_well_formed(const struct raft_msg *msg, const struct raft_entry *entries)
{
    if (!is_position(msg->append.prev, msg->append.prev_term, msg->term))
        return false;
    if (msg->append.n > RAFT_BATCH_MAX || msg->append.prev + msg->append.n > RAFT_NUMBER_MAX ||
        msg->append.commit > RAFT_NUMBER_MAX)
        return false;
    ASSERT(msg->append.n == 0 || entries != NULL);
    return entries_are_well_formed(msg, entries);
}

static bool body_is_well_formed(const struct raft_msg *msg, const struct raft_entry *entries)
{
    switch (msg->type) {
    case RAFT_VOTE:
        /* The candidate's last entry must be from an earlier term than the one in which it
         * campaigns. */
        return msg->term > 0 && is_position(msg->vote.last, msg->vote.last_term, msg->term - 1) &&
               !(msg->vote.pre && msg->vote.transfer);
    case RAFT_VOTE_REPLY:
        /* A reply may have term 0 only if it refuses a pre-vote.  A refusal carries the voter's own
         * term, which is 0 on a brand-new server. */
        return msg->term > 0 || (msg->vote_reply.pre && !msg->vote_reply.granted);
    case RAFT_APPEND:
        return msg->term > 0 && append_is_well_formed(msg, entries);
    case RAFT_APPEND_REPLY:
        return msg->term > 0 && msg->append_reply.match <= RAFT_NUMBER_MAX &&
               msg->append_reply.conflict <= RAFT_NUMBER_MAX &&
               msg->append_reply.conflict_term <= msg->term;
    case RAFT_HEARTBEAT:
        return msg->term > 0 &&
               is_position(msg->heartbeat.commit, msg->heartbeat.commit_term, msg->term);
    case RAFT_HEARTBEAT_REPLY:
    case RAFT_TIMEOUT_NOW:
        return msg->term > 0;
    case RAFT_SNAPSHOT:
        return msg->term > 0 && msg->snapshot.base > 0 &&
               is_position(msg->snapshot.base, msg->snapshot.base_term, msg->term);
    case RAFT_MARK:
        return msg->term > 0 && is_position(msg->mark.index, msg->term, msg->term);
    case RAFT_COMMIT:
        return msg->term > 0 && is_position(msg->commit.index, msg->term, msg->term);
    case RAFT_MSG_TYPES:
        break;
    }
    return false;
}

static bool is_leader_message(const struct raft_msg *msg)
{
    return msg->type == RAFT_APPEND || msg->type == RAFT_HEARTBEAT || msg->type == RAFT_COMMIT ||
           msg->type == RAFT_TIMEOUT_NOW || msg->type == RAFT_SNAPSHOT || msg->type == RAFT_MARK;
}

static bool is_reply(const struct raft_msg *msg)
{
    return msg->type == RAFT_VOTE_REPLY || msg->type == RAFT_APPEND_REPLY ||
           msg->type == RAFT_HEARTBEAT_REPLY;
}

/* A server sends messages to itself to learn when its own vote or its own entries are on disk.  Any
 * other message from itself is invalid.
 *
 * Every other nonzero sender id is valid, even an unknown one, so that a new server can join:
 * "servers process incoming RPC requests without consulting their current configurations" (thesis
 * 4.1). */
static bool has_valid_sender(const struct raft *r, const struct raft_msg *msg)
{
    if (msg->to != r->config.self || msg->from == 0)
        return false;
    if (msg->from == r->config.self)
        return (msg->type == RAFT_VOTE_REPLY && !msg->vote_reply.pre && msg->vote_reply.granted) ||
               (msg->type == RAFT_APPEND_REPLY && msg->append_reply.ok);
    return true;
}

/* Returns true if `msg` is a reply that must be ignored because its sender is not a member. */
static bool is_non_member_reply(const struct raft *r, const struct raft_msg *msg)
{
    if (!is_reply(msg))
        return false;
    /* A server that has lost its disk keeps its id, but no longer counts as that member.  It is
     * recognized by its new incarnation. */
    if (members_have_other_incarnation(&r->members, msg->from, msg->incarnation))
        return true;
    uint32_t slot = raft_slot(r, msg->from);
    if (slot < r->members.n || slot == r->self)
        return false;
    /* A leader keeps sending the log to recently removed servers, so it needs their replies. */
    bool is_recently_removed = slot != r->n_slots;
    bool is_reply_needed = is_recently_removed && r->role == RAFT_LEADER && msg->term == r->term;
    return !is_reply_needed;
}

/* Returns true if `msg` shows that a majority follows a second leader of this term.  Some member
 * has then voted twice, for example because it was cloned. */
static bool is_from_rival(const struct raft *r, const struct raft_msg *msg)
{
    return msg->type == RAFT_HEARTBEAT && msg->term == r->term && r->leader != 0 &&
           r->leader != msg->from && msg->heartbeat.commit_term == msg->term;
}

/* Returns false if no correct peer can send `msg` to this server in its current state. */
static bool is_possible(const struct raft *r, const struct raft_msg *msg)
{
    bool this_term = msg->term == r->term;
    bool needs_log =
        msg->type == RAFT_APPEND || msg->type == RAFT_COMMIT || msg->type == RAFT_SNAPSHOT;
    if (r->config.witness && needs_log)
        return false;
    if (!r->config.witness && msg->type == RAFT_MARK)
        return false;
    /* Reject a message from a second leader of this term.  A term has at most one leader (Election
     * Safety, Figure 3 of the paper). */
    if (is_leader_message(msg) && this_term && r->leader != 0 && r->leader != msg->from)
        return is_from_rival(r, msg);
    if (msg->type == RAFT_APPEND_REPLY && this_term && r->role == RAFT_LEADER)
        return append_reply_is_possible(r, msg);
    if (msg->type == RAFT_HEARTBEAT_REPLY && this_term && r->role == RAFT_LEADER)
        return msg->heartbeat_reply.round <= r->round;
    return true;
}

/* Implements "Reply false if term < currentTerm" (paper, Figure 2).  The reply carries this
 * server's term, from which a former leader learns that it was replaced. */
static void refuse_stale(struct raft *r, const struct raft_msg *msg)
{
    if (msg->type == RAFT_APPEND) {
        append_refuse(r, msg);
    } else if (msg->type == RAFT_HEARTBEAT) {
        struct raft_msg *reply = raft_message(r, RAFT_HEARTBEAT_REPLY, msg->from);
        reply->heartbeat_reply.round = msg->heartbeat.round;
    } else {
        raft_emit(r, RAFT_TRACE_IGNORED, msg->type, msg->from, msg->term, r->term);
    }
}

/* Returns true, and reports RAFT_CONTRADICTED, if a leader's message conflicts with an entry that
 * is committed on this server.  Raft rules that out (Leader Completeness, paper §5.4.3).  So either
 * a majority has lost the entry from its disks, or this server's entry was never really
 * committed.  A rival's entries conflict too, although their terms agree with ours.
 *
 * If a majority follows the sender, this server leaves its term (Figure 2, Rules for Servers), so
 * that its own leader cannot go on with the other history. */
static bool contradicts(struct raft *r, const struct raft_msg *msg,
                        const struct raft_entry *entries)
{
    raft_index at = msg->term >= r->term ? find_contradiction(r, msg, entries) : 0;
    bool is_rival = is_from_rival(r, msg);
    if (at == 0 && !is_rival)
        return false;
    r->update->what |= RAFT_CONTRADICTED;
    r->update->contradiction.leader = msg->from;
    r->update->contradiction.index = at != 0 ? at : r->commit;
    r->update->contradiction.committed = msg->type != RAFT_APPEND || at <= msg->append.commit;
    if (is_rival && r->term < RAFT_NUMBER_MAX)
        become_follower(r, r->term + 1, 0);
    else if (r->update->contradiction.committed && msg->term > r->term)
        adopt_higher_term(r, msg, 0);
    return true;
}

static void handle(struct raft *r, const struct raft_msg *msg, const struct raft_entry *entries)
{
    switch (msg->type) {
    case RAFT_VOTE:
        on_vote(r, msg);
        break;
    case RAFT_VOTE_REPLY:
        on_vote_reply(r, msg);
        break;
    case RAFT_APPEND:
        on_append(r, msg, entries);
        break;
    case RAFT_APPEND_REPLY:
        on_append_reply(r, msg);
        break;
    case RAFT_HEARTBEAT:
        on_heartbeat(r, msg);
        break;
    case RAFT_HEARTBEAT_REPLY:
        on_heartbeat_reply(r, msg);
        break;
    case RAFT_TIMEOUT_NOW:
        on_timeout_now(r, msg);
        break;
    case RAFT_SNAPSHOT:
        on_snapshot(r, msg);
        break;
    case RAFT_MARK:
        on_mark(r, msg);
        break;
    case RAFT_COMMIT:
        on_commit(r, msg);
        break;
    case RAFT_MSG_TYPES:
        break;
    }
}

enum raft_status on_message(struct raft *r, const struct raft_msg *msg,
                            const struct raft_entry *entries)
{
    if ((uint32_t)msg->type >= RAFT_MSG_TYPES || msg->term > RAFT_NUMBER_MAX ||
        !has_valid_sender(r, msg) || !body_is_well_formed(msg, entries) || !is_possible(r, msg))
        return RAFT_INVALID;
    /* A server that has lost its state ignores all messages.  To the others it looks as if it were
     * down, which is always safe. */
    if (r->stateless) {
        raft_emit(r, RAFT_TRACE_IGNORED, msg->type, msg->from, msg->term, r->term);
        return RAFT_OK;
    }
    if (contradicts(r, msg, entries))
        return RAFT_OK;

    if (is_non_member_reply(r, msg)) {
        raft_emit(r, RAFT_TRACE_IGNORED, msg->type, msg->from, msg->term, r->term);
        return RAFT_OK;
    }
    /* Two kinds of message skip the usual comparison of terms:
     *   - A vote request.  on_vote compares the terms itself, because it may ignore a higher term,
     *     for example while our leader is alive.
     *   - A granted pre-vote.  It carries the term that we would campaign in, which has not begun.
     */
    bool is_granted_pre_vote =
        msg->type == RAFT_VOTE_REPLY && msg->vote_reply.pre && msg->vote_reply.granted;
    bool is_exempt = msg->type == RAFT_VOTE || is_granted_pre_vote;
    if (!is_exempt && msg->term < r->term) {
        refuse_stale(r, msg);
        return RAFT_OK;
    }
    if (!is_exempt && msg->term > r->term &&
        !adopt_higher_term(r, msg, is_leader_message(msg) ? msg->from : 0))
        return RAFT_OK;
    handle(r, msg, entries);
    return RAFT_OK;
}
