/* test_corrupt.c - reads detect corrupt data.  It is never served, and the log is never truncated
 * because of it. */
#include "harness.h"
#include "tests/storage/memory_faults.h"
#include "tests/support/test.h"

#include <storage/datadir/directory_recover.h>
#include <storage/lmdb/log/log_row.h>
#include <storage/lmdb_stores.h>
#include <wire/log_record.h>

#include <fcntl.h>
#include <lmdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

static struct harness h;

static void path_of(const char *name, char out[128])
{
    snprintf(out, 128, "%s/%s", h.dir, name);
}

/* Flips one bit wherever the closed file has these bytes: LMDB leaves older copies of pages. */
static void flip_in_file(const char *name, struct slice bytes, size_t bit)
{
    char path[128];
    struct stat file;
    path_of(name, path);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(fstat(fd, &file), 0);
    size_t size = (size_t)file.st_size, flipped = 0;
    unsigned char *map = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    ck_assert_ptr_ne(map, MAP_FAILED);
    unsigned char *at = map;
    while ((at = memmem(at, size - (size_t)(at - map), bytes.data, bytes.size)) != NULL) {
        at[bit / 8] ^= (unsigned char)(1u << (bit % 8));
        at++;
        flipped++;
    }
    ck_assert_uint_gt(flipped, 0);
    munmap(map, size);
    close(fd);
}

static void corrupt_log(raft_index index, raft_term term, size_t size, size_t bit)
{
    if (h.kind == KIND_MEMORY) {
        ck_assert(memory_disk_corrupt_log(h.disk, index, bit));
        return;
    }
    struct blob *bytes = entry_bytes(index, term, size);
    harness_close(&h);
    flip_in_file("log/data.mdb", blob_slice(bytes), bit);
    blob_unref(bytes);
    harness_open(&h);
}

static bool count(void *arg, raft_index index, struct slice record)
{
    (void)index;
    (void)record;
    ++*(unsigned *)arg;
    return true;
}

LOOP_TEST(a_flipped_bit_in_a_record_is_corruption, 0, KINDS)
{
    enum { SIZE = 100, BITS = 8 * (RECORD_HEADER_SIZE + SIZE) };
    static const size_t bits[] = { 0, 77, 8 * RECORD_HEADER_SIZE, BITS - 1 };
    for (size_t i = 0; i < sizeof bits / sizeof *bits; i++) {
        harness_init(&h, (enum kind)_i);
        submit(&h, job_entries(1, 1, 9, 1, SIZE));
        wait_log(&h, 1);
        corrupt_log(5, 1, SIZE, bits[i]);
        unsigned seen = 0;
        ck_assert_int_eq(h.log->ops->read(h.log, 1, count, &seen), ERR_CORRUPT);
        ck_assert_uint_eq(seen, 4); /* those before it, and not it */
        seen = 0;
        ck_assert_int_eq(h.log->ops->read(h.log, 5, count, &seen), ERR_CORRUPT);
        ck_assert_uint_eq(seen, 0);
        ck_assert_int_eq(h.log->ops->read(h.log, 6, count, &seen), OK);
        ck_assert_uint_eq(seen, 4); /* nothing was cut off */
        harness_fini(&h);
    }
}

LOOP_TEST(startup_detects_a_corrupt_last_record, 0, KINDS)
{
    harness_init(&h, (enum kind)_i);
    submit(&h, job_entries(1, 1, 9, 1, 100));
    wait_log(&h, 1);
    corrupt_log(9, 1, 100, 300);
    struct log_boot boot;
    ck_assert_int_eq(h.log->ops->boot(h.log, &boot), ERR_CORRUPT);
    harness_fini(&h);
}

LOOP_TEST(startup_detects_decreasing_terms, 0, KINDS)
{
    harness_init(&h, (enum kind)_i);
    submit(&h, job_entries(1, 1, 3, 5, 10));
    submit(&h, job_entries(2, 4, 3, 4, 10));
    wait_log(&h, 2);
    struct log_boot boot;
    ck_assert_int_eq(h.log->ops->boot(h.log, &boot), ERR_CORRUPT);
    harness_fini(&h);
}

