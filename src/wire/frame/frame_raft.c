/* frame_raft.c - encodes and decodes Raft messages as the bodies of frames, including the log
 * records that an append carries.
 *
 * The decoder rejects a message that contradicts itself, such as one whose last log term is above
 * its current term.  So the Raft core sees only messages that a correct server could have sent. */
#include <base/err.h>
#include <base/panic.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <wire/cursor.h>
#include <wire/frame/frame.h>
#include <wire/frame/frame_private.h>
#include <wire/log_record.h>

enum {
    /* Every message begins with its type, flags, sender, receiver and term, in this many bytes. */
    MSG_HEADER_SIZE = 32,
    APPEND_FIELDS_SIZE = 32,
    /* The meaning of a flag depends on the type of message.  `kinds` below lists the flags of each
     * type. */
    FLAG_PRE = 1 << 0,
    FLAG_TRANSFER = 1 << 1,
    FLAG_GRANTED = 1 << 1,
    FLAG_OK = 1 << 0,
    FLAG_WITNESS = 1 << 2,
    FLAG_FEWER_COPIES = 1 << 0,
    FLAG_BYPASSED = 1 << 1,
};

static const struct {
    /* The type's number in a frame.  It stays the same if enum raft_msg_type is reordered. */
    uint8_t code;
    /* The size of the fields after the message header, without the log records of an append. */
    uint8_t fields_size;
    uint8_t known_flags;
} kinds[RAFT_MSG_TYPES] = {
    [RAFT_VOTE] = { 1, 16, FLAG_PRE | FLAG_TRANSFER },
    [RAFT_VOTE_REPLY] = { 2, 8, FLAG_PRE | FLAG_GRANTED | FLAG_WITNESS },
    [RAFT_APPEND] = { 3, APPEND_FIELDS_SIZE, 0 },
    [RAFT_APPEND_REPLY] = { 4, 24, FLAG_OK },
    [RAFT_HEARTBEAT] = { 5, 44, FLAG_FEWER_COPIES | FLAG_BYPASSED },
    [RAFT_HEARTBEAT_REPLY] = { 6, 20, 0 },
    [RAFT_TIMEOUT_NOW] = { 7, 0, 0 },
    [RAFT_SNAPSHOT] = { 8, 16, 0 },
    [RAFT_MARK] = { 9, 8, 0 },
    [RAFT_COMMIT] = { 10, 8, 0 },
};

static bool code_to_type(uint8_t code, enum raft_msg_type *out)
{
    for (int type = 0; type < RAFT_MSG_TYPES; type++) {
        if (kinds[type].code == code) {
            *out = (enum raft_msg_type)type;
            return true;
        }
    }
    return false;
}

size_t frame_raft_checked_size(enum raft_msg_type type)
{
    ASSERT((unsigned)type < RAFT_MSG_TYPES);
    return MSG_HEADER_SIZE + (size_t)kinds[type].fields_size;
}

static_assert(FRAME_HEADER_SIZE + MSG_HEADER_SIZE + APPEND_FIELDS_SIZE <= FRAME_OVERHEAD_MAX,
              "an append's overhead fits in what senders reserve");

/* ---- Encoding a Raft message */

static uint8_t flags_of(const struct raft_msg *msg)
{
    unsigned flags = 0;
    if (msg->type == RAFT_VOTE)
        flags = flag_if(msg->vote.pre, FLAG_PRE) | flag_if(msg->vote.transfer, FLAG_TRANSFER);
    else if (msg->type == RAFT_VOTE_REPLY)
        flags = flag_if(msg->vote_reply.pre, FLAG_PRE) |
                flag_if(msg->vote_reply.granted, FLAG_GRANTED) |
                flag_if(msg->vote_reply.witness, FLAG_WITNESS);
    else if (msg->type == RAFT_HEARTBEAT)
        flags = flag_if(msg->heartbeat.fewer_copies, FLAG_FEWER_COPIES) |
                flag_if(msg->heartbeat.bypassed, FLAG_BYPASSED);
    else if (msg->type == RAFT_APPEND_REPLY)
        flags = flag_if(msg->append_reply.ok, FLAG_OK);
    return (uint8_t)flags;
}

