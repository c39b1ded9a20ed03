/* frame.c - encodes and decodes the frames that nodes send to each other.
 *
 * A frame has a header with its checksum, size, type and request number, and then a body that
 * depends on the type.  Each type has a write function and a read function, which must agree with
 * the layouts in docs/internals/PROTOCOL.md.  The bodies of Raft messages are in frame_raft.c. */
#include <wire/frame/frame.h>

#include <base/limits.h>
#include <base/panic.h>
#include <wire/checksum.h>
#include <wire/configuration.h>
#include <wire/cursor.h>
#include <wire/error_codes.h>
#include <wire/frame/frame_private.h>
#include <wire/node_identity.h>

#include <string.h>

/* ---- A membership change that is forwarded to the leader, and its reply */

enum {
    FLAG_STAY = 1 << 0,
    FLAG_FORCE = 1 << 1,
    FLAG_WITNESS = 1 << 2,
    FLAG_UNCHECKED = 1 << 3,
    FLAG_UNTIL_RESTART = 1 << 4,
};

static void write_change(struct writer *writer, const struct frame *frame)
{
    const struct member_change *change = &frame->change.change;
    struct slice address = slice_text(change->raft_addr);
    ASSERT(change->type >= MEMBER_ADD && change->type <= MEMBER_FINALIZE);
    write_u32(writer, frame->change.timeout_ms);
    write_u8(writer, (uint8_t)change->type);
    write_u8(writer,
             (uint8_t)(flag_if(change->stay_learner, FLAG_STAY) |
                       flag_if(change->force, FLAG_FORCE) | flag_if(change->witness, FLAG_WITNESS) |
                       flag_if(change->until_restart, FLAG_UNTIL_RESTART) |
                       flag_if(frame->change.is_unchecked, FLAG_UNCHECKED)));
    write_u16(writer, (uint16_t)address.size);
    write_u64(writer, frame->change.term);
    write_u64(writer, change->id);
    write_u64(writer, change->new_id);
    write_u64(writer, change->incarnation);
    write_slice(writer, address);
}

static bool read_change(struct reader *reader, struct frame *out)
{
    struct member_change *change = &out->change.change;
    out->change.timeout_ms = read_u32(reader);
    uint8_t type = read_u8(reader);
    uint8_t flags = read_u8(reader);
    size_t size = read_u16(reader);
    out->change.term = read_u64(reader);
    change->id = read_u64(reader);
    change->new_id = read_u64(reader);
    change->incarnation = read_u64(reader);
    struct slice address = read_slice(reader, size);
    bool type_valid = type >= MEMBER_ADD && type <= MEMBER_FINALIZE;
    bool flags_valid =
        (flags & ~(FLAG_STAY | FLAG_FORCE | FLAG_WITNESS | FLAG_UNCHECKED | FLAG_UNTIL_RESTART)) ==
        0;
    if (reader->bad || !type_valid || !flags_valid || size > ADDRESS_MAX)
        return false;
    change->type = (enum member_change_type)type;
    change->stay_learner = flags & FLAG_STAY;
    change->force = flags & FLAG_FORCE;
    change->until_restart = flags & FLAG_UNTIL_RESTART;
    change->witness = flags & FLAG_WITNESS;
    out->change.is_unchecked = flags & FLAG_UNCHECKED;
    slice_copy(change->raft_addr, address);
    return size == 0 || address_valid(address);
}

static void write_change_reply(struct writer *writer, const struct frame *frame)
{
    ASSERT(frame->change_reply.why.size <= CHANGE_WHY_MAX);
    write_u8(writer, code_of_err(frame->change_reply.err));
    write_u8(writer, (uint8_t)frame->change_reply.outcome);
    write_u16(writer, (uint16_t)frame->change_reply.why.size);
    write_zeros(writer, 4);
    write_u64(writer, frame->change_reply.member);
    write_slice(writer, frame->change_reply.why);
    write_slice(writer, frame->change_reply.configuration);
}

static bool read_change_reply(struct reader *reader, struct frame *out)
{
    uint8_t code = read_u8(reader);
    uint8_t outcome = read_u8(reader);
    size_t why_size = read_u16(reader);
    read_zeros(reader, 4);
    out->change_reply.member = read_u64(reader);
    if (reader->bad || !code_to_err(code, &out->change_reply.err) || outcome < OUTCOME_APPLIED ||
        outcome > OUTCOME_UNKNOWN || why_size > CHANGE_WHY_MAX)
        return false;
    out->change_reply.outcome = (enum outcome)outcome;
    out->change_reply.why = read_slice(reader, why_size);
    out->change_reply.configuration = read_slice(reader, reader->left);
    return !reader->bad;
}

