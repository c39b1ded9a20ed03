/* lmdb_private.c - the only code that knows LMDB's structures in memory (mdb.c).
 *
 * The public way to limit a file is mdb_env_set_mapsize, which moves the map under the readers. */
#include "lmdb_private.h"

#include <holdfast/panic.h>

struct txn_head {
    MDB_txn *parent, *child;
    size_t next_page, id;
    MDB_env *env;
    size_t *freed_pages;
};

struct env_head {
    int unused_numbers[11];
    void *unused_pointers[8];
    size_t map_bytes, unused_size, max_pages;
};

void lmdb_private_check(MDB_txn *txn)
{
    MDB_env *env = mdb_txn_env(txn);
    const struct txn_head *txn_head = (const void *)txn;
    const struct env_head *env_head = (const void *)env;
    MDB_envinfo info;
    MDB_stat stat;
    mdb_env_info(env, &info);
    mdb_env_stat(env, &stat);
    if (txn_head->next_page != info.me_last_pgno + 1 || txn_head->id != mdb_txn_id(txn) ||
        txn_head->env != env || env_head->map_bytes != info.me_mapsize ||
        env_head->max_pages != info.me_mapsize / stat.ms_psize || txn_head->freed_pages[0] != 0)
        panic(EXIT_STATUS_IO, "this build of %s is not supported; install a release of LMDB 0.9",
              mdb_version(NULL, NULL, NULL));
}

size_t lmdb_private_end_page(MDB_txn *txn)
{
    return ((struct txn_head *)txn)->next_page;
}

size_t *lmdb_private_freed_pages(MDB_txn *txn)
{
    return ((struct txn_head *)txn)->freed_pages;
}

size_t lmdb_private_limit_pages(MDB_env *env, size_t pages)
{
    struct env_head *head = (struct env_head *)env;
    size_t previous = head->max_pages;
    head->max_pages = pages;
    return previous;
}
