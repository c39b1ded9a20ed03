/* member_change.h - a request to change the cluster's members, its leader or its version.  A
 * follower forwards such a request to the leader in a FRAME_CHANGE. */
#ifndef WIRE_MEMBER_CHANGE_H
#define WIRE_MEMBER_CHANGE_H

#include <base/limits.h>
#include <raft/raft.h>

enum member_change_type {
    /* Adds a learner.  The leader promotes it to voter once it has caught up, unless `stay_learner`
     * is set.
     *
     * An operator may add a learner before its node has ever started.  When a node then asks to
     * join with the same address, it takes over that learner's member id. */
    MEMBER_ADD = 1,
    MEMBER_REMOVE,
    /* Adds the learner `new_id`.  The configuration change that later promotes this learner also
     * removes the member `id`. */
    MEMBER_REPLACE,
    MEMBER_PROMOTE,
    MEMBER_MOVE, /* Changes the raft address of a member. */
    /* Transfers leadership to the member `id`, or to the best successor if `id` is 0. */
    MEMBER_TRANSFER_LEADER,
    MEMBER_FINALIZE, /* Raises the cluster version to the highest that all members support. */
};

struct member_change {
    enum member_change_type type;
    raft_id id;     /* The member to add, remove, replace, promote, move or make leader. */
    raft_id new_id; /* Only MEMBER_REPLACE uses this, for the id of the new member. */
    /* The address of the new member for MEMBER_ADD and MEMBER_REPLACE, or the member's new address
     * for MEMBER_MOVE. */
    char raft_addr[ADDRESS_MAX + 1];
    /* The random id of the joining node's data directory, or 0 if the request does not come from
     * the joining node itself. */
    raft_incarnation incarnation;
    bool stay_learner;
    bool witness; /* True if the new member is a witness. */
    bool force;   /* If set, a learner is promoted even though it lags or is unhealthy. */
    /* If set, MEMBER_REMOVE records REMOVAL_UNTIL_RESTART as the cause. */
    bool until_restart;
};

/* The maximum size, in bytes, of the message that explains why a membership change was refused. */
enum { CHANGE_WHY_MAX = 400 };

#endif