LOOP_TEST(a_flipped_bit_in_a_value_is_corruption, 0, KINDS)
{
    static const char text[] = "a value that stands nowhere else";
    struct slice key, value;
    harness_init(&h, (enum kind)_i);
    struct state_change changes[] = { set_text(TABLE_KEYS, "a", "fine"),
                                      set_text(TABLE_KEYS, "b", text),
                                      set_text(TABLE_KEYS, "c", "fine") };
    flush(&h, changes, 3);
    if (h.kind == KIND_MEMORY) {
        ck_assert(memory_disk_corrupt_state(h.disk, TABLE_KEYS, slice_text("b"), 99));
    } else {
        harness_close(&h);
        flip_in_file("state/data.mdb", slice_text(text), 99);
        harness_open(&h);
    }
    ck_assert_int_eq(h.state->ops->read_begin(h.state), OK);
    ck_assert_int_eq(h.state->ops->get(h.state, TABLE_KEYS, slice_text("a"), &value), OK);
    ck_assert_int_eq(h.state->ops->get(h.state, TABLE_KEYS, slice_text("b"), &value), ERR_CORRUPT);
    struct state_cursor *cursor = h.state->ops->cursor_open(h.state, TABLE_KEYS);
    ck_assert_int_eq(h.state->ops->seek(cursor, slice_text("b"), false, &key, &value), ERR_CORRUPT);
    ck_assert_int_eq(h.state->ops->seek(cursor, slice_text("a"), false, &key, &value), OK);
    ck_assert_int_eq(h.state->ops->move(cursor, false, &key, &value), ERR_CORRUPT);
    h.state->ops->cursor_close(cursor);
    h.state->ops->read_end(h.state);
    harness_fini(&h);
}

/* ---- LMDB only: external changes to the files */

typedef void edit_fn(MDB_txn *txn, MDB_dbi dbi);

static void edit(const char *environment, const char *database, edit_fn *fn)
{
    char path[128];
    MDB_env *env;
    MDB_txn *txn;
    MDB_dbi dbi;
    path_of(environment, path);
    ck_assert_int_eq(mdb_env_create(&env), 0);
    ck_assert_int_eq(mdb_env_set_maxdbs(env, 8), 0);
    ck_assert_int_eq(mdb_env_open(env, path, 0, 0640), 0);
    ck_assert_int_eq(mdb_txn_begin(env, NULL, 0, &txn), 0);
    ck_assert_int_eq(mdb_dbi_open(txn, database, 0, &dbi), 0);
    fn(txn, dbi);
    ck_assert_int_eq(mdb_txn_commit(txn), 0);
    mdb_env_close(env);
}

static void move_value(MDB_txn *txn, MDB_dbi dbi)
{
    MDB_val from = { 1, "a" }, to = { 1, "b" }, value;
    ck_assert_int_eq(mdb_get(txn, dbi, &from, &value), 0);
    char copy[64];
    memcpy(copy, value.mv_data, value.mv_size);
    value.mv_data = copy;
    ck_assert_int_eq(mdb_put(txn, dbi, &to, &value, 0), 0);
}

TEST(a_value_under_another_key_is_corruption)
{
    struct slice value;
    harness_init(&h, KIND_LMDB);
    struct state_change changes[] = { set_text(TABLE_KEYS, "a", "1"),
                                      set_text(TABLE_KEYS, "b", "2") };
    flush(&h, changes, 2);
    harness_close(&h);
    edit("state", "keys", move_value);
    harness_open(&h);
    ck_assert_int_eq(h.state->ops->read_begin(h.state), OK);
    ck_assert_int_eq(h.state->ops->get(h.state, TABLE_KEYS, slice_text("a"), &value), OK);
    ck_assert_int_eq(h.state->ops->get(h.state, TABLE_KEYS, slice_text("b"), &value), ERR_CORRUPT);
    h.state->ops->read_end(h.state);
    harness_fini(&h);
}

/* The number of keys after "key-0" that are below the bound; -1: damage was found. */
static int count_below(const char *bound)
{
    const struct state_store_ops *ops = h.state->ops;
    struct slice key;
    uint64_t steps = 100;
    ck_assert_int_eq(ops->read_begin(h.state), OK);
    struct state_cursor *cursor = ops->cursor_open(h.state, TABLE_KEYS);
    ck_assert_int_eq(ops->seek(cursor, slice_of(NULL, 0), false, &key, NULL), OK);
    enum err err = ops->skip(cursor, slice_text(bound), &steps, &key);
    if (err == OK)
        err = ops->move(cursor, false, &key, NULL);
    ops->cursor_close(cursor);
    ops->read_end(h.state);
    return err == ERR_CORRUPT ? -1 : (int)steps;
}

