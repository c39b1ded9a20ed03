/* wire_fixture.h - what the tests of the codecs share: hex text and sample values. */
#ifndef HOLDFAST_TESTS_WIRE_SUPPORT_H
#define HOLDFAST_TESTS_WIRE_SUPPORT_H

#include <base/blob.h>
#include <base/err.h>
#include <base/limits.h>
#include <raft/raft.h>
#include <wire/command/command.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>
#include <wire/frame/frame.h>
#include <wire/kv.h>
#include <wire/leader_view.h>
#include <wire/log_record.h>
#include <wire/member_report.h>

#include <check.h>
#include <stdio.h>
#include <stdlib.h>

/* Compares bytes with hex text; the failure shows both as text. */
static inline void expect_hex(struct slice bytes, const char *hex)
{
    const unsigned char *at = bytes.data;
    char *text = malloc(2 * bytes.size + 1);
    ck_assert_ptr_nonnull(text);
    text[0] = '\0';
    for (size_t i = 0; i < bytes.size; i++)
        snprintf(text + 2 * i, 3, "%02x", at[i]);
    ck_assert_str_eq(text, hex);
    free(text);
}

static inline void expect_slice(struct slice got, struct slice wanted)
{
    ck_assert_uint_eq(got.size, wanted.size);
    ck_assert(slice_equal(got, wanted));
}

/* A copy in an allocation of its own with nothing behind it, so that a sanitizer sees an
 * overrun. */
static inline unsigned char *exact_copy(struct slice bytes)
{
    unsigned char *copy = malloc(bytes.size > 0 ? bytes.size : 1);
    ck_assert_ptr_nonnull(copy);
    if (bytes.size > 0)
        memcpy(copy, bytes.data, bytes.size);
    return copy;
}

/* Deterministic numbers (splitmix64). */
static inline uint64_t next_random(uint64_t *state)
{
    uint64_t z = *state += 0x9e3779b97f4a7c15u;
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
    return z ^ (z >> 31);
}

static inline struct member_info sample_member(void)
{
    return (struct member_info){ 7, slice_text("node1"), slice_text("localhost:9001"),
                                 slice_text("localhost:8001") };
}

enum { SAMPLE_OPS = 13 };

/* Every type, scope and field. */
static inline void sample_ops(struct kv_op ops[SAMPLE_OPS])
{
    struct slice a = slice_text("a"), b = slice_text("b"), value = slice_of("\0\xff", 2);
    const struct kv_op all[SAMPLE_OPS] = {
        { .type = KV_SET, .key = a, .value = slice_text("value") },
        { .type = KV_SET, .key = b, .condition = CONDITION_REVISION, .revision = 58 },
        { .type = KV_SET, .key = a, .value = value, .lease = 9, .ttl_ms = 5000 },
        { .type = KV_SET,
          .key = a,
          .condition = CONDITION_EXISTS,
          .keep_value = true,
          .keep_lease = true },
        { .type = KV_ADD, .key = a, .number = UINT64_MAX },
        { .type = KV_DELETE, .key = b, .condition = CONDITION_REVISION },
        { .type = KV_DELETE, .scope = SCOPE_PREFIX },
        { .type = KV_DELETE, .scope = SCOPE_RANGE, .key = a, .end = b },
        { .type = KV_GET, .key = a },
        { .type = KV_GET, .scope = SCOPE_PREFIX, .key = a, .number = PAGE_KEYS_MAX },
        { .type = KV_GET, .scope = SCOPE_RANGE, .key = a, .deferrable = true, .as_of = 7 },
        { .type = KV_GUARD,
          .scope = SCOPE_PREFIX,
          .key = a,
          .aspect = ASPECT_LEASE,
          .relation = RELATION_GTE,
          .number = 9,
          .holds_if_empty = true },
        { .type = KV_SKIP },
    };
    memcpy(ops, all, sizeof all);
}

