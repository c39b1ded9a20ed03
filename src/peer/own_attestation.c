/* own_attestation.c - decides whether this process must stop because another one runs on a copy of
 * its data directory, and thus as the same member. */
#include <peer/own_attestation.h>

#include <base/log.h>
#include <base/os/clock.h>
#include <base/os/random.h>

#include <inttypes.h>

void own_attestation_init(struct own_attestation *own)
{
    *own = (struct own_attestation){ .started_ms = clock_wall_ms() };
    while (own->process == 0)
        random_bytes(&own->process, sizeof own->process);
}

static struct attestation unsigned_attestation(const struct own_attestation *own,
                                               const struct standing *standing, uint64_t rival)
{
    return (struct attestation){ .process = own->process,
                                 .started_ms = own->started_ms,
                                 .has_been_active = own->may_send && standing->has_had_leader,
                                 .term = standing->term,
                                 .commit = standing->commit,
                                 .rival = rival };
}

bool own_attestation_against(const struct own_attestation *own, const struct network_events *node,
                             uint64_t rival, struct attestation *out)
{
    struct standing standing;
    if (rival == 0 || !node->get_standing(node->arg, &standing))
        return false;
    *out = unsigned_attestation(own, &standing, rival);
    attestation_sign(out, standing.key);
    return true;
}

void own_attestation_on_rival(struct own_attestation *own, const struct network_events *node,
                              raft_id peer, const struct attestation *attestation)
{
    struct standing standing;
    if (attestation->rival != own->process || !node->get_standing(node->arg, &standing) ||
        !attestation_proves_copy(attestation, standing.key, own->process))
        return;
    struct attestation current = unsigned_attestation(own, &standing, attestation->process);
    if (attestation_outranks(attestation, &current)) {
        node->on_duplicate_wins(node->arg, peer);
        return;
    }
    if (own->rival != attestation->process)
        log_warn("another process runs on a copy of this data directory, and is asked to stop",
                 "seen_by=%016" PRIx64, peer);
    own->rival = attestation->process;
}
