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
    /* The bytes that LMDB adds to each row (a "node" in its terms): the node's header, a 2-byte
     * offset in the page, and a byte of padding. */
    NODE_OVERHEAD = NODE_HEADER_SIZE + 3,
    /* When rows are appended to a table, LMDB leaves an unused gap at the end of each page.  The
     * estimate of a row's disk usage includes a share of that gap, which is assumed to have this
     * size. */
    SHARED_GAP_BYTES = 240,
    /* A row of TABLE_REVISIONS has two optional fields: a lease id, and a link to the key's
     * previous change.  Together they take this many bytes.  Callers always include both in the row
     * size that they pass, so that size may be too high by this much. */
    OPTIONAL_BYTES = 20,
};

/* Given `bytes`, the space that a row takes in leaf pages, returns that space plus the row's share
 * of the branch pages. */
static uint64_t with_branches(uint64_t bytes, size_t key_size)
{
    /* Each leaf page needs one key in a branch page.  Branch pages may be only half full, and they
     * need parent pages of their own.  All levels together take at most BRANCH_FACTOR times the
     * size of a key for each leaf page, even with the longest keys. */
    enum { BRANCH_FACTOR = 4 };
    uint64_t branch_bytes_per_page = BRANCH_FACTOR * (NODE_OVERHEAD + key_size);
    return bytes + howmany(bytes * branch_bytes_per_page, PAGE_BYTES);
}

/* Returns the worst-case disk usage (the "charge") of a row that is appended at the end of its
 * table.
 *
 * When rows are appended, LMDB fills a page until the next row does not fit, which leaves a gap at
 * the end of the page.  The calculation assumes a gap of SHARED_GAP_BYTES in each page, and spreads
 * its cost over the page's rows.  A row that is larger than SHARED_GAP_BYTES can cause a larger
 * gap, so that row is also charged the bytes by which it is larger. */
static uint64_t appended(size_t key_size, size_t value_size)
{
    uint64_t node = NODE_OVERHEAD + key_size + value_size;
    uint64_t with_own_gap = node + excess(node, SHARED_GAP_BYTES);
    uint64_t filled_per_page = USABLE_BYTES - SHARED_GAP_BYTES;
    return with_branches(howmany(with_own_gap * PAGE_BYTES, filled_per_page), key_size);
}

/* Returns the charge (the most bytes that the file can grow by) for a row that is inserted between
 * other rows.
 *
 * Insertions split pages, so assume that the row ends up in the emptiest page that a split can
 * leave.  That page is one row short of half full, but has at least one row.  The page's size is
 * divided among its rows. */
static uint64_t inserted(size_t key_size, size_t value_size)
{
    uint32_t node = (uint32_t)(NODE_OVERHEAD + key_size + value_size);
    uint32_t half_page = USABLE_BYTES / 2;
    uint32_t filled_per_page = node < half_page / 2 ? half_page - node : node;
    return with_branches(howmany(node * PAGE_BYTES, filled_per_page), key_size);
}

/* Returns the most space that a large record of `size` bytes can take in the file.  parts.c splits
 * such a record into whole pages and a remainder. */
static uint64_t in_parts(uint64_t size)
{
    enum {
        PAGES_DIVISOR = 64, /* Page headers and keys add at most 1/64 to the record's size. */
        /* The remainder (the part of the record that does not fill whole pages) is stored in small
         * rows.  These take at most 1/5 more space than the remainder itself, because each row has
         * a key, and 1/8 of each page may stay empty. */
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
        /* A long key is split into segments, with one row each (long_keys.h).  Every row but the
         * last is a link to the next segment.  The last row's key is the last segment, and its
         * value holds both the whole key and the real value. */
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
    /* The size that the caller has passed may be up to OPTIONAL_BYTES too high, because it includes
     * fields that the row may lack.  So a row that seems just larger than STATE_WHOLE_ROW_MAX may
     * in fact be stored whole instead of in parts.  That can take more space, so use the higher of
     * the two estimates. */
    bool may_be_whole = key_size + stored <= STATE_WHOLE_ROW_MAX + OPTIONAL_BYTES;
    uint64_t if_whole = may_be_whole ? row_charge(key_size, STATE_WHOLE_ROW_MAX - key_size) : 0;
    return for_links + MAX(if_cut, if_whole);
}
