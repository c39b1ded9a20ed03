/* cold_pages.c - predicts whether a search in LMDB would wait for the disk.
 *
 * The prediction descends the branch pages as LMDB does, but does not touch the leaf page.  Instead
 * it asks the kernel whether the leaf is in the page cache.  It does not ask the kernel about the
 * branch pages.  They are few and normally stay cached, and asking about each would double the cost
 * of a lookup. */
#include <storage/lmdb_internals/cold_pages.h>

#include <storage/lmdb_internals/page_format.h>

#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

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
    uintptr_t page = (uintptr_t)address & ~(search->page_size - 1);
    bool is_cold =
        search->map != NULL && mincore((void *)page, 1, &resident) == 0 && !(resident & 1);
    return is_cold ? page - (uintptr_t)search->map : 0;
}

/* Returns the page number of the branch's child `i`, and sets *key to the child's separator key.
 * Returns UINT64_MAX if the branch has no such child. */
static uint64_t child_at(const struct page *branch, size_t page_size, uint32_t i, struct slice *key)
{
    const unsigned char *content;
    struct page_entry node;
    size_t left;
    if (PAGE_HEADER_SIZE + 2 * i >= branch->lower ||
        !node_at(page_size, branch, i, &node, &content, &left))
        return UINT64_MAX;
    *key = slice_of(content, node.key_size);
    return child_page(&node);
}

/* Returns the index of the child that may contain `key`: the last one whose separator key is not
 * above `key`.  The first child has no separator. */
static uint32_t find_child(const struct page *branch, size_t page_size, struct slice key)
{
    uint32_t low = 0, high = node_count(branch);
    while (high - low > 1) {
        uint32_t middle = (low + high) / 2;
        struct slice first;
        if (child_at(branch, page_size, middle, &first) != UINT64_MAX &&
            slice_compare(first, key) <= 0)
            low = middle;
        else
            high = middle;
    }
    return low;
}

unsigned cold_find_leaves(const struct cold_search *search, struct slice key, uintptr_t *leaves,
                          unsigned most)
{
    const struct page *branch = NULL;
    uint64_t number = search->depth > 0 ? search->root : UINT64_MAX;
    unsigned n = 0, i = 0;
    struct slice unused;
    for (unsigned level = 1; level < search->depth && number <= search->last_page; level++) {
        branch = (const void *)(search->map + number * search->page_size);
        if (branch->flags != PAGE_BRANCH || branch->lower <= PAGE_HEADER_SIZE ||
            branch->lower > search->page_size)
            return 0;
        i = find_child(branch, search->page_size, key);
        number = child_at(branch, search->page_size, i, &unused);
    }
    while (n < most && number <= search->last_page) {
        leaves[n++] = (uintptr_t)search->map + number * search->page_size;
        if (branch == NULL)
            break;
        i++;
        number = child_at(branch, search->page_size, i, &unused);
    }
    return n;
}

uint64_t cold_page_for_key(const struct cold_search *search, struct slice key)
{
    uintptr_t leaf;
    return cold_find_leaves(search, key, &leaf, 1) > 0 ? cold_page_at(search, (void *)leaf) : 0;
}
