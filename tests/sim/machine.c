/* machine.c - draws the hardware of a run, and says how long its disks and links take. */
#include "tests/sim/machine.h"

#include <inttypes.h>

enum { HICCUP_US = 200 * 1000, SLOWNESS_US = 250 * 1000 };

/* Each doubling is about as likely as the others, and the maximum itself is common. */
static uint32_t draw_magnitude(struct sim_random *dice, uint32_t low, uint32_t high)
{
    uint32_t doublings = 0;
    while (low << doublings < high)
        doublings++;
    uint32_t from = low << sim_below(dice, doublings + 1);
    uint32_t value = sim_between(dice, from, 2 * from);
    return value < high ? value : high;
}

struct sim_machine machine_draw(uint64_t seed, bool fast)
{
    struct sim_machine m = { .dice.state = seed ^ UINT64_C(0x6d616368696e65),
                             .flush_us = 100,
                             .bytes_per_ms = 125000 };
    m.disk_bytes = UINT64_C(256) << (20 + sim_below(&m.dice, 11));
    if (!fast && sim_below(&m.dice, 4) == 0) {
        m.flush_us = draw_magnitude(&m.dice, 100, 1000 * 1000);
        m.hiccups = sim_swarm(&m.dice, 100);
        m.round_trip_us = sim_swarm(&m.dice, 300 * 1000);
        m.bytes_per_ms = draw_magnitude(&m.dice, 250, 125000);
    }
    TRACE("machine: flush_us=%u hiccups=%u round_trip_us=%u bytes_per_ms=%u disk_mib=%" PRIu64,
          m.flush_us, m.hiccups, m.round_trip_us, m.bytes_per_ms, m.disk_bytes >> 20);
    return m;
}

uint32_t machine_write_us(struct sim_machine *machine)
{
    uint32_t us = 2 * machine->flush_us;
    if (sim_chance(&machine->dice, machine->hiccups))
        us += sim_below(&machine->dice, us + HICCUP_US);
    return us;
}

uint64_t machine_arrival_us(const struct sim_machine *machine, uint64_t now_us, size_t bytes,
                            uint64_t *busy_until_us)
{
    if (*busy_until_us < now_us)
        *busy_until_us = now_us;
    *busy_until_us += bytes * 1000 / machine->bytes_per_ms;
    return *busy_until_us + machine->round_trip_us / 2;
}

uint32_t machine_commit_us(const struct sim_machine *machine)
{
    return 2 * machine->flush_us + machine->round_trip_us;
}

uint32_t machine_mean_hiccup_us(const struct sim_machine *machine)
{
    return (2 * machine->flush_us + HICCUP_US) / 2 / 1000 * machine->hiccups;
}

bool machine_needs_pre_vote(const struct sim_machine *machine)
{
    return machine_commit_us(machine) > 10 * 1000;
}

uint32_t machine_slowness(const struct sim_machine *machine)
{
    return 1 + machine_commit_us(machine) / SLOWNESS_US;
}