/* ---- The four frames with which a follower fetches a snapshot */

static void write_open_reply(struct writer *writer, const struct frame *frame)
{
    bool retry_later = frame->snapshot_open_reply.file == 0;
    write_u64(writer, frame->snapshot_open_reply.file);
    write_u32(writer, retry_later ? frame->snapshot_open_reply.wait_ms : 0);
    const struct snapshot_info *info = &frame->snapshot_open_reply.info;
    const uint64_t numbers[] = { info->index,  info->term, info->revision, info->keys,
                                 info->digest, info->size, info->checksum, info->space };
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        write_u64(writer, retry_later ? 0 : numbers[i]);
    if (retry_later)
        return;
    write_slice(writer, frame->snapshot_open_reply.configuration);
}

static void write_snapshot(struct writer *writer, const struct frame *frame)
{
    switch (frame->type) {
    case FRAME_SNAPSHOT_OPEN:
        write_u64(writer, frame->snapshot_open.applied);
        write_u64(writer, frame->snapshot_open.damaged_checksum);
        write_u64(writer, frame->snapshot_open.max_size);
        return;
    case FRAME_SNAPSHOT_OPEN_REPLY:
        write_open_reply(writer, frame);
        return;
    case FRAME_SNAPSHOT_READ:
        write_u64(writer, frame->snapshot_read.file);
        write_u64(writer, frame->snapshot_read.offset);
        write_u32(writer, frame->snapshot_read.size);
        write_zeros(writer, 4);
        return;
    default:
        ASSERT(frame->snapshot_chunk.bytes.size <= SNAPSHOT_CHUNK_MAX);
        write_u64(writer, frame->snapshot_chunk.file);
        write_u64(writer, frame->snapshot_chunk.offset);
        write_u64(writer, frame->snapshot_chunk.total);
        write_slice(writer, frame->snapshot_chunk.bytes);
    }
}

static bool snapshot_info_is_zero(const struct snapshot_info *info)
{
    static const struct snapshot_info zero;
    return memcmp(info, &zero, sizeof zero) == 0;
}

static bool snapshot_info_valid(const struct snapshot_info *info)
{
    return info->index > 0 && info->index < UINT64_MAX && info->term > 0 && info->revision > 0 &&
           info->size > 0;
}

static bool decode_open_reply(struct reader *reader, struct frame *out)
{
    out->snapshot_open_reply.file = read_u64(reader);
    out->snapshot_open_reply.wait_ms = read_u32(reader);
    struct snapshot_info *info = &out->snapshot_open_reply.info;
    info->index = read_u64(reader);
    info->term = read_u64(reader);
    info->revision = read_u64(reader);
    info->keys = read_u64(reader);
    info->digest = read_u64(reader);
    info->size = read_u64(reader);
    info->checksum = read_u64(reader);
    info->space = read_u64(reader);
    out->snapshot_open_reply.configuration = read_slice(reader, reader->left);
    size_t configuration_size = out->snapshot_open_reply.configuration.size;
    if (out->snapshot_open_reply.file == 0)
        return snapshot_info_is_zero(info) && configuration_size == 0;
    return out->snapshot_open_reply.wait_ms == 0 && snapshot_info_valid(info) &&
           configuration_size <= CONFIGURATION_SIZE_MAX;
}

static bool decode_read_request(struct reader *reader, struct frame *out)
{
    out->snapshot_read.file = read_u64(reader);
    out->snapshot_read.offset = read_u64(reader);
    out->snapshot_read.size = read_u32(reader);
    read_zeros(reader, 4);
    uint32_t size = out->snapshot_read.size;
    return out->snapshot_read.file > 0 && size > 0 && size <= SNAPSHOT_CHUNK_MAX &&
           out->snapshot_read.offset <= UINT64_MAX - size;
}

static bool decode_chunk(struct reader *reader, struct frame *out)
{
    uint64_t file = read_u64(reader);
    uint64_t offset = read_u64(reader);
    uint64_t total = read_u64(reader);
    out->snapshot_chunk.file = file;
    out->snapshot_chunk.offset = offset;
    out->snapshot_chunk.total = total;
    out->snapshot_chunk.bytes = read_slice(reader, reader->left);
    size_t size = out->snapshot_chunk.bytes.size;
    if (size == 0)
        return file > 0 && total == 0;
    return file > 0 && size <= SNAPSHOT_CHUNK_MAX && offset < total && size <= total - offset;
}

