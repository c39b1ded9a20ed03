/* bench_report.c - formats the throughput, the failures and the latencies. */
#include <cli/bench/bench_report.h>

#include <base/encoding/json.h>
#include <base/encoding/text.h>
#include <base/slice.h>
#include <cli/session/client_flags.h>
#include <cli/session/output.h>
#include <holdfast/client.h>

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static const char *const kinds[] = { "put", "get", "mixed", "batch" };
static const char *const consistencies[] = { "linearizable", "lease", "stale" };

static const struct {
    const char *heading, *name;
    unsigned per_mille;
} quantiles[] = { { "P50", "p50_us", 500 },
                  { "P90", "p90_us", 900 },
                  { "P99", "p99_us", 990 },
                  { "P99.9", "p999_us", 999 },
                  { "MAX", "max_us", 1000 } };

enum { QUANTILES = sizeof quantiles / sizeof quantiles[0] };

static uint64_t mean_of(const struct histogram *histogram)
{
    return histogram->count == 0 ? 0 : histogram->total / histogram->count;
}

/* The buckets' upper bounds are 10, 15, 20, 30, 50 and 70 microseconds, and then the same mantissas
 * for each further power of ten. */
size_t bench_buckets(const struct histogram *histogram, struct bench_bucket out[BENCH_BUCKETS_MAX])
{
    static const unsigned mantissas[] = { 10, 15, 20, 30, 50, 70 };
    enum { MANTISSAS = sizeof mantissas / sizeof mantissas[0] };
    uint64_t below = 0, decade = 1;
    size_t n = 0;
    for (unsigned i = 0; below < histogram->count; i++) {
        uint64_t bound = decade < UINT64_MAX / 100 ? mantissas[i % MANTISSAS] * decade : UINT64_MAX;
        uint64_t up_to = histogram_count_up_to(histogram, bound);
        if (i % MANTISSAS == MANTISSAS - 1)
            decade *= 10;
        if (up_to == 0)
            continue;
        if (n == BENCH_BUCKETS_MAX) {
            out[1].requests += out[0].requests;
            n--;
            memmove(out, out + 1, n * sizeof *out);
        }
        out[n++] = (struct bench_bucket){ bound, up_to - below };
        below = up_to;
    }
    return n;
}

void bench_print_leftover_keys(FILE *out, const struct bench *bench)
{
    const unsigned char *p = bench->prefix.data;
    bool percent = false;
    for (size_t i = 0; i < bench->prefix.size; i++)
        percent |= p[i] <= ' ' || p[i] > '~';
    fputs("keys may be left under ", out);
    text_quote(out, slice_of(p, bench->prefix.size), HOLDFAST_KEY_MAX);
    fprintf(out, "; to delete %s: holdfast delete%s",
            bench->forced ? "everything under it" : "them", percent ? " --percent" : "");
    text_shell_word(out, " --prefix=", slice_of(p, bench->prefix.size), percent);
    fputc('\n', out);
}

/* ---- text output */

static void print_summary(const struct bench *bench, const struct bench_result *result,
                          uint64_t succeeded)
{
    const struct bench_plan *plan = &bench->plan;
    double seconds = (double)result->elapsed_us / 1e6;
    printf("%s, %s, %s, values of %s, seed %" PRIu64 "\n", kinds[plan->kind],
           COUNTED(plan->clients, "client"), COUNTED(plan->keys, "key"),
           SIZE_TEXT(plan->value_size), plan->seed);
    if (bench->keys_created > 0)
        printf("created %s in %s\n", COUNTED(bench->keys_created, "key"),
               DURATION_TEXT(bench->preload_us));
    printf("\n%s succeeded in %s%s, %.1f/s", COUNTED(succeeded, "request"),
           DURATION_TEXT(result->elapsed_us),
           bench->interrupted ? ", until it was interrupted" : "", (double)succeeded / seconds);
    if (plan->kind == BENCH_BATCH)
        printf(", %.1f sets/s", (double)result->sets / seconds);
    printf("\n%" PRIu64 " failed, %s\n", result->failed, COUNTED(result->retries, "retry"));
    for (size_t i = 0; i < result->n_failures; i++) {
        const struct holdfast_result *first = result->failures[i].first;
        printf("  %" PRIu64 " %s, %s; the first: %s\n", result->failures[i].requests,
               holdfast_outcome_name(first->outcome), holdfast_error_name(first->error),
               first->message);
    }
    if (result->unsent > 0)
        printf("%" PRIu64 " more came due at %" PRIu64 "/s, but no client was free to send them\n",
               result->unsent, plan->rate);
}

static void add_latencies(struct table *table, const char *name, const struct histogram *histogram)
{
    char count[24], durations[QUANTILES][TEXT_DURATION_MAX];
    const char *row[3 + QUANTILES] = { name, count, DURATION_TEXT(mean_of(histogram)) };
    snprintf(count, sizeof count, "%" PRIu64, histogram->count);
    for (size_t i = 0; i < QUANTILES; i++)
        row[3 + i] =
            text_duration(histogram_quantile(histogram, quantiles[i].per_mille), durations[i]);
    if (histogram->count > 0)
        table_add(table, row);
}

/* Returns the number of binary digits of `n`, which serves as its logarithm. */
static int bit_length(uint64_t n)
{
    return n == 0 ? 0 : 64 - __builtin_clzll(n);
}

/* Prints the histogram of latencies.  The bars have a logarithmic length, so that a few slow
 * requests remain visible. */
