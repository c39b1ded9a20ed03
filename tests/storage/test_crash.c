/* test_crash.c - kills a process at each step of its storage work in turn.  Everything reported as
 * durable must survive, and nothing may be partly written. */
#include "crash.h"
#include "harness.h"
#include "tests/support/test.h"
#include "workload.h"

#include <base/error_text.h>
#include <base/os/clock.h>
#include <base/panic.h>
#include <storage/lmdb_stores.h>

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

/* Runs the workload on a fresh directory, to die at `die_at`. True: it ran to its end. */
static bool crash_once(unsigned die_at, bool power_loss, uint64_t seed)
{
    char dir[64];
    unsigned log_at, state_at;
    make_temporary(dir);
    struct crash_shared *shared = crash_shared_new();
    struct workload work = { .dir = dir, .seed = seed, .log_to = 18, .state_to = 4 };
    shared->die_at = die_at;
    shared->power_loss = power_loss;
    shared->seed = seed * 31 + die_at;
    bool survived = crash_wait(crash_start(shared, workload_run, &work), shared);
    workload_verify(&work, shared, &log_at, &state_at);
    if (survived) {
        ck_assert_uint_eq(log_at, work.log_to);
        ck_assert_uint_eq(state_at, work.state_to);
    }
    crash_shared_free(shared);
    remove_tree(dir);
    return survived;
}

/* Every step until a run survives; the writers' threads share the count, so the number of steps
 * differs a little from run to run. */
static void crash_everywhere(bool power_loss, uint64_t seed)
{
    unsigned step = 1;
    while (!crash_once(step, power_loss, seed))
        step++;
    ck_assert_uint_gt(step, 100); /* else the steps are not reached */
}

TEST_SETTINGS(.before_all = test_keep_files_in_ram);

TEST(acknowledged_writes_survive_a_kill_at_any_step)
{
    crash_everywhere(false, 1);
}

/* As above, but unflushed pages may be lost. */
LOOP_TEST(acknowledged_writes_survive_power_loss_at_any_step, 0, 2)
{
    crash_everywhere(true, (uint64_t)_i + 2);
}

static void sleep_us(uint64_t us)
{
    struct timespec wait = { 0, (long)us * 1000 };
    nanosleep(&wait, NULL);
}

/* Until a job of this round has come back. */
static void wait_for_work(const struct crash_shared *shared, unsigned log_from)
{
    uint64_t deadline_ms = clock_monotonic_ms() + HANG_MS;
    while (atomic_load(&shared->durable) <= log_from) {
        ck_assert_uint_lt(clock_monotonic_ms(), deadline_ms);
        sleep_us(200);
    }
}

TEST(acknowledged_writes_survive_repeated_random_kills)
{
    char dir[64];
    make_temporary(dir);
    struct crash_shared *shared = crash_shared_new();
    uint64_t random = 42;
    struct workload work = { .dir = dir, .seed = 9 };
    for (unsigned round = 0; round < 40; round++) {
        work.with_slots = round >= 10;
        work.log_to = work.log_from + 100000; /* more than it will ever do */
        work.state_to = work.state_from + 100000;
        pid_t pid = crash_start(shared, workload_run, &work);
        if (round % 2 == 0) /* else it may die while it starts */
            wait_for_work(shared, work.log_from);
        sleep_us(crash_random(&random) % 30000);
        ck_assert_int_eq(kill(pid, SIGKILL), 0);
        ck_assert(!crash_wait(pid, shared));
        workload_verify(&work, shared, &work.log_from, &work.state_from);
        /* The next child sets these only once it runs. */
        atomic_store(&shared->submitted, work.log_from);
        atomic_store(&shared->durable, work.log_from);
        atomic_store(&shared->state_submitted, work.state_from);
        atomic_store(&shared->flushed, work.state_from);
    }
    ck_assert_uint_ge(work.log_from, 20); /* each second round did something */
    crash_shared_free(shared);
    remove_tree(dir);
}

/* ---- creation */

static void open_and_report(void *arg)
{
    struct identity identity = identity_example();
    struct data_directory *dir;
    struct error_text message;
    crash_require(data_directory_open(arg, &identity, CHECK_NONE, &dir, &message) == OK,
                  message.text);
    memcpy(crash_shared->incarnation, identity.incarnation, INCARNATION_SIZE);
    atomic_store(&crash_shared->opened, true);
    data_directory_close(dir);
}

static bool exists(const char *path, const char *name)
{
    char full[160];
    struct stat found;
    snprintf(full, sizeof full, "%s/%s", path, name);
    return stat(full, &found) == 0;
}

/* The directory is absent (and is then created), or complete. */
static void verify_creation(char *path, const struct crash_shared *shared)
{
    bool was_there = exists(path, "log");
    struct identity identity = identity_example();
    struct data_directory *dir;
    struct log_store *log;
    struct state_store *state;
    struct storage_options options = { 0 };
    struct error_text message;
    enum err err = data_directory_open(path, &identity, CHECK_NONE, &dir, &message);
    ck_assert_msg(err == OK, "died at step %u (%s): %s", shared->die_at, shared->where,
                  message.text);
    ck_assert_msg(dir->created == !was_there, "died at step %u (%s): log was %s, created is %d",
                  shared->die_at, shared->where, was_there ? "there" : "absent", dir->created);
    if (atomic_load(&shared->opened)) {
        ck_assert(was_there);
        ck_assert_mem_eq(identity.incarnation, shared->incarnation, INCARNATION_SIZE);
    }
    ck_assert(!exists(path, "creating"));
    err = log_lmdb_open(dir, &options, &log, &message);
    ck_assert_msg(err == OK, "died at step %u (%s): %s", shared->die_at, shared->where,
                  message.text);
    err = state_lmdb_open(dir, &options, &state, &message);
    ck_assert_msg(err == OK, "died at step %u (%s): %s", shared->die_at, shared->where,
                  message.text);
    log->ops->close(log);
    state->ops->close(state);
    data_directory_close(dir);
}