/* ---- A member's status report: its free space, its health and its measurements */

/* With the flag REPORT_BACKUP, `backed_up_ms` and `backup_end` follow the report's header.  With
 * REPORT_FLOOR, `revision_floor` comes next. */
enum { REPORT_WITNESS = 1, REPORT_LASTING_LEADER = 2, REPORT_BACKUP = 4, REPORT_FLOOR = 8 };

static void write_report(struct writer *writer, const struct frame *frame)
{
    const struct measurements *measured = &frame->report.measured;
    ASSERT(measured->n <= MEMBERS_MAX && frame->report.pause_ms / PAUSE_UNIT_MS <= UINT8_MAX);
    write_u64(writer, frame->report.space.charge_limit);
    write_u64(writer, frame->report.space.free_bytes);
    write_u64(writer, frame->report.space.entry_bytes);
    write_u64(writer, frame->report.space.wanted_bytes);
    write_u32(writer, measured->log_write_us);
    write_u8(writer, (uint8_t)frame->report.health);
    write_u8(writer, measured->degraded);
    write_u8(writer, measured->n);
    write_u8(writer, (uint8_t)(frame->report.pause_ms / PAUSE_UNIT_MS));
    write_u32(writer, frame->report.write_ms);
    write_u8(writer, frame->report.priority);
    write_u8(writer, (uint8_t)(flag_if(frame->report.witness, REPORT_WITNESS) |
                               flag_if(frame->report.has_lasting_leader, REPORT_LASTING_LEADER) |
                               flag_if(frame->report.backed_up_ms != 0, REPORT_BACKUP) |
                               flag_if(frame->report.revision_floor != 0, REPORT_FLOOR)));
    write_u64(writer, frame->report.chosen_leader_term);
    write_u64(writer, frame->report.mark.index);
    write_u64(writer, frame->report.mark.term);
    write_u64(writer, frame->report.roster_checksum);
    if (frame->report.backed_up_ms != 0) {
        write_u64(writer, frame->report.backed_up_ms);
        write_u64(writer, frame->report.backup_end.index);
        write_u64(writer, frame->report.backup_end.term);
    }
    if (frame->report.revision_floor != 0)
        write_u64(writer, frame->report.revision_floor);
    for (uint32_t i = 0; i < measured->n; i++) {
        write_u64(writer, measured->peer[i]);
        write_u32(writer, measured->round_trip_us[i]);
    }
}

static bool read_report(struct reader *reader, struct frame *out)
{
    struct measurements *measured = &out->report.measured;
    out->report.space.charge_limit = read_u64(reader);
    out->report.space.free_bytes = read_u64(reader);
    out->report.space.entry_bytes = read_u64(reader);
    out->report.space.wanted_bytes = read_u64(reader);
    measured->log_write_us = read_u32(reader);
    out->report.health = read_u8(reader);
    measured->degraded = read_u8(reader);
    measured->n = read_u8(reader);
    out->report.pause_ms = (uint32_t)read_u8(reader) * PAUSE_UNIT_MS;
    out->report.write_ms = read_u32(reader);
    out->report.priority = read_u8(reader);
    uint8_t flags = read_u8(reader);
    out->report.witness = flags & REPORT_WITNESS;
    out->report.has_lasting_leader = flags & REPORT_LASTING_LEADER;
    out->report.chosen_leader_term = read_u64(reader);
    out->report.mark.index = read_u64(reader);
    out->report.mark.term = read_u64(reader);
    out->report.roster_checksum = read_u64(reader);
    bool has_backup = (flags & REPORT_BACKUP) != 0;
    out->report.backed_up_ms = has_backup ? read_u64(reader) : 0;
    out->report.backup_end.index = has_backup ? read_u64(reader) : 0;
    out->report.backup_end.term = has_backup ? read_u64(reader) : 0;
    if (has_backup && out->report.backed_up_ms == 0)
        return false;
    bool has_floor = (flags & REPORT_FLOOR) != 0;
    out->report.revision_floor = has_floor ? read_u64(reader) : 0;
    if (has_floor &&
        (out->report.revision_floor == 0 || out->report.revision_floor > JUMP_REVISION_MAX))
        return false;
    if (measured->n > MEMBERS_MAX || out->report.health >= HEALTH_COUNT)
        return false;
    bool has_unknown_bits =
        (measured->degraded >> DEGRADATIONS) != 0 ||
        (flags & ~(REPORT_WITNESS | REPORT_LASTING_LEADER | REPORT_BACKUP | REPORT_FLOOR)) != 0;
    if (has_unknown_bits)
        return false;
    for (uint32_t i = 0; i < measured->n; i++) {
        measured->peer[i] = read_u64(reader);
        measured->round_trip_us[i] = read_u32(reader);
    }
    return true;
}

