/* call.c - creates and frees a `struct call` for each client request, and passes its work to the
 * node and back.
 *
 * All ops (op.h) in src/api are submitted through this file, which calls the handler back when the
 * op is complete.
 *
 * If HTTP is served on the node's own event loop, submission and completion are plain function
 * calls.  If it is served on a worker thread, that thread posts the call to the node's thread,
 * which posts it back when the op is complete. */
#include <api/call.h>

#include <admission/admission.h>
#include <admission/client_rates.h>
#include <api/client_budgets.h>
#include <api/made_revision.h>
#include <api/monitoring/call_accounting.h>
#include <api/monitoring/trace_spans.h>
#include <api/security/audit_line.h>
#include <auth/auth.h>
#include <base/arithmetic.h>
#include <base/budget.h>
#include <base/encoding/lock_key.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/os/memory_limit.h>
#include <http/grpc.h>
#include <node/lock_turn.h> /* for op->turn */
#include <raft/raft.h>
#include <wire/command/command.h>
#include <wire/command/command_header.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>
#include <wire/frame/frame.h>
#include <wire/log_record.h>

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* ---- Creating and freeing calls */

/* Only the worker's own thread writes its counters, so a plain load and store is enough, and
 * cheaper than an atomic addition. */
static void count_calls(atomic_uint_fast64_t *counter, int more)
{
    uint64_t n = atomic_load_explicit(counter, memory_order_relaxed);
    atomic_store_explicit(counter, n + (uint64_t)more, memory_order_relaxed);
}

struct call *call_new(struct worker *worker, struct http_request *request)
{
    struct call *call = memory_new(sizeof *call);
    call->worker = worker;
    if (request == NULL)
        return call;
    call->http = request;
    call->is_secure = http_request_is_secure(request);
    call->connection = http_request_shared_connection(request);
    http_request_set_user(request, call);
    call->started_us = call_now_us(call);
    if (worker->api->config.tracer != NULL)
        spans_begin(call);
    TAILQ_INSERT_TAIL(&worker->calls, call, link);
    count_calls(&worker->n_calls, 1);
    return call;
}

struct http_request *call_take_request(struct call *call)
{
    struct http_request *request = call->http;
    TAILQ_REMOVE(&call->worker->calls, call, link);
    count_calls(&call->worker->n_calls, -1);
    call->http = NULL;
    return request;
}

void call_on_stop(struct call *call, void (*stop)(struct call *))
{
    count_calls(&call->worker->n_streams, (stop != NULL) - (call->stop != NULL));
    if (call->stop != NULL)
        TAILQ_REMOVE(&call->worker->streams, call, link);
    call->stop = stop;
    if (stop != NULL)
        TAILQ_INSERT_TAIL(&call->worker->streams, call, link);
}

void call_stop_streams(struct worker *worker)
{
    struct call *call, *next;
    TAILQ_FOREACH_SAFE (call, &worker->streams, link, next)
        call->stop(call);
}

void call_end(struct call *call)
{
    if (!call->submitted && !call->abandoned)
        accounting_end(call);
    for (enum api_budget which = 0; which < API_BUDGETS; which++)
        call_release(call, which, call->reserved[which]);
    unprotected_calls_end(call);
    if (call->submitted) {
        /* From this assignment on, the node's thread may free the call at any moment. */
        call->abandoned = true;
        return;
    }
    op_clear(&call->op);
    blob_unref(call->earlier_command);
    blob_unref(call->sealed_token);
    if (call->dialect != NULL)
        call->dialect->free(call);
    free(call->location);
    if (call->clear_ctx != NULL)
        call->clear_ctx(call->ctx);
    free(call->ctx);
    free(call->ctx_data);
    free(call);
}

/* ---- Moving a call between threads */

static void run_task(struct task *task)
{
    struct call *call = (struct call *)(void *)((char *)task - offsetof(struct call, task));
    call->next(call);
}

