/* bench_load.c - the clients of a benchmark: threads that send one request after another.
 *
 * Each request gets a sequence number from a counter that all clients share.  Without --rate, each
 * client sends its next request as soon as the previous one is answered.  With --rate, the sequence
 * number fixes the time at which a request is due, and the latency counts from that time even if it
 * is sent late.  So a stall of the cluster shows in all the requests that it delayed. */
#include <cli/bench/bench_load.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/os/clock.h>
#include <base/os/descriptors.h>
#include <base/slice.h>
#include <tools/connect.h>

#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum {
    PROGRESS_EVERY_US = 50 * 1000,
    /* The file descriptors that one client needs: for connections to two nodes, and for libcurl's
     * own polling. */
    CLIENT_DESCRIPTORS = 6,
    /* An upper bound on the bytes of JSON syntax around a batch, and also on the bytes of JSON
     * syntax that each operation in the batch adds. */
    JSON_OVERHEAD_MAX = 64,
    /* One byte of a key can take this many bytes in JSON, as in \u0001. */
    JSON_ESCAPE_SIZE_MAX = 6,
};

/* ---- what the requests are */

/* Returns the pseudo-random number for operation `i` of a request.  The generator is splitmix64,
 * which can compute any position of its sequence directly, so the threads share no state. */
static uint64_t random_at(const struct bench_plan *plan, uint64_t request, uint64_t i)
{
    /* Each request uses a separate range of positions in the random sequence: one position to
     * choose the key of each operation, and one more to choose between a read and a write. */
    const uint64_t positions_per_request = BATCH_OPS_ORDINARY + 1;
    uint64_t position = request * positions_per_request + i + 1;
    uint64_t x = plan->seed + position * 0x9e3779b97f4a7c15u;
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

/* The multiplications in bench_due_us and bench_due_before cannot overflow 64 bits.  Each product
 * is a number of requests times a million.  The longest run, a week at a million requests per
 * second, has fewer than 2^40 requests, and a million is less than 2^20. */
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
    uint64_t key_bytes = JSON_ESCAPE_SIZE_MAX * bench->prefix.size + BENCH_KEY_DIGITS;
    uint64_t operation_bytes = JSON_OVERHEAD_MAX + key_bytes + bench->plan.value_size;
    uint64_t fitting = (REQUEST_SIZE_DEFAULT - JSON_OVERHEAD_MAX) / operation_bytes;
    return max_u64(1, min_u64(fitting, BATCH_OPS_ORDINARY));
}

/* Writes the name of key `number` to `out`, which must be large enough for the prefix, the digits
 * and a NUL.  If `write` is true, also records that the key must be deleted at the end of the
 * run. */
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
    pthread_mutex_t mutex; /* Protects all following members. */
    /* Signalled when the load begins or is stopped early, and when a client thread ends. */
    pthread_cond_t changed;
    uint64_t ready, running;
    uint64_t next; /* The number of the next request that a client will take. */
    /* `start_us` is 0 until all clients are ready.  No request starts after `end_us`, which is
     * UINT64_MAX while no end is set. */
    uint64_t start_us, end_us;
    struct bench_result result;
};

struct client {
    struct load *load;
    struct holdfast *db;
    pthread_t thread;
};

/* Counts a failed request.  Failures are grouped by outcome and error, and each group keeps its
 * first result as an example.  Returns NULL if `result` was kept.  Otherwise returns `result`,
 * which the caller frees. */
static struct holdfast_result *count_failure(struct bench_result *counts,
                                             struct holdfast_result *result)
{
    size_t i = 0;
    counts->failed++;
    while (i < counts->n_failures && (counts->failures[i].first->outcome != result->outcome ||
                                      counts->failures[i].first->error != result->error))
        i++;
    if (i == BENCH_FAILURES_MAX) /* The table is full, so count the failure in its last entry. */
        i--;
    counts->failures[i].requests++;
    if (i < counts->n_failures)
        return result;
    counts->failures[counts->n_failures++].first = result;
    return NULL;
}

