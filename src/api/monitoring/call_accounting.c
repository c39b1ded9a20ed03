/* call_accounting.c - works out whose a call is, what it has cost, and which key it was about.
 *
 * Time is counted and not measured.  The node reports the work that it has done for each op, in the
 * units by which it schedules that work.  The HTTP side adds a price for each request and byte.  So
 * a request costs nothing while it is parked, or while the process waits for a processor. */
#include <api/monitoring/call_accounting.h>

#include <admission/admission.h>
#include <api/monitoring/call_verdict.h>
#include <api/monitoring/client_accounts.h>
#include <api/parameters.h>
#include <auth/auth.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/budget.h>
#include <base/err.h>
#include <base/histogram.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/slice.h>
#include <http/http.h>
#include <node/op.h>
#include <statemachine/statemachine.h>
#include <wire/command/command.h>
#include <wire/command/command_header.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>

#include <inttypes.h>
#include <string.h>

enum {
    BYTES_PER_US = 2048, /* Decoding or encoding, and copying to or from the socket. */
    STREAM_PART_US = 4,
    CHANGED_KEY_US = 3,
};

/* ---- What clients hold */

struct client_holdings accounting_held_by(struct api *api, uint64_t key)
{
    struct client_holdings held = { .watches = budget_held(&api->budgets[BUDGET_WATCHES], key) };
    for (unsigned i = 0; i < api->n_workers; i++)
        if (api->workers[i].http != NULL)
            held.connections += budget_held(http_server_connections(api->workers[i].http), key);
    return held;
}

struct client_holdings accounting_held_by_all(struct api *api)
{
    struct client_holdings held = { .watches = budget_used(&api->budgets[BUDGET_WATCHES]) };
    for (unsigned i = 0; i < api->n_workers; i++)
        if (api->workers[i].http != NULL)
            held.connections += budget_used(http_server_connections(api->workers[i].http));
    return held;
}

static uint64_t count_held(void *api, uint64_t key)
{
    struct client_holdings held = accounting_held_by(api, key);
    return held.watches + held.connections;
}

void accounting_start(struct api *api)
{
    api->accounts = client_accounts_new(count_held, api);
}

void accounting_connection(struct api *api, uint64_t key, const char *address)
{
    client_accounts_add(api->accounts, (struct client_id){ key, address },
                        &(struct client_counts){ 0 }, NULL, api->config.now_us(api->config.arg),
                        &(uint64_t){ 0 });
}

void accounting_eviction(struct api *api, uint64_t key, const struct limit_name *limit)
{
    client_accounts_add(api->accounts, (struct client_id){ key, NULL },
                        &(struct client_counts){ .refused = 1 }, limit,
                        api->config.now_us(api->config.arg), &(uint64_t){ 0 });
}

/* ---- Whose call it is */

/* Returns the name that the node has found for the call's credential, or NULL.  The name in the
 * credential itself is only what the client claims. */
static const char *verified_name(const struct call *call)
{
    if (call->op.credential.kind == CREDENTIAL_ROOT)
        return AUTH_ROOT;
    const char *name = call->submitted ? NULL : call->op.identity;
    return name != NULL && name[0] != '\0' ? name : NULL;
}

/* What charge has found out. */
struct charged {
    uint64_t key, slow_from_us;
};

/* Adds `counts` to the account of the call's identity, or else of its address.  A request that a
 * limit has refused never reaches the node.  It belongs to an identity if the same secret was
 * verified before, and the account then has the name. */
static struct charged charge(struct call *call, const struct client_counts *counts,
                             const struct limit_name *limit, uint64_t now_us)
{
    struct api *api = call->worker->api;
    struct admission *admission = api->config.admission;
    const char *name = verified_name(call);
    struct charged charged = { call->client_key, UINT64_MAX };
    /* A stream may have begun before its token was verified. */
    if (name != NULL && !(charged.key & CLIENT_AUTHENTICATED_BIT))
        charged.key = admission_client_key(admission, &call->op.credential, charged.key);
    if (charged.key & CLIENT_AUTHENTICATED_BIT) {
        bool is_denied = !call->submitted && call->op.err == ERR_UNAUTHENTICATED;
        if (!is_denied &&
            client_accounts_add(api->accounts, (struct client_id){ charged.key, name }, counts,
                                limit, now_us, &charged.slow_from_us))
            return charged;
        charged.key = admission_address_key(admission, call->address);
    }
    const char *address = call->address[0] != '\0' ? call->address : NULL;
    client_accounts_add(api->accounts, (struct client_id){ charged.key, address }, counts, limit,
                        now_us, &charged.slow_from_us);
    return charged;
}