LOOP_TEST(a_damaged_key_never_changes_a_count, 0, 3)
{
    static const char *const keys[] = { "key-0", "key-1", "key-2", "key-3", "key-4", "key-5" };
    struct state_change changes[6];
    for (int i = 0; i < 6; i++)
        changes[i] = set_text(TABLE_KEYS, keys[i], "value");
    harness_init(&h, KIND_LMDB);
    flush(&h, changes, 6);
    ck_assert(count_below("") == 5 && count_below("key-1") == 0 && count_below("key-4") == 3);
    harness_close(&h);
    flip_in_file("state/data.mdb", slice_text("key-3"), 8 * 4 + (size_t)_i); /* 2, 1 or 7 */
    harness_open(&h);
    for (int i = 1; i < 6; i++) {
        int n = count_below(keys[i]);
        ck_assert_msg(n == i - 1 || n == -1, "%d keys below %s", n, keys[i]);
    }
    harness_fini(&h);
}

/* The damaged key sorts elsewhere, so LMDB's search can miss it, or miss an intact key. */
LOOP_TEST(a_damaged_key_never_hides_a_row_from_a_get_or_a_seek, 0, 6 * 8)
{
    static const char *const keys[] = { "key-0", "key-1", "key-2", "key-3", "key-4", "key-5" };
    struct state_change changes[6];
    struct slice found, value;
    for (int i = 0; i < 6; i++)
        changes[i] = set_text(TABLE_KEYS, keys[i], "value");
    harness_init(&h, KIND_LMDB);
    flush(&h, changes, 6);
    harness_close(&h);
    flip_in_file("state/data.mdb", slice_text(keys[_i / 8]), 8 * 4 + (size_t)_i % 8);
    harness_open(&h);
    const struct state_store_ops *ops = h.state->ops;
    ck_assert_int_eq(ops->read_begin(h.state), OK);
    struct state_cursor *cursor = ops->cursor_open(h.state, TABLE_KEYS);
    for (int i = 0; i < 6; i++) {
        struct slice key = slice_text(keys[i]);
        enum err err = ops->get(h.state, TABLE_KEYS, key, &value);
        ck_assert_msg(err == OK || err == ERR_CORRUPT, "a get misses %s", keys[i]);
        for (int backward = 0; backward < 2; backward++) {
            err = ops->seek(cursor, key, backward, &found, &value);
            ck_assert_msg(err == ERR_CORRUPT || (err == OK && slice_equal(found, key)),
                          "a seek %s misses %s", backward ? "backward" : "forward", keys[i]);
        }
    }
    ops->cursor_close(cursor);
    ops->read_end(h.state);
    harness_fini(&h);
}

enum { MANY = 600 };

/* With runs of at most `most` steps, as a count makes them. */
static int count_in_runs(struct slice bound, uint64_t most, int *runs)
{
    const struct state_store_ops *ops = h.state->ops;
    struct slice key;
    uint64_t n = 0;
    ck_assert_int_eq(ops->read_begin(h.state), OK);
    struct state_cursor *cursor = ops->cursor_open(h.state, TABLE_KEYS);
    enum err err = ops->seek(cursor, slice_of(NULL, 0), false, &key, NULL);
    for (*runs = 0; err == OK && slice_compare(key, bound) < 0; ++*runs) {
        uint64_t steps = most;
        err = ops->skip(cursor, bound, &steps, &key);
        ck_assert_uint_le(steps, most);
        n += 1 + steps;
        if (err == OK)
            err = ops->move(cursor, false, &key, NULL);
    }
    ops->cursor_close(cursor);
    ops->read_end(h.state);
    return err == ERR_CORRUPT ? -1 : (int)n;
}

