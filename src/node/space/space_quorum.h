/* space_quorum.h - the cluster's space budget: a pure function that combines the members' reports
 * of their space into what a majority has.
 *
 * A write needs space only on a majority, so one full follower does not stop the cluster.  For
 * example, if the leader has 50 MiB free and its two followers have 0 and 20, then `with_leader`
 * has 20 MiB and `without_leader` has 0. */
#ifndef NODE_SPACE_SPACE_QUORUM_H
#define NODE_SPACE_SPACE_QUORUM_H

#include <holdfast/member_report.h>

#include <stdbool.h>
#include <stdint.h>

/* Each figure is taken from the majority that is best for that figure.  A voter that has not
 * reported counts as having no space.  `wanted_bytes` is 0 in both reports. */
struct space_quorum {
    bool is_known; /* True if a majority of the voters, counting the leader, has reported. */
    struct space_report with_leader; /* What a majority that includes the leader has. */
    /* What a majority that excludes the leader has.  If that is more than `with_leader`, another
     * leader could accept writes that this one cannot. */
    struct space_report without_leader;
};

/* `followers` has the reports of `n_followers` other voters, at most MEMBERS_MAX.  `voters` is the
 * number of all voters, whether they have reported or not. */
struct space_quorum space_quorum_of(const struct space_report *leader,
                                    const struct space_report *followers, uint32_t n_followers,
                                    uint32_t voters);

#endif