static void write_fields(struct writer *writer, const struct raft_msg *msg)
{
    bool refused;
    switch (msg->type) {
    case RAFT_VOTE:
        write_u64(writer, msg->vote.last);
        write_u64(writer, msg->vote.last_term);
        return;
    case RAFT_APPEND:
        write_u64(writer, msg->append.prev);
        write_u64(writer, msg->append.prev_term);
        write_u64(writer, msg->append.commit);
        write_u32(writer, msg->append.n);
        write_zeros(writer, 4);
        return;
    case RAFT_APPEND_REPLY:
        refused = !msg->append_reply.ok;
        write_u64(writer, msg->append_reply.match);
        write_u64(writer, refused ? msg->append_reply.conflict : 0);
        write_u64(writer, refused ? msg->append_reply.conflict_term : 0);
        return;
    case RAFT_HEARTBEAT:
        write_u64(writer, msg->heartbeat.commit);
        write_u64(writer, msg->heartbeat.commit_term);
        write_u64(writer, msg->heartbeat.match);
        write_u64(writer, msg->heartbeat.round);
        write_u64(writer, msg->heartbeat.pong);
        write_u32(writer, msg->heartbeat.behind_ms);
        return;
    case RAFT_HEARTBEAT_REPLY:
        write_u64(writer, msg->heartbeat_reply.round);
        write_u64(writer, msg->heartbeat_reply.ping);
        write_u32(writer, msg->heartbeat_reply.promise_ms);
        return;
    case RAFT_SNAPSHOT:
        write_u64(writer, msg->snapshot.base);
        write_u64(writer, msg->snapshot.base_term);
        return;
    case RAFT_VOTE_REPLY:
        write_u64(writer, msg->vote_reply.candidate);
        return;
    case RAFT_MARK:
        write_u64(writer, msg->mark.index);
        return;
    case RAFT_COMMIT:
        write_u64(writer, msg->commit.index);
        return;
    case RAFT_TIMEOUT_NOW:
    case RAFT_MSG_TYPES:
        return;
    }
}

void frame_raft_write(struct writer *writer, const struct frame *frame)
{
    const struct raft_msg *msg = &frame->raft.msg;
    size_t left_for_records = writer->left - frame_raft_checked_size(msg->type);
    ASSERT(msg->type != RAFT_APPEND || msg->append.n <= RAFT_BATCH_MAX);
    write_u8(writer, kinds[msg->type].code);
    write_u8(writer, flags_of(msg));
    write_zeros(writer, 6);
    write_u64(writer, msg->from);
    write_u64(writer, msg->to);
    write_u64(writer, msg->term);
    write_fields(writer, msg);
    ASSERT(writer->left == left_for_records);
    for (uint32_t i = 0; msg->type == RAFT_APPEND && i < msg->append.n; i++) {
        struct slice record = frame->raft.record_bytes[i];
        ASSERT(record.size >= RECORD_HEADER_SIZE && record.size <= RECORD_SIZE_MAX);
        write_u32(writer, (uint32_t)record.size);
        write_slice(writer, record);
    }
}

/* ---- Decoding a Raft message */

bool frame_raft_measure(struct slice body, size_t *checked)
{
    struct reader reader = reader_of(body);
    enum raft_msg_type type;
    if (!code_to_type(read_u8(&reader), &type))
        return false;
    *checked = frame_raft_checked_size(type);
    return *checked <= body.size;
}

static void read_fields(struct reader *reader, uint8_t flags, struct raft_msg *msg)
{
    switch (msg->type) {
    case RAFT_VOTE:
        msg->vote.pre = (flags & FLAG_PRE) != 0;
        msg->vote.transfer = (flags & FLAG_TRANSFER) != 0;
        msg->vote.last = read_u64(reader);
        msg->vote.last_term = read_u64(reader);
        return;
    case RAFT_VOTE_REPLY:
        msg->vote_reply.pre = (flags & FLAG_PRE) != 0;
        msg->vote_reply.granted = (flags & FLAG_GRANTED) != 0;
        msg->vote_reply.witness = (flags & FLAG_WITNESS) != 0;
        msg->vote_reply.candidate = read_u64(reader);
        return;
    case RAFT_APPEND:
        msg->append.prev = read_u64(reader);
        msg->append.prev_term = read_u64(reader);
        msg->append.commit = read_u64(reader);
        msg->append.n = read_u32(reader);
        read_zeros(reader, 4);
        return;
    case RAFT_APPEND_REPLY:
        msg->append_reply.ok = (flags & FLAG_OK) != 0;
        msg->append_reply.match = read_u64(reader);
        msg->append_reply.conflict = read_u64(reader);
        msg->append_reply.conflict_term = read_u64(reader);
        return;
    case RAFT_HEARTBEAT:
        msg->heartbeat.commit = read_u64(reader);
        msg->heartbeat.commit_term = read_u64(reader);
        msg->heartbeat.match = read_u64(reader);
        msg->heartbeat.round = read_u64(reader);
        msg->heartbeat.pong = read_u64(reader);
        msg->heartbeat.behind_ms = read_u32(reader);
        msg->heartbeat.fewer_copies = (flags & FLAG_FEWER_COPIES) != 0;
        msg->heartbeat.bypassed = (flags & FLAG_BYPASSED) != 0;
        return;
    case RAFT_HEARTBEAT_REPLY:
        msg->heartbeat_reply.round = read_u64(reader);
        msg->heartbeat_reply.ping = read_u64(reader);
        msg->heartbeat_reply.promise_ms = read_u32(reader);
        return;
    case RAFT_SNAPSHOT:
        msg->snapshot.base = read_u64(reader);
        msg->snapshot.base_term = read_u64(reader);
        return;
    case RAFT_MARK:
        msg->mark.index = read_u64(reader);
        return;
    case RAFT_COMMIT:
        msg->commit.index = read_u64(reader);
        return;
    case RAFT_TIMEOUT_NOW:
    case RAFT_MSG_TYPES:
        return;
    }
}

