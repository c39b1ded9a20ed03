/* test_page_check.c - the page check accepts every file that LMDB writes, and no mutated file that
 * it accepts crashes LMDB.
 *
 * HOLDFAST_PAGES: the number of mutated files to try (300). */
#include "harness.h"
#include "tests/support/test.h"

#include <storage/lmdb_internals/page_check.h>
#include <wire/checksum.h>

#include <fcntl.h>
#include <lmdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static char path[64], file[128];
static MDB_env *env;
static MDB_txn *txn;
static MDB_dbi kv;

static void open_env(void)
{
    make_temporary(path);
    snprintf(file, sizeof file, "%s/data.mdb", path);
    ck_assert_int_eq(mdb_env_create(&env), 0);
    mdb_env_set_maxdbs(env, 8);
    mdb_env_set_mapsize(env, 256 << 20);
    ck_assert_int_eq(mdb_env_open(env, path, MDB_NOSYNC | MDB_NOTLS, 0600), 0);
}

static void begin(void)
{
    ck_assert_int_eq(mdb_txn_begin(env, NULL, 0, &txn), 0);
    ck_assert_int_eq(mdb_dbi_open(txn, "kv", MDB_CREATE, &kv), 0);
}

static void put(unsigned i, size_t size)
{
    static char value[20000];
    char name[300];
    int n = snprintf(name, sizeof name, "key/%u%*s", i * 7919 % 10007, (int)(i % 200), "");
    memset(value, (int)i, size);
    MDB_val k = { (size_t)n, name }, v = { size, value };
    ck_assert_int_eq(mdb_put(txn, kv, &k, &v, 0), 0);
}

static uint64_t rows_sum; /* over all rows that the last check visited */

static void on_database(void *arg, struct slice name)
{
    (void)arg, (void)name;
}

static void on_row(void *arg, struct slice key, struct slice value)
{
    uint64_t *sum = arg;
    *sum = checksum(checksum(*sum, key), value);
}

static enum err check_file(const char *name)
{
    int fd = open(name, O_RDONLY | O_CLOEXEC);
    ck_assert_int_ge(fd, 0);
    rows_sum = 0;
    enum err err = pages_check(fd, &(struct page_visitor){ on_database, on_row, .arg = &rows_sum });
    close(fd);
    return err;
}

static void fill(unsigned from, unsigned to)
{
    begin();
    MDB_dbi meta;
    ck_assert_int_eq(mdb_dbi_open(txn, "meta", MDB_CREATE, &meta), 0);
    for (unsigned i = from; i < to; i++)
        put(i, i % 50 == 0 ? 3000 + i * 3 % 16000 : i % 300);
    ck_assert_int_eq(mdb_txn_commit(txn), 0);
}

static void delete_some(unsigned part)
{
    MDB_cursor *cursor;
    MDB_val k, v;
    unsigned i = 0;
    begin();
    ck_assert_int_eq(mdb_cursor_open(txn, kv, &cursor), 0);
    while (mdb_cursor_get(cursor, &k, &v, MDB_NEXT) == 0)
        if (i++ % part != 0)
            ck_assert_int_eq(mdb_cursor_del(cursor, 0), 0);
    mdb_cursor_close(cursor);
    ck_assert_int_eq(mdb_txn_commit(txn), 0);
}