/* Guards, then operations of which the last is for `else`. */
enum { SAMPLE_IF = 4, SAMPLE_THEN = 3, SAMPLE_TXN = SAMPLE_IF + SAMPLE_THEN + 1 };

static inline void sample_txn(struct kv_op ops[SAMPLE_TXN])
{
    struct slice a = slice_text("a");
    const struct kv_op all[SAMPLE_TXN] = {
        { .type = KV_GUARD,
          .key = a,
          .aspect = ASPECT_EXISTS,
          .relation = RELATION_EQ,
          .number = 1 },
        { .type = KV_GUARD,
          .key = a,
          .aspect = ASPECT_VALUE,
          .relation = RELATION_GTE,
          .value = slice_text("x") },
        { .type = KV_GUARD,
          .scope = SCOPE_PREFIX,
          .aspect = ASPECT_VERSION,
          .relation = RELATION_LT,
          .number = INT64_MAX },
        { .type = KV_GUARD, .key = a, .aspect = ASPECT_REVISION, .relation = RELATION_NE },
        { .type = KV_ADD, .key = a, .condition = CONDITION_REVISION, .revision = 7, .number = 1 },
        { .type = KV_GET, .scope = SCOPE_PREFIX, .number = PAGE_KEYS_MAX },
        { .type = KV_SET, .key = a, .value = slice_text("v") },
        { .type = KV_DELETE, .scope = SCOPE_PREFIX, .key = a },
    };
    memcpy(ops, all, sizeof all);
}

static inline struct blob *sample_txn_command(void)
{
    struct kv_op ops[SAMPLE_TXN];
    sample_txn(ops);
    return command_encode_txn(ops, SAMPLE_IF, SAMPLE_THEN, 1);
}

/* The first `n` of two items. */
static inline struct slice sample_items(int n)
{
    static struct encoded_items page;
    if (page.size == 0) {
        encoded_items_add(&page,
                          &(struct kv_item){ slice_text("a"), slice_text("1"), 5, 4, 2, 9, 0 });
        encoded_items_add(&page,
                          &(struct kv_item){ slice_text("b"), slice_text(""), 6, 6, 1, 0, 0 });
    }
    return slice_of(page.bytes, n == 2 ? page.size : KV_ITEM_OVERHEAD + 2);
}

/* A list of two items, and a sum. */
static inline struct command_result sample_txn_result(struct kv_result results[2])
{
    results[0] = (struct kv_result){ .type = KV_GET, .more = true, .value = sample_items(2) };
    results[1] = (struct kv_result){ .type = KV_ADD,
                                     .created = true,
                                     .revision = 7,
                                     .create_revision = 7,
                                     .version = 1,
                                     .value = slice_text("-12") };
    return (struct command_result){
        .revision = 7, .index = 9, .term = 2, .otherwise = true, .n = 2, .results = results
    };
}

enum { SAMPLE_RESULTS = 7 };

static inline struct command_result sample_result(struct kv_result results[SAMPLE_RESULTS])
{
    results[0] = (struct kv_result){
        .type = KV_SET, .created = true, .revision = 63, .create_revision = 63, .version = 1
    };
    results[1] = (struct kv_result){ .type = KV_GET, .value = sample_items(1) };
    results[2] = (struct kv_result){ .type = KV_GET };
    results[3] = (struct kv_result){ .type = KV_GET, .deferred = true, .view = { 63, 1 } };
    results[4] = (struct kv_result){ .type = KV_DELETE, .deleted = 1000000 };
    results[5] = (struct kv_result){ .type = KV_GUARD, .holds = true };
    results[6] = (struct kv_result){ .type = KV_SKIP };
    return (struct command_result){
        .err = OK, .revision = 63, .index = 1042, .term = 7, .n = SAMPLE_RESULTS, .results = results
    };
}

enum { SAMPLE_FRAMES = 24, SAMPLE_RAFT_FRAMES = 8, SAMPLE_RECORDS = 3 };

/* One frame of every type and every Raft message; `records` become the append's and are to be
 * released by the caller, as is `result`. */
