/* leases.c - leases and locks that the library renews in the background.
 *
 * After a successful renewal, a lease is certain to last for its time to live (TTL), counted from
 * the moment when the renewal was *sent*.  A lease keeps running out while this machine is
 * suspended, so the library reads the boot clock, which counts that time too.  One thread renews
 * the lease four times per TTL, or more often if the TTL is long.
 *
 * If renewals fail, the lease counts as lost when only a quarter of the TTL is left.  The
 * application then has time to stop before another client gets the lock.  A second thread reports
 * the loss, because the renewing thread can block beyond its timeout, for example in a name lookup.
 * With HOLDFAST_OUTLAST_OUTAGES the renewals go on instead, because a lease stands still while the
 * cluster has no leader.
 *
 * Another client can delete a lock's key while the lease is still alive, so each renewal of a lock
 * also checks that key. */
#include <base/arithmetic.h>
#include <base/encoding/json_tree.h>
#include <base/os/clock.h>
#include <client/buffer.h>
#include <client/clean_up.h>
#include <client/fork.h>
#include <client/handle.h>
#include <client/idempotency.h>
#include <client/outgoing_request.h>
#include <client/requests.h>
#include <client/response_parser.h>
#include <client/result_memory.h>
#include <holdfast/client.h>

#include <cjson/cJSON.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    DEFAULT_TTL_MS = 15 * 1000,
    RENEWALS_PER_TTL = 4,
    /* Keeps the connection in use (CONNECTION_AGE_MAX_S), so that a renewal needs no name server.
     */
    LEASE_RENEW_MAX_MS = 15 * 1000,
    LOCK_RENEW_MAX_MS = 1000,
    RENEW_AGAIN_MS = 50,
    REFUSED_PAUSE_MIN_MS = 250,
    /* The longest single sleep.  The timer of a condition variable stops while the machine is
     * suspended, so the threads wake this often to check how much of the lease is left. */
    SLEEP_MAX_MS = 250,
    WAIT_MIN_MS = 100, /* A request for a lock does not wait for less than this. */
    ID_SIZE = 16,
};

struct holdfast_lease {
    struct holdfast *db;
    struct holdfast_lease_options options;
    char id[ID_SIZE + 1];
    uint64_t token;
    /* The key in the store whose existence means that we hold the lock.  It is empty for a lease
     * without a lock. */
    struct buffer key;
    /* The value of fork_generation() when the lease was created.  If the current value differs,
     * this process is a forked child.  A child must not touch `renewer`, `watchdog` or `lock`: the
     * two threads do not exist there, and the mutex may stay locked for ever. */
    unsigned generation;
    pthread_t renewer, watchdog;
    pthread_mutex_t lock; /* Protects `stopped` and `valid_until_ms`. */
    pthread_cond_t changed;
    bool stopped; /* True once the lease was closed or lost.  Both threads then end. */
    /* The lease is certain to last until this time, on the clock of clock_boot_ms().  It is 0 if
     * the cluster has reported that the lease is gone. */
    uint64_t valid_until_ms;
};

/* ---- renewing */

/* Checks that the lock's key still exists and is bound to this lease.  If it is not, the returned
 * result has the error HOLDFAST_NOT_FOUND. */
static struct holdfast_result *check_key(const struct holdfast_lease *lease,
                                         const struct holdfast_call *call)
{
    struct holdfast_range range = HOLDFAST_RANGE_INIT;
    range.prefix = holdfast_text(lease->key.data);
    range.limit = 1;
    range.keys_only = true;
    struct holdfast_result *r = holdfast_list(lease->db, &range, call);
    if (r->error != HOLDFAST_OK)
        return r;
    bool is_same_key = r->n_kvs == 1 && r->kvs->create_revision == lease->token;
    if (is_same_key && r->kvs->lease != NULL && strcmp(r->kvs->lease, lease->id) == 0)
        return r;
    holdfast_result_free(r);
    return result_failure(HOLDFAST_NOT_FOUND, "the key of the lock was deleted or replaced");
}

/* Returns true if the response to a keepalive has the lock's token, so its key needs no check. */
static bool confirms_key(const struct holdfast_lease *lease, struct holdfast_result *renewed)
{
    cJSON *json = response_parse(&((struct result *)renewed)->body);
    bool confirms = cJSON_GetNumberValue(tree_get(json, "token")) == (double)lease->token;
    cJSON_Delete(json);
    return confirms;
}