static void copy_to(char out[160], unsigned flags)
{
    snprintf(out, 160, "%s/copy%u", path, flags);
    unlink(out);
    int fd = open(out, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    ck_assert_int_eq(mdb_env_copyfd2(env, fd, flags), 0);
    close(fd);
}

TEST_SETTINGS(.before_all = test_keep_files_in_ram, .length_variable = "HOLDFAST_PAGES");

TEST(files_written_by_lmdb_are_accepted)
{
    char copy[160];
    open_env();
    for (unsigned round = 0; round < 30; round++) {
        fill(round * 200, round * 200 + (round % 3 == 0 ? 1 : 900));
        ck_assert_int_eq(check_file(file), OK);
        if (round % 4 == 3)
            delete_some(2 + round % 7);
        ck_assert_int_eq(check_file(file), OK);
        copy_to(copy, 0);
        ck_assert_int_eq(check_file(copy), OK);
        copy_to(copy, MDB_CP_COMPACT);
        ck_assert_int_eq(check_file(copy), OK);
    }
    mdb_env_close(env);
    remove_tree(path);
}

static uint64_t sum_by_lmdb(void)
{
    MDB_cursor *cursor;
    MDB_val k, v;
    uint64_t sum = 0;
    begin();
    ck_assert_int_eq(mdb_cursor_open(txn, kv, &cursor), 0);
    while (mdb_cursor_get(cursor, &k, &v, MDB_NEXT) == 0)
        on_row(&sum, slice_of(k.mv_data, k.mv_size), slice_of(v.mv_data, v.mv_size));
    mdb_txn_abort(txn);
    return sum;
}

/* A node's own file differs from a copy: long free lists with unused space, values that shrank in
 * place, and free pages at the end that were never written. */
TEST(a_file_in_use_is_accepted_and_read_as_lmdb_reads_it)
{
    MDB_txn *reader = NULL;
    open_env();
    srand(11);
    for (unsigned round = 0; round < 150; round++) {
        if (round % 10 == 2)
            ck_assert_int_eq(mdb_txn_begin(env, NULL, MDB_RDONLY, &reader), 0);
        if (round % 10 == 7)
            mdb_txn_abort(reader);
        begin();
        for (int n = 1 + rand() % (round % 3 == 0 ? 1500 : 30); n > 0; n--)
            put((unsigned)rand() % 1000, (size_t)(rand() % (rand() % 2 == 0 ? 20000 : 200)));
        if (rand() % 10 == 0)
            ck_assert_int_eq(mdb_drop(txn, kv, 0), 0);
        ck_assert_int_eq(mdb_txn_commit(txn), 0);
        ck_assert_msg(check_file(file) == OK, "round %u", round);
        if (rand() % 4 == 0)
            delete_some(2 + (unsigned)rand() % 50);
        ck_assert_msg(check_file(file) == OK, "round %u, after deleting", round);
        ck_assert_uint_eq(rows_sum, sum_by_lmdb());
    }
    mdb_env_close(env);
    remove_tree(path);
}

/* All that a node does with a state: reads, writes, deletes. */
static void use(const char *name)
{
    unsigned i = 0;
    ck_assert_int_eq(mdb_env_create(&env), 0);
    mdb_env_set_maxdbs(env, 8);
    mdb_env_set_mapsize(env, 64 << 20);
    ck_assert_int_eq(mdb_env_open(env, name, MDB_NOSUBDIR | MDB_NOSYNC | MDB_NOLOCK, 0600), 0);
    begin();
    MDB_cursor *cursor;
    MDB_val k, v;
    ck_assert_int_eq(mdb_cursor_open(txn, kv, &cursor), 0);
    while (mdb_cursor_get(cursor, &k, &v, MDB_NEXT) == 0)
        i += v.mv_size > 0 ? ((unsigned char *)v.mv_data)[v.mv_size - 1] : 0;
    mdb_cursor_close(cursor);
    for (; i < 500; i++)
        put(i, i * 10);
    ck_assert_int_eq(mdb_txn_commit(txn), 0);
    delete_some(3);
    delete_some(100000);
    mdb_env_close(env);
}

static unsigned char *read_file(const char *name, size_t *size)
{
    struct stat found;
    ck_assert_int_eq(stat(name, &found), 0);
    *size = (size_t)found.st_size;
    unsigned char *all = malloc(*size);
    FILE *in = fopen(name, "r");
    ck_assert_uint_eq(fread(all, 1, *size, in), *size);
    fclose(in);
    return all;
}

/* Mostly in the heads of pages and nodes, where numbers are. */
static void mutate(unsigned char *all, size_t size)
{
    size_t page = (size_t)rand() % (size / 4096) * 4096;
    size_t at = page + (size_t)rand() % (rand() % 3 == 0 ? 4096 : rand() % 2 == 0 ? 160 : 40);
    uint16_t first;
    memcpy(&first, all + page + 16, sizeof first);
    if (rand() % 3 == 0 && first < 4080)
        at = page + first + (size_t)rand() % 16;
    all[at] = (unsigned char)(rand() % 2 == 0 ? rand() : all[at] ^ 1 << rand() % 8);
}

TEST(mutated_files_that_are_accepted_do_not_crash_lmdb)
{
    const char *wanted = getenv("HOLDFAST_PAGES");
    unsigned n = wanted != NULL ? (unsigned)atoi(wanted) : 300, good = 0;
    char copy[160], changed[128];
    size_t size;
    open_env();
    fill(0, 400);
    delete_some(3);
    fill(200, 500);
    copy_to(copy, 0);
    mdb_env_close(env);
    unsigned char *all = read_file(copy, &size), *other = malloc(size);
    snprintf(changed, sizeof changed, "%s/changed", path);
    srand(7);
    for (unsigned i = 0; i < n; i++) {
        memcpy(other, all, size);
        for (int changes = 1 + rand() % 3; changes > 0; changes--)
            mutate(other, size);
        FILE *out = fopen(changed, "w");
        ck_assert_uint_eq(fwrite(other, 1, size, out), size);
        fclose(out);
        if (check_file(changed) != OK)
            continue;
        good++;
        use(changed);
    }
    ck_assert_uint_gt(good, 0);
    ck_assert_uint_lt(good, n);
    free(all);
    free(other);
    remove_tree(path);
}
