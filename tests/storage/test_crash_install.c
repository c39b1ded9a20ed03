/* test_crash_install.c - kills a process at each step of compacting its log, taking a snapshot, and
 * receiving and installing another.  The result must be the old state or the new one, with the
 * matching log and everything that was acknowledged.  The same for a defragmentation. */
#include "crash.h"
#include "harness.h"
#include "tests/support/test.h"

#include <base/error_text.h>
#include <wire/checksum.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <unistd.h>

/* The keys take two blocks of a snapshot.  The second is so small that only VERIFY commits it. */
enum { KEYS = 11, VALUE = 7000, ENTRIES = 20, TRIMMED = 3, OLD = 5, NEW = 30, PART = 25000 };

/* The completions that the child has received, in order. */
enum phase {
    NOTHING,
    ENTRIES_STORED,
    STATE_FLUSHED,
    LOG_TRIMMED,
    COPIED,
    RECEIVED,
    VERIFIED,
    ROW_DURABLE,
    INSTALLED,
    CONTINUED
};

static struct snapshot_info info;
static struct blob *bytes; /* of the snapshot, made once */

/* The state at `index`: each key holds it. */
static void put_state(struct harness *h, unsigned index)
{
    struct state_change changes[3 + KEYS];
    char applied[16], count[16], keys[KEYS][8], value[VALUE];
    snprintf(applied, sizeof applied, "%u", index);
    snprintf(count, sizeof count, "%d", KEYS);
    memset(value, (int)index, sizeof value);
    changes[0] = set_text(TABLE_META, "applied_index", applied);
    changes[1] = set_text(TABLE_META, "applied_term", "2");
    changes[2] = set_text(TABLE_META, "keys", count);
    for (unsigned i = 0; i < KEYS; i++) {
        snprintf(keys[i], sizeof keys[i], "k%02u", i);
        changes[3 + i] =
            (struct state_change){ TABLE_KEYS, slice_text(keys[i]), slice_of(value, sizeof value) };
    }
    flush(h, changes, 3 + KEYS);
}

static void open_at(struct harness *h, const char *dir)
{
    memset(h, 0, sizeof *h);
    h->kind = KIND_LMDB;
    h->identity = identity_example();
    h->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    ck_assert_int_lt(snprintf(h->dir, sizeof h->dir, "%s", dir), (int)sizeof h->dir);
    harness_open(h);
}

static void report_phase(enum phase phase)
{
    atomic_store(&crash_shared->phase, (unsigned)phase);
}

static void receive(struct harness *h)
{
    struct snapshot_job begin = { .type = SNAPSHOT_BEGIN, .info = info };
    ck_assert_int_eq(snapshot_do(h, &begin), OK);
    for (uint64_t at = begin.offset; at < info.size;) {
        size_t n = info.size - at < PART ? (size_t)(info.size - at) : PART;
        struct snapshot_job write = { .type = SNAPSHOT_WRITE,
                                      .offset = at,
                                      .bytes = blob_copy(slice_of(bytes->data + at, n)) };
        ck_assert_int_eq(snapshot_do(h, &write), OK);
        at += n;
    }
}

static void copy_and_drop(struct harness *h)
{
    struct snapshot_job copy = { .type = SNAPSHOT_COPY };
    ck_assert_int_eq(snapshot_do(h, &copy), OK);
    struct snapshot_job spool = { .type = SNAPSHOT_SPOOL, .file = copy.file };
    ck_assert_int_eq(snapshot_do(h, &spool), OK);
    struct snapshot_job drop = { .type = SNAPSHOT_DROP, .file = copy.file };
    ck_assert_int_eq(snapshot_do(h, &drop), OK);
}

static void install(struct harness *h)
{
    char text[META_TEXT_MAX];
    snprintf(text, sizeof text, "%d 2", NEW);
    struct log_job *job = job_meta("install", text);
    job->ticket = 100;
    job->base = NEW;
    job->base_term = 2;
    job->first = NEW + 1;
    submit(h, job);
    wait_log(h, h->n_done + 1);
    report_phase(ROW_DURABLE);
    snapshot_install(h, &info, 101); /* the row once more changes nothing */
    report_phase(INSTALLED);
}

