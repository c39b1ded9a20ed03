/* health.c - the health probes for load balancers and orchestrators:
 *
 *     /livez     the node's event loop responds
 *     /readyz    this node can serve clients, judged without contacting other nodes
 *     /health    a linearizable read succeeds, and the node has space for writes
 *     /leader    this node is the leader
 *
 * /readyz and /health both report the node's obstacles (obstacle.h).  They differ in their format,
 * and in which obstacles they ignore. */
#include <api/call.h>
#include <api/monitoring/handlers.h>
#include <api/monitoring/node_info.h>
#include <api/problem.h>
#include <api/respond.h>
#include <base/encoding/json.h>
#include <base/err.h>
#include <base/slice.h>
#include <http/http.h>
#include <node/node.h>
#include <node/obstacle.h>
#include <node/op.h>
#include <raft/raft.h>

#include <stdio.h>
#include <string.h>

/* Returns true if the URL's query has `exclude=<name>`.  `name` is the name of a health check or of
 * an alarm, and may be NULL.  As in etcd, excluding an unknown name is not an error, because the
 * client may have been written for another version. */
static bool is_excluded(const struct call *call, const char *name)
{
    return name != NULL && http_request_query_has(call->http, "exclude", name);
}

/* ---- /health, which performs a linearizable read and reports this node's known faults */

struct fault {
    /* The fault's stable name and its explanation.  Both are NULL if the node is healthy. */
    const char *code, *why;
};

static bool fails_health(const struct call *call, const struct obstacle *obstacle)
{
    /* A node that is configured never to serve clients, such as a witness, is not faulty. */
    if (obstacle->is_permanent)
        return false;
    if (is_excluded(call, obstacle->etcd_alarm))
        return false;
    /* Operators restart a node when /health?serializable fails.  A restart does not help a node
     * that is only waiting for other members, so let such a node pass. */
    return !(obstacle->is_waiting && call->parameters.serializable);
}

/* Returns why the node is unhealthy, or a zeroed struct if it is healthy.  If there are several
 * reasons, returns the first of these:
 *   1. A problem in the node's status, such as a missing leader.
 *   2. The error of the health check's test read, `call->op.err`, which is often a symptom of 1.
 *   3. A lack of space for new data, although the node still serves reads. */
static struct fault find_fault(const struct call *call)
{
    const struct node_status *status = &call->node_status;
    enum err err = call->op.err;
    for (uint32_t i = 0; i < status->obstacles.n; i++)
        if (fails_health(call, status->obstacles.at[i]))
            return (struct fault){ status->obstacles.at[i]->code, status->obstacles.at[i]->why };
    if (err == ERR_TIMEOUT)
        return (struct fault){ err_name(err), "a linearizable read did not finish in time" };
    if (err != OK)
        return (struct fault){ err_name(err), err_text(err) };
    if (status->no_space && !is_excluded(call, "NOSPACE"))
        return (struct fault){ "no_space", status->at_quota ? "the data has used up its quota"
                                                            : "the storage of this node is full" };
    return (struct fault){ 0 };
}

static void health_done(struct call *call)
{
    struct fault fault = find_fault(call);
    const char *why = fault.why;
    struct json out;
    json_init_object(&out);
    json_bool(&out, "healthy", why == NULL);
    /* etcd's clients read the field "health", and expect a string instead of a boolean. */
    json_text(&out, "health", why == NULL ? "true" : "false");
    if (why != NULL) {
        json_text(&out, "code", fault.code);
        json_text(&out, "why", why);
    }
    if (!call->is_anonymous) {
        json_text(&out, "state", info_state_name(call->node_status.role));
        info_write_alarms(&out, call->worker->api, &call->node_status);
    }
    call_reply_object(call, why == NULL ? 200 : 503, &out);
}

void health_get(struct call *call)
{
    if (call->is_anonymous)
        call->op.need.identity = false;
    call_use_short_timeout(call);
    bool is_local = call->parameters.serializable || call->worker->api->identity.witness;
    call_submit(call, is_local ? OP_STATUS : OP_BARRIER, health_done);
}

