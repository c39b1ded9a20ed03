/* lease_expiry.c - the leader proposes the revocation of expired leases. */
#include "requests.h"

enum {
    EXPIRED_PER_ITERATION = 256,
    CHECKED_PER_ITERATION = 4096,
};

static void propose_expiry(struct node *node, struct lease *lease, uint64_t now_ms)
{
    struct op *op = memory_new(sizeof *op);
    struct blob *plain = command_encode_expiry(&lease->info);
    *op = (struct op) { .type = OP_WRITE,
                        .deadline_ms = now_ms + node_retry_ms(node),
                        .write.local_only = true,
                        .write.only_term = node->term,
                        .write.command = command_encode_as_user(0, 0, blob_slice(plain)),
                        .done = internal_write_done };
    blob_unref(plain);
    node->stats.leases_expired += lease->ending != node->term;
    lease->ending = node->term;
    statemachine_lease_due(node->sm, lease, now_ms + node_retry_ms(node));
    writes_submit(node, op);
}

void leases_run(struct node *node, uint64_t now_ms)
{
    struct lease *lease = statemachine_first_due(node->sm);
    if (node->role != RAFT_LEADER || node->stopping)
        return;
    leases_on_leadership(node, now_ms);
    for (int checked = 0, expired = 0; lease != NULL && lease->due_ms <= now_ms;
         lease = statemachine_first_due(node->sm)) {
        uint64_t due = leases_due_ms(node, lease, now_ms);
        if (checked++ == CHECKED_PER_ITERATION || expired == EXPIRED_PER_ITERATION) {
            node_wake(node);
            return;
        }
        lease->term = node->term;
        if (due > now_ms) {
            statemachine_lease_due(node->sm, lease, due);
        } else {
            propose_expiry(node, lease, now_ms);
            expired++;
        }
    }
}

uint64_t leases_deadline(const struct node *node)
{
    const struct lease *first = statemachine_first_due(node->sm);
    return first != NULL && node->role == RAFT_LEADER && !node->stopping ? first->due_ms
                                                                         : UINT64_MAX;
}
