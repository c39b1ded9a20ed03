/* test_crash_slots.c - cuts the power at each step of the log's fast commits, and of their replay.
 * No acknowledged entry may be lost, and no erased one may return.
 *
 * A script has one letter for each action, and each action waits for the one before:
 *
 *     a  append two small entries     v  save a vote                  d  defragment
 *     b  append several pages         e  erase the last two entries   u  add the slots
 *     L  append more than a slot      r  replace the last four entries by two
 *     f  append exactly one slot      c  compact all entries          i  install a snapshot
 *     F  append one byte more         V, C, M  append with a vote, a compaction, a row of meta
 *
 * The actions before "|" only prepare the file. */
#include "crash.h"
#include "harness.h"
#include "tests/support/test.h"

#include <base/error_text.h>
#include <base/panic.h>
#include <storage/lmdb/log/log_slots.h>
#include <storage/lmdb_stores.h>
#include <storage/readonly.h>
#include <wire/checksum.h>
#include <wire/log_record.h>

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    ENTRIES_MAX = 400,
    META_BYTES = 2 * CRASH_PAGE,
    SLOT_PAYLOAD_MAX = LOG_SLOT_BYTES - 32 - 4 - RECORD_HEADER_SIZE,
};

static struct harness node;
static char file[96];
static const char *script;
static unsigned prepared, length; /* numbers of actions */
static struct storage_options options;
static struct crash_shared *shared;
static struct error_text message;
static struct blob *prepared_file;
static bool opens_directory; /* as a node does; that makes each child slower */

/* ---- what the log should hold */

struct model {
    raft_index base, last;
    raft_term term;
    size_t appends; /* Makes each append differ from an erased one. */
    struct {
        raft_term term;
        size_t size;
    } entries[ENTRIES_MAX];
};

struct summary {
    uint64_t base, last, term, sum;
};

static struct log_job *append(struct model *model, raft_index first, uint32_t n, size_t size)
{
    for (raft_index index = first; index < first + n; index++) {
        model->entries[index].term = model->term;
        model->entries[index].size = size;
    }
    model->last = first + n - 1;
    return job_entries(1, first, n, model->term, size);
}

static struct log_job *with_vote(struct model *model, struct log_job *job)
{
    job_vote(job, model->term, 1);
    return job;
}

/* Returns the action's job, if it has one, and moves the model on. */
static struct log_job *job_of(struct model *model, char action)
{
    static const size_t sizes[] = {
        ['b'] = 9000, ['L'] = 70000, ['f'] = SLOT_PAYLOAD_MAX, ['F'] = SLOT_PAYLOAD_MAX + 1
    };
    model->term += action == 'v' || action == 'V' || action == 'r';
    switch (action) {
    case 'a':
        return append(model, model->last + 1, 2, 100 + model->appends++);
    case 'b':
    case 'L':
    case 'f':
    case 'F':
        return append(model, model->last + 1, 1, sizes[(int)action]);
    case 'v':
        return with_vote(model, log_job_new(0, 0));
    case 'V':
        return with_vote(model, append(model, model->last + 1, 1, 100));
    case 'C':
    case 'M': {
        struct log_job *job = append(model, model->last + 1, 1, 100);
        if (action == 'C')
            job->base = model->base = job->first - 1;
        job->n_meta = action == 'M';
        job->meta = memory_new(sizeof *job->meta);
        *job->meta = (struct meta_put){ "mark", "x" };
        return job;
    }
    case 'e':
        return append(model, model->last - 1, 0, 0);
    case 'r':
        return with_vote(model, append(model, model->last - 3, 2, 100));
    case 'c':
        model->base = model->last;
        return job_base(1, model->base, model->term);
    case 'i': { /* The log is longer than the snapshot, and conflicts with it. */
        model->base = model->last - 2;
        struct log_job *job = append(model, model->base + 1, 0, 0);
        job->base = model->base;
        job->base_term = model->term;
        return job;
    }
    default:
        return NULL;
    }
}

static struct model model_after(unsigned actions)
{
    struct model model = { 0 };
    for (unsigned i = 0; i < actions; i++)
        log_job_free(job_of(&model, script[i]));
    return model;
}

static bool is_after(struct summary found, unsigned actions)
{
    struct model model = model_after(actions);
    struct summary wanted = { model.base, model.last, model.term, 0 };
    for (raft_index i = model.base + 1; i <= model.last; i++) {
        struct blob *bytes = entry_bytes(i, model.entries[i].term, model.entries[i].size);
        wanted.sum = checksum(wanted.sum, blob_slice(bytes));
        blob_unref(bytes);
    }
    return memcmp(&found, &wanted, sizeof found) == 0;
}

