/* client_rates.h - decides which limits on requests and bytes per second apply to a client, and
 * enforces them.  Each client has its own limits, from its roles or else from --identity-rate and
 * --identity-bytes.  All clients share --request-rate and --request-bytes.
 *
 * `client_key` is from admission_client_key.  A limit of 0 means unlimited.  All functions are
 * thread-safe, except client_rates_new and client_rates_free. */
#ifndef ADMISSION_CLIENT_RATES_H
#define ADMISSION_CLIENT_RATES_H

#include <auth/auth.h>
#include <base/budget.h>
#include <base/overload.h>

#include <stddef.h>
#include <stdint.h>

struct client_rates;

struct client_rates *client_rates_new(void);
void client_rates_free(struct client_rates *rates);

/* `shared` is for all clients together, and `each` for a client whose roles set no such limit. */
void client_rates_set_flags(struct client_rates *rates, const uint64_t shared[AUTH_RATES],
                            const uint64_t each[AUTH_RATES]);

/* Adds or updates a *known* client, which has an identity in the cluster, and copies what it needs.
 * A user with a password and a certificate is two clients with the same `identity_key`, under which
 * their usage is counted.  The usage is kept unless the limit has changed. */
void client_rates_set_known(struct client_rates *rates, uint64_t client_key, uint64_t identity_key,
                            const struct auth_limits *identity);
void client_rates_forget(struct client_rates *rates, uint64_t client_key);
void client_rates_forget_all(struct client_rates *rates);
/* Returns the teams of the known clients, for the budgets that they share. */
struct budget_teams client_rates_teams(struct client_rates *rates);

/* Applies the limits to a new request of `bytes` bytes.  Returns 0 and counts the request if it is
 * admitted.  Otherwise counts nothing, returns the milliseconds to wait, and names the limit in
 * *met: the client's own if it has exceeded a shared one too. */
uint64_t client_rates_admit(struct client_rates *rates, uint64_t client_key, uint64_t bytes,
                            uint64_t now_ms, struct limit_name *met);
/* So that a client at its limit keeps and frees its locks, it has two spare allowances: one for
 * renewals, and one for releases, a waiter's polls and checks of a lock's key.  Each is the limit
 * on requests again, if there is one, and at least 100 per second. */
enum spare { SPARE_RENEWAL, SPARE_OTHER };
/* Returns true if a small request that client_rates_admit has refused is admitted after all. */
bool client_rates_admit_spare(struct client_rates *rates, uint64_t client_key, enum spare spare,
                              uint64_t bytes, uint64_t now_ms);
/* Counts more bytes for an admitted request, such as its response, or the stored values that it
 * copies.  The client's later requests may have to wait as a result. */
void client_rates_charge(struct client_rates *rates, uint64_t client_key, uint64_t bytes,
                         uint64_t now_ms);
/* Counts a request against the own limits of `client_key`, after it was admitted for its address
 * because its token was not yet known to be valid. */
void client_rates_charge_late(struct client_rates *rates, uint64_t client_key, uint64_t bytes,
                              uint64_t now_ms);
/* Checks the limits on bytes again for an admitted request, and returns as client_rates_admit does.
 * The request does not wait for the `counted_bytes` that it was admitted with. */
uint64_t client_rates_recheck_bytes(struct client_rates *rates, uint64_t client_key,
                                    uint64_t counted_bytes, uint64_t now_ms,
                                    struct limit_name *met);
bool client_rates_limit_bytes(struct client_rates *rates, uint64_t client_key);

#endif