static void post_to(struct call *call, struct task_outbox *outbox, void (*next)(struct call *))
{
    call->next = next;
    call->task.run = run_task;
    task_outbox_put(outbox, &call->task);
}

void call_to_main(struct call *call, struct worker *worker, void (*next)(struct call *))
{
    if (worker->has_thread)
        post_to(call, &worker->to_main, next);
    else
        next(call);
}

void call_from_main(struct call *call, struct worker *worker, void (*next)(struct call *))
{
    if (worker->has_thread)
        post_to(call, &worker->from_main, next);
    else
        next(call);
}

/* ---- Limits */

struct client_rates *call_rates(const struct call *call)
{
    return admission_rates(call->worker->api->config.admission);
}

static void count_rate_refusal(struct call *call)
{
    call->worker->rate_limited++;
    overload_record(OVERLOAD_RATE);
}

static bool has_route(const struct call *call, const char *label)
{
    return call->route != NULL && strcmp(call->route->label, label) == 0;
}

/* A holder reads its lock's key like this if a keepalive has not confirmed the key. */
static bool checks_lock_key(const struct call *call)
{
    static const char *const known[] = { "prefix",   "limit",       "keys_only", "timeout",
                                         "redirect", "consistency", NULL };
    struct slice value;
    return has_route(call, "GET /kv") && http_request_query(call->http, "prefix", &value) &&
           lock_key_has_record(value) && http_request_unknown_query(call->http, known) == NULL &&
           http_request_query_has(call->http, "limit", "1") &&
           (http_request_query_has(call->http, "keys_only", "true") ||
            http_request_query_has(call->http, "keys_only", "1"));
}

/* Gives a request that keeps or frees a lock, or a place in its queue, a second chance.  A lock's
 * name may be long, so only the body of a request that has it in its target must be small. */
static bool is_spared(const struct call *call, size_t bytes, uint64_t now_ms)
{
    enum spare spare = SPARE_OTHER;
    bool is_later_poll = has_route(call, "POST /locks/{lock}") &&
                         http_request_query(call->http, "resume", &(struct slice){ 0 });
    if (has_route(call, "POST /leases/{lease}/keepalive") ||
        has_route(call, "etcdserverpb.Lease/LeaseKeepAlive"))
        spare = SPARE_RENEWAL;
    else if (is_later_poll || checks_lock_key(call) || has_route(call, "DELETE /locks/{lock}"))
        bytes = http_request_body(call->http).size;
    else if (!has_route(call, "DELETE /leases/{lease}") &&
             !has_route(call, "etcdserverpb.Lease/LeaseRevoke"))
        return false;
    return client_rates_admit_spare(call_rates(call), call->client_key, spare, bytes, now_ms);
}

uint64_t call_apply_rates(struct call *call, size_t bytes)
{
    struct limit_name met;
    uint64_t now_ms = call_now_ms(call);
    uint64_t wait_ms = client_rates_admit(call_rates(call), call->client_key, bytes, now_ms, &met);
    if (wait_ms == 0 || is_spared(call, bytes, now_ms))
        return 0;
    call->limit = met;
    count_rate_refusal(call);
    return wait_ms;
}