/* Checks the index and the term of a log entry that a message names.  Either both are 0, for an
 * empty log, or neither is.  The entry's term cannot be above `term`, the sender's current term. */
static bool position_valid(raft_index index, raft_term entry_term, raft_term term)
{
    return (index == 0) == (entry_term == 0) && entry_term <= term;
}

static bool msg_valid(const struct raft_msg *msg)
{
    if (msg->from == 0 || msg->to == 0 || msg->from == msg->to)
        return false;
    /* Term 0 is valid only in a RAFT_VOTE_REPLY: a node that has never seen an election still
     * answers pre-votes. */
    if (msg->term == 0 && msg->type != RAFT_VOTE_REPLY)
        return false;

    switch (msg->type) {
    case RAFT_VOTE:
        return position_valid(msg->vote.last, msg->vote.last_term, msg->term);
    case RAFT_APPEND:
        return position_valid(msg->append.prev, msg->append.prev_term, msg->term) &&
               msg->append.n <= RAFT_BATCH_MAX && msg->append.prev <= UINT64_MAX - RAFT_BATCH_MAX;
    case RAFT_APPEND_REPLY:
        return !msg->append_reply.ok ||
               (msg->append_reply.conflict == 0 && msg->append_reply.conflict_term == 0);
    case RAFT_HEARTBEAT:
        /* position_valid cannot be used here, because it rejects term 0 with an index above 0.  The
         * leader sends exactly that if it no longer knows the term of the entry at `commit`. */
        return msg->heartbeat.commit_term <= msg->term &&
               (msg->heartbeat.commit > 0 || msg->heartbeat.commit_term == 0);
    case RAFT_SNAPSHOT:
        return msg->snapshot.base > 0 &&
               position_valid(msg->snapshot.base, msg->snapshot.base_term, msg->term);
    case RAFT_MARK:
        return msg->mark.index > 0;
    case RAFT_COMMIT:
        return msg->commit.index > 0;
    case RAFT_VOTE_REPLY:
    case RAFT_HEARTBEAT_REPLY:
    case RAFT_TIMEOUT_NOW:
    case RAFT_MSG_TYPES:
        return true;
    }
    return false;
}

/* Decodes the log records of an append into `scratch`.  Returns false if a checksum fails, if the
 * records' terms decrease, or if a term is above the sender's. */
static bool read_records(struct reader *reader, struct frame_scratch *scratch, struct frame *out)
{
    const struct raft_msg *msg = &out->raft.msg;
    raft_term term_before = msg->append.prev_term;
    for (uint32_t i = 0; i < msg->append.n; i++) {
        size_t size = read_u32(reader);
        struct slice bytes = read_slice(reader, size);
        struct record *record = &scratch->records[i];
        if (reader->bad || record_decode(msg->append.prev + 1 + i, bytes, record) != OK)
            return false;
        if (record->term < term_before || record->term > msg->term)
            return false;
        term_before = record->term;
        scratch->record_bytes[i] = bytes;
    }
    out->raft.records = scratch->records;
    out->raft.record_bytes = scratch->record_bytes;
    return true;
}

bool frame_raft_read(struct reader *reader, struct frame_scratch *scratch, struct frame *out)
{
    struct raft_msg *msg = &out->raft.msg;
    if (!code_to_type(read_u8(reader), &msg->type))
        return false;
    uint8_t flags = read_u8(reader);
    read_zeros(reader, 6);
    msg->from = read_u64(reader);
    msg->to = read_u64(reader);
    msg->term = read_u64(reader);
    if ((flags & ~kinds[msg->type].known_flags) != 0)
        return false;
    read_fields(reader, flags, msg);
    if (reader->bad || !msg_valid(msg))
        return false;
    return msg->type != RAFT_APPEND || read_records(reader, scratch, out);
}
