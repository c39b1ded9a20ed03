/* machine.h - the hardware of a run: all nodes have the same disks and links.  Faults come on top
 * of it and end; the machine stays, and the cluster has to work on it. */
#ifndef TESTS_SIM_MACHINE_H
#define TESTS_SIM_MACHINE_H

#include "tests/sim/sim.h"

struct sim_machine { /* all zero: it takes no time */
    struct sim_random dice;
    uint32_t flush_us;      /* 0.1 ms to 1 s; a write takes two flushes */
    uint32_t hiccups;       /* per mille of the writes take up to twice as long, and 200 ms more */
    uint32_t round_trip_us; /* up to 300 ms */
    uint32_t bytes_per_ms;  /* of a link: 2 Mbit/s to 1 Gbit/s */
    uint64_t disk_bytes;    /* 256 MiB to 256 GiB */
};

/* Most machines are fast, because those get the most done in a run; `fast` insists on that. */
struct sim_machine machine_draw(uint64_t seed, bool fast);

uint32_t machine_write_us(struct sim_machine *machine);
/* When a message arrives.  `busy_until_us` belongs to its link. */
uint64_t machine_arrival_us(const struct sim_machine *machine, uint64_t now_us, size_t bytes,
                            uint64_t *busy_until_us);

/* A write and a round trip, without hiccups. */
uint32_t machine_commit_us(const struct sim_machine *machine);
/* What hiccups add to a write, on average. */
uint32_t machine_mean_hiccup_us(const struct sim_machine *machine);
/* Without PreVote, which only tests turn off, most elections on such a machine would split. */
bool machine_needs_pre_vote(const struct sim_machine *machine);
/* Faults and requests come this many times less often, so that something happens between them. */
uint32_t machine_slowness(const struct sim_machine *machine);

#endif
