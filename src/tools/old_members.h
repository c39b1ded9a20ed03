/* old_members.h - lets `holdfast recover --running` check that the node's cluster is really lost.
 *
 * A node without a leader cannot tell a lost cluster from a broken link between the raft ports.  So
 * the command asks the other members at their client addresses, which is a second path to them.  A
 * member that does not answer there either counts as lost. */
#ifndef TOOLS_OLD_MEMBERS_H
#define TOOLS_OLD_MEMBERS_H

#include "doctor/observed_cluster.h"

#include <stdbool.h>

struct old_members;

/* Gets the list of members from the node that runs in the data directory `path`, and listens at
 * `http_addr` or at the user's usual endpoints.  Prints an error and returns NULL on failure. */
struct old_members *old_members_list(const char *path, const char *http_addr);
/* Asks the other members for their status, and returns true if the cluster is lost.  Prints an
 * error and returns false if the cluster needs no recovery, or if authentication fails with so many
 * voters that a majority might still be running. */
bool old_members_are_lost(struct old_members *members);
/* `members` may be NULL. */
void old_members_free(struct old_members *members);

enum old_cluster {
    OLD_CLUSTER_LOST,
    OLD_CLUSTER_HAS_LEADER,
    OLD_CLUSTER_HAS_MAJORITY,
    /* Some voters are running, but authentication with them failed.  Together with the voters that
     * have answered, they might form a majority. */
    OLD_CLUSTER_UNKNOWN,
};
/* Decides whether the cluster is lost, from the members' status reports in `cluster`.  Writes to
 * `names` the members whose reports show that it is not lost.
 *
 * `n_refusing` is the number of voters that are running but sent no report, because authentication
 * failed (a token or a certificate was not accepted). */
enum old_cluster old_members_judge(const struct observed_cluster *cluster, unsigned n_refusing,
                                   char *names, size_t size);

#endif
