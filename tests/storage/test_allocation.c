/* test_allocation.c - what a store has allocated can be used, whatever happens to the disk, and a
 * job that does not fit waits.  The tests with a file system of their own need root. */
#include "harness.h"
#include "tests/support/test.h"

#include <storage/datadir/directory_recover.h>
#include <storage/lmdb/committer.h>
#include <storage/lmdb/loop_reader.h>
#include <storage/lmdb/space/in_place.h>
#include <storage/lmdb_internals/lmdb_private.h>
#include <storage/lmdb_internals/reader_table.h>
#include <storage/readonly.h>

#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { MIB = 1024 * 1024, MAP = 16 * MIB, ROWS = MAP / 4096 };

static struct harness h;

static void setup(void)
{
    harness_init(&h, KIND_LMDB);
    h.map_bytes = MAP;
    harness_reopen(&h);
}

static void teardown(void)
{
    harness_close(&h);
    umount2(h.dir, MNT_DETACH);
    harness_fini(&h);
}

static const char *path_of(const char *name)
{
    static char path[128];
    snprintf(path, sizeof path, "%s/%s", h.dir, name);
    return path;
}

static struct log_stats log_now(void)
{
    struct log_stats stats;
    h.log->ops->stats(h.log, &stats);
    return stats;
}

static struct state_stats state_now(void)
{
    struct state_stats stats;
    h.state->ops->stats(h.state, &stats);
    return stats;
}

static void allocate_both(uint64_t bytes)
{
    h.log->ops->allocate(h.log, bytes);
    h.state->ops->allocate(h.state, bytes);
    while (log_now().space.allocated_bytes < bytes || state_now().space.allocated_bytes < bytes)
        usleep(100);
}

/* False: the job waits for space. */
static bool write_log(struct log_job *job)
{
    uint32_t before = h.n_done;
    submit(&h, job);
    while (wait_log(&h, 0), h.n_done == before && !log_now().space.blocked)
        usleep(100);
    return h.n_done > before;
}

/* Puts or deletes every `step`-th row; each takes a page.  False: the job waits for space. */
static bool write_rows(unsigned first, unsigned end, unsigned step, bool put)
{
    static unsigned char keys[ROWS][4], value[4060];
    static struct state_change changes[ROWS];
    static struct state_job job = { .changes = changes };
    uint32_t before = h.n_flushed;
    job.n = 0;
    for (unsigned i = first; i < end; i += step) {
        big_endian_put(keys[i], i, sizeof keys[i]);
        changes[job.n++] =
            (struct state_change){ TABLE_REVISIONS, slice_of(keys[i], sizeof keys[i]),
                                   put ? slice_of(value, sizeof value) : slice_of(NULL, 0) };
    }
    h.state->ops->submit(h.state, &job);
    while (wait_state(&h, 0), h.n_flushed == before && !state_now().space.blocked)
        usleep(100);
    return h.n_flushed > before;
}

static void reopen_checked(void)
{
    harness_close(&h);
    enum err err =
        data_directory_open(h.dir, &h.identity, CHECK_REQUESTED, &h.data_directory, &h.message);
    ck_assert_msg(err == OK, "%s", h.message.text);
    harness_reopen(&h);
}

TEST_SETTINGS(.set_up = setup, .tear_down = teardown);

/* ---- small maps */

TEST(allocated_blocks_survive_a_restart_but_not_a_rewrite)
{
    allocate_both(8 * MIB);
    ck_assert(write_log(job_entries(1, 1, 1, 1, 100)));
    harness_reopen(&h);
    ck_assert_uint_eq(log_now().space.allocated_bytes, 8 * MIB);
    ck_assert_uint_eq(log_now().space.file_bytes, MIB);
    ck_assert_uint_eq(log_now().space.limit_bytes, MAP - MIB);
    ck_assert_int_eq(rewrite_log(&h, NULL), OK);
    ck_assert_uint_eq(log_now().space.allocated_bytes, 3 * MIB); /* only a reserve for deletes */
}

TEST(a_full_state_reuses_what_the_last_flush_freed)
{
    enum { FULL = ROWS / 16 * 14 };
    ck_assert(write_rows(0, FULL, 1, true));
    for (unsigned step = 1; step < 40; step++) {
        ck_assert(write_rows(step, FULL, step % 9 + 1, false));
        ck_assert(write_rows(step, FULL, step % 9 + 1, true));
    }
    ck_assert(!write_rows(FULL, ROWS, 1, true));
}

