/* old_members.h - checks that a cluster is *lost*: it has no leader, and too few working voters to
 * elect one.  `holdfast recover --running` checks this before it recovers a node that is still
 * running.
 *
 * A node without a leader cannot tell a lost cluster from a broken link between the raft ports.  So
 * the command contacts the other members at their client addresses instead.  A member that gives no
 * answer there is assumed to be gone. */
#ifndef TOOLS_RECOVERY_OLD_MEMBERS_H
#define TOOLS_RECOVERY_OLD_MEMBERS_H

#include <raft/raft.h>
#include <tools/doctor/cluster/observed_cluster.h>

#include <stdbool.h>

struct old_members;

/* Asks the node that runs in the data directory `path` for the list of members, over HTTP.  `path`
 * supplies only the ids of the node and its cluster.  Tries `http_addr` first, and then the
 * client's default endpoints, such as those in HOLDFAST_ENDPOINTS.  Prints an error and returns
 * NULL on failure. */
struct old_members *old_members_list(const char *path, const char *http_addr);
/* Asks the other members for their status, and returns true if the cluster is lost.  Prints an
 * error and returns false if the cluster is not lost, or if running voters that give no status
 * leave the answer unknown. */
bool old_members_are_lost(struct old_members *members);
/* Returns the last entry that the members that were asked know the continuous backup to have. */
struct raft_position old_members_backup_end(const struct old_members *members);
/* `members` may be NULL. */
void old_members_free(struct old_members *members);

enum old_cluster {
    OLD_CLUSTER_LOST,
    OLD_CLUSTER_HAS_LEADER,
    OLD_CLUSTER_HAS_MAJORITY,
    /* Some voters are running, but have given no status.  Together with the voters that have, they
     * might form a majority. */
    OLD_CLUSTER_UNKNOWN,
};
/* Decides from the members' status reports in `cluster` whether the cluster is lost.
 *
 * For the result OLD_CLUSTER_HAS_LEADER, `names` receives the name of a member that knows a leader.
 * For any other result, it receives the voters that have sent a report and are fit to vote.
 *
 * `n_refusing` is the number of voters that are running but sent no report, for example because
 * they did not accept the token. */
enum old_cluster old_members_judge(const struct observed_cluster *cluster, unsigned n_refusing,
                                   char *names, size_t size);

#endif
