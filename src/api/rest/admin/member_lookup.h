/* member_lookup.h - finds the member that a request names by id, name or raft address. */
#ifndef API_REST_ADMIN_MEMBER_LOOKUP_H
#define API_REST_ADMIN_MEMBER_LOOKUP_H

#include "../../problem.h"

#include <holdfast/node.h>
#include <holdfast/raft.h>
#include <holdfast/slice.h>

struct member_query {
    struct slice text; /* The member's id, name or raft address, as the request gives it. */
    /* While a learner replaces a member, the two may share a name and an address.  The query then
     * means the learner if this flag is set, and otherwise the member that is being replaced. */
    bool prefers_successor;
    /* The id of the joining node, or 0 if the request is not a join.  The lookup skips this id, so
     * that a node cannot replace itself. */
    raft_id joiner_id;
    /* The joining node's raft address, or NULL.  If several members match `text`, the lookup
     * prefers the one at this address. */
    const char *joiner_addr;
};

/* Stores the id of the member that `query` names in *out.  Fails with ERR_NO_MEMBER if no member
 * matches, and with ERR_BAD_REQUEST if several do.  A well-formed id is accepted even if no member
 * has it, because it may belong to a member that has left. */
bool member_lookup(const struct node_cluster *cluster, const struct member_query *query,
                   raft_id *out, struct problem *problem);

#endif