static void run(void *arg)
{
    struct harness h;
    open_at(&h, arg);
    submit(&h, job_entries(1, 1, ENTRIES, 2, 600));
    wait_log(&h, 1);
    report_phase(ENTRIES_STORED);
    put_state(&h, OLD);
    report_phase(STATE_FLUSHED);
    submit(&h, job_base(2, TRIMMED, 2));
    wait_log(&h, 2);
    report_phase(LOG_TRIMMED);
    copy_and_drop(&h);
    report_phase(COPIED);
    receive(&h);
    report_phase(RECEIVED);
    ck_assert_int_eq(snapshot_verify(&h), OK);
    report_phase(VERIFIED);
    install(&h);
    put_state(&h, NEW + 1);
    submit(&h, job_entries(102, NEW + 1, 2, 3, 600));
    wait_log(&h, h.n_done + 1);
    report_phase(CONTINUED);
    harness_close(&h);
}

/* ---- verification */

static const struct crash_shared *died; /* for messages */

#define EXPECT(condition)                                                                          \
    ck_assert_msg(condition, "died at step %u (%s), phase %u: " #condition, died->die_at,          \
                  died->where, atomic_load(&died->phase))

static unsigned applied_in(struct harness *h)
{
    struct slice text;
    unsigned applied = 0;
    ck_assert_int_eq(h->state->ops->read_begin(h->state), OK);
    enum err err = h->state->ops->get(h->state, TABLE_META, slice_text("applied_index"), &text);
    for (size_t i = 0; err == OK && i < text.size; i++)
        applied = applied * 10 + (unsigned)(((const char *)text.data)[i] - '0');
    for (unsigned i = 0; i < KEYS; i++) { /* the state is as it was at that index, all of it */
        struct slice value;
        char key[8];
        snprintf(key, sizeof key, "k%02u", i);
        err = h->state->ops->get(h->state, TABLE_KEYS, slice_text(key), &value);
        EXPECT(applied > 0 ? err == OK : err == ERR_NOT_FOUND);
        for (size_t at = 0; err == OK && at < value.size; at++)
            if (((const unsigned char *)value.data)[at] != applied)
                ck_abort_msg("%s is not of %u", key, applied);
    }
    h->state->ops->read_end(h->state);
    return applied;
}

static void check_log(struct harness *h, unsigned applied, unsigned phase)
{
    struct log_boot boot;
    char row[META_TEXT_MAX];
    EXPECT(h->log->ops->boot(h->log, &boot) == OK);
    free(boot.ranges);
    bool installing = h->log->ops->meta_get(h->log, "install", row) == OK;
    EXPECT(boot.base <= applied);
    EXPECT(installing == (boot.base == NEW));
    EXPECT(phase < ROW_DURABLE || installing);
    EXPECT(!installing || applied >= NEW);
    EXPECT(phase < LOG_TRIMMED || boot.base >= TRIMMED);
    if (!installing) {
        EXPECT(boot.last == ENTRIES || (boot.last == 0 && phase == NOTHING));
        EXPECT(boot.base == 0 || boot.base == TRIMMED);
        EXPECT(applied == OLD || (applied == 0 && phase < STATE_FLUSHED));
    } else {
        EXPECT(phase >= VERIFIED);
        EXPECT(applied == NEW || applied == NEW + 1);
        EXPECT(boot.last == NEW || boot.last == NEW + 2);
        EXPECT(phase < CONTINUED || (boot.last == NEW + 2 && applied == NEW + 1));
    }
}

/* The installation can be completed from there. */
static void finish_install(struct harness *h, unsigned applied)
{
    if (applied < NEW) {
        receive(h);
        EXPECT(snapshot_verify(h) == OK);
        snapshot_install(h, &info, 1);
    }
    put_state(h, NEW + 2);
    harness_reopen(h);
    EXPECT(applied_in(h) == NEW + 2);
}

static void verify(const char *dir, const struct crash_shared *shared)
{
    struct harness h;
    died = shared;
    open_at(&h, dir);
    unsigned applied = applied_in(&h);
    check_log(&h, applied, atomic_load(&shared->phase));
    finish_install(&h, applied);
    harness_close(&h);
    close(h.wake_fd);
}

/* ---- all steps */

struct crash_site {
    char name[64];
    unsigned deaths;
};

static struct crash_site crash_sites[128];

static void count_crash_site(const char *name)
{
    struct crash_site *crash_site = crash_sites;
    while (crash_site->deaths > 0 && strcmp(crash_site->name, name) != 0)
        crash_site++;
    ck_assert(crash_site < crash_sites + 127);
    snprintf(crash_site->name, sizeof crash_site->name, "%s", name);
    crash_site->deaths++;
}

