/* test_frame.c - frames between nodes survive encoding and decoding, and inconsistent ones are
 * refused. */
#include "tests/support/test.h"
#include "wire_fixture.h"

#include <wire/formats.h>

static struct frame_scratch scratch;

/* Decodes exactly one frame. */
static enum err decode_one(const struct blob *blob, struct frame *out)
{
    unsigned char *copy = exact_copy(blob_slice(blob));
    struct slice rest = slice_of(copy, blob->size);
    enum err err = frame_decode(&rest, &scratch, out);
    if (err == OK)
        ck_assert_uint_eq(rest.size, 0);
    else
        ck_assert_uint_eq(rest.size, blob->size);
    free(copy);
    return err;
}

/* What decodes encodes to the same bytes again: the form is canonical and nothing is lost. */
static void expect_same_again(const struct frame *frame)
{
    struct blob *blob = frame_encode(frame);
    struct slice rest = blob_slice(blob);
    struct frame back;
    ck_assert_int_eq(frame_decode(&rest, &scratch, &back), OK);
    ck_assert_uint_eq(rest.size, 0);
    ck_assert_int_eq(back.type, frame->type);
    ck_assert_uint_eq(back.request, frame->request);
    struct blob *again = frame_encode(&back);
    expect_slice(blob_slice(again), blob_slice(blob));
    blob_unref(again);
    blob_unref(blob);
}

TEST(every_frame_round_trips)
{
    struct samples samples;
    samples_init(&samples);
    for (int i = 0; i < SAMPLE_FRAMES; i++)
        expect_same_again(&samples.frames[i]);
    samples_fini(&samples);
}

TEST(raft_messages_keep_their_fields)
{
    struct samples samples;
    samples_init(&samples);
    for (int i = 0; i < SAMPLE_RAFT_FRAMES; i++) {
        struct blob *blob = frame_encode(&samples.frames[i]);
        const struct raft_msg *sent = &samples.frames[i].raft.msg;
        struct frame back;
        ck_assert_int_eq(decode_one(blob, &back), OK);
        const struct raft_msg *got = &back.raft.msg;
        ck_assert_int_eq(got->type, sent->type);
        ck_assert_uint_eq(got->from, sent->from);
        ck_assert_uint_eq(got->to, sent->to);
        ck_assert_uint_eq(got->term, sent->term);
        ck_assert_uint_eq(got->after, 0);
        switch (sent->type) {
        case RAFT_VOTE:
            ck_assert_uint_eq(got->vote.last, sent->vote.last);
            ck_assert_uint_eq(got->vote.last_term, sent->vote.last_term);
            ck_assert(got->vote.pre && !got->vote.transfer);
            break;
        case RAFT_VOTE_REPLY:
            ck_assert(!got->vote_reply.pre && got->vote_reply.granted);
            break;
        case RAFT_APPEND:
            ck_assert_uint_eq(got->append.prev, sent->append.prev);
            ck_assert_uint_eq(got->append.prev_term, sent->append.prev_term);
            ck_assert_uint_eq(got->append.commit, sent->append.commit);
            ck_assert_uint_eq(got->append.n, sent->append.n);
            break;
        case RAFT_APPEND_REPLY:
            ck_assert(!got->append_reply.ok);
            ck_assert_uint_eq(got->append_reply.match, sent->append_reply.match);
            ck_assert_uint_eq(got->append_reply.conflict, sent->append_reply.conflict);
            ck_assert_uint_eq(got->append_reply.conflict_term, sent->append_reply.conflict_term);
            break;
        case RAFT_HEARTBEAT:
            ck_assert_uint_eq(got->heartbeat.commit, sent->heartbeat.commit);
            ck_assert_uint_eq(got->heartbeat.commit_term, sent->heartbeat.commit_term);
            ck_assert_uint_eq(got->heartbeat.match, sent->heartbeat.match);
            ck_assert_uint_eq(got->heartbeat.round, sent->heartbeat.round);
            ck_assert_uint_eq(got->heartbeat.pong, sent->heartbeat.pong);
            ck_assert_uint_eq(got->heartbeat.behind_ms, sent->heartbeat.behind_ms);
            break;
        case RAFT_HEARTBEAT_REPLY:
            ck_assert_uint_eq(got->heartbeat_reply.round, sent->heartbeat_reply.round);
            ck_assert_uint_eq(got->heartbeat_reply.ping, sent->heartbeat_reply.ping);
            ck_assert_uint_eq(got->heartbeat_reply.promise_ms, sent->heartbeat_reply.promise_ms);
            break;
        case RAFT_SNAPSHOT:
            ck_assert_uint_eq(got->snapshot.base, sent->snapshot.base);
            ck_assert_uint_eq(got->snapshot.base_term, sent->snapshot.base_term);
            break;
        case RAFT_MARK: /* the golden bytes cover these two */
        case RAFT_COMMIT:
        case RAFT_TIMEOUT_NOW:
        case RAFT_MSG_TYPES:
            break;
        }
        blob_unref(blob);
    }
    samples_fini(&samples);
}

