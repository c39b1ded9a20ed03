/* password_hasher.h - a thread for hashing passwords, which is too slow for an event loop.
 *
 * There is only one, so a flood of logins takes at most one processor, and memory for one hash. */
#ifndef API_SECURITY_PASSWORD_HASHER_H
#define API_SECURITY_PASSWORD_HASHER_H

#include "../call.h"
#include "../http_worker.h"

#include <holdfast/err.h>

/* Runs `work` on that thread, then `finish` on the call's, with the result in call->op.err.  That
 * is ERR_OVERLOADED if LOGINS_MAX calls are queued, or ERR_SHUTTING_DOWN.  Takes call->ctx. */
void hasher_submit(struct call *call, enum err (*work)(struct call *),
                   void (*finish)(struct call *));
/* On the node's loop.  Fails the calls that wait, and all later ones. */
void hasher_stop(struct api *api);

#endif
