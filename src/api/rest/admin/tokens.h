/* tokens.h - the handlers of /auth/tokens, which list, create and delete tokens, and of
 * /auth/whoami, which shows the client's own permissions. */
#ifndef API_REST_ADMIN_TOKENS_H
#define API_REST_ADMIN_TOKENS_H

struct call;

void tokens_list(struct call *call);
void tokens_post(struct call *call);
void tokens_delete(struct call *call);
void tokens_whoami(struct call *call);

#endif