static struct holdfast_result *renew(struct holdfast_lease *lease, uint64_t timeout_ms)
{
    const struct request request = { .method = "POST",
                                     .takes_timeout = true,
                                     .wants_leader = true };
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    struct buffer target = { 0 };
    buffer_format(&target, "/leases/%s/keepalive", lease->id);
    call.timeout_ms = (uint32_t)min_u64(timeout_ms, lease->db->timeout_ms);
    uint64_t sent_ms = clock_boot_ms();
    struct holdfast_result *r = request_run(lease->db, request, &target, &call, RESPONSE_DOCUMENT);
    if (r->error == HOLDFAST_OK && lease->key.size > 0 && !confirms_key(lease, r)) {
        holdfast_result_free(r);
        r = check_key(lease, &call);
    }
    pthread_mutex_lock(&lease->lock);
    if (r->error == HOLDFAST_OK)
        lease->valid_until_ms = sent_ms + lease->options.ttl_ms;
    else if (r->error == HOLDFAST_NOT_FOUND)
        lease->valid_until_ms = 0;
    pthread_cond_broadcast(&lease->changed);
    pthread_mutex_unlock(&lease->lock);
    return r;
}

/* Sleeps for at most `ms`, but may return earlier.  Returns false if the lease was closed or lost,
 * and the thread should end. */
static bool sleep_unless_stopped(struct holdfast_lease *lease, uint64_t ms)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_nsec += (long)min_u64(ms, SLEEP_MAX_MS) * 1000000;
    until.tv_sec += until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    pthread_mutex_lock(&lease->lock);
    if (!lease->stopped)
        pthread_cond_timedwait(&lease->changed, &lease->lock, &until);
    bool open = !lease->stopped;
    pthread_mutex_unlock(&lease->lock);
    return open;
}

/* Signals the lease's two background threads to end, without waiting for them.  Returns true if the
 * cluster has reported that the lease or its lock no longer exists. */
static bool stop_threads(struct holdfast_lease *lease)
{
    pthread_mutex_lock(&lease->lock);
    lease->stopped = true;
    bool revoked = lease->valid_until_ms == 0;
    pthread_cond_broadcast(&lease->changed);
    pthread_mutex_unlock(&lease->lock);
    return revoked;
}

/* Returns the lease's safety margin, a quarter of its time to live. */
static uint64_t safety_margin_ms(const struct holdfast_lease *lease)
{
    return lease->options.ttl_ms / RENEWALS_PER_TTL;
}

static bool outlasts_outages(const struct holdfast_lease *lease)
{
    return (lease->options.flags & HOLDFAST_OUTLAST_OUTAGES) != 0 && lease->key.size == 0;
}

/* Returns the time that a renewal has before the lease counts as lost, or 0 if it is lost. */
static uint64_t time_to_renew_ms(struct holdfast_lease *lease)
{
    if (!outlasts_outages(lease))
        return saturating_sub(holdfast_lease_left_ms(lease), safety_margin_ms(lease));
    pthread_mutex_lock(&lease->lock);
    bool has_ended = lease->valid_until_ms == 0;
    pthread_mutex_unlock(&lease->lock);
    return has_ended ? 0 : lease->options.ttl_ms / 2; /* As much as any first attempt has. */
}

static void *renew_loop(void *arg)
{
    struct holdfast_lease *lease = arg;
    bool is_lock = lease->key.size > 0;
    uint64_t interval_ms = min_u64(lease->options.ttl_ms / RENEWALS_PER_TTL,
                                   is_lock ? LOCK_RENEW_MAX_MS : LEASE_RENEW_MAX_MS);
    uint64_t renew_at_left_ms = lease->options.ttl_ms - interval_ms;
    uint64_t pause_ms = 0, backoff_ms = 0, retry_at_ms = 0;
    unsigned token_version = 0;
    while (sleep_unless_stopped(lease, pause_ms)) {
        uint64_t left_ms = holdfast_lease_left_ms(lease), timeout_ms = time_to_renew_ms(lease);
        if (timeout_ms == 0)
            break;
        if (left_ms > renew_at_left_ms) {
            pause_ms = left_ms - renew_at_left_ms;
        } else if (clock_boot_ms() < retry_at_ms &&
                   token_version == handle_token_version(lease->db)) {
            pause_ms = saturating_sub(retry_at_ms, clock_boot_ms());
        } else {
            token_version = handle_token_version(lease->db);
            struct holdfast_result *r = renew(lease, timeout_ms);
            /* The renewal has also kept alive any claim that the application does not know of. */
            if (r->error == HOLDFAST_OK)
                holdfast_clean_up(lease->db, (uint32_t)min_u64(interval_ms, lease->db->timeout_ms));
            /* A refusal comes at once, and may last for ever. */
            bool is_refused = r->http_status >= 400 && r->http_status < 500;
            backoff_ms = is_refused ? max_u64(2 * backoff_ms, REFUSED_PAUSE_MIN_MS) : 0;
            backoff_ms = min_u64(backoff_ms, LEASE_RENEW_MAX_MS);
            /* It may also end just in time, so no pause takes all that is left. */
            uint64_t most_ms =
                left_ms > 0 ? max_u64(left_ms / 2, REFUSED_PAUSE_MIN_MS) : backoff_ms;
            retry_at_ms = clock_boot_ms() + min_u64(backoff_ms, most_ms);
            holdfast_result_free(r);
            pause_ms = left_ms > 0 ? RENEW_AGAIN_MS : SLEEP_MAX_MS;
        }
    }
    return NULL;
}

