/* registration.c - reads the key after each check, and writes only if it is not as it should be.
 *
 * The key is ours while it is attached to our lease.  Each write after the first is conditional, so
 * it cannot replace or delete the key of a successor.  A successor always has a lease, so we may
 * replace or delete a key without one, which would otherwise outlive the service. */
#include <cli/announce/registration.h>

#include <base/arithmetic.h>
#include <base/config/command_line.h>
#include <base/encoding/json.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>
#include <base/os/clock.h>
#include <base/os/thread.h>
#include <base/slice.h>
#include <cli/session/client_flags.h>
#include <cli/session/output.h>
#include <tools/connect.h>

#include <cjson/cJSON.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { RETRY_MS = 1000, REFUSED_RETRY_MAX_MS = 15 * 1000, REPORT_EVERY_MS = 60 * 1000 };

enum listing { LISTING_UNKNOWN, LISTED, UNLISTED, REPLACED };

struct registration {
    struct session *session;
    struct holdfast_bytes key, value;
    sem_t wakeup;
    atomic_bool lease_has_ended;

    pthread_mutex_t mutex; /* Protects this group.  Only the thread writes `lease_id`. */
    struct health_result health;
    char lease_id[sizeof "0123456789abcdef"];

    /* Only the thread uses the rest. */
    struct holdfast_lease *lease;
    bool was_listed;
    enum listing printed;
    uint64_t next_report_ms; /* 0 while requests succeed. */
};

/* A reader that has stalled must not delay a removal or the exit, so it loses lines instead. */
static bool can_print(int fd)
{
    return poll(&(struct pollfd){ .fd = fd, .events = POLLOUT }, 1, 0) > 0;
}

static bool can_report(const struct registration *r)
{
    return can_print(STDERR_FILENO) && (!r->session->flags.json || can_print(STDOUT_FILENO));
}

static void print_change(const struct registration *r, enum listing listing,
                         const struct health_result *why)
{
    static const char *const names[] = { [LISTED] = "listed",
                                         [UNLISTED] = "unlisted",
                                         [REPLACED] = "replaced" };
    const struct client_flags *flags = &r->session->flags;
    struct slice line = slice_of(why->line, why->line_size);
    char reason[64] = "";
    if (why->status == HEALTH_OVERDUE)
        snprintf(reason, sizeof reason, "the check took more than %s",
                 DURATION_TEXT(flags->announce.interval_ms * 1000));
    else if (why->status != 0)
        snprintf(reason, sizeof reason, "the check failed with the status %d", why->status);
    if (flags->json) {
        struct json json;
        json_init_object(&json);
        json_text(&json, "state", names[listing]);
        json_bytes(&json, "key", slice_of(r->key.data, r->key.size));
        json_text(&json, "reason", reason);
        json_bytes(&json, "output", line);
        json_print_object(&json, stdout);
    } else {
        printf("%s ", names[listing]);
        client_print_key(r->key, flags->percent);
        printf("%s%s%s", reason[0] != '\0' ? ": " : "", reason, line.size > 0 ? ": " : "");
        if (line.size > 0)
            text_quote(stdout, line, line.size);
        putchar('\n');
    }
    fflush(stdout);
}

static void on_lease_ended(void *arg, bool)
{
    struct registration *r = arg;
    r->lease_has_ended = true;
    sem_post(&r->wakeup);
}

static struct holdfast_result *put_key(struct registration *r, struct holdfast_call call)
{
    if (r->lease == NULL || r->lease_has_ended) {
        struct holdfast_lease_options options = HOLDFAST_LEASE_OPTIONS_INIT;
        options.ttl_ms = r->session->flags.announce.ttl_ms;
        options.flags = HOLDFAST_OUTLAST_OUTAGES;
        options.lost = on_lease_ended;
        options.arg = r;
        holdfast_result_free(holdfast_lease_close(r->lease));
        r->lease_has_ended = false;
        struct holdfast_result *granted = holdfast_lease_open(r->session->db, &options, &r->lease);
        if (granted->error != HOLDFAST_OK)
            return granted;
        holdfast_result_free(granted);
        pthread_mutex_lock(&r->mutex);
        snprintf(r->lease_id, sizeof r->lease_id, "%s", holdfast_lease_id(r->lease));
        pthread_mutex_unlock(&r->mutex);
    }
    call.lease = r->lease_id;
    call.conditional = r->was_listed;
    struct holdfast_result *result = holdfast_put(r->session->db, r->key, r->value, &call);
    if (strcmp(result->code, "no_such_lease") == 0)
        r->lease_has_ended = true;
    return result;
}