/* To die at `first` within a creation, and at `second` (0: not) within the start after it. */
static bool create_once(unsigned first, unsigned second)
{
    char base[64], path[80];
    make_temporary(base);
    snprintf(path, sizeof path, "%s/a/b", base);
    struct crash_shared *shared = crash_shared_new();
    shared->die_at = first;
    bool survived = crash_wait(crash_start(shared, open_and_report, path), shared);
    if (second > 0) {
        shared->die_at = second;
        atomic_store(&shared->steps, 0);
        survived = crash_wait(crash_start(shared, open_and_report, path), shared);
    }
    verify_creation(path, shared);
    crash_shared_free(shared);
    remove_tree(base);
    return survived;
}

TEST(directory_creation_is_atomic)
{
    unsigned step = 1;
    while (!create_once(step, 0))
        step++;
    ck_assert_uint_gt(step, 40);
}

TEST(directory_creation_is_atomic_if_the_cleanup_is_killed_too)
{
    /* Kill the creation and the following start at random steps. */
    uint64_t random = 7;
    for (unsigned i = 0; i < 150; i++) {
        unsigned first = (unsigned)(1 + crash_random(&random) % 90);
        unsigned second = (unsigned)(1 + crash_random(&random) % 100);
        create_once(first, second);
    }
}

/* ---- flushes */

/* A completion is delivered only after the disk was flushed for it. */
TEST(each_commit_syncs_data_and_metadata)
{
    char dir[64];
    unsigned flushes[2];
    make_temporary(dir);
    struct crash_shared *shared = crash_shared_new();
    struct workload work = { .dir = dir, .seed = 3, .log_to = 1, .state_to = 1 };
    ck_assert(crash_wait(crash_start(shared, workload_run, &work), shared));
    for (unsigned i = 0; i < 2; i++) { /* opening alone, then one job of each kind */
        work = (struct workload){ .dir = dir,
                                  .seed = 3,
                                  .log_from = 1,
                                  .log_to = 1 + i,
                                  .state_from = 1,
                                  .state_to = 1 + i };
        atomic_store(&shared->flushes, 0);
        ck_assert(crash_wait(crash_start(shared, workload_run, &work), shared));
        flushes[i] = atomic_load(&shared->flushes);
    }
    /* Two commits, each with one fdatasync and one write of the meta page through O_DSYNC. */
    ck_assert_uint_eq(flushes[1] - flushes[0], 4);
    crash_shared_free(shared);
    remove_tree(dir);
}

/* ---- a failing disk */

/* Runs the workload in a child whose disk fails, and returns its exit status.  What was reported as
 * durable must be there, and nothing may be reported after the failure. */
static int run_on_failing_disk(struct workload work, unsigned durable_max)
{
    char dir[64];
    unsigned log_at, state_at;
    make_temporary(dir);
    work.dir = dir;
    struct crash_shared *shared = crash_shared_new();
    int status = crash_wait_status(crash_start(shared, workload_run, &work));
    ck_assert_uint_le(atomic_load(&shared->durable), durable_max);
    workload_verify(&work, shared, &log_at, &state_at);
    crash_shared_free(shared);
    remove_tree(dir);
    return status;
}

/* After a failed flush the next one could succeed, although data was lost. */
TEST(a_failed_fsync_is_fatal)
{
    struct workload log = { .seed = 4, .log_to = 3, .fail_flush = EIO };
    ck_assert_int_eq(run_on_failing_disk(log, 0), EXIT_STATUS_IO);
    struct workload state = { .seed = 4, .state_to = 1, .fail_flush = EIO };
    ck_assert_int_eq(run_on_failing_disk(state, 0), EXIT_STATUS_IO);
}

TEST(a_full_disk_during_a_commit_is_fatal)
{
    struct workload work = { .seed = 5, .log_to = 3, .fail_write = ENOSPC };
    ck_assert_int_eq(run_on_failing_disk(work, 0), EXIT_STATUS_IO);
}

/* Nothing is acknowledged while the disk is full, everything is written afterwards, and a kill in
 * between loses no acknowledged write. */
TEST(writes_wait_if_a_full_disk_is_detected_before_the_commit)
{
    for (unsigned die_at = 0; die_at < 60; die_at += 4) {
        char dir[64];
        unsigned log_at, state_at;
        make_temporary(dir);
        struct crash_shared *shared = crash_shared_new();
        struct workload work = {
            .dir = dir, .seed = 7, .log_to = 18, .state_to = 4, .no_space = 6
        };
        ck_assert(crash_wait(
            crash_start(shared, workload_run, &(struct workload){ .dir = dir, .seed = 7 }),
            shared));
        atomic_store(&shared->steps, 0);
        shared->die_at = die_at == 0 ? 0 : 20 + die_at;
        bool survived = crash_wait(crash_start(shared, workload_run, &work), shared);
        workload_verify(&work, shared, &log_at, &state_at);
        if (survived) {
            ck_assert_uint_eq(atomic_load(&shared->no_space), 0);
            ck_assert_uint_eq(log_at, work.log_to);
            ck_assert_uint_eq(state_at, work.state_to);
        }
        crash_shared_free(shared);
        remove_tree(dir);
    }
}