/* Round 0: short keys; 1: some are long; later: one is damaged, at some place in its page. */
LOOP_TEST(a_count_that_leaps_over_pages_is_exact, 0, 50)
{
    static char keys[MANY][1024];
    static struct state_change changes[MANY];
    int runs;
    for (int i = 0; i < MANY; i++) {
        snprintf(keys[i], sizeof keys[i], "key-%04d-%0*d", i, _i == 1 && i % 170 == 99 ? 900 : 20,
                 0);
        changes[i] =
            set_text(TABLE_KEYS, keys[i], "a value of some length, so that a page has forty");
    }
    harness_init(&h, KIND_LMDB);
    flush(&h, changes, MANY);
    if (_i > 1) {
        harness_close(&h);
        flip_in_file("state/data.mdb", slice_text(keys[200 + _i]), 8 * 5 + 1 + (size_t)_i % 2);
        harness_open(&h);
    }
    for (int i = 0; i < MANY; i++) {
        int n = count_in_runs(slice_text(keys[i]), i % 3 == 0 ? 50 : MANY, &runs);
        ck_assert_msg(n == i || (n == -1 && _i > 1), "%d keys below number %d", n, i);
    }
    ck_assert(_i > 0 || runs < 10);
    harness_fini(&h);
}

static void make_hole(MDB_txn *txn, MDB_dbi dbi)
{
    unsigned char buf[LOG_KEY_SIZE];
    MDB_val key = val_of(log_key(3, LOG_PART_LAST, buf));
    ck_assert_int_eq(mdb_del(txn, dbi, &key, NULL), 0);
}

static size_t flipped_bit;

static void flip_in_row(MDB_txn *txn, MDB_dbi dbi)
{
    unsigned char copy[1024], buf[LOG_KEY_SIZE];
    MDB_val key = val_of(log_key(6, LOG_PART_LAST, buf)), value;
    ck_assert_int_eq(mdb_get(txn, dbi, &key, &value), 0);
    value.mv_data = memcpy(copy, value.mv_data, value.mv_size);
    copy[flipped_bit / 8] ^= (unsigned char)(1u << flipped_bit % 8);
    ck_assert_int_eq(mdb_put(txn, dbi, &key, &value, 0), 0);
}

TEST(a_flipped_bit_in_the_count_or_a_size_of_a_row_is_corruption)
{
    enum { COUNT_AT = 4, FIRST_RECORD_AT = 12 };
    harness_init(&h, KIND_LMDB);
    for (raft_index row = 0; row < 3; row++)
        submit(&h, job_entries(row + 1, 3 * row + 1, 3, 1, 100));
    wait_log(&h, 3);
    for (flipped_bit = 8 * COUNT_AT; flipped_bit < 8 * FIRST_RECORD_AT; flipped_bit++) {
        unsigned seen = 0;
        harness_close(&h);
        edit("log", "log", flip_in_row);
        harness_open(&h);
        ck_assert_int_eq(h.log->ops->read(h.log, 1, count, &seen), ERR_CORRUPT);
        ck_assert_uint_eq(seen, 3);
        ck_assert_int_eq(h.log->ops->read(h.log, 5, count, &seen), ERR_CORRUPT);
        harness_close(&h);
        edit("log", "log", flip_in_row);
    }
    harness_fini(&h);
}

TEST(compaction_removes_a_damaged_row_without_reading_it)
{
    harness_init(&h, KIND_LMDB);
    for (raft_index row = 0; row < 3; row++)
        submit(&h, job_entries(row + 1, 3 * row + 1, 3, 1, 100));
    wait_log(&h, 3);
    harness_close(&h);
    flipped_bit = 8 * 4; /* of its count */
    edit("log", "log", flip_in_row);
    harness_open(&h);
    submit(&h, job_base(4, 7, 1));
    wait_log(&h, h.n_done + 1);
    expect_log(&h, 8, "1*2");
    harness_fini(&h);
}

static void expect_open_error(enum err expected, const char *part)
{
    struct storage_options options = { 0 };
    ck_assert_int_eq(
        data_directory_open(h.dir, &h.identity, CHECK_NONE, &h.data_directory, &h.message), OK);
    ck_assert_int_eq(log_lmdb_open(h.data_directory, &options, &h.log, &h.message), expected);
    ck_assert_msg(strstr(h.message.text, part) != NULL, "\"%s\" does not say \"%s\"",
                  h.message.text, part);
    h.log = NULL;
}

TEST(a_hole_in_the_log_is_corruption)
{
    harness_init(&h, KIND_LMDB);
    for (raft_index index = 1; index <= 5; index++) /* a row for each */
        submit(&h, job_entries(index, index, 1, 1, 100));
    wait_log(&h, 5);
    harness_close(&h);
    edit("log", "log", make_hole);
    expect_open_error(ERR_CORRUPT, "has a gap");
    harness_fini(&h);
}

