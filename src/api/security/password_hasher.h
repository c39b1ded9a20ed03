/* password_hasher.h - a thread for hashing passwords.  One hash takes tens of milliseconds, which
 * would block an event loop for too long.
 *
 * The node has only one such thread.  So a flood of logins uses at most one processor, and the
 * memory for one hash.  Clients take turns, so the flood barely delays those at other addresses. */
#ifndef API_SECURITY_PASSWORD_HASHER_H
#define API_SECURITY_PASSWORD_HASHER_H

#include <api/call.h>
#include <api/http_worker.h>
#include <base/err.h>

/* Runs `work` on the hashing thread, and then `finish` on the call's thread.  `finish` finds the
 * outcome in call->op.err:
 *   - normally, the return value of `work`;
 *   - ERR_OVERLOADED if LOGINS_MAX calls were already queued;
 *   - ERR_SHUTTING_DOWN if the node is stopping.
 *
 * This function overwrites call->ctx, so the caller must not keep anything there. */
void hasher_submit(struct call *call, enum err (*work)(struct call *),
                   void (*finish)(struct call *));
/* Stops the hashing thread.  Calls that are still queued, and all later calls, fail with
 * ERR_SHUTTING_DOWN.  Call this function only on the node's main loop. */
void hasher_stop(struct api *api);

#endif
