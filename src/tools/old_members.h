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
/* Asks the other members for their status.  Prints an error and returns false if the cluster needs
 * no recovery. */
bool old_members_are_lost(struct old_members *members);
/* `members` may be NULL. */
void old_members_free(struct old_members *members);

enum old_cluster {
    OLD_CLUSTER_LOST,
    OLD_CLUSTER_HAS_LEADER,
    OLD_CLUSTER_HAS_MAJORITY,
    OLD_CLUSTER_UNKNOWN, /* The voters that have refused to answer could complete a majority. */
};
/* Decides from the members' answers.  `n_refusing` more voters run, but have given no status
 * because a token or a certificate was refused.  Writes to `names` the members whose answers show
 * that the cluster is not lost. */
enum old_cluster old_members_judge(const struct observed_cluster *cluster, unsigned n_refusing,
                                   char *names, size_t size);

#endif
