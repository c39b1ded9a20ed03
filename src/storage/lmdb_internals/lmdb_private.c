/* lmdb_private.c - reads and changes private fields of LMDB's structures in memory.
 *
 * The structs below repeat the first fields of MDB_txn and MDB_env in LMDB's mdb.c.  We need those
 * fields to keep a commit from writing beyond the disk blocks that we have preallocated.  LMDB's
 * only public way to limit a file's size is mdb_env_set_mapsize, which would move the memory map
 * while other threads read it. */
#include <storage/lmdb_internals/lmdb_private.h>

#include <base/panic.h>

#include <errno.h>

struct page_list {
    size_t count;
    size_t pages[];
};

struct txn_head {
    MDB_txn *parent, *child;
    size_t next_page, id;
    MDB_env *env;
    struct page_list *freed;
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
    bool txn_matches = txn_head->next_page == info.me_last_pgno + 1 &&
                       txn_head->id == mdb_txn_id(txn) && txn_head->env == env;
    bool env_matches = env_head->map_bytes == info.me_mapsize &&
                       env_head->max_pages == info.me_mapsize / stat.ms_psize;
    if (!txn_matches || !env_matches || txn_head->freed->count != 0)
        panic(EXIT_STATUS_IO, "this build of %s is not supported; install a release of LMDB 0.9",
              mdb_version(NULL, NULL, NULL));
}

size_t lmdb_private_end_page(MDB_txn *txn)
{
    return ((struct txn_head *)txn)->next_page;
}

size_t lmdb_private_count_freed(MDB_txn *txn)
{
    return ((struct txn_head *)txn)->freed->count;
}

size_t lmdb_private_take_freed(MDB_txn *txn)
{
    struct page_list *freed = ((struct txn_head *)txn)->freed;
    freed->count--;
    return freed->pages[freed->count];
}

void lmdb_private_add_freed(MDB_txn *txn, size_t page)
{
    struct page_list *freed = ((struct txn_head *)txn)->freed;
    freed->pages[freed->count] = page;
    freed->count++;
}

size_t lmdb_private_limit_pages(MDB_env *env, size_t pages)
{
    struct env_head *head = (struct env_head *)env;
    size_t previous = head->max_pages;
    head->max_pages = pages;
    return previous;
}

int lmdb_private_correct_error(int code)
{
    return code == EIO && errno != EIO ? ENOSPC : code;
}