/* ---- Encoding a frame of any type */

static void write_forward_reply(struct writer *writer, const struct frame *frame)
{
    ASSERT(frame->forward_reply.outcome >= OUTCOME_APPLIED &&
           frame->forward_reply.outcome <= OUTCOME_UNKNOWN);
    ASSERT(frame->forward_reply.err == OK || frame->forward_reply.result.size == 0);
    write_u8(writer, code_of_err(frame->forward_reply.err));
    write_u8(writer, (uint8_t)frame->forward_reply.outcome);
    write_zeros(writer, 6);
    write_slice(writer, frame->forward_reply.result);
}

static void write_info_reply(struct writer *writer, const struct frame *frame)
{
    ASSERT(frame->info_reply.n <= MEMBERS_MAX);
    write_u64(writer, frame->info_reply.term);
    write_u64(writer, frame->info_reply.commit);
    write_u64(writer, frame->info_reply.last);
    write_u32(writer, frame->info_reply.n);
    write_u8(writer, frame->info_reply.may_fail);
    write_zeros(writer, 3);
    for (uint32_t i = 0; i < frame->info_reply.n; i++) {
        const struct info_member *member = &frame->info_reply.members[i];
        write_u64(writer, member->id);
        write_u64(writer, member->match);
        write_u64(writer, member->silence_ms);
        write_u8(writer, member->voter);
        write_u8(writer, (uint8_t)member->health);
        write_u8(writer, member->is_needed);
        write_u8(writer, member->is_weak);
        write_u16(writer, member->cut);
        write_u16(writer, member->supported);
    }
}

static void write_digest(struct writer *writer, const struct frame *frame)
{
    ASSERT(frame->digest.index > 0);
    write_u64(writer, frame->digest.term);
    write_u64(writer, frame->digest.index);
    write_u64(writer, frame->digest.agreed_index);
    write_u64(writer, frame->digest.agreed_index > 0 ? frame->digest.agreed : 0);
    write_u8(writer, frame->digest.undecided);
    write_zeros(writer, 7);
}

static void write_body(struct writer *writer, const struct frame *frame)
{
    switch (frame->type) {
    case FRAME_RAFT:
        frame_raft_write(writer, frame);
        return;
    case FRAME_FORWARD:
        ASSERT(frame->forward.command.size <= COMMAND_SIZE_MAX);
        write_u32(writer, frame->forward.timeout_ms);
        write_u8(writer, frame->forward.trace.size > 0);
        write_zeros(writer, 3);
        write_u64(writer, frame->forward.term);
        write_slice(writer, frame->forward.trace);
        write_slice(writer, frame->forward.command);
        return;
    case FRAME_FORWARD_REPLY:
        write_forward_reply(writer, frame);
        return;
    case FRAME_READ_INDEX:
        write_u64(writer, frame->read_index.term);
        return;
    case FRAME_READ_INDEX_REPLY:
        write_u8(writer, frame->read_index_reply.ok);
        write_zeros(writer, 7);
        write_u64(writer, frame->read_index_reply.ok ? frame->read_index_reply.index : 0);
        return;
    case FRAME_INFO:
    case FRAME_TURN:
        return;
    case FRAME_REPORT:
        write_report(writer, frame);
        return;
    case FRAME_INFO_REPLY:
        write_info_reply(writer, frame);
        return;
    case FRAME_SNAPSHOT_OPEN:
    case FRAME_SNAPSHOT_OPEN_REPLY:
    case FRAME_SNAPSHOT_READ:
    case FRAME_SNAPSHOT_CHUNK:
        write_snapshot(writer, frame);
        return;
    case FRAME_CHANGE:
        write_change(writer, frame);
        return;
    case FRAME_CHANGE_REPLY:
        write_change_reply(writer, frame);
        return;
    case FRAME_DIGEST:
        write_digest(writer, frame);
        return;
    case FRAME_DIGEST_REPLY:
        write_u8(writer, (uint8_t)frame->digest_reply.status);
        write_zeros(writer, 7);
        write_u64(writer,
                  frame->digest_reply.status == DIGEST_KNOWN ? frame->digest_reply.digest : 0);
        return;
    case FRAME_REPORT_REPLY:
        write_u64(writer, frame->report_reply.wall_ms);
        write_u64(writer, frame->report_reply.cluster.time_ms);
        write_u64(writer, frame->report_reply.cluster.steps_ms);
        write_u64(writer, frame->report_reply.cluster.term);
        write_slice(writer, frame->report_reply.roster);
        return;
    }
    assert_failed(__FILE__, __LINE__, "frame->type is valid");
}