struct samples {
    struct frame frames[SAMPLE_FRAMES];
    struct slice record_bytes[SAMPLE_RECORDS];
    struct blob *records[SAMPLE_RECORDS], *command, *result;
};

static inline struct frame sample_msg(enum raft_msg_type type)
{
    struct frame frame = { .type = FRAME_RAFT };
    frame.raft.msg = (struct raft_msg){ .type = type, .from = 1, .to = 2, .term = 9 };
    return frame;
}

static inline void sample_records(struct samples *samples)
{
    struct slice command = blob_slice(samples->command);
    struct record records[SAMPLE_RECORDS] = {
        { 101, 7, RAFT_DATA, 1700000000000, .payload = command },
        { 102, 9, RAFT_NOOP, 1700000000001, .payload = { NULL, 0 } },
        { 103, 9, RAFT_DATA, 1700000000002, .payload = command },
    };
    for (int i = 0; i < SAMPLE_RECORDS; i++) {
        samples->records[i] = record_encode(&records[i]);
        samples->record_bytes[i] = blob_slice(samples->records[i]);
    }
}

static inline void sample_raft_frames(struct samples *samples)
{
    struct frame *frames = samples->frames;
    frames[0] = sample_msg(RAFT_VOTE);
    frames[0].raft.msg.vote.last = 100;
    frames[0].raft.msg.vote.last_term = 7;
    frames[0].raft.msg.vote.pre = true;
    frames[1] = sample_msg(RAFT_VOTE_REPLY);
    frames[1].raft.msg.vote_reply.granted = true;
    frames[1].raft.msg.vote_reply.candidate = 76;
    frames[2] = sample_msg(RAFT_APPEND);
    frames[2].raft.msg.append.prev = 100;
    frames[2].raft.msg.append.prev_term = 7;
    frames[2].raft.msg.append.commit = 99;
    frames[2].raft.msg.append.n = SAMPLE_RECORDS;
    frames[2].raft.record_bytes = samples->record_bytes;
    frames[3] = sample_msg(RAFT_APPEND_REPLY);
    frames[3].raft.msg.append_reply.match = 100;
    frames[3].raft.msg.append_reply.conflict = 90;
    frames[3].raft.msg.append_reply.conflict_term = 6;
    frames[4] = sample_msg(RAFT_HEARTBEAT);
    frames[4].raft.msg.heartbeat.commit = 99;
    frames[4].raft.msg.heartbeat.commit_term = 7;
    frames[4].raft.msg.heartbeat.match = 98;
    frames[4].raft.msg.heartbeat.round = 12345;
    frames[4].raft.msg.heartbeat.pong = 77;
    frames[4].raft.msg.heartbeat.behind_ms = 40;
    frames[5] = sample_msg(RAFT_HEARTBEAT_REPLY);
    frames[5].raft.msg.heartbeat_reply.round = 12345;
    frames[5].raft.msg.heartbeat_reply.ping = 78;
    frames[5].raft.msg.heartbeat_reply.promise_ms = 150;
    frames[6] = sample_msg(RAFT_TIMEOUT_NOW);
    frames[7] = sample_msg(RAFT_SNAPSHOT);
    frames[7].raft.msg.snapshot.base = 100;
    frames[7].raft.msg.snapshot.base_term = 7;
}

