/* test_snapshot.c - the frames with which a snapshot is fetched: they keep their fields, and
 * what no node sends is refused. */
#include "tests/support/test.h"
#include "wire_fixture.h"

#include <wire/checksum.h>

static struct frame_scratch scratch;

enum { FRAMES = 6 };

static void fill(struct frame frames[FRAMES])
{
    memset(frames, 0, FRAMES * sizeof *frames);
    for (int i = 0; i < FRAMES; i++)
        frames[i].request = 77 + (uint64_t)i;
    frames[0].type = FRAME_SNAPSHOT_OPEN;
    frames[0].snapshot_open.applied = 41;
    frames[0].snapshot_open.damaged_checksum = 42;
    frames[0].snapshot_open.max_size = 43;
    frames[1].type = FRAME_SNAPSHOT_OPEN_REPLY;
    frames[1].snapshot_open_reply.file = 3;
    frames[1].snapshot_open_reply.info.index = 100;
    frames[1].snapshot_open_reply.info.term = 7;
    frames[1].snapshot_open_reply.info.revision = 63;
    frames[1].snapshot_open_reply.info.keys = 12;
    frames[1].snapshot_open_reply.info.digest = 0x1122334455667788;
    frames[1].snapshot_open_reply.info.size = 40960;
    frames[1].snapshot_open_reply.info.checksum = 0x8877665544332211;
    frames[1].snapshot_open_reply.info.space = 50000;
    frames[1].snapshot_open_reply.configuration = slice_text("members");
    frames[2].type = FRAME_SNAPSHOT_OPEN_REPLY;
    frames[2].snapshot_open_reply.wait_ms = 1000;
    frames[3].type = FRAME_SNAPSHOT_READ;
    frames[3].snapshot_read.file = 3;
    frames[3].snapshot_read.offset = 40956;
    frames[3].snapshot_read.size = 4;
    frames[4].type = FRAME_SNAPSHOT_CHUNK;
    frames[4].snapshot_chunk.file = 3;
    frames[4].snapshot_chunk.offset = 40956;
    frames[4].snapshot_chunk.total = 40960;
    frames[4].snapshot_chunk.bytes = slice_of("\1\2\3\4", 4);
    frames[5].type = FRAME_SNAPSHOT_CHUNK; /* the file is gone */
    frames[5].snapshot_chunk.file = 3;
}

static enum err decode(const struct blob *blob, struct frame *out)
{
    struct slice rest = blob_slice(blob);
    enum err err = frame_decode(&rest, &scratch, out);
    ck_assert(err != OK || rest.size == 0);
    return err;
}

static enum err again(const struct frame *frame)
{
    struct frame back;
    struct blob *blob = frame_encode(frame);
    enum err err = decode(blob, &back);
    blob_unref(blob);
    return err;
}

