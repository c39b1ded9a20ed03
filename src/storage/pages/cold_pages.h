/* cold_pages.h - tells which page a search would have to wait for, without waiting.
 *
 * The results are offsets in the data file.  0 means that no wait is known: the pages are in
 * memory, or damaged, or of another size than the system's. */
#ifndef STORAGE_PAGES_COLD_PAGES_H
#define STORAGE_PAGES_COLD_PAGES_H

#include <holdfast/blob.h>

#include <lmdb.h>

struct cold_search {
    const unsigned char *map; /* NULL: not known */
    size_t page_size, last_page;
    uint64_t root;
    unsigned depth; /* 0: empty, or not known */
};

/* `map`: as in struct state_env.  `txn` only reads, and outlives the result. */
struct cold_search cold_search_in(const void *map, MDB_txn *txn, const char *database);
/* The leaf for `key`, if it is not in memory. */
uint64_t cold_page_for_key(const struct cold_search *search, struct slice key);
/* The page with this address in the map, if it is not in memory. */
uint64_t cold_page_at(const struct cold_search *search, const void *address);

#endif
