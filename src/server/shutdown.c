/* shutdown.c - a leader first hands its leadership to another member.  The node then refuses new
 * requests, and a timer ends the event loop once the pending requests have been answered. */
#include <server/shutdown.h>

#include <api/api.h>
#include <auth/auth.h>
#include <base/blob.h>
#include <base/limits.h>
#include <base/os/clock.h>
#include <node/node.h>
#include <node/op.h>
#include <raft/raft.h>
#include <server/directory/damage.h>
#include <server/loop.h>
#include <server/process.h>
#include <server/supervisor.h>
#include <wire/member_change.h>

#include <event2/event.h>
#include <stdlib.h>
#include <sys/param.h>

enum {
    STOP_POLL_MS = 10,
    /* A shutdown ends once this many checks in a row have found the node idle.  One check is not
     * enough, because the last responses may still be on their way to the clients. */
    IDLE_CHECKS = 3,
    /* A shutdown may take this much longer than --stop-timeout, to send the last responses. */
    STOP_GRACE_MS = 500,
};

struct shutdown {
    /* The time at which the shutdown ends even if requests are still pending. */
    uint64_t deadline_ms;
    struct event *timer;  /* Polls whether the node and the API have finished their work. */
    unsigned idle_checks; /* The consecutive polls at which both had finished. */
    struct op handover;   /* The request with which a leader transfers its leadership. */
    /* The time until which the shutdown waits for that transfer, or 0 if it is not waiting. */
    uint64_t handover_deadline_ms;
};

/* Makes the node refuse new requests, and gives pending requests time to finish.  The last
 * STOP_GRACE_MS before the shutdown's deadline are reserved for sending the responses. */
static void stop_serving(struct process *process)
{
    struct shutdown *stop = process->shutdown;
    uint64_t now_ms = clock_monotonic_ms();
    uint64_t until_ms = stop->deadline_ms - STOP_GRACE_MS;
    stop->handover_deadline_ms = 0;
    api_stop(process->api);
    node_stop(process->node, until_ms > now_ms ? (uint32_t)(until_ms - now_ms) : 0);
}

/* Called when the leadership transfer has succeeded or failed.  Moves the transfer's deadline to
 * now, so that the next call of on_stop_timer continues the shutdown. */
static void on_handed_over(struct op *op)
{
    struct shutdown *stop = op->user;
    op_clear(op);
    if (stop->handover_deadline_ms != 0)
        stop->handover_deadline_ms = clock_monotonic_ms();
}

/* Starts a leadership transfer, as the first step of a leader's shutdown.  The node keeps serving
 * during the transfer, so that a new leader already exists when this node begins to reject clients.
 * After at most one election timeout, the node stops serving even if the transfer has not
 * finished. */
static void hand_over(struct process *process, uint64_t timeout_ms)
{
    static const struct member_change to_any = { .type = MEMBER_TRANSFER_LEADER };
    struct shutdown *stop = process->shutdown;
    /* Leave at least half of the shutdown's time for finishing the pending requests. */
    uint64_t transfer_ms = MIN(timeout_ms / 2, process->options.election.max_ms);
    stop->handover_deadline_ms = clock_monotonic_ms() + transfer_ms;
    stop->handover = (struct op){ .type = OP_CHANGE,
                                  .deadline_ms = stop->handover_deadline_ms,
                                  .credential.kind = CREDENTIAL_NODE,
                                  .change.request = &to_any,
                                  .done = on_handed_over,
                                  .user = stop };
    node_submit(process->node, &stop->handover);
}

static void on_stop_timer(int, short, void *arg)
{
    struct process *process = arg;
    struct shutdown *stop = process->shutdown;
    if (stop->handover_deadline_ms != 0 && clock_monotonic_ms() >= stop->handover_deadline_ms)
        stop_serving(process);
    bool idle = node_stopped(process->node) && api_idle(process->api);
    stop->idle_checks = idle ? stop->idle_checks + 1 : 0;
    if (stop->idle_checks == IDLE_CHECKS || clock_monotonic_ms() >= stop->deadline_ms)
        event_base_loopbreak(process->loop.base);
    else
        loop_event_add_ms(stop->timer, STOP_POLL_MS);
}

static bool has_possible_successor(const struct process *process)
{
    struct node_member members[MEMBERS_MAX];
    uint32_t n = node_members(process->node, members);
    for (uint32_t i = 0; i < n; i++)
        if (members[i].voter && !members[i].witness && members[i].id != process->config.identity.id)
            return true;
    return false;
}

void shutdown_begin(struct process *process, uint64_t timeout_ms)
{
    struct node_status status;
    struct shutdown *stop = process->shutdown = memory_new(sizeof *stop);
    stop->timer =
        loop_event_new(&process->loop, -1, 0, LOOP_PRIORITY_PEERS, on_stop_timer, process);
    stop->deadline_ms = clock_monotonic_ms() + timeout_ms + STOP_GRACE_MS;
    server_forbid_restart();
    if (process->after_stop == AFTER_STOP_EXIT)
        systemd_stopping(timeout_ms + STOP_GRACE_MS);
    node_status(process->node, &status);
    if (status.role == RAFT_LEADER && has_possible_successor(process))
        hand_over(process, timeout_ms);
    else
        stop_serving(process);
    loop_event_add_ms(stop->timer, STOP_POLL_MS);
}

void shutdown_free(struct shutdown *stop)
{
    if (stop != NULL)
        event_free(stop->timer);
    free(stop);
}
