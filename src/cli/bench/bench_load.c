/* bench_load.c - the clients of a workload: threads that send request after request.
 *
 * They take the numbers of the requests from one counter.  Without a rate each client sends its
 * next request when the last was answered.  With a rate each request is due at a time of its own,
 * and its latency counts from there, so a stall shows up in full. */
#include "../session.h"
#include "bench.h"

#include <holdfast/blob.h>
#include <holdfast/client.h>
#include <holdfast/clock.h>
#include <holdfast/command_line.h>
#include <holdfast/connect.h>
#include <holdfast/descriptors.h>
#include <holdfast/histogram.h>
#include <holdfast/limits.h>
#include <holdfast/text.h>

#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum {
    PROGRESS_EVERY_US = 50 * 1000,
    CLIENT_DESCRIPTORS = 6, /* connections to two nodes, and what libcurl needs to wait */
    JSON_OF_BATCH = 64,     /* bytes around the operations, and around one */
    JSON_OF_BYTE = 6,       /* of a key, if it needs an escape */
};

/* ---- what the requests are */

/* splitmix64 at the given position in the seed's sequence. */
static uint64_t random_at(const struct bench_plan *plan, uint64_t request, uint64_t i)
{
    uint64_t x = plan->seed + (request * (BATCH_OPS_ORDINARY + 1) + i + 1) * 0x9e3779b97f4a7c15u;
    x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9u;
    x = (x ^ x >> 27) * 0x94d049bb133111ebu;
    return x ^ x >> 31;
}

bool bench_is_read(const struct bench_plan *plan, uint64_t request)
{
    return plan->kind == BENCH_GET ||
           (plan->kind == BENCH_MIXED &&
            random_at(plan, request, BATCH_OPS_ORDINARY) % 100 < plan->reads);
}

uint64_t bench_key_number(const struct bench_plan *plan, uint64_t request, uint64_t i)
{
    return random_at(plan, request, i) % plan->keys;
}

/* No product overflows: a million requests a second for a week are 2^40. */
uint64_t bench_due_us(const struct bench_plan *plan, uint64_t request)
{
    return request * 1000000 / plan->rate;
}

uint64_t bench_due_before(const struct bench_plan *plan, uint64_t us)
{
    uint64_t due = (us * plan->rate + 999999) / 1000000;
    return plan->requests != 0 && due > plan->requests ? plan->requests : due;
}

uint64_t bench_batch_max(const struct bench *bench)
{
    uint64_t one = JSON_OF_BATCH + JSON_OF_BYTE * bench->prefix.size + BENCH_KEY_DIGITS +
                   bench->plan.value_size;
    uint64_t max = (REQUEST_SIZE_DEFAULT - JSON_OF_BATCH) / one;
    return max == 0 ? 1 : max < BATCH_OPS_ORDINARY ? max : BATCH_OPS_ORDINARY;
}

/* `out` has space for the prefix, the digits and a NUL. */
static struct holdfast_bytes make_key(struct bench *bench, uint64_t number, bool write, char *out)
{
    slice_copy(out, slice_of(bench->prefix.data, bench->prefix.size));
    snprintf(out + bench->prefix.size, BENCH_KEY_DIGITS + 1, "%08u",
             (unsigned)(number % 100000000));
    if (write)
        atomic_store_explicit(&bench->written[number], 1, memory_order_relaxed);
    return holdfast_bytes(out, bench->prefix.size + BENCH_KEY_DIGITS);
}

struct holdfast_result *bench_send_batch(struct holdfast *db, struct bench *bench,
                                         const uint32_t *numbers, size_t n,
                                         enum holdfast_op_type type)
{
    struct holdfast_op ops[BATCH_OPS_ORDINARY];
    size_t key_size = bench->prefix.size + BENCH_KEY_DIGITS + 1;
    char *keys = memory_new_array(n + 1, key_size);
    for (size_t i = 0; i < n; i++) {
        ops[i] = (struct holdfast_op){ .type = type };
        ops[i].key = make_key(bench, numbers[i], type == HOLDFAST_OP_SET, keys + i * key_size);
        if (type == HOLDFAST_OP_SET)
            ops[i].value = bench->value;
    }
    struct holdfast_result *result = holdfast_batch(db, ops, n, &bench->call);
    free(keys);
    return result;
}

static struct holdfast_result *send_request(struct holdfast *db, struct bench *bench,
                                            uint64_t request)
{
    const struct bench_plan *plan = &bench->plan;
    if (plan->kind == BENCH_BATCH) {
        uint32_t numbers[BATCH_OPS_ORDINARY];
        for (uint64_t i = 0; i < plan->batch; i++)
            numbers[i] = (uint32_t)bench_key_number(plan, request, i);
        return bench_send_batch(db, bench, numbers, plan->batch, HOLDFAST_OP_SET);
    }
    char text[BENCH_KEY_MAX];
    bool read = bench_is_read(plan, request);
    struct holdfast_bytes key = make_key(bench, bench_key_number(plan, request, 0), !read, text);
    return read ? holdfast_get(db, key, &bench->call)
                : holdfast_put(db, key, bench->value, &bench->call);
}

