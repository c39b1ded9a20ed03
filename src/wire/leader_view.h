/* leader_view.h - the status of all members as the leader sees it.  A follower fetches it with a
 * FRAME_INFO, so that any node can describe the whole cluster. */
#ifndef WIRE_LEADER_VIEW_H
#define WIRE_LEADER_VIEW_H

#include <base/limits.h>
#include <raft/raft.h>
#include <wire/member_report.h>

struct info_member {
    raft_id id;
    raft_index match;
    /* The time since the member's last message, or UINT64_MAX if it has sent none in this term. */
    uint64_t silence_ms;
    bool voter;
    enum health health;
    bool is_needed; /* True if the failure of this one member could stop the cluster. */
    bool is_weak;   /* True for a voter whose health is too bad to count it towards a majority. */
    /* The voters from which this member is cut off: bit i is set if it cannot reach
     * leader_view.members[i].  The bit of a weak voter (`is_weak`) stays clear.  The mask is 0 if
     * this member is itself weak, or is not a voter. */
    uint16_t cut;
    /* The highest cluster version that the member's Holdfast release supports, or 0 if the leader
     * has not heard from the member. */
    uint16_t supported;
};

struct leader_view {
    raft_term term;
    raft_index commit, last;
    /* How many more voters can fail, whichever they are, without stopping the cluster. */
    uint8_t may_fail;
    uint32_t n;
    struct info_member members[MEMBERS_MAX];
};

#endif
