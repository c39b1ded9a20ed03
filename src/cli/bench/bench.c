/* bench.c - the command `holdfast bench`: runs a workload against a cluster, and prints the result.
 *
 * A run has three phases: it creates the keys if the workload reads them, sends the load, and
 * deletes the keys that it wrote.  After an interrupt, the command still prints the result so far
 * and deletes the keys.  A second interrupt ends the process at once. */
#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/histogram.h>
#include <base/limits.h>
#include <base/os/clock.h>
#include <base/os/random.h>
#include <base/progress_report.h>
#include <base/slice.h>
#include <base/text_stream.h>
#include <cli/bench/bench.h>
#include <cli/bench/bench_load.h>
#include <cli/bench/bench_report.h>
#include <cli/commands.h>
#include <cli/session/client_flags.h>
#include <cli/session/interrupt.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <holdfast/client.h>
#include <tools/visits.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { SECONDS_DEFAULT = 10, SHOW_EVERY_US = 1000 * 1000, BATCH_ATTEMPTS_MAX = 5 };

/* ---- interrupts */

static atomic_bool interrupted;
/* The message for a second interrupt.  It is formatted in advance, because a signal handler may
 * call write() but not printf(). */
static struct text_stream abort_message;

static void on_interrupt(int number)
{
    /* The first signal only sets the flag, and a second one exits.  SIGHUP never counts as the
     * second, because a closed terminal may send it twice. */
    if (!atomic_exchange(&interrupted, true) || number == SIGHUP)
        return;
    ssize_t written = write(STDERR_FILENO, abort_message.text, abort_message.size);
    (void)written;
    interrupt_exit(number);
}

/* ---- the progress line on a terminal */

struct progress {
    const struct bench *bench;
    bool show, stop_reported;
    uint64_t shown_us, shown;
};

static bool progress_is_due(struct progress *progress)
{
    uint64_t now_us = clock_monotonic_us();
    if (atomic_load(&interrupted) && !progress->stop_reported && progress->show)
        fprintf(stderr, "\nstopping; interrupt again to exit immediately%s\n",
                progress->bench->plan.keep ? "" : ", leaving the keys in place");
    progress->stop_reported = atomic_load(&interrupted);
    if (!progress->show || now_us < progress->shown_us + SHOW_EVERY_US)
        return false;
    progress->shown_us = now_us;
    return true;
}

static bool on_progress(void *arg, const struct bench_result *result)
{
    struct progress *progress = arg;
    struct histogram all = result->reads;
    char until[32] = "", text[PROGRESS_TEXT_MAX];
    if (progress_is_due(progress)) {
        histogram_merge(&all, &result->writes);
        if (progress->bench->plan.seconds != 0)
            snprintf(until, sizeof until, " of %" PRIu64, progress->bench->plan.seconds);
        snprintf(text, sizeof text,
                 "%" PRIu64 "%s s  %" PRIu64 "/s  p50 %s  p99 %s  failed %" PRIu64,
                 (result->elapsed_us + 500000) / 1000000, until, all.count - progress->shown,
                 DURATION_TEXT(histogram_quantile(&all, 500)),
                 DURATION_TEXT(histogram_quantile(&all, 990)), result->failed);
        progress_line_print(text);
        progress->shown = all.count;
    }
    return !atomic_load(&interrupted);
}

/* ---- the phases */

/* Sends a batch of sets or deletes, and repeats it while its outcome is unknown.  Setting or
 * deleting the same keys twice does no harm.  The caller frees the result. */
static struct holdfast_result *send_until_known(struct bench *bench, struct session *session,
                                                const uint32_t *numbers, size_t n,
                                                enum holdfast_op_type type)
{
    for (int tries = 1;; tries++) {
        struct holdfast_result *result = bench_send_batch(session->db, bench, numbers, n, type);
        if (result->outcome != HOLDFAST_UNKNOWN || tries == BATCH_ATTEMPTS_MAX)
            return result;
        holdfast_result_free(result);
    }
}

/* If `type` is HOLDFAST_OP_SET, creates all of the benchmark's keys.  If `type` is
 * HOLDFAST_OP_DELETE, deletes the keys that the benchmark has written.  Returns the exit status. */
