/* space_quorum.c - computes how much disk space a majority of the voters has.  The result is the
 * largest N such that every voter of some majority has reported at least N bytes.  Raft finds the
 * commit index from the match indexes in the same way. */
#include <node/space/space_quorum.h>

#include <base/arithmetic.h>
#include <base/limits.h>

/* Returns the largest amount that at least `count` of the `n` values reach.  For example, two of
 * the values 10, 20 and 30 reach 20.  Returns 0 if there are fewer than `count` values, and
 * UINT64_MAX (no limit) if `count` is 0. */
static uint64_t reached_by(uint32_t count, const uint64_t *values, uint32_t n)
{
    if (count == 0)
        return UINT64_MAX;
    uint64_t best = 0;
    for (uint32_t candidate = 0; candidate < n; candidate++) {
        uint32_t reaching = 0;
        for (uint32_t i = 0; i < n; i++)
            if (values[i] >= values[candidate])
                reaching++;
        if (reaching >= count)
            best = max_u64(best, values[candidate]);
    }
    return best;
}

/* Combines the space reports of `n` followers into one.  Each field of the result is the largest
 * amount that at least `count` followers have. */
static struct space_report space_of(uint32_t count, const struct space_report *followers,
                                    uint32_t n)
{
    uint64_t charge_limits[MEMBERS_MAX], free_bytes[MEMBERS_MAX], entry_bytes[MEMBERS_MAX];
    for (uint32_t i = 0; i < n; i++) {
        charge_limits[i] = followers[i].charge_limit;
        free_bytes[i] = followers[i].free_bytes;
        entry_bytes[i] = followers[i].entry_bytes;
    }
    return (struct space_report){ .charge_limit = reached_by(count, charge_limits, n),
                                  .free_bytes = reached_by(count, free_bytes, n),
                                  .entry_bytes = reached_by(count, entry_bytes, n) };
}

struct space_quorum space_quorum_of(const struct space_report *leader,
                                    const struct space_report *followers, uint32_t n_followers,
                                    uint32_t voters)
{
    uint32_t majority = voters / 2 + 1;
    struct space_report partners = space_of(majority - 1, followers, n_followers);
    return (struct space_quorum){
        .is_known = 1 + n_followers >= majority,
        .with_leader = { .charge_limit = min_u64(leader->charge_limit, partners.charge_limit),
                         .free_bytes = min_u64(leader->free_bytes, partners.free_bytes),
                         .entry_bytes = min_u64(leader->entry_bytes, partners.entry_bytes) },
        .without_leader = space_of(majority, followers, n_followers),
    };
}