/* Names the queue of the node that has refused call->op with ERR_OVERLOADED. */
static void name_full_queue(struct call *call)
{
    const struct op *op = &call->op;
    bool is_identified = op->identity != NULL && op->identity[0] != '\0';
    const int expensive_bytes = (int)BUDGET_LIMIT_FOR(EXPENSIVE_WRITES_BYTES_MAX);
    if (op->type == OP_CHANGE)
        call_name_limit(call, "%d waiting changes of the members", CHANGES_MAX);
    else if (op->type == OP_BACKUP_OPEN || op->type == OP_BACKUP_READ)
        call_name_limit(call, "%d backups at a time", BACKUPS_MAX);
    else if (op_is_write(op) && call_now_ms(call) >= op->deadline_ms)
        call_name_limit(call, "%" PRIu32 "ms in the queue of writes", call->parameters.timeout_ms);
    else if (!is_identified && op->credential.kind != CREDENTIAL_UNCHECKED)
        call_name_limit(call, "%d requests with unknown credentials", AUTH_RECHECKS_MAX);
    else if (op->type == OP_LOCK_TURN && op->turn->err != OK)
        call_name_limit(call, "a fair share of %" PRIu64 " bytes for the queues of locks",
                        memory_budget(LOCK_VIEWS_BYTES_MAX));
    /* A waiting write that has had its turn was refused as any other write is. */
    else if (op_waits_for_change(op) || (op_waits_for_condition(op) && op->write.waited_us == 0))
        call_name_limit(call, "%d watches and waiting requests", WATCHES_MAX);
    else if (op_is_write(op) && op->write.cost != NOT_EXPENSIVE)
        call_name_limit(call, "a fair share of %d bytes of expensive writes", expensive_bytes);
    else if (op_is_write(op) && call->node_status.role != RAFT_LEADER)
        /* The leader's reply does not say which of its queues was full. */
        call_name_limit(call, "%d writes, or %d bytes of expensive ones, queued at the leader",
                        PROPOSALS_MAX, expensive_bytes);
    else if (op_is_write(op))
        call_name_limit(call, "%d queued writes with %" PRIu64 " bytes in all", PROPOSALS_MAX,
                        memory_budget(PROPOSALS_BYTES_MAX));
    else if (op->read.min_revision > call->node_status.revision)
        call_name_limit(call, "%d reads of future revisions", REVISION_WAITS_MAX);
    else
        call_name_limit(call, "%d waiting reads", READS_MAX);
}

/* ---- Rate limits for writes that copy stored values
 *
 * A revert, or a put that keeps the key's value, can write far more bytes than its request has, and
 * only its result shows how many.  Many such "copying writes" in parallel would all pass a limit on
 * bytes per second before the first was counted.  So under such a limit, each client's copying
 * writes run one at a time.  Only the node's thread touches their queue, api->copying. */

static bool needs_copying_queue(const struct call *call)
{
    const struct op *op = &call->op;
    struct command command;
    if (!call->is_metered || op->type != OP_WRITE || op->write.command == NULL ||
        !client_rates_limit_bytes(call_rates(call), call->client_key) ||
        command_decode(blob_slice(op->write.command), call->worker->ops, &command) != OK)
        return false;
    for (uint32_t i = 0; i < command.n; i++) {
        const struct kv_op *operation = &command.ops[i];
        if (operation->keep_value || (operation->type == KV_REVERT && !operation->dry_run))
            return true;
    }
    return false;
}

static struct call *first_of_client(struct api *api, uint64_t client_key)
{
    struct call *call;
    TAILQ_FOREACH (call, &api->copying.calls, copying.link)
        if (call->client_key == client_key)
            break;
    return call;
}

static void mark_ready(struct api *api, struct call *call)
{
    call->copying.next_ready = api->copying.ready;
    api->copying.ready = call;
}

/* Finishes a copying write.  Counts the bytes that the write copied against the client's rate
 * limit, and marks the client's next copying write as ready to be submitted. */
static void copying_end(struct call *call, uint64_t now_ms)
{
    struct api *api = call->worker->api;
    const struct command_result *result = op_write_result(&call->op);
    bool has_copied = result != NULL && result->err == OK && !result->replayed;
    uint64_t bytes = 0;
    for (uint32_t i = 0; has_copied && i < result->n; i++)
        bytes += result->results[i].copied_bytes;
    client_rates_charge(call_rates(call), call->client_key, bytes, now_ms);
    TAILQ_REMOVE(&api->copying.calls, call, copying.link);
    struct call *next = first_of_client(api, call->client_key);
    if (next != NULL)
        mark_ready(api, next);
}

/* ---- Submitting an op to the node, and completing it */

/* Reports to the rate limiter (admission.h) whether the node recognised the request's token.  Until
 * now the call has counted against the limits of the client's IP address.  If the token is valid,
 * the call counts against the limits of the token's identity from here on. */
