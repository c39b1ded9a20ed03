/* call_verdict.c - classifies a request by what it did.  Its route decides only where the request
 * has not got far enough to show that. */
#include <api/monitoring/call_verdict.h>

#include <api/call.h>
#include <base/err.h>
#include <http/http.h>
#include <node/op.h>

#include <string.h>

static bool is_monitoring(const struct route *route)
{
    if (route == NULL || route->class != CLASS_OTHER)
        return false;
    bool reads_statistics = (route->methods & HTTP_GET) != 0 &&
                            (route->needs == NEEDS_OPERATE || route->needs == NEEDS_PEER);
    return reads_statistics || route->needs <= NEEDS_IDENTITY;
}

/* A client may stop waiting for a change, a lock or a condition whenever it likes.  But if it gives
 * up on any other request, the cluster was too slow for it. */
static bool has_left_its_wait(const struct call *call, int status)
{
    return call->hung_up && status >= 400 &&
           (call->parameters.wait_ms > 0 || op_waits_for_change(&call->op));
}

static enum route_class class_of(const struct call *call, int status)
{
    const struct route *route = call->route;
    /* Of all polls of one wait, only the last counts as the read or the write. */
    bool is_unfinished = status == 202 && route != NULL && route->needs == NEEDS_KEYS;
    if (route == NULL || is_unfinished || has_left_its_wait(call, status))
        return CLASS_OTHER;
    if (call->is_write)
        return route->class == CLASS_BATCH ? CLASS_BATCH : CLASS_WRITE;
    /* A renewal changes no data, and etcd's API sends all renewals in one stream. */
    if (route->needs != NEEDS_KEYS ||
        (route->class == CLASS_WRITE && strstr(route->label, "/keepalive") != NULL))
        return CLASS_OTHER;
    /* Without `is_write`, a command is a batch or a dry run that only reads. */
    bool has_only_read = !call->submitted && call_command(call) != NULL &&
                         (route->class == CLASS_BATCH || call->op.type == OP_WRITE);
    bool reads_one_key = route->class == CLASS_LIST && call->key.size > 0; /* GET /kv?key= */
    return has_only_read || reads_one_key ? CLASS_READ : route->class;
}

static enum call_ending ending_of(const struct call *call, int status)
{
    if (status < 400)
        return status == 307 ? ENDING_REDIRECTED : ENDING_SERVED;
    /* A request that its client has cancelled ends with 429 too. */
    if (call->limit.text[0] != '\0' || (status == 429 && !call->hung_up))
        return ENDING_LIMITED;
    /* The console and the doctor find out by trying what a node shows them. */
    if (status == 401 || status == 403)
        return is_monitoring(call->route) ? ENDING_FAILED : ENDING_DENIED;
    bool is_about_data = (status == 404 || status == 409 || status == 412) && call->route != NULL &&
                         (call->submitted || call->op.err != ERR_NOT_FINALIZED);
    return is_about_data || has_left_its_wait(call, status) ? ENDING_SERVED : ENDING_FAILED;
}

struct call_verdict call_verdict_of(const struct call *call, int status)
{
    static const struct limit_name authentication = { "authentication" },
                                   permissions = { "permissions" };
    status = call->rest_status != 0 ? call->rest_status : status;
    struct call_verdict verdict = { .class = class_of(call, status),
                                    .ending = ending_of(call, status),
                                    .is_monitoring = is_monitoring(call->route) };
    if (verdict.ending == ENDING_DENIED)
        verdict.refused_by = status == 401 ? &authentication : &permissions;
    else if (verdict.ending == ENDING_LIMITED && call->limit.text[0] != '\0')
        verdict.refused_by = &call->limit;
    return verdict;
}
