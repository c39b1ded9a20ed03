/* leases.c - leases and locks that a thread renews.
 *
 * A lease is valid for its time to live from the moment when the last answered renewal was *sent*.
 * It is renewed four times in that time.  It counts as lost when only a quarter is left, so that
 * its user can stop before another client has the lock. */
#include "internal.h"

#include <cjson/cJSON.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    TTL_MS = 15 * 1000,
    PARTS = 4,
    RENEW_AGAIN_MS = 50,
    SLEEP_MAX_MS = 250, /* the timer stops while the machine is suspended */
    WAIT_MIN_MS = 100,  /* of one request for a lock */
    WAIT_MAX_MS = 10 * 60 * 1000,
    ID_SIZE = 16,
};

struct holdfast_lease {
    struct holdfast *db;
    struct holdfast_lease_options options;
    char id[ID_SIZE + 1];
    uint64_t token;
    pthread_t thread;
    pthread_mutex_t lock; /* for the rest */
    pthread_cond_t closed;
    bool closing;
    uint64_t until_ms; /* 0: revoked */
};

static uint64_t min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* ---- renewing */

static struct holdfast_result *renew(struct holdfast_lease *lease, uint64_t timeout_ms)
{
    char path[ID_SIZE + 32];
    snprintf(path, sizeof(path), "/leases/%s/keepalive", lease->id);
    const struct request request = { .method = "POST", .target = path, .has_body = true,
                                     .takes_timeout = true, .wants_leader = true };
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    struct result *result = result_new();
    if (result == NULL)
        return result_no_memory(HOLDFAST_NOT_APPLIED);
    call.timeout_ms = (uint32_t)min_u64(timeout_ms, lease->db->timeout_ms);
    uint64_t sent_ms = monotonic_ms();
    call_run(lease->db, &request, &call, result);
    struct holdfast_result *r = result_finish(result);
    pthread_mutex_lock(&lease->lock);
    if (r->error == HOLDFAST_OK)
        lease->until_ms = sent_ms + lease->options.ttl_ms;
    else if (r->error == HOLDFAST_NOT_FOUND)
        lease->until_ms = 0;
    pthread_mutex_unlock(&lease->lock);
    return r;
}

/* False: the lease is being closed. */
static bool sleep_unless_closed(struct holdfast_lease *lease, uint64_t ms)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_nsec += (long)min_u64(ms, SLEEP_MAX_MS) * 1000000;
    until.tv_sec += until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    pthread_mutex_lock(&lease->lock);
    if (!lease->closing)
        pthread_cond_timedwait(&lease->closed, &lease->lock, &until);
    bool open = !lease->closing;
    pthread_mutex_unlock(&lease->lock);
    return open;
}

static void *renew_loop(void *arg)
{
    struct holdfast_lease *lease = arg;
    const struct holdfast_lease_options *o = &lease->options;
    uint64_t part = o->ttl_ms / PARTS, pause_ms = 0;
    while (sleep_unless_closed(lease, pause_ms)) {
        uint64_t left = holdfast_lease_left_ms(lease);
        if (left <= part) {
            if (o->lost != NULL)
                o->lost(o->arg, lease->until_ms == 0);
            break;
        }
        if (left > o->ttl_ms - part) {
            pause_ms = left - (o->ttl_ms - part);
        } else {
            holdfast_result_free(renew(lease, left - part));
            pause_ms = lease->until_ms == 0 ? 0 : RENEW_AGAIN_MS;
        }
    }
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
    if (options != NULL)
        memcpy(&lease->options, options, (size_t)min_u64(options->size, sizeof(*options)));
    if (lease->options.ttl_ms == 0)
        lease->options.ttl_ms = TTL_MS;
    pthread_mutex_init(&lease->lock, NULL);
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&lease->closed, &monotonic);
    pthread_condattr_destroy(&monotonic);
    return lease;
}

static void lease_free(struct holdfast_lease *lease)
{
    pthread_cond_destroy(&lease->closed);
    pthread_mutex_destroy(&lease->lock);
    free(lease);
}

static bool read_grant(struct holdfast_lease *lease, const struct holdfast_result *r)
{
    cJSON *json = response_parse(&((const struct result *)r)->body);
    const char *id = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(json, "lease"));
    double token = cJSON_GetNumberValue(cJSON_GetObjectItemCaseSensitive(json, "token"));
    bool valid = id != NULL && strlen(id) == ID_SIZE && strspn(id, "0123456789abcdef") == ID_SIZE;
    if (valid)
        memcpy(lease->id, id, ID_SIZE);
    if (token > 0 && token < 0x1p63)
        lease->token = (uint64_t)token;
    cJSON_Delete(json);
    return valid;
}

/* Returns NULL, or why the lease cannot be used. */
static struct holdfast_result *start(struct holdfast_lease *lease)
{
    sigset_t all, before;
    /* The grant may be old: the request has waited, or was a retry. */
    struct holdfast_result *renewed = renew(lease, UINT32_MAX);
    if (renewed->error != HOLDFAST_OK)
        return renewed;
    holdfast_result_free(renewed);
    if (holdfast_lease_left_ms(lease) <= lease->options.ttl_ms / PARTS)
        return result_failure(HOLDFAST_TIMEOUT, "the first renewal took most of the time to live");
    sigfillset(&all); /* leave signals to the application's threads */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int error = pthread_create(&lease->thread, NULL, renew_loop, lease);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return error == 0
               ? NULL
               : result_failure(HOLDFAST_NO_MEMORY, "cannot start a thread to renew the lease");
}

