/* clean_up.c - frees large stored responses, and gives back the jobs that a pop has claimed
 * although the application never got them.  A lease that lives on would keep such a claim for ever.
 *
 * To *settle* a pop whose outcome is unknown, we send an empty transaction with the pop's
 * idempotency key.  If that succeeds, it has used up the key, and the pop can no longer be applied.
 * If the key is in use, the pop has been applied, and repeating it only fetches its results. */
#include <client/clean_up.h>

#include <base/arithmetic.h>
#include <client/buffer.h>
#include <client/clock.h>
#include <client/response_parser.h>
#include <client/retry.h>
#include <client/sent_operations.h>
#include <holdfast/client.h>

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* A dead cluster delays holdfast_close, and the freeing of responses, by at most this long. */
enum { BRIEF_MS = 1000 };

/* ---- requests */

static struct request post(const char *target, struct holdfast_bytes json)
{
    struct request request = request_write("POST", "application/json", json);
    request.target = target;
    return request;
}

/* Replaces the contents of `result` by the response. */
static void run_until(struct holdfast *db, const struct request *request, uint64_t deadline_ms,
                      struct result *result)
{
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    call.timeout_ms = (uint32_t)max_u64(saturating_sub(deadline_ms, monotonic_ms()), 1);
    result_clear(result);
    call_run(db, request, &call, result);
}

static bool has_succeeded(const struct result *result)
{
    return result->public.error == HOLDFAST_OK && !result->failed;
}

/* Returns false if the request has succeeded, or has failed for good. */
static bool may_succeed_later(const struct result *result)
{
    switch (result->public.error) {
    case HOLDFAST_OVERLOADED:
    case HOLDFAST_NO_LEADER:
    case HOLDFAST_SHUTTING_DOWN:
    case HOLDFAST_STATE_DIFFERS:
    case HOLDFAST_TIMEOUT:
    case HOLDFAST_UNREACHABLE:
    case HOLDFAST_BROKEN_ANSWER:
    case HOLDFAST_SERVER_ERROR:
    case HOLDFAST_UNTRUSTED:
        return true;
    default:
        return result->failed;
    }
}

static void report_cancelled(struct result *result)
{
    result_error(result, HOLDFAST_CANCELLED, "the request was cancelled");
    result->public.code = "";
    result->public.hint = "";
}

/* ---- claims */

/* Leaves the pop's results, or an error, in `result`.  The error HOLDFAST_CANCELLED means that the
 * pop was not applied, and never will be. */
static void settle(struct holdfast *db, struct request pop, const struct idempotency *key,
                   uint64_t deadline_ms, struct result *result)
{
    struct request empty = post("/txn", holdfast_text("{}"));
    empty.earlier_key = key;
    pop.earlier_key = key;
    run_until(db, &empty, deadline_ms, result);
    if (has_succeeded(result)) {
        result_clear(result);
        report_cancelled(result);
    } else if (strcmp(result->public.code, "idempotency_key_reused") == 0) {
        run_until(db, &pop, deadline_ms, result);
        if (has_succeeded(result))
            response_fill(result, RESPONSE_BATCH);
    }
}

/* Deletes the claim, unless it has changed.  Returns false if that must be tried again. */
static bool delete_claim(struct holdfast *db, const struct holdfast_kv *claim, uint64_t deadline_ms)
{
    struct buffer body = { 0 };
    buffer_format(&body, "{\"if\":[{\"revision\":{\"eq\":%" PRIu64 "}", claim->revision);
    buffer_json_bytes(&body, "key", claim->key);
    buffer_text(&body, "}],\"then\":[{\"type\":\"delete\"");
    buffer_json_bytes(&body, "key", claim->key);
    buffer_text(&body, "}]}");
    struct result *result = body.failed ? NULL : result_new();
    bool is_done = false;
    if (result != NULL) {
        const struct request request = post("/txn", holdfast_bytes(body.data, body.size));
        run_until(db, &request, deadline_ms, result);
        is_done = !may_succeed_later(result);
        holdfast_result_free(&result->public);
    }
    buffer_free(&body);
    return is_done;
}

static bool is_claim(const struct holdfast_op_result *op)
{
    return op->type == HOLDFAST_OP_POP && op->n_kvs > 0;
}

static bool delete_claims(struct holdfast *db, const struct holdfast_result *r,
                          uint64_t deadline_ms)
{
    size_t first_kv = 0;
    for (size_t i = 0; i < r->n_ops; i++) {
        if (is_claim(&r->ops[i]) && !delete_claim(db, &r->kvs[first_kv], deadline_ms))
            return false;
        first_kv += r->ops[i].n_kvs;
    }
    return true;
}

/* Returns true if the pops have claimed jobs, and have deleted none. */
static bool has_only_claimed(const struct holdfast_result *r)
{
    bool has_claimed = false;
    for (size_t i = 0; i < r->n_ops; i++) {
        if (is_claim(&r->ops[i]))
            has_claimed = true;
        else if (r->ops[i].type == HOLDFAST_OP_POP && r->ops[i].ok)
            return false;
    }
    return has_claimed;
}

