/* member_changes.h - the handlers that change the members, the leader or the version of the
 * cluster. */
#ifndef API_REST_ADMIN_MEMBER_CHANGES_H
#define API_REST_ADMIN_MEMBER_CHANGES_H

struct call;

/* Handles POST /cluster/members, from an operator or from a joining node. */
void members_add(struct call *call);
void members_delete(struct call *call);
/* Handles POST /cluster/members/{member}/promote and .../replace. */
void members_post(struct call *call);
/* Handles POST /cluster/leader, which transfers leadership. */
void members_leader(struct call *call);
/* Handles POST /cluster/finalize, which ends a rolling upgrade by raising the cluster version. */
void members_finalize(struct call *call);

#endif
