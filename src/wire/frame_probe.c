/* frame_probe.c - the reply to a probe: what a member has measured. */
#include "frame.h"

enum { HEADER_SIZE = 16, LINK_SIZE = 12 };

size_t frame_probe_reply_size(const struct frame *frame)
{
    return HEADER_SIZE + (size_t)frame->probe_reply.vitals.n * LINK_SIZE;
}

void frame_probe_reply_write(struct writer *writer, const struct frame *frame)
{
    const struct vitals *vitals = &frame->probe_reply.vitals;
    ASSERT(vitals->n <= MEMBERS_MAX);
    write_u64(writer, frame->probe_reply.wall_ms);
    write_u32(writer, vitals->log_write_us);
    write_u8(writer, vitals->symptoms);
    write_u8(writer, vitals->ill);
    write_u8(writer, vitals->n);
    write_zeros(writer, 1);
    for (uint32_t i = 0; i < vitals->n; i++) {
        write_u64(writer, vitals->peer[i]);
        write_u32(writer, vitals->round_trip_us[i]);
    }
}

bool frame_probe_reply_read(struct reader *reader, struct frame *out)
{
    struct vitals *vitals = &out->probe_reply.vitals;
    out->probe_reply.wall_ms = read_u64(reader);
    vitals->log_write_us = read_u32(reader);
    vitals->symptoms = read_u8(reader);
    vitals->ill = read_u8(reader);
    vitals->n = read_u8(reader);
    read_zeros(reader, 1);
    if (vitals->n > MEMBERS_MAX || (vitals->symptoms | vitals->ill) >> ILLNESSES != 0)
        return false;
    for (uint32_t i = 0; i < vitals->n; i++) {
        vitals->peer[i] = read_u64(reader);
        vitals->round_trip_us[i] = read_u32(reader);
    }
    return true;
}

uint32_t vitals_round_trip_us(const struct vitals *vitals, raft_id peer)
{
    for (uint32_t i = 0; i < vitals->n; i++)
        if (vitals->peer[i] == peer)
            return vitals->round_trip_us[i];
    return 0;
}

const char *illness_name(enum illness illness)
{
    static const char *const names[ILLNESSES] = { "disk", "network", "clock" };
    return names[illness];
}
