/* member_lookup.h - finds the member that a request names by id, name or raft address. */
#ifndef API_REST_ADMIN_MEMBER_LOOKUP_H
#define API_REST_ADMIN_MEMBER_LOOKUP_H

#include <api/problem.h>
#include <base/error_text.h>
#include <base/slice.h>
#include <node/node.h>
#include <raft/raft.h>

struct member_query {
    struct slice text; /* The member's id, name or raft address, as the request gives it. */
    /* A member and its successor, the learner that is replacing it, may share a name and an
     * address.  If both match, the lookup returns the successor if this field is true, and
     * otherwise the old member. */
    bool prefers_successor;
    /* For a node that joins with --replace=X, `text` is X, and this is the joining node's own id.
     * The lookup skips this id, so that the node cannot replace itself.  0 if the request is not a
     * join. */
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

/* Returns true if two members would refuse each other for their flags (protection_rules.h), once
 * neither `etcdctl auth enable` nor an unfinished upgrade excuses that.  `why` then names them. */
bool member_flags_conflict(const struct node_cluster *cluster, struct error_text *why);

#endif