TEST(the_frames_of_snapshots_keep_their_fields)
{
    struct frame frames[FRAMES], back[FRAMES];
    struct blob *blobs[FRAMES];
    fill(frames);
    for (int i = 0; i < FRAMES; i++) {
        blobs[i] = frame_encode(&frames[i]);
        ck_assert_int_eq(decode(blobs[i], &back[i]), OK);
        ck_assert_int_eq(back[i].type, frames[i].type);
        ck_assert_uint_eq(back[i].request, frames[i].request);
    }
    ck_assert_uint_eq(back[0].snapshot_open.applied, 41);
    ck_assert_uint_eq(back[0].snapshot_open.damaged_checksum, 42);
    ck_assert_uint_eq(back[0].snapshot_open.max_size, 43);
    ck_assert_uint_eq(back[1].snapshot_open_reply.file, 3);
    ck_assert_uint_eq(back[1].snapshot_open_reply.info.index, 100);
    ck_assert_uint_eq(back[1].snapshot_open_reply.info.term, 7);
    ck_assert_uint_eq(back[1].snapshot_open_reply.info.revision, 63);
    ck_assert_uint_eq(back[1].snapshot_open_reply.info.keys, 12);
    ck_assert_uint_eq(back[1].snapshot_open_reply.info.digest, 0x1122334455667788);
    ck_assert_uint_eq(back[1].snapshot_open_reply.info.size, 40960);
    ck_assert_uint_eq(back[1].snapshot_open_reply.info.checksum, 0x8877665544332211);
    ck_assert_uint_eq(back[1].snapshot_open_reply.info.space, 50000);
    expect_slice(back[1].snapshot_open_reply.configuration, slice_text("members"));
    ck_assert_uint_eq(back[2].snapshot_open_reply.file, 0);
    ck_assert_uint_eq(back[2].snapshot_open_reply.wait_ms, 1000);
    ck_assert_uint_eq(back[3].snapshot_read.file, 3);
    ck_assert_uint_eq(back[3].snapshot_read.offset, 40956);
    ck_assert_uint_eq(back[3].snapshot_read.size, 4);
    ck_assert_uint_eq(back[4].snapshot_chunk.file, 3);
    ck_assert_uint_eq(back[4].snapshot_chunk.offset, 40956);
    ck_assert_uint_eq(back[4].snapshot_chunk.total, 40960);
    expect_slice(back[4].snapshot_chunk.bytes, slice_of("\1\2\3\4", 4));
    ck_assert_uint_eq(back[5].snapshot_chunk.bytes.size, 0);
    for (int i = 0; i < FRAMES; i++)
        blob_unref(blobs[i]);
}

TEST(a_snapshot_chunk_of_the_largest_size_fits_a_frame)
{
    static unsigned char large[SNAPSHOT_CHUNK_MAX];
    struct frame frame = { .type = FRAME_SNAPSHOT_CHUNK }, back;
    frame.snapshot_chunk.file = UINT64_MAX;
    frame.snapshot_chunk.offset = UINT64_MAX - SNAPSHOT_CHUNK_MAX;
    frame.snapshot_chunk.total = UINT64_MAX;
    frame.snapshot_chunk.bytes = slice_of(large, sizeof large);
    struct blob *blob = frame_encode(&frame);
    ck_assert_int_eq(decode(blob, &back), OK);
    ck_assert_uint_eq(back.snapshot_chunk.bytes.size, SNAPSHOT_CHUNK_MAX);
    blob_unref(blob);
}

TEST(invalid_snapshot_frames_are_refused)
{
    struct frame frames[FRAMES], bad;
    fill(frames);
    bad = frames[1], bad.snapshot_open_reply.info.index = 0;
    ck_assert_int_eq(again(&bad), ERR_CORRUPT);
    bad = frames[1], bad.snapshot_open_reply.info.index = UINT64_MAX;
    ck_assert_int_eq(again(&bad), ERR_CORRUPT);
    bad = frames[1], bad.snapshot_open_reply.info.term = 0;
    ck_assert_int_eq(again(&bad), ERR_CORRUPT);
    bad = frames[1], bad.snapshot_open_reply.info.revision = 0;
    ck_assert_int_eq(again(&bad), ERR_CORRUPT);
    bad = frames[1], bad.snapshot_open_reply.info.size = 0;
    ck_assert_int_eq(again(&bad), ERR_CORRUPT);
    bad = frames[3], bad.snapshot_read.file = 0;
    ck_assert_int_eq(again(&bad), ERR_CORRUPT);
    bad = frames[3], bad.snapshot_read.size = 0;
    ck_assert_int_eq(again(&bad), ERR_CORRUPT);
    bad = frames[3], bad.snapshot_read.size = SNAPSHOT_CHUNK_MAX + 1;
    ck_assert_int_eq(again(&bad), ERR_CORRUPT);
    bad = frames[3], bad.snapshot_read.offset = UINT64_MAX - 3; /* would wrap */
    ck_assert_int_eq(again(&bad), ERR_CORRUPT);
    bad = frames[4], bad.snapshot_chunk.file = 0;
    ck_assert_int_eq(again(&bad), ERR_CORRUPT);
    bad = frames[4], bad.snapshot_chunk.total = 40959; /* ends behind the end */
    ck_assert_int_eq(again(&bad), ERR_CORRUPT);
    bad = frames[4], bad.snapshot_chunk.offset = 40961;
    ck_assert_int_eq(again(&bad), ERR_CORRUPT);
    bad = frames[5], bad.snapshot_chunk.total = 1; /* neither bytes nor gone */
    ck_assert_int_eq(again(&bad), ERR_CORRUPT);
}