/* ---- what it does hold */

static bool add_record(void *summary, raft_index, struct slice record)
{
    uint64_t *sum = &((struct summary *)summary)->sum;
    *sum = checksum(*sum, record);
    return true;
}

static struct summary seen_by_node(struct log_store *log)
{
    struct log_boot boot;
    crash_require(log->ops->boot(log, &boot) == OK, "boot");
    free(boot.ranges);
    struct summary found = { boot.base, boot.last, boot.term, 0 };
    crash_require(boot.last == boot.base ||
                      log->ops->read(log, boot.first, add_record, &found) == OK,
                  "read");
    return found;
}

static bool add_entry(void *summary, const struct readonly_entry *entry)
{
    return add_record(summary, entry->index, entry->bytes);
}

#define WHERE "\"%s\", step %u (%s), loss %d"
#define HERE script, shared->die_at, shared->where, shared->loss

static struct summary seen_by_tools(void)
{
    struct readonly *log;
    struct summary found = { 0 };
    raft_index first;
    ck_assert_msg(readonly_open(node.dir, READONLY_LOG, &log, &message) == OK, WHERE ": %s", HERE,
                  message.text);
    ck_assert_msg(readonly_check_pages(log) == OK && readonly_begin(log) == OK &&
                      readonly_entries(log, 1, add_entry, &found) == OK &&
                      readonly_bounds(log, &first, &found.last) == OK,
                  WHERE ": the log is damaged", HERE);
    readonly_number(log, "term", &found.term);
    readonly_number(log, "base_index", &found.base);
    found.last = found.last != 0 ? found.last : found.base;
    readonly_close(log);
    return found;
}

static enum err open_log(struct log_store **out)
{
    return log_lmdb_open(&(struct data_directory){ .path = node.dir }, &options, out, &message);
}

/* Returns the number of commits that the start has taken from the slots. */
static uint64_t verify(void)
{
    struct log_store *log;
    struct log_stats stats;
    struct summary before_start = seen_by_tools();
    ck_assert_msg(open_log(&log) == OK, WHERE ": %s", HERE, message.text);
    struct summary found = seen_by_node(log);
    log->ops->stats(log, &stats);
    log->ops->close(log);
    ck_assert_msg(is_after(found, shared->durable) || is_after(found, shared->submitted),
                  WHERE ": the log ends at %u, which does not fit %u or %u actions", HERE,
                  (unsigned)found.last, shared->durable, shared->submitted);
    ck_assert_msg(memcmp(&found, &before_start, sizeof found) == 0,
                  WHERE ": the tools see another log than the node", HERE);
    return stats.commits;
}

/* ---- the child */

static void wake(void *)
{
    eventfd_write(node.wake_fd, 1);
}

static void on_done(void *done, struct log_job *job)
{
    *(bool *)done = true;
    log_job_free(job);
}

static void on_rewritten(void *done, enum err err, enum shortage)
{
    crash_require(err == OK, "defragmentation");
    *(bool *)done = true;
}

static void act(struct log_store *log, struct model *model, char action)
{
    char text[META_TEXT_MAX];
    bool done = action == '|';
    struct log_job *job = job_of(model, action);
    if (job != NULL)
        log->ops->submit(log, job);
    else if (action == 'd')
        log->ops->rewrite(log, on_rewritten, &done);
    else if (action == 'u')
        log->ops->upgrade(log);
    while (!done) {
        poll(&(struct pollfd){ node.wake_fd, POLLIN, 0 }, 1, 10);
        eventfd_read(node.wake_fd, &(eventfd_t){ 0 });
        log->ops->drain(log, on_done, &done);
        done = done || (action == 'u' && log->ops->meta_get(log, "erasures", text) == OK);
    }
}

/* Continues the script, up to the action *end.  What a start finds counts as acknowledged, because
 * a node reports its last index to the leader. */
static void run_script(void *end)
{
    struct log_store *log;
    struct data_directory *directory;
    if (opens_directory)
        crash_require(
            data_directory_open(node.dir, &node.identity, CHECK_NONE, &directory, &message) == OK,
            message.text);
    if (open_log(&log) != OK)
        _exit(EXIT_STATUS_IO);
    if (!is_after(seen_by_node(log), shared->durable))
        shared->durable = shared->submitted;
    shared->submitted = shared->durable;
    struct model model = model_after(shared->durable);
    while (shared->durable < *(unsigned *)end) {
        act(log, &model, script[shared->submitted++]);
        shared->durable++;
    }
    log->ops->close(log);
}