static void write_frame(struct writer *writer, const void *arg)
{
    const struct frame *frame = arg;
    size_t size = writer->left; /* The frame fills the whole buffer. */
    write_zeros(writer, FRAME_CHECKSUM_SIZE);
    write_u32(writer, (uint32_t)size);
    write_u8(writer, (uint8_t)frame->type);
    write_zeros(writer, 3);
    write_u64(writer, frame->type == FRAME_RAFT ? 0 : frame->request);
    write_body(writer, frame);
}

struct blob *frame_encode(const struct frame *frame)
{
    struct blob *blob = writer_encode(write_frame, frame);
    ASSERT(blob->size <= FRAME_SIZE_MAX);

    /* The checksum leaves out the log records of an append, which have their own checksums. */
    size_t checked = blob->size;
    if (frame->type == FRAME_RAFT)
        checked = FRAME_HEADER_SIZE + frame_raft_checked_size(frame->raft.msg.type);
    struct slice covered =
        slice_of(blob->data + FRAME_CHECKSUM_SIZE, checked - FRAME_CHECKSUM_SIZE);
    little_endian_put(blob->data, checksum(0, covered), FRAME_CHECKSUM_SIZE);
    return blob;
}

/* ---- Decoding a frame of any type */

static bool read_forward(struct reader *reader, struct frame *out)
{
    out->forward.timeout_ms = read_u32(reader);
    bool traced = read_bool(reader);
    read_zeros(reader, 3);
    out->forward.term = read_u64(reader);
    if (traced)
        out->forward.trace = read_slice(reader, FORWARD_TRACE_SIZE);
    out->forward.command = read_slice(reader, reader->left);
    return out->forward.command.size > 0 && out->forward.command.size <= COMMAND_SIZE_MAX;
}

static bool read_forward_reply(struct reader *reader, struct frame *out)
{
    uint8_t code = read_u8(reader);
    uint8_t outcome = read_u8(reader);
    read_zeros(reader, 6);
    if (outcome < OUTCOME_APPLIED || outcome > OUTCOME_UNKNOWN ||
        !code_to_err(code, &out->forward_reply.err))
        return false;
    out->forward_reply.outcome = (enum outcome)outcome;
    out->forward_reply.result = read_slice(reader, reader->left);
    return (out->forward_reply.err == OK) == (out->forward_reply.result.size > 0);
}

static bool read_read_index_reply(struct reader *reader, struct frame *out)
{
    out->read_index_reply.ok = read_bool(reader);
    read_zeros(reader, 7);
    out->read_index_reply.index = read_u64(reader);
    return out->read_index_reply.ok || out->read_index_reply.index == 0;
}

static bool read_info_reply(struct reader *reader, struct frame *out)
{
    out->info_reply.term = read_u64(reader);
    out->info_reply.commit = read_u64(reader);
    out->info_reply.last = read_u64(reader);
    out->info_reply.n = read_u32(reader);
    out->info_reply.may_fail = read_u8(reader);
    read_zeros(reader, 3);
    if (out->info_reply.n > MEMBERS_MAX)
        return false;
    for (uint32_t i = 0; i < out->info_reply.n; i++) {
        struct info_member *member = &out->info_reply.members[i];
        member->id = read_u64(reader);
        member->match = read_u64(reader);
        member->silence_ms = read_u64(reader);
        member->voter = read_bool(reader);
        member->health = read_u8(reader);
        member->is_needed = read_bool(reader);
        member->is_weak = read_bool(reader);
        member->cut = read_u16(reader);
        member->supported = read_u16(reader);
        if (member->id == 0 || member->health >= HEALTH_COUNT)
            return false;
    }
    return true;
}