TEST(non_raft_frames_keep_their_fields)
{
    struct samples samples;
    struct frame back[SAMPLE_FRAMES];
    struct blob *blobs[SAMPLE_FRAMES];
    samples_init(&samples);
    for (int i = SAMPLE_RAFT_FRAMES; i < SAMPLE_FRAMES; i++) {
        blobs[i] = frame_encode(&samples.frames[i]);
        struct slice rest = blob_slice(blobs[i]);
        ck_assert_int_eq(frame_decode(&rest, &scratch, &back[i]), OK);
    }
    ck_assert_uint_eq(back[8].forward.timeout_ms, 5000);
    ck_assert_uint_eq(back[8].forward.term, 12);
    expect_slice(back[8].forward.command, blob_slice(samples.command));
    ck_assert_int_eq(back[9].forward_reply.err, OK);
    ck_assert_int_eq(back[9].forward_reply.outcome, OUTCOME_APPLIED);
    expect_slice(back[9].forward_reply.result, blob_slice(samples.result));
    ck_assert_int_eq(back[10].forward_reply.err, ERR_OVERLOADED);
    ck_assert_int_eq(back[10].forward_reply.outcome, OUTCOME_NOT_APPLIED);
    ck_assert_uint_eq(back[11].read_index.term, 12);
    ck_assert(back[12].read_index_reply.ok);
    ck_assert_uint_eq(back[12].read_index_reply.index, 99);
    ck_assert_uint_eq(back[13].request, UINT64_MAX);
    ck_assert_uint_eq(back[14].info_reply.last, 103);
    ck_assert_uint_eq(back[14].info_reply.n, 2);
    ck_assert_uint_eq(back[14].info_reply.members[1].silence_ms, UINT64_MAX);
    ck_assert(back[14].info_reply.members[0].voter && !back[14].info_reply.members[1].voter);
    ck_assert_uint_eq(back[15].digest.index, 103);
    ck_assert_uint_eq(back[15].digest.agreed_index, 99);
    ck_assert_uint_eq(back[15].digest.agreed, 0x0123456789abcdef);
    ck_assert(back[15].digest.undecided);
    ck_assert_int_eq(back[16].digest_reply.status, DIGEST_KNOWN);
    ck_assert_uint_eq(back[16].digest_reply.digest, UINT64_MAX);
    ck_assert_uint_eq(back[17].report.space.free_bytes, 1 << 20);
    ck_assert_uint_eq(back[17].report.space.charge_limit, UINT64_C(5) << 32);
    ck_assert_uint_eq(back[17].report.space.entry_bytes, 70000);
    ck_assert_uint_eq(back[17].report.space.wanted_bytes, 103);
    for (int i = SAMPLE_RAFT_FRAMES; i < SAMPLE_FRAMES; i++)
        blob_unref(blobs[i]);
    samples_fini(&samples);
}