/* ---- What it has cost */

/* Returns what the call has cost since it was last charged, and `sent` bytes on top. */
static struct client_counts take_counts(struct call *call, uint64_t time_us, uint64_t sent)
{
    struct client_counts counts = {
        .bytes_in = call->uncharged.bytes_in,
        .bytes_out = sent,
        .time_us = time_us + call->uncharged.work / WORK_PER_US +
                   (call->uncharged.bytes_in + sent) / BYTES_PER_US,
    };
    call->uncharged = (struct uncharged){ 0 };
    return counts;
}

/* ---- The log */

enum { ESCAPED_SIZE = 2 * sizeof(struct limit_name) };
static_assert(sizeof(struct limit_name) >= ACCOUNT_NAME_SIZE, "an escaped name fits");

/* A name may contain quotes, which must not end its value in a line of text. */
static const char *escape(const char *text, char out[ESCAPED_SIZE])
{
    char *at = out;
    for (; *text != '\0'; text++) {
        if ((*text == '"' || *text == '\\') && log_get_format() == LOG_FORMAT_TEXT)
            *at++ = '\\';
        *at++ = *text;
    }
    *at = '\0';
    return out;
}

static const char *escaped_client(const struct call *call, uint64_t key, char out[ESCAPED_SIZE])
{
    char name[ACCOUNT_NAME_SIZE];
    memcpy(name, call->address, sizeof call->address);
    if (call->has_client)
        client_accounts_name(call->worker->api->accounts, key, name);
    return escape(name, out);
}

static const char *route_of(const struct call *call)
{
    return call->route != NULL ? call->route->label : "none";
}

static struct write_timing timing_of(const struct call *call)
{
    bool has_timing = !call->submitted && op_is_write(&call->op);
    return has_timing ? call->op.write.timing : (struct write_timing){ 0 };
}

static uint64_t response_size(const struct call *call, const struct client_counts *counts)
{
    return counts->bytes_out > 0 ? counts->bytes_out : call->streamed_size;
}

static void log_refused(struct call *call, uint64_t key, const struct client_counts *counts,
                        uint64_t now_us)
{
    char client[ESCAPED_SIZE], limit[ESCAPED_SIZE];
    if (!client_accounts_may_log(call->worker->api->accounts, key, now_us))
        return;
    log_recurring(LOG_LEVEL_WARN, "a limit has refused a request",
                  "client=\"%s\" address=%s route=\"%s\" limit=\"%s\" bytes_in=%" PRIu64,
                  escaped_client(call, key, client), call->address, route_of(call),
                  escape(call->limit.text, limit), counts->bytes_in);
}

/* Counts a slow request, and logs it unless the worker has logged one within the last second.  The
 * log line says how many slow requests there were since the previous line. */
static void log_slow(struct call *call, uint64_t key, const struct client_counts *counts,
                     int status, uint64_t took_us)
{
    struct worker *worker = call->worker;
    uint64_t now_ms = call_now_ms(call);
    char client[ESCAPED_SIZE];
    worker->slow_requests++;
    if (now_ms - worker->slow_logged_ms < 1000)
        return;
    const struct write_timing timing = timing_of(call);
    log_recurring(LOG_LEVEL_WARN, "slow request",
                  "route=\"%s\" status=%d took_ms=%" PRIu64 " queue_ms=%" PRIu64
                  " replicate_ms=%" PRIu64 " log_ms=%" PRIu64 " forward_ms=%" PRIu64
                  " requests=%u client=\"%s\""
                  " address=%s bytes_in=%" PRIu64 " bytes_out=%" PRIu64,
                  route_of(call), status, took_us / 1000, timing.queue_us / 1000,
                  timing.replicate_us / 1000, timing.log_us / 1000, timing.forward_us / 1000,
                  worker->slow_requests, escaped_client(call, key, client), call->address,
                  counts->bytes_in, response_size(call, counts));
    worker->slow_logged_ms = now_ms;
    worker->slow_requests = 0;
}

/* ---- Which key it was about */

static void set_subject(struct slow_request *request, enum subject_kind kind, struct slice key)
{
    request->subject = kind;
    request->is_cut = key.size > SLOW_KEY_MAX;
    request->key_size = min_u64(key.size, SLOW_KEY_MAX);
    slice_copy(request->key, slice_of(key.data, request->key_size));
}

