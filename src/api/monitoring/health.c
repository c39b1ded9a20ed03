/* health.c - health probes: loop liveness, node readiness and cluster availability. */
#include "../handlers.h"

#include <stdio.h>

/* ---- /health: a real linearizable read, and this node's known faults */

/* A message, or NULL. */
static const char *local_fault_text(const struct node_status *status)
{
    if (status->stopping)
        return "this node is stopping";
    if (status->repairing)
        return "this node is repairing its damaged state";
    if (status->disk_stalled)
        return "the disk of this node has stalled";
    if (status->divergence != DIVERGENCE_NONE)
        return "this node's data differs from the other members'";
    if (status->at_quota)
        return "the data has used up its quota";
    if (status->no_space)
        return "the storage of this node is full";
    return NULL;
}

static const char *local_fault_code(const struct node_status *status)
{
    return status->stopping              ? "shutting_down"
           : status->repairing           ? "state_damaged"
           : status->disk_stalled        ? "disk_stalled"
           : status->divergence != DIVERGENCE_NONE ? "state_differs"
                                         : "no_space";
}

static void health_done(struct call *call)
{
    const struct node_status *status = &call->node;
    struct json out;
    const char *why = NULL;

    if (status->repairing) /* says more than the read's error */
        call->op.err = OK;
    if (call->op.err == ERR_TIMEOUT)
        why = "a linearizable read did not finish in time";
    else if (call->op.err != OK)
        why = err_text(call->op.err);
    if (why == NULL)
        why = local_fault_text(status);
    json_init_object(&out);
    json_bool(&out, "healthy", why == NULL);
    json_text(&out, "health", why == NULL ? "true" : "false"); /* for etcd's clients */
    json_text(&out, "state", info_state_name(status->role));
    if (why != NULL) {
        json_text(&out, "code",
                  call->op.err != OK ? err_name(call->op.err) : local_fault_code(status));
        json_text(&out, "why", why);
    }
    info_write_alarms(&out, call->worker->api, status);
    call_reply_object(call, why == NULL ? 200 : 503, &out);
}

void health_get(struct call *call)
{
    call_limit_timeout(call);
    call_submit(call, OP_BARRIER, health_done);
}

/* ---- /livez and /readyz: local checks only */

static void add_line(char *text, size_t size, bool good, const char *what)
{
    size_t used = strlen(text);
    snprintf(text + used, size - used, "[%c]%s\n", good ? '+' : '-', what);
}

/* With every line, or only with those that matter. */
static void reply_lines(struct call *call, bool good, const char *lines)
{
    if (!call->parameters.verbose && good)
        lines = "ok\n";
    call_reply(call, good ? 200 : 503, "text/plain; charset=utf-8", slice_text(lines));
}

static void livez_done(struct call *call)
{
    reply_lines(call, true, "[+]loop ok\n");
}

void health_livez(struct call *call)
{
    call_submit(call, OP_STATUS, livez_done); /* which the node's loop completes */
}

static void readyz_done(struct call *call)
{
    const struct node_status *status = &call->node;
    char lines[128] = "";

    bool leader = status->leader != 0, agreed = status->divergence == DIVERGENCE_NONE;
    add_line(lines, sizeof lines, leader, leader ? "leader ok" : "leader unknown");
    add_line(lines, sizeof lines, !status->disk_stalled,
             status->disk_stalled ? "disk stalled" : "disk ok");
    add_line(lines, sizeof lines, !status->stopping,
             status->stopping ? "node stopping" : "node ok");
    bool current = agreed && !status->catching_up;
    add_line(lines, sizeof lines, current,
             current ? "state ok" : agreed ? "state catching up" : "state differs");
    reply_lines(call, leader && !status->disk_stalled && !status->stopping && current, lines);
}

void health_readyz(struct call *call)
{
    call_submit(call, OP_STATUS, readyz_done);
}

/* ---- /leader: for load balancers, which look at the status alone */

static void leader_done(struct call *call)
{
    bool leads = call->node.role == RAFT_LEADER;
    struct json out;

    json_init_object(&out);
    json_bool(&out, "is_leader", leads);
    info_member_id(&out, "leader", call->node.leader);
    call_reply_object(call, leads ? 200 : 503, &out);
}

void health_leader(struct call *call)
{
    call_submit(call, OP_STATUS, leader_done);
}