TEST(extreme_values_round_trip)
{
    static unsigned char large[COMMAND_SIZE_MAX];
    struct frame frame = sample_msg(RAFT_VOTE);
    frame.raft.msg.from = UINT64_MAX;
    frame.raft.msg.term = UINT64_MAX;
    frame.raft.msg.vote.last = UINT64_MAX;
    frame.raft.msg.vote.last_term = UINT64_MAX;
    frame.raft.msg.vote.transfer = true;
    expect_same_again(&frame);

    frame =
        sample_msg(RAFT_VOTE_REPLY); /* a pre-vote refused by a server that never saw an election */
    frame.raft.msg.term = 0;
    frame.raft.msg.vote_reply.pre = true;
    expect_same_again(&frame);

    frame = sample_msg(RAFT_VOTE_REPLY);
    frame.raft.msg.vote_reply.candidate = UINT64_MAX;
    frame.raft.msg.vote_reply.witness = true;
    expect_same_again(&frame);

    frame = sample_msg(RAFT_HEARTBEAT);
    frame.raft.msg.heartbeat.fewer_copies = frame.raft.msg.heartbeat.bypassed = true;
    expect_same_again(&frame);

    frame =
        (struct frame){ .type = FRAME_REPORT_REPLY, .report_reply.roster = slice_text("roster") };
    expect_same_again(&frame);

    frame = (struct frame){ .type = FRAME_REPORT, .report.backed_up_ms = 1795488714000 };
    frame.report.backup_end = (struct raft_position){ .index = 900, .term = 4 };
    expect_same_again(&frame);
    frame.report.revision_floor = JUMP_REVISION_MAX;
    expect_same_again(&frame);

    frame = (struct frame){ .type = FRAME_FORWARD, .request = 1 };
    frame.forward.timeout_ms = UINT32_MAX;
    frame.forward.command = slice_of(large, sizeof large);
    expect_same_again(&frame);

    frame = (struct frame){ .type = FRAME_DIGEST_REPLY };
    for (int answer = DIGEST_TOO_OLD; answer <= DIGEST_DIVERGED; answer++) {
        frame.digest_reply.status = (enum digest_status)answer;
        expect_same_again(&frame);
    }

    frame = (struct frame){ .type = FRAME_INFO_REPLY };
    frame.info_reply.n = MEMBERS_MAX;
    frame.info_reply.may_fail = 3;
    for (uint64_t i = 0; i < MEMBERS_MAX; i++)
        frame.info_reply.members[i] =
            (struct info_member){ i + 1,      UINT64_MAX,          i,
                                  i % 2 == 0, i % HEALTH_COUNT,    i % 3 == 0,
                                  i % 5 == 0, (uint16_t)(1u << i), (uint16_t)i };
    expect_same_again(&frame);
}

TEST(local_disk_errors_are_sent_as_internal_errors)
{
    struct frame frame = { .type = FRAME_FORWARD_REPLY, .request = 1 }, back;
    frame.forward_reply.outcome = OUTCOME_UNKNOWN;
    for (enum err err = ERR_BAD_REQUEST; err < ERR_COUNT; err++) {
        frame.forward_reply.err = err;
        struct blob *blob = frame_encode(&frame);
        ck_assert_int_eq(decode_one(blob, &back), OK);
        bool is_sent = err <= ERR_INTERNAL || err == ERR_NOT_READY || err == ERR_OVERDUE;
        enum err otherwise = err == ERR_CLUSTER_QUOTA ? ERR_NO_SPACE : ERR_INTERNAL;
        ck_assert_int_eq(back.forward_reply.err, is_sent ? err : otherwise);
        blob_unref(blob);
    }
}

/* ---- appends */

/* An append from prev (of prev_term) by a leader of `term`, with n records of these terms. */
struct append {
    raft_index prev;
    raft_term prev_term, term;
    raft_index first; /* the index under which the first record was made */
    uint32_t n;
    raft_term terms[4];
};

static enum err decode_append(const struct append *append)
{
    struct blob *records[4];
    struct slice bytes[4];
    struct frame frame = sample_msg(RAFT_APPEND), back;
    for (uint32_t i = 0; i < append->n; i++) {
        struct record record = { append->first + i, append->terms[i], RAFT_DATA, 1,
                                 .payload = slice_text("x") };
        records[i] = record_encode(&record);
        bytes[i] = blob_slice(records[i]);
    }
    frame.raft.msg.term = append->term;
    frame.raft.msg.append.prev = append->prev;
    frame.raft.msg.append.prev_term = append->prev_term;
    frame.raft.msg.append.n = append->n;
    frame.raft.record_bytes = bytes;
    struct blob *blob = frame_encode(&frame);
    enum err err = decode_one(blob, &back);
    blob_unref(blob);
    for (uint32_t i = 0; i < append->n; i++)
        blob_unref(records[i]);
    return err;
}