TEST(an_installation_drops_a_blocked_job)
{
    struct harness leader;
    struct snapshot_info info;
    struct state_change applied[] = { set_text(TABLE_META, "applied_index", "5"),
                                      set_text(TABLE_META, "applied_term", "1") };
    harness_init(&leader, KIND_LMDB);
    flush(&leader, applied, 2);
    ck_assert(!write_rows(0, ROWS, 1, true));
    allocate_both(8 * MIB); /* also while it is blocked */
    snapshot_transfer(&leader, &h, MIB, &info);
    ck_assert_int_eq(snapshot_verify(&h), OK);
    snapshot_install(&h, &info, 1);
    ck_assert_uint_eq(h.n_flushed, 0);
    ck_assert_uint_eq(state_now().space.allocated_bytes, 0);
    ck_assert(write_rows(0, 10, 1, true));
    harness_fini(&leader);
}

static bool count_sound(void *count, const struct readonly_entry *entry)
{
    *(uint64_t *)count += entry->err == OK;
    return true;
}

static bool count_down(void *count, raft_index index, struct slice record)
{
    *(uint64_t *)count -= record_decode(index, record, &(struct record){ 0 }) == OK;
    return true;
}

static void expect_entries(raft_index base, raft_index last)
{
    struct readonly *readonly;
    uint64_t count = 0;
    harness_close(&h);
    ck_assert_int_eq(readonly_open(h.dir, READONLY_LOG, &readonly, &h.message), OK);
    ck_assert_int_eq(readonly_begin(readonly), OK);
    ck_assert_int_eq(readonly_entries(readonly, 0, count_sound, &count), OK);
    readonly_close(readonly);
    ck_assert_uint_eq(count, last - base);
    reopen_checked();
    ck_assert_int_eq(h.log->ops->read(h.log, base + 1, count_down, &count), OK);
    ck_assert_uint_eq(count, 0);
}

/* Each round fills the log as the node would, and then cuts it at both ends. */
TEST(entries_of_any_size_can_use_all_free_pages_of_the_log)
{
    static const size_t sizes[] = { 2100, 11 * MIB, 34700, MIB, 300, 4100, 70000 };
    struct state_change applied = set_text(TABLE_META, "applied_index", "99999999");
    raft_index base = 0, last = 0;
    flush(&h, &applied, 1);
    for (unsigned round = 0; round < 14; round++) {
        for (size_t size = sizes[round % 7]; size >= 300;) {
            uint32_t n = (uint32_t)(1 + 200000 / size);
            if (log_now().used_bytes + n * size + MIB / 4 > log_now().space.limit_bytes) {
                size /= 3;
                continue;
            }
            ck_assert(write_log(job_entries(1, last + 1, n, 1, size - RECORD_HEADER_SIZE)));
            last += n;
        }
        last--;
        ck_assert(write_log(job_entries(1, last + 1, 0, 0, 0)));
        expect_entries(base, last);
        base = last - 1 - (last - base) / 8;
        ck_assert(write_log(job_base(1, base, 1)));
    }
    ck_assert_int_eq(rewrite_log(&h, NULL), OK);
    expect_entries(base, last);
    ck_assert(!write_log(job_entries(1, last + 1, 16, 1, MIB)));
}

/* ---- a file whose tail is worn out */

struct edit {
    unsigned first, end, step;
    bool put, loses_pages;
    enum attempt attempt; /* the last one */
};

static uint64_t build_edit(void *arg, struct lmdb_txn *txn, enum attempt attempt)
{
    struct edit *edit = arg;
    MDB_dbi dbi = lmdb_txn_database(txn, "log", 0);
    for (unsigned i = edit->first; i < edit->end; i += edit->step) {
        unsigned char key[4];
        big_endian_put(key, i, sizeof key);
        if (edit->put)
            lmdb_txn_reserve(txn, dbi, slice_of(key, sizeof key), (size_t)getpagesize() - 16, true);
        else
            lmdb_txn_delete(txn, dbi, slice_of(key, sizeof key));
    }
    /* A crash after ATTEMPT_FREE_LATER loses the freed pages in the same way. */
    while (edit->loses_pages && txn->code == 0 && lmdb_private_count_freed(txn->txn) > 0)
        lmdb_private_take_freed(txn->txn);
    edit->attempt = attempt;
    return 0;
}

