/* hostile_peer.c - generates well-formed frames with hostile contents.  Numbers are mostly close to
 * those observed in real traffic, and sometimes extreme. */
#include "tests/node/hostile_peer.h"

#include <base/err.h>
#include <base/limits.h>
#include <base/panic.h>
#include <wire/cluster_version.h>
#include <wire/command/command.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>
#include <wire/configuration.h>
#include <wire/frame/frame.h>
#include <wire/leader_view.h>
#include <wire/log_record.h>
#include <wire/member_change.h>
#include <wire/member_report.h>
#include <wire/snapshot_info.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { RECORDS_MAX = 80 };

uint64_t hostile_random(struct hostile *h, uint64_t n) /* splitmix64 */
{
    uint64_t z = h->random += UINT64_C(0x9e3779b97f4a7c15);
    z = (z ^ (z >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    z = (z ^ (z >> 27)) * UINT64_C(0x94d049bb133111eb);
    z ^= z >> 31;
    return n == 0 ? z : z % n;
}

static bool one_in(struct hostile *h, uint64_t n)
{
    return hostile_random(h, n) == 0;
}

void hostile_init(struct hostile *h, uint64_t seed, const raft_id *ids, uint32_t n)
{
    ASSERT(n <= HOSTILE_IDS);
    *h = (struct hostile){ .random = seed, .self = ids[0], .n_ids = n, .term = 1 };
    memcpy(h->ids, ids, n * sizeof ids[0]);
}

void hostile_fini(struct hostile *h)
{
    for (uint32_t i = 0; i < HOSTILE_OBSERVED; i++)
        blob_unref(h->observed[i]);
}

/* ---- listening */

static uint32_t index_of(const struct hostile *h, raft_id id)
{
    uint32_t i = 0;
    while (i + 1 < h->n_ids && h->ids[i] != id)
        i++;
    return i;
}

static void learn_raft(struct hostile *h, const struct raft_msg *msg)
{
    uint32_t from = index_of(h, msg->from);
    if (msg->term > h->term && msg->term < h->term + 1000)
        h->term = msg->term;
    if (msg->type == RAFT_APPEND_REPLY && msg->append_reply.ok) {
        h->log[from].last = msg->append_reply.match;
        h->log[from].term = h->sent_term[msg->append_reply.match % HOSTILE_OBSERVED];
    } else if (msg->type == RAFT_APPEND_REPLY) {
        h->log[from].last = msg->append_reply.conflict;
        h->log[from].term = msg->append_reply.conflict_term;
    } else if (msg->type == RAFT_APPEND) {
        h->commit = msg->append.commit;
        h->last = msg->append.prev + msg->append.n;
        h->last_term = msg->append.n > 0 ? msg->term : msg->append.prev_term;
    }
}

void hostile_observe(struct hostile *h, struct slice frames)
{
    static struct frame_scratch scratch;
    struct frame frame;
    const unsigned char *at = frames.data;
    while (frame_decode(&frames, &scratch, &frame) == OK) {
        struct blob **slot = &h->observed[h->n_observed++ % HOSTILE_OBSERVED];
        blob_unref(*slot);
        const unsigned char *end = frames.data;
        *slot = blob_copy(slice_of(at, (size_t)(end - at)));
        at = end;
        if (frame.type == FRAME_RAFT)
            learn_raft(h, &frame.raft.msg);
        else
            h->requests[h->n_requests++ % HOSTILE_OBSERVED] = frame.request;
        if (frame.type == FRAME_SNAPSHOT_OPEN_REPLY)
            h->file = frame.snapshot_open_reply.file;
        if (frame.type == FRAME_SNAPSHOT_READ)
            h->file = frame.snapshot_read.file;
    }
}

/* ---- numbers */

/* Mostly near what is true, now and then at the edges of what a number can be. */
static uint64_t about(struct hostile *h, uint64_t truth)
{
    uint64_t dice = hostile_random(h, 16);
    if (dice < 10)
        return truth + hostile_random(h, 5) > 2 ? truth + hostile_random(h, 5) - 2 : truth;
    if (dice < 12)
        return hostile_random(h, truth + 2);
    if (dice == 12)
        return (UINT64_MAX >> 2) - hostile_random(h, 3);
    if (dice == 13)
        return UINT64_MAX - hostile_random(h, 3);
    return UINT64_C(1) << hostile_random(h, 64);
}

/* Of its messages, valid: not 0. */
static raft_term a_term(struct hostile *h)
{
    raft_term term = about(h, h->term);
    return term == 0 ? 1 : term;
}

static raft_id an_id(struct hostile *h)
{
    return one_in(h, 4) ? 1 + hostile_random(h, 40) : h->ids[hostile_random(h, h->n_ids)];
}

static uint64_t a_request(struct hostile *h)
{
    uint64_t request = h->requests[hostile_random(h, HOSTILE_OBSERVED)];
    return one_in(h, 4) ? about(h, request) : request;
}

/* ---- what a log may hold */

static struct blob *a_configuration(struct hostile *h)
{
    static struct configuration c;
    do {
        memset(&c, 0, sizeof c);
        c.members.n = 1 + (uint32_t)hostile_random(h, MEMBERS_MAX);
        c.members.joint = one_in(h, 3);
        c.members.version = one_in(h, 8) ? CLUSTER_VERSION_NEWEST : CLUSTER_VERSION_FIRST;
        for (uint32_t i = 0; i < c.members.n; i++) {
            struct raft_member *m = &c.members.at[i];
            bool known = i < h->n_ids && !one_in(h, 3);
            m->id = known ? h->ids[i] : 1000 + hostile_random(h, 100000);
            m->voter = i < VOTERS_MAX && !one_in(h, 3);
            m->old_voter = c.members.joint && i < VOTERS_MAX && one_in(h, 2);
            m->leaving = c.members.joint && !m->voter && one_in(h, 2);
            m->witness = one_in(h, 8);
            m->incarnation =
                known && !one_in(h, 20) ? h->incarnations[i] : 1 + hostile_random(h, 1000);
            c.stays[i] = !m->voter && !m->leaving && one_in(h, 4);
            c.replaces[i] = !m->voter && !m->leaving && one_in(h, 4) ? 7 : 0;
            snprintf(c.raft_addr[i], sizeof c.raft_addr[i], "127.0.0.1:%u", i);
        }
    } while (!configuration_valid(&c));
    return configuration_encode(&c);
}

static struct blob *a_batch(struct hostile *h)
{
    static const char *const keys[] = { "a", "b", "app/", "app/x", "" };
    struct kv_op ops[8];
    uint32_t n = 1 + (uint32_t)hostile_random(h, 8);
    for (uint32_t i = 0; i < n; i++) {
        ops[i] = (struct kv_op){ .type = (enum kv_op_type)(1 + hostile_random(h, 4)),
                                 .key = slice_text(keys[hostile_random(h, 4)]) };
        if (ops[i].type == KV_SET)
            ops[i].value = slice_text(keys[hostile_random(h, 5)]);
        if (ops[i].type == KV_DELETE && hostile_random(h, 2) == 0) {
            ops[i].scope = SCOPE_PREFIX;
            continue;
        }
        ops[i].condition = (enum kv_condition)hostile_random(h, 3);
        if (ops[i].condition == CONDITION_REVISION)
            ops[i].revision = about(h, h->last);
    }
    return command_encode_program(ops, n);
}

static struct blob *a_txn(struct hostile *h)
{
    static const char *const keys[] = { "a", "b", "app/", "app/x" };
    struct kv_op ops[] = {
        { .type = KV_GUARD, .aspect = ASPECT_VERSION, .relation = RELATION_LT, .number = 3 },
        { .type = KV_ADD, .number = about(h, h->last) },
        { .type = KV_GET, .scope = SCOPE_PREFIX, .number = 10 }
    };
    for (int i = 0; i < 3; i++)
        ops[i].key = slice_text(keys[hostile_random(h, 4)]);
    return command_encode_txn(ops, 1, 1, 1);
}

static struct blob *an_announcement(struct hostile *h)
{
    struct member_info member = { an_id(h), slice_text("evil"), slice_text("127.0.0.1:1"),
                                  slice_text("127.0.0.1:2") };
    return command_encode_announce(&member);
}

static struct blob *noise(struct hostile *h, size_t most)
{
    struct blob *blob = blob_new(1 + hostile_random(h, most));
    for (size_t i = 0; i < blob->size; i++)
        blob->data[i] = (unsigned char)hostile_random(h, 256);
    return blob;
}

static struct blob *a_command(struct hostile *h)
{
    uint64_t dice = hostile_random(h, 8);
    if (dice == 3) {
        uint64_t charge_limit = about(h, 100000);
        return command_encode_limits(charge_limit, about(h, 1000));
    }
    return dice == 0   ? noise(h, 200)
           : dice == 1 ? an_announcement(h)
           : dice == 2 ? a_txn(h)
                       : a_batch(h);
}

static struct blob *a_record(struct hostile *h, raft_index index, raft_term term, uint64_t flavour)
{
    struct record record = {
        .index = index, .term = term, .kind = RAFT_NOOP, .time_ms = about(h, 1700000000000)
    };
    struct blob *payload = NULL;
    if (flavour == 1 || one_in(h, 6)) {
        record.kind = RAFT_MEMBERS;
        payload = one_in(h, 20) ? noise(h, 100) : a_configuration(h);
    } else if (!one_in(h, 4)) {
        record.kind = RAFT_DATA;
        payload = a_command(h);
    }
    if (payload != NULL)
        record.payload = blob_slice(payload);
    struct blob *blob = record_encode(&record);
    blob_unref(payload);
    return blob;
}

/* ---- Raft messages */

static struct blob *an_append(struct hostile *h, struct frame *frame)
{
    struct raft_msg *msg = &frame->raft.msg;
    struct blob *records[RECORDS_MAX];
    struct slice bytes[RECORDS_MAX];
    uint32_t to = index_of(h, msg->to);
    msg->append.prev = h->log[to].last;
    msg->append.prev_term = h->log[to].term;
    if (one_in(h, 4)) {
        msg->append.prev = about(h, h->lies ? h->log[to].last : 0) >> 2;
        msg->append.prev_term = 1 + hostile_random(h, msg->term);
    }
    if (msg->append.prev_term == 0 || msg->append.prev_term > msg->term)
        msg->append.prev_term = msg->append.prev == 0 ? 0 : 1;
    msg->append.commit = h->lies ? about(h, h->commit) : 0;
    msg->append.n = h->lies ? (uint32_t)hostile_random(h, one_in(h, 4) ? RECORDS_MAX : 4) : 0;
    raft_term term = msg->append.prev_term > 0 ? msg->append.prev_term : 1;
    uint64_t flavour = hostile_random(h, 4);
    for (uint32_t i = 0; i < msg->append.n; i++) {
        if (one_in(h, 3))
            term += hostile_random(h, msg->term - term + 1);
        records[i] = a_record(h, msg->append.prev + 1 + i, term, flavour);
        h->sent_term[(msg->append.prev + 1 + i) % HOSTILE_OBSERVED] = term;
        bytes[i] = blob_slice(records[i]);
    }
    frame->raft.record_bytes = bytes;
    struct blob *blob = frame_encode(frame);
    for (uint32_t i = 0; i < msg->append.n; i++)
        blob_unref(records[i]);
    return blob;
}

static void fill_leader_message(struct hostile *h, struct raft_msg *msg)
{
    if (msg->type == RAFT_HEARTBEAT) {
        msg->heartbeat.commit = h->lies ? about(h, h->commit) : 0;
        if (msg->heartbeat.commit > 0)
            msg->heartbeat.commit_term =
                one_in(h, 2) ? h->last_term : hostile_random(h, msg->term + 1);
        if (msg->heartbeat.commit_term > msg->term)
            msg->heartbeat.commit_term = 0;
        msg->heartbeat.round = about(h, 100);
        msg->heartbeat.pong = about(h, 100);
        msg->heartbeat.behind_ms = (uint32_t)about(h, 100);
        msg->heartbeat.fewer_copies = msg->heartbeat.round & 1;
        msg->heartbeat.bypassed = msg->heartbeat.round & 2;
    } else if (msg->type == RAFT_MARK) { /* a witness has to believe it */
        msg->mark.index = h->lies ? about(h, h->last) | 1 : UINT64_MAX;
    } else if (msg->type == RAFT_COMMIT) {
        msg->commit.index = h->lies ? about(h, h->commit) | 1 : UINT64_MAX;
    } else if (msg->type == RAFT_SNAPSHOT) {
        msg->snapshot.base = about(h, h->lies ? h->last + 5 : 1);
        msg->snapshot.base += msg->snapshot.base == 0;
        msg->snapshot.base_term = 1 + hostile_random(h, msg->term);
    }
}

static void fill_follower_message(struct hostile *h, struct raft_msg *msg)
{
    if (msg->type == RAFT_VOTE) {
        msg->vote.pre = one_in(h, 2);
        msg->vote.transfer = !msg->vote.pre && one_in(h, 2);
        msg->vote.last = about(h, h->last);
        msg->vote.last_term = msg->vote.last == 0 ? 0 : 1 + hostile_random(h, msg->term);
    } else if (msg->type == RAFT_VOTE_REPLY) {
        msg->vote_reply.pre = one_in(h, 2);
        msg->vote_reply.witness = one_in(h, 2);
        msg->vote_reply.granted = h->lies && one_in(h, 2);
    } else if (msg->type == RAFT_APPEND_REPLY) {
        msg->append_reply.ok = h->lies && one_in(h, 2);
        msg->append_reply.match = about(h, h->last);
        if (!msg->append_reply.ok) {
            msg->append_reply.conflict = about(h, h->last);
            msg->append_reply.conflict_term = about(h, h->last_term);
        }
    } else if (msg->type == RAFT_HEARTBEAT_REPLY) {
        msg->heartbeat_reply.round = about(h, 100);
        msg->heartbeat_reply.ping = about(h, 100);
        msg->heartbeat_reply.promise_ms = (uint32_t)about(h, 1000);
    }
}

static struct blob *a_raft_message(struct hostile *h, raft_id to)
{
    struct frame frame = { .type = FRAME_RAFT };
    struct raft_msg *msg = &frame.raft.msg;
    *msg = (struct raft_msg){ .type = (enum raft_msg_type)hostile_random(h, RAFT_MSG_TYPES),
                              .from = one_in(h, 30) ? an_id(h) : h->self,
                              .to = to };
    msg->term = a_term(h);
    if (h->lies && (h->claimed_term == 0 || one_in(h, 50)))
        h->claimed_term = h->term + 1;
    if (h->claimed_term > 0 && !one_in(h, 4)) {
        static const enum raft_msg_type words[] = { RAFT_APPEND, RAFT_APPEND,    RAFT_APPEND,
                                                    RAFT_APPEND, RAFT_HEARTBEAT, RAFT_SNAPSHOT };
        msg->type = words[hostile_random(h, 6)];
        msg->term = h->claimed_term;
    }
    if (msg->type == RAFT_APPEND)
        return an_append(h, &frame);
    fill_leader_message(h, msg);
    fill_follower_message(h, msg);
    return frame_encode(&frame);
}

/* ---- all others */

static struct blob *a_forward(struct hostile *h, struct frame *frame)
{
    struct blob *command = h->lies        ? a_command(h)
                           : one_in(h, 2) ? noise(h, 200)
                                          : an_announcement(h);
    frame->forward.timeout_ms = (uint32_t)about(h, 1000);
    frame->forward.term = a_term(h);
    frame->forward.command = blob_slice(command);
    struct blob *blob = frame_encode(frame);
    blob_unref(command);
    return blob;
}

static struct blob *a_forward_reply(struct hostile *h, struct frame *frame)
{
    struct kv_result results[4];
    struct command_result result = { .err = OK,
                                     .revision = about(h, 10),
                                     .index = about(h, h->last),
                                     .term = a_term(h),
                                     .n = (uint32_t)hostile_random(h, 5),
                                     .results = results };
    for (uint32_t i = 0; i < result.n; i++)
        results[i] = (struct kv_result){ .type = (enum kv_op_type)(1 + hostile_random(h, 4)) };
    struct blob *bytes = one_in(h, 4) ? noise(h, 100) : result_encode(&result);
    frame->forward_reply.outcome = (enum outcome)(1 + hostile_random(h, 3));
    /* A follower has to believe its leader that a write was applied. */
    frame->forward_reply.err = one_in(h, 2) && h->lies ? OK : ERR_NO_LEADER;
    if (frame->forward_reply.err == OK)
        frame->forward_reply.result = blob_slice(bytes);
    struct blob *blob = frame_encode(frame);
    blob_unref(bytes);
    return blob;
}

static struct blob *a_change(struct hostile *h, struct frame *frame)
{
    struct member_change *change = &frame->change.change;
    frame->change.timeout_ms = (uint32_t)about(h, 1000);
    frame->change.term = a_term(h);
    change->type = (enum member_change_type)(1 + hostile_random(h, 6));
    if (!h->lies)
        change->type = MEMBER_TRANSFER_LEADER;
    change->id = an_id(h);
    if (change->type == MEMBER_REPLACE)
        change->new_id = an_id(h);
    if (change->type == MEMBER_ADD || change->type == MEMBER_REPLACE || change->type == MEMBER_MOVE)
        snprintf(change->raft_addr, sizeof change->raft_addr, "127.0.0.1:%u",
                 (unsigned)hostile_random(h, 30));
    change->stay_learner = change->type == MEMBER_ADD && one_in(h, 2);
    change->force = one_in(h, 2);
    change->witness = one_in(h, 4);
    return frame_encode(frame);
}

static struct blob *a_change_reply(struct hostile *h, struct frame *frame)
{
    struct blob *configuration = one_in(h, 4) ? noise(h, 100) : a_configuration(h);
    frame->change_reply.outcome = (enum outcome)(1 + hostile_random(h, 3));
    frame->change_reply.err = one_in(h, 2) ? OK : ERR_NO_LEADER;
    if (frame->change_reply.err == OK)
        frame->change_reply.configuration = blob_slice(configuration);
    else
        frame->change_reply.why = slice_text("no\x1b[2J\"reason\"");
    struct blob *blob = frame_encode(frame);
    blob_unref(configuration);
    return blob;
}

static struct blob *an_opened_snapshot(struct hostile *h, struct frame *frame)
{
    struct snapshot_info *info = &frame->snapshot_open_reply.info;
    struct blob *configuration = one_in(h, 4) ? noise(h, 100) : a_configuration(h);
    frame->snapshot_open_reply.file = h->file = one_in(h, 4) ? 0 : 1 + hostile_random(h, 5);
    if (h->file == 0) {
        frame->snapshot_open_reply.wait_ms = (uint32_t)about(h, 1000);
    } else {
        *info = (struct snapshot_info){
            about(h, h->last + 10), a_term(h),   about(h, 10), about(h, 3), about(h, 7),
            about(h, 100),          about(h, 5), 4096
        };
        info->index += info->index == 0;
        info->size += info->size == 0;
        if (one_in(h, 2))
            frame->snapshot_open_reply.configuration = blob_slice(configuration);
    }
    struct blob *blob = frame_encode(frame);
    blob_unref(configuration);
    return blob;
}

static struct blob *a_part(struct hostile *h, struct frame *frame)
{
    struct blob *bytes = noise(h, one_in(h, 10) ? SNAPSHOT_CHUNK_MAX : 200);
    frame->snapshot_chunk.file = h->file + (h->file == 0);
    if (!one_in(h, 5)) {
        frame->snapshot_chunk.offset = one_in(h, 2) ? 0 : about(h, 100) >> 2;
        frame->snapshot_chunk.total =
            frame->snapshot_chunk.offset + bytes->size + hostile_random(h, 3);
        frame->snapshot_chunk.bytes = blob_slice(bytes);
    }
    struct blob *blob = frame_encode(frame);
    blob_unref(bytes);
    return blob;
}

struct blob *hostile_roster(struct hostile *h)
{
    struct blob *parts[MEMBERS_MAX + 1] = { one_in(h, 8) ? noise(h, 100) : a_configuration(h) };
    struct roster roster = { about(h, h->last), .configuration = blob_slice(parts[0]) };
    for (uint64_t n = hostile_random(h, MEMBERS_MAX + 1); roster.n < n; roster.n++) {
        parts[roster.n + 1] = one_in(h, 8) ? a_command(h) : an_announcement(h);
        roster.announcements[roster.n] = blob_slice(parts[roster.n + 1]);
    }
    struct blob *blob = one_in(h, 8) ? noise(h, 100) : roster_encode(&roster);
    for (uint32_t i = 0; i <= roster.n; i++)
        blob_unref(parts[i]);
    return blob;
}

static struct blob *a_report_reply(struct hostile *h, struct frame *frame)
{
    struct blob *roster = h->lies ? hostile_roster(h) : noise(h, 100);
    frame->report_reply.wall_ms = about(h, 0);
    frame->report_reply.cluster.time_ms = about(h, 0);
    frame->report_reply.cluster.steps_ms = about(h, 0);
    frame->report_reply.cluster.term = about(h, 1);
    frame->report_reply.roster = blob_slice(roster);
    struct blob *blob = frame_encode(frame);
    blob_unref(roster);
    return blob;
}

static void fill_small(struct hostile *h, struct frame *frame)
{
    if (frame->type == FRAME_READ_INDEX) {
        frame->read_index.term = a_term(h);
    } else if (frame->type == FRAME_READ_INDEX_REPLY) {
        frame->read_index_reply.ok = one_in(h, 2);
        frame->read_index_reply.index = frame->read_index_reply.ok ? about(h, h->commit) : 0;
    } else if (frame->type == FRAME_INFO_REPLY) {
        frame->info_reply.term = a_term(h);
        frame->info_reply.commit = about(h, h->commit);
        frame->info_reply.last = about(h, h->last);
        frame->info_reply.n = (uint32_t)hostile_random(h, MEMBERS_MAX + 1);
        for (uint32_t i = 0; i < frame->info_reply.n; i++)
            frame->info_reply.members[i] =
                (struct info_member){ an_id(h),     about(h, h->last), about(h, 100),
                                      one_in(h, 2), HEALTH_OK,         i % 2 == 0,
                                      i % 3 == 0,   UINT16_MAX,        (uint16_t)i };
    } else if (frame->type == FRAME_DIGEST) {
        frame->digest.term = h->lies ? a_term(h) : 1;
        frame->digest.index = 1 + (about(h, h->last) >> 1);
        frame->digest.agreed_index = about(h, h->commit);
        frame->digest.agreed = frame->digest.agreed_index > 0 ? about(h, 1) : 0;
        frame->digest.undecided = one_in(h, 2);
    } else if (frame->type == FRAME_DIGEST_REPLY) {
        frame->digest_reply.status = (enum digest_status)hostile_random(h, 3);
        frame->digest_reply.digest = frame->digest_reply.status == DIGEST_KNOWN ? about(h, 1) : 0;
    }
}

static void fill_other_small(struct hostile *h, struct frame *frame)
{
    if (frame->type == FRAME_SNAPSHOT_OPEN) {
        frame->snapshot_open.applied = about(h, h->commit);
        frame->snapshot_open.damaged_checksum = about(h, 0);
    } else if (frame->type == FRAME_SNAPSHOT_READ) {
        frame->snapshot_read.file = one_in(h, 4) ? 1 + about(h, 2) / 2 : h->file + (h->file == 0);
        frame->snapshot_read.offset = one_in(h, 2) ? 0 : about(h, 10000);
        frame->snapshot_read.size = 1 + (uint32_t)hostile_random(h, SNAPSHOT_CHUNK_MAX);
    } else if (frame->type == FRAME_REPORT) {
        frame->report.space.free_bytes = about(h, 100000);
        frame->report.space.charge_limit = about(h, 100000);
        frame->report.space.entry_bytes = about(h, 100000);
        frame->report.space.wanted_bytes = about(h, 1000);
        frame->report.write_ms = (uint32_t)about(h, 2);
        frame->report.pause_ms = frame->report.write_ms % 256 * PAUSE_UNIT_MS;
        frame->report.measured.log_write_us = (uint32_t)about(h, 1000);
        frame->report.health = (enum health)hostile_random(h, HEALTH_COUNT);
        frame->report.measured.n = (uint8_t)hostile_random(h, MEMBERS_MAX + 1);
        frame->report.priority = (uint8_t)about(h, 1);
        frame->report.chosen_leader_term = a_term(h);
        frame->report.witness = one_in(h, 2);
        frame->report.has_lasting_leader = frame->report.priority % 2;
        frame->report.mark.index = about(h, h->last);
        frame->report.mark.term = a_term(h);
    }
}

static struct blob *invented_frame(struct hostile *h, raft_id to)
{
    enum frame_type type = (enum frame_type)(1 + hostile_random(h, FRAME_TYPE_LAST));
    struct frame frame = { .type = type, .request = a_request(h) };
    switch (type) {
    case FRAME_RAFT:
        return a_raft_message(h, to);
    case FRAME_FORWARD:
        return a_forward(h, &frame);
    case FRAME_FORWARD_REPLY:
        return a_forward_reply(h, &frame);
    case FRAME_CHANGE:
        return a_change(h, &frame);
    case FRAME_CHANGE_REPLY:
        return a_change_reply(h, &frame);
    case FRAME_SNAPSHOT_OPEN_REPLY:
        return an_opened_snapshot(h, &frame);
    case FRAME_SNAPSHOT_CHUNK:
        return a_part(h, &frame);
    case FRAME_REPORT_REPLY:
        return a_report_reply(h, &frame);
    default:
        fill_small(h, &frame);
        fill_other_small(h, &frame);
        return frame_encode(&frame);
    }
}

struct blob *hostile_frame(struct hostile *h, raft_id to)
{
    struct blob *observed = h->observed[hostile_random(h, HOSTILE_OBSERVED)];
    if (h->lies && observed != NULL && one_in(h, 8))
        return blob_ref(observed);
    return one_in(h, 2) ? a_raft_message(h, to) : invented_frame(h, to);
}
