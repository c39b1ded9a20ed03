/* client_budgets.h - what calls hold, counted for each client in the server's budgets. */
#ifndef API_CLIENT_BUDGETS_H
#define API_CLIENT_BUDGETS_H

#include "call.h"

enum { GIVE_WAY_MS = 250 }; /* a shorter overdraft ends no call; and the node has ended watches */

void budgets_init(struct api *api);

/* Budgets and rate limits count for the verified identity, or until then for the address. */
void call_set_client(struct call *call);
/* Counts the amount for the call's client.  False: it is over its share and must be refused; the
 * amount is still counted, until it is released or the call ends. */
bool call_hold(struct call *call, enum api_budget which, uint64_t amount);
void call_release(struct call *call, enum api_budget which, uint64_t amount);
/* The same for call->op, while the node has it. */
bool call_hold_op(struct call *call);
void call_release_op(struct call *call);

/* Starts the worker's timer `give_way` if a budget is overdrawn. */
void budgets_check(struct worker *worker);
/* Records that a client was turned away at this budget. */
void budgets_record(enum api_budget which);

#endif
