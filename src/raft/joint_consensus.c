/* joint_consensus.c - from one configuration to another: joint consensus, §6 and thesis 4.3.
 *
 * To change the voters a leader appends "C_old,new", the joint configuration; once that is
 * committed it appends C_new.  Each step begins only when the one before is committed.  The latest
 * configuration in the log determines the next step, so any leader can continue the change. */
#include "raft_state.h"
#include "raft_terms.h"

#include <holdfast/panic.h>
#include <holdfast/raft.h>

#include <string.h>

/* ---- the configuration that each step leads to */

/* C_new, derived from the joint configuration. */
static void leave_joint(const struct raft_members *joint, struct raft_members *new)
{
    memset(new, 0, sizeof *new);
    new->version = joint->version;
    for (uint32_t i = 0; i < joint->n; i++) {
        if (joint->at[i].leaving)
            continue;
        new->at[new->n++] = (struct raft_member){ .id = joint->at[i].id,
                                                  .incarnation = joint->at[i].incarnation,
                                                  .voter = joint->at[i].voter,
                                                  .witness = joint->at[i].witness };
    }
}

static bool voters_differ(const struct raft_members *a, const struct raft_members *b)
{
    for (uint32_t i = 0; i < a->n; i++) {
        uint32_t k = members_find(b, a->at[i].id);
        if (a->at[i].voter && (k == b->n || !b->at[k].voter))
            return true;
    }
    return false;
}

static bool members_differ(const struct raft_members *a, const struct raft_members *b)
{
    for (uint32_t i = 0; i < a->n; i++) {
        uint32_t k = members_find(b, a->at[i].id);
        if (k == b->n || a->at[i].voter != b->at[k].voter ||
            a->at[i].incarnation != b->at[k].incarnation)
            return true;
    }
    return a->n != b->n || a->version != b->version;
}

/* C_old,new: the members of both, the old ones first.  False if there are too many. */
static bool enter_joint(const struct raft_members *old, const struct raft_members *new,
                        struct raft_members *joint)
{
    memset(joint, 0, sizeof *joint);
    joint->joint = true;
    joint->version = new->version;
    for (uint32_t i = 0; i < old->n; i++) {
        uint32_t k = members_find(new, old->at[i].id);
        joint->at[joint->n++] =
            (struct raft_member){ .id = old->at[i].id,
                                  .incarnation =
                                      k < new->n ? new->at[k].incarnation : old->at[i].incarnation,
                                  .voter = k < new->n &&new->at[k].voter,
                                  .witness = k < new->n ? new->at[k].witness : old->at[i].witness,
                                  .old_voter = old->at[i].voter,
                                  .leaving = k == new->n };
    }
    for (uint32_t k = 0; k < new->n; k++) {
        if (members_find(old, new->at[k].id) < old->n)
            continue;
        if (joint->n == RAFT_MEMBERS_MAX)
            return false;
        joint->at[joint->n++] = (struct raft_member){ .id = new->at[k].id,
                                                      .incarnation = new->at[k].incarnation,
                                                      .voter = new->at[k].voter,
                                                      .witness = new->at[k].witness };
    }
    return true;
}

/* The data directory that a member's answers came from; 0: it has not answered yet. */
static raft_incarnation incarnation_of(const struct raft *r, raft_id id)
{
    uint32_t i = members_find(&r->members, id), slot = raft_slot(r, id);
    if (i < r->members.n && r->members.at[i].incarnation != 0)
        return r->members.at[i].incarnation;
    if (slot == r->self)
        return r->config.incarnation;
    return slot < r->n_slots ? r->progress[slot].incarnation : 0;
}

/* Fills in each member's incarnation.  False: a voter has none yet. */
static bool add_incarnations(const struct raft *r, struct raft_members *members)
{
    for (uint32_t i = 0; i < members->n; i++) {
        struct raft_member *member = &members->at[i];
        raft_incarnation known = incarnation_of(r, member->id);
        if (known != 0 || member->voter)
            member->incarnation = known;
        if (member->incarnation == 0 && member->voter && r->config.incarnation != 0)
            return false;
    }
    return true;
}

