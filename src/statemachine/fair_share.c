/* fair_share.c - counts each identity's use of a shared table, in a red-black tree by owner. */
#include "fair_share.h"

#include <holdfast/blob.h>

#include <stdlib.h>

struct share {
    RB_ENTRY(share) link;
    uint64_t owner, amount;
};

static int compare_owners(const struct share *a, const struct share *b)
{
    return (a->owner > b->owner) - (a->owner < b->owner);
}

RB_GENERATE_INTERNAL(shares, share, link, compare_owners, static __attribute__((unused)))

void shares_add(struct shares *shares, uint64_t owner, int64_t amount)
{
    if (owner == 0)
        return;
    struct share *share = RB_FIND(shares, shares, &(struct share){ .owner = owner });
    if (share == NULL) {
        share = memory_new(sizeof *share);
        share->owner = owner;
        RB_INSERT(shares, shares, share);
    }
    share->amount += (uint64_t)amount;
    if (share->amount == 0)
        free(RB_REMOVE(shares, shares, share));
}

uint64_t shares_get(struct shares *shares, uint64_t owner)
{
    const struct share *share = RB_FIND(shares, shares, &(struct share){ .owner = owner });
    return share != NULL ? share->amount : 0;
}
