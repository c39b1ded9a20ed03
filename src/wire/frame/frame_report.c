/* frame_report.c - a member's status report: its free space, and what it has measured. */
#include "frame.h"

enum { HEADER_SIZE = 80, LINK_SIZE = 12 };

size_t frame_report_size(const struct frame *frame)
{
    return HEADER_SIZE + (size_t)frame->report.measured.n * LINK_SIZE;
}

void frame_report_write(struct writer *writer, const struct frame *frame)
{
    const struct measurements *measured = &frame->report.measured;
    ASSERT(measured->n <= MEMBERS_MAX && frame->report.pause_ms / PAUSE_STEP_MS <= UINT8_MAX);
    write_u64(writer, frame->report.space.charge_limit);
    write_u64(writer, frame->report.space.free_bytes);
    write_u64(writer, frame->report.space.entry_bytes);
    write_u64(writer, frame->report.space.wanted_bytes);
    write_u32(writer, measured->log_write_us);
    write_u8(writer, (uint8_t)frame->report.health);
    write_u8(writer, measured->degraded);
    write_u8(writer, measured->n);
    write_u8(writer, (uint8_t)(frame->report.pause_ms / PAUSE_STEP_MS));
    write_u32(writer, frame->report.write_ms);
    write_u8(writer, frame->report.priority);
    write_u8(writer, frame->report.witness);
    write_u16(writer, measured->blocked);
    write_u64(writer, frame->report.pinned_term);
    write_u64(writer, frame->report.mark.index);
    write_u64(writer, frame->report.mark.term);
    write_u64(writer, frame->report.roster);
    for (uint32_t i = 0; i < measured->n; i++) {
        write_u64(writer, measured->peer[i]);
        write_u32(writer, measured->round_trip_us[i]);
    }
}

bool frame_report_read(struct reader *reader, struct frame *out)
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
    out->report.pause_ms = (uint32_t)read_u8(reader) * PAUSE_STEP_MS;
    out->report.write_ms = read_u32(reader);
    out->report.priority = read_u8(reader);
    out->report.witness = read_bool(reader);
    measured->blocked = read_u16(reader);
    out->report.pinned_term = read_u64(reader);
    out->report.mark.index = read_u64(reader);
    out->report.mark.term = read_u64(reader);
    out->report.roster = read_u64(reader);
    if (measured->n > MEMBERS_MAX || measured->degraded >> DEGRADATIONS != 0 ||
        measured->blocked >> measured->n != 0 || out->report.health >= HEALTHS)
        return false;
    for (uint32_t i = 0; i < measured->n; i++) {
        measured->peer[i] = read_u64(reader);
        measured->round_trip_us[i] = read_u32(reader);
    }
    return true;
}

uint32_t measured_round_trip_us(const struct measurements *measured, raft_id peer)
{
    for (uint32_t i = 0; i < measured->n; i++)
        if (measured->peer[i] == peer)
            return measured->round_trip_us[i];
    return 0;
}

bool measured_is_blocked(const struct measurements *measured, raft_id peer)
{
    for (uint32_t i = 0; measured->blocked >> i != 0; i++)
        if (measured->peer[i] == peer)
            return measured->blocked >> i & 1;
    return false;
}

const char *health_name(enum health health)
{
    static const char *const names[HEALTHS] = { "ok",     "slow",     "defragmenting", "full",
                                                "behind", "stopping", "diverged",      "no_space",
                                                "hung",   "damaged",  "down" };
    return names[health];
}

const char *degradation_name(enum degradation degradation)
{
    static const char *const names[DEGRADATIONS] = { "disk", "network", "clock" };
    return names[degradation];
}