static void record_token_validity(struct call *call)
{
    struct admission *admission = call->worker->api->config.admission;
    bool is_known = call->op.identity != NULL && call->op.identity[0] != '\0';
    if (admission != NULL && (is_known || call->op.err == ERR_UNAUTHENTICATED))
        admission_set_verified(admission, &call->op.credential, is_known);
    bool counts_by_address = call->has_client && !(call->client_key & CLIENT_AUTHENTICATED_BIT);
    if (is_known && counts_by_address && call->http != NULL) {
        call_set_client(call);
        if (call->is_metered && (call->client_key & CLIENT_AUTHENTICATED_BIT))
            client_rates_charge_late(call_rates(call), call->client_key, call->metered_bytes,
                                     call_now_ms(call));
    }
    if (admission != NULL && is_known && call->op.credential.login.key != 0)
        admission_renew_login(admission, &call->op.credential, call_wall_ms(call));
}

static bool saw_latest_state(const struct op *completed)
{
    if ((!op_is_read(completed) && !op_is_write(completed)) || completed->read.resumed)
        return false;
    /* CONSISTENCY_AVAILABLE asks for a linearizable read, with a stale read as the fallback.  On a
     * fallback, the node changes the field to CONSISTENCY_STALE.  So if the field is unchanged, the
     * read was linearizable. */
    return completed->read.consistency == CONSISTENCY_LINEARIZABLE ||
           completed->read.consistency == CONSISTENCY_AVAILABLE;
}

/* An API call, such as a stream, may submit many ops with one token.  After `op` has completed,
 * decides whether the call's later ops may skip verifying the token's secret.  Skipping lets a long
 * stream continue after a token from a password login expires, or after the user changes the
 * password. */
static void confirm_token(struct op *op)
{
    bool token_was_accepted = op->err == OK && op->need.identity;
    if (!token_was_accepted)
        return;
    /* Leave `is_confirmed` unset for a call that manages roles or tokens, so that each of its ops
     * verifies the token again.  If an attacker has logged in with a stolen password, changing the
     * password must stop such a call at once. */
    if ((op->need.areas & AREA_AUTH) != 0)
        return;
    /* Set `is_confirmed` if `op` saw the latest state.  A node with stale state might have accepted
     * a token that is no longer valid. */
    if (saw_latest_state(op))
        op->credential.is_confirmed = true;
    /* A watch need not have seen the latest state, because it must be able to start during an
     * election.  Set `is_confirmed` anyway, or a change of the user's password would cut the watch
     * off.  The node still checks that the client's user or token exists and has permission. */
    if (op_waits_for_change(op))
        op->credential.is_confirmed = true;
}

static void record_overload(const struct op *op)
{
    if (op->err == ERR_OVERLOADED && !op->cancelled)
        overload_record(OVERLOAD_QUEUES);
    else if (op->err == ERR_IDEMPOTENCY_FULL)
        overload_record(OVERLOAD_IDEMPOTENCY);
    else if (op->err == ERR_TOO_LARGE && op_write_result(op) != NULL &&
             command_has_type(blob_slice(op->write.command), COMMAND_SET_LEASE))
        overload_record(OVERLOAD_LEASES);
}

/* The node reports a cancelled op as ERR_OVERLOADED.  But the op of a client that may only have
 * half-closed its connection is cancelled for want of a leader (client_check.h), unless it is a
 * read or waits for a condition. */
static bool was_dropped_without_leader(const struct call *call)
{
    const struct op *op = &call->op;
    if (op->err != ERR_OVERLOADED || !op->cancelled || !call->hung_up || call->http == NULL ||
        grpc_stream_of(call->http) != NULL)
        return false;
    return call->node_status.leader == 0 || (op_is_write(op) && !op_waits_for_condition(op));
}