static void print_crash_sites(unsigned steps)
{
    printf("%u steps:", steps);
    for (struct crash_site *crash_site = crash_sites; crash_site->deaths > 0; crash_site++)
        printf("%s %s %u", crash_site == crash_sites ? "" : ",", crash_site->name,
               crash_site->deaths);
    printf("\n");
}

/* Creation has its own tests. */
static void make_directory(const char *dir)
{
    struct identity identity = identity_example();
    struct data_directory *made;
    struct error_text message;
    ck_assert_int_eq(data_directory_open(dir, &identity, CHECK_NONE, &made, &message), OK);
    data_directory_close(made);
}

/* To die at step `die_at`. True: it ran to its end. */
static bool crash_once(unsigned die_at, bool power_loss, uint64_t seed)
{
    char dir[64];
    make_temporary(dir);
    make_directory(dir);
    struct crash_shared *shared = crash_shared_new();
    shared->die_at = die_at;
    shared->power_loss = power_loss;
    shared->seed = seed * 31 + die_at;
    bool survived = crash_wait(crash_start(shared, run, dir), shared);
    if (survived)
        ck_assert_uint_eq(atomic_load(&shared->phase), CONTINUED);
    else
        count_crash_site(shared->where);
    verify(dir, shared);
    crash_shared_free(shared);
    remove_tree(dir);
    return survived;
}

static void make_snapshot(void)
{
    struct harness h;
    harness_init(&h, KIND_LMDB);
    put_state(&h, NEW);
    struct snapshot_job copy = { .type = SNAPSHOT_COPY };
    ck_assert_int_eq(snapshot_do(&h, &copy), OK);
    info = copy.info;
    struct snapshot_job read = { .type = SNAPSHOT_READ,
                                 .file = copy.file,
                                 .size = SNAPSHOT_CHUNK_MAX };
    ck_assert_int_eq(snapshot_do(&h, &read), OK);
    bytes = read.bytes;
    ck_assert_uint_eq(bytes->size, info.size);
    harness_fini(&h);
}

TEST_SETTINGS(.before_all = test_keep_files_in_ram);

LOOP_TEST(a_killed_snapshot_install_leaves_the_old_or_the_new_state, 0, 2)
{
    unsigned step = 1;
    make_snapshot();
    while (!crash_once(step, _i > 0, (uint64_t)_i))
        step++;
    ck_assert_uint_gt(step, 150); /* else the steps are not reached */
    print_crash_sites(step);
    blob_unref(bytes);
}

/* ---- defragmentation */

enum { ENTRY_ADDED = 1, STATE_REWRITTEN, STATE_CHANGED };

static void run_defrag(void *arg)
{
    struct harness h;
    open_at(&h, arg);
    crash_require(rewrite_log(&h, job_entries(1, ENTRIES + 1, 1, 2, 600)) == OK, "the log's copy");
    wait_log(&h, 1);
    atomic_store(&crash_shared->phase, ENTRY_ADDED);
    expect_log(&h, TRIMMED + 1, "2*18");
    crash_require(rewrite_state(&h) == OK, "the state's copy");
    atomic_store(&crash_shared->phase, STATE_REWRITTEN);
    put_state(&h, OLD + 1);
    atomic_store(&crash_shared->phase, STATE_CHANGED);
    harness_close(&h);
}

static void prepare_defrag(const char *dir)
{
    struct harness h;
    open_at(&h, dir);
    struct log_job *entries = job_entries(1, 1, ENTRIES, 2, 600);
    job_vote(entries, 2, 7);
    submit(&h, entries);
    put_state(&h, OLD - 1);
    put_state(&h, OLD);
    submit(&h, job_base(2, TRIMMED, 2));
    wait_log(&h, 2);
    harness_close(&h);
    close(h.wake_fd);
}

static void verify_defrag(const char *dir, unsigned phase)
{
    static const char *const leftovers[] = { "log/copy.mdb", "log/copy.lock", "snapshot.incoming",
                                             "state.old" };
    struct harness h;
    struct log_boot boot;
    char path[128];
    open_at(&h, dir);
    EXPECT(h.log->ops->boot(h.log, &boot) == OK);
    free(boot.ranges);
    EXPECT(boot.term == 2 && boot.vote == 7 && boot.base == TRIMMED);
    EXPECT(boot.last == ENTRIES + 1 || (boot.last == ENTRIES && phase < ENTRY_ADDED));
    expect_log(&h, TRIMMED + 1, boot.last == ENTRIES ? "2*17" : "2*18");
    unsigned applied = applied_in(&h);
    EXPECT(applied == OLD ? phase < STATE_CHANGED : applied == OLD + 1 && phase >= STATE_REWRITTEN);
    for (size_t i = 0; i < sizeof leftovers / sizeof *leftovers; i++) {
        snprintf(path, sizeof path, "%s/%s", dir, leftovers[i]);
        EXPECT(access(path, F_OK) != 0);
    }
    if (died->die_at % 8 == 0)
        EXPECT(rewrite_log(&h, NULL) == OK && rewrite_state(&h) == OK && applied_in(&h) == applied);
    harness_close(&h);
    close(h.wake_fd);
}

