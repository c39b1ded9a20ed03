/* checked_cursor.c - checks the pages on a cursor's path, which it reads from LMDB's private
 * MDB_cursor.
 *
 * LMDB leaves no gaps between the nodes of a page.  So the sizes of the nodes that the header
 * counts must add up to the space that the header says is in use.
 *
 * A count that is too low hides the last nodes of a page.  The cursor checks each leaf that it
 * enters, but a branch only when the path leads through the branch's last child.  That keeps the
 * average cost at one page for each leaf. */
#include <storage/lmdb_internals/checked_cursor.h>

#include <base/panic.h>
#include <storage/lmdb_internals/page_format.h>

#include <string.h>
#include <sys/param.h>

enum {
    PATH_PAGES_MAX = 32,
    CURSOR_HAS_PATH = 1,
    PAGE_DIRTY = 0x10, /* The page is a write transaction's own copy. */
};

/* The layout of MDB_cursor in LMDB's mdb.c. */
struct cursor_path {
    void *unused_cursors[3];
    MDB_txn *txn;
    MDB_dbi dbi;
    void *unused_database[3];
    uint16_t depth, top;
    unsigned flags;
    const struct page *pages[PATH_PAGES_MAX];
    uint16_t nodes[PATH_PAGES_MAX];
};

/* Returns NULL if the cursor is on no page, as in an empty database. */
static const struct cursor_path *path_of(MDB_cursor *lmdb)
{
    const struct cursor_path *path = (const void *)lmdb;
    return (path->flags & CURSOR_HAS_PATH) != 0 && path->depth > 0 ? path : NULL;
}

static size_t page_size_of(MDB_cursor *lmdb)
{
    MDB_stat stat;
    mdb_env_stat(mdb_txn_env(mdb_cursor_txn(lmdb)), &stat);
    return stat.ms_psize;
}

/* Returns true if the page is of the kind `flags`, and its header agrees with its nodes.  The loop
 * runs for each row of a count, so it leaves out those checks of node_at that the sum implies. */
static inline bool is_sound(const struct page *page, size_t page_size, uint16_t flags,
                            size_t *longest_key)
{
    if (page->flags != flags || !has_valid_bounds(page, page_size))
        return false;
    const unsigned char *bytes = (const void *)page;
    size_t used = 0, longest = 0;
    for (size_t i = PAGE_HEADER_SIZE; i < page->lower; i += sizeof(uint16_t)) {
        struct page_entry node;
        uint16_t at;
        memcpy(&at, bytes + i, sizeof at);
        if (at > page_size - sizeof node)
            return false;
        memcpy(&node, bytes + at, sizeof node);
        used += node_size(page, &node);
        longest = MAX(longest, node.key_size);
    }
    *longest_key = longest;
    return used == page_size - page->upper;
}

static bool is_sound_path(const struct cursor_path *path, size_t page_size, size_t *longest_key)
{
    for (unsigned level = 0; level < path->top; level++) {
        const struct page *branch = path->pages[level];
        bool is_last_child = path->nodes[level] + 1u >= node_count(branch);
        if (is_last_child && (branch->flags & PAGE_DIRTY) == 0 &&
            !is_sound(branch, page_size, PAGE_BRANCH, longest_key))
            return false;
    }
    return is_sound(path->pages[path->top], page_size, PAGE_LEAF, longest_key);
}

int checked_cursor_open(struct checked_cursor *cursor, MDB_txn *txn, MDB_dbi dbi)
{
    *cursor = (struct checked_cursor){ 0 };
    int code = mdb_cursor_open(txn, dbi, &cursor->lmdb);
    if (code != 0)
        return code;
    const struct cursor_path *path = (const void *)cursor->lmdb;
    if (path->txn != txn || path->dbi != dbi || path->top != 0)
        panic(EXIT_STATUS_IO, "this build of %s is not supported; install a release of LMDB 0.9",
              mdb_version(NULL, NULL, NULL));
    cursor->page_size = page_size_of(cursor->lmdb);
    return 0;
}

static int get(struct checked_cursor *cursor, MDB_val *key, MDB_val *value, MDB_cursor_op op)
{
    int code = mdb_cursor_get(cursor->lmdb, key, value, op);
    const struct cursor_path *path = path_of(cursor->lmdb);
    if ((code != 0 && code != MDB_NOTFOUND) || path == NULL ||
        path->pages[path->top] == cursor->leaf)
        return code;
    bool is_good = is_sound_path(path, cursor->page_size, &cursor->longest_key);
    cursor->leaf = is_good ? path->pages[path->top] : NULL;
    return is_good ? code : MDB_CORRUPTED;
}

int checked_cursor_get(struct checked_cursor *cursor, MDB_val *key, MDB_val *value,
                       MDB_cursor_op op)
{
    MDB_val wanted = *key;
    int code = get(cursor, key, value, op);
    if (op != MDB_SET_RANGE || code != 0)
        return code;
    const struct cursor_path *path = path_of(cursor->lmdb);
    if (path->nodes[path->top] > 0)
        return 0;
    /* The search may have passed the end of the previous leaf.  MDB_SET stops in that leaf. */
    code = get(cursor, &wanted, NULL, MDB_SET);
    return code == MDB_NOTFOUND ? get(cursor, &wanted, value, MDB_SET_RANGE) : code;
}

uint32_t checked_cursor_count_rest(const struct checked_cursor *cursor, size_t key_max,
                                   struct slice *last)
{
    const struct cursor_path *path = path_of(cursor->lmdb);
    const struct page *leaf = cursor->leaf;
    const unsigned char *content;
    struct page_entry node;
    size_t left;
    uint32_t last_node = node_count(leaf) - 1;
    if (cursor->longest_key > key_max ||
        !node_at(cursor->page_size, leaf, last_node, &node, &content, &left))
        return 0;
    *last = slice_of(content, node.key_size);
    return last_node - path->nodes[path->top];
}

int checked_cursor_prepare_change(MDB_cursor *lmdb, MDB_val key)
{
    size_t unused;
    int code = mdb_cursor_get(lmdb, &key, NULL, MDB_SET);
    if (code != 0 && code != MDB_NOTFOUND)
        return code;
    const struct cursor_path *path = path_of(lmdb);
    /* A dirty leaf was checked before the transaction's first change of it. */
    if (path == NULL || (path->pages[path->top]->flags & PAGE_DIRTY) != 0)
        return 0;
    return is_sound_path(path, page_size_of(lmdb), &unused) ? 0 : MDB_CORRUPTED;
}
