/* clean_up.c - frees large stored responses, and removes *leftovers*: a lease whose revocation has
 * met an outage, a place in the queue of a lock, and the jobs that a pop has claimed although the
 * application never got them.  A lease that lives on would keep such a claim for ever.
 *
 * Other clients wait for a lock, so a thread repeats those requests until a node answers.  It does
 * not stop after the time to live, because leases stand still while the cluster has no leader.
 *
 * To *settle* a pop whose outcome is unknown, we send an empty transaction with the pop's
 * idempotency key.  If that succeeds, it has used up the key, and the pop can no longer be applied.
 * If the key is in use, the pop has been applied, and repeating it only fetches its results. */
#include <client/clean_up.h>

#include <base/arithmetic.h>
#include <base/encoding/json_tree.h>
#include <base/os/clock.h>
#include <base/slice.h>
#include <client/buffer.h>
#include <client/response_parser.h>
#include <client/retry.h>
#include <client/sent_operations.h>

#include <cjson/cJSON.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

/* A dead cluster delays holdfast_close, and the freeing of responses, by at most this long. */
enum { BRIEF_MS = 1000 };
enum { CLEANER_PAUSE_MS = 100 };

/* When to give up. */
struct until {
    uint64_t deadline_ms;
    const struct cancel *cancel; /* May be NULL. */
};

static struct until in_ms(uint64_t ms)
{
    return (struct until){ .deadline_ms = clock_boot_ms() + ms };
}

/* ---- requests */

static struct request post(const char *target, struct holdfast_bytes json)
{
    struct request request = request_write("POST", "application/json", json);
    request.target = target;
    return request;
}

/* Replaces the contents of `result` by the response. */
static void run_until(struct holdfast *db, const struct request *request, struct until until,
                      struct result *result)
{
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    call.timeout_ms = (uint32_t)max_u64(saturating_sub(until.deadline_ms, clock_boot_ms()), 1);
    struct request cancellable = *request;
    cancellable.cancel = until.cancel;
    result_clear(result);
    call_run(db, &cancellable, &call, result);
}

static bool has_succeeded(const struct result *result)
{
    return result->public.error == HOLDFAST_OK && !result->failed;
}

bool error_is_outage(enum holdfast_error error)
{
    switch (error) {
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
        return false;
    }
}

/* Returns false if the request has succeeded, or has failed for good. */
static bool may_succeed_later(const struct result *result)
{
    return result->failed || error_is_outage(result->public.error);
}

static void report_cancelled(struct result *result)
{
    result_error(result, HOLDFAST_CANCELLED, "the request was cancelled");
    result->public.code = "";
    result->public.hint = "";
}

/* `key` may be NULL. */
static void remember(struct holdfast *db, enum leftover_kind kind, const struct request *request,
                     const struct idempotency *key)
{
    size_t target_size = strlen(request->target) + 1;
    size_t size = sizeof(struct leftover) + target_size + request->body.size;
    struct leftover *leftover = calloc(1, size);
    if (leftover == NULL)
        return;
    leftover->size = size;
    leftover->kind = kind;
    if (key != NULL) {
        memcpy(leftover->key, key->key, sizeof leftover->key);
        memcpy(leftover->token, key->token, sizeof leftover->token);
    }
    leftover->means_all_keys = request->means_all_keys;
    leftover->body_size = request->body.size;
    memcpy(leftover->request, request->target, target_size);
    slice_copy(leftover->request + target_size, slice_of(request->body.data, request->body.size));
    handle_add_leftover(db, leftover);
}

/* ---- claims */

/* Leaves the pop's results, or an error, in `result`.  The error HOLDFAST_CANCELLED means that the
 * pop was not applied, and never will be. */
static void settle(struct holdfast *db, struct request pop, const struct idempotency *key,
                   struct until until, struct result *result)
{
    struct request empty = post("/txn", holdfast_text("{}"));
    empty.earlier_key = key;
    pop.earlier_key = key;
    run_until(db, &empty, until, result);
    if (has_succeeded(result)) {
        result_clear(result);
        report_cancelled(result);
    } else if (strcmp(result->public.code, "idempotency_key_reused") == 0) {
        run_until(db, &pop, until, result);
        if (has_succeeded(result))
            response_fill(result, RESPONSE_BATCH);
    }
}

