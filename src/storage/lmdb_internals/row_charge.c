/* row_charge.c - estimates the worst-case disk usage of a row, in bytes.  This is called the row's
 * *charge*.  It is the row's size, plus its share of the empty space in LMDB's pages, plus its
 * share of the B-tree's branch pages.
 *
 * For example, a row of 100 bytes that is appended to its table costs about 110, because appending
 * leaves full pages behind.  Inserted in the middle it costs about 220, because a split leaves
 * pages half empty.
 *
 * The figures are for pages of 4 KiB.  They also hold for larger pages, which waste a smaller
 * share. */
#include <base/arithmetic.h>
#include <base/limits.h>
#include <storage/lmdb/state/long_keys.h>
#include <storage/lmdb_internals/page_format.h>
#include <storage/lmdb_internals/parts.h>
#include <storage/row_charge.h>
#include <storage/state_store.h>
#include <storage/storage.h>
#include <storage/value_checksum.h>

#include <sys/param.h>

enum {
    USABLE_BYTES = PAGE_BYTES - PAGE_HEADER_SIZE,
    /* The bytes that LMDB adds to each row (a "node" in its terms): the node's header, a 2-byte
     * offset in the page, and a byte of padding. */
    NODE_OVERHEAD = NODE_HEADER_SIZE + 3,
    /* The space that we assume to be unused at the end of each page, because the next appended row
     * did not fit. */
    ASSUMED_GAP_BYTES = 240,
    /* The size of the two optional fields of a row in TABLE_REVISIONS: a lease id, and a link to
     * the key's previous change.  The size passed to state_row_charge may include both even if the
     * row has neither, so the real row may be smaller by this many bytes. */
    OPTIONAL_FIELDS_BYTES = 20,
};

/* Returns `bytes`, the space that a row takes in leaf pages, plus the row's share of the B-tree's
 * branch pages. */
static uint64_t with_branches(uint64_t bytes, size_t key_size)
{
    /* Each leaf page needs one entry, with a key, in a branch page.  But branch pages may be only
     * half full, and they need parent pages of their own.  BRANCH_FACTOR allows for both, even with
     * the longest keys. */
    enum { BRANCH_FACTOR = 4 };
    uint64_t branch_bytes_per_page = BRANCH_FACTOR * (NODE_OVERHEAD + key_size);
    return bytes + howmany(bytes * branch_bytes_per_page, PAGE_BYTES);
}

/* Returns the disk space to charge for a row that is appended at the end of its table.  LMDB starts
 * a new page whenever a row does not fit, so each page may end with unused space.  The result
 * includes the row's share of that space, in the worst case. */
static uint64_t append_charge(size_t key_size, size_t value_size)
{
    uint64_t node = NODE_OVERHEAD + key_size + value_size;
    /* A row that does not fit into a page leaves a gap of up to `node` bytes at the end of that
     * page.  `filled_per_page` below assumes a gap of only ASSUMED_GAP_BYTES.  So if `node` exceeds
     * ASSUMED_GAP_BYTES, add the excess. */
    uint64_t with_own_gap = node + saturating_sub(node, ASSUMED_GAP_BYTES);
    uint64_t filled_per_page = USABLE_BYTES - ASSUMED_GAP_BYTES;
    /* Only `filled_per_page` bytes of each page hold rows, so scale the size up by PAGE_BYTES /
     * filled_per_page. */
    return with_branches(howmany(with_own_gap * PAGE_BYTES, filled_per_page), key_size);
}

/* Returns the worst-case disk usage of a row that is inserted between other rows.  Page splits
 * leave pages partly empty, so the result includes the row's share of that empty space. */
static uint64_t insert_charge(size_t key_size, size_t value_size)
{
    uint32_t node = (uint32_t)(NODE_OVERHEAD + key_size + value_size);
    uint32_t half_page = USABLE_BYTES / 2;
    /* A page is emptiest just after a split.  The smaller half may be one row (`node` bytes) short
     * of half a page, but has at least one row.  So this is max(half_page - node, node). */
    uint32_t filled_per_page = node < half_page / 2 ? half_page - node : node;
    return with_branches(howmany(node * PAGE_BYTES, filled_per_page), key_size);
}

/* Returns the most space that `size` bytes can take in the file when they are stored out of line.
 * parts.c cuts such data into whole pages, and stores the remainder in small rows. */
static uint64_t parts_charge(uint64_t size)
{
    enum {
        PAGES_DIVISOR = 64, /* Page headers and keys add at most 1/64 to the record's size. */
        /* The remainder is the end of the record that does not fill a whole page.  It is stored in
         * small rows, whose overhead is at most 1/5 of the remainder. */
        REMAINDER_DIVISOR = 5,
        LAST_PART_BYTES = 32, /* The last row needs its key and header, however short it is. */
    };
    /* The remainder depends on the page size, so assume the worst case. */
    uint64_t remainder = MIN(size, PAGE_SIZE_MAX);
    return size + size / PAGES_DIVISOR + remainder / REMAINDER_DIVISOR + LAST_PART_BYTES;
}

/* Returns the worst-case disk usage of one LMDB row.  `key_size` is the size of the key that LMDB
 * sees.  For a long key that is split over several rows (long_keys.h), pass the key size of the
 * last row.
 *
 * A row larger than STATE_WHOLE_ROW_MAX is stored out of line (parts.h), and only an id stays in
 * its table.  `record_size` is the size of the out-of-line data: a header, the full key, and the
 * value. */
static uint64_t lmdb_row_charge(bool is_appended, size_t key_size, size_t value_size,
                                size_t record_size)
{
    uint64_t (*row_charge)(size_t, size_t) = is_appended ? append_charge : insert_charge;
    size_t row_size = key_size + value_size;
    if (row_size <= STATE_WHOLE_ROW_MAX)
        return row_charge(key_size, value_size);

    uint64_t if_in_parts = parts_charge(record_size) + row_charge(key_size, PARTS_ID_SIZE);
    /* `row_size` may count optional fields that the real row lacks.  So if `row_size` is just above
     * STATE_WHOLE_ROW_MAX, the real row may still be small enough to be stored whole, and not in
     * parts.  Return the disk usage of whichever form takes more. */
    bool may_be_whole = row_size <= STATE_WHOLE_ROW_MAX + OPTIONAL_FIELDS_BYTES;
    uint64_t if_whole = may_be_whole ? row_charge(key_size, STATE_WHOLE_ROW_MAX - key_size) : 0;
    return MAX(if_in_parts, if_whole);
}

uint64_t state_row_charge(enum state_table table, size_t key_size, size_t value_size)
{
    size_t stored_value_size = value_size + value_overhead(table);
    size_t record_size = LEAF_HEADER_SIZE + key_size + stored_value_size;
    if (key_size <= KEY_FRAGMENT_SIZE) {
        bool is_appended = table == TABLE_REVISIONS;
        return lmdb_row_charge(is_appended, key_size, stored_value_size, record_size);
    }

    /* A long key is split into fragments, with one LMDB row for each (long_keys.h).  Every row but
     * the last holds only a link to the next row.  The last row holds the full key and the
     * value. */
    size_t links = (key_size - 1) / KEY_FRAGMENT_SIZE;
    uint64_t link_bytes =
        links * insert_charge(KEY_PREFIX_ID_SIZE + KEY_FRAGMENT_SIZE + 1, KEY_PREFIX_ID_SIZE);
    size_t last_key_size = KEY_PREFIX_ID_SIZE + key_size - links * KEY_FRAGMENT_SIZE;
    return link_bytes + lmdb_row_charge(false, last_key_size, record_size, record_size);
}