static void attach(struct committer *committer, MDB_env *env)
{
    struct lmdb_txn txn;
    lmdb_txn_begin(&txn, env);
    MDB_dbi dbis[] = { lmdb_txn_database(&txn, "log", 0), lmdb_txn_database(&txn, "meta", 0) };
    uint64_t used = lmdb_txn_used_bytes(&txn, dbis, 2);
    ck_assert_int_eq(lmdb_txn_commit(&txn), 0);
    committer_attach(committer, "log", env, used);
}

static bool apply(struct committer *committer, struct edit *edit)
{
    return committer_write(committer, ATTEMPT_SINGLE_PAGES, build_edit, edit);
}

LOOP_TEST(many_pages_can_be_freed_without_adjacent_free_pages, 0, 2)
{
    struct committer committer = { 0 };
    MDB_env *env;
    unsigned n = 0;
    harness_close(&h);
    ck_assert_int_eq(lmdb_env_open(path_of("log"), 4 * MAP, false, &env, &h.message), OK);
    ck_assert_int_eq(loop_reader_attach(env), 0);
    attach(&committer, env);
    for (unsigned more = 1024; more >= 16; more /= 2)
        while (apply(&committer, &(struct edit){ n, n + more, 1, .put = true }))
            n += more;
    for (unsigned i = 0; i < 1000; i += 20)
        ck_assert(apply(&committer, &(struct edit){ i, i + 20, 2, .put = false }));
    struct edit sweep = { 1000, n, 1, .loses_pages = _i == 1 };
    ck_assert(apply(&committer, &sweep));
    if (sweep.loses_pages)
        attach(&committer, env);
    else if (getpagesize() == 4096)
        ck_assert_int_eq(sweep.attempt, ATTEMPT_FREE_LATER);
    ck_assert(apply(&committer, &(struct edit){ 1000, n, 1, .put = true }));
    committer_fini(&committer);
    lmdb_env_close(env);
    struct readonly *readonly;
    ck_assert_int_eq(readonly_open(h.dir, READONLY_LOG, &readonly, &h.message), OK);
    ck_assert_int_eq(readonly_check_pages(readonly), OK);
    readonly_close(readonly);
}

/* From now on, the system call `number` fails with ENOSPC in this thread, if its third argument is
 * at least `least_argument`.  Returns false without seccomp, as under qemu. */
static bool refuse_system_call(uint32_t number, uint32_t least_argument)
{
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, number, 0, 3),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[2])),
        BPF_JUMP(BPF_JMP | BPF_JGE | BPF_K, least_argument, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSPC),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = { sizeof steps / sizeof *steps, steps };
    return prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) == 0 &&
           prctl(PR_SET_SECCOMP, (long)SECCOMP_MODE_FILTER, &filter) == 0;
}

static uint64_t build_edit_at_last_attempt(void *arg, struct lmdb_txn *txn, enum attempt attempt)
{
    uint64_t used = build_edit(arg, txn, attempt);
    if (attempt != ATTEMPT_FREE_LATER) {
        lmdb_txn_fail(txn, MDB_MAP_FULL);
        txn->committing = true; /* As if only the list of freed pages had not fitted. */
    }
    return used;
}

/* Such a commit could leave its last pages unwritten, and the file would then look truncated. */
TEST(a_commit_that_frees_later_is_refused_if_the_file_cannot_be_lengthened)
{
    struct committer committer = { 0 };
    MDB_env *env;
    harness_close(&h);
    ck_assert_int_eq(lmdb_env_open(path_of("log"), 4 * MAP, false, &env, &h.message), OK);
    ck_assert_int_eq(loop_reader_attach(env), 0);
    attach(&committer, env);
    if (refuse_system_call(SYS_ftruncate, 0)) {
        ck_assert_msg(apply(&committer, &(struct edit){ 0, 1000, 1, .put = true }),
                      "an ordinary commit lengthens the file by its writes");
        struct edit edit = { 1000, 2000, 1, .put = true };
        ck_assert(!committer_write(&committer, ATTEMPT_FIRST, build_edit_at_last_attempt, &edit));
        ck_assert_int_eq(edit.attempt, ATTEMPT_FREE_LATER);
    }
    committer_fini(&committer);
    lmdb_env_close(env);
}

