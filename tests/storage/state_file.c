/* state_file.c - LMDB gives a new file the system's page size, but accepts any in an existing file.
 * So this writes the two meta pages of an empty one, and copies a new state into it. */
#include "state_file.h"

#include <storage/lmdb/lmdb_txn.h>
#include <storage/lmdb/state/state_env.h>
#include <storage/lmdb/state/state_lmdb.h>
#include <storage/lmdb_internals/page_format.h>
#include <storage/lmdb_internals/reader_table.h>

#include <stdio.h>

/* Valid until the store is closed or replaced. */
static struct state_env *env_of(struct harness *h)
{
    struct state_env *env = state_lmdb_env(h->state);
    state_env_unref(env);
    return env;
}

MDB_txn *state_file_pin(struct harness *h)
{
    MDB_txn *txn;
    ck_assert_int_eq(mdb_txn_begin(env_of(h)->env, NULL, MDB_RDONLY, &txn), 0);
    return txn;
}

void state_file_unpin(MDB_txn *pin)
{
    mdb_txn_abort(pin);
}

static void write_empty_file(const char *path, uint32_t page_bytes)
{
    const struct meta meta = {
        .magic = 0xBEEFC0DE,
        .version = 1,
        .map_size = 1 << 20,
        .last_page = 1,
        .free = { .pad = page_bytes, .flags = MDB_INTEGERKEY, .root = UINT64_MAX },
        .names = { .root = UINT64_MAX },
    };
    struct page page = { .flags = PAGE_META };
    FILE *file = fopen(path, "w");
    ck_assert_ptr_nonnull(file);
    memcpy(page.rest, &meta, sizeof meta);
    for (; page.number < 2; page.number++)
        ck_assert_uint_eq(fwrite(&page, page_bytes, 1, file), 1);
    ck_assert_int_eq(fclose(file), 0);
}

static void copy_rows(struct harness *h, const char *path)
{
    MDB_env *env;
    MDB_txn *from = state_file_pin(h), *to;
    ck_assert_int_eq(lmdb_try_open(path, MDB_NOSUBDIR | MDB_NOLOCK, 0, &env), 0);
    ck_assert_int_eq(mdb_txn_begin(env, NULL, 0, &to), 0);
    for (unsigned i = 0; i < STATE_DATABASES; i++) {
        MDB_cursor *cursor;
        MDB_val key, value;
        MDB_dbi dbi;
        ck_assert_int_eq(mdb_dbi_open(to, state_table_names[i], MDB_CREATE, &dbi), 0);
        ck_assert_int_eq(mdb_cursor_open(from, env_of(h)->dbis[i], &cursor), 0);
        while (mdb_cursor_get(cursor, &key, &value, MDB_NEXT) == 0)
            ck_assert_int_eq(mdb_put(to, dbi, &key, &value, 0), 0);
        mdb_cursor_close(cursor);
    }
    ck_assert_int_eq(mdb_txn_commit(to), 0);
    state_file_unpin(from);
    lmdb_env_close(env);
}

static uint64_t page_bytes_of(struct harness *h)
{
    MDB_stat stat;
    ck_assert_int_eq(mdb_env_stat(env_of(h)->env, &stat), 0);
    return stat.ms_psize;
}

void state_file_init(struct harness *h, uint32_t page_bytes)
{
    char copy[128], file[128];
    harness_init(h, KIND_LMDB);
    snprintf(copy, sizeof copy, "%s/copy.mdb", h->dir);
    snprintf(file, sizeof file, "%s/state/data.mdb", h->dir);
    write_empty_file(copy, page_bytes);
    copy_rows(h, copy);
    harness_close(h);
    ck_assert_int_eq(rename(copy, file), 0);
    harness_open(h);
    ck_assert_uint_eq(page_bytes_of(h), page_bytes);
}

uint64_t state_file_bytes(struct harness *h)
{
    MDB_envinfo info;
    ck_assert_int_eq(mdb_env_info(env_of(h)->env, &info), 0);
    return (info.me_last_pgno + 1) * page_bytes_of(h);
}

uint64_t state_file_used_bytes(struct harness *h)
{
    struct state_stats stats;
    h->state->ops->stats(h->state, &stats);
    return stats.used_bytes;
}

void state_file_settle(struct harness *h)
{
    struct state_change changes[] = { set_text(TABLE_META, "settle", ""),
                                      unset_text(TABLE_META, "settle") };
    for (int i = 0; i < 2; i++)
        flush(h, &changes[i], 1);
}