/* I15: the frame's checksum covers the part's bytes too. */
TEST(no_flipped_bit_and_no_truncation_goes_unnoticed)
{
    struct frame frames[FRAMES], back;
    fill(frames);
    for (int i = 0; i < FRAMES; i++) {
        struct blob *blob = frame_encode(&frames[i]);
        for (size_t bit = 0; bit < 8 * blob->size; bit++) {
            blob->data[bit / 8] ^= (unsigned char)(1u << (bit % 8));
            ck_assert_msg(decode(blob, &back) == ERR_CORRUPT, "frame %d bit %zu", i, bit);
            blob->data[bit / 8] ^= (unsigned char)(1u << (bit % 8));
        }
        for (size_t size = 1; size < blob->size; size++) {
            unsigned char *copy = exact_copy(slice_of(blob->data, size));
            struct slice rest = slice_of(copy, size);
            ck_assert_int_eq(frame_decode(&rest, &scratch, &back), ERR_CORRUPT);
            free(copy);
        }
        blob_unref(blob);
    }
}

/* With the right checksum over wrong bytes: refused, or the same bytes when encoded again. */
TEST(forged_frames_are_refused_or_reencode_identically)
{
    struct frame frames[FRAMES], back;
    uint64_t seed = 5;
    unsigned accepted = 0, refused = 0;
    fill(frames);
    for (int i = 0; i < FRAMES; i++) {
        struct blob *blob = frame_encode(&frames[i]);
        for (int round = 0; round < 4000; round++) {
            struct blob *work = blob_copy(blob_slice(blob));
            for (uint64_t n = next_random(&seed) % 3; n < 3; n++)
                work->data[16 + next_random(&seed) % (work->size - 16)] =
                    (unsigned char)(next_random(&seed) >> (next_random(&seed) % 64));
            uint64_t sum = checksum(0, slice_of(work->data + 8, work->size - 8));
            for (int b = 0; b < 8; b++)
                work->data[b] = (unsigned char)(sum >> (8 * b));
            if (decode(work, &back) == OK) {
                struct blob *same = frame_encode(&back);
                expect_slice(blob_slice(same), blob_slice(work));
                blob_unref(same);
                accepted++;
            } else {
                refused++;
            }
            blob_unref(work);
        }
        blob_unref(blob);
    }
    ck_assert_uint_gt(accepted, 1000);
    ck_assert_uint_gt(refused, 1000);
}

TEST(snapshot_frames_match_the_golden_bytes)
{
    static const char *const wanted[FRAMES] = {
        "380e59291d4f79cc30000000090000004d0000000000000029000000000000002a00000000000000"
        "2b00000000000000",
        "9fbaf69b813d2bd06b0000000a0000004e0000000000000003000000000000000000000064000000"
        "0000000007000000000000003f000000000000000c00000000000000887766554433221100a00000"
        "00000000112233445566778850c30000000000006d656d62657273",
        "8c651a3f8cfefa28640000000a0000004f000000000000000000000000000000e803000000000000"
        "00000000000000000000000000000000000000000000000000000000000000000000000000000000"
        "0000000000000000000000000000000000000000",
        "bb22e114fbb7cd2a300000000b00000050000000000000000300000000000000fc9f000000000000"
        "0400000000000000",
        "11b573528b3f71af340000000c00000051000000000000000300000000000000fc9f000000000000"
        "00a000000000000001020304",
        "6d2591381a2c69b3300000000c000000520000000000000003000000000000000000000000000000"
        "0000000000000000",
    };
    struct frame frames[FRAMES];
    fill(frames);
    for (int i = 0; i < FRAMES; i++) {
        struct blob *blob = frame_encode(&frames[i]);
        expect_hex(blob_slice(blob), wanted[i]);
        blob_unref(blob);
    }
}
