/* request_checks.h - the checks that run before every handler: the credential, the rate limits,
 * and the permission that the route needs. */
#ifndef API_SECURITY_REQUEST_CHECKS_H
#define API_SECURITY_REQUEST_CHECKS_H

#include "../http_worker.h"
#include "../problem.h"

#include <holdfast/auth.h>

#include <stdbool.h>

struct call;

/* Reads the client's credential and applies the rate limits.  Returns false if the request must be
 * refused, with the error (401 or 429) in `problem`.
 *
 * If `origin_ok` is false, the caller has already put its refusal of a web page's request into
 * `problem`.  The function then returns false, and replaces that error only if a rate limit is
 * exceeded too. */
bool call_admit(struct call *call, bool origin_ok, struct problem *problem);
/* Parses a token that has no "Bearer " in front into `credential`.  Returns false, with the reason
 * in `why`, if the token is malformed or is an expired login token. */
bool call_parse_token(const struct call *call, const char *token, struct credential *credential,
                      char *why);
/* Fills `problem` with the identity or permission that the client lacks, after the node has denied
 * call->op. */
void call_explain_denial(const struct call *call, struct problem *problem);
/* Runs the handler of the call's route if the client has the permission that the route needs.
 * Otherwise answers 401 or 403. */
void call_dispatch(struct call *call);
/* Logs a warning with `advice` about a request that was refused only because of a secure default
 * setting.  Many clients retry without showing the error, so the operator may see it only here.
 * Each worker logs each kind at most once a minute. */
void call_log_default_refusal(const struct call *call, enum default_refusal kind,
                              const char *advice);

#endif
