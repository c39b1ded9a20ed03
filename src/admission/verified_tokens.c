/* verified_tokens.c - a fixed, set-associative table of the tokens that the cluster has
 * verified.  An evicted token is only limited by its address once more, so no lock is needed. */
#include "verified_tokens.h"

#include <holdfast/blob.h>
#include <holdfast/limits.h>

#include <stdatomic.h>
#include <stdlib.h>

enum { WAYS = 8, SETS = SENDERS_MAX / WAYS };
_Static_assert((int)SENDERS_MAX >= 4 * (int)TOKENS_MAX,
               "all tokens must fit, even if spread unevenly");

struct verified_tokens {
    atomic_uint_fast64_t at[SETS][WAYS]; /* 0: free */
};

struct verified_tokens *verified_tokens_new(void)
{
    return memory_new(sizeof(struct verified_tokens));
}

void verified_tokens_free(struct verified_tokens *verified)
{
    free(verified);
}

static unsigned find(const struct verified_tokens *verified, uint64_t client_key, uint64_t wanted)
{
    unsigned way = 0;
    while (way < WAYS && atomic_load_explicit(&verified->at[client_key % SETS][way],
                                              memory_order_relaxed) != wanted)
        way++;
    return way;
}

bool verified_tokens_contain(const struct verified_tokens *verified, uint64_t client_key)
{
    return client_key != 0 && find(verified, client_key, client_key) < WAYS;
}

void verified_tokens_set(struct verified_tokens *verified, uint64_t client_key, bool is_verified)
{
    unsigned way = find(verified, client_key, client_key);
    if (client_key == 0 || (way < WAYS) == is_verified)
        return;
    if (is_verified)
        way = find(verified, client_key, 0);
    if (way == WAYS)
        way = (unsigned)(client_key / SETS % WAYS);
    atomic_store_explicit(&verified->at[client_key % SETS][way], is_verified ? client_key : 0,
                          memory_order_relaxed);
}
