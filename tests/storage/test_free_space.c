/* test_free_space.c - pages pinned by other processes count as used, writes wait for them, and the
 * slots of dead readers are cleared. */
#include "harness.h"
#include "tests/support/test.h"

#include <storage/files.h>
#include <storage/lmdb_stores.h>

#include <fcntl.h>
#include <lmdb.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { SIZE = 100 * 1000, MAP = 8 * 1024 * 1024 };

static struct harness h;
static raft_index written;
static uint32_t jobs;

/* A process that reads the log, and stops within its transaction. */
static pid_t start_reader(const char *name)
{
    char path[128];
    int ends[2];
    snprintf(path, sizeof path, "%s/%s", h.dir, name);
    ck_assert_int_eq(pipe(ends), 0);
    pid_t pid = fork();
    ck_assert_int_ge(pid, 0);
    if (pid == 0) {
        MDB_env *env;
        MDB_txn *txn;
        if (mdb_env_create(&env) != 0 || mdb_env_open(env, path, 0, 0640) != 0 ||
            mdb_txn_begin(env, NULL, MDB_RDONLY, &txn) != 0 || write(ends[1], "", 1) != 1)
            _exit(1);
        for (;;)
            pause();
    }
    close(ends[1]);
    char byte;
    ck_assert_int_eq(read(ends[0], &byte, 1), 1);
    close(ends[0]);
    return pid;
}

static void end_reader(pid_t pid)
{
    ck_assert_int_eq(kill(pid, SIGKILL), 0);
    ck_assert_int_eq(waitpid(pid, NULL, 0), pid);
}

/* Appends an entry and compacts the previous one: the size is constant, but the pages change. */
static void write_entry(void)
{
    if (written > 0)
        submit(&h, job_base(++jobs, written, 1));
    written++;
    submit(&h, job_entries(++jobs, written, 1, 1, SIZE));
}

static void count_done(void *arg, struct log_job *job)
{
    ++*(uint32_t *)arg;
    log_job_free(job);
}

/* Until all have come back, or the time is over. */
static bool all_written(unsigned ms)
{
    static uint32_t done;
    for (unsigned waited = 0; waited < ms && done < jobs; waited++) {
        nanosleep(&(struct timespec){ 0, 1000000 }, NULL);
        h.log->ops->drain(h.log, count_done, &done);
    }
    return done == jobs;
}

static struct store_space space(void)
{
    struct log_stats stats;
    h.log->ops->stats(h.log, &stats);
    return stats.space;
}

static void setup(void)
{
    written = jobs = 0;
    harness_init(&h, KIND_LMDB);
    harness_close(&h);
    struct storage_options options = { .log_map_bytes = MAP };
    ck_assert_int_eq(
        data_directory_open(h.dir, &h.identity, CHECK_NONE, &h.data_directory, &h.message), OK);
    ck_assert_int_eq(log_lmdb_open(h.data_directory, &options, &h.log, &h.message), OK);
    write_entry();
    ck_assert(all_written(HANG_MS));
}

static void teardown(void)
{
    h.log->ops->close(h.log);
    h.log = NULL;
    harness_fini(&h);
}

TEST_SETTINGS(.set_up = setup, .tear_down = teardown);

TEST(pinned_pages_are_reported_with_their_reader)
{
    pid_t reader = start_reader("log");
    for (unsigned i = 0; i < 20; i++)
        write_entry();
    ck_assert(all_written(HANG_MS));
    struct store_space now = space();
    ck_assert_int_eq(now.pinned_by, reader);
    ck_assert_uint_ge(now.pinned_bytes, 18 * SIZE);
    ck_assert_uint_eq(space().pinned_bytes, now.pinned_bytes); /* none is counted twice */
    end_reader(reader);
    while ((now = space()).pinned_by == reader) /* until the idle writer has cleared its slot */
        usleep(1000);
    ck_assert_int_eq(now.pinned_by, 0);
    ck_assert_uint_eq(now.pinned_bytes, 0);
}

/* Each dies within a transaction; the log writes many times what its map holds. */
TEST(dead_lmdb_readers_pin_no_pages)
{
    for (unsigned i = 0; i < 20; i++) {
        end_reader(start_reader("log"));
        for (unsigned j = 0; j < 20; j++)
            write_entry();
        ck_assert(all_written(HANG_MS));
    }
}

/* No write is lost or acknowledged while the map is full, and all complete afterwards. */
TEST(writes_wait_while_a_reader_pins_all_free_pages)
{
    pid_t reader = start_reader("log");
    for (unsigned i = 0; i < 200; i++)
        write_entry();
    ck_assert(!all_written(300));
    end_reader(reader);
    ck_assert(all_written(HANG_MS));
    expect_bounds(&h, written - 1, 1, written);
}

TEST(a_log_that_waits_for_space_can_be_closed)
{
    pid_t reader = start_reader("log");
    for (unsigned i = 0; i < 200; i++)
        write_entry();
    h.log->ops->close(h.log);
    end_reader(reader);
    struct storage_options options = { .log_map_bytes = MAP };
    ck_assert_int_eq(log_lmdb_open(h.data_directory, &options, &h.log, &h.message), OK);
}

TEST(the_loops_own_read_pins_no_pages)
{
    struct state_stats stats;
    harness_reopen(&h); /* with a state */
    for (int i = 0; i < 2; i++) {
        struct state_change change = set_text(TABLE_KEYS, "key", i == 0 ? "old" : "new");
        flush(&h, &change, 1);
    }
    ck_assert_int_eq(h.state->ops->read_begin(h.state), OK);
    h.state->ops->stats(h.state, &stats);
    h.state->ops->read_end(h.state);
    ck_assert_uint_eq(stats.space.pinned_bytes, 0);
}

enum { OPEN_ELSEWHERE, MAPPED_ELSEWHERE, LINKED_ELSEWHERE, UNUSED, NEEDED_NOW, USES };

LOOP_TEST(a_large_removed_file_is_freed_unless_someone_uses_it, 0, USES)
{
    const off_t size = 200 << 20;
    char path[128], other[128];
    struct stat file;
    snprintf(path, sizeof path, "%s/large", h.dir);
    snprintf(other, sizeof other, "%s/other", h.dir);
    int fd = open(path, O_RDWR | O_CREAT, 0600), observer = open(path, O_PATH);
    ck_assert_int_eq(ftruncate(fd, size), 0);
    int user = _i == OPEN_ELSEWHERE || _i == MAPPED_ELSEWHERE ? open(path, O_RDONLY) : -1;
    if (_i == MAPPED_ELSEWHERE)
        ck_assert(mmap(NULL, 4096, PROT_READ, MAP_SHARED, user, 0) != MAP_FAILED &&
                  close(user) == 0);
    ck_assert(_i != LINKED_ELSEWHERE || link(path, other) == 0);
    ck_assert_int_eq(unlink(path), 0);
    files_close_paced(fd);
    if (_i == NEEDED_NOW) {
        files_free_now();
        ck_assert_int_eq(fcntl(fd, F_GETFD), -1);
        return;
    }
    while (fcntl(fd, F_GETFD) >= 0)
        usleep(1000);
    ck_assert_int_eq(fstat(observer, &file), 0);
    ck_assert_int_eq(file.st_size == size, _i != UNUSED);
}