static bool read_digest(struct reader *reader, struct frame *out)
{
    out->digest.term = read_u64(reader);
    out->digest.index = read_u64(reader);
    out->digest.agreed_index = read_u64(reader);
    out->digest.agreed = read_u64(reader);
    out->digest.undecided = read_bool(reader);
    read_zeros(reader, 7);
    return out->digest.index > 0 && (out->digest.agreed_index > 0 || out->digest.agreed == 0);
}

static bool read_digest_reply(struct reader *reader, struct frame *out)
{
    uint8_t status = read_u8(reader);
    read_zeros(reader, 7);
    out->digest_reply.digest = read_u64(reader);
    if (status > DIGEST_DIVERGED || (status != DIGEST_KNOWN && out->digest_reply.digest != 0))
        return false;
    out->digest_reply.status = (enum digest_status)status;
    return true;
}

static bool read_body(struct reader *reader, struct frame_scratch *scratch, struct frame *out)
{
    switch (out->type) {
    case FRAME_RAFT:
        return out->request == 0 && frame_raft_read(reader, scratch, out);
    case FRAME_FORWARD:
        return read_forward(reader, out);
    case FRAME_FORWARD_REPLY:
        return read_forward_reply(reader, out);
    case FRAME_READ_INDEX:
        out->read_index.term = read_u64(reader);
        return true;
    case FRAME_READ_INDEX_REPLY:
        return read_read_index_reply(reader, out);
    case FRAME_INFO:
    case FRAME_TURN:
        return true;
    case FRAME_REPORT:
        return read_report(reader, out);
    case FRAME_INFO_REPLY:
        return read_info_reply(reader, out);
    case FRAME_SNAPSHOT_OPEN:
        out->snapshot_open.applied = read_u64(reader);
        out->snapshot_open.damaged_checksum = read_u64(reader);
        out->snapshot_open.max_size = read_u64(reader);
        return true;
    case FRAME_SNAPSHOT_OPEN_REPLY:
        return decode_open_reply(reader, out);
    case FRAME_SNAPSHOT_READ:
        return decode_read_request(reader, out);
    case FRAME_SNAPSHOT_CHUNK:
        return decode_chunk(reader, out);
    case FRAME_CHANGE:
        return read_change(reader, out);
    case FRAME_CHANGE_REPLY:
        return read_change_reply(reader, out);
    case FRAME_DIGEST:
        return read_digest(reader, out);
    case FRAME_DIGEST_REPLY:
        return read_digest_reply(reader, out);
    case FRAME_REPORT_REPLY:
        out->report_reply.wall_ms = read_u64(reader);
        out->report_reply.cluster.time_ms = read_u64(reader);
        out->report_reply.cluster.steps_ms = read_u64(reader);
        out->report_reply.cluster.term = read_u64(reader);
        out->report_reply.roster = read_slice(reader, reader->left);
        return true;
    }
    return false;
}

enum err frame_decode(struct slice *rest, struct frame_scratch *scratch, struct frame *out)
{
    if (rest->size == 0)
        return ERR_NOT_FOUND;

    struct reader reader = reader_of(*rest);
    uint64_t sum = read_u64(&reader);
    size_t size = read_u32(&reader);
    uint8_t type = read_u8(&reader);
    read_zeros(&reader, 3);
    uint64_t request = read_u64(&reader);
    if (reader.bad || size < FRAME_HEADER_SIZE || size > FRAME_SIZE_MAX || size > rest->size)
        return ERR_CORRUPT;

    const unsigned char *start = rest->data;
    struct slice body = slice_of(start + FRAME_HEADER_SIZE, size - FRAME_HEADER_SIZE);
    size_t checked = body.size;
    if (type == FRAME_RAFT && !frame_raft_measure(body, &checked))
        return ERR_CORRUPT;
    size_t covered = FRAME_HEADER_SIZE - FRAME_CHECKSUM_SIZE + checked;
    if (sum != checksum(0, slice_of(start + FRAME_CHECKSUM_SIZE, covered)))
        return ERR_CORRUPT;
    struct slice after = slice_of(start + size, rest->size - size);
    if (type > FRAME_TYPE_LAST) {
        *rest = after;
        return ERR_FOREIGN;
    }

    memset(out, 0, sizeof *out);
    out->type = (enum frame_type)type;
    out->request = request;
    reader = reader_of(body);
    if (!read_body(&reader, scratch, out) || !reader_ended(&reader))
        return ERR_CORRUPT;
    *rest = after;
    return OK;
}