static void set_range(struct slow_request *request, struct slice start, struct slice end)
{
    unsigned char buf[KEY_SIZE_MAX + 1];
    bool is_prefix = start.size <= KEY_SIZE_MAX && slice_equal(end, slice_prefix_end(start, buf));
    set_subject(request, is_prefix ? SUBJECT_PREFIX : SUBJECT_START, start);
}

/* A batch or a transaction is known by its first operation. */
static void set_first_operation(struct slow_request *request, const struct call *call)
{
    struct blob *encoded = call->submitted ? NULL : call_command(call);
    struct command command;
    if (encoded == NULL || command_decode(blob_slice(encoded), call->worker->ops, &command) != OK ||
        command.type != COMMAND_PROGRAM)
        return;
    for (const struct kv_op *op = command.ops; op < command.ops + command.n; op++) {
        if (op->type == KV_SKIP)
            continue;
        if (op->scope == SCOPE_RANGE)
            set_range(request, op->key, op->end);
        else
            set_subject(request, op->scope == SCOPE_KEY ? SUBJECT_KEY : SUBJECT_PREFIX, op->key);
        return;
    }
}

static void find_subject(struct slow_request *request, const struct call *call)
{
    const struct parameters *given = &call->parameters;
    struct slice key = call->key.size > 0 ? call->key : given->key, end = { 0 };
    if (call->dialect != NULL)
        call->dialect->name_keys(call, &key, &end);
    if (key.size > 0 && end.size == 0)
        set_subject(request, SUBJECT_KEY, key);
    else if (key.size > 0)
        set_range(request, key, end);
    else if (given->given & PARAM_PREFIX)
        set_subject(request, SUBJECT_PREFIX, given->prefix);
    else if (given->given & PARAM_START)
        set_range(request, given->start, given->end);
    else
        set_first_operation(request, call);
}

static void keep_slow(const struct call *call, uint64_t key, const struct client_counts *counts,
                      int status, uint64_t took_us)
{
    const struct write_timing timing = timing_of(call);
    const struct read_timing read =
        call->submitted ? (struct read_timing){ 0 } : call->op.read.timing;
    struct slow_request request = {
        .route = route_of(call),
        .status = status,
        .wall_ms = call_wall_ms(call),
        .bytes_in = counts->bytes_in,
        .bytes_out = response_size(call, counts),
        .took_us = took_us,
        /* The counted work leaves out a scan's waits for the disk and for a processor. */
        .work_us = min_u64(max_u64(counts->time_us, read.scan_us), took_us),
        /* A wait that the client has asked for is not part of `took_us`. */
        .catch_up_us = min_u64(read.catch_up_us, took_us),
        .disk_us = min_u64(read.disk_us, took_us),
        .turn_us = min_u64(read.turn_us, took_us),
        .forward_us = timing.forward_us,
        .queue_us = timing.queue_us,
        .replicate_us = timing.replicate_us,
        .log_us = timing.log_us,
    };
    static_assert(sizeof request.address == sizeof call->address, "an address fits");
    memcpy(request.address, call->address, sizeof request.address);
    find_subject(&request, call);
    client_accounts_add_slow(call->worker->api->accounts, key, &request);
}

/* ---- Requests */

const int accounting_statuses[STATUS_SLOTS] = {
    200, 201, 202, 204, 304, 307, 400, 401, 403, 404, 405, 409,
    410, 411, 412, 413, 414, 415, 422, 429, 500, 503, 504,
};

const char *accounting_row_name(const struct api *api, size_t row)
{
    if (row < api->n_routes)
        return api->routes[row].label;
    return row == api->n_routes + ROW_ETCD ? "etcd" : "none";
}

/* Returns the index in worker->counts at which the call's response is counted. */
static size_t row_of(const struct call *call)
{
    const struct api *api = call->worker->api;
    if (call->route == NULL)
        return api->n_routes + ROW_NONE;
    if (call->rpc != NULL)
        return api->n_routes + ROW_ETCD;
    return (size_t)(call->route - api->routes);
}

static void count_status(struct call *call, int status)
{
    size_t slot = 0;
    while (slot < STATUS_SLOTS - 1 && accounting_statuses[slot] != status)
        slot++;
    call->worker->counts[row_of(call)].by_status[slot]++;
}

/* Enters the verdict, and `counts`, into the worker's counters and the client's account. */
static struct charged count_ending(struct call *call, const struct call_verdict *verdict,
                                   struct client_counts *counts, uint64_t now_us)
{
    struct charged charged = { .slow_from_us = UINT64_MAX };
    call->worker->classes[verdict->class].failed += verdict->ending >= ENDING_FAILED;
    counts->refused = verdict->ending >= ENDING_DENIED;
    if (call->has_client)
        charged = charge(call, counts, verdict->refused_by, now_us);
    if (call->has_client && verdict->ending == ENDING_LIMITED)
        log_refused(call, charged.key, counts, now_us);
    /* So that accounting_end does not count them again. */
    call->limit.text[0] = '\0';
    call->rest_status = 0;
    return charged;
}