/* ---- counting */

struct load {
    struct bench *bench;
    pthread_mutex_t mutex;  /* for what follows */
    pthread_cond_t changed; /* the load begins or ends early, or a client has ended */
    uint64_t ready, running;
    uint64_t next;             /* number of the next request */
    uint64_t start_us, end_us; /* 0: not yet; no request starts after the end */
    struct bench_result result;
};

struct client {
    struct load *load;
    struct holdfast *db;
    pthread_t thread;
};

/* Returns the result if it is not kept. */
static struct holdfast_result *count_failure(struct bench_result *counts,
                                             struct holdfast_result *result)
{
    size_t i = 0;
    counts->failed++;
    while (i < counts->n_failures && (counts->failures[i].first->outcome != result->outcome ||
                                      counts->failures[i].first->error != result->error))
        i++;
    i -= i == BENCH_FAILURES_MAX;
    counts->failures[i].requests++;
    if (i < counts->n_failures)
        return result;
    counts->failures[counts->n_failures++].first = result;
    return NULL;
}

/* Takes the result. */
static void count(struct load *load, uint64_t request, uint64_t took_us,
                  struct holdfast_result *result)
{
    const struct bench_plan *plan = &load->bench->plan;
    struct bench_result *counts = &load->result;
    bool read = bench_is_read(plan, request);
    pthread_mutex_lock(&load->mutex);
    counts->retries += result->attempts > 1 ? result->attempts - 1 : 0;
    if (result->error == HOLDFAST_OK) {
        histogram_add(read ? &counts->reads : &counts->writes, took_us);
        counts->sets += plan->kind == BENCH_BATCH ? plan->batch : !read;
    } else {
        result = count_failure(counts, result);
    }
    pthread_mutex_unlock(&load->mutex);
    holdfast_result_free(result);
}

/* ---- a client */

static void wait_until(struct load *load, uint64_t us)
{
    struct timespec until = { .tv_sec = (time_t)(us / 1000000),
                              .tv_nsec = (long)(us % 1000000) * 1000 };
    (void)pthread_cond_timedwait(&load->changed, &load->mutex, &until); /* callers recheck */
}

/* The caller holds the mutex. */
static void end_load(struct load *load, uint64_t now_us)
{
    load->end_us = now_us < load->end_us ? now_us : load->end_us;
    pthread_cond_broadcast(&load->changed);
}

/* Waits until a request is to begin: its number, and the time from which its latency counts. False:
 * there are no more. */
static bool next_request(struct load *load, uint64_t *request, uint64_t *due_us)
{
    const struct bench_plan *plan = &load->bench->plan;
    pthread_mutex_lock(&load->mutex);
    *request = load->next++;
    uint64_t now_us = clock_monotonic_us();
    *due_us = plan->rate == 0 ? now_us : load->start_us + bench_due_us(plan, *request);
    bool has_request = plan->requests == 0 || *request < plan->requests;
    while (has_request && now_us < *due_us && now_us < load->end_us) {
        wait_until(load, *due_us < load->end_us ? *due_us : load->end_us);
        now_us = clock_monotonic_us();
    }
    has_request = has_request && now_us < load->end_us && *due_us < load->end_us;
    pthread_mutex_unlock(&load->mutex);
    return has_request;
}

/* The load starts once every client has connected and found the leader, so that setup is not
 * measured, and its node has the keys, or stale reads would fail.  False: the load was stopped
 * first. */
static bool warm_up(struct client *client)
{
    struct load *load = client->load;
    struct holdfast_call call = load->bench->call;
    holdfast_result_free(holdfast_info(client->db, &call));
    if (call.min_revision < load->bench->preload_revision)
        call.min_revision = load->bench->preload_revision;
    holdfast_result_free(holdfast_get(client->db, load->bench->prefix, &call));
    pthread_mutex_lock(&load->mutex);
    if (++load->ready == load->bench->plan.clients && load->end_us == UINT64_MAX) {
        load->start_us = clock_monotonic_us();
        if (load->bench->plan.seconds != 0)
            load->end_us = load->start_us + load->bench->plan.seconds * 1000000;
        pthread_cond_broadcast(&load->changed);
    }
    while (load->start_us == 0 && load->end_us == UINT64_MAX)
        pthread_cond_wait(&load->changed, &load->mutex);
    bool begun = load->start_us != 0;
    pthread_mutex_unlock(&load->mutex);
    return begun;
}

