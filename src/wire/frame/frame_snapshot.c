/* frame_snapshot.c - the bodies of the frames with which a follower fetches a snapshot. */
#include "frame.h"

enum { OPEN_SIZE = 24, OPEN_REPLY_SIZE = 80, READ_SIZE = 24, CHUNK_HEADER_SIZE = 24 };

size_t frame_snapshot_size(const struct frame *frame)
{
    switch (frame->type) {
    case FRAME_SNAPSHOT_OPEN:
        return OPEN_SIZE;
    case FRAME_SNAPSHOT_OPEN_REPLY:
        return OPEN_REPLY_SIZE + (frame->snapshot_open_reply.file != 0
                                      ? frame->snapshot_open_reply.terms.size +
                                            frame->snapshot_open_reply.configuration.size
                                      : 0);
    case FRAME_SNAPSHOT_READ:
        return READ_SIZE;
    default:
        return CHUNK_HEADER_SIZE + frame->snapshot_chunk.bytes.size;
    }
}

/* ---- encoding */

static void write_open_reply(struct writer *writer, const struct frame *frame)
{
    bool retry_later = frame->snapshot_open_reply.file == 0;
    write_u64(writer, frame->snapshot_open_reply.file);
    write_u32(writer, retry_later ? frame->snapshot_open_reply.wait_ms : 0);
    write_u32(writer, retry_later ? 0 : (uint32_t)frame->snapshot_open_reply.terms.size);
    const struct snapshot_info *info = &frame->snapshot_open_reply.info;
    const uint64_t numbers[] = { info->index,  info->term, info->revision, info->keys,
                                 info->digest, info->size, info->checksum, info->space };
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        write_u64(writer, retry_later ? 0 : numbers[i]);
    if (retry_later)
        return;
    write_slice(writer, frame->snapshot_open_reply.terms);
    write_slice(writer, frame->snapshot_open_reply.configuration);
}

void frame_snapshot_write(struct writer *writer, const struct frame *frame)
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

/* ---- decoding */

static bool decode_open_reply(struct reader *reader, struct frame *out)
{
    out->snapshot_open_reply.file = read_u64(reader);
    out->snapshot_open_reply.wait_ms = read_u32(reader);
    uint32_t terms_size = read_u32(reader);
    uint64_t n[8], any = terms_size;
    for (size_t i = 0; i < 8; i++)
        any |= n[i] = read_u64(reader);
    out->snapshot_open_reply.info =
        (struct snapshot_info){ n[0], n[1], n[2], n[3], n[4], n[5], n[6], n[7] };
    out->snapshot_open_reply.terms = read_slice(reader, terms_size);
    out->snapshot_open_reply.configuration = read_slice(reader, reader->left);
    size_t size = out->snapshot_open_reply.configuration.size;
    if (out->snapshot_open_reply.file == 0)
        return any == 0 && size == 0;
    /* Reject an index of 0 or the maximum, term 0, revision 0 and an empty file. */
    return out->snapshot_open_reply.wait_ms == 0 && n[0] > 0 && n[0] < UINT64_MAX && n[1] > 0 &&
           n[2] > 0 && n[5] > 0 && size <= CONFIGURATION_SIZE_MAX;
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
    uint64_t file = read_u64(reader), offset = read_u64(reader), total = read_u64(reader);
    out->snapshot_chunk.file = file;
    out->snapshot_chunk.offset = offset;
    out->snapshot_chunk.total = total;
    out->snapshot_chunk.bytes = read_slice(reader, reader->left);
    size_t size = out->snapshot_chunk.bytes.size;
    if (size == 0)
        return file > 0 && total == 0;
    return file > 0 && size <= SNAPSHOT_CHUNK_MAX && offset < total && size <= total - offset;
}

bool frame_snapshot_read(struct reader *reader, struct frame *out)
{
    switch (out->type) {
    case FRAME_SNAPSHOT_OPEN:
        out->snapshot_open.applied = read_u64(reader);
        out->snapshot_open.damaged_checksum = read_u64(reader);
        out->snapshot_open.max_size = read_u64(reader);
        return true;
    case FRAME_SNAPSHOT_OPEN_REPLY:
        return decode_open_reply(reader, out);
    case FRAME_SNAPSHOT_READ:
        return decode_read_request(reader, out);
    default:
        return decode_chunk(reader, out);
    }
}
