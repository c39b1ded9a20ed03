/* test_work_units.c - holds the units of work ("Testing the units" in docs/internals/PROCESS.md)
 * against processor time.
 *
 * For each dataset and each kind of request, the test draws hostile parameters, and sends bursts of
 * that request to a real node.  Each burst is followed by another client's put.  Three things must
 * hold:
 *
 * - A unit takes not much longer than in the reference loop.
 * - No iteration takes much longer than the units that it has spent.  A task cannot spend more
 * units than its share, so this fails if the task overruns its share.
 * - The put waits for no more units than behind plain batches of the same size.
 *
 * Other programs can only make a measurement slower, by evicting caches.  So a draw that exceeds a
 * limit is measured again, and fails only if its best attempt exceeds the limit too.
 *
 *     HOLDFAST_SEED=N          the first seed; the default is 1
 *     HOLDFAST_WORK_DRAWS=N    how many seeds to try for each kind and dataset
 *     HOLDFAST_WORK_KIND=TEXT  only the kinds whose name contains this; prints each measurement
 *     HOLDFAST_WORK_DATA=NAME  only the dataset of this name */
#include "reference_loop.h"
#include "request_kinds.h"
#include "tests/support/test.h"

#include <base/arithmetic.h>
#include <statemachine/statemachine_auth.h>
#include <wire/checksum.h>
#include <wire/command/command.h>

#include <malloc.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

enum {
    SLOWNESS_MAX = 8,  /* of a unit, compared with the reference loop.  Most kinds have 0.3 to 2 */
    PUT_DELAY_MAX = 3, /* most kinds have less than 1; a batch that is rolled back has almost 2 */
    ATTEMPTS = 8,

    /* Bursts grow until the draw has cost enough to be measured. */
    BURST_GROWTH = 4,
    BURST_MAX = 64,
    ENOUGH_UNITS = 40 * 1000,

    /* A node does some work outside its budget.  This much of it is accepted. */
    UNITS_PER_ITERATION = 128,
    UNITS_PER_REQUEST = 128,             /* to admit a write or to read a small value */
    REQUEST_BYTES_PER_UNIT = 8,          /* of that write, or of the key and the value */
    UNITS_OF_LAST_STEP = WORK_SLICE / 4, /* by which a task may overrun its share */

    /* What an ordinary entry may cost, beyond a plain batch of its size. */
    UNITS_PER_ORDINARY_ENTRY = PAGE_BYTES_MAX / 256,

};

struct measurement {
    double unit_slowness;      /* the time of all iterations, divided by the time of their units */
    double iteration_slowness; /* the same for the worst iteration */
    double put_delay; /* the units that the put waited, divided by those of plain batches */
};

/* The sums over all bursts of one attempt. */
struct tally {
    struct cost total;
    double worst_iteration_ns; /* for each unit */
    double put_delay;
};

/* ---- one burst */

struct burst {
    struct request requests[BURST_MAX];
    uint32_t n;
    struct op put;
};

static uint64_t units_outside_budget(const struct op *op)
{
    size_t bytes = 0;
    if (op->type == OP_AUTH_LIST && op->auth.list != NULL)
        return UNITS_PER_REQUEST + op->auth.list->n_roles + op->auth.list->n_tokens;
    if (op->type == OP_WRITE)
        bytes = op->write.command->size;
    else if (op->type == OP_GET)
        bytes = op->get.key.size + op->get.item.value.size;
    return UNITS_PER_REQUEST + bytes / REQUEST_BYTES_PER_UNIT;
}

static void build_burst(const struct request_kind *kind, struct draw *draw, struct burst *burst)
{
    const struct draw initial = *draw;
    for (uint32_t i = 0; i < burst->n; i++) {
        struct request *request = &burst->requests[i];
        draw->random = initial.random;
        memcpy(draw->choices, initial.choices, sizeof draw->choices);
        *request = (struct request){ .op.client = 1 };
        if (!kind->needs_admin)
            request->op.credential = draw_credential(draw);
        kind->build(draw, request);
        draw->copy++;
    }
    const struct kv_op put = { KV_SET, .key = slice_text("other") };
    burst->put =
        (struct op){ OP_WRITE, .client = 2, .write.command = command_encode_program(&put, 1) };
}

static uint64_t submit_burst(struct timed_node *timed, struct burst *burst)
{
    uint64_t time_ns = 0;
    for (uint32_t i = 0; i < burst->n; i++)
        time_ns += timed_node_submit(timed, &burst->requests[i].op);
    return time_ns + timed_node_submit(timed, &burst->put);
}

/* The units of plain batches that are as large as the burst, which has just been submitted.
 * INFINITY unless the put waits only for a client's ordinary writes: reads, watches, waiting
 * requests and expensive writes have shares of their own, and an administrator is trusted. */