void accounting_response(struct call *call, int status, uint64_t size, uint64_t now_us)
{
    uint64_t took_us = now_us - call->started_us, slow_ms = call->worker->api->slow_ms;
    const struct call_verdict verdict = call_verdict_of(call, status);
    count_status(call, status);
    if (verdict.ending == ENDING_REDIRECTED)
        return;
    histogram_add(&call->worker->classes[verdict.class].latency, took_us);
    http_request_peer(call->http, call->address);
    call->uncharged.bytes_in +=
        http_request_target(call->http).size + http_request_body(call->http).size;
    struct client_counts counts = take_counts(call, ACCOUNT_REQUEST_US, size);
    counts.requests = 1;
    counts.writes = verdict.ending == ENDING_SERVED &&
                    (verdict.class == CLASS_WRITE || verdict.class == CLASS_BATCH);
    struct charged charged = count_ending(call, &verdict, &counts, now_us);
    /* While a member hangs, each poll of the monitoring waits for it.  Those polls would displace
     * the requests that the operator is looking for. */
    if (verdict.is_monitoring)
        return;
    if (took_us >= charged.slow_from_us)
        keep_slow(call, charged.key, &counts, status, took_us);
    if (slow_ms > 0 && took_us >= slow_ms * 1000)
        log_slow(call, charged.key, &counts, status, took_us);
}

/* ---- Ops and streams */

static void charge_without_response(struct call *call, struct client_counts counts)
{
    if (call->has_client)
        charge(call, &counts, NULL, call_now_us(call));
}

/* Names the limit if the store has refused call->op.  A quota's error names its prefix, but those
 * who read the accounts and the log may not know it. */
static void name_storage_limit(struct call *call)
{
    const struct op *op = &call->op;
    if (op->err == ERR_QUOTA_EXCEEDED)
        call->limit = (struct limit_name){ "the quota of a prefix" };
    else if (op->err == ERR_CLUSTER_QUOTA)
        call->limit = (struct limit_name){ "--quota" };
    else if (op->err == ERR_IDEMPOTENCY_FULL)
        call->limit = (struct limit_name){ "stored idempotency keys" };
    else if (op->err == ERR_TOO_LARGE && op_write_result(op) != NULL &&
             command_has_type(blob_slice(op->write.command), COMMAND_SET_LEASE))
        call->limit = (struct limit_name){ "the number of leases" };
}

void accounting_op(struct call *call)
{
    struct op *op = &call->op;
    const struct command_result *result = op_write_result(op);
    /* A follower may answer with the leader's result, and apply the entry only afterwards. */
    if (result != NULL && op->work == 0)
        for (uint32_t i = 0; i < result->n; i++)
            op->work += max_u64(result->results[i].put + result->results[i].deleted, 1) *
                        CHANGED_KEY_US * WORK_PER_US;
    if (op->err != OK)
        name_storage_limit(call);
    call->uncharged.work += op->work;
    op->work = 0;
    if (call->http != NULL)
        return;
    if (op->type == OP_WATCH)
        call->rest_status = op->err == ERR_FORBIDDEN ? err_http_status(op->err) : 0;
    /* No response will count this op, which belongs to a stream or runs in the background.  A small
     * cost can wait for the next op. */
    if (call->uncharged.work >= WORK_SLICE / 16)
        charge_without_response(call, take_counts(call, 0, 0));
}

void accounting_sent(struct call *call, uint64_t bytes)
{
    charge_without_response(call, take_counts(call, STREAM_PART_US, bytes));
}

void accounting_message(struct call *call)
{
    struct client_counts counts = take_counts(call, ACCOUNT_REQUEST_US, 0);
    counts.requests = 1;
    charge_without_response(call, counts);
}

void accounting_end(struct call *call)
{
    /* Background work has no route.  The request that has started it has its own verdict. */
    if (call->route == NULL || (call->limit.text[0] == '\0' && call->rest_status == 0))
        return;
    const struct call_verdict verdict = call_verdict_of(call, err_http_status(ERR_OVERLOADED));
    struct client_counts counts = take_counts(call, 0, 0);
    count_ending(call, &verdict, &counts, call_now_us(call));
}
