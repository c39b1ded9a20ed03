/* page_format.h - the pages of an LMDB 0.9 file on 64 bits (mdb.c).  Numbers are as in memory. */
#ifndef STORAGE_LMDB_INTERNALS_PAGE_FORMAT_H
#define STORAGE_LMDB_INTERNALS_PAGE_FORMAT_H

#include "lmdb_numbers.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

enum {
    PAGE_BRANCH = 1,
    PAGE_LEAF = 2,
    PAGE_OVERFLOW = 4,
    PAGE_META = 8, /* flags of a page */
    NODE_BIG = 1,
    NODE_TREE = 2, /* flags of a node: its value is in pages of its own; is a tree */
    PAGE_SIZE_MIN = 512,
    PAGE_SIZE_MAX = 32 * 1024,
    PAGE_HEADER_SIZE = LMDB_PAGE_HEADER_BYTES,
    NODE_HEADER_SIZE = 8,
    KEY_MAX = 511,
    VALUE_MAX = 256 << 20, /* far above any row; bounds what a forged file can make us allocate */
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
            uint16_t lower, upper;
        }; /* bounds of the page's free space */
        uint32_t n; /* of an overflow: the number of pages */
    };
    unsigned char rest[PAGE_SIZE_MAX - PAGE_HEADER_SIZE]; /* starts with uint16_t node offsets */
};

struct tree {
    uint32_t pad;
    uint16_t flags, depth;
    uint64_t branches, leaves, overflows, entries, root;
};

#define META_MAGIC 0xBEEFC0DEu
enum { META_VERSION = 1 };

struct meta {
    uint32_t magic, version;
    uint64_t address, map_size;
    struct tree free, names;
    uint64_t last_page, transaction;
};

struct node {
    uint16_t low, high, flags, key_size;
};

/* False: node `i`, or its key, is not inside the page.  `left`: the bytes from `content` on. */
static inline bool node_at(size_t page_size, const struct page *page, uint32_t i, struct node *out,
                           const unsigned char **content, size_t *left)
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

static inline uint32_t value_size(const struct node *node)
{
    return node->low | (uint32_t)node->high << 16;
}

static inline size_t node_size(const struct page *page, const struct node *node)
{
    size_t size = NODE_HEADER_SIZE + (size_t)node->key_size;
    if (page->flags == PAGE_LEAF)
        size += (node->flags & NODE_BIG) != 0 ? sizeof(uint64_t) : value_size(node);
    return size + size % 2;
}

#endif
