/* page_format.h - the layout of the pages in an LMDB 0.9 file on a 64-bit machine, as LMDB's mdb.c
 * defines it.  Numbers are in the machine's byte order.
 *
 * A branch or leaf page has a header, then the 16-bit offsets of its nodes in key order, then free
 * space, and the nodes at its end.  A node is a header and a key.  In a leaf, the value follows. */
#ifndef STORAGE_LMDB_INTERNALS_PAGE_FORMAT_H
#define STORAGE_LMDB_INTERNALS_PAGE_FORMAT_H

#include <storage/lmdb_internals/lmdb_numbers.h>

#include <stddef.h>
#include <stdint.h>
#include <string.h>

enum {
    /* These are the values of `flags` in struct page. */
    PAGE_BRANCH = 1,
    PAGE_LEAF = 2,
    PAGE_OVERFLOW = 4,
    PAGE_META = 8,
    /* A flag of a B-tree node: its value is in overflow pages, and the node holds only the number
     * of the first of those pages. */
    NODE_BIG = 1,
    NODE_TREE = 2, /* The node's value is a struct tree, which describes a database. */
    PAGE_SIZE_MIN = 512,
    PAGE_SIZE_MAX = LMDB_PAGE_BYTES_MAX,
    PAGE_HEADER_SIZE = LMDB_PAGE_HEADER_BYTES,
    NODE_HEADER_SIZE = 8,
    KEY_MAX = 511,
    /* No real row is nearly this large.  The limit keeps a forged file from making us allocate
     * unlimited memory. */
    VALUE_MAX = 256 << 20,
};

/* The handles of LMDB's own two databases. */
enum {
    FREE_LIST_DBI = 0, /* Maps a transaction id to the pages that the transaction has freed. */
    NAMES_DBI = 1,     /* Maps the name of each database to its struct tree. */
};

struct page {
    uint64_t number;
    uint16_t pad, flags;
    union {
        struct {
            /* In a branch or a leaf, the page's free space lies between these two offsets. */
            uint16_t lower, upper;
        };
        uint32_t n; /* In an overflow page, the number of adjacent pages that hold the value. */
    };
    /* In a branch or leaf page, `rest` begins with an array of 16-bit offsets, one for each
     * node. */
    unsigned char rest[PAGE_SIZE_MAX - PAGE_HEADER_SIZE];
};

/* LMDB's MDB_db, which describes one B-tree.  In the tree of the free list, `pad` holds the file's
 * page size. */
struct tree {
    uint32_t pad;
    uint16_t flags, depth;
    uint64_t branches, leaves, overflows, entries, root;
};

#define META_MAGIC 0xBEEFC0DEu
enum { META_VERSION = 1 };

/* The contents of a meta page, after the page header. */
struct meta {
    uint32_t magic, version;
    uint64_t address, map_size;
    struct tree free, names;
    uint64_t last_page, transaction;
};

/* The header of an LMDB node.  In a leaf page, `low` and `high` are the two halves of the value's
 * size.  In a branch page, `low`, `high` and `flags` are the three 16-bit pieces of the child's
 * page number. */
struct page_entry {
    uint16_t low, high, flags, key_size;
};

/* Copies the header of node number `i` to *out.  Sets *content to the node's key, and *left to the
 * number of bytes from there to the end of the page.  Returns false if the node or its key does not
 * lie inside the page. */
static inline bool node_at(size_t page_size, const struct page *page, uint32_t i,
                           struct page_entry *out, const unsigned char **content, size_t *left)
{
    uint16_t at;
    memcpy(&at, page->rest + i * sizeof at, sizeof at);
    if (at < page->upper || at % 2 != 0 || at + (size_t)NODE_HEADER_SIZE > page_size)
        return false;
    memcpy(out, (const unsigned char *)page + at, sizeof *out);
    *content = (const unsigned char *)page + at + NODE_HEADER_SIZE;
    *left = page_size - at - NODE_HEADER_SIZE;
    return out->key_size <= KEY_MAX && out->key_size <= *left;
}

/* Returns true if a branch or leaf page has nodes, and its free space lies inside the page. */
static inline bool has_valid_bounds(const struct page *page, size_t page_size)
{
    bool has_nodes = page->lower > PAGE_HEADER_SIZE && page->lower % 2 == 0;
    return has_nodes && page->lower <= page->upper && page->upper <= page_size;
}

/* Returns the number of nodes in a branch or leaf page.  The caller must have validated
 * page->lower. */
static inline uint32_t node_count(const struct page *page)
{
    return (page->lower - (uint32_t)PAGE_HEADER_SIZE) / (uint32_t)sizeof(uint16_t);
}

static inline uint32_t value_size(const struct page_entry *node)
{
    return node->low | (uint32_t)node->high << 16;
}

/* A branch node stores its child's page number in the fields where a leaf node has the value's size
 * and the flags. */
static inline uint64_t child_page(const struct page_entry *node)
{
    return value_size(node) | (uint64_t)node->flags << 32;
}

/* Returns the bytes that a node takes in its page.  LMDB pads each node to an even size. */
static inline size_t node_size(const struct page *page, const struct page_entry *node)
{
    size_t size = NODE_HEADER_SIZE + (size_t)node->key_size;
    if (page->flags == PAGE_LEAF)
        size += (node->flags & NODE_BIG) != 0 ? sizeof(uint64_t) : value_size(node);
    return size + size % 2;
}

#endif