TEST(the_pieces_before_a_failed_one_count_as_allocated)
{
    struct in_place blocks = { 0 };
    MDB_env *env;
    harness_close(&h);
    ck_assert_int_eq(lmdb_env_open(path_of("log"), 4 * MAP, false, &env, &h.message), OK);
    in_place_start(&blocks, env, MIB);
    uint64_t before = blocks.allocated_end;
    /* The third argument of fallocate is the offset. */
    if (refuse_system_call(SYS_fallocate, (uint32_t)before + 2 * MIB)) {
        in_place_grow(&blocks, env, MIB, before + 5 * MIB, 0);
        ck_assert_int_eq(blocks.alloc_errno, ENOSPC);
        ck_assert_uint_eq(blocks.allocated_end, before + 2 * MIB);
    }
    lmdb_env_close(env);
}

/* ---- small disks */

static void move_to(const char *type, const char *options)
{
    harness_close(&h);
    ck_assert_int_eq(mount("none", h.dir, type, 0, options), 0);
    h.map_bytes = 0;
    harness_open(&h);
}

static void fill_disk(void)
{
    static const char zeros[4096];
    int fd = open(path_of("state/filler"), O_WRONLY | O_CREAT, 0600);
    while (write(fd, zeros, sizeof zeros) > 0)
        continue;
    close(fd);
}

/* Gives this process and its children mounts of their own.  Returns NULL, or why that failed. */
static const char *make_mounts_private(void)
{
    if (unshare(CLONE_NEWNS) == 0 && mount("none", "/", "none", MS_REC | MS_PRIVATE, NULL) == 0)
        return NULL;
    return "the tests with small disks need root";
}

TEST_SETTINGS(.set_up = setup, .tear_down = teardown, .skip_reason = make_mounts_private());

TEST(allocated_blocks_can_be_used_after_a_restart_on_a_full_disk)
{
    move_to("tmpfs", "size=24m,mode=700");
    allocate_both(4 * MIB);
    fill_disk();
    harness_reopen(&h);
    ck_assert_uint_eq(state_now().space.allocated_bytes, 4 * MIB);
    ck_assert(write_rows(0, 950, 1, true));
    ck_assert(write_log(job_entries(1, 1, 39, 1, 100000)));
    ck_assert(!write_rows(950, 1100, 1, true));
    ck_assert(!write_log(job_entries(2, 40, 5, 1, 100000)));
    ck_assert_int_eq(unlink(path_of("state/filler")), 0);
    wait_state(&h, 2);
    wait_log(&h, 2);
    ck_assert(!state_now().space.blocked);
    h.state->ops->allocate(h.state, 100 * MIB);
    while (!state_now().space.was_refused)
        usleep(100);
    ck_assert_uint_eq(state_now().space.disk_bytes, log_now().space.disk_bytes);
    ck_assert(!log_now().space.was_refused);
}

TEST(the_holes_of_a_sparse_copy_do_not_count)
{
    move_to("tmpfs", "size=24m,mode=700");
    harness_close(&h);
    ck_assert_int_eq(truncate(path_of("state/data.mdb"), 8 * MIB), 0);
    fill_disk();
    harness_open(&h);
    ck_assert_uint_eq(state_now().space.allocated_bytes, 0);
    ck_assert(!write_rows(0, 100, 1, true));
    ck_assert_int_eq(unlink(path_of("state/filler")), 0);
    wait_state(&h, 1);
}

TEST(recover_fails_on_a_full_disk)
{
    struct recovery recovery;
    move_to("tmpfs", "size=24m,mode=700");
    ck_assert(write_rows(0, 1, 1, true) && write_rows(0, 1, 1, false));
    harness_close(&h);
    fill_disk();
    const struct recovery_request request = { .name = "node1", .raft_addr = "127.0.0.1:1" };
    ck_assert_int_eq(data_directory_recover(h.dir, &request, &recovery, &h.message), ERR_NO_SPACE);
    ck_assert_msg(strstr(h.message.text, "the disk is full") != NULL, "%s", h.message.text);
}

LOOP_TEST(a_file_system_without_a_size_is_not_full, 0, 2)
{
    move_to(_i == 0 ? "ramfs" : "tmpfs", _i == 0 ? "mode=700" : "size=0,mode=700");
    allocate_both(2 * MIB);
    ck_assert(write_rows(0, 1000, 1, true));
    ck_assert_uint_eq(state_now().space.disk_bytes, UINT64_MAX);
    ck_assert_uint_eq(state_now().space.snapshot_bytes, state_now().space.limit_bytes);
    ck_assert_int_eq(rewrite_log(&h, NULL), OK);
}