static void *report_loss(void *arg)
{
    struct holdfast_lease *lease = arg;
    const struct holdfast_lease_options *o = &lease->options;
    for (uint64_t ms; (ms = time_to_renew_ms(lease)) > 0;)
        if (!sleep_unless_stopped(lease, ms))
            return NULL;
    bool revoked = stop_threads(lease);
    if (o->lost != NULL)
        o->lost(o->arg, revoked);
    return NULL;
}

/* ---- setup and teardown */

static struct holdfast_lease *lease_new(struct holdfast *db,
                                        const struct holdfast_lease_options *options)
{
    pthread_condattr_t monotonic;
    struct holdfast_lease *lease = calloc(1, sizeof(*lease));
    if (lease == NULL)
        return NULL;
    lease->db = db;
    lease->generation = fork_generation();
    if (options != NULL)
        memcpy(&lease->options, options, (size_t)min_u64(options->size, sizeof(*options)));
    if (lease->options.ttl_ms == 0)
        lease->options.ttl_ms = DEFAULT_TTL_MS;
    pthread_mutex_init(&lease->lock, NULL);
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&lease->changed, &monotonic);
    pthread_condattr_destroy(&monotonic);
    return lease;
}

static void lease_free(struct holdfast_lease *lease)
{
    if (!fork_is_inherited(lease->generation)) {
        pthread_cond_destroy(&lease->changed);
        pthread_mutex_destroy(&lease->lock);
    }
    buffer_free(&lease->key);
    free(lease);
}

static struct holdfast_result *leave_to_parent(struct holdfast_lease *lease)
{
    lease_free(lease);
    return result_failure(HOLDFAST_FORKED, "the lease belongs to the parent process");
}

static bool read_grant(struct holdfast_lease *lease, struct holdfast_result *r)
{
    struct result *result = (struct result *)r;
    struct holdfast_bytes key;
    cJSON *json = response_parse(&result->body);
    const char *id = tree_text(json, "lease");
    double token = cJSON_GetNumberValue(tree_get(json, "token"));
    bool valid = response_is_id(id);
    if (valid)
        memcpy(lease->id, id, ID_SIZE);
    /* If the response is for a lock, it also has a fencing token and the lock's key. */
    if (token > 0 && token < (double)INT64_MAX) {
        lease->token = (uint64_t)token;
        valid = valid && response_read_key(result, json, &key);
        if (valid)
            buffer_add(&lease->key, key.data, key.size);
    }
    cJSON_Delete(json);
    return valid;
}

/* Starts the two threads of a new lease.  Returns NULL on success, or else an error result. */
static struct holdfast_result *start_threads(struct holdfast_lease *lease)
{
    if (lease->key.failed)
        return result_no_memory(HOLDFAST_UNKNOWN);
    /* The time to live counts from before the request for the lease.  That is long ago if the
     * request was retried, or had to wait for a lock. */
    if (holdfast_lease_left_ms(lease) < lease->options.ttl_ms - safety_margin_ms(lease)) {
        struct holdfast_result *renewed = renew(lease, UINT32_MAX);
        if (renewed->error != HOLDFAST_OK)
            return renewed;
        holdfast_result_free(renewed);
    }
    if (holdfast_lease_left_ms(lease) <= safety_margin_ms(lease))
        return result_failure(HOLDFAST_TIMEOUT, "the first renewal took most of the time to live");
    if (handle_start_thread(&lease->renewer, renew_loop, lease)) {
        if (handle_start_thread(&lease->watchdog, report_loss, lease))
            return NULL;
        stop_threads(lease);
        pthread_join(lease->renewer, NULL);
    }
    return result_failure(HOLDFAST_NO_MEMORY, "cannot start a thread to renew the lease");
}

