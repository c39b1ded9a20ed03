/* lease_expiry.c - the leader proposes the revocation of expired leases. */
#include "requests.h"

#include "../membership/configs.h"

enum {
    WORK_CHECK = 8,
    WORK_EXPIRY = 128,
    LONG_ENTRY_MS = 100,
    GRACE_MAX_MS = 1000,
};

struct expiry {
    raft_index entry;   /* the one that is being applied in parts, */
    uint64_t since_ms;  /* since then */
    uint64_t resume_ms; /* no lease expires before this */
};

void lease_expiry_start(struct node *node)
{
    node->expiry = memory_new(sizeof *node->expiry);
}

/* No keepalives are answered while a long entry is applied, and clients wait for each answer.  That
 * delay must not expire their leases. */
static bool is_suspended(struct node *node, uint64_t now_ms)
{
    struct expiry *expiry = node->expiry;
    raft_index entry = statemachine_applied(node->sm) + 1;
    if (expiry->entry != 0 && now_ms - expiry->since_ms >= LONG_ENTRY_MS)
        expiry->resume_ms = now_ms + min_u64(now_ms - expiry->since_ms, GRACE_MAX_MS);
    if (expiry->entry != entry)
        expiry->since_ms = now_ms;
    expiry->entry = statemachine_is_applying(node->sm) ? entry : 0;
    return now_ms < expiry->resume_ms;
}

static void propose_expiry(struct node *node, struct lease *lease, uint64_t now_ms)
{
    struct lease_info info = lease->info;
    /* The version of the log's end, which admits touches; the applied one may be older. */
    info.granted = lease_grant_index(lease, configs_current(node)->members.version);
    node->stats.leases_expired += lease->ending != node->term;
    lease->ending = node->term;
    statemachine_lease_due(node->sm, lease, node->term, now_ms + node_retry_ms(node));
    writes_submit_own(node, command_encode_expiry(&info), now_ms + node_retry_ms(node), NULL, NULL);
}

static uint64_t visit_ms(const struct node *node, const struct lease *lease)
{
    return lease->term == node->term ? lease->due_ms : 0;
}

void leases_run(struct node *node)
{
    uint64_t now_ms = node->now_ms;
    struct lease *lease = statemachine_first_due(node->sm);
    bool suspended = is_suspended(node, now_ms);
    if (node->role != RAFT_LEADER || node->stopping || statemachine_is_importing(node->sm) ||
        !lease_clock_run(node) || suspended)
        return;
    for (; lease != NULL && visit_ms(node, lease) <= now_ms;
         lease = statemachine_first_due(node->sm)) {
        uint64_t due = leases_due_ms(node, lease, now_ms);
        if (!node_spend(node, due > now_ms ? WORK_CHECK : WORK_EXPIRY))
            return;
        if (due > now_ms)
            statemachine_lease_due(node->sm, lease, node->term, due);
        else
            propose_expiry(node, lease, now_ms);
    }
}

uint64_t leases_deadline(const struct node *node)
{
    const struct lease *first = statemachine_first_due(node->sm);
    if (first == NULL || node->role != RAFT_LEADER || node->stopping ||
        statemachine_applied_term(node->sm) != node->term || statemachine_is_importing(node->sm))
        return UINT64_MAX;
    return min_u64(max_u64(visit_ms(node, first), node->expiry->resume_ms),
                   lease_clock_deadline(node));
}