static int change_keys(struct bench *bench, struct session *session, struct progress *progress,
                       enum holdfast_op_type type)
{
    bool creates = type == HOLDFAST_OP_SET;
    uint64_t max = creates ? bench_batch_max(bench) : BATCH_OPS_ORDINARY, done = 0;
    uint32_t numbers[BATCH_OPS_ORDINARY], next = 0;
    int status = COMMAND_OK;
    while (next < bench->plan.keys && status == COMMAND_OK &&
           !(creates && atomic_load(&interrupted))) {
        size_t n = 0;
        for (; next < bench->plan.keys && n < max; next++)
            if (creates || atomic_load(&bench->written[next]))
                numbers[n++] = next;
        done += n;
        if (n > 0) {
            struct holdfast_result *result = send_until_known(bench, session, numbers, n, type);
            if (result->error != HOLDFAST_OK) {
                status = (int)client_status_of(result);
                fprintf(stderr, "holdfast: %s\n", result->message);
            }
            if (creates) {
                bench->preload_revision = result->revision;
                bench->keys_created = done;
            } else {
                for (size_t i = 0; i < result->n_ops; i++)
                    bench->deleted += result->ops[i].ok;
            }
            holdfast_result_free(result);
        }
        if (progress_is_due(progress))
            progress_line_show(creates ? "making keys" : "deleting keys", done, 0, "key");
    }
    return status;
}

static int measure(struct bench *bench, struct session *session, struct progress *progress,
                   struct bench_result *result)
{
    bool reads = bench->plan.kind == BENCH_GET || bench->plan.kind == BENCH_MIXED;
    uint64_t began_us = clock_monotonic_us();
    int status = reads ? change_keys(bench, session, progress, HOLDFAST_OP_SET) : COMMAND_OK;
    bench->preload_us = clock_monotonic_us() - began_us;
    if (status != COMMAND_OK)
        return status;
    if (!atomic_load(&interrupted) && !bench_run(bench, session, on_progress, progress, result))
        return COMMAND_USAGE;
    bench->interrupted = atomic_load(&interrupted);
    progress_line_clear();
    if (result->elapsed_us == 0)
        return command_fail(COMMAND_FAILED,
                            "interrupted before the load began; there is no result");
    if (result->failed > 0 && result->reads.count + result->writes.count == 0)
        return command_fail(COMMAND_NO_CLUSTER, "no request succeeded");
    return result->failed > 0 ? COMMAND_FAILED : COMMAND_OK;
}

/* Runs the benchmark, prints the report, and deletes the benchmark's keys.  A text report is
 * printed before the deletion, which may take long.  A JSON report is printed afterwards, because
 * it includes the number of deleted keys. */
static int run(struct bench *bench, struct session *session)
{
    const struct client_flags *flags = &session->flags;
    struct progress progress = { .bench = bench, .show = isatty(STDERR_FILENO) && !flags->json };
    struct bench_result result = { .n_failures = 0 };
    if (!flags->json) {
        fputs("writes keys under ", stderr);
        text_quote(stderr, slice_of(bench->prefix.data, bench->prefix.size), HOLDFAST_KEY_MAX);
        fputs(bench->plan.keep ? ", and keeps them\n" : ", and deletes them at the end\n", stderr);
    }
    int status = measure(bench, session, &progress, &result);
    int cleanup_status = COMMAND_OK;
    bool measured = result.elapsed_us > 0;
    if (measured && !flags->json)
        bench_print_text(bench, &result);
    fflush(stdout);
    if (!bench->plan.keep)
        cleanup_status = change_keys(bench, session, &progress, HOLDFAST_OP_DELETE);
    progress_line_clear();
    if (cleanup_status != COMMAND_OK)
        bench_print_leftover_keys(stderr, bench);
    if (measured && flags->json)
        bench_print_json(bench, &result);
    else if (measured)
        printf(bench->plan.keep ? "the keys are kept\n" : "deleted %s\n",
               COUNTED(bench->deleted, "key"));
    for (size_t i = 0; i < result.n_failures; i++)
        holdfast_result_free(result.failures[i].first);
    return cleanup_status != COMMAND_OK ? cleanup_status : status;
}

/* ---- preparation */