/* Starts to renew a lease.  `granted` is the cluster's response to the request for the lease, and
 * may be an error.  Takes ownership of `lease` and `granted`.
 *
 * On success, stores `lease` in *out and returns `granted`.  On failure, frees `lease` and returns
 * the error.  A lease that the cluster has granted is then revoked in the background. */
static struct holdfast_result *start_renewing(struct holdfast_lease *lease,
                                              struct holdfast_result *granted,
                                              struct holdfast_lease **out)
{
    struct holdfast_result *failure = granted;
    if (granted->error == HOLDFAST_OK) {
        if (read_grant(lease, granted))
            failure = start_threads(lease);
        else
            failure = result_failure(HOLDFAST_BROKEN_ANSWER, "the response lacks the lease or key");
        if (failure == NULL) {
            *out = lease;
            return granted;
        }
        holdfast_result_free(granted);
        if (lease->id[0] != '\0' && !fork_is_inherited(lease->generation))
            clean_up_lease(lease->db, lease->id);
    }
    lease_free(lease);
    return failure;
}

struct holdfast_result *holdfast_lease_open(struct holdfast *db,
                                            const struct holdfast_lease_options *options,
                                            struct holdfast_lease **out)
{
    char body[64];
    struct holdfast_lease *lease = lease_new(db, options);
    *out = NULL;
    if (lease == NULL)
        return result_no_memory(HOLDFAST_NOT_APPLIED);
    snprintf(body, sizeof(body), "{\"ttl\":\"%" PRIu64 "ms\"}", lease->options.ttl_ms);
    lease->valid_until_ms = clock_boot_ms() + lease->options.ttl_ms;
    return start_renewing(lease, holdfast_request(db, "POST", "/leases", holdfast_text(body), NULL),
                          out);
}

static struct buffer lock_target(const struct holdfast_lease *lease, struct holdfast_bytes name)
{
    struct buffer target = { 0 };
    buffer_text(&target, "/locks/");
    buffer_percent(&target, name, false);
    buffer_format(&target, "?ttl=%" PRIu64 "ms", lease->options.ttl_ms);
    if (lease->options.limit > 1)
        buffer_format(&target, "&limit=%" PRIu64, lease->options.limit);
    return target;
}

/* Gives up, in the background, the place or the lock that an unanswered request may have. */
static void leave_queue(const struct holdfast_lease *lease, struct holdfast_bytes name,
                        struct request request)
{
    const char *resume = *request.last_resume;
    if (!request.last_key->outcome_unknown && resume[0] == '\0')
        return;
    struct buffer target = lock_target(lease, name);
    if (resume[0] != '\0')
        buffer_format(&target, "&resume=%s", resume);
    request.target = target.data;
    if (!target.failed)
        clean_up_waiter(lease->db, &request, request.last_key);
    buffer_free(&target);
}

static struct holdfast_result *request_lock(struct holdfast_lease *lease,
                                            struct holdfast_bytes name, uint64_t wait_ms)
{
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    struct buffer target = lock_target(lease, name), body = { 0 };
    struct holdfast_bytes value = lease->options.value;
    struct idempotency key = { 0 };
    char resume[RESUME_SIZE + 1] = "";
    buffer_json_bytes(&body, "value", value.size > 0 ? value : holdfast_text(""));
    buffer_text(&body, "}");
    if (!body.failed)
        /* buffer_json_bytes began with a comma.  Replace it by the object's opening brace. */
        body.data[0] = '{';
    const struct cancel cancel = { .wanted = lease->options.cancelled,
                                   .arg = lease->options.arg,
                                   .leaves_queue = true };
    struct request request =
        request_write("POST", "application/json", holdfast_bytes(body.data, body.size));
    request.wait_ms = wait_ms >= WAIT_MIN_MS ? wait_ms : 0;
    /* Each poll renews the lease, so a process that hangs keeps its place for only one TTL. */
    request.poll_ms = (uint32_t)min_u64(lease->options.ttl_ms / RENEWALS_PER_TTL, UINT32_MAX);
    request.retrying = lease->options.retrying;
    request.retrying_arg = lease->options.arg;
    request.cancel = cancel.wanted != NULL ? &cancel : NULL;
    request.waiting = lease->options.waiting;
    request.last_key = &key;
    request.last_resume = &resume;
    target.failed = target.failed || body.failed;
    lease->valid_until_ms = clock_boot_ms() + lease->options.ttl_ms;
    struct holdfast_result *r = request_run(lease->db, request, &target, &call, RESPONSE_DOCUMENT);
    if (error_is_outage(r->error))
        leave_queue(lease, name, request);
    wipe_secret(key.token, sizeof key.token);
    buffer_free(&body);
    return r;
}

