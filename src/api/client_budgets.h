/* client_budgets.h - counts the memory, watches, reads and writes that each client's requests hold,
 * so that no client can use them up for the others.  budget.h has the rule for sharing. */
#ifndef API_CLIENT_BUDGETS_H
#define API_CLIENT_BUDGETS_H

#include "call.h"
#include "http_worker.h"

/* How long a shared budget may stay overdrawn before calls are ended to make room, and the pause
 * between two such rounds.  It is long enough for the node to end the watches that the previous
 * round cancelled. */
enum { EVICTION_DELAY_MS = 250 };

void budgets_init(struct api *api);

/* Decides which client the call counts against in budgets and rate limits: the identity once it is
 * verified, and until then the address.  Moves what the call already holds to that client. */
void call_set_client(struct call *call);
/* Adds `amount` to what the call's client holds of a budget.  Returns false if the client is over
 * its share, and the request must be refused.  Even then the amount stays counted, until
 * call_release or the end of the call. */
bool call_hold(struct call *call, enum api_budget which, uint64_t amount);
void call_release(struct call *call, enum api_budget which, uint64_t amount);
/* Counts call->op as one read, write or watch of the call's client, until call_release_op.  Returns
 * false if the client is over its share, and call->op must not be submitted. */
bool call_hold_op(struct call *call);
void call_release_op(struct call *call);

/* If the budget for memory or for watches is overdrawn, starts the worker's timer that ends calls
 * of the largest holder (evict_calls.c). */
void budgets_check(struct worker *worker);
/* Records for the log and the metrics that this budget has caused a request to be refused or
 * ended. */
void budgets_record(enum api_budget which);

#endif
