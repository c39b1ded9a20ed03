/* bench.h - `holdfast bench`: sends a workload and measures its latencies. */
#ifndef CLI_BENCH_BENCH_H
#define CLI_BENCH_BENCH_H

#include "../session.h"

#include <holdfast/client.h>
#include <holdfast/histogram.h>

#include <stdatomic.h>
#include <stdio.h>

enum bench_kind { BENCH_PUT, BENCH_GET, BENCH_MIXED, BENCH_BATCH };

enum {
    BENCH_KEY_DIGITS = 8, /* of a key, after the prefix */
    BENCH_KEY_MAX = HOLDFAST_KEY_MAX + 1,
    BENCH_BUCKETS_MAX = 20,
    BENCH_FAILURES_MAX = 40,
};

struct bench {
    struct bench_plan plan;
    struct holdfast_bytes prefix, value; /* of all keys */
    atomic_uchar *written;               /* one for each key, set before it is written */
    struct holdfast_call call;
    bool forced; /* others may have keys under the prefix */
    bool interrupted;
    uint64_t keys_created, preload_us; /* before the measurement */
    uint64_t preload_revision;         /* has all created keys */
    uint64_t deleted;
};

/* ---- bench_load.c: what the requests are, and the clients that send them.  Each request is a
 * function of the plan and of its number, whichever client sends it and whenever, so a seed repeats
 * a load. */

bool bench_is_read(const struct bench_plan *plan, uint64_t request);
uint64_t bench_key_number(const struct bench_plan *plan, uint64_t request, uint64_t i);
/* With a rate: a request's due time in microseconds from the start, and the number of requests due
 * before a given time. */
uint64_t bench_due_us(const struct bench_plan *plan, uint64_t request);
uint64_t bench_due_before(const struct bench_plan *plan, uint64_t us);
/* As many sets as a batch may hold. */
uint64_t bench_batch_max(const struct bench *bench);
/* Sets or deletes keys. */
struct holdfast_result *bench_send_batch(struct holdfast *db, struct bench *bench,
                                         const uint32_t *numbers, size_t n,
                                         enum holdfast_op_type type);

struct bench_result {
    struct histogram reads, writes; /* microseconds, of the requests that succeeded */
    uint64_t failed, retries, sets;
    uint64_t elapsed_us; /* 0: it has not begun */
    uint64_t unsent;     /* with a rate: requests due while all clients were busy */
    struct {
        uint64_t requests;
        struct holdfast_result *first;
    } failures[BENCH_FAILURES_MAX]; /* by outcome and error */
    size_t n_failures;
};

/* Called several times a second; false stops the load: no new requests start. */
typedef bool bench_progress_fn(void *arg, const struct bench_result *result);
/* False if the load could not begin, which was reported. */
bool bench_run(struct bench *bench, struct session *session, bench_progress_fn *on_progress,
               void *arg, struct bench_result *out);

/* ---- bench_report.c */

struct bench_bucket {
    uint64_t up_to_us, requests; /* above the bound of the bucket before, and up to this one */
};
/* Covers the first to the last non-empty bucket.  If there are too many, the lowest are merged.
 * Returns the count. */
size_t bench_buckets(const struct histogram *histogram, struct bench_bucket out[BENCH_BUCKETS_MAX]);
/* How to delete the keys that a run may have left. */
void bench_print_leftover_keys(FILE *out, const struct bench *bench);
void bench_print_text(const struct bench *bench, const struct bench_result *result);
void bench_print_json(const struct bench *bench, const struct bench_result *result);

#endif
