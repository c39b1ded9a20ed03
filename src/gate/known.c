/* known.c - see known.h.  A forgotten sender is only counted by its address once more, so no lock
 * is needed. */
#include "known.h"

#include <holdfast/blob.h>
#include <holdfast/limits.h>

#include <stdatomic.h>
#include <stdlib.h>

enum { WAYS = 8, SETS = SENDERS_MAX / WAYS };
_Static_assert((int)SENDERS_MAX >= 4 * (int)TOKENS_MAX,
               "all tokens must fit, even if spread unevenly");

struct known {
    atomic_uint_fast64_t at[SETS][WAYS]; /* 0: free */
};

struct known *known_new(void)
{
    return memory_new(sizeof(struct known));
}

void known_free(struct known *known)
{
    free(known);
}

static unsigned find(const struct known *known, uint64_t sender, uint64_t wanted)
{
    unsigned way = 0;
    while (way < WAYS &&
           atomic_load_explicit(&known->at[sender % SETS][way], memory_order_relaxed) != wanted)
        way++;
    return way;
}

bool known_has(const struct known *known, uint64_t sender)
{
    return sender != 0 && find(known, sender, sender) < WAYS;
}

void known_set(struct known *known, uint64_t sender, bool is_known)
{
    unsigned way = find(known, sender, sender);
    if (sender == 0 || (way < WAYS) == is_known)
        return;
    if (is_known)
        way = find(known, sender, 0);
    if (way == WAYS)
        way = (unsigned)(sender / SETS % WAYS);
    atomic_store_explicit(&known->at[sender % SETS][way], is_known ? sender : 0,
                          memory_order_relaxed);
}
