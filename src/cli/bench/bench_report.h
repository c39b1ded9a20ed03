/* bench_report.h - prints the results of a benchmark, as text or as JSON. */
#ifndef CLI_BENCH_BENCH_REPORT_H
#define CLI_BENCH_BENCH_REPORT_H

#include <base/histogram.h>
#include <cli/bench/bench.h>
#include <cli/bench/bench_load.h>

#include <stdio.h>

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
