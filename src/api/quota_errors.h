/* quota_errors.h - explains a write that a quota has refused. */
#ifndef API_QUOTA_ERRORS_H
#define API_QUOTA_ERRORS_H

#include <api/problem.h>
#include <wire/command/command_result.h>

/* `result` has ERR_QUOTA_EXCEEDED.  It has no quota if the client may not know that quota. */
void quota_explain_exceeded(const struct command_result *result, struct problem *problem);
/* `result` has ERR_NO_SPACE, from the cluster's `quota`. */
void quota_explain_cluster(const struct command_result *result, uint64_t quota,
                           struct problem *problem);

#endif
