/* test_log_compaction.c - log compaction: the base index and term are kept, and the space is
 * reused.  Most tests run on both the LMDB store and the in-memory store. */
#include "harness.h"
#include "tests/support/test.h"

#include <storage/lmdb/log/log_row.h>
#include <storage/lmdb_stores.h>
#include <storage/value_checksum.h>

#include <lmdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

static struct harness h;

/* A log is never trimmed above what the state has durably applied. */
static void init(int kind)
{
    harness_init(&h, (enum kind)kind);
    struct state_change applied = set_text(TABLE_META, "applied_index", "1000000");
    flush(&h, &applied, 1);
}

LOOP_TEST(compaction_removes_entries_and_keeps_the_last_compacted_term, 0, KINDS)
{
    init(_i);
    expect_bounds(&h, 0, 0, 0);
    submit(&h, job_entries(1, 1, 4, 1, 50));
    submit(&h, job_entries(2, 5, 6, 2, 50));
    submit(&h, job_base(3, 6, 2));
    wait_log(&h, 3);
    for (unsigned again = 0; again < 2; again++) {
        expect_bounds(&h, 6, 2, 10);
        expect_log(&h, 6, "");
        expect_log(&h, 7, "2*4");
        expect_meta(&h, "base_index", "6");
        expect_meta(&h, "base_term", "2");
        harness_reopen(&h);
    }
    submit(&h, job_entries(4, 9, 3, 3, 50)); /* conflicts and continues as before */
    wait_log(&h, 4);
    expect_log(&h, 7, "2*2 3*3");
    harness_fini(&h);
}

LOOP_TEST(the_compacted_index_never_decreases, 0, KINDS)
{
    init(_i);
    submit(&h, job_entries(1, 1, 10, 1, 50));
    submit(&h, job_base(2, 8, 1));
    submit(&h, job_base(3, 3, 1));
    submit(&h, job_base(4, 8, 1));
    wait_log(&h, 4);
    expect_bounds(&h, 8, 1, 10);
    expect_log(&h, 9, "1*2");
    harness_fini(&h);
}

/* Only the base still knows the last term. */
LOOP_TEST(a_fully_compacted_log_continues_after_the_compacted_index, 0, KINDS)
{
    init(_i);
    submit(&h, job_entries(1, 1, 10, 3, 5000));
    submit(&h, job_base(2, 10, 3));
    wait_log(&h, 2);
    harness_reopen(&h);
    expect_bounds(&h, 10, 3, 10);
    expect_log(&h, 10, "");
    expect_log(&h, 11, "");
    submit(&h, job_entries(3, 11, 2, 4, 50));
    wait_log(&h, 3);
    expect_bounds(&h, 10, 3, 12);
    submit(&h, job_entries(4, 11, 0, 0, 0)); /* all of what is left, by a conflict */
    wait_log(&h, 4);
    expect_bounds(&h, 10, 3, 10);
    harness_fini(&h);
}

/* A snapshot from far ahead: the base lies beyond the log's end, or the log conflicts with it. */
LOOP_TEST(compacting_beyond_the_last_entry_empties_the_log, 0, KINDS)
{
    init(_i);
    submit(&h, job_entries(1, 1, 10, 1, 50));
    submit(&h, job_base(2, 1000, 7));
    wait_log(&h, 2);
    expect_bounds(&h, 1000, 7, 1000);
    struct log_job *job = job_entries(3, 1001, 3, 7, 50);
    submit(&h, job);
    job = job_entries(4, 1003, 0, 0, 0); /* base and erasure in one transaction */
    job->base = 1002;
    job->base_term = 8;
    submit(&h, job);
    wait_log(&h, 4);
    harness_reopen(&h);
    expect_bounds(&h, 1002, 8, 1002);
    harness_fini(&h);
}

LOOP_TEST(compaction_entries_vote_and_metadata_are_written_atomically, 0, KINDS)
{
    init(_i);
    submit(&h, job_entries(1, 1, 10, 1, 50));
    struct log_job *job = job_entries(2, 6, 2, 4, 50);
    job->base = 5;
    job->base_term = 1;
    job_vote(job, 4, 0xb);
    submit(&h, job);
    wait_log(&h, 2);
    harness_reopen(&h);
    expect_bounds(&h, 5, 1, 7);
    expect_log(&h, 6, "4*2");
    expect_meta(&h, "vote", "000000000000000b");
    harness_fini(&h);
}

LOOP_TEST(space_of_compacted_entries_is_reused, 0, KINDS)
{
    enum { ENTRIES = 200000, KEPT = 10000, STEP = 1000 };
    init(_i);
    struct log_stats stats;
    uint64_t peak_early = 0, peak_late = 0;
    uint32_t jobs = 0;
    for (raft_index at = 1; at <= ENTRIES; at += STEP) {
        submit(&h, job_entries(++jobs, at, STEP, 1, 100));
        if (at > KEPT)
            submit(&h, job_base(++jobs, at - KEPT + STEP - 1, 1));
        wait_log(&h, jobs);
        h.log->ops->stats(h.log, &stats);
        uint64_t *peak = at < ENTRIES / 2 ? &peak_early : &peak_late;
        *peak = stats.used_bytes > *peak ? stats.used_bytes : *peak;
    }
    expect_bounds(&h, ENTRIES - KEPT, 1, ENTRIES);
    /* A record of 132 bytes with LMDB's head and index: 30 to a page of 4 KiB. */
    ck_assert_uint_lt(peak_late, (uint64_t)2 * KEPT * 150);
    ck_assert_uint_le(peak_late, peak_early + peak_early / 10);
    harness_fini(&h);
}

static uint64_t file_size(const char *path)
{
    struct stat found;
    ck_assert_int_eq(stat(path, &found), 0);
    return (uint64_t)found.st_size;
}