static double plain_units_of(const struct request_kind *kind, const struct draw *draw,
                             const struct burst *burst)
{
    const struct dataset *data = draw->data;
    double per_byte = kind->misses_keys ? data->adjacent_units_per_byte : data->units_per_byte;
    double units = UNITS_PER_ORDINARY_ENTRY; /* for the put itself */
    for (uint32_t i = 0; i < burst->n; i++) {
        const struct op *op = &burst->requests[i].op;
        if (op->type != OP_WRITE || command_is_readonly(blob_slice(op->write.command)) ||
            op_waits_for_condition(op) || op->write.cost != NOT_EXPENSIVE || draw->n_waiting > 0 ||
            kind->needs_admin)
            return INFINITY;
        units += (double)UNITS_PER_ORDINARY_ENTRY + per_byte * (double)op->write.command->size;
    }
    return units;
}

/* A key can be deleted only once, so its delete may cost as much as the batch that has put it. */
static double plain_units_of_deletes(const struct dataset *data, uint64_t keys_before)
{
    uint64_t deleted =
        saturating_sub(keys_before, statemachine_keys(node_statemachine(data->timed.node)));
    return (double)(deleted * data->shape->key_size) * data->units_per_byte;
}

static uint64_t burst_units_outside_budget(const struct burst *burst)
{
    uint64_t units = units_outside_budget(&burst->put);
    for (uint32_t i = 0; i < burst->n; i++)
        units += units_outside_budget(&burst->requests[i].op);
    return units;
}

static bool is_answered(const struct burst *burst)
{
    for (uint32_t i = 0; i < burst->n; i++)
        if (!op_is_done(&burst->requests[i].op))
            return false;
    return op_is_done(&burst->put);
}

static void finish_burst(const struct request_kind *kind, struct draw *draw, struct burst *burst)
{
    for (uint32_t i = 0; i < burst->n; i++) {
        struct op *op = &burst->requests[i].op;
        if (op->err != OK && op->err != kind->may_fail)
            ck_abort_msg("%s,%s: %s", kind->name, draw->choices, err_text(op->err));
        op_clear(op);
    }
    ck_assert_int_eq(burst->put.err, OK);
    op_clear(&burst->put);
}

static void run_burst(const struct request_kind *kind, struct draw *draw, uint32_t n,
                      struct tally *tally)
{
    static struct burst burst;
    struct timed_node *timed = &draw->data->timed;
    uint64_t put_wait = 0, keys_before = statemachine_keys(node_statemachine(timed->node));
    burst.n = n;
    build_burst(kind, draw, &burst);
    tally->total.time_ns += submit_burst(timed, &burst);
    double plain_units = plain_units_of(kind, draw, &burst);
    for (;;) {
        bool is_idle, put_waits = !op_is_done(&burst.put);
        struct cost cost = timed_node_iterate(timed, &is_idle);
        put_wait += put_waits ? cost.units : 0;
        tally->total.time_ns += cost.time_ns;
        tally->total.units += cost.units + UNITS_PER_ITERATION;
        uint64_t units = cost.units + burst_units_outside_budget(&burst) + UNITS_OF_LAST_STEP;
        double ns_per_unit = (double)cost.time_ns / (double)units;
        tally->worst_iteration_ns = MAX(tally->worst_iteration_ns, ns_per_unit);
        if (!is_idle)
            continue;
        if (is_answered(&burst) && (kind->is_finished == NULL || kind->is_finished(draw)))
            break;
        timed_node_wait(timed);
    }
    plain_units += plain_units_of_deletes(draw->data, keys_before);
    tally->put_delay = MAX(tally->put_delay, (double)put_wait / plain_units);
    tally->total.units += burst_units_outside_budget(&burst);
    finish_burst(kind, draw, &burst);
}

/* ---- one attempt */

static void end_waiting_requests(struct draw *draw)
{
    for (uint32_t i = 0; i < draw->n_waiting; i++)
        draw->waiting[i].op.cancelled = true;
    for (uint32_t i = 0; i < draw->n_waiting; i++) {
        timed_node_await(&draw->data->timed, &draw->waiting[i].op);
        op_clear(&draw->waiting[i].op);
    }
    free(draw->waiting);
}

/* Leaves the drawn parameters in draw->choices. */
static struct measurement measure(const struct request_kind *kind, struct draw *draw)
{
    struct tally tally = { 0 };
    if (kind->prepare != NULL)
        kind->prepare(draw);
    for (uint32_t i = 0; i < draw->n_waiting; i++)
        timed_node_submit(&draw->data->timed, &draw->waiting[i].op);
    dataset_settle(draw->data);

