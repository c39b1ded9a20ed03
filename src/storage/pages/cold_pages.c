/* cold_pages.c - descends a tree as LMDB does, but asks the kernel before it touches the leaf.
 * Branches are few and stay in memory, and asking for each would double the cost of a get. */
#include "cold_pages.h"
#include "page_format.h"

#include <sys/mman.h>
#include <unistd.h>

enum { NAMES_DBI = 1 }; /* maps the name of a database to its struct tree */

struct cold_search cold_search_in(const void *map, MDB_txn *txn, const char *database)
{
    MDB_val name = { strlen(database), (void *)(uintptr_t)database }, value;
    MDB_envinfo info;
    struct tree tree;
    if (map == NULL || mdb_get(txn, NAMES_DBI, &name, &value) != 0 ||
        value.mv_size != sizeof tree || mdb_env_info(mdb_txn_env(txn), &info) != 0)
        return (struct cold_search){ 0 };
    memcpy(&tree, value.mv_data, sizeof tree);
    return (struct cold_search){ map, (size_t)getpagesize(), info.me_last_pgno, tree.root,
                                 tree.depth };
}

uint64_t cold_page_at(const struct cold_search *search, const void *address)
{
    unsigned char resident;
    uintptr_t page = (uintptr_t)address & -search->page_size;
    bool is_cold =
        search->map != NULL && mincore((void *)page, 1, &resident) == 0 && !(resident & 1);
    return is_cold ? page - (uintptr_t)search->map : 0;
}

/* The child of the last node whose key is at most `key`; the first node has no key.  UINT64_MAX:
 * the page is no branch. */
static uint64_t find_child(const struct page *page, size_t page_size, struct slice key)
{
    const unsigned char *content;
    struct node node;
    size_t left;
    if (page->flags != PAGE_BRANCH || page->lower <= PAGE_HEADER_SIZE || page->lower > page_size)
        return UINT64_MAX;
    uint32_t low = 0, high = (page->lower - (uint32_t)PAGE_HEADER_SIZE) / 2;
    while (high - low > 1) {
        uint32_t middle = (low + high) / 2;
        if (!node_at(page_size, page, middle, &node, &content, &left))
            return UINT64_MAX;
        if (slice_compare(slice_of(content, node.key_size), key) <= 0)
            low = middle;
        else
            high = middle;
    }
    if (!node_at(page_size, page, low, &node, &content, &left))
        return UINT64_MAX;
    return value_size(&node) | (uint64_t)node.flags << 32; /* a branch uses these for the number */
}

uint64_t cold_page_for_key(const struct cold_search *search, struct slice key)
{
    uint64_t number = search->root;
    for (unsigned level = 1; level <= search->depth && number <= search->last_page; level++) {
        const struct page *page = (const void *)(search->map + number * search->page_size);
        if (level == search->depth)
            return cold_page_at(search, page);
        number = find_child(page, search->page_size, key);
    }
    return 0;
}
