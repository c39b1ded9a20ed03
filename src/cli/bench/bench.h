/* bench.h - the state of one run of `holdfast bench`, which sends a workload and measures its
 * latencies. */
#ifndef CLI_BENCH_BENCH_H
#define CLI_BENCH_BENCH_H

#include "../session.h"

#include <holdfast/client.h>
#include <holdfast/histogram.h>

#include <stdatomic.h>
#include <stdio.h>

enum bench_kind { BENCH_PUT, BENCH_GET, BENCH_MIXED, BENCH_BATCH };

enum {
    BENCH_KEY_DIGITS = 8, /* Each key is the prefix followed by a number of this many digits. */
    BENCH_KEY_MAX = HOLDFAST_KEY_MAX + 1,
    BENCH_BUCKETS_MAX = 20,
    BENCH_FAILURES_MAX = 40,
};

struct bench {
    struct bench_plan plan;
    /* All keys begin with `prefix`, and all writes store `value`. */
    struct holdfast_bytes prefix, value;
    /* One flag for each key number.  It is set before the key is first written, so that the cleanup
     * deletes every key that may exist. */
    atomic_uchar *written;
    struct holdfast_call call;
    /* True if --force was given, so the prefix may also contain keys that are not ours. */
    bool forced;
    bool interrupted;
    /* How many keys were created for a read load before the measurement, and how long that took. */
    uint64_t keys_created, preload_us;
    /* The revision at which all of those keys exist.  Each client waits until its node has applied
     * this revision. */
    uint64_t preload_revision;
    uint64_t deleted;
};

/* ---- bench_load.c: the requests of a load, and the client threads that send them.
 *
 * The requests are numbered.  Each one depends only on the plan and on its number, not on which
 * client sends it or when.  So the same seed repeats the same load. */

bool bench_is_read(const struct bench_plan *plan, uint64_t request);
/* Returns the number of the key that operation `i` of a request uses.  `i` is 0, except in a
 * batch. */
uint64_t bench_key_number(const struct bench_plan *plan, uint64_t request, uint64_t i);
/* These two functions need a plan with a --rate.  bench_due_us returns when a request is due, in
 * microseconds from the start.  bench_due_before returns how many requests are due before the time
 * `us`. */
uint64_t bench_due_us(const struct bench_plan *plan, uint64_t request);
uint64_t bench_due_before(const struct bench_plan *plan, uint64_t us);
/* Returns how many keys one batch may write without exceeding a node's default limits, and at least
 * 1. */
uint64_t bench_batch_max(const struct bench *bench);
/* Sets or deletes, according to `type`, the keys with the `n` given numbers in one batch.  The
 * caller frees the result. */
struct holdfast_result *bench_send_batch(struct holdfast *db, struct bench *bench,
                                         const uint32_t *numbers, size_t n,
                                         enum holdfast_op_type type);

struct bench_result {
    struct histogram reads, writes; /* The latencies of the successful requests, in microseconds. */
    uint64_t failed, retries, sets;
    uint64_t elapsed_us; /* How long the load has run, or 0 if it has not begun. */
    /* With --rate, the number of requests that were due but were never sent, because all clients
     * were busy. */
    uint64_t unsent;
    struct {
        uint64_t requests;
        struct holdfast_result *first;
        /* - +    struct {| The failed requests, grouped by outcome and error.  Each group has a
         * count, and the result of its first failure. */
    } failures[BENCH_FAILURES_MAX];
    size_t n_failures;
};

/* bench_run calls this function several times a second with the counts so far.  If it returns
 * false, the clients start no further requests. */
typedef bool bench_progress_fn(void *arg, const struct bench_result *result);
/* Runs the load to its end, and stores the measurements in *out.  The caller frees the results in
 * `out->failures`.  Prints an error and returns false if the clients could not be started. */
bool bench_run(struct bench *bench, struct session *session, bench_progress_fn *on_progress,
               void *arg, struct bench_result *out);

/* ---- bench_report.c: prints the results of a benchmark, as text or as JSON. */

struct bench_bucket {
    /* `requests` counts the latencies above the previous bucket's bound, up to and including
     * `up_to_us`. */
    uint64_t up_to_us, requests;
};
/* Groups the latencies into buckets for display, from the first non-empty bucket to the last.  If
 * there are too many buckets, the lowest are merged.  Returns the number of buckets in `out`. */
size_t bench_buckets(const struct histogram *histogram, struct bench_bucket out[BENCH_BUCKETS_MAX]);
/* Prints a warning that the run may have left keys behind, with the command that deletes them. */
void bench_print_leftover_keys(FILE *out, const struct bench *bench);
void bench_print_text(const struct bench *bench, const struct bench_result *result);
void bench_print_json(const struct bench *bench, const struct bench_result *result);

#endif