static void on_returned(struct call *call)
{
    call->submitted = false;
    if (call->abandoned) {
        /* An earlier call_end could not free `call`, because the node was still using it. */
        call_end(call);
        return;
    }
    call_release_op(call);
    if (was_dropped_without_leader(call))
        call->op.err = ERR_NO_LEADER;
    record_overload(&call->op);
    if (call->op.err == ERR_OVERLOADED && !call->op.cancelled)
        name_full_queue(call);
    struct admission *admission = call->worker->api->config.admission;
    if (admission != NULL && admission_has_audit(admission)) {
        call->made_revision = max_u64(call->made_revision, made_revision_of(&call->op));
        audit_completed_op(call);
    }
    /* The time that a client has asked to wait is not latency, and does not make a request slow. */
    if (op_waits_for_condition(&call->op))
        call->started_us += call->op.write.waited_us;
    call->has_node_status = true;
    if (call->idempotency_sent && op_write_result(&call->op) != NULL)
        call->replayed = call->replayed || call->op.write.result->replayed;
    if (call->worker->has_thread && call->op.status != NULL)
        call->worker->cached_status = call->node_status;
    if (call->op.credential.kind == CREDENTIAL_TOKEN) {
        record_token_validity(call);
        confirm_token(&call->op);
    }
    accounting_op(call);
    bool allowed = call->op.err != ERR_UNAUTHENTICATED && call->op.err != ERR_FORBIDDEN;
    if (allowed || call->on_auth_error == NULL)
        call->finish(call);
    else
        call->on_auth_error(call);
}

/* Fails call->op with ERR_OVERLOADED without submitting it, as the node does when its queue is
 * full. */
static void refuse_op(struct call *call)
{
    call_release_op(call);
    op_clear_result(&call->op);
    call->op.err = ERR_OVERLOADED;
    call->op.outcome = OUTCOME_NOT_APPLIED;
    call->op.elsewhere = false;
    call->node_status = *worker_node_status(call->worker);
    call->finish(call);
}

static void on_rate_exceeded(struct call *call)
{
    call->submitted = false;
    if (call->abandoned) {
        call_end(call);
        return;
    }
    call->is_over_limit = true;
    /* Without a wait, the write has timed out behind the client's other copying writes. */
    if (call->retry_after_s == 0) {
        call_name_limit(call, "1 revert or copying put at a time");
        overload_record(OVERLOAD_QUEUES);
    } else {
        count_rate_refusal(call);
    }
    refuse_op(call);
}

static void return_to_worker(struct call *call, void (*next)(struct call *))
{
    /* `abandoned` means that call_end has already run, but could not free the call because the node
     * was still working on call->op.  The worker that served the call may no longer exist.  So free
     * the call here, by running call_end again. */
    if (call->abandoned) {
        call->submitted = false;
        call_end(call);
        return;
    }
    call->worker->status_push.is_superseded = true;
    call_from_main(call, call->worker, next);
}

/* Submits the writes in the list api->copying.ready.
 *
 * The list has the copying writes whose turn has come. */
static void submit_ready_copying_writes(struct api *api)
{
    /* Avoid recursion: node_submit may complete a write at once, and the completion callback runs
     * this function again. */
    if (api->copying.is_submitting)
        return;
    api->copying.is_submitting = true;
    while (api->copying.ready != NULL) {
        struct call *call = api->copying.ready;
        api->copying.ready = call->copying.next_ready;
        uint64_t now_ms = call_now_ms(call);
        uint64_t wait_ms = client_rates_recheck_bytes(call_rates(call), call->client_key,
                                                      call->metered_bytes, now_ms, &call->limit);
        bool is_within_rate_limit = wait_ms == 0;
        if (is_within_rate_limit && now_ms < call->op.deadline_ms && !api->detached) {
            /* Replace the call's timeout with the maximum, to make a timeout unlikely.  Only the
             * result shows how many stored bytes this write has copied.  After a timeout there is
             * no result, but the write may still be applied, and would escape the rate limit. */
            call->op.deadline_ms = now_ms + api->defaults.timeout_max_ms;
            node_submit(api->node, &call->op);
        } else {
            call->retry_after_s = (wait_ms + 999) / 1000;
            copying_end(call, now_ms);
            return_to_worker(call, on_rate_exceeded);
        }
    }
    api->copying.is_submitting = false;
}

