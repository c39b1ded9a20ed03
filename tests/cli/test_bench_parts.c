/* test_bench_parts.c - the pure parts of `holdfast bench`: generating requests, scheduling them,
 * and showing their latencies. */
#include "tests/support/test.h"

#include <base/encoding/text.h>
#include <base/limits.h>
#include <cli/bench/bench.h>
#include <cli/bench/bench_load.h>
#include <cli/bench/bench_report.h>

#include <stdlib.h>

enum { REQUESTS = 5000 };

static struct bench bench;
static struct histogram latency;
static struct bench_bucket buckets[BENCH_BUCKETS_MAX];

static void setup(void)
{
    bench = (struct bench){ .plan = { .kind = BENCH_PUT,
                                      .clients = 64,
                                      .reads = 90,
                                      .batch = 100,
                                      .keys = 10000,
                                      .value_size = 256,
                                      .seed = 7 },
                            .prefix = holdfast_text("bench/") };
    memset(&latency, 0, sizeof latency);
}

static uint64_t key_number(uint64_t request, uint64_t i)
{
    return bench_key_number(&bench.plan, request, i);
}

TEST_SETTINGS(.set_up = setup);

/* ---- what the requests are */

TEST(a_seed_makes_a_workload_reproducible)
{
    unsigned same = 0, reads = 0;
    bench.plan.kind = BENCH_MIXED;
    for (uint64_t k = 0; k < REQUESTS; k++) {
        uint64_t key = key_number(k, 0);
        bool is_read = bench_is_read(&bench.plan, k);
        bench.plan.seed = 8;
        same += key_number(k, 0) == key;
        bench.plan.seed = 7;
        ck_assert_uint_eq(key_number(k, 0), key);
        ck_assert(bench_is_read(&bench.plan, k) == is_read);
        ck_assert_uint_lt(key, bench.plan.keys);
        reads += is_read;
    }
    ck_assert_msg(same < 10, "%u keys are the same with another seed", same);
    ck_assert_msg(reads > REQUESTS * 88 / 100 && reads < REQUESTS * 92 / 100, "%u reads", reads);
}

TEST(a_mixed_workload_supports_0_to_100_percent_reads)
{
    bench.plan.kind = BENCH_MIXED;
    for (uint64_t k = 0; k < 1000; k++) {
        bench.plan.reads = 0;
        ck_assert(!bench_is_read(&bench.plan, k));
        bench.plan.reads = 100;
        ck_assert(bench_is_read(&bench.plan, k));
    }
}

TEST(requests_cover_all_keys)
{
    unsigned char seen[100] = { 0 };
    bench.plan.keys = sizeof seen;
    for (uint64_t k = 0; k < REQUESTS; k++)
        seen[key_number(k, k % 3)] = 1;
    ck_assert_ptr_null(memchr(seen, 0, sizeof seen));
    bench.plan.keys = 1;
    ck_assert_uint_eq(key_number(4711, 0), 0);
}

/* The text, which the caller frees. */
static char *cleanup_hint(const char *prefix, size_t size, bool force)
{
    char *text = NULL;
    size_t length = 0;
    bench.prefix = holdfast_bytes(prefix, size);
    FILE *out = open_memstream(&text, &length);
    bench.forced = force;
    bench_print_leftover_keys(out, &bench);
    fclose(out);
    return text;
}

TEST(the_cleanup_command_is_safe_to_paste)
{
    char *text = cleanup_hint("bench/", 6, false);
    ck_assert_str_eq(text, "keys may be left under \"bench/\"; to delete them: "
                           "holdfast delete --prefix=bench/\n");
    free(text);
    text = cleanup_hint("a \0'%", 5, true);
    ck_assert_str_eq(text, "keys may be left under \"a \\x00'%\"; to delete everything under it: "
                           "holdfast delete --percent --prefix='a%20%00'\\''%25'\n");
    free(text);
    char longest[HOLDFAST_KEY_MAX - BENCH_KEY_DIGITS];
    memset(longest, 1, sizeof longest);
    text = cleanup_hint(longest, sizeof longest, true);
    ck_assert_ptr_nonnull(strstr(text, "%01%01%01'\n"));
    free(text);
}

TEST(a_batch_fits_into_a_request)
{
    char prefix[HOLDFAST_KEY_MAX - BENCH_KEY_DIGITS];
    memset(prefix, '\n', sizeof prefix); /* as JSON it needs escapes */
    ck_assert_uint_eq(bench_batch_max(&bench), BATCH_OPS_ORDINARY);
    bench.plan.value_size = 64 * 1024;
    ck_assert_uint_eq(bench_batch_max(&bench), 23);
    bench.plan.value_size = HOLDFAST_VALUE_MAX;
    bench.prefix = holdfast_bytes(prefix, sizeof prefix);
    ck_assert_uint_eq(bench_batch_max(&bench), 1);
}

