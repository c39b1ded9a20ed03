/* writes.c - passes the node's events to the parts that serve writes.
 *
 * On the leader, a write passes through these steps:
 *
 *   1. write_admission.c decodes the command, and checks that a majority has disk space for it.
 *   2. The write waits for the next batch.  An expensive write waits in a queue of its own
 *      (expensive_writes.c).
 *   3. proposals.c passes the batch to the Raft core, and notes each write's index and term.
 *   4. The write completes when that entry is applied.
 *
 * A follower forwards the write for one term, and the leader proposes it in that term or never.
 * The write completes when the leader's reply arrives, or when the follower applies an entry that
 * names the write as its `origin` (forwarding.c).
 *
 * If the leader fails, the log decides.  Terms never decrease along the log.  So once a node has
 * applied an entry of a later term without having seen the write's entry, that write will never be
 * applied, and the node sends it again.  Before that, a timeout must report an unknown outcome, not
 * a failure (pitfall B48 in tests/raft/pitfalls.md). */
#include <node/requests/writes/writes.h>

#include <node/fair_queue.h>
#include <node/op_list.h>
#include <node/requests/writes/expensive_writes.h>
#include <node/requests/writes/forwarding.h>
#include <node/requests/writes/pending_writes.h>
#include <node/requests/writes/proposals.h>
#include <node/requests/writes/write_admission.h>
#include <statemachine/statemachine.h>

void writes_run(struct node *node)
{
    struct writes *w = node->writes;
    w->waits_for_more = w->waits_for_group = false;
    writes_check_clients(node);
    if (node->awaits_client_check)
        return;
    if (node->role == RAFT_LEADER) {
        write_admission_run(node);
        proposals_run(node);
    } else {
        forwarding_run(node);
    }
}

void writes_applied(struct node *node, const struct record *record,
                    const struct command_result *result)
{
    struct writes *w = node->writes;
    proposals_resolve(node, (struct raft_position){ record->index, record->term }, result);
    forwarding_complete(node, record, result);
    forwarding_resolve(node, record->term);
    if (!TAILQ_EMPTY(&w->queues[OVERDUE]))
        node_wake(node);
    /* Keep this after proposals_resolve, so that the time includes formatting the response. */
    expensive_writes_applied(node, record->index);
}

void writes_on_snapshot(struct node *node)
{
    const struct raft_position last = { statemachine_applied(node->sm),
                                        statemachine_applied_term(node->sm) };
    node->writes->last_request_before_snapshot = node->next_request;
    proposals_resolve(node, last, NULL);
    forwarding_resolve(node, last.term);
}

static void drop_outdated(struct node *node, struct op_list *queue)
{
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, queue, link, next) {
        if (!pending_write_is_outdated(node, op))
            continue;
        TAILQ_REMOVE(queue, op, link);
        pending_write_done(node, op, ERR_NO_LEADER, OUTCOME_NOT_APPLIED);
    }
}

void writes_new_leader(struct node *node)
{
    writes_require_client_check(node);
    for (int i = 0; i < NOT_EXPENSIVE; i++) {
        node->writes->expensive[i].index = 0;
        for (struct op *op; (op = fair_queue_pop(&node->writes->expensive[i].queue)) != NULL;)
            pending_write_defer(node, op);
    }
    for (int i = 0; i < QUEUES; i++)
        drop_outdated(node, &node->writes->queues[i]);
    forwarding_resend_keepalives(node);
}