static void on_op_completed(struct op *op)
{
    struct call *call = op->user;
    if (call->copying.must_queue) {
        copying_end(call, call_now_ms(call));
        submit_ready_copying_writes(call->worker->api);
    }
    return_to_worker(call, on_returned);
}

static void submit(struct call *call)
{
    struct api *api = call->worker->api;
    if (!call->copying.must_queue) {
        node_submit(api->node, &call->op);
        return;
    }
    TAILQ_INSERT_TAIL(&api->copying.calls, call, copying.link);
    if (first_of_client(api, call->client_key) == call)
        mark_ready(api, call);
    submit_ready_copying_writes(api);
}

struct op *call_prepare(struct call *call, enum op_type type)
{
    struct op *op = &call->op;
    if (op_is_write(op) && op->write.command != NULL) {
        blob_unref(call->earlier_command);
        call->earlier_command = blob_ref(op->write.command);
    }
    /* `done` is set only if call->op has been submitted before.  A fresh call->op has no result to
     * free. */
    if (op->done != NULL)
        op_clear(op);
    op->type = type;
    op->read.min_swept_revision = op->read.revision = op->read.sub = 0;
    op->read.at = call->parameters.at;
    op->read.resumed = false;
    if (call->trace.sampled && op_is_write(op))
        op->write.trace = slice_of(&call->trace, FORWARD_TRACE_SIZE);
    return op;
}

/* Submits call->op to the node, with the timeout and consistency in `parameters`.  A caller can
 * pass its own `parameters` in place of the client's, for example to force a linearizable read. */
static void submit_with(struct call *call, const struct parameters *parameters,
                        void (*finish)(struct call *))
{
    struct op *op = &call->op;
    call->finish = finish;
    bool needs_leader = op_is_write(op) || op->type == OP_CHANGE ||
                        (op_is_read(op) && parameters->consistency != CONSISTENCY_STALE);
    op->at_leader = parameters->redirect && needs_leader;
    op->deadline_ms = call_now_ms(call) + parameters->timeout_ms;
    op->read.consistency = parameters->consistency;
    op->read.min_revision = parameters->min_revision;
    op->read.max_stale_ms = parameters->max_stale_ms;
    /* The node normally copies its status to `call->node_status` when the request completes.  With
     * thousands of watches, those copies would take most of the processor time.  So skip the copy
     * for a watch that has begun to stream its response (`call->http` is NULL from then on). */
    op->status = op->type == OP_WATCH && call->http == NULL ? NULL : &call->node_status;
    op->done = on_op_completed;
    op->user = call;
    call_submit_again(call);
}

void call_submit_op(struct call *call, void (*finish)(struct call *))
{
    call->is_read = call->is_read || op_is_read(&call->op);
    submit_with(call, &call->parameters, finish);
}

void call_continue(struct call *call)
{
    call_submit_op(call, call->finish);
}

/* Submits call->op with the request's timeout, but with none of its other parameters. */
static void submit_as(struct call *call, enum consistency consistency, uint64_t min_revision,
                      void (*finish)(struct call *))
{
    const struct parameters parameters = { .timeout_ms = call->parameters.timeout_ms,
                                           .consistency = consistency,
                                           .min_revision = min_revision,
                                           .max_stale_ms = UINT64_MAX };
    submit_with(call, &parameters, finish);
}

void call_submit_linearizable(struct call *call, void (*finish)(struct call *))
{
    submit_as(call, CONSISTENCY_LINEARIZABLE, 0, finish);
}

void call_submit_stale(struct call *call, void (*finish)(struct call *))
{
    submit_as(call, CONSISTENCY_STALE, 0, finish);
}

