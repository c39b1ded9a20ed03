/* dead_members.h - decides what the leader does about dead members (--remove-dead-after).
 *
 * A member is *dead* if it has been down for --remove-dead-after.  A dead voter still counts when a
 * majority is computed.  So if an autoscaler replaces the machines A, B and C by D, E and F, and
 * no member is removed, three of six voters are dead and the cluster stops.
 *
 * The functions here are pure.  member_plan.c collects the facts, and learner_promotion.c makes
 * the change, after the same check of the quorum as for any other change.
 * docs/internals/MEMBERSHIP.md gives the reasons for the rules. */
#ifndef NODE_MEMBERSHIP_DEAD_MEMBERS_H
#define NODE_MEMBERSHIP_DEAD_MEMBERS_H

#include <base/limits.h>
#include <raft/raft.h>

struct dead_facts {
    uint64_t dead_after_ms; /* The leader's --remove-dead-after.  With 0, no member is dead. */
    uint32_t min_voters;    /* The leader's --min-voters. */
    uint32_t n;
    struct member_facts {
        raft_id id;
        bool is_voter, is_witness;
        /* True for a learner that an operator has added, but whose node has not joined yet.  Such a
         * learner never counts as dead, however long it is down.  learner_promotion.c removes it
         * after a separate timeout. */
        bool has_never_joined;
        bool is_ready;    /* True for a learner that the leader would promote now. */
        raft_id replaces; /* The member that this learner was asked to replace, or 0. */
        /* How long this member has been out of reach of all others, or 0 if it is up.  The value
         * comes from health_down_ms.  The true downtime can be longer, for example because each new
         * leader counts from 0. */
        uint64_t down_ms;
    } at[MEMBERS_MAX];
};

struct dead_decision {
    enum dead_action {
        DEAD_NONE,    /* No member is dead, or all dead members are already being replaced. */
        DEAD_KEEP,    /* The voter `id` is dead, but stays until a new member can replace it. */
        DEAD_REMOVE,  /* Remove the dead member `id` without replacing it. */
        DEAD_REPLACE, /* Promote the learner `successor`, and remove the voter `id`. */
    } action;
    raft_id id, successor;
};

bool dead_is_dead(const struct dead_facts *facts, const struct member_facts *member);
/* Picks one of the dead members, and returns what the leader should do about it.  Prefers a member
 * that can be replaced or removed, and then the one that has been down for longest. */
struct dead_decision dead_decide(const struct dead_facts *facts);

#endif
