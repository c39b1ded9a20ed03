/* client_check.c - decides when the API must look for clients that have hung up. */
#include <node/client_check.h>

#include <node/requests/writes/pending_writes.h>
#include <node/requests/writes/writes.h>
#include <node/shared/node_private.h>
#include <node/shared/peers.h>
#include <raft/raft.h>

void client_check_set(struct node *node, client_check_fn *check, void *arg)
{
    node->writes->client_check = (struct client_check){ .start = check, .arg = arg };
    node->awaits_client_check = false;
}

void writes_require_client_check(struct node *node)
{
    struct client_check *check = &node->writes->client_check;
    node->awaits_client_check = check->is_due = check->start != NULL;
}

void writes_check_clients(struct node *node)
{
    struct client_check *check = &node->writes->client_check;
    bool has_leader = node->role == RAFT_LEADER || peers_can_forward(node);
    if (!has_leader)
        writes_require_client_check(node);
    if (!check->is_due || check->n_unanswered > 0 || (!has_leader && node->now_ms < check->next_ms))
        return;
    check->is_due = !has_leader;
    check->next_ms = node->now_ms + node->config.heartbeat_ms;
    check->n_unanswered = check->start(check->arg);
}

void client_check_answer(struct node *node)
{
    struct client_check *check = &node->writes->client_check;
    if (check->start == NULL || --check->n_unanswered > 0)
        return;
    node->awaits_client_check = check->is_due;
    writes_expire_queued(node, 0);
    node_wake(node);
}