/* Deletes the claim, unless it has changed.  Returns false if that must be tried again. */
static bool delete_claim(struct holdfast *db, const struct holdfast_kv *claim, struct until until)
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
        run_until(db, &request, until, result);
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

static bool delete_claims(struct holdfast *db, const struct holdfast_result *r, struct until until)
{
    size_t first_kv = 0;
    for (size_t i = 0; i < r->n_ops; i++) {
        if (is_claim(&r->ops[i]) && !delete_claim(db, &r->kvs[first_kv], until))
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

/* A node reports an error with the outcome "applied" if it cannot send a write's results. */
static bool is_in_doubt(const struct holdfast_result *r)
{
    return r->error != HOLDFAST_OK && r->outcome != HOLDFAST_NOT_APPLIED;
}

/* Concludes a pop that was cancelled while in doubt.  Returns false if it may have left a claim. */
static bool cancel_pop(struct holdfast *db, const struct request *request,
                       const struct idempotency *key, struct until until, struct result *result)
{
    struct holdfast_result *r = &result->public;
    struct request again = post(request->target, request->body);
    again.means_all_keys = request->means_all_keys;
    settle(db, again, key, until, result);
    /* A job that was deleted cannot be given back, so the call succeeds after all. */
    if (!has_succeeded(result) || !has_only_claimed(r))
        return !is_in_doubt(r);
    bool is_done = delete_claims(db, r, until);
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
        struct until until = in_ms(timeout_ms != 0 ? timeout_ms : db->timeout_ms);
        may_leave_claim = !cancel_pop(db, request, key, until, result);
    }
    if (may_leave_claim && sent_operations_claim(request))
        remember(db, LEFTOVER_CLAIMS, request, key);
    if (is_cancelled && r->error != HOLDFAST_OK && may_succeed_later(result))
        report_cancelled(result);
}

/* ---- stored responses */

/* A response that cannot be freed now expires by itself. */
static void free_large_responses(struct holdfast *db, struct until until)
{
    struct request request = post("/txn", holdfast_text("{}"));
    request.is_write = false;
    request.only_acknowledges = true;
    bool works = true;
    for (int i = 0; works && i < DONE_MAX / DONE_PER_WRITE && idempotency_has_large_done(db); i++) {
        struct result *result = result_new();
        if (result == NULL)
            return;
        run_until(db, &request, until, result);
        works = has_succeeded(result);
        holdfast_result_free(&result->public);
    }
}

/* ---- leases and locks */

enum { LEASE_PATH_MAX = sizeof "/leases/0123456789abcdef" };

static struct request revocation(const char *target)
{
    struct request request = request_write("DELETE", NULL, holdfast_bytes(NULL, 0));
    request.target = target;
    return request;
}

/* Repeats a request for a lock without its wait.  That leaves the queue, or gets the lock, which is
 * then released. */
static void withdraw(struct holdfast *db, struct request request, const struct idempotency *key,
                     struct until until, struct result *result)
{
    char path[LEASE_PATH_MAX];
    request.earlier_key = key;
    run_until(db, &request, until, result);
    cJSON *json = has_succeeded(result) ? response_parse(&result->body) : NULL;
    const char *lease = tree_text(json, "lease");
    if (response_is_id(lease)) {
        snprintf(path, sizeof path, "/leases/%s", lease);
        request = revocation(path);
        run_until(db, &request, until, result);
    }
    cJSON_Delete(json);
}

/* ---- removing leftovers */

/* Returns false if it must be tried again. */
static bool undo(struct holdfast *db, const struct leftover *leftover, struct until until)
{
    struct result *result = result_new();
    if (result == NULL)
        return false;
    struct idempotency key = { 0 };
    memcpy(key.key, leftover->key, sizeof leftover->key);
    memcpy(key.token, leftover->token, sizeof leftover->token);
    const char *target = leftover->request, *body = target + strlen(target) + 1;
    struct request request = post(target, holdfast_bytes(body, leftover->body_size));
    request.means_all_keys = leftover->means_all_keys;
    if (leftover->kind == LEFTOVER_CLAIMS) {
        settle(db, request, &key, until, result);
    } else if (leftover->kind == LEFTOVER_WAITER) {
        withdraw(db, request, &key, until, result);
    } else {
        request = revocation(target);
        run_until(db, &request, until, result);
    }
    wipe_secret(key.token, sizeof key.token);
    bool is_done = !may_succeed_later(result) &&
                   (!has_succeeded(result) || delete_claims(db, &result->public, until));
    holdfast_result_free(&result->public);
    return is_done;
}

/* Returns true if none is left. */
static bool remove_leftovers(struct holdfast *db, struct until until)
{
    struct leftover *copy;
    while (handle_copy_leftover(db, &copy)) {
        if (copy == NULL)
            return false;
        bool is_done = undo(db, copy, until);
        if (is_done)
            handle_remove_leftover(db, copy->serial);
        leftover_free(copy);
        if (!is_done)
            return false;
    }
    return true;
}

static bool is_closing(void *arg)
{
    struct holdfast *db = arg;
    pthread_mutex_lock(&db->lock);
    bool closing = db->is_closing;
    pthread_mutex_unlock(&db->lock);
    return closing;
}

static void *run_cleaner(void *arg)
{
    struct holdfast *db = arg;
    const struct cancel cancel = { .wanted = is_closing, .arg = db };
    for (bool is_finished = false; !is_finished;) {
        const struct until until = { clock_boot_ms() + db->timeout_ms, &cancel };
        if (!remove_leftovers(db, until) && !is_closing(db))
            nanosleep(&(struct timespec){ 0, CLEANER_PAUSE_MS * 1000000L }, NULL);
        pthread_mutex_lock(&db->lock);
        is_finished = db->n_leftovers == 0 || db->is_closing;
        if (is_finished)
            db->cleaner_state = CLEANER_FINISHED;
        pthread_mutex_unlock(&db->lock);
    }
    return NULL;
}

/* If no thread can start, tries once itself.  What is left then waits for holdfast_clean_up. */
static void start_cleaner(struct holdfast *db)
{
    pthread_mutex_lock(&db->lock);
    if (db->cleaner_state == CLEANER_FINISHED)
        pthread_join(db->cleaner, NULL);
    if (db->cleaner_state != CLEANER_RUNNING)
        db->cleaner_state =
            handle_start_thread(&db->cleaner, run_cleaner, db) ? CLEANER_RUNNING : CLEANER_NONE;
    bool has_cleaner = db->cleaner_state == CLEANER_RUNNING;
    pthread_mutex_unlock(&db->lock);
    if (!has_cleaner)
        remove_leftovers(db, in_ms(db->timeout_ms));
}

void clean_up_lease(struct holdfast *db, const char *id)
{
    char path[LEASE_PATH_MAX];
    snprintf(path, sizeof path, "/leases/%s", id);
    const struct request request = revocation(path);
    remember(db, LEFTOVER_LEASE, &request, NULL);
    start_cleaner(db);
}

void clean_up_waiter(struct holdfast *db, const struct request *request,
                     const struct idempotency *key)
{
    remember(db, LEFTOVER_WAITER, request, key);
    start_cleaner(db);
}

/* ---- the public functions */

bool holdfast_clean_up(struct holdfast *db, uint32_t timeout_ms)
{
    struct until until = in_ms(timeout_ms != 0 ? timeout_ms : db->timeout_ms);
    if (!remove_leftovers(db, until))
        return false;
    until.deadline_ms = min_u64(until.deadline_ms, clock_boot_ms() + BRIEF_MS);
    free_large_responses(db, until);
    return true;
}

void holdfast_close(struct holdfast *db)
{
    if (db == NULL)
        return;
    pthread_mutex_lock(&db->lock);
    db->is_closing = true;
    bool has_cleaner = db->cleaner_state != CLEANER_NONE;
    pthread_mutex_unlock(&db->lock);
    holdfast_clean_up(db, (uint32_t)min_u64(db->timeout_ms, BRIEF_MS));
    if (has_cleaner)
        pthread_join(db->cleaner, NULL);
    handle_close(db);
}