void call_catch_up_if_possible(struct call *call, void (*finish)(struct call *))
{
    call_prepare(call, OP_BARRIER);
    submit_as(call, CONSISTENCY_AVAILABLE, 0, finish);
}

void call_catch_up_locally(struct call *call, void (*finish)(struct call *))
{
    call_prepare(call, OP_BARRIER);
    submit_as(call, CONSISTENCY_SERIALIZABLE, 0, finish);
}

void call_await_revision(struct call *call, uint64_t revision, void (*finish)(struct call *))
{
    call_prepare(call, OP_BARRIER);
    submit_as(call, CONSISTENCY_STALE, revision, finish);
}

void call_check_revision(struct call *call, uint64_t revision, void (*finish)(struct call *))
{
    call_prepare(call, OP_BARRIER)->read.at = (struct when){ WHEN_REVISION, revision };
    call_submit_op(call, finish);
}

void call_submit_again(struct call *call)
{
    if (!call_reserve_op(call)) {
        refuse_op(call);
        return;
    }
    call->op.client = call->client_key;
    call->copying.must_queue = needs_copying_queue(call);
    call->submitted = true;
    call_to_main(call, call->worker, submit);
}

void call_submit(struct call *call, enum op_type type, void (*finish)(struct call *))
{
    call_prepare(call, type);
    call_submit_op(call, finish);
}

static struct write_op *prepare_write(struct call *call, struct blob *command)
{
    if (command != NULL && idempotency_is_given(&call->idempotency) && !call->idempotency_sent) {
        struct blob *plain = command;
        command = command_encode_idempotent(&call->idempotency, blob_slice(plain));
        call->idempotency_sent = true;
        blob_unref(plain);
    }
    call->is_write = call->is_write || command == NULL || !command_is_readonly(blob_slice(command));
    call_prepare(call, OP_WRITE)->write.command = command;
    return &call->op.write;
}

void call_write(struct call *call, struct blob *command, void (*finish)(struct call *))
{
    prepare_write(call, command);
    call_submit_op(call, finish);
}

void call_preview_revert(struct call *call, struct blob *command, void (*finish)(struct call *))
{
    prepare_write(call, command)->previews_quotas = true;
    call_submit_op(call, finish);
}

void call_write_before_read(struct call *call, struct blob *command, void (*finish)(struct call *))
{
    prepare_write(call, command)->precedes_read = true;
    call_submit_op(call, finish);
}

struct call *call_new_companion(struct call *call, struct blob *command, bool takes_idempotency)
{
    struct call *companion = call_new(call->worker, NULL);
    companion->parameters.timeout_ms = call->parameters.timeout_ms;
    companion->op.credential = call->op.credential;
    companion->op.need = call->op.need;
    companion->client_key = call->client_key;
    companion->has_client = call->has_client;
    if (takes_idempotency) {
        companion->idempotency = call->idempotency;
        call->idempotency_sent = true;
    }
    prepare_write(companion, command);
    return companion;
}

void call_write_when_ready(struct call *call, struct blob *program, void (*finish)(struct call *))
{
    struct write_op *write =
        prepare_write(call, command_encode_must_be_ready(blob_slice(program), true));
    blob_unref(program);
    const struct parameters *asked = &call->parameters;
    write->is_poll = asked->poll_ms != 0 && asked->poll_ms < asked->wait_ms;
    write->wait_until_ms = call_now_ms(call) + (write->is_poll ? asked->poll_ms : asked->wait_ms);
    write->waited_before_ms = asked->resume;
    write->attempt_ms = asked->timeout_ms;
    /* Detect at once if the client disconnects during the wait.  Otherwise the write could remove
     * an item from a queue, with no client left to receive the item. */
    http_request_notice_hang_up(call->http);
    call_submit_op(call, finish);
}

void call_keepalive(struct call *call, uint64_t lease, void (*finish)(struct call *))
{
    call_prepare(call, OP_KEEPALIVE)->keepalive.lease = lease;
    call_submit_op(call, finish);
}