static void *run(void *arg)
{
    struct client *client = arg;
    struct load *load = client->load;
    uint64_t request, due_us;
    bool begun = warm_up(client);
    while (begun && next_request(load, &request, &due_us)) {
        struct holdfast_result *result = send_request(client->db, load->bench, request);
        count(load, request, clock_monotonic_us() - due_us, result);
    }
    pthread_mutex_lock(&load->mutex);
    load->running--;
    pthread_cond_broadcast(&load->changed);
    pthread_mutex_unlock(&load->mutex);
    return NULL;
}

/* ---- beginning and end */

/* Each client starts at a different node, so that stale reads are spread over all of them. */
static bool open_handle(struct client *client, struct session *session, uint64_t first_url)
{
    char urls[HOLDFAST_ENDPOINTS_MAX][HOLDFAST_URL_MAX];
    char endpoints[HOLDFAST_ENDPOINTS_MAX * (HOLDFAST_URL_MAX + 1)] = "";
    struct holdfast_options options = HOLDFAST_OPTIONS_INIT;
    size_t n = holdfast_nodes(session->db, urls, HOLDFAST_ENDPOINTS_MAX);
    n = n < HOLDFAST_ENDPOINTS_MAX ? n : HOLDFAST_ENDPOINTS_MAX;
    for (size_t i = 0; i < n; i++)
        text_append(endpoints, sizeof endpoints, ",", urls[(i + first_url) % n]);
    struct connect connect = session->connect;
    connect.endpoints = endpoints;
    return connect_open(&connect, &options, &client->db) == COMMAND_OK;
}

/* Returns the number of clients started.  Only the waiting thread receives signals. */
static uint64_t start_clients(struct load *load, struct client *clients, struct session *session)
{
    sigset_t all, before;
    uint64_t n = 0;
    int code = 0;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &before);
    while (n < load->bench->plan.clients && code == 0 && open_handle(&clients[n], session, n)) {
        clients[n].load = load;
        code = pthread_create(&clients[n].thread, NULL, run, &clients[n]);
        n += code == 0;
    }
    if (code != 0)
        usage_error("no more than %s can be started: %s; use fewer --clients", COUNTED(n, "thread"),
                    strerror(code));
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return n;
}

/* The caller holds the mutex. */
static void measure_time(struct load *load)
{
    uint64_t now_us = clock_monotonic_us();
    const struct bench_plan *plan = &load->bench->plan;
    struct bench_result *result = &load->result;
    if (load->start_us == 0)
        return;
    result->elapsed_us = now_us - load->start_us;
    uint64_t last_us = load->end_us < now_us ? load->end_us : now_us;
    uint64_t due = plan->rate == 0 ? 0 : bench_due_before(plan, last_us - load->start_us);
    uint64_t sent = result->reads.count + result->writes.count + result->failed;
    result->unsent = due > sent ? due - sent : 0;
}

static void wait_for_end(struct load *load, bench_progress_fn *on_progress, void *arg)
{
    pthread_mutex_lock(&load->mutex);
    while (load->running > 0) {
        wait_until(load, clock_monotonic_us() + PROGRESS_EVERY_US);
        measure_time(load);
        struct bench_result now = load->result;
        pthread_mutex_unlock(&load->mutex);
        bool continues = on_progress(arg, &now);
        pthread_mutex_lock(&load->mutex);
        if (!continues)
            end_load(load, clock_monotonic_us());
    }
    measure_time(load);
    pthread_mutex_unlock(&load->mutex);
}

bool bench_run(struct bench *bench, struct session *session, bench_progress_fn *on_progress,
               void *arg, struct bench_result *out)
{
    uint64_t n = bench->plan.clients, needed = n * CLIENT_DESCRIPTORS + DESCRIPTORS_OWN;
    if (descriptors_limit() < needed)
        return print_failure(
            "%s would need %llu file descriptors, but this process is limited to %llu; use "
            "fewer --clients, or raise ulimit -n",
            COUNTED(n, "client"), (unsigned long long)needed,
            (unsigned long long)descriptors_limit());
    struct load load = {
        .bench = bench, .mutex = PTHREAD_MUTEX_INITIALIZER, .running = n, .end_us = UINT64_MAX
    };
    struct client *clients = memory_new_array(n, sizeof *clients);
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&load.changed, &attributes);
    pthread_condattr_destroy(&attributes);
    uint64_t started = start_clients(&load, clients, session);
    if (started < n) { /* started clients are waiting for the rest */
        pthread_mutex_lock(&load.mutex);
        load.running -= n - started;
        end_load(&load, 0);
        pthread_mutex_unlock(&load.mutex);
    }
    wait_for_end(&load, on_progress, arg);
    for (uint64_t i = 0; i < n; i++) {
        if (i < started)
            pthread_join(clients[i].thread, NULL);
        holdfast_close(clients[i].db);
    }
    pthread_cond_destroy(&load.changed);
    pthread_mutex_destroy(&load.mutex);
    free(clients);
    *out = load.result;
    return started == n;
}
