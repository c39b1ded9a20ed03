/* request_checks.h - the checks that run before every handler: the credential, the rate limits,
 * and the permission that the route needs. */
#ifndef API_SECURITY_REQUEST_CHECKS_H
#define API_SECURITY_REQUEST_CHECKS_H

#include "../http_worker.h"
#include "../problem.h"

#include <holdfast/auth.h>

#include <stdbool.h>

struct call;

/* Reads the client's credential and applies the rate limits.  Returns false if the request must
 * be refused, with the error (401 or 429) in `problem`.
 *
 * The rate limits also apply to a request from a web page that is not allowed.  For such a
 * request, put the error into `problem` and pass false as `origin_ok`.  The function then
 * returns false, and replaces that error only if a rate limit is exceeded too. */
bool call_admit(struct call *call, bool origin_ok, struct problem *problem);
/* Parses a bare token, without the "Bearer " prefix, into `credential`.  Returns false, with the
 * reason in `why`, if the token is malformed or is an expired login token. */
bool call_parse_token(const struct call *call, const char *token, struct credential *credential,
                      char *why);
/* Call after the node has denied `call->op`.  Fills `problem` with an error that says which
 * identity or permission the client lacks. */
void call_explain_denial(const struct call *call, struct problem *problem);
/* Runs the handler of the call's route if the client has the permission that the route needs.
 * Otherwise answers 401 or 403. */
void call_dispatch(struct call *call);
/* Logs a warning with `advice` when a request was refused only because of a secure default setting.
 * Many clients retry without showing the error, so the log may be the only place where the operator
 * sees it.  Each worker thread logs each `kind` at most once a minute. */
void call_log_default_refusal(const struct call *call, enum default_refusal kind,
                              const char *advice);

#endif