/* Returns true if the child has run to its end. */
static bool run(unsigned end, unsigned die_at, enum crash_loss loss)
{
    shared->steps = shared->flushes = 0;
    shared->die_at = die_at;
    shared->loss = loss;
    shared->seed++;
    return crash_wait(crash_start(shared, run_script, &end), shared);
}

/* ---- the file */

static struct blob *read_file(void)
{
    struct stat status;
    int fd = open(file, O_RDONLY);
    ck_assert(fd >= 0 && fstat(fd, &status) == 0);
    struct blob *bytes = blob_new((size_t)status.st_size);
    ck_assert_int_eq(pread(fd, bytes->data, bytes->size, 0), status.st_size);
    close(fd);
    return bytes;
}

static void reset(void)
{
    int fd = open(file, O_WRONLY);
    ck_assert_int_eq(pwrite(fd, prepared_file->data, prepared_file->size, 0),
                     (ssize_t)prepared_file->size);
    close(fd);
    shared->durable = shared->submitted = prepared;
    shared->n_cached = 0;
}

/* The last `hidden` actions before "|", at most two appends, lose their meta pages. */
static void prepare(const char *text, unsigned hidden)
{
    harness_init(&node, KIND_LMDB);
    harness_close(&node);
    snprintf(file, sizeof file, "%s/log/data.mdb", node.dir);
    options.wake = wake;
    shared = crash_shared_new();
    shared->power_loss = true;
    script = text;
    length = (unsigned)strlen(script);
    prepared = (unsigned)strcspn(script, "|");
    ck_assert(run(prepared - hidden, 0, LOSE_SOME));
    struct blob *earlier = read_file();
    ck_assert(run(prepared, 0, LOSE_SOME));
    prepared_file = read_file();
    memcpy(prepared_file->data, earlier->data, META_BYTES);
    blob_unref(earlier);
    reset();
}

static void tear_down(void)
{
    blob_unref(prepared_file);
    crash_shared_free(shared);
    harness_fini(&node);
}

/* Cuts the power at each step, in each way.  Returns the most commits that one start has replayed.
 */
static uint64_t cut_everywhere(void (*before)(void))
{
    uint64_t most = 0;
    for (enum crash_loss loss = 0; loss < POWER_LOSSES; loss++) {
        bool survived = false;
        for (unsigned step = 1; !survived; step++) {
            before();
            survived = run(length, step, loss);
            uint64_t replayed = verify();
            most = replayed > most ? replayed : most;
        }
    }
    return most;
}

TEST_SETTINGS(.before_all = test_keep_files_in_ram, .tear_down = tear_down);

static const char *const scripts[] = {
    "vu|abab",    /* fast appends */
    "vua|aaeab",  /* an erasure of what a slot holds, and appends after it */
    "vua|aarab",  /* the other slot would follow the replacement */
    "vua|aaiab",  /* the same for a snapshot */
    "vu|aLaVacb", /* fast and synchronous commits */
    "vua|bdab",   /* a defragmentation */
    "vuaae|da",   /* which must keep the count of erasures */
    "va|auab",    /* the change of format */
};

LOOP_TEST(power_loss_at_any_step_keeps_the_log, 0, sizeof scripts / sizeof *scripts)
{
    prepare(scripts[_i], 0);
    ck_assert_uint_ge(cut_everywhere(reset), 1);
}

LOOP_TEST(power_loss_during_the_replay_keeps_the_log, 1, LOG_SLOTS + 1)
{
    prepare("vuaab|ab", (unsigned)_i);
    ck_assert_uint_eq(cut_everywhere(reset), LOG_SLOTS);
}

/* ---- a process ends, the next one starts, and then the power fails */

static unsigned first_step;
static enum crash_loss first_loss;

static void end_first_process(void)
{
    reset();
    run(prepared + 3, first_step, first_loss);
}