TEST(inconsistent_appends_are_refused)
{
    static const struct append good[] = {
        { 0, 0, 1, 1, 1, { 1 } },
        { 10, 3, 5, 11, 3, { 3, 4, 5 } },
        { 10, 3, 5, 11, 0, { 0 } },
    };
    static const struct append bad[] = {
        { 10, 3, 5, 12, 1, { 3 } },        /* a record of another index */
        { 10, 3, 5, 11, 1, { 2 } },        /* a term below prev's */
        { 10, 3, 5, 11, 2, { 4, 3 } },     /* terms that fall */
        { 10, 3, 5, 11, 1, { 6 } },        /* a term above the leader's */
        { 10, 6, 5, 11, 0, { 0 } },        /* prev's term above the leader's */
        { 10, 0, 5, 11, 0, { 0 } },        /* an entry without a term (B21) */
        { 0, 3, 5, 1, 0, { 0 } },          /* a term without an entry */
        { 0, 0, 0, 1, 0, { 0 } },          /* a leader of no term */
        { UINT64_MAX, 3, 5, 0, 0, { 0 } }, /* indexes that would wrap */
    };
    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++)
        ck_assert_msg(decode_append(&good[i]) == OK, "good append %zu", i);
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        ck_assert_msg(decode_append(&bad[i]) == ERR_CORRUPT, "bad append %zu", i);
}

TEST(an_append_holds_the_largest_batch)
{
    static struct slice bytes[RAFT_BATCH_MAX];
    static struct blob *records[RAFT_BATCH_MAX];
    struct frame frame = sample_msg(RAFT_APPEND), back;
    size_t size = 0;
    for (uint32_t i = 0; i < RAFT_BATCH_MAX; i++) {
        struct record record = { 101 + i, 7 + i / 512, RAFT_DATA, i,
                                 .payload = slice_of("payload", i % 8) };
        records[i] = record_encode(&record);
        bytes[i] = blob_slice(records[i]);
        size += FRAME_RECORD_OVERHEAD + bytes[i].size;
    }
    frame.raft.msg.append.prev = 100;
    frame.raft.msg.append.prev_term = 7;
    frame.raft.msg.append.n = RAFT_BATCH_MAX;
    frame.raft.record_bytes = bytes;
    struct blob *blob = frame_encode(&frame);
    ck_assert_uint_le(blob->size, FRAME_OVERHEAD_MAX + size);
    struct slice rest = blob_slice(blob);
    ck_assert_int_eq(frame_decode(&rest, &scratch, &back), OK);
    for (uint32_t i = 0; i < RAFT_BATCH_MAX; i++) {
        ck_assert_uint_eq(back.raft.records[i].index, 101 + i);
        ck_assert_uint_eq(back.raft.records[i].term, 7 + i / 512);
        ck_assert_uint_eq(back.raft.records[i].time_ms, i);
        ck_assert_uint_eq(back.raft.records[i].payload.size, i % 8);
        expect_slice(back.raft.record_bytes[i], bytes[i]);
        blob_unref(records[i]);
    }
    blob_unref(blob);
}