void call_query_ttl(struct call *call, uint64_t lease, void (*finish)(struct call *))
{
    call_prepare(call, OP_KEEPALIVE)->keepalive =
        (struct keepalive_op){ .lease = lease, .query_only = true };
    call_submit_op(call, finish);
}

void call_list(struct call *call, const struct list_query *query, uint64_t revision,
               void (*finish)(struct call *))
{
    call_prepare(call, OP_LIST)->list.query = *query;
    call->op.read.revision = revision;
    call_submit_op(call, finish);
}

void call_resolve(struct call *call, struct when when, void (*finish)(struct call *))
{
    call_prepare(call, OP_RESOLVE)->read.at = when;
    call_submit_linearizable(call, finish);
}

void call_watch(struct call *call, struct watch_cursor *cursor, void (*finish)(struct call *))
{
    call_prepare(call, OP_WATCH)->watch.cursor = cursor;
    call->op.watch.connection = call->connection;
    call_submit_op(call, finish);
}

void call_read_auth(struct call *call, bool only_own, void (*finish)(struct call *))
{
    call_prepare(call, OP_AUTH_LIST)->auth.own = only_own;
    call_submit_op(call, finish);
}

struct members {
    struct node_cluster cluster;
    struct member_change change;
};

void call_read_members(struct call *call, enum op_type type, void (*finish)(struct call *))
{
    struct members *members = memory_new(sizeof *members);
    call->ctx = members;
    call->op.cluster = &members->cluster;
    call_submit(call, type, finish);
}

struct member_change *call_member_change(struct call *call)
{
    return &((struct members *)call->ctx)->change;
}

void call_submit_member_change(struct call *call, void (*finish)(struct call *))
{
    call_prepare(call, OP_CHANGE)->change.request = call_member_change(call);
    call_submit_op(call, finish);
}

void call_close_backup(struct worker *worker, uint64_t id)
{
    struct call *call = call_new(worker, NULL);
    call_prepare(call, OP_BACKUP_CLOSE)->backup_close.id = id;
    call_submit_op(call, call_end);
}

bool path_strip_suffix(struct slice *rest, const char *suffix)
{
    size_t size = strlen(suffix);
    if (rest->size < size ||
        memcmp((const char *)rest->data + rest->size - size, suffix, size) != 0)
        return false;
    rest->size -= size;
    return true;
}

void call_use_short_timeout(struct call *call)
{
    enum { SHORT_TIMEOUT_MS = 1000 };
    if (call->parameters.timeout_ms > SHORT_TIMEOUT_MS)
        call->parameters.timeout_ms = SHORT_TIMEOUT_MS;
}

/* ---- The node's status */

static void on_status_refreshed(struct call *call)
{
    call->worker->cached_status = call->node_status;
    call->worker->refreshing = false;
    call_end(call);
}

const struct node_status *worker_node_status(struct worker *worker)
{
    if (!worker->refreshing && !worker->api->detached) {
        struct call *call = call_new(worker, NULL);
        worker->refreshing = true;
        call_submit(call, OP_STATUS, on_status_refreshed);
    }
    return &worker->cached_status;
}

const struct node_status *call_node_status(struct call *call)
{
    /* While call->op is submitted, the node's thread may be writing to call->node_status. */
    bool is_valid = call->has_node_status && !call->submitted;
    return is_valid ? &call->node_status : worker_node_status(call->worker);
}

bool call_auth_is_enabled(const struct call *call)
{
    const struct api *api = call->worker->api;
    return api->config.admission != NULL && (admission_requires_auth(api->config.admission) ||
                                             api->detached || node_auth_enabled(api->node));
}

bool call_may_omit_credential(const struct call *call)
{
    const struct api *api = call->worker->api;
    return api->config.auth_is_optional ? !api->detached && !node_auth_enabled(api->node)
                                        : !call_auth_is_enabled(call);
}
