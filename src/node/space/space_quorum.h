/* space_quorum.h - computes how much disk space a majority of the voters has, as a pure function of
 * the members' reports.
 *
 * A write needs space only on a majority, so one full follower does not stop the cluster.  For
 * example, suppose that the leader has 50 MiB free, and its two followers have 0 and 20 MiB.  A
 * majority that includes the leader (`with_leader`) then has 20 MiB, and a majority that excludes
 * it (`without_leader`) has 0. */
#ifndef NODE_SPACE_SPACE_QUORUM_H
#define NODE_SPACE_SPACE_QUORUM_H

#include <holdfast/member_report.h>

#include <stdbool.h>
#include <stdint.h>

/* The disk space that a majority of the voters has.  For each field of struct space_report, the two
 * results hold the highest value that all voters of some majority reach.  Different fields may come
 * from different majorities.  A voter that has not reported counts as having no space.
 * `wanted_bytes` is not computed, and is always 0. */
struct space_quorum {
    bool is_known; /* True if a majority of the voters, counting the leader, has reported. */
    struct space_report with_leader; /* The space that a majority including the leader has. */
    /* The space that a majority without the leader has.  If it exceeds `with_leader`, another
     * leader could accept writes that this leader cannot. */
    struct space_report without_leader;
};

/* Computes how much space a majority of the voters has.  `followers` holds the reports of
 * `n_followers` voters other than the leader, at most MEMBERS_MAX.  `voters` is the total number of
 * voters, whether they have reported or not. */
struct space_quorum space_quorum_of(const struct space_report *leader,
                                    const struct space_report *followers, uint32_t n_followers,
                                    uint32_t voters);

#endif