static struct holdfast_result *revoke_and_free_lease(struct holdfast_lease *lease)
{
    char path[ID_SIZE + 16];
    snprintf(path, sizeof(path), "/leases/%s", lease->id);
    struct holdfast_result *r =
        holdfast_request(lease->db, "DELETE", path, holdfast_bytes(NULL, 0), NULL);
    if (error_is_outage(r->error))
        clean_up_lease(lease->db, lease->id);
    lease_free(lease);
    return r;
}

/* Ends a lock request after the application has cancelled it, and frees `lease` and `response`.  If
 * the lock was granted just before the cancellation, releases the lock by revoking its lease. */
static struct holdfast_result *cancel_lock(struct holdfast_lease *lease,
                                           struct holdfast_result *response)
{
    if (response->error == HOLDFAST_OK && read_grant(lease, response))
        holdfast_result_free(revoke_and_free_lease(lease));
    else
        lease_free(lease);
    holdfast_result_free(response);
    return result_failure(HOLDFAST_CANCELLED, "the request for the lock was cancelled");
}

struct holdfast_result *holdfast_lock(struct holdfast *db, struct holdfast_bytes name,
                                      const struct holdfast_lease_options *options,
                                      struct holdfast_lease **out)
{
    struct holdfast_lease *lease = lease_new(db, options);
    *out = NULL;
    if (lease == NULL)
        return result_no_memory(HOLDFAST_NOT_APPLIED);
    uint64_t begun_ms = clock_boot_ms(), wait_ms = lease->options.wait_ms, left_ms = wait_ms;
    for (;;) {
        unsigned token_version = handle_token_version(db);
        struct holdfast_result *r = request_lock(lease, name, left_ms);
        bool cancelled = r->error != HOLDFAST_FORKED && lease->options.cancelled != NULL &&
                         lease->options.cancelled(lease->options.arg);
        if (fork_is_inherited(lease->generation)) {
            holdfast_result_free(r);
            return leave_to_parent(lease);
        }
        if (cancelled)
            return cancel_lock(lease, r);
        left_ms = saturating_sub(wait_ms, clock_boot_ms() - begun_ms);
        bool has_lost_place = r->error == HOLDFAST_CONDITION_FAILED;
        bool may_wait_on = has_lost_place || handle_renew_token(db, r, token_version);
        if (!may_wait_on || left_ms < WAIT_MIN_MS)
            return start_renewing(lease, r, out);
        holdfast_result_free(r);
        /* The cluster has answered, so from now on the wait outlasts any outage. */
        left_ms = min_u64(left_ms, HOLDFAST_WAIT_FOREVER - 1);
    }
}

struct holdfast_result *holdfast_lease_close(struct holdfast_lease *lease)
{
    if (lease == NULL)
        return result_failure(HOLDFAST_BAD_ARGUMENT, "there is no lease to close");
    if (fork_is_inherited(lease->generation))
        return leave_to_parent(lease);
    if (pthread_equal(pthread_self(), lease->watchdog))
        return result_failure(HOLDFAST_BAD_ARGUMENT,
                              "a lease cannot be closed by its own callback");
    stop_threads(lease);
    pthread_join(lease->watchdog, NULL);
    pthread_join(lease->renewer, NULL);
    return revoke_and_free_lease(lease);
}

const char *holdfast_lease_id(const struct holdfast_lease *lease)
{
    return lease->id;
}

const char *holdfast_lease_key(const struct holdfast_lease *lease)
{
    return lease->key.data;
}

uint64_t holdfast_lease_token(const struct holdfast_lease *lease)
{
    return lease->token;
}

uint64_t holdfast_lease_left_ms(struct holdfast_lease *lease)
{
    if (fork_is_inherited(lease->generation))
        return 0;
    pthread_mutex_lock(&lease->lock);
    uint64_t valid_until_ms = lease->valid_until_ms;
    pthread_mutex_unlock(&lease->lock);
    return saturating_sub(valid_until_ms, clock_boot_ms());
}
