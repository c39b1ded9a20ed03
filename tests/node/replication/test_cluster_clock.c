/* test_cluster_clock.c - the times of entries and revisions, while wall clocks are wrong or set. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <node/log/log_writer.h>
#include <node/replication/cluster_clock.h>
#include <node/shared/node_private.h>
#include <statemachine/mvcc/clock_steps.h>
#include <statemachine/statemachine_compaction.h>
#include <statemachine/statemachine_reads.h>

#define START_MS INT64_C(1800000000000)
#define YEAR_MS INT64_C(31536000000)
enum { MINUTE_MS = 60 * 1000, ERROR_MS = 10 };

static const int64_t WRONG_MS[] = { YEAR_MS, -START_MS, 10 * MINUTE_MS, -10 * MINUTE_MS };
static struct cluster *cluster;
static uint64_t started_ms;

static void start(struct cluster_options options)
{
    options.start_wall_ms = START_MS;
    options.seed = 1;
    options.delay_min_ms = 1;
    options.delay_max_ms = (uint32_t)max_u64(options.delay_max_ms, 2);
    options.disk_min_ms = options.disk_max_ms = 2;
    cluster = cluster_new(&options);
    started_ms = cluster_now(cluster);
}

static uint64_t true_ms(void)
{
    return START_MS + cluster_now(cluster) - started_ms;
}

static uint32_t leader(void)
{
    int i = cluster_await_leader(cluster);
    ck_assert_int_ge(i, 0);
    return (uint32_t)i;
}

static struct statemachine *state(void)
{
    return cluster_node(cluster, leader())->sm;
}

/* Checks that the write is stamped with the true time plus `ahead_ms`.  Returns its revision. */
static uint64_t put(int64_t ahead_ms)
{
    struct client_op op;
    uint32_t i = leader();
    uint64_t before_ms = true_ms();
    client_put(cluster, i, &op, "k", "v", 5000);
    client_wait(&op);
    ck_assert_int_eq(op.err, OK);
    uint64_t time_ms = statemachine_applied_moment(state()).time_ms - (uint64_t)ahead_ms;
    ck_assert_uint_ge(time_ms, before_ms - ERROR_MS);
    ck_assert_uint_le(time_ms, true_ms() + ERROR_MS);
    cluster_run(cluster, 100);
    return op.revision;
}

static void hand_over(uint32_t i)
{
    struct client_op op;
    client_transfer(cluster, leader(), &op, cluster_id(cluster, i), 5000);
    client_wait(&op);
    ck_assert_uint_eq(leader(), i);
}

static void lead(uint32_t i)
{
    cluster_run(cluster, 500);
    hand_over(i);
}

static void restart(uint32_t i)
{
    cluster_crash(cluster, i, 0);
    cluster_restart(cluster, i);
}

static void set_all(int64_t ahead_ms)
{
    cluster_set_clocks(cluster, (uint64_t)ahead_ms);
    cluster_run(cluster, 1200);
}

static bool count_step(void *n, raft_index index, struct slice bytes)
{
    const struct record record = record_parse(index, bytes);
    *(uint32_t *)n += record_is_step(&record);
    return true;
}

static uint32_t steps(void)
{
    uint32_t n = 0;
    log_writer_read(cluster_node(cluster, leader()), 1, count_step, &n);
    return n;
}

/* Returns 0 if the time is refused. */
static uint64_t revision_at(enum when_kind kind, uint64_t value)
{
    struct moment found;
    uint64_t now_ms = cluster_clock_applied(cluster_node(cluster, leader()));
    enum err err = statemachine_resolve(state(), (struct when){ kind, value }, now_ms, &found);
    ck_assert(err == OK || err == ERR_BAD_REQUEST);
    return err == OK ? found.revision : 0;
}