/* Only a learner that has never had a data directory may become, or cease to be, a witness. */
static bool changes_kind(const struct raft *r, const struct raft_members *new)
{
    for (uint32_t i = 0; i < r->members.n; i++) {
        const struct raft_member *old = &r->members.at[i];
        uint32_t k = members_find(new, old->id);
        if (k < new->n && old->witness != new->at[k].witness &&
            (old->voter || incarnation_of(r, old->id) != 0))
            return true;
    }
    return false;
}

/* ---- the steps */

static void append_members(struct raft *r, const struct raft_members *members)
{
    raft_index index = r->last_noop = r->log.last + 1;
    raft_save_entries(r, index, 0, 1);
    r->update->what |= RAFT_SAVE_MEMBERS;
    members_append(r, index, members);
    raft_log_append(r, r->term, 1);
    r->quorum_since = r->now; /* new members have had no time to answer */
    replicate_to_self(r);
    replicate_to_all(r);
}

/* All first members have voted for this server, with empty logs, and their votes named their data
 * directories.  From this entry on only these directories count as the members. */
void change_bootstrap(struct raft *r)
{
    struct raft_members first = r->members;
    first.bootstrapping = false;
    if (r->first_version > first.version)
        first.version = r->first_version;
    for (uint32_t i = 0; i < first.n; i++) {
        first.at[i].incarnation = r->granted_incarnation[i];
        first.at[i].witness = first.at[i].id == r->granted_witness;
    }
    append_members(r, &first);
}

/* One change at a time: two overlapping changes may have majorities that share no server.  And no
 * change before this term has committed an entry: until then another server may hold a change by
 * an earlier leader that this one does not know (Ongaro, raft-dev, 2015; B29). */
static bool is_busy(const struct raft *r)
{
    bool under_way = members_latest_index(r) > r->commit || r->members.joint;
    bool own_commit = terms_at(&r->log, r->commit) == r->term;
    return under_way || !own_commit || r->log.last + 1 > RAFT_NUMBER_MAX;
}

enum raft_status on_change(struct raft *r, const struct raft_members *wanted)
{
    ASSERT(wanted != NULL);
    if (r->role != RAFT_LEADER || r->transfer_to != 0)
        return RAFT_NOT_LEADER;
    struct raft_members new = *wanted, next;
    if (new.joint || new.version < r->members.version || !members_are_valid(&new) ||
        changes_kind(r, &new))
        return RAFT_INVALID;
    if (is_busy(r) || !add_incarnations(r, &new))
        return RAFT_BUSY;
    if (!members_differ(&r->members, &new) || !enter_joint(&r->members, &new, &next))
        return RAFT_INVALID;
    /* The same voters have the same majorities, so one entry is enough to change learners or the
     * cluster version. */
    if (!voters_differ(&r->members, &new) && !voters_differ(&new, &r->members)) {
        struct raft_members joint = next;
        leave_joint(&joint, &next);
    }
    append_members(r, &next);
    return RAFT_OK;
}

/* "the leader steps down (returns to follower state) once it has committed the C_new log entry",
 * §6.  It notifies the members that the entry is committed, and asks one of them to campaign
 * immediately, so that they need not wait for an election timeout (thesis 3.10). */
static void step_down_removed(struct raft *r)
{
    heartbeat_all(r, true);
    uint32_t successor = transfer_most_advanced(r);
    if (r->transfer_to == 0 && successor < r->members.n) {
        raft_message(r, RAFT_TIMEOUT_NOW, r->members.at[successor].id);
        raft_emit(r, RAFT_TRACE_TRANSFER, r->members.at[successor].id, 2, 0, 0);
    }
    raft_emit(r, RAFT_TRACE_STEP_DOWN, RAFT_STEP_DOWN_REMOVED, r->term, 0, 0);
    become_follower(r, r->term, 0);
}

/* An entry of this term was committed.  "Once C_old,new has been committed ... it is now safe for
 * the leader to create a log entry describing C_new", §6; that need not be the leader that began.
 */
void change_advance(struct raft *r)
{
    if (members_latest_index(r) > r->commit)
        return;
    if (r->members.joint) {
        if (r->log.last + 1 > RAFT_NUMBER_MAX)
            return;
        struct raft_members new;
        leave_joint(&r->members, &new);
        append_members(r, &new);
    } else if (!slot_is_voter(r, r->self)) {
        step_down_removed(r);
    }
}
