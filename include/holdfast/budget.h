/* budget.h - an amount of something that clients share, and that none can use up for the others.
 *
 * Up to the limit, any client gets what it asks for, so a single one can use everything.  Above
 * the limit, a client gets more only while it holds at most half as much as the largest holder.
 * The budget is then overdrawn, and its user makes the largest holder give way.  For example, with
 * a limit of 100 and a ceiling of 150:
 *
 *     A takes 100   granted
 *     A takes 1     refused
 *     B takes 30    granted; A must give up 30
 *     B takes 30    refused: 60 is more than half of A's 70
 *
 * A client is any number, such as admission_client_key.  Thread-safe. */
#ifndef HOLDFAST_BUDGET_H
#define HOLDFAST_BUDGET_H

#include <stdbool.h>
#include <stdint.h>

struct budget;

/* An overdraft goes up to `ceiling`. */
struct budget *budget_new(uint64_t limit, uint64_t ceiling);
void budget_free(struct budget *budget); /* NULL is fine */
uint64_t budget_limit(const struct budget *budget);

/* Whether the client may take this much more. */
bool budget_allows(struct budget *budget, uint64_t client, uint64_t amount);
/* Always counts it, whether it was allowed or not. */
void budget_add(struct budget *budget, uint64_t client, uint64_t amount);
void budget_remove(struct budget *budget, uint64_t client, uint64_t amount);

uint64_t budget_held(struct budget *budget, uint64_t client);
uint64_t budget_most_held(struct budget *budget); /* by one client */

struct budget_excess {
    uint64_t client, held; /* the largest holder */
    uint64_t amount;       /* above the limit */
};
/* True: a smaller holder has needed more than the limit, and the total is still above it. */
bool budget_is_overdrawn(struct budget *budget, struct budget_excess *out);

#endif
