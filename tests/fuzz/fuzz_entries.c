/* fuzz_entries.c - a file of a continuous backup: blocks of log entries.  Each input is tried as it
 * is, and with the checksums of its blocks corrected. */
#include "tests/fuzz/fuzz.h"

#include <wire/checksum.h>
#include <wire/entry_block.h>

static void check_block(const struct entry_block *block, struct slice encoded)
{
    struct entry_block rest = *block;
    struct record entry;
    raft_index last = block->begin.index;
    while (entry_block_next(&rest, &entry)) {
        FUZZ_MUST(entry.index == last + 1 && entry.index > last && entry.term > 0);
        last = entry.index;
    }
    FUZZ_MUST(last == block->end.index && rest.records.size == 0);
    struct blob *again = entry_block_encode(block);
    FUZZ_MUST(slice_equal(blob_slice(again), encoded));
    blob_unref(again);
}

static void check(struct slice bytes)
{
    struct entry_block block;
    struct slice before = bytes;
    for (; entry_block_decode(&bytes, &block) == OK; before = bytes)
        check_block(&block, slice_of(before.data, before.size - bytes.size));
    FUZZ_MUST(bytes.data == before.data && bytes.size == before.size);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    enum { SIZE_AT = 16, BLOCK_MIN = 32 };
    struct blob *sealed = blob_copy(slice_of(data, size));
    for (size_t at = 0; at + BLOCK_MIN <= size;) {
        uint64_t block_size = little_endian_get(data + at + SIZE_AT, 8);
        if (block_size < BLOCK_MIN || block_size > size - at)
            break;
        little_endian_put(sealed->data + at + block_size - 8,
                          checksum(0, slice_of(data + at, block_size - 8)), 8);
        at += block_size;
    }
    check(slice_of(data, size));
    check(blob_slice(sealed));
    blob_unref(sealed);
    return 0;
}
