/* roles.h - the handlers of /auth/roles, which list, show, set and delete roles. */
#ifndef API_REST_ADMIN_ROLES_H
#define API_REST_ADMIN_ROLES_H

struct call;

void roles_list(struct call *call);
void roles_get(struct call *call);
void roles_put(struct call *call);
void roles_delete(struct call *call);

/* Sends the response after the write that deletes a role or a token has completed. */
void auth_deleted(struct call *call);

#endif
