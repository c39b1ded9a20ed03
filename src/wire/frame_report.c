/* frame_report.c - a member's status report: its free space, and what it has measured. */
#include "frame.h"

enum { HEADER_SIZE = 24, LINK_SIZE = 12 };

size_t frame_report_size(const struct frame *frame)
{
    return HEADER_SIZE + (size_t)frame->report.vitals.n * LINK_SIZE;
}

void frame_report_write(struct writer *writer, const struct frame *frame)
{
    const struct vitals *vitals = &frame->report.vitals;
    ASSERT(vitals->n <= MEMBERS_MAX);
    write_u64(writer, frame->report.free_bytes);
    write_u64(writer, frame->report.last);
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

bool frame_report_read(struct reader *reader, struct frame *out)
{
    struct vitals *vitals = &out->report.vitals;
    out->report.free_bytes = read_u64(reader);
    out->report.last = read_u64(reader);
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