/* The file's own size, which `used_bytes` does not show. */
TEST(a_compacted_log_file_stops_growing)
{
    enum { ROUNDS = 400, STEP = 500, KEPT = 2000 };
    harness_init(&h, KIND_LMDB);
    char path[96];
    uint64_t pages[2] = { 0, 0 };
    uint32_t jobs = 0;
    snprintf(path, sizeof path, "%s/log/data.mdb", h.dir);
    for (unsigned round = 0; round < ROUNDS; round++) {
        raft_index at = 1 + (raft_index)round * STEP;
        submit(&h, job_entries(++jobs, at, STEP, 1, 100));
        if (at > KEPT)
            submit(&h, job_base(++jobs, at - KEPT, 1));
        wait_log(&h, jobs);
        pages[round >= ROUNDS / 4] = file_size(path) / 4096;
        if (round == ROUNDS / 4)
            pages[0] = pages[1];
    }
    ck_assert_msg(pages[1] <= pages[0] + pages[0] / 10, "%llu pages, later %llu",
                  (unsigned long long)pages[0], (unsigned long long)pages[1]);
    harness_fini(&h);
}

/* ---- a log that does not match its base */

/* Three entries fit into a row. */
TEST(a_row_of_several_entries_can_be_cut_at_both_ends)
{
    enum { N = 7, SIZE = 20000 };
    for (raft_index base = 0; base < N; base++) {
        for (raft_index replaced = base + 1; replaced <= N + 1; replaced++) {
            char terms[32] = "2*1";
            if (replaced > base + 1)
                snprintf(terms, sizeof terms, "1*%d 2*1", (int)(replaced - base - 1));
            harness_init(&h, KIND_LMDB);
            struct state_change applied = set_text(TABLE_META, "applied_index", "999");
            flush(&h, &applied, 1);
            submit(&h, job_entries(1, 1, N, 1, SIZE));
            submit(&h, job_base(2, base, 1));
            submit(&h, job_entries(3, replaced, 1, 2, SIZE));
            wait_log(&h, 3);
            harness_reopen(&h);
            expect_bounds(&h, base, base > 0, replaced);
            expect_log(&h, base + 1, terms);
            harness_fini(&h);
        }
    }
}

TEST(entries_just_above_a_page_do_not_take_two)
{
    enum { N = 600, SIZE = 4096 };
    struct log_stats stats;
    harness_init(&h, KIND_LMDB);
    submit(&h, job_entries(1, 1, N, 1, SIZE));
    wait_log(&h, 1);
    h.log->ops->stats(h.log, &stats);
    ck_assert_uint_lt(stats.used_bytes, N * SIZE / 10 * 11);
    harness_fini(&h);
}

static void edit_log(const char *key, const char *text, raft_index erased)
{
    char path[96];
    MDB_env *env;
    MDB_txn *txn;
    MDB_dbi log, meta;
    unsigned char stored[64];
    value_store(TABLE_META, slice_text(key), slice_text(text), stored);
    MDB_val k = val_of(slice_text(key)), v = { strlen(text) + META_CHECKSUM_SIZE, stored };
    unsigned char buf[LOG_KEY_SIZE];
    MDB_val number = val_of(log_key(erased, LOG_PART_LAST, buf));
    snprintf(path, sizeof path, "%s/log", h.dir);
    ck_assert_int_eq(mdb_env_create(&env), 0);
    ck_assert_int_eq(mdb_env_set_maxdbs(env, 4), 0);
    ck_assert_int_eq(mdb_env_open(env, path, 0, 0640), 0);
    ck_assert_int_eq(mdb_txn_begin(env, NULL, 0, &txn), 0);
    ck_assert_int_eq(mdb_dbi_open(txn, "log", 0, &log), 0);
    ck_assert_int_eq(mdb_dbi_open(txn, "meta", 0, &meta), 0);
    ck_assert_int_eq(mdb_put(txn, meta, &k, &v, 0), 0);
    ck_assert(erased == 0 || mdb_del(txn, log, &number, NULL) == 0);
    ck_assert_int_eq(mdb_txn_commit(txn), 0);
    mdb_env_close(env);
}

TEST(a_log_that_does_not_start_after_the_compacted_index_is_refused)
{
    static const struct {
        const char *key, *text;
        raft_index erased;
    } damages[] = {
        { "base_index", "2", 0 }, { "base_index", "4", 0 }, { "base_index", "1000", 0 },
        { "base_index", "x", 0 }, { "base_term", "", 0 },   { "mark", "", 4 },
    };
    struct storage_options options = { 0 };
    harness_init(&h, KIND_LMDB);
    submit(&h, job_entries(1, 1, 4, 1, 50));
    submit(&h, job_entries(2, 5, 6, 1, 50));
    submit(&h, job_base(3, 3, 1));
    struct state_change applied = set_text(TABLE_META, "applied_index", "999");
    flush(&h, &applied, 1);
    wait_log(&h, 3);
    for (size_t i = 0; i < sizeof damages / sizeof *damages; i++) {
        harness_close(&h);
        edit_log(damages[i].key, damages[i].text, damages[i].erased);
        struct log_store *log;
        enum err err =
            data_directory_open(h.dir, &h.identity, CHECK_NONE, &h.data_directory, &h.message);
        if (err == OK)
            err = log_lmdb_open(h.data_directory, &options, &log, &h.message);
        ck_assert_msg(err == ERR_CORRUPT, "damage %zu is taken for %s %s", i, err_name(err),
                      h.message.text);
        harness_close(&h);
        edit_log("base_index", "3", 0);
        edit_log("base_term", "1", 0);
    }
    harness_fini(&h);
}
