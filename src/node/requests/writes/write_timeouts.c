/* write_timeouts.c - fails the writes whose deadline has passed, with the outcome that is certain.
 * */
#include <base/err.h>
#include <node/fair_queue.h>
#include <node/health/serving.h>
#include <node/op.h>
#include <node/op_list.h>
#include <node/requests/writes/forwarding.h>
#include <node/requests/writes/pending_writes.h>
#include <node/requests/writes/writes.h>
#include <node/shared/modes.h>
#include <node/shared/node_private.h>
#include <statemachine/statemachine.h>
#include <wire/command/command_result.h>
#include <wire/log_record.h>

/* Fails the writes in `list` whose deadline has passed, and reports `outcome` to their clients.
 * `outcome` must be OUTCOME_UNKNOWN if the writes were already proposed or forwarded, and
 * OUTCOME_NOT_APPLIED otherwise.  With OUTCOME_NOT_APPLIED, cancelled writes fail too, even before
 * their deadline. */
static void expire(struct node *node, struct op_list *list, uint64_t now_ms, enum outcome outcome)
{
    struct op_list over;
    enum err err = ERR_TIMEOUT;
    if (node->modes.stopping)
        err = ERR_SHUTTING_DOWN;
    else if (outcome == OUTCOME_NOT_APPLIED && node->leader == 0)
        err = ERR_NO_LEADER;
    else if (outcome == OUTCOME_NOT_APPLIED && list != &node->writes->queues[NO_SPACE])
        /* The write timed out in a queue, before it was proposed or forwarded, so the node is
         * overloaded.  A wait for disk space (NO_SPACE) is no sign of overload, and keeps
         * ERR_TIMEOUT. */
        err = ERR_OVERLOADED;
    op_list_expire(list, now_ms, outcome == OUTCOME_NOT_APPLIED, &over);
    for (struct op *op; (op = op_list_pop(&over)) != NULL;)
        pending_write_done(node, op, err, outcome);
}

/* One entry can take so long to apply that the node counts as lagging.  But the entry may
 * be the very write that a client waits for, and no other node can give the client its result. */
static bool is_applying_committed_entries(const struct node *node)
{
    return statemachine_applied(node->sm) < node->commit && modes_can_apply(node) &&
           !node_is_out_of_space(node) && !node->modes.disk_stalled;
}

/* Only the log shows what has become of a write from an earlier term.  If this node cannot apply
 * the log, the client had better go to another node than wait for its deadline. */
static void abandon_earlier_terms(struct node *node, enum err err)
{
    struct op_list *proposed = &node->writes->proposed, *forwarded = &node->writes->forwarded;
    while (!TAILQ_EMPTY(proposed) && TAILQ_FIRST(proposed)->write.proposed.term < node->term)
        pending_write_done(node, op_list_pop(proposed), err, OUTCOME_UNKNOWN);
    while (!TAILQ_EMPTY(forwarded) && TAILQ_FIRST(forwarded)->write.forwarded.term < node->term)
        pending_write_done(node, op_list_pop(forwarded), err, OUTCOME_UNKNOWN);
}

void writes_expire_queued(struct node *node, uint64_t now_ms)
{
    struct writes *w = node->writes;
    for (int i = 0; i < QUEUES; i++)
        expire(node, &w->queues[i], now_ms, OUTCOME_NOT_APPLIED);
    for (int i = 0; i < NOT_EXPENSIVE; i++) {
        struct op_list over;
        fair_queue_expire(&w->expensive[i].queue, now_ms, &over);
        expire(node, &over, UINT64_MAX, OUTCOME_NOT_APPLIED);
    }
}

void writes_expire(struct node *node, uint64_t now_ms)
{
    struct writes *w = node->writes;
    enum err refusal = serving_refusal(node, GATE_WAIT);
    if (refusal != OK && !is_applying_committed_entries(node))
        abandon_earlier_terms(node, refusal);
    writes_expire_queued(node, now_ms);
    expire(node, &w->proposed, now_ms, OUTCOME_UNKNOWN);
    expire(node, &w->forwarded, now_ms, OUTCOME_UNKNOWN);
    forwarding_repeat_keepalives(node, now_ms);
}