TEST(a_killed_defragmentation_loses_nothing_and_leaves_no_copy)
{
    unsigned step = 0;
    for (bool survived = false; !survived;) {
        char dir[64];
        make_temporary(dir);
        prepare_defrag(dir);
        struct crash_shared *shared = crash_shared_new();
        shared->seed = shared->die_at = ++step;
        shared->power_loss = true;
        survived = crash_wait(crash_start(shared, run_defrag, dir), shared);
        if (!survived)
            count_crash_site(shared->where);
        died = shared;
        verify_defrag(dir, atomic_load(&shared->phase));
        crash_shared_free(shared);
        remove_tree(dir);
    }
    ck_assert_uint_gt(step, 100); /* else the steps are not reached */
    print_crash_sites(step);
}

/* ---- a disk that is full */

static void run_full(void *arg)
{
    struct harness h;
    open_at(&h, arg);
    put_state(&h, OLD);
    crash_shared->fail_write = ENOSPC;
    struct snapshot_job copy = { .type = SNAPSHOT_COPY };
    crash_require(rewrite_log(&h, NULL) == ERR_NO_SPACE, "a copy of the log without space");
    crash_require(rewrite_state(&h) == ERR_NO_SPACE, "a copy of the state without space");
    struct snapshot_job backup = { .type = SNAPSHOT_COPY };
    crash_require(snapshot_do(&h, &backup) == OK && backup.streamed, "a backup without space");
    struct snapshot_job spool = { .type = SNAPSHOT_SPOOL, .file = backup.file };
    crash_require(snapshot_do(&h, &spool) == ERR_NO_SPACE, "a spool file without space");
    crash_shared->fail_write = 0;
    put_state(&h, OLD - 2); /* these would reuse its pages */
    put_state(&h, OLD - 1);
    put_state(&h, OLD);
    struct snapshot_job read = { .type = SNAPSHOT_READ,
                                 .file = backup.file,
                                 .size = SNAPSHOT_CHUNK_MAX };
    crash_require(snapshot_do(&h, &read) == OK &&
                      checksum(0, blob_slice(read.bytes)) == backup.info.checksum,
                  "the backup as it was announced");
    blob_unref(read.bytes);
    crash_require(snapshot_do(&h, &copy) == OK, "a copy once there is space");
    struct snapshot_job begin = { .type = SNAPSHOT_BEGIN, .info = info };
    crash_require(snapshot_do(&h, &begin) == OK, "the beginning");
    struct snapshot_job write = { .type = SNAPSHOT_WRITE, .bytes = blob_copy(blob_slice(bytes)) };
    crash_shared->fail_write = ENOSPC;
    crash_require(snapshot_do(&h, &write) == ERR_NO_SPACE, "a part without space");
    crash_shared->fail_write = 0;
    crash_require(snapshot_do(&h, &begin) == OK && begin.offset == 0, "dropped, and begun anew");
    receive(&h);
    crash_shared->fail_write = ENOSPC;
    crash_require(snapshot_verify(&h) == ERR_NO_SPACE, "VERIFY without space");
    crash_shared->fail_write = 0;
    char path[128];
    snprintf(path, sizeof path, "%s/snapshot.incoming", h.dir);
    crash_require(access(path, F_OK) != 0, "nothing is left of it");
    begin.info.space = UINT64_MAX / 4;
    crash_require(snapshot_do(&h, &begin) == ERR_NO_SPACE, "more than any disk has");
    put_state(&h, OLD + 1); /* the state store still works */
    harness_close(&h);
}

TEST(a_full_disk_fails_snapshot_jobs_without_ending_the_process)
{
    char dir[64];
    make_snapshot();
    make_temporary(dir);
    struct crash_shared *shared = crash_shared_new();
    ck_assert(crash_wait(crash_start(shared, run_full, dir), shared));
    crash_shared_free(shared);
    remove_tree(dir);
    blob_unref(bytes);
}