TEST(inconsistent_messages_are_refused)
{
    struct frame bad[10], back;
    bad[0] = sample_msg(RAFT_HEARTBEAT), bad[0].raft.msg.from = 0;
    bad[1] = sample_msg(RAFT_HEARTBEAT), bad[1].raft.msg.to = 0;
    bad[2] = sample_msg(RAFT_HEARTBEAT), bad[2].raft.msg.to = bad[2].raft.msg.from;
    bad[3] = sample_msg(RAFT_TIMEOUT_NOW), bad[3].raft.msg.term = 0;
    bad[4] = sample_msg(RAFT_VOTE), bad[4].raft.msg.vote.last_term = 3; /* of no entry */
    bad[5] = sample_msg(RAFT_HEARTBEAT), bad[5].raft.msg.heartbeat.commit_term = 3;
    bad[6] = sample_msg(RAFT_SNAPSHOT); /* of nothing */
    bad[7] = sample_msg(RAFT_SNAPSHOT), bad[7].raft.msg.snapshot.base = 5;
    bad[8] = sample_msg(RAFT_MARK);   /* of nothing */
    bad[9] = sample_msg(RAFT_COMMIT); /* of nothing */
    for (int i = 0; i < 10; i++) {
        struct blob *blob = frame_encode(&bad[i]);
        ck_assert_msg(decode_one(blob, &back) == ERR_CORRUPT, "bad message %d", i);
        blob_unref(blob);
    }
}

/* ---- rows of frames */

TEST(frames_are_decoded_one_by_one)
{
    struct samples samples;
    unsigned char bytes[8192];
    size_t size = 0;
    samples_init(&samples);
    for (int i = 0; i < SAMPLE_FRAMES; i++) {
        struct blob *blob = frame_encode(&samples.frames[i]);
        memcpy(bytes + size, blob->data, blob->size);
        size += blob->size;
        blob_unref(blob);
    }
    struct slice rest = slice_of(bytes, size);
    struct frame back;
    for (int i = 0; i < SAMPLE_FRAMES; i++) {
        ck_assert_int_eq(frame_decode(&rest, &scratch, &back), OK);
        ck_assert_int_eq(back.type, samples.frames[i].type);
    }
    ck_assert_int_eq(frame_decode(&rest, &scratch, &back), ERR_NOT_FOUND);
    samples_fini(&samples);
}

/* ---- known answers */