LOOP_TEST(a_damaged_transaction_number_does_not_drop_the_last_commit, 0, 2)
{
    enum { NUMBER_AT = 144 }; /* in a meta page */
    char path[128];
    harness_init(&h, KIND_LMDB);
    submit(&h, job_entries(1, 1, _i == 0 ? 1 : 20, 1, 1000 * 1000)); /* small, and large */
    wait_log(&h, 1);
    harness_close(&h);
    path_of("log/data.mdb", path);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    for (int i = 0; i < 2 * 64; i++) {
        uint64_t number, damaged;
        off_t at = i / 64 * getpagesize() + NUMBER_AT;
        ck_assert_int_eq(pread(fd, &number, 8, at), 8);
        damaged = number ^ (uint64_t)1 << i % 64;
        if (i % 64 == 1) /* STORAGE.md, "Undetected damage" */
            continue;
        ck_assert_int_eq(pwrite(fd, &damaged, 8, at), 8);
        ck_assert_int_eq(
            data_directory_open(h.dir, &h.identity, CHECK_NONE, &h.data_directory, &h.message),
            ERR_CORRUPT);
        h.data_directory = NULL;
        ck_assert_int_eq(pwrite(fd, &number, 8, at), 8);
    }
    close(fd);
    harness_fini(&h);
}

/* Detected at open, not by a SIGBUS at the first read past the end. */
TEST(a_truncated_file_is_corruption)
{
    static const char *const names[] = { "log/data.mdb", "state/data.mdb" };
    for (size_t i = 0; i < 2; i++) {
        char path[128];
        harness_init(&h, KIND_LMDB);
        submit(&h, job_entries(1, 1, 200, 1, 3000));
        wait_log(&h, 1);
        struct state_change change = set_text(TABLE_KEYS, "a", "1");
        flush(&h, &change, 1);
        harness_close(&h);
        path_of(names[i], path);
        ck_assert_int_eq(truncate(path, 3 * 4096), 0);
        ck_assert_int_eq(
            data_directory_open(h.dir, &h.identity, CHECK_NONE, &h.data_directory, &h.message),
            ERR_CORRUPT);
        ck_assert_msg(strstr(h.message.text, "is truncated") != NULL, "%s", h.message.text);
        h.data_directory = NULL;
        harness_fini(&h);
    }
}

/* ---- the rows of `meta` */

/* Both files have optional rows, whose absence looks harmless. */
static const char *open_with_rows(int environment)
{
    struct state_change change = set_text(TABLE_META, "divergence", "differs 7");
    struct log_job *job = job_meta("removed", "by a test");
    job_vote(job, 7, 0xa1);
    harness_init(&h, KIND_LMDB);
    submit(&h, job);
    flush(&h, &change, 1);
    wait_log(&h, 1);
    harness_close(&h);
    return environment == 0 ? "log" : "state";
}

static enum err try_opening(void)
{
    struct data_directory *dir = NULL;
    enum err err = data_directory_open(h.dir, &h.identity, CHECK_NONE, &dir, &h.message);
    data_directory_close(dir);
    return err;
}

/* In the file, the key of each row is followed by its value. */
static struct {
    off_t at;
    size_t size;
} rows[16];
static size_t n_rows;

static void locate_rows(MDB_txn *txn, MDB_dbi dbi)
{
    MDB_cursor *cursor;
    MDB_val key, value;
    MDB_stat stat;
    ck_assert_int_eq(mdb_stat(txn, dbi, &stat), 0);
    ck_assert_int_eq(mdb_cursor_open(txn, dbi, &cursor), 0);
    for (n_rows = 0; mdb_cursor_get(cursor, &key, &value, MDB_NEXT) == 0; n_rows++) {
        size_t offset = (uintptr_t)key.mv_data % stat.ms_psize,
               page; /* which begins with its number */
        memcpy(&page, (char *)key.mv_data - offset, sizeof page);
        ck_assert(n_rows < 16 && value.mv_data == (char *)key.mv_data + key.mv_size);
        rows[n_rows].at = (off_t)(page * stat.ms_psize + offset);
        rows[n_rows].size = key.mv_size + value.mv_size;
    }
    mdb_cursor_close(cursor);
}

