/* readahead.c - does what MDB_NORDAHEAD does, for an environment that is open already, and
 * recognizes scans as the kernel does for read().  All of it is advice, so errors do not matter. */
#include "readahead.h"
#include "page_format.h"

#include <holdfast/memory_limit.h>

#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

enum {
    REQUEST_BYTES = 128 * 1024, /* a disk's default readahead; the kernel may ignore any more */
    SCAN_PAGES_MIN = 4,
};

static uintptr_t page_start(uintptr_t address)
{
    return address & ~((uintptr_t)getpagesize() - 1);
}

/* LMDB does not expose its map's address, so derive it from a page's number.  NULL: unknown. */
static void *find_map(MDB_txn *txn, MDB_dbi dbi)
{
    MDB_cursor *cursor;
    MDB_val key;
    MDB_stat stat;
    if (mdb_stat(txn, dbi, &stat) != 0 || stat.ms_psize != (unsigned)getpagesize() ||
        mdb_cursor_open(txn, dbi, &cursor) != 0)
        return NULL;
    int code = mdb_cursor_get(cursor, &key, NULL, MDB_FIRST);
    mdb_cursor_close(cursor);
    if (code != 0)
        return NULL;
    const struct page *page = (const void *)page_start((uintptr_t)key.mv_data);
    struct page *first = (void *)((uintptr_t)page - page->number * stat.ms_psize);
    unsigned char resident; /* the number may be damaged */
    bool is_meta = mincore(first, 1, &resident) == 0 && (resident & 1) &&
                   memcmp(first->rest, &(uint32_t){ META_MAGIC }, sizeof(uint32_t)) == 0;
    return is_meta ? first : NULL;
}

void readahead_adjust(struct state_env *env, MDB_txn *txn, uint64_t used_bytes)
{
    bool exceeded = atomic_load(&env->exceeds_memory);
    bool exceeds = used_bytes > (exceeded ? memory_limit() / 5 * 2 : memory_limit() / 2);
    if (exceeds == exceeded)
        return;
    void *map = env->map = find_map(txn, env->dbis[TABLE_META]);
    if (map != NULL)
        madvise(map, lmdb_map_bytes(env->env), exceeds ? MADV_RANDOM : MADV_NORMAL);
    atomic_store(&env->exceeds_memory, exceeds);
}

/* Does not wait for the pages. */
static void request(uintptr_t from, uintptr_t to)
{
    for (uintptr_t at = page_start(from); at < to; at += REQUEST_BYTES)
        madvise((void *)at, MIN(to - at, REQUEST_BYTES), MADV_WILLNEED);
}

void readahead_row(struct readahead *scan, struct slice row)
{
    uintptr_t from = (uintptr_t)row.data, to = from + row.size;
    bool is_near = from + PAGE_BYTES >= scan->at && from <= scan->at + REQUEST_BYTES;
    if (!is_near)
        *scan = (struct readahead){ 0 };
    else if (to / PAGE_BYTES > scan->at / PAGE_BYTES && scan->pages < SCAN_PAGES_MIN)
        scan->pages++;
    scan->at = to;
    if (scan->pages == SCAN_PAGES_MIN && to + REQUEST_BYTES > scan->requested)
        to += 2 * REQUEST_BYTES;
    else if (row.size < PAGE_BYTES || to <= scan->requested)
        return;
    request(MAX(from, scan->requested), to);
    scan->requested = to;
}