/* Takes the lease and the response to its request.  After a failure the lease expires by itself. */
static struct holdfast_result *start_renewing(struct holdfast_lease *lease,
                                              struct holdfast_result *granted,
                                              struct holdfast_lease **out)
{
    struct holdfast_result *failure = granted;
    if (granted->error == HOLDFAST_OK) {
        failure = read_grant(lease, granted)
                      ? start(lease)
                      : result_failure(HOLDFAST_BROKEN_ANSWER, "the response has no lease");
        if (failure == NULL) {
            *out = lease;
            return granted;
        }
        holdfast_result_free(granted);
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
    return start_renewing(lease, holdfast_request(db, "POST", "/leases", holdfast_text(body), NULL),
                          out);
}

static struct holdfast_result *request_lock(struct holdfast_lease *lease,
                                            struct holdfast_bytes name, uint64_t wait_ms)
{
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    struct buffer no_wait = { 0 }, waiting = { 0 }, body = { 0 };
    struct holdfast_bytes value = lease->options.value;
    struct result *result = result_new();
    if (result == NULL)
        return result_no_memory(HOLDFAST_NOT_APPLIED);
    buffer_text(&no_wait, "/locks/");
    buffer_percent(&no_wait, name, false);
    buffer_format(&no_wait, "?ttl=%" PRIu64 "ms", lease->options.ttl_ms);
    buffer_add(&waiting, no_wait.data, no_wait.size);
    if (wait_ms >= WAIT_MIN_MS)
        buffer_format(&waiting, "&wait=%" PRIu64 "ms", wait_ms);
    buffer_json_bytes(&body, "value", value.size > 0 ? value : holdfast_text(""));
    buffer_text(&body, "}");
    call.timeout_ms = (uint32_t)min_u64(wait_ms + lease->db->timeout_ms, UINT32_MAX);
    result->failed = no_wait.failed || waiting.failed || body.failed;
    if (!result->failed) {
        body.data[0] = '{'; /* in place of the comma before a member */
        const struct cancel cancel = { lease->options.cancelled, lease->options.arg, no_wait.data };
        const struct request request = { .method = "POST",
                                         .target = waiting.data,
                                         .content_type = "application/json",
                                         .body = holdfast_text(body.data),
                                         .has_body = true,
                                         .is_write = true,
                                         .takes_timeout = true,
                                         .wants_leader = true,
                                         .cancel = cancel.wanted != NULL ? &cancel : NULL };
        call_run(lease->db, &request, &call, result);
    }
    buffer_free(&no_wait);
    buffer_free(&waiting);
    buffer_free(&body);
    return result_finish(result);
}

/* Frees the lease. */
static struct holdfast_result *revoke_lease(struct holdfast_lease *lease)
{
    char path[ID_SIZE + 16];
    struct holdfast *db = lease->db;
    snprintf(path, sizeof(path), "/leases/%s", lease->id);
    lease_free(lease);
    return holdfast_request(db, "DELETE", path, holdfast_bytes(NULL, 0), NULL);
}

/* Takes the lease and the response to its request, which may have got the lock meanwhile. */
static struct holdfast_result *cancel_lock(struct holdfast_lease *lease,
                                           struct holdfast_result *response)
{
    if (response->error == HOLDFAST_OK && read_grant(lease, response))
        holdfast_result_free(revoke_lease(lease));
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
    uint64_t begun_ms = monotonic_ms(), wait_ms = lease->options.wait_ms, left_ms = wait_ms;
    for (;;) {
        struct holdfast_result *r = request_lock(lease, name, min_u64(left_ms, WAIT_MAX_MS));
        if (lease->options.cancelled != NULL && lease->options.cancelled(lease->options.arg))
            return cancel_lock(lease, r);
        left_ms = wait_ms - min_u64(wait_ms, monotonic_ms() - begun_ms);
        bool later = r->error == HOLDFAST_CONDITION_FAILED || r->error == HOLDFAST_TIMEOUT;
        if (!later || left_ms < WAIT_MIN_MS)
            return start_renewing(lease, r, out);
        holdfast_result_free(r);
    }
}

struct holdfast_result *holdfast_lease_close(struct holdfast_lease *lease)
{
    if (lease == NULL)
        return result_failure(HOLDFAST_BAD_ARGUMENT, "there is no lease to close");
    if (pthread_equal(pthread_self(), lease->thread))
        return result_failure(HOLDFAST_BAD_ARGUMENT,
                              "a lease cannot be closed by its own callback");
    pthread_mutex_lock(&lease->lock);
    lease->closing = true;
    pthread_cond_signal(&lease->closed);
    pthread_mutex_unlock(&lease->lock);
    pthread_join(lease->thread, NULL);
    return revoke_lease(lease);
}

const char *holdfast_lease_id(const struct holdfast_lease *lease)
{
    return lease->id;
}

uint64_t holdfast_lease_token(const struct holdfast_lease *lease)
{
    return lease->token;
}

uint64_t holdfast_lease_left_ms(struct holdfast_lease *lease)
{
    pthread_mutex_lock(&lease->lock);
    uint64_t until_ms = lease->until_ms;
    pthread_mutex_unlock(&lease->lock);
    return until_ms - min_u64(until_ms, monotonic_ms());
}