static void add_to_byte(const char *environment, off_t at, int difference)
{
    char path[128];
    unsigned char byte;
    snprintf(path, sizeof path, "%s/%s/data.mdb", h.dir, environment);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    ck_assert_int_eq(pread(fd, &byte, 1, at), 1);
    byte = (unsigned char)(byte + difference);
    ck_assert_int_eq(pwrite(fd, &byte, 1, at), 1);
    close(fd);
}

LOOP_TEST(each_changed_byte_of_a_meta_row_is_corruption, 0, 2)
{
    const char *environment = open_with_rows(_i);
    edit(environment, "meta", locate_rows);
    ck_assert_uint_ge(n_rows, 4);
    for (size_t i = 0; i < n_rows; i++) {
        for (size_t byte = 0; byte < rows[i].size; byte++) {
            add_to_byte(environment, rows[i].at + (off_t)byte, 1);
            ck_assert_msg(try_opening() == ERR_CORRUPT, "row %zu, byte %zu: %s", i, byte,
                          h.message.text);
            add_to_byte(environment, rows[i].at + (off_t)byte, -1);
        }
    }
    ck_assert_int_eq(try_opening(), OK);
    harness_fini(&h);
}

LOOP_TEST(a_meta_row_that_its_page_has_lost_is_corruption, 0, 2)
{
    enum { END_OF_POINTERS = 12 }; /* in the header of a page; each row has one of two bytes */
    const char *environment = open_with_rows(_i);
    edit(environment, "meta", locate_rows);
    add_to_byte(environment, rows[0].at - rows[0].at % getpagesize() + END_OF_POINTERS, -2);
    ck_assert_int_eq(try_opening(), ERR_CORRUPT);
    ck_assert_msg(strstr(h.message.text, "is damaged or missing") != NULL, "%s", h.message.text);
    harness_fini(&h);
}

/* The entries have their own checksums, and may be the only copy of acknowledged writes. */
TEST(a_recovery_keeps_the_entries_of_a_log_with_a_damaged_meta_row)
{
    const struct recovery_request request = { .name = "node1", .raft_addr = "127.0.0.1:1" };
    struct state_change changes[] = { set_text(TABLE_META, "applied_index", "5"),
                                      set_text(TABLE_META, "applied_term", "2") };
    size_t row = 0;
    do {
        struct recovery found;
        struct log_job *entries = job_entries(1, 1, 9, 2, 100);
        job_vote(entries, 2, 0xa1);
        harness_init(&h, KIND_LMDB);
        submit(&h, entries);
        flush(&h, changes, 2);
        submit(&h, job_base(2, 3, 2));
        wait_log(&h, 2);
        harness_close(&h);
        edit("log", "meta", locate_rows);
        add_to_byte("log", rows[row].at + (off_t)rows[row].size - 1, 1);
        enum err err = data_directory_recover(h.dir, &request, &found, &h.message);
        ck_assert_msg(err == OK, "row %zu: %s", row, h.message.text);
        ck_assert_str_ne(found.log_fault.text, "");
        ck_assert_msg(found.last == 9, "row %zu: the entries end at %d", row, (int)found.last);
        ck_assert_int_eq(data_directory_identity(h.dir, &h.identity, &h.message), OK);
        harness_open(&h);
        expect_bounds(&h, 5, 2, 9 + 2); /* the recovery adds two entries */
        harness_fini(&h);
    } while (++row < n_rows);
}

static void copy_cluster_to_vote(MDB_txn *txn, MDB_dbi dbi)
{
    char copy[64];
    MDB_val from = val_of(slice_text("cluster")), to = val_of(slice_text("vote")), value;
    ck_assert_int_eq(mdb_get(txn, dbi, &from, &value), 0);
    value.mv_data = memcpy(copy, value.mv_data, value.mv_size);
    ck_assert_int_eq(mdb_put(txn, dbi, &to, &value, 0), 0);
}

TEST(the_value_of_another_meta_row_is_corruption)
{
    edit(open_with_rows(0), "meta", copy_cluster_to_vote);
    ck_assert_int_eq(try_opening(), ERR_CORRUPT);
    ck_assert_msg(strstr(h.message.text, "\"vote\"") != NULL, "%s", h.message.text);
    harness_fini(&h);
}
