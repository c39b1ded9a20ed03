/* quota_routes.c - the handlers of /quotas, which limit the bytes and the keys under a prefix.
 *
 * The cluster counts the keys of a new quota in steps, without any client.  A PUT only watches that
 * count: it reads the quota until the count is exact, and answers 202 if its time is up first. */
#include <api/call.h>
#include <api/parameters.h>
#include <api/problem.h>
#include <api/respond.h>
#include <api/rest/admin/handlers.h>
#include <api/rest/json_reader.h>
#include <api/task_queue.h>
#include <base/blob.h>
#include <base/encoding/json.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/panic.h>
#include <base/slice.h>
#include <http/http.h>
#include <node/op.h>
#include <wire/command/command_quota.h>
#include <wire/command/command_result.h>

#include <cjson/cJSON.h>
#include <event2/event.h>

enum { READ_AGAIN_US = 50 * 1000 };

#define EXAMPLE                                                                                    \
    "curl -X PUT http://localhost:8001/quotas/search/ -d "                                         \
    "'{\"max_bytes\":1073741824,\"max_keys\":100000}'"

/* If the prefix in the path is invalid, sends the error response and returns false. */
static bool check_prefix(struct call *call)
{
    struct slice prefix = call_path_rest(call);
    if (quota_prefix_valid(prefix))
        return true;
    if (prefix.size == 0)
        call_reject(call, ERR_BAD_REQUEST,
                    "name a prefix such as search/; to limit all keys, give the nodes --quota",
                    "the prefix of a quota must not be empty");
    else
        call_reject(call, ERR_TOO_LARGE, "choose a shorter prefix",
                    "the prefix of a quota has at most %d bytes, not %zu", QUOTA_PREFIX_MAX,
                    prefix.size);
    return false;
}

static void write_quota(struct json *out, const struct quota_info *quota)
{
    json_open(out, NULL, '{');
    json_bytes(out, "prefix", quota->prefix);
    json_u64(out, "bytes", quota->bytes);
    json_u64(out, "keys", quota->keys);
    json_u64_or_null(out, "max_bytes", quota->max_bytes > 0, quota->max_bytes);
    json_u64_or_null(out, "max_keys", quota->max_keys > 0, quota->max_keys);
    if (quota->is_counting)
        json_bool(out, "counting", true);
    json_close(out, '}');
}

static void reply_quota(struct call *call, int status, const struct quota_info *quota)
{
    struct json out;
    json_init(&out);
    write_quota(&out, quota);
    call_reply_json(call, status, &out);
}

/* Returns the listed quota that the path names, or NULL. */
static const struct quota_info *find_quota(const struct call *call)
{
    for (uint32_t i = 0; i < call->op.quotas.n; i++)
        if (slice_equal(call->op.quotas.at[i].prefix, call_path_rest(call)))
            return &call->op.quotas.at[i];
    return NULL;
}

/* ---- GET */

static void on_listed(struct call *call)
{
    struct json out;
    if (call_op_failed(call))
        return;
    json_init_object(&out);
    json_open(&out, "quotas", '[');
    for (uint32_t i = 0; i < call->op.quotas.n; i++)
        write_quota(&out, &call->op.quotas.at[i]);
    json_close(&out, ']');
    call_reply_object(call, 200, &out);
}

void quotas_list(struct call *call)
{
    call_submit(call, OP_QUOTA_LIST, on_listed);
}

static void on_quota_read(struct call *call)
{
    if (call_op_failed(call) || !check_prefix(call))
        return;
    const struct quota_info *quota = find_quota(call);
    if (quota != NULL)
        reply_quota(call, 200, quota);
    else
        call_fail_err(call, ERR_NO_QUOTA, "this prefix has no quota, or you may not read its keys");
}

void quotas_get(struct call *call)
{
    call_submit(call, OP_QUOTA_LIST, on_quota_read);
}

/* ---- PUT */

struct setting {
    bool is_created;
    struct event *timer; /* NULL except during a pause, so only the call's thread frees it. */
};

static void clear_setting(void *ctx)
{
    struct setting *setting = ctx;
    if (setting->timer != NULL)
        event_free(setting->timer);
    setting->timer = NULL;
}

static void on_count_read(struct call *call);

static void read_count(struct call *call)
{
    call_prepare(call, OP_QUOTA_LIST);
    call_submit_linearizable(call, on_count_read);
}

