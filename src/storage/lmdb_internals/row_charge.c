/* row_charge.c - the space that a row of the state takes, from the way LMDB fills its pages.
 *
 * Unless noted, the figures are for pages of 4 KiB, because larger ones waste a smaller share. */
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
    NODE_OVERHEAD = NODE_HEADER_SIZE + 3, /* with its offset and padding */
    SHARED_GAP_BYTES = 240,
    OPTIONAL_BYTES = 20, /* a change is charged with a lease and a link, which it may lack */
};

/* Each page has a key in a branch.  Branches are half full, and have branches of their own: even
 * for the longest keys, that is at most four times the key. */
static uint64_t with_branches(uint64_t bytes, size_t key_size)
{
    return bytes + howmany(bytes * 4 * (NODE_OVERHEAD + key_size), PAGE_BYTES);
}

/* A page ends with a gap that is smaller than the next row.  All rows share the cost of a small
 * gap, and a larger row pays the rest itself. */
static uint64_t appended(size_t key_size, size_t value_size)
{
    uint64_t node = NODE_OVERHEAD + key_size + value_size;
    uint64_t bytes = node + excess(node, SHARED_GAP_BYTES);
    return with_branches(howmany(bytes * PAGE_BYTES, USABLE_BYTES - SHARED_GAP_BYTES), key_size);
}

/* The smaller side of a split is one row short of half a page, but has at least one row. */
static uint64_t inserted(size_t key_size, size_t value_size)
{
    uint32_t node = (uint32_t)(NODE_OVERHEAD + key_size + value_size);
    uint32_t filled = node < USABLE_BYTES / 4 ? USABLE_BYTES / 2 - node : node;
    return with_branches(howmany(node * PAGE_BYTES, filled), key_size);
}

/* A whole page needs a 64th more, for its header and its key.  The remainder, which is less than
 * the largest page, needs another fifth: its rows have keys too, and may leave an eighth empty. */
static uint64_t in_parts(uint64_t size)
{
    enum { LAST_PART_BYTES = 32 };
    return size + size / 64 + MIN(size, PAGE_SIZE_MAX) / 5 + LAST_PART_BYTES;
}

uint64_t state_row_charge(enum state_table table, size_t key_size, size_t value_size)
{
    size_t stored = value_size + value_overhead(table);
    size_t leaf = LEAF_HEADER_SIZE + key_size + stored;
    bool is_long = key_size > KEY_SEGMENT_SIZE;
    uint64_t bytes = 0;
    if (is_long) {
        size_t links = (key_size - 1) / KEY_SEGMENT_SIZE;
        bytes = links * inserted(KEY_PREFIX_ID_SIZE + KEY_SEGMENT_SIZE + 1, KEY_PREFIX_ID_SIZE);
        key_size = KEY_PREFIX_ID_SIZE + key_size - links * KEY_SEGMENT_SIZE;
        stored = leaf;
    }
    uint64_t (*row)(size_t, size_t) = table == TABLE_REVISIONS && !is_long ? appended : inserted;
    if (key_size + stored <= STATE_WHOLE_ROW_MAX)
        return bytes + row(key_size, stored);
    bool may_be_whole = key_size + stored <= STATE_WHOLE_ROW_MAX + OPTIONAL_BYTES;
    return bytes + MAX(in_parts(leaf) + row(key_size, PARTS_ID_SIZE),
                       may_be_whole ? row(key_size, STATE_WHOLE_ROW_MAX - key_size) : 0);
}
