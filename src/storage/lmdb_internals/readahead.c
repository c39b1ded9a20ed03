/* readahead.c - turns off the kernel's readahead for an LMDB environment, and instead requests
 * pages shortly before they are needed.  Unlike MDB_NORDAHEAD, this works on an environment that is
 * already open.
 *
 * A table's leaf pages are scattered over the file, so prefetching the adjacent pages would not
 * help a scan.  Instead, the scan looks up its next leaves in their parent branch page, and
 * requests those.
 *
 * The calls of madvise are only hints, so their errors are ignored. */
#include <storage/lmdb_internals/readahead.h>

#include <base/os/memory_limit.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb_internals/cold_pages.h>
#include <storage/lmdb_internals/page_format.h>
#include <storage/storage.h>

#include <lmdb.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

enum {
    /* The most bytes to ask the kernel to read ahead in one request.  This equals a disk's default
     * readahead, and the kernel may ignore anything beyond it. */
    REQUEST_BYTES = 128 * 1024,
    /* A series of single-row lookups is treated as a sequential scan once it has read this many
     * pages in order. */
    SCAN_PAGES_MIN = 4,
    /* The further a cursor has scanned, the further it reads ahead.  After passing n B-tree leaf
     * pages, it prefetches up to n * LEAVES_AHEAD_PER_LEAF leaves ahead of its position. */
    LEAVES_AHEAD_PER_LEAF = 4,
    SCAN_LEAVES_MAX = 64,
};

static uintptr_t page_start(uintptr_t address)
{
    return address & ~((uintptr_t)getpagesize() - 1);
}

/* Returns the address of LMDB's memory map, or NULL if it cannot be found.  LMDB has no call for
 * that, so derive the address from a key.  The key points into a page, and the page number in that
 * page's header gives the page's offset in the map. */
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
    /* If the page number is damaged, `first` may be any address.  So use mincore to check that
     * `first` is mapped before reading the magic number there. */
    unsigned char resident;
    bool is_meta = mincore(first, 1, &resident) == 0 && (resident & 1) &&
                   memcmp(first->rest, &(uint32_t){ META_MAGIC }, sizeof(uint32_t)) == 0;
    return is_meta ? first : NULL;
}

void readahead_adjust(struct state_env *env, MDB_txn *txn, uint64_t used_bytes)
{
    bool exceeded = atomic_load(&env->exceeds_memory);
    /* Readahead is switched off when the state exceeds half of the memory limit, and on again only
     * when it shrinks to two fifths.  So a state near the threshold does not make the setting flip
     * back and forth. */
    uint64_t threshold = exceeded ? memory_limit() / 5 * 2 : memory_limit() / 2;
    bool exceeds = used_bytes > threshold;
    if (exceeds == exceeded)
        return;
    void *map = find_map(txn, env->dbis[TABLE_META]);
    env->map = map;
    if (map != NULL)
        madvise(map, lmdb_map_bytes(env->env), exceeds ? MADV_RANDOM : MADV_NORMAL);
    atomic_store(&env->exceeds_memory, exceeds);
}

/* Asks the kernel to read the map's pages between two addresses, and does not wait for them. */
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

/* Asks the kernel to prefetch the pages at the addresses leaves[from] to leaves[to - 1].  Adjacent
 * pages are combined into one request. */
static void request_leaves(const uintptr_t *leaves, unsigned from, unsigned to)
{
    for (unsigned i = from; i < to; i++) {
        uintptr_t end = leaves[i] + (uintptr_t)getpagesize();
        if (i + 1 == to || leaves[i + 1] != end) {
            request(leaves[from], end);
            from = i + 1;
        }
    }
}

void readahead_scan(struct leaf_scan *scan, const struct state_env *env, MDB_txn *txn,
                    enum state_table table, struct slice key)
{
    uintptr_t page = page_start((uintptr_t)key.data), leaves[1 + SCAN_LEAVES_MAX];
    if (page == scan->page)
        return;
    if (scan->page != 0)
        scan->passed++;
    scan->page = page;
    if (scan->ahead > 0)
        scan->ahead--;
    /* The longer the scan has run, the further we read ahead.  So a short scan causes few needless
     * disk reads. */
    unsigned wanted = MIN(LEAVES_AHEAD_PER_LEAF * scan->passed, SCAN_LEAVES_MAX);
    /* Wait until `scan->ahead` falls below half of `wanted`, so that the pages are requested in
     * batches. */
    if (scan->ahead >= wanted / 2)
        return;
    struct cold_search search = cold_search_in(env->map, txn, state_table_names[table]);
    unsigned n = cold_find_leaves(&search, key, leaves, 1 + wanted);
    request_leaves(leaves, 1 + scan->ahead, n);
    scan->ahead = n > 0 ? n - 1 : 0; /* leaves[0] is the leaf that the cursor is on. */
}

void readahead_changes(const struct state_env *env, MDB_txn *txn,
                       const struct state_change *changes, size_t n)
{
    struct cold_search search;
    uintptr_t leaf, last = 0;
    for (size_t i = 0; i < n; i++) {
        if (i == 0 || changes[i].table != changes[i - 1].table)
            search = cold_search_in(env->map, txn, state_table_names[changes[i].table]);
        if (cold_find_leaves(&search, changes[i].key, &leaf, 1) > 0 && leaf != last) {
            request(leaf, leaf + 1);
            last = leaf;
        }
    }
}