/* Returns the error that has kept the key from being as it should be, or NULL. */
static struct holdfast_result *reconcile(struct registration *r)
{
    struct holdfast_call call = r->session->call;
    struct holdfast_result *found = holdfast_get(r->session->db, r->key, &call);
    bool exists = found->error == HOLDFAST_OK;
    if (!exists && strcmp(found->code, "key_not_found") != 0)
        return found;
    bool has_lease = exists && found->kvs->lease != NULL;
    bool is_ours = has_lease && strcmp(found->kvs->lease, r->lease_id) == 0;
    call.conditional = true;
    call.if_revision = exists ? found->kvs->revision : 0;
    holdfast_result_free(found);
    r->was_listed |= is_ours; /* The response to a put may have been lost. */

    pthread_mutex_lock(&r->mutex);
    struct health_result health = r->health;
    pthread_mutex_unlock(&r->mutex);
    if (health.status == HEALTH_UNKNOWN)
        return NULL;
    enum listing listing = health.status == 0 ? LISTED : UNLISTED;
    if (has_lease && !is_ours && (r->was_listed || listing == UNLISTED))
        listing = REPLACED;
    if (listing == LISTED ? !is_ours : listing == UNLISTED && exists) {
        struct holdfast_result *result =
            listing == LISTED ? put_key(r, call) : holdfast_delete(r->session->db, r->key, &call);
        if (result->error != HOLDFAST_OK)
            return result;
        holdfast_result_free(result);
        r->was_listed |= listing == LISTED;
        r->printed = LISTING_UNKNOWN;
    }
    if (listing != r->printed && can_print(STDOUT_FILENO)) {
        print_change(r, listing, &health);
        r->printed = listing;
    }
    return NULL;
}

[[noreturn]] static void exit_now(int status)
{
    fflush(stdout);
    _exit(status); /* exit() would clean up the libraries while other threads use them. */
}

static void report_failure(struct registration *r, struct holdfast_result *failure)
{
    bool is_race = failure->error == HOLDFAST_CONDITION_FAILED ||
                   (failure->error == HOLDFAST_NOT_FOUND && !connect_is_foreign(failure));
    if (is_race) /* The key or the lease has changed since we read it. */
        return;
    if (!r->was_listed && !connect_should_retry(&(struct connect_retry){ 0 }, failure))
        exit_now(can_report(r) ? client_fail(r->session, failure) : (int)client_status_of(failure));
    if (clock_boot_ms() < r->next_report_ms || !can_print(STDERR_FILENO))
        return;
    r->next_report_ms = clock_boot_ms() + REPORT_EVERY_MS;
    print_failure("%s; trying again", failure->message);
}

static void *keep_key(void *arg)
{
    uint64_t pause_ms = 0;
    for (struct registration *r = arg;;) {
        while (sem_trywait(&r->wakeup) == 0)
            ;
        struct holdfast_result *failure = reconcile(r);
        if (failure != NULL) {
            report_failure(r, failure);
            bool is_refused = connect_is_refusal(failure) || failure->http_status == 429;
            pause_ms = is_refused ? min_u64(2 * pause_ms, REFUSED_RETRY_MAX_MS) : 0;
            pause_ms = max_u64(pause_ms, RETRY_MS);
            holdfast_result_free(failure);
            poll(NULL, 0, (int)pause_ms);
            continue;
        }
        pause_ms = 0;
        if (r->next_report_ms != 0 && can_print(STDERR_FILENO))
            print_failure("requests succeed again");
        r->next_report_ms = 0;
        sem_wait(&r->wakeup);
    }
    return NULL;
}

struct registration *registration_start(struct session *session, struct holdfast_bytes key,
                                        struct holdfast_bytes value)
{
    static struct registration r = { .mutex = PTHREAD_MUTEX_INITIALIZER };
    pthread_t thread;
    r.session = session;
    r.key = key;
    r.value = value;
    r.health.status = HEALTH_UNKNOWN;
    sem_init(&r.wakeup, 0, 0);
    return thread_start(&thread, "announce", keep_key, &r) ? &r : NULL;
}

void registration_update(struct registration *r, const struct health_result *health)
{
    pthread_mutex_lock(&r->mutex);
    r->health = *health;
    pthread_mutex_unlock(&r->mutex);
    sem_post(&r->wakeup);
}

void registration_exit(struct registration *r)
{
    char path[PATH_TEXT_MAX];
    pthread_mutex_lock(&r->mutex); /* For good, so that the thread cannot use another lease. */
    if (r->lease_id[0] == '\0')
        exit_now(COMMAND_OK);
    client_path(path, "/leases/", r->lease_id, "");
    struct holdfast_result *result = client_request(r->session, "DELETE", path, NULL);
    if (result->error != HOLDFAST_OK && strcmp(result->code, "no_such_lease") != 0)
        exit_now(can_report(r)
                     ? client_fail_with(r->session, result, "the key stays until its lease expires")
                     : (int)client_status_of(result));
    cJSON *json = cJSON_ParseWithLength(result->json.data, result->json.size);
    if (tree_number(json, "deleted", 0) > 0 && can_print(STDOUT_FILENO))
        print_change(r, UNLISTED, &(struct health_result){ 0 });
    exit_now(COMMAND_OK);
}