static inline void samples_init(struct samples *samples)
{
    struct kv_op ops[SAMPLE_OPS];
    struct kv_result results[SAMPLE_RESULTS];
    struct command_result result = sample_result(results);
    memset(samples, 0, sizeof *samples);
    sample_ops(ops);
    samples->command = command_encode_program(ops, SAMPLE_OPS);
    samples->result = result_encode(&result);
    sample_records(samples);
    sample_raft_frames(samples);

    struct frame *frames = samples->frames;
    frames[8] = (struct frame){ .type = FRAME_FORWARD, .request = 1 };
    frames[8].forward.timeout_ms = 5000;
    frames[8].forward.term = 12;
    frames[8].forward.command = blob_slice(samples->command);
    frames[9] = (struct frame){ .type = FRAME_FORWARD_REPLY, .request = 1 };
    frames[9].forward_reply.err = OK;
    frames[9].forward_reply.outcome = OUTCOME_APPLIED;
    frames[9].forward_reply.result = blob_slice(samples->result);
    frames[10] = (struct frame){ .type = FRAME_FORWARD_REPLY, .request = 2 };
    frames[10].forward_reply.err = ERR_OVERLOADED;
    frames[10].forward_reply.outcome = OUTCOME_NOT_APPLIED;
    frames[11] = (struct frame){ .type = FRAME_READ_INDEX, .request = 3 };
    frames[11].read_index.term = 12;
    frames[12] = (struct frame){ .type = FRAME_READ_INDEX_REPLY, .request = 3 };
    frames[12].read_index_reply.ok = true;
    frames[12].read_index_reply.index = 99;
    frames[13] = (struct frame){ .type = FRAME_INFO, .request = UINT64_MAX };
    frames[14] = (struct frame){ .type = FRAME_INFO_REPLY, .request = UINT64_MAX };
    frames[14].info_reply.term = 9;
    frames[14].info_reply.commit = 99;
    frames[14].info_reply.last = 103;
    frames[14].info_reply.n = 2;
    frames[14].info_reply.members[0] =
        (struct info_member){ 1, 103, 0, true, HEALTH_OK, false, false, 0, 0 };
    frames[14].info_reply.members[1] =
        (struct info_member){ 2, 0, UINT64_MAX, false, HEALTH_OK, false, false, 0, 0 };
    frames[15] = (struct frame){ .type = FRAME_DIGEST, .request = 4 };
    frames[15].digest.term = 9;
    frames[15].digest.index = 103;
    frames[15].digest.agreed_index = 99;
    frames[15].digest.agreed = 0x0123456789abcdef;
    frames[15].digest.undecided = true;
    frames[16] = (struct frame){ .type = FRAME_DIGEST_REPLY, .request = 4 };
    frames[16].digest_reply.status = DIGEST_KNOWN;
    frames[16].digest_reply.digest = UINT64_MAX;
    frames[17] = (struct frame){ .type = FRAME_REPORT };
    frames[17].report.space = (struct space_report){ UINT64_C(5) << 32, 1 << 20, 70000, 103 };
    frames[18] = (struct frame){ .type = FRAME_REPORT, .request = 5 };
    frames[18].report.write_ms = 2000;
    frames[18].report.pause_ms = 1500;
    frames[18].report.priority = 100;
    frames[18].report.chosen_leader_term = 10;
    frames[18].report.witness = true;
    frames[18].report.mark = (struct raft_position){ 103, 9 };
    frames[18].report.roster_checksum = 77;
    frames[18].report.health = HEALTH_FULL;
    frames[18].report.measured = (struct measurements){ 640, 1, 2, { 7, 8 }, { 150, 90000 } };
    frames[19] = (struct frame){ .type = FRAME_REPORT_REPLY, .request = 5 };
    frames[19].report_reply.wall_ms = 1795488714009;
    frames[19].report_reply.cluster = (struct clock_reading){ 1795488714011, 60000, 7 };
    frames[20] = (struct frame){ .type = FRAME_FORWARD, .request = 6 };
    frames[20].forward.command = slice_text("command");
    frames[20].forward.trace = slice_text("a trace id of 16span id8");
    frames[21] = sample_msg(RAFT_MARK);
    frames[21].raft.msg.mark.index = 100;
    frames[22] = sample_msg(RAFT_COMMIT);
    frames[22].raft.msg.commit.index = 100;
    frames[23] = (struct frame){ .type = FRAME_TURN, .request = 7 };
}

static inline void samples_fini(struct samples *samples)
{
    for (int i = 0; i < SAMPLE_RECORDS; i++)
        blob_unref(samples->records[i]);
    blob_unref(samples->command);
    blob_unref(samples->result);
}

#endif
