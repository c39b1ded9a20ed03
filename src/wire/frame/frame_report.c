/* frame_report.c - a member's status report: its free space, and what it has measured. */
#include "frame.h"

enum { HEADER_SIZE = 44, LINK_SIZE = 12 };

size_t frame_report_size(const struct frame *frame)
{
    return HEADER_SIZE + (size_t)frame->report.health.n * LINK_SIZE;
}

void frame_report_write(struct writer *writer, const struct frame *frame)
{
    const struct member_health *health = &frame->report.health;
    ASSERT(health->n <= MEMBERS_MAX && frame->report.pause_ms / PAUSE_STEP_MS <= UINT8_MAX);
    write_u64(writer, frame->report.space.window);
    write_u64(writer, frame->report.space.free_bytes);
    write_u64(writer, frame->report.space.entry_bytes);
    write_u64(writer, frame->report.space.wanted_bytes);
    write_u32(writer, health->log_write_us);
    write_u8(writer, health->symptoms);
    write_u8(writer, health->degraded);
    write_u8(writer, health->n);
    write_u8(writer, (uint8_t)(frame->report.pause_ms / PAUSE_STEP_MS));
    write_u32(writer, frame->report.write_ms);
    for (uint32_t i = 0; i < health->n; i++) {
        write_u64(writer, health->peer[i]);
        write_u32(writer, health->round_trip_us[i]);
    }
}

bool frame_report_read(struct reader *reader, struct frame *out)
{
    struct member_health *health = &out->report.health;
    out->report.space.window = read_u64(reader);
    out->report.space.free_bytes = read_u64(reader);
    out->report.space.entry_bytes = read_u64(reader);
    out->report.space.wanted_bytes = read_u64(reader);
    health->log_write_us = read_u32(reader);
    health->symptoms = read_u8(reader);
    health->degraded = read_u8(reader);
    health->n = read_u8(reader);
    out->report.pause_ms = (uint32_t)read_u8(reader) * PAUSE_STEP_MS;
    out->report.write_ms = read_u32(reader);
    if (health->n > MEMBERS_MAX || (health->symptoms | health->degraded) >> DEGRADATIONS != 0)
        return false;
    for (uint32_t i = 0; i < health->n; i++) {
        health->peer[i] = read_u64(reader);
        health->round_trip_us[i] = read_u32(reader);
    }
    return true;
}

uint32_t health_round_trip_us(const struct member_health *health, raft_id peer)
{
    for (uint32_t i = 0; i < health->n; i++)
        if (health->peer[i] == peer)
            return health->round_trip_us[i];
    return 0;
}

const char *degradation_name(enum degradation degradation)
{
    static const char *const names[DEGRADATIONS] = { "disk", "network", "clock" };
    return names[degradation];
}
