/* bench_load.h - generates a benchmark's requests, and runs the client threads that send them.
 *
 * The requests are numbered.  Each request depends only on the benchmark's settings and on its
 * number, not on which client sends it or when.  So the same seed produces the same requests. */
#ifndef CLI_BENCH_BENCH_LOAD_H
#define CLI_BENCH_BENCH_LOAD_H

#include <base/histogram.h>
#include <cli/bench/bench.h>
#include <cli/session/client_flags.h>
#include <cli/session/session.h>
#include <holdfast/client.h>

bool bench_is_read(const struct bench_plan *plan, uint64_t request);
/* Picks the key for operation `i` of a request, and returns the key's index, which is less than
 * `plan->keys`.  Only a batch has more than one operation. */
uint64_t bench_key_number(const struct bench_plan *plan, uint64_t request, uint64_t i);
/* Returns when `request` should be sent, in microseconds since the benchmark began.  The plan must
 * have a fixed request rate (--rate). */
uint64_t bench_due_us(const struct bench_plan *plan, uint64_t request);
/* Returns how many requests should be sent in the first `us` microseconds of the benchmark.  The
 * plan must have a fixed request rate (--rate). */
uint64_t bench_due_before(const struct bench_plan *plan, uint64_t us);
/* Returns how many keys one batch may write without exceeding a node's default limits, and at least
 * 1. */
uint64_t bench_batch_max(const struct bench *bench);
/* Sends one batch that sets or deletes `n` keys, depending on `type`.  `numbers` identifies the
 * keys.  The caller frees the result. */
struct holdfast_result *bench_send_batch(struct holdfast *db, struct bench *bench,
                                         const uint32_t *numbers, size_t n,
                                         enum holdfast_op_type type);

struct bench_result {
    struct histogram reads, writes; /* The latencies of the successful requests, in microseconds. */
    uint64_t failed, retries, sets;
    /* How long the benchmark has been sending requests, or 0 if it has not begun. */
    uint64_t elapsed_us;
    /* With --rate, the number of requests that were due but were never sent, because all clients
     * were busy. */
    uint64_t unsent;
    /* The failed requests, grouped by outcome and error.  Each group has a count, and the result of
     * its first failure. */
    struct {
        uint64_t requests;
        struct holdfast_result *first;
    } failures[BENCH_FAILURES_MAX];
    size_t n_failures;
};

/* bench_run calls this function several times a second with the counts so far.  If it returns
 * false, the clients start no further requests. */
typedef bool bench_progress_fn(void *arg, const struct bench_result *result);
/* Runs the load to its end, and stores the measurements in *out.  The caller must free each
 * `out->failures[i].first`.  Prints an error and returns false if the clients could not be
 * started. */
bool bench_run(struct bench *bench, struct session *session, bench_progress_fn *on_progress,
               void *arg, struct bench_result *out);

#endif
