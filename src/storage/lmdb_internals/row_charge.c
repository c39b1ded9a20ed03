/* row_charge.c - computes the *charge* of a row: the most that the row adds to the pages in use in
 * the state's file.  The charge is the row's size, plus its share of the space that LMDB leaves
 * empty in pages, plus its share of the B-tree's branch pages.
 *
 * For example, a row of 100 bytes that is appended to its table costs about 110, because LMDB fills
 * those pages.  Inserted in the middle it costs about 220, because a split leaves pages half empty.
 *
 * The figures are for pages of 4 KiB.  They also hold for larger pages, which waste a smaller
 * share. */
#include <holdfast/row_charge.h>

#include "../lmdb/long_keys.h"
#include "../value_checksum.h"
#include "page_format.h"
#include "parts.h"

#include <holdfast/arithmetic.h>
#include <holdfast/limits.h>
#include <holdfast/storage.h>

#include <sys/param.h>

enum {
    USABLE_BYTES = PAGE_BYTES - PAGE_HEADER_SIZE,
    /* LMDB stores a row as a node: a header, a 2-byte offset in the page, and a byte of padding. */
    NODE_OVERHEAD = NODE_HEADER_SIZE + 3,
    /* Every appended row pays its share of an unused gap of this size at the end of its page. */
    SHARED_GAP_BYTES = 240,
    /* The caller counts a lease id and a link to the key's previous change in each row of
     * TABLE_REVISIONS.  The real row may lack both, and then be smaller by this much. */
    OPTIONAL_BYTES = 20,
};

/* Adds the row's share of the branch pages to `bytes`, its share of the leaf pages. */
static uint64_t with_branches(uint64_t bytes, size_t key_size)
{
    /* Each leaf page has one key in a branch page.  Branch pages are half full, and have parents of
     * their own.  Even for the longest keys, all that takes at most four times the key. */
    enum { BRANCH_FACTOR = 4 };
    uint64_t branch_bytes_per_page = BRANCH_FACTOR * (NODE_OVERHEAD + key_size);
    return bytes + howmany(bytes * branch_bytes_per_page, PAGE_BYTES);
}

/* Returns the charge of a row that is added at the end of its table, where LMDB fills each page.  A
 * full page ends with a gap that was too small for the next row.  All rows share the cost of a
 * small gap.  A row that is larger than that can cause a larger gap, and pays the difference
 * itself. */
static uint64_t appended(size_t key_size, size_t value_size)
{
    uint64_t node = NODE_OVERHEAD + key_size + value_size;
    uint64_t with_own_gap = node + excess(node, SHARED_GAP_BYTES);
    uint64_t filled_per_page = USABLE_BYTES - SHARED_GAP_BYTES;
    return with_branches(howmany(with_own_gap * PAGE_BYTES, filled_per_page), key_size);
}

/* Returns the charge of a row that is inserted between others, where it may split a page.  The row
 * pays its share of the emptier of the two pages.  That page is one row short of half full, but has
 * at least one row. */
static uint64_t inserted(size_t key_size, size_t value_size)
{
    uint32_t node = (uint32_t)(NODE_OVERHEAD + key_size + value_size);
    uint32_t half_page = USABLE_BYTES / 2;
    uint32_t filled_per_page = node < half_page / 2 ? half_page - node : node;
    return with_branches(howmany(node * PAGE_BYTES, filled_per_page), key_size);
}

/* Returns the charge of a large record of `size` bytes, which parts.c cuts into whole pages and a
 * remainder. */
static uint64_t in_parts(uint64_t size)
{
    enum {
        PAGES_DIVISOR = 64, /* The headers and keys of the whole pages add at most a 64th. */
        /* The remainder is cut into small rows, which add up to a fifth: each has a key, and they
         * may leave an eighth of their page empty. */
        REMAINDER_DIVISOR = 5,
        LAST_PART_BYTES = 32, /* The last row needs its key and header, however short it is. */
    };
    uint64_t largest_remainder = MIN(size, PAGE_SIZE_MAX);
    return size + size / PAGES_DIVISOR + largest_remainder / REMAINDER_DIVISOR + LAST_PART_BYTES;
}

uint64_t state_row_charge(enum state_table table, size_t key_size, size_t value_size)
{
    size_t stored = value_size + value_overhead(table);
    size_t record = LEAF_HEADER_SIZE + key_size + stored;
    bool is_long = key_size > KEY_SEGMENT_SIZE;
    uint64_t for_links = 0;
    if (is_long) {
        /* A long key has a link row for each segment but the last (long_keys.h).  The last row has
         * that segment as its key, and the whole key and the value as its value. */
        size_t links = (key_size - 1) / KEY_SEGMENT_SIZE;
        for_links = links * inserted(KEY_PREFIX_ID_SIZE + KEY_SEGMENT_SIZE + 1, KEY_PREFIX_ID_SIZE);
        key_size = KEY_PREFIX_ID_SIZE + key_size - links * KEY_SEGMENT_SIZE;
        stored = record;
    }
    bool is_appended = table == TABLE_REVISIONS && !is_long;
    uint64_t (*row_charge)(size_t, size_t) = is_appended ? appended : inserted;
    if (key_size + stored <= STATE_WHOLE_ROW_MAX)
        return for_links + row_charge(key_size, stored);

    uint64_t if_cut = in_parts(record) + row_charge(key_size, PARTS_ID_SIZE);
    /* A row just above the threshold may really be below it, and a whole row can cost more. */
    bool may_be_whole = key_size + stored <= STATE_WHOLE_ROW_MAX + OPTIONAL_BYTES;
    uint64_t if_whole = may_be_whole ? row_charge(key_size, STATE_WHOLE_ROW_MAX - key_size) : 0;
    return for_links + MAX(if_cut, if_whole);
}