static void on_pause_over(evutil_socket_t fd, short what, void *arg)
{
    struct call *call = arg;
    (void)fd, (void)what;
    clear_setting(call->ctx);
    read_count(call);
}

static bool may_wait(const struct call *call)
{
    const struct parameters *asked = &call->parameters;
    uint64_t waited_ms = (call_now_us(call) - call->started_us) / 1000;
    return !call->worker->stopping && waited_ms < asked->timeout_ms &&
           (asked->poll_ms == 0 || waited_ms < asked->poll_ms);
}

static void on_count_read(struct call *call)
{
    struct setting *setting = call->ctx;
    const struct quota_info *quota = call->op.err == OK ? find_quota(call) : NULL;
    if (call->op.err != OK) {
        call_fail_outcome(call, OUTCOME_APPLIED, call->op.err, "see holdfast quota list",
                          "the quota is set, but its use could not be read");
    } else if (quota == NULL) {
        call_fail_outcome(call, OUTCOME_APPLIED, ERR_NO_QUOTA, "",
                          "the quota was set, but has been removed since");
    } else if (!quota->is_counting) {
        reply_quota(call, setting->is_created ? 201 : 200, quota);
    } else if (!may_wait(call)) {
        reply_quota(call, 202, quota);
    } else {
        setting->timer = evtimer_new(call->worker->base, on_pause_over, call);
        require_memory(setting->timer != NULL);
        evtimer_add(setting->timer, &(struct timeval){ .tv_usec = READ_AGAIN_US });
    }
}

static void on_set(struct call *call)
{
    const struct command_result *result = op_write_result(&call->op);
    if (result != NULL && result->err == ERR_QUOTA_OVERLAP) {
        call_reject(call, ERR_QUOTA_OVERLAP,
                    "a key can have only one quota: change that one, or remove it first with "
                    "holdfast quota delete",
                    "the prefix %s overlaps %s, which has a quota",
                    problem_quote(call_path_rest(call)).text,
                    problem_quote(result->failed_quota.prefix).text);
    } else if (result != NULL && result->err == ERR_TOO_LARGE) {
        call_reject(call, ERR_TOO_LARGE,
                    "delete one with holdfast quota delete, or cover several by a shorter prefix",
                    "a cluster has at most %d quotas", QUOTAS_MAX);
    } else if (!call_op_failed(call)) {
        struct setting *setting = memory_new(sizeof *setting);
        setting->is_created = result != NULL && result->n > 0 && result->results[0].created;
        call->ctx = setting;
        call->clear_ctx = clear_setting;
        read_count(call);
    }
}

enum { MAX_BYTES, MAX_KEYS, MEMBERS };

/* The command says "no limit" with 0.  A client who writes 0 may mean the opposite. */
static bool read_limits(const cJSON *tree, struct json_value values[MEMBERS],
                        struct problem *problem)
{
    static const struct json_member_spec specs[MEMBERS] = { { "max_bytes", JSON_COUNT },
                                                            { "max_keys", JSON_COUNT } };
    if (!json_read_object(tree, specs, MEMBERS, "", values, problem))
        return false;
    for (int i = 0; i < MEMBERS; i++)
        if (values[i].present && values[i].count == 0)
            return problem_invalid(problem,
                                   "member \"%s\" must be at least 1; leave it out for no limit",
                                   specs[i].name);
    return values[MAX_BYTES].present || values[MAX_KEYS].present ||
           problem_invalid(problem, "a quota needs \"max_bytes\", \"max_keys\" or both");
}

void quotas_put(struct call *call)
{
    struct json_value values[MEMBERS] = { 0 };
    struct problem problem;
    if (!check_prefix(call))
        return;
    cJSON *tree = json_parse(http_request_body(call->http), &problem);
    bool is_valid = tree != NULL && read_limits(tree, values, &problem);
    cJSON_Delete(tree);
    if (!is_valid) {
        call_fail_example(call, &problem, EXAMPLE);
        return;
    }
    struct blob *command =
        command_encode_quota(call_path_rest(call), values[MAX_BYTES].count, values[MAX_KEYS].count);
    call_write_before_read(call, command, on_set);
}

/* ---- DELETE */

void quotas_delete(struct call *call)
{
    if (check_prefix(call))
        call_write(call, command_encode_delete_quota(call_path_rest(call)), admin_reply_deleted);
}