LOOP_TEST(power_loss_after_a_restart_keeps_the_log, JUST_KILL, FAIL_FLUSH + 1)
{
    prepare("vua|aaaa", 0);
    first_loss = (enum crash_loss)_i;
    for (first_step = 1; reset(), !run(prepared + 3, first_step, first_loss); first_step++) {
        bool is_before_flush = strcmp(shared->where, "before an fdatasync") == 0;
        bool is_after_flush = strstr(shared->where, "after") != NULL;
        if (is_before_flush || (is_after_flush && first_loss == JUST_KILL))
            cut_everywhere(end_first_process);
    }
    ck_assert_uint_gt(first_step, 20);
}

static void kill_after_the_rename(void)
{
    reset();
    opens_directory = false;
    shared->dies_after_rename = true;
    ck_assert(!run(length, 0, JUST_KILL));
    shared->dies_after_rename = false;
    shared->durable = shared->submitted; /* Another defragmentation would flush the directory. */
    opens_directory = true;
}

TEST(power_loss_after_a_killed_defragmentation_keeps_the_log)
{
    prepare("vua|da", 0);
    cut_everywhere(kill_after_the_rename);
}

/* ---- a full disk */

/* Appends until the log takes no more, and reports the number of actions that have succeeded. */
static void fill(void *)
{
    struct log_store *log;
    struct log_stats stats = { 0 };
    struct model model = model_after(prepared);
    crash_require(open_log(&log) == OK, message.text);
    for (; !stats.space.blocked; shared->durable += !stats.space.blocked) {
        log->ops->submit(log, job_of(&model, 'f'));
        for (bool done = false; !done && !stats.space.blocked; usleep(100)) {
            log->ops->drain(log, on_done, &done);
            log->ops->stats(log, &stats);
        }
    }
}

static void reset_on_full_disk(void)
{
    ck_assert_int_eq(truncate(file, 0), 0);
    reset();
    shared->no_space = UINT32_MAX;
}

TEST(the_replay_works_in_a_log_that_takes_no_more_appends)
{
    char text[ENTRIES_MAX] = "vu";
    options.log_map_bytes = 2 << 20;
    prepare("vu|", 0);
    ck_assert(crash_wait(crash_start(shared, fill, NULL), shared));
    memset(text + prepared, 'f', shared->durable - prepared);
    text[shared->durable] = '|';
    tear_down();
    prepare(text, LOG_SLOTS);
    /* The file no longer has the blocks of its reserve, and gets none. */
    ck_assert_uint_eq(cut_everywhere(reset_on_full_disk), LOG_SLOTS);
}

TEST(the_slots_are_added_once_the_disk_has_space)
{
    prepare("va|ua", 0);
    reset_on_full_disk();
    shared->no_space = 3; /* for the start, and for two attempts */
    ck_assert(run(length, 0, LOSE_SOME));
    ck_assert_uint_eq(shared->no_space, 0);
    verify();
}

TEST(a_start_that_cannot_write_fails_and_can_be_repeated)
{
    prepare("vuaab|", LOG_SLOTS);
    shared->fail_write = ENOSPC;
    ck_assert_int_eq(crash_wait_status(crash_start(shared, run_script, &length)), EXIT_STATUS_IO);
    shared->fail_write = 0;
    shared->fail_flush = EIO;
    ck_assert_int_eq(crash_wait_status(crash_start(shared, run_script, &length)), EXIT_STATUS_IO);
    ck_assert_uint_eq(verify(), LOG_SLOTS);
}

/* ---- flushes */

static unsigned flushes_of(unsigned end)
{
    reset();
    ck_assert(run(end, 0, LOSE_SOME));
    return shared->flushes;
}

/* A fast commit leaves its second flush to the next commit, to a pause, or to the stop.  So it is
 * the writes through O_DSYNC that tell the two kinds apart. */
LOOP_TEST(only_an_append_that_fits_a_slot_is_fast, 0, 12)
{
    static const struct {
        const char *script;
        unsigned synchronous;
    } cases[] = { { "vuaa|a", 0 }, { "vuaa|f", 0 }, { "vuaa|F", 1 }, { "vuaa|v", 1 },
                  { "vuaa|e", 1 }, { "vuaa|r", 1 }, { "vuaa|c", 1 }, { "vuaac|a", 0 },
                  { "vuaa|V", 1 }, { "vuaa|C", 1 }, { "vuaa|M", 1 }, { "vaa|a", 1 } };
    prepare(cases[_i].script, 0);
    unsigned without = flushes_of(prepared);
    shared->synchronous_writes = 0;
    ck_assert_uint_eq(flushes_of(length) - without, 2);
    ck_assert_uint_eq(shared->synchronous_writes, cases[_i].synchronous);
}
