/* cold_pages.h - finds which leaf page an LMDB lookup will read, and whether that page is cold,
 * without touching the page.
 *
 * The results are only hints.  If the tree is damaged, or the file's page size is not the system's,
 * these functions report no cold page. */
#ifndef STORAGE_LMDB_INTERNALS_COLD_PAGES_H
#define STORAGE_LMDB_INTERNALS_COLD_PAGES_H

#include <base/slice.h>

#include <lmdb.h>

/* The information needed to search one database's B-tree, as one transaction sees that tree. */
struct cold_search {
    const unsigned char *map; /* The address of LMDB's map, or NULL if it is not known. */
    size_t page_size, last_page;
    uint64_t root;
    /* The number of levels in the tree.  It is 0 if the tree is empty or was not found. */
    unsigned depth;
};

/* Prepares a search for leaf pages of `database`, for use with the functions below.  `map` is the
 * address of LMDB's map; if it is NULL, the search finds no pages.  The result must not outlive
 * `txn`, and does not reflect changes that `txn` has made. */
struct cold_search cold_search_in(const void *map, MDB_txn *txn, const char *database);
/* Finds the leaf page where `key` belongs, and the following leaves under the same branch page.
 * Stores their addresses in `leaves`, which has space for `most` elements.  Returns how many
 * addresses it has stored. */
unsigned cold_find_leaves(const struct cold_search *search, struct slice key, uintptr_t *leaves,
                          unsigned most);
/* Returns the file offset of the leaf page where `key` belongs, if that page is not in the page
 * cache.  Otherwise returns 0. */
uint64_t cold_page_for_key(const struct cold_search *search, struct slice key);
/* Returns the file offset of the page that contains `address` in LMDB's map, if that page is not in
 * the page cache.  Otherwise returns 0. */
uint64_t cold_page_at(const struct cold_search *search, const void *address);

#endif