static void print_buckets(const struct histogram *all)
{
    static const char bars[] = "################################################";
    struct table table = { .columns = 4 };
    struct bench_bucket buckets[BENCH_BUCKETS_MAX];
    size_t n = bench_buckets(all, buckets);
    const int full_width = sizeof bars - 1;
    table_add(&table, (const char *[]){ "UP TO", "REQUESTS", "%", "HISTOGRAM (LOGARITHMIC)" });
    for (size_t i = 0; i < n; i++) {
        char count[24], percent[24];
        uint64_t requests = buckets[i].requests;
        int width = bit_length(requests) * full_width / bit_length(all->count);
        snprintf(count, sizeof count, "%" PRIu64, requests);
        snprintf(percent, sizeof percent, "%.2f", (double)requests * 100 / (double)all->count);
        table_add(&table, (const char *[]){ DURATION_TEXT(buckets[i].up_to_us), count, percent,
                                            bars + full_width - width });
    }
    putchar('\n');
    table_print(&table);
}

void bench_print_text(const struct bench *bench, const struct bench_result *result)
{
    const char *heading[3 + QUANTILES] = { "LATENCY", "REQUESTS", "MEAN" };
    struct table table = { .columns = 3 + QUANTILES };
    struct histogram all = result->reads;
    histogram_merge(&all, &result->writes);
    print_summary(bench, result, all.count);
    if (all.count == 0)
        return;
    for (size_t i = 0; i < QUANTILES; i++)
        heading[3 + i] = quantiles[i].heading;
    table_add(&table, heading);
    add_latencies(&table, "reads", &result->reads);
    add_latencies(&table, "writes", &result->writes);
    if (result->reads.count > 0 && result->writes.count > 0)
        add_latencies(&table, "all", &all);
    putchar('\n');
    table_print(&table);
    print_buckets(&all);
}

/* ---- JSON output */

static void json_rate(struct json *json, const char *name, uint64_t n, uint64_t us)
{
    char rate[32];
    snprintf(rate, sizeof rate, "%.1f", (double)n * 1e6 / (double)us);
    json_digits(json, name, slice_text(rate));
}

static void json_latencies(struct json *json, const char *name, const struct histogram *histogram)
{
    json_open(json, name, '{');
    json_u64(json, "requests", histogram->count);
    json_u64(json, "mean_us", mean_of(histogram));
    for (size_t i = 0; i < QUANTILES; i++)
        json_u64(json, quantiles[i].name, histogram_quantile(histogram, quantiles[i].per_mille));
    json_close(json, '}');
}

static void json_plan(struct json *json, const struct bench *bench)
{
    const struct bench_plan *plan = &bench->plan;
    json_text(json, "load", kinds[plan->kind]);
    json_u64(json, "clients", plan->clients);
    if (plan->kind == BENCH_MIXED)
        json_u64(json, "reads_percent", plan->reads);
    if (plan->kind == BENCH_GET || plan->kind == BENCH_MIXED)
        json_text(json, "consistency", consistencies[bench->call.consistency]);
    if (plan->kind == BENCH_BATCH)
        json_u64(json, "batch_sets", plan->batch);
    json_u64(json, "rate_wanted_per_second", plan->rate);
    json_u64(json, "keys", plan->keys);
    json_u64(json, "value_bytes", plan->value_size);
    json_bytes(json, "prefix", slice_of(bench->prefix.data, bench->prefix.size));
    json_u64(json, "seed", plan->seed);
}

static void json_lists(struct json *json, const struct bench_result *result,
                       const struct histogram *all)
{
    struct bench_bucket buckets[BENCH_BUCKETS_MAX];
    size_t n = bench_buckets(all, buckets);
    json_open(json, "failures", '[');
    for (size_t i = 0; i < result->n_failures; i++) {
        json_open(json, NULL, '{');
        json_text(json, "kind", holdfast_outcome_name(result->failures[i].first->outcome));
        json_text(json, "code", holdfast_error_name(result->failures[i].first->error));
        json_u64(json, "requests", result->failures[i].requests);
        json_text(json, "first", result->failures[i].first->message);
        json_close(json, '}');
    }
    json_close(json, ']');
    json_open(json, "buckets", '[');
    for (size_t i = 0; i < n; i++) {
        json_open(json, NULL, '{');
        json_u64(json, "up_to_us", buckets[i].up_to_us);
        json_u64(json, "requests", buckets[i].requests);
        json_close(json, '}');
    }
    json_close(json, ']');
}

void bench_print_json(const struct bench *bench, const struct bench_result *result)
{
    struct histogram all = result->reads;
    struct json json;
    histogram_merge(&all, &result->writes);
    json_init_object(&json);
    json_plan(&json, bench);
    json_bool(&json, "interrupted", bench->interrupted);
    json_u64(&json, "elapsed_us", result->elapsed_us);
    json_u64(&json, "requests", all.count + result->failed);
    json_u64(&json, "succeeded", all.count);
    json_u64(&json, "failed", result->failed);
    json_u64(&json, "unsent", result->unsent);
    json_u64(&json, "retries", result->retries);
    json_u64(&json, "sets", result->sets);
    json_rate(&json, "succeeded_per_second", all.count, result->elapsed_us);
    json_rate(&json, "sets_per_second", result->sets, result->elapsed_us);
    json_latencies(&json, "latency", &all);
    json_latencies(&json, "read_latency", &result->reads);
    json_latencies(&json, "write_latency", &result->writes);
    json_lists(&json, result, &all);
    json_u64(&json, "keys_made", bench->keys_created);
    json_u64(&json, "keys_deleted", bench->deleted);
    json_bool(&json, "keys_kept", bench->plan.keep);
    json_print_object(&json, stdout);
}
