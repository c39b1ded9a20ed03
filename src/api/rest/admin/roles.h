/* roles.h - the handlers of /auth/roles, which list, show, set and delete roles. */
#ifndef API_REST_ADMIN_ROLES_H
#define API_REST_ADMIN_ROLES_H

struct call;

void roles_list(struct call *call);
void roles_get(struct call *call);
void roles_put(struct call *call);
void roles_delete(struct call *call);

/* Sends the response to a request that deletes a role or a token.  It runs when the write has
 * completed. */
void auth_deleted(struct call *call);

#endif