/* ---- /livez and /readyz, which contact no other node */

enum { LINE_BYTES_MAX = 40 }; /* Enough for one line of /readyz, such as "[-]leader unknown". */

static void add_line(char *text, size_t size, bool good, const char *what)
{
    size_t used = strlen(text);
    snprintf(text + used, size - used, "[%c]%s\n", good ? '+' : '-', what);
}

/* Answers a probe with `lines`, which has one line for each check.  A successful probe gets only
 * "ok", unless its query has `verbose`. */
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
    /* Only the node's event loop can complete this request, so a reply proves that the loop is
     * running. */
    call_submit(call, OP_STATUS, livez_done);
}

/* Appends the lines of /readyz for one part of the node, such as its disk: a line for each problem,
 * or a single "ok" line.  As in etcd, ?exclude=NAME skips the problems of the check NAME.  Returns
 * false if any problem was not skipped. */
static bool add_part(const struct call *call, enum node_part part, char *lines, size_t size)
{
    static const char *const fine[NODE_PARTS] = { [PART_LEADER] = "leader ok",
                                                  [PART_DISK] = "disk ok",
                                                  [PART_NODE] = "node ok",
                                                  [PART_STATE] = "state ok" };
    const struct obstacles *obstacles = &call->node_status.obstacles;
    bool has_obstacle = false, passes = true;
    for (uint32_t i = 0; i < obstacles->n; i++) {
        const struct obstacle *obstacle = obstacles->at[i];
        if (obstacle->part != part)
            continue;
        has_obstacle = true;
        if (!obstacle->is_permanent && is_excluded(call, obstacle->etcd_check))
            continue;
        passes = false;
        add_line(lines, size, false, obstacle->label);
    }
    if (!has_obstacle)
        add_line(lines, size, true, fine[part]);
    return passes;
}

static void readyz_done(struct call *call)
{
    char lines[(OBSTACLES_MAX + NODE_PARTS) * LINE_BYTES_MAX] = "";
    bool is_ready = true;
    for (enum node_part part = 0; part < NODE_PARTS; part++)
        is_ready &= add_part(call, part, lines, sizeof lines);
    reply_lines(call, is_ready, lines);
}

void health_readyz(struct call *call)
{
    call_submit(call, OP_STATUS, readyz_done);
}

/* ---- /livez/CHECK and /readyz/CHECK, which run a single one of etcd's checks */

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

static const char *check_name(enum check check)
{
    return strrchr(check_paths[check], '/') + 1;
}

/* Returns why the health check `check` fails, or NULL if it passes.
 *
 * LIVE always passes.  A supervisor restarts a node that fails /livez, and a restart would not cure
 * a problem such as lagging behind the leader. */
static const char *why_failed(const struct call *call, enum check check)
{
    const struct obstacles *obstacles = &call->node_status.obstacles;
    for (uint32_t i = 0; i < obstacles->n && check != LIVE; i++) {
        const struct obstacle *obstacle = obstacles->at[i];
        if (obstacle->etcd_check != NULL && strcmp(obstacle->etcd_check, check_name(check)) == 0)
            return check == DATA ? "alarm activated: CORRUPT" : obstacle->why;
    }
    if (check == READ && call->op.err != OK)
        return err_text(call->op.err);
    return check == VOTER && call->node_status.learner ? "this node is a learner" : NULL;
}

static void check_done(struct call *call)
{
    const char *name = check_name(check_of(call));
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
    call_use_short_timeout(call);
    call_submit(call, check_of(call) == READ ? OP_BARRIER : OP_STATUS, check_done);
}

/* ---- /leader, for load balancers that look only at the HTTP status */

static void leader_done(struct call *call)
{
    bool leads = call->node_status.role == RAFT_LEADER;
    struct json out;

    json_init_object(&out);
    json_bool(&out, "is_leader", leads);
    info_write_id_or_null(&out, "leader", call->node_status.leader);
    call_reply_object(call, leads ? 200 : 503, &out);
}

void health_leader(struct call *call)
{
    call_submit(call, OP_STATUS, leader_done);
}