    draw->prepared_revision = timed_node_revision(&draw->data->timed);
    const struct draw prepared = *draw;
    double unit_ns = reference_unit_ns();
    for (uint32_t n = 1; n <= BURST_MAX && tally.total.units < ENOUGH_UNITS; n *= BURST_GROWTH) {
        draw->random = prepared.random;
        memcpy(draw->choices, prepared.choices, sizeof draw->choices);
        run_burst(kind, draw, n, &tally);
    }
    /* The processor may have changed its speed meanwhile.  The slower one is the cautious choice.
     */
    double later_unit_ns = reference_unit_ns();
    unit_ns = MAX(unit_ns, later_unit_ns);

    end_waiting_requests(draw);
    if (kind->changes_dataset)
        dataset_restore(draw->data);
    return (struct measurement){
        .unit_slowness = (double)tally.total.time_ns / (double)tally.total.units / unit_ns,
        .iteration_slowness = tally.worst_iteration_ns / unit_ns,
        .put_delay = tally.put_delay,
    };
}

/* ---- the verdict */

/* NULL: all is within the limits. */
static const char *complaint_about(struct measurement measured)
{
    if (measured.unit_slowness > (double)SLOWNESS_MAX)
        return "a unit takes too long: charge the work that is missing";
    if (measured.iteration_slowness > (double)SLOWNESS_MAX)
        return "an iteration overruns its units: divide the step, or charge all of it";
    if (measured.put_delay > (double)PUT_DELAY_MAX)
        return "another client's put waits too long: count the reads against the entry's limit";
    return NULL;
}

/* False: the draw exceeds a limit in each attempt. */
static bool check_draw(const struct request_kind *kind, struct dataset *data, uint64_t seed,
                       bool is_verbose)
{
    struct measurement best = { INFINITY, INFINITY, INFINITY };
    struct draw draw;
    for (int attempt = 0; attempt < ATTEMPTS && complaint_about(best) != NULL; attempt++) {
        uint64_t random =
            checksum(checksum(seed, slice_text(kind->name)), slice_text(data->shape->name));
        draw = (struct draw){ .data = data, .random = random };
        struct measurement measured = measure(kind, &draw);
        best.unit_slowness = MIN(best.unit_slowness, measured.unit_slowness);
        best.iteration_slowness = MIN(best.iteration_slowness, measured.iteration_slowness);
        best.put_delay = MIN(best.put_delay, measured.put_delay);
    }
    const char *complaint = complaint_about(best);
    if (complaint != NULL || is_verbose)
        printf("unit %5.1f  iteration %5.1f  put %5.2f  %s, on %s, seed %llu:%s\n",
               best.unit_slowness, best.iteration_slowness, best.put_delay, kind->name,
               data->shape->name, (unsigned long long)seed, draw.choices);
    if (complaint != NULL)
        printf("    FAILED: %s\n", complaint);
    fflush(stdout);
    return complaint == NULL;
}

/* The first touch of a page takes ten times as long on some virtual machines as on others.  With
 * this, a second attempt reuses the pages of the first. */
static void keep_freed_memory(void)
{
#ifdef __GLIBC__
    mallopt(M_MMAP_MAX, 0);
    mallopt(M_TRIM_THRESHOLD, INT32_MAX);
#endif
}

static void prepare_process(void)
{
    test_keep_files_in_ram();
    keep_freed_memory();
}

TEST_SETTINGS(.before_all = prepare_process, .length_variable = "HOLDFAST_WORK_DRAWS",
              .skip_reason = reference_unfit_reason());

LOOP_TEST(units_of_work_predict_the_time_of_each_kind_of_request, 0, N_DATASET_SHAPES)
{
    const char *only = getenv("HOLDFAST_WORK_KIND");
    uint64_t first_seed = test_first_seed();
    uint64_t draws = test_setting("HOLDFAST_WORK_DRAWS", 1);
    const char *only_dataset = getenv("HOLDFAST_WORK_DATA");
    if (only_dataset != NULL && strcmp(only_dataset, DATASET_SHAPES[_i].name) != 0)
        return;

    unsigned failures = 0;
    for (uint64_t seed = first_seed; seed < first_seed + draws; seed++) {
        struct dataset data;
        dataset_start(&data, &DATASET_SHAPES[_i]);
        for (const struct request_kind *kind = REQUEST_KINDS;
             kind < REQUEST_KINDS + N_REQUEST_KINDS; kind++)
            if ((only == NULL || strstr(kind->name, only) != NULL) &&
                (_i == 0 || !kind->ignores_dataset))
                failures += !check_draw(kind, &data, seed, only != NULL);
        dataset_stop(&data);
    }
    ck_assert_msg(failures == 0,
                  "%u draws exceed a limit: unit and iteration at most %d, put at most %d",
                  failures, SLOWNESS_MAX, PUT_DELAY_MAX);
}
