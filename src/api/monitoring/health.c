/* health.c - health probes: loop liveness, node readiness and cluster availability. */
#include "../handlers.h"

/* As in etcd, an unknown name is no error: a probe may be written for another version. */
static bool is_excluded(const struct call *call, const char *name)
{
    return http_request_query_has(call->http, "exclude", name);
}

/* ---- /health: a real linearizable read, and this node's known faults */

struct fault {
    const char *code, *why; /* NULL: none */
};

/* `exclude` takes the names of etcd's alarms. */
static struct fault find_fault(const struct call *call)
{
    const struct node_status *status = &call->node;
    bool checks_data = !is_excluded(call, "CORRUPT"), checks_space = !is_excluded(call, "NOSPACE");
    bool repairing = status->repairing && checks_data;
    enum err err = repairing ? OK : call->op.err; /* the repair explains the read's error */
    if (status->unknown_entry != 0)
        return (struct fault){ "unknown_entry",
                               "this node needs the version that the leader runs" };
    if (err == ERR_TIMEOUT)
        return (struct fault){ err_name(err), "a linearizable read did not finish in time" };
    if (err != OK)
        return (struct fault){ err_name(err), err_text(err) };
    if (status->stopping)
        return (struct fault){ "shutting_down", "this node is stopping" };
    if (repairing)
        return (struct fault){ "state_damaged", "this node is repairing its damaged state" };
    if (status->disk_stalled)
        return (struct fault){ "disk_stalled", "the disk of this node has stalled" };
    if (status->blocked)
        return (struct fault){ "link_blocked",
                               "the leader's heartbeats arrive, but not its entries" };
    if (status->divergence != DIVERGENCE_NONE && checks_data)
        return (struct fault){ "state_differs",
                               "this node's data differs from the other members'" };
    if (status->at_quota && checks_space)
        return (struct fault){ "no_space", "the data has used up its quota" };
    if (status->no_space && checks_space)
        return (struct fault){ "no_space", "the storage of this node is full" };
    return (struct fault){ 0 };
}

static void health_done(struct call *call)
{
    if (call->node.witness && call->node.leader == 0 && !call->parameters.serializable)
        call->op.err = ERR_NO_LEADER;
    struct fault fault = find_fault(call);
    const char *why = fault.why;
    struct json out;
    json_init_object(&out);
    json_bool(&out, "healthy", why == NULL);
    json_text(&out, "health", why == NULL ? "true" : "false"); /* for etcd's clients */
    if (why != NULL) {
        json_text(&out, "code", fault.code);
        json_text(&out, "why", why);
    }
    if (!call->is_anonymous) {
        json_text(&out, "state", info_state_name(call->node.role));
        info_write_alarms(&out, call->worker->api, &call->node);
    }
    call_reply_object(call, why == NULL ? 200 : 503, &out);
}

void health_get(struct call *call)
{
    if (call->is_anonymous)
        call->op.need.identity = false;
    call_limit_timeout(call);
    bool is_local = call->parameters.serializable || call->worker->api->identity.witness;
    call_submit(call, is_local ? OP_STATUS : OP_BARRIER, health_done);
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

/* `exclude` takes the names of etcd's checks, and skips our equivalent checks. */
static void readyz_done(struct call *call)
{
    const struct node_status *status = &call->node;
    bool reads = !is_excluded(call, "serializable_read");
    bool differs = status->divergence != DIVERGENCE_NONE && !is_excluded(call, "data_corruption");
    bool catching_up = (status->catching_up || status->bypassed) && reads;
    bool stalled = status->disk_stalled && reads;
    bool needs_leader = !is_excluded(call, "linearizable_read"), has_leader = status->leader != 0;
    char lines[160] = "";

    if (needs_leader)
        add_line(lines, sizeof lines, has_leader, has_leader ? "leader ok" : "leader unknown");
    if (needs_leader && status->blocked)
        add_line(lines, sizeof lines, false, "link blocked");
    if (reads)
        add_line(lines, sizeof lines, !stalled, stalled ? "disk stalled" : "disk ok");
    add_line(lines, sizeof lines, !status->stopping,
             status->stopping ? "node stopping" : "node ok");
    add_line(lines, sizeof lines, !differs && !catching_up,
             differs       ? "state differs"
             : catching_up ? "state catching up"
                           : "state ok");
    if (status->witness)
        add_line(lines, sizeof lines, false, "witness without data");
    reply_lines(call, strstr(lines, "[-]") == NULL, lines);
}

void health_readyz(struct call *call)
{
    call_submit(call, OP_STATUS, readyz_done);
}

/* ---- /livez/CHECK and /readyz/CHECK: one of etcd's checks */

enum check { LIVE, LOCAL_READ, READ, DATA, VOTER, CHECKS };
static const char *const check_paths[CHECKS] = { "/livez/serializable_read",
                                                 "/readyz/serializable_read",
                                                 "/readyz/linearizable_read",
                                                 "/readyz/data_corruption", "/readyz/non_learner" };

static enum check check_of(const struct call *call)
{
    enum check check = 0;
    while (check < CHECKS &&
           !slice_equal(http_request_path(call->http), slice_text(check_paths[check])))
        check++;
    return check;
}

/* NULL: it passes.  LIVE always does, since a restart would not end a catch-up. */
static const char *why_failed(const struct call *call, enum check check)
{
    const struct node_status *node = &call->node;
    if (check == LOCAL_READ && node->witness)
        return err_text(ERR_WITNESS);
    if (check == LOCAL_READ && (node->catching_up || node->bypassed))
        return "this node is catching up";
    if (check == LOCAL_READ && node->disk_stalled)
        return "the disk of this node has stalled";
    if (check == READ && call->op.err != OK)
        return err_text(call->op.err);
    if (check == DATA && (node->divergence != DIVERGENCE_NONE || node->repairing))
        return "alarm activated: CORRUPT";
    return check == VOTER && node->learner ? "this node is a learner" : NULL;
}

static void check_done(struct call *call)
{
    const char *name = strrchr(check_paths[check_of(call)], '/') + 1;
    const char *why = why_failed(call, check_of(call));
    char line[256];
    if (why == NULL)
        snprintf(line, sizeof line, "[+]%s ok\n", name);
    else
        snprintf(line, sizeof line, "[-]%s failed: %s\n", name, why);
    reply_lines(call, why == NULL, line);
}

void health_check(struct call *call)
{
    if (check_of(call) == CHECKS) {
        call_reject(call, ERR_NO_ROUTE,
                    "/livez has serializable_read; /readyz also has linearizable_read, "
                    "data_corruption and non_learner",
                    "there is no check %s", problem_quote(call_path_rest(call)).text);
        return;
    }
    call_limit_timeout(call);
    call_submit(call, check_of(call) == READ ? OP_BARRIER : OP_STATUS, check_done);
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