LOOP_TEST(one_wrong_clock_has_no_effect_from_the_bootstrap_on, 0, 12)
{
    uint32_t wrong = (uint32_t)_i % 3;
    start((struct cluster_options){ .n = 3 });
    cluster_set_clock(cluster, wrong, WRONG_MS[_i / 3]);
    put(0);
    lead(wrong);
    put(0);
    for (uint32_t i = 0; i < 3; i++)
        cluster_crash(cluster, i, 0);
    cluster_run(cluster, 60 * MINUTE_MS);
    for (uint32_t i = 0; i < 3; i++)
        cluster_restart(cluster, i);
    put(0);
    cluster_run(cluster, 2000);
    cluster_crash(cluster, (wrong + 1) % 3, 0); /* No majority agrees from here on. */
    cluster_run(cluster, 20 * MINUTE_MS);
    restart(wrong);
    lead(wrong);
    put(0);
    ck_assert_uint_eq(steps(), 0);
    cluster_free(cluster);
}

TEST(a_witness_decides_between_two_clocks)
{
    start((struct cluster_options){ .n = 3, .witnesses = 1 << 2 });
    cluster_set_clock(cluster, 1 - leader(), MINUTE_MS);
    cluster_run(cluster, 2000);
    put(0);
    cluster_set_clock(cluster, 2, MINUTE_MS);
    cluster_run(cluster, 2000);
    put(MINUTE_MS);
    cluster_free(cluster);
}

TEST(slow_probes_and_new_leaders_leave_right_clocks_exact)
{
    start((struct cluster_options){ .n = 3, .delay_max_ms = 30 });
    for (uint32_t i = 0; i < 20; i++) {
        cluster_pause(cluster, leader(), 2500);
        cluster_run(cluster, 4000);
        for (uint32_t k = 0; k < 3; k++)
            ck_assert_uint_eq(cluster_clock_now(cluster_node(cluster, k)), true_ms());
    }
    ck_assert_uint_eq(steps(), 0);
    cluster_free(cluster);
}

/* The leader fails before it has seen the step, or at some moment while it logs the step. */
LOOP_TEST(a_correction_is_logged_once_in_an_idle_cluster, 0, 24)
{
    start((struct cluster_options){ .n = 3 });
    set_all(WRONG_MS[_i % 4]);
    cluster_run(cluster, MINUTE_MS);
    cluster_set_clocks(cluster, 0);
    uint64_t deadline_ms = cluster_now(cluster) + 1100;
    while (_i >= 4 && steps() == 0)
        ck_assert(cluster_step(cluster, deadline_ms));
    cluster_run(cluster, (uint64_t)_i / 4);
    uint32_t failed = leader();
    cluster_crash(cluster, failed, 0);
    /* A leader that has not seen the step cannot tell it from the time for which it was down. */
    if (_i < 4)
        cluster_run(cluster, 1000);
    cluster_restart(cluster, failed);
    cluster_run(cluster, 3000);
    ck_assert_uint_eq(steps(), 1);
    for (uint32_t i = 0; i < 3; i++)
        ck_assert_uint_eq(cluster_clock_applied(cluster_node(cluster, i)), true_ms());
    cluster_free(cluster);
}

/* Node `i` has been isolated.  Returns as soon as its log has caught up. */
static void rejoin(uint32_t i)
{
    raft_index last = raft_last_index(cluster_node(cluster, leader())->raft);
    uint64_t deadline_ms = cluster_now(cluster) + 5000;
    cluster_isolate(cluster, i, false);
    while (raft_last_index(cluster_node(cluster, i)->raft) < last)
        ck_assert(cluster_step(cluster, deadline_ms));
}

static void compact_beyond(uint32_t i)
{
    raft_index next = raft_last_index(cluster_node(cluster, i)->raft) + 1;
    for (int n = 0; raft_first_index(cluster_node(cluster, leader())->raft) <= next; n++) {
        struct client_op op;
        ck_assert_int_lt(n, 100);
        client_put(cluster, leader(), &op, "k", "v", 5000);
        client_wait(&op);
    }
}

enum arrival { AT_ONCE, LATE, IN_SNAPSHOT, ARRIVALS };

/* A node takes over right after it has learned of a step.  It probes `phase_ms` later than the
 * others. */