static const char *const GOLDEN[SAMPLE_FRAMES] = {
    "bbf7e7e582e2052a4800000001000000000000000000000001010000000000000100000000000000"
    "0200000000000000090000000000000064000000000000000700000000000000",
    "5e0f90d387d995614000000001000000000000000000000002020000000000000100000000000000"
    "020000000000000009000000000000004c00000000000000",
    "5de587d394e564e54202000001000000000000000000000003000000000000000100000000000000"
    "02000000000000000900000000000000640000000000000007000000000000006300000000000000"
    "0300000000000000df000000070000000000000001000000000000000068e5cf8b01000081afdc2a"
    "784fcaa501010d0001000100050000006176616c756541020100000000003a000000000000006201"
    "0c010002000000090000000000000088130000000000006100ff8180010000000000000361020101"
    "0000000000ffffffffffffffff614300010000000000621300000000000000232001000000000001"
    "0061620400010000000000611401010000000000e803000000000000612490010000000000070000"
    "00000000000004611581010000000000090000000000000066086106000000000000002000000009"
    "0000000000000000000000000000000168e5cf8b0100001eb71ed4b695d92cdf0000000900000000"
    "00000001000000000000000268e5cf8b010000ed8e506b998c521401010d00010001000500000061"
    "76616c756541020100000000003a0000000000000062010c01000200000009000000000000008813"
    "0000000000006100ff81800100000000000003610201010000000000ffffffffffffffff61430001"
    "00000000006213000000000000002320010000000000010061620400010000000000611401010000"
    "000000e8030000000000006124900100000000000700000000000000000461158101000000000009"
    "000000000000006608610600000000000000",
    "eca00ecc0b175a195000000001000000000000000000000004000000000000000100000000000000"
    "0200000000000000090000000000000064000000000000005a000000000000000600000000000000",
    "ced33bae6d6dfc826400000001000000000000000000000005000000000000000100000000000000"
    "02000000000000000900000000000000630000000000000007000000000000006200000000000000"
    "39300000000000004d0000000000000028000000",
    "35cde7e0d0d3af5e4c00000001000000000000000000000006000000000000000100000000000000"
    "0200000000000000090000000000000039300000000000004e0000000000000096000000",
    "6ccebe8d7ea9db6d3800000001000000000000000000000007000000000000000100000000000000"
    "02000000000000000900000000000000",
    "032ee64190c000624800000001000000000000000000000008000000000000000100000000000000"
    "0200000000000000090000000000000064000000000000000700000000000000",
    "ce5b55799d30f059e700000002000000010000000000000088130000000000000c00000000000000"
    "01010d0001000100050000006176616c756541020100000000003a0000000000000062010c010002"
    "000000090000000000000088130000000000006100ff818001000000000000036102010100000000"
    "00ffffffffffffffff61430001000000000062130000000000000023200100000000000100616204"
    "00010000000000611401010000000000e80300000000000061249001000000000007000000000000"
    "00000461158101000000000009000000000000006608610600000000000000",
    "e159c9aba9cab702ac00000003000000010000000000000000010000000000000000000007000000"
    "3f000000000000001204000000000000070000000000000001023f000000000000003f0000000000"
    "0000010000000000000004002a000000050000000000000004000000000000000200000000000000"
    "09000000000000000100010001000000613104000000000004083f00000000000000010000000300"
    "40420f000000000005010600",
    "93fd4f36ad765a9e200000000300000002000000000000000a02000000000000",
    "d9a4cff43e6dba2d200000000400000003000000000000000c00000000000000",
    "1c84d046ed38a7362800000005000000030000000000000001000000000000006300000000000000",
    "d575f6b0762521961800000006000000ffffffffffffffff",
    "a1508bffc627a8e87800000007000000ffffffffffffffff09000000000000006300000000000000"
    "67000000000000000200000000000000010000000000000067000000000000000000000000000000"
    "010000000000000002000000000000000000000000000000ffffffffffffffff0000000000000000",
    "6d0ead54e1da5ee24000000008000000040000000000000009000000000000006700000000000000"
    "6300000000000000efcdab89674523010100000000000000",
    "c30d214af9f73ce2280000000f00000004000000000000000100000000000000ffffffffffffffff",
    "5f0c3181cf2c42216600000010000000000000000000000000000000050000000000100000000000"
    "70110100000000006700000000000000000000000000000000000000000000000000000000000000"
    "00000000000000000000000000000000000000000000",
    "1c8427d9b8bfef8c7e00000010000000050000000000000000000000000000000000000000000000"
    "00000000000000000000000000000000800200000301020fd007000064010a000000000000006700"
    "00000000000009000000000000004d00000000000000070000000000000096000000080000000000"
    "0000905f0100",
    "4e48a95249c41ef138000000110000000500000000000000198d770ba20100001b8d770ba2010000"
    "60ea0000000000000700000000000000",
    "fba3095cc29df8f44700000002000000060000000000000000000000010000000000000000000000"
    "61207472616365206964206f662031367370616e20696438636f6d6d616e64",
    "9e4af3cf5e318d724000000001000000000000000000000009000000000000000100000000000000"
    "020000000000000009000000000000006400000000000000",
    "06529b45ea81fd1b400000000100000000000000000000000a000000000000000100000000000000"
    "020000000000000009000000000000006400000000000000",
    "c96d6badecce064c18000000120000000700000000000000",
};

/* A released program calls a frame damaged if it has another layout, or a value that it does not
 * know.  So these bytes and numbers stay; a change takes a new type (docs/contributing/extend.md,
 * "Change a format"). */
static_assert(HEALTH_COUNT == 11 && DEGRADATIONS == 3 && MEMBERS_MAX == 16 &&
                  RAFT_BATCH_MAX == 1024 && CHANGE_WHY_MAX == 400 &&
                  SNAPSHOT_CHUNK_MAX == 1024 * 1024 && PEER_BODY_MAX == 12 * 1024 * 1024,
              "the previous release would refuse such frames");
static_assert(FRAME_VERSION_NEWEST > 10 || FRAME_TYPE_LAST == 18,
              "a new type needs a new frame version");

TEST(frames_match_the_golden_bytes)
{
    struct samples samples;
    samples_init(&samples);
    for (int i = 0; i < SAMPLE_FRAMES; i++) {
        struct blob *blob = frame_encode(&samples.frames[i]);
        expect_hex(blob_slice(blob), GOLDEN[i]);
        blob_unref(blob);
    }
    samples_fini(&samples);
}
