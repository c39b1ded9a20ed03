/* cold_pages.h - finds the pages that a search will need, without reading them.
 *
 * cold_page_* return offsets in the data file.  0 means that no wait is known: the pages are in
 * memory, or damaged, or of another size than the system's. */
#ifndef STORAGE_LMDB_INTERNALS_COLD_PAGES_H
#define STORAGE_LMDB_INTERNALS_COLD_PAGES_H

#include <holdfast/blob.h>

#include <lmdb.h>

struct cold_search {
    const unsigned char *map; /* NULL: not known */
    size_t page_size, last_page;
    uint64_t root;
    unsigned depth; /* 0: empty, or not known */
};

/* `map`: as in struct state_env.  The result must not outlive `txn`, and does not see its changes.
 */
struct cold_search cold_search_in(const void *map, MDB_txn *txn, const char *database);
/* The addresses of the leaf for `key`, and of the next ones under the same branch.  Returns how
 * many it has found. */
unsigned cold_find_leaves(const struct cold_search *search, struct slice key, uintptr_t *leaves,
                          unsigned most);
/* The leaf for `key`, if it is not in memory. */
uint64_t cold_page_for_key(const struct cold_search *search, struct slice key);
/* The page with this address in the map, if it is not in memory. */
uint64_t cold_page_at(const struct cold_search *search, const void *address);

#endif