static void take_over_after_step(uint32_t n, enum arrival arrival, int64_t step_ms, int64_t own_ms,
                                 uint64_t phase_ms)
{
    /* With uneven delays, the votes can overtake the replies to the candidate's probes.  A snapshot
     * does not tell the time, so there the candidate relies on the order of a connection. */
    start((struct cluster_options){ .n = n,
                                    .delay_max_ms = arrival == AT_ONCE ? 2 : 15,
                                    .keeps_order = arrival == IN_SNAPSHOT,
                                    .log_keep = 4,
                                    .write_buffer_bytes = 500 });
    uint32_t successor = (leader() + 1) % n;
    cluster_run(cluster, 2000 + phase_ms - true_ms() % 1000);
    restart(successor);
    cluster_run(cluster, 2950 - phase_ms);
    cluster_isolate(cluster, successor, arrival != AT_ONCE);
    for (uint32_t i = 0; i < n; i++)
        cluster_set_clock(cluster, i, i == successor ? own_ms : step_ms);
    uint64_t deadline_ms = cluster_now(cluster) + 1100;
    while (cluster_clock_applied(cluster_node(cluster, leader())) == true_ms())
        ck_assert(cluster_step(cluster, deadline_ms));
    if (arrival == LATE)
        cluster_run(cluster, CLOCK_STEP_MS + 100);
    if (arrival == IN_SNAPSHOT)
        compact_beyond(successor);
    rejoin(successor);
    hand_over(successor);
    put(step_ms);
    cluster_free(cluster);
}

LOOP_TEST(a_new_leader_does_not_undo_a_step, 0, 4 * ARRIVALS)
{
    const int64_t step_ms = _i % 2 == 0 ? YEAR_MS : -MINUTE_MS;
    const int64_t own_ms[] = { step_ms, 0, 5 * YEAR_MS };
    for (int own = 0; own < 3; own++)
        for (uint64_t phase_ms = 100; phase_ms < 1000; phase_ms += 200)
            take_over_after_step(_i % 4 < 2 ? 3 : 5, (enum arrival)(_i / 4), step_ms, own_ms[own],
                                 phase_ms);
}

TEST(a_snapshot_gives_a_wrong_clock_no_effect)
{
    start((struct cluster_options){ .n = 3, .log_keep = 4, .write_buffer_bytes = 500 });
    uint32_t wrong = (leader() + 1) % 3;
    cluster_run(cluster, 2000);
    cluster_set_clock(cluster, wrong, YEAR_MS);
    cluster_isolate(cluster, wrong, true);
    compact_beyond(wrong);
    rejoin(wrong);
    for (uint64_t end_ms = cluster_now(cluster) + 2000; cluster_step(cluster, end_ms);)
        ck_assert_uint_le(cluster_clock_now(cluster_node(cluster, wrong)), true_ms() + ERROR_MS);
    cluster_free(cluster);
}

LOOP_TEST(clocks_that_are_wrong_for_a_moment_spoil_no_other_time, 0, 4)
{
    start((struct cluster_options){ .n = _i < 2 ? 1 : 3, .history_age_ms = MINUTE_MS });
    put(0);
    uint64_t before = put(0), before_ms = true_ms();
    set_all(WRONG_MS[_i % 2]);
    uint64_t during = put(WRONG_MS[_i % 2]), during_ms = true_ms();
    cluster_run(cluster, 20000);
    set_all(0);
    uint64_t after = put(0), after_ms = true_ms();
    cluster_run(cluster, 10000);
    restart(leader());
    uint64_t last = put(0);
    ck_assert_uint_eq(statemachine_compacted(state()), 0);
    ck_assert_uint_eq(revision_at(WHEN_TIME, before_ms), before);
    ck_assert_uint_eq(revision_at(WHEN_TIME, during_ms), 0);
    ck_assert_uint_eq(revision_at(WHEN_TIME, after_ms), after);
    ck_assert_uint_eq(revision_at(WHEN_AGE, true_ms() - before_ms), before);
    ck_assert_uint_eq(revision_at(WHEN_AGE, true_ms() - during_ms),
                      WRONG_MS[_i % 2] > 0 ? 0 : during);
    struct when_choices choices = statemachine_time_choices(
        state(), (struct when){ WHEN_AGE, true_ms() - during_ms }, true_ms());
    if (WRONG_MS[_i % 2] > 0)
        ck_assert(choices.n == 2 && choices.revisions[0] == before &&
                  choices.revisions[1] == during);
    ck_assert_int_eq(statemachine_verify(state()), OK);
    cluster_run(cluster, 2 * MINUTE_MS);
    ck_assert_uint_eq(statemachine_compacted(state()), last);
    cluster_free(cluster);
}

