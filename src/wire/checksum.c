/* checksum.c - computes all checksums and digests, with the 64-bit XXH3 of libxxhash. */
#include <wire/checksum.h>

#include <base/panic.h>

#include <xxhash.h>

#ifdef HAVE_XXH_DISPATCH
/* This header redirects the XXH3 functions to variants that choose the processor's widest vector
 * instructions at run time. */
#include <xxh_x86dispatch.h>
#endif

uint64_t checksum(uint64_t seed, struct slice bytes)
{
    return XXH3_64bits_withSeed(bytes.data, bytes.size, seed);
}

uint64_t row_checksum(unsigned table, struct slice key, struct slice content)
{
    return checksum(checksum(table, key), content);
}

uint64_t state_digest(uint64_t sum, uint64_t revision, uint64_t compacted, uint64_t keys)
{
    unsigned char bytes[16];
    little_endian_put(bytes, keys, 8);
    little_endian_put(bytes + 8, compacted, 8);
    return sum + checksum(revision, slice_of(bytes, sizeof bytes));
}

static XXH3_state_t *state(struct checksum_stream *stream)
{
    return (XXH3_state_t *)stream;
}

struct checksum_stream *checksum_stream_new(void)
{
    XXH3_state_t *stream = XXH3_createState();
    ASSERT(stream != NULL);
    XXH_errorcode code = XXH3_64bits_reset(stream);
    ASSERT(code == XXH_OK);
    return (struct checksum_stream *)stream;
}

void checksum_stream_add(struct checksum_stream *stream, struct slice bytes)
{
    if (bytes.size > 0)
        XXH3_64bits_update(state(stream), bytes.data, bytes.size);
}

uint64_t checksum_stream_end(struct checksum_stream *stream)
{
    uint64_t sum = XXH3_64bits_digest(state(stream));
    XXH3_freeState(state(stream));
    return sum;
}
