/* write_errors.h - explains a write that the state machine has refused, for example because its
 * condition failed.  call->op must have a result with an error. */
#ifndef API_WRITE_ERRORS_H
#define API_WRITE_ERRORS_H

#include <api/call.h>
#include <api/problem.h>

/* Sends the error, which names the failed operation and the state of its key, and ends the call. */
void write_errors_fail(struct call *call);
/* Fills `problem` after ERR_CLUSTER_QUOTA. */
void write_errors_explain_cluster_quota(const struct call *call, struct problem *problem);

#endif
