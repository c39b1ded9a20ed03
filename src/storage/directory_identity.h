/* directory_identity.h - the identity that ties a data directory to one node of one cluster.
 * The directory holds the node's votes, so no other node may ever use it. */
#ifndef STORAGE_DIRECTORY_IDENTITY_H
#define STORAGE_DIRECTORY_IDENTITY_H

#include <base/limits.h>
#include <raft/raft.h>
#include <storage/meta_table.h>
#include <wire/node_identity.h>

/* Says which node of which cluster a data directory belongs to.  It is stored when the directory is
 * created, and must match at each later start. */
struct identity {
    uint64_t cluster;
    raft_id id;
    /* A random id for this data directory, generated at its creation.  It lets other nodes notice
     * that a member's directory was wiped. */
    unsigned char incarnation[INCARNATION_SIZE];
    /* True if `incarnation` is already filled in, so that creating the directory must not generate
     * a new one.  A joining node picks its incarnation early, because its request to join must
     * include it.  This flag is not stored on disk. */
    bool incarnation_chosen;
    bool witness; /* True for a member that votes but stores no data.  This never changes. */
    char name[NODE_NAME_MAX + 1];
    /* The node's address for its peers.  It is empty after `holdfast recover`, until the node
     * starts. */
    char raft_addr[ADDRESS_MAX + 1];
    /* The raft addresses of the cluster's first members, sorted and separated by commas. */
    char members[META_TEXT_MAX];
    /* The id of the cluster that this node was in before `holdfast recover`, or 0 if the node was
     * never recovered. */
    uint64_t recovered_from;
    raft_index recovered_at; /* The index of the last log entry that `holdfast recover` wrote. */
    /* Where the data comes from, if this cluster was created by a restore or a recovery.
     * Otherwise the struct is zeroed.  Read it through identity_lineage. */
    struct lineage lineage;
};

/* Returns the identity's `lineage`, which says where the cluster came from.  For a cluster that was
 * never restored or recovered, the `origin` in the result is the cluster's own id. */
static inline struct lineage identity_lineage(const struct identity *identity)
{
    return identity->lineage.founded_ms != 0 ? identity->lineage
                                             : (struct lineage){ .origin = identity->cluster };
}

#endif