/* ---- when they are due */

TEST(requests_are_scheduled_at_even_intervals)
{
    static const uint64_t thirds[] = { 0, 333333, 666666, 1000000, 1333333 };
    bench.plan.rate = 3;
    for (size_t k = 0; k < sizeof thirds / sizeof thirds[0]; k++)
        ck_assert_uint_eq(bench_due_us(&bench.plan, k), thirds[k]);
    bench.plan.rate = 1000000; /* for a week */
    ck_assert_uint_eq(bench_due_us(&bench.plan, 604800000007u), 604800000007u);
}

TEST(the_count_of_scheduled_requests_matches_their_start_times)
{
    static const uint64_t rates[] = { 1, 3, 7, 1000, 4096, 999999, 1000000 };
    for (size_t r = 0; r < sizeof rates / sizeof rates[0]; r++) {
        bench.plan.rate = rates[r];
        ck_assert_uint_eq(bench_due_before(&bench.plan, 0), 0);
        for (uint64_t k = 0; k < REQUESTS; k += 1 + k % 5) {
            uint64_t due_us = bench_due_us(&bench.plan, k);
            ck_assert_uint_le(bench_due_before(&bench.plan, due_us), k);
            ck_assert_uint_ge(bench_due_before(&bench.plan, due_us + 1), k + 1);
        }
    }
    bench.plan.requests = 5;
    ck_assert_uint_eq(bench_due_before(&bench.plan, 1000000000), 5);
}

/* ---- how it is shown */

/* The bounds rise and the requests add up; returns how many buckets there are. */
static size_t check_buckets(void)
{
    uint64_t sum = 0;
    size_t n = bench_buckets(&latency, buckets);
    ck_assert_uint_le(n, BENCH_BUCKETS_MAX);
    for (size_t i = 0; i < n; i++) {
        sum += buckets[i].requests;
        ck_assert(i == 0 || buckets[i].up_to_us > buckets[i - 1].up_to_us);
    }
    ck_assert_uint_eq(sum, latency.count);
    return n;
}

TEST(histogram_buckets_span_the_minimum_to_the_maximum)
{
    ck_assert_uint_eq(check_buckets(), 0);
    histogram_add(&latency, 1234);
    ck_assert_uint_eq(check_buckets(), 1);
    ck_assert_uint_eq(buckets[0].up_to_us, 1500);
    for (int i = 0; i < 9; i++)
        histogram_add(&latency, 4000);
    ck_assert_uint_eq(check_buckets(), 4);
    ck_assert_uint_eq(buckets[1].up_to_us, 2000);
    ck_assert_uint_eq(buckets[1].requests, 0);
    ck_assert_uint_eq(buckets[3].up_to_us, 5000);
    ck_assert_uint_eq(buckets[3].requests, 9);
}

TEST(excess_histogram_buckets_are_merged_into_the_first)
{
    histogram_add(&latency, 130);
    histogram_add(&latency, 1300000);
    ck_assert_uint_eq(check_buckets(), BENCH_BUCKETS_MAX);
    ck_assert_uint_eq(buckets[0].requests, 1);
    ck_assert_uint_eq(buckets[BENCH_BUCKETS_MAX - 1].up_to_us, 1500000);
    histogram_add(&latency, 0);
    histogram_add(&latency, 3600000000);
    histogram_add(&latency, UINT64_MAX);
    ck_assert_uint_eq(check_buckets(), BENCH_BUCKETS_MAX);
    ck_assert(buckets[0].requests > 0 && buckets[BENCH_BUCKETS_MAX - 1].requests > 0);
}

TEST(durations_have_three_significant_digits)
{
    static const struct {
        uint64_t us;
        const char *text;
    } spans[] = { { 0, "0µs" },        { 850, "850µs" },
                  { 999, "999µs" },    { 1000, "1ms" },
                  { 2713, "2.71ms" },  { 12345, "12.3ms" },
                  { 999499, "999ms" }, { 999500, "1s" },
                  { 1500000, "1.5s" }, { 86400000000, "86400s" } };
    for (size_t i = 0; i < sizeof spans / sizeof spans[0]; i++) {
        char text[TEXT_DURATION_MAX];
        text_duration(spans[i].us, text);
        ck_assert_str_eq(text, spans[i].text);
    }
}