static int check_plan(struct bench *bench)
{
    struct bench_plan *plan = &bench->plan;
    if (bench->prefix.size == 0)
        return usage_error(
            "an empty prefix would mix its keys with all others; use at least one byte");
    if (bench->prefix.size + BENCH_KEY_DIGITS > HOLDFAST_KEY_MAX)
        return usage_error("--prefix has more than %d bytes; the keys are %d digits longer",
                           HOLDFAST_KEY_MAX - BENCH_KEY_DIGITS, BENCH_KEY_DIGITS);
    if (plan->kind == BENCH_BATCH && plan->batch > bench_batch_max(bench))
        return usage_error("--batch=%" PRIu64
                           " is more than a request may hold; with this --value-size "
                           "it is at most %" PRIu64,
                           plan->batch, bench_batch_max(bench));
    if (plan->seconds == 0 && plan->requests == 0)
        plan->seconds = SECONDS_DEFAULT;
    if (plan->seed == 0)
        random_bytes(&plan->seed, sizeof(uint32_t));
    return COMMAND_OK;
}

/* Lists the endpoints and the members, so that the load is spread over the whole cluster.  Returns
 * the exit status. */
static int find_nodes(struct bench *bench, struct session *session)
{
    struct visits visits;
    struct holdfast_result *info = holdfast_info(session->db, &bench->call);
    if (info->error != HOLDFAST_OK)
        return client_fail(session, info);
    client_visit_nodes(session, info, &visits);
    for (size_t i = 0; i < visits.n && bench->n_urls < HOLDFAST_ENDPOINTS_MAX; i++)
        if (visit_is_trusted(&visits.at[i], info))
            memcpy(bench->urls[bench->n_urls++], visits.at[i].url, HOLDFAST_URL_MAX);
    visits_fini(&visits);
    holdfast_result_free(info);
    return COMMAND_OK;
}

/* Refuses to run the benchmark if keys with its prefix already exist, unless --force was given.
 * Returns the exit status. */
static int check_prefix(const struct bench *bench, struct session *session)
{
    struct holdfast_range range = HOLDFAST_RANGE_INIT;
    range.prefix = bench->prefix;
    range.keys_only = true;
    range.limit = 1;
    /* Only the load may read stale data.  Here that could hide keys that we would overwrite. */
    struct holdfast_call call = bench->call;
    call.consistency = HOLDFAST_LINEARIZABLE;
    struct pager pager = { .range = &range, .call = &call };
    /* A page may be empty although later pages have keys, so read on until a key or the end. */
    while (pager.count == 0 && pager_next(session, &pager))
        continue;
    if (pager.count > 0 && !session->flags.force) {
        fputs("holdfast: there are keys under this --prefix already, the first is ", stderr);
        text_quote(stderr, slice_of(pager.page->kvs[0].key.data, pager.page->kvs[0].key.size),
                   HOLDFAST_KEY_MAX);
        fputs("; choose another, or use --force to let the benchmark overwrite and delete the "
              "keys it uses\n",
              stderr);
        pager.status = COMMAND_USAGE;
    }
    return pager_finish(session, &pager);
}

int client_bench(struct session *session, int argc, char **argv)
{
    const struct client_flags *flags = &session->flags;
    struct bench bench = { .plan = flags->bench, .call = session->call, .forced = flags->force };
    (void)argc, (void)argv;
    if (!client_key(flags, flags->prefix, &bench.prefix))
        return COMMAND_USAGE;
    int status = check_plan(&bench);
    if (status == COMMAND_OK)
        status = find_nodes(&bench, session);
    if (status == COMMAND_OK)
        status = check_prefix(&bench, session);
    if (status != COMMAND_OK)
        return status;
    char *value = memory_new(bench.plan.value_size);
    memset(value, 'v', bench.plan.value_size);
    bench.value = holdfast_bytes(value, bench.plan.value_size);
    bench.written = memory_new_array(bench.plan.keys, 1);
    FILE *out = text_stream_open(&abort_message);
    fputs("\nholdfast: aborted; ", out);
    bench_print_leftover_keys(out, &bench);
    text_stream_close(&abort_message);
    atomic_store(&interrupted, false);
    interrupt_catch(on_interrupt);
    status = run(&bench, session);
    interrupt_restore();
    free(abort_message.text);
    free(bench.written);
    free(value);
    return status;
}