/* Adds a finished request to the statistics, and takes ownership of `result`. */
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
        if (!read)
            counts->sets += plan->kind == BENCH_BATCH ? plan->batch : 1;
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
    /* The reason for waking does not matter, because each caller checks its condition again. */
    (void)pthread_cond_timedwait(&load->changed, &load->mutex, &until);
}

/* Ends the benchmark at `now_us`: no request starts after that time.  Wakes the waiting client
 * threads.  The caller holds the mutex. */
static void end_load(struct load *load, uint64_t now_us)
{
    load->end_us = now_us < load->end_us ? now_us : load->end_us;
    pthread_cond_broadcast(&load->changed);
}

/* Takes the number of the next request, and waits until that request is due.  *due_us is the time
 * from which its latency counts.  Returns false if the load is over. */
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

/* Prepares a client, so that its setup is not measured.  Connects, finds the leader, and waits
 * until the client's node has the preloaded keys, because stale reads would fail without them.
 * Then waits for all other clients.  Returns false if the benchmark was stopped before it began. */
static bool warm_up(struct client *client)
{
    struct load *load = client->load;
    struct holdfast_call call = load->bench->call;
    holdfast_result_free(holdfast_info(client->db, &call));
    if (call.min_revision < load->bench->preload_revision)
        call.min_revision = load->bench->preload_revision;
    holdfast_result_free(holdfast_get(client->db, load->bench->prefix, &call));
    pthread_mutex_lock(&load->mutex);
    load->ready++;
    if (load->ready == load->bench->plan.clients && load->end_us == UINT64_MAX) {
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

/* Opens a library handle for one client.  The list of nodes is rotated by `first_url`, so that each
 * client starts at a different node, and stale reads are spread over all nodes. */
static bool open_handle(struct client *client, const struct bench *bench, struct session *session,
                        uint64_t first_url)
{
    char endpoints[HOLDFAST_ENDPOINTS_MAX * (HOLDFAST_URL_MAX + 1)] = "";
    struct holdfast_options options = HOLDFAST_OPTIONS_INIT;
    for (size_t i = 0; i < bench->n_urls; i++)
        text_append(endpoints, sizeof endpoints, ",", bench->urls[(i + first_url) % bench->n_urls]);
    struct connect connect = session->connect;
    connect.endpoints = endpoints;
    return connect_open(&connect, &options, &client->db) == COMMAND_OK;
}

/* Starts the client threads, and returns how many have started.  They block all signals, so that
 * only the main thread handles an interrupt. */
static uint64_t start_clients(struct load *load, struct client *clients, struct session *session)
{
    sigset_t all, before;
    uint64_t n = 0;
    int code = 0;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &before);
    while (n < load->bench->plan.clients && code == 0 &&
           open_handle(&clients[n], load->bench, session, n)) {
        clients[n].load = load;
        code = pthread_create(&clients[n].thread, NULL, run, &clients[n]);
        if (code == 0)
            n++;
    }
    if (code != 0)
        usage_error("no more than %s can be started: %s; use fewer --clients", COUNTED(n, "thread"),
                    strerror(code));
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return n;
}

/* The caller holds `load->mutex`. */
static void update_elapsed_and_unsent(struct load *load)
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
        update_elapsed_and_unsent(load);
        struct bench_result now = load->result;
        pthread_mutex_unlock(&load->mutex);
        bool continues = on_progress(arg, &now);
        pthread_mutex_lock(&load->mutex);
        if (!continues)
            end_load(load, clock_monotonic_us());
    }
    update_elapsed_and_unsent(load);
    pthread_mutex_unlock(&load->mutex);
}

bool bench_run(struct bench *bench, struct session *session, bench_progress_fn *on_progress,
               void *arg, struct bench_result *out)
{
    uint64_t n = bench->plan.clients, needed = n * CLIENT_DESCRIPTORS + DESCRIPTORS_RESERVED;
    if (descriptors_raise_limit() < needed)
        return print_failure(
            "%s would need %llu file descriptors, but this process is limited to %llu; use "
            "fewer --clients, or raise ulimit -n",
            COUNTED(n, "client"), (unsigned long long)needed,
            (unsigned long long)descriptors_raise_limit());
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
    /* If some client threads could not be started, the others would wait for them forever.  End the
     * run to release the waiting threads. */
    if (started < n) {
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
