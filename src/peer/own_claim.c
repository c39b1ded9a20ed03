/* own_claim.c - decides whether this process must stop because another one runs on a copy of its
 * data directory, and thus as the same member.
 *
 * Each of the two processes sends the other a *claim*: a signed statement of its term, commit index
 * and start time.  Comparing the claims shows which one must stop (claim.h). */
#include <peer/own_claim.h>

#include <base/clock.h>
#include <base/log.h>
#include <base/random.h>

#include <inttypes.h>

void own_claim_init(struct own_claim *own)
{
    *own = (struct own_claim){ .started_ms = clock_wall_ms() };
    while (own->process == 0)
        random_bytes(&own->process, sizeof own->process);
}

static struct claim unsigned_claim(const struct own_claim *own, const struct standing *standing,
                                   uint64_t rival)
{
    return (struct claim){ .process = own->process,
                           .started_ms = own->started_ms,
                           .has_been_active = own->may_send && standing->has_had_leader,
                           .term = standing->term,
                           .commit = standing->commit,
                           .rival = rival };
}

bool own_claim_against(const struct own_claim *own, const struct network_events *node,
                       uint64_t rival, struct claim *out)
{
    struct standing standing;
    if (rival == 0 || !node->get_standing(node->arg, &standing))
        return false;
    *out = unsigned_claim(own, &standing, rival);
    claim_sign(out, standing.key);
    return true;
}

void own_claim_on_rival(struct own_claim *own, const struct network_events *node, raft_id peer,
                        const struct claim *claim)
{
    struct standing standing;
    if (claim->rival != own->process || !node->get_standing(node->arg, &standing) ||
        !claim_proves_copy(claim, standing.key, own->process))
        return;
    struct claim current = unsigned_claim(own, &standing, claim->process);
    if (claim_outranks(claim, &current)) {
        node->on_duplicate_wins(node->arg, peer);
        return;
    }
    if (own->rival != claim->process)
        log_warn("another process runs on a copy of this data directory, and is asked to stop",
                 "seen_by=%016" PRIx64, peer);
    own->rival = claim->process;
}
