/* member_report.c - helpers for reading a member's report.  The reports are encoded in frame.c. */
#include <wire/member_report.h>

uint32_t measured_round_trip_us(const struct measurements *measured, raft_id peer)
{
    for (uint32_t i = 0; i < measured->n; i++)
        if (measured->peer[i] == peer)
            return measured->round_trip_us[i];
    return 0;
}

const char *health_name(enum health health)
{
    static const char *const names[HEALTH_COUNT] = { "ok",       "slow",     "defragmenting",
                                                     "full",     "behind",   "stopping",
                                                     "diverged", "no_space", "hung",
                                                     "damaged",  "down" };
    return names[health];
}

const char *degradation_name(enum degradation degradation)
{
    static const char *const names[DEGRADATIONS] = { "disk", "network", "clock" };
    return names[degradation];
}