static void give_back_later(struct holdfast *db, const struct request *request,
                            const struct idempotency *key)
{
    size_t target_size = strlen(request->target) + 1;
    struct abandoned_pop *pop = malloc(sizeof *pop + target_size + request->body.size);
    if (pop == NULL)
        return;
    memcpy(pop->key, key->key, sizeof pop->key);
    memcpy(pop->token, key->token, sizeof pop->token);
    pop->means_all_keys = request->means_all_keys;
    pop->body_size = request->body.size;
    memcpy(pop->request, request->target, target_size);
    memcpy(pop->request + target_size, request->body.data, request->body.size);
    handle_add_abandoned_pop(db, pop);
}

/* Returns false if it must be tried again. */
static bool give_back(struct holdfast *db, const struct abandoned_pop *pop, uint64_t deadline_ms)
{
    struct result *result = result_new();
    if (result == NULL)
        return false;
    struct idempotency key = { 0 };
    memcpy(key.key, pop->key, sizeof pop->key);
    memcpy(key.token, pop->token, sizeof pop->token);
    const char *target = pop->request, *body = target + strlen(target) + 1;
    struct request request = post(target, holdfast_bytes(body, pop->body_size));
    request.means_all_keys = pop->means_all_keys;
    settle(db, request, &key, deadline_ms, result);
    wipe_secret(key.token, sizeof key.token);
    bool is_done = has_succeeded(result) ? delete_claims(db, &result->public, deadline_ms)
                                         : !may_succeed_later(result);
    holdfast_result_free(&result->public);
    return is_done;
}

/* A node reports an error with the outcome "applied" if it cannot send a write's results. */
static bool is_in_doubt(const struct holdfast_result *r)
{
    return r->error != HOLDFAST_OK && r->outcome != HOLDFAST_NOT_APPLIED;
}

/* Concludes a pop that was cancelled while in doubt.  Returns false if it may have left a claim. */
static bool cancel_pop(struct holdfast *db, const struct request *request,
                       const struct idempotency *key, uint64_t deadline_ms, struct result *result)
{
    struct holdfast_result *r = &result->public;
    struct request again = post(request->target, request->body);
    again.means_all_keys = request->means_all_keys;
    settle(db, again, key, deadline_ms, result);
    /* A job that was deleted cannot be given back, so the call succeeds after all. */
    if (!has_succeeded(result) || !has_only_claimed(r))
        return !is_in_doubt(r);
    bool is_done = delete_claims(db, r, deadline_ms);
    result_clear(result);
    result_error(result, HOLDFAST_CANCELLED,
                 "the request was cancelled after it had claimed a job%s",
                 is_done ? ", which is back in its queue" : "");
    r->outcome = HOLDFAST_APPLIED;
    return is_done;
}

void clean_up_after_operations(struct holdfast *db, const struct request *request,
                               const struct idempotency *key, uint32_t timeout_ms,
                               struct result *result)
{
    struct holdfast_result *r = &result->public;
    if (r->error == HOLDFAST_FORKED)
        return;
    bool is_cancelled = request_is_cancelled(request);
    /* With a key of its own, the application can still fetch the result. */
    bool is_ours = key->is_generated && key->outcome_unknown;
    bool may_leave_claim = is_ours && is_in_doubt(r);
    if (is_cancelled && may_leave_claim && sent_operations_pop(request)) {
        uint64_t deadline_ms = monotonic_ms() + (timeout_ms != 0 ? timeout_ms : db->timeout_ms);
        may_leave_claim = !cancel_pop(db, request, key, deadline_ms, result);
    }
    if (may_leave_claim && sent_operations_claim(request))
        give_back_later(db, request, key);
    if (is_cancelled && r->error != HOLDFAST_OK && may_succeed_later(result))
        report_cancelled(result);
}

/* ---- stored responses */

/* A response that cannot be freed now expires by itself. */
static void free_large_responses(struct holdfast *db, uint64_t deadline_ms)
{
    struct request request = post("/txn", holdfast_text("{}"));
    request.is_write = false;
    request.only_acknowledges = true;
    bool works = true;
    for (int i = 0; works && i < DONE_MAX / DONE_PER_WRITE && idempotency_has_large_done(db); i++) {
        struct result *result = result_new();
        if (result == NULL)
            return;
        run_until(db, &request, deadline_ms, result);
        works = has_succeeded(result);
        holdfast_result_free(&result->public);
    }
}

/* ---- the public functions */

bool holdfast_clean_up(struct holdfast *db, uint32_t timeout_ms)
{
    uint64_t deadline_ms = monotonic_ms() + (timeout_ms != 0 ? timeout_ms : db->timeout_ms);
    struct abandoned_pop *pop;
    while ((pop = handle_take_abandoned_pop(db)) != NULL) {
        if (!give_back(db, pop, deadline_ms)) {
            handle_add_abandoned_pop(db, pop);
            return false;
        }
        abandoned_pop_free(pop);
    }
    free_large_responses(db, min_u64(deadline_ms, monotonic_ms() + BRIEF_MS));
    return true;
}

void holdfast_close(struct holdfast *db)
{
    if (db == NULL)
        return;
    holdfast_clean_up(db, (uint32_t)min_u64(db->timeout_ms, BRIEF_MS));
    handle_close(db);
}