TEST(a_repeated_time_is_refused_if_it_names_two_states)
{
    start((struct cluster_options){ .n = 1 });
    uint64_t first = put(0), time_ms = true_ms() + 10000;
    cluster_run(cluster, MINUTE_MS);
    set_all(-MINUTE_MS);
    ck_assert_uint_eq(revision_at(WHEN_TIME, time_ms), first);
    uint64_t second = put(-MINUTE_MS);
    ck_assert_uint_eq(revision_at(WHEN_TIME, time_ms), 0);
    struct when_choices choices =
        statemachine_time_choices(state(), (struct when){ WHEN_TIME, time_ms }, 0);
    ck_assert(choices.n == 2 && choices.revisions[0] == first && choices.revisions[1] == second);
    cluster_free(cluster);
}

TEST(an_age_is_refused_after_a_reboot_with_a_fast_clock)
{
    start((struct cluster_options){ .n = 1 });
    put(0);
    uint64_t good_ms = true_ms();
    cluster_run(cluster, MINUTE_MS);
    put(0);
    cluster_crash(cluster, 0, 0);
    set_all(YEAR_MS);
    cluster_restart(cluster, 0);
    put(YEAR_MS);
    set_all(0);
    uint64_t last = put(0);
    ck_assert_uint_eq(revision_at(WHEN_AGE, true_ms() - good_ms), 0);
    ck_assert_uint_eq(revision_at(WHEN_AGE, 10), last);
    cluster_free(cluster);
}

TEST(times_before_the_remembered_steps_are_refused)
{
    start((struct cluster_options){ .n = 1 });
    put(0);
    uint64_t old_ms = true_ms();
    for (int i = 1; i <= CLOCK_STEPS_MAX + 4; i++) {
        set_all(i % 2 * YEAR_MS);
        put(i % 2 * YEAR_MS);
    }
    cluster_run(cluster, MINUTE_MS);
    restart(0);
    uint64_t last = put(0);
    ck_assert_uint_eq(revision_at(WHEN_TIME, old_ms), 0);
    ck_assert_uint_eq(revision_at(WHEN_AGE, true_ms() - old_ms), 0);
    ck_assert_uint_eq(revision_at(WHEN_TIME, true_ms()), last);
    ck_assert_int_eq(statemachine_verify(state()), OK);
    cluster_free(cluster);
}

/* A node that loads its state must arrive at the same sum of steps as one that kept running. */
TEST(forgotten_steps_still_count_after_a_restart)
{
    start((struct cluster_options){ .n = 3 });
    int64_t ahead_ms = 0;
    for (int i = 0; i < CLOCK_STEPS_MAX + 4; i++) {
        ahead_ms += MINUTE_MS;
        set_all(ahead_ms);
        put(ahead_ms);
    }
    cluster_run(cluster, MINUTE_MS);
    uint32_t follower = (leader() + 1) % 3;
    restart(follower);
    ck_assert(!cluster_clock_fits_state(cluster_node(cluster, follower)));
    cluster_run(cluster, 500);
    ck_assert(cluster_clock_fits_state(cluster_node(cluster, follower)));
    ck_assert_uint_eq(cluster_clock_applied(cluster_node(cluster, follower)),
                      true_ms() + (uint64_t)ahead_ms);
    cluster_free(cluster);
}
