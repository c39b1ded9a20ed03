/* transfer_pace.h - limits the rate at which snapshots and backups are sent. Such transfers
 * compete with commits for the disk and the network, so they slow down when commits get slower. */
#ifndef NODE_SNAPSHOT_TRANSFER_PACE_H
#define NODE_SNAPSHOT_TRANSFER_PACE_H

#include <stdbool.h>
#include <stdint.h>

enum {
    PACE_INTERVAL_US = 100 * 1000,
    /* The rate never falls below this many bytes per second. A follower must finish its snapshot
     * before the leader's log has dropped the entries that follow it. */
    PACE_RATE_MIN = 32 * 1024 * 1024,
};

/* Initialise this struct with zeros. */
struct transfer_pace {
    uint64_t rate;    /* The current limit in bytes per second, or 0 for no limit. */
    uint64_t next_us; /* The earliest time at which the next chunk may be read. */
    /* The average duration of a commit while nothing is being transferred, or 0 if that is not
     * known yet. */
    uint64_t usual_us;
    /* When the current interval of PACE_INTERVAL_US began, and the number and the total duration of
     * all commits until then. */
    uint64_t since_us, commits, commits_us;
    uint64_t bytes; /* How many bytes of snapshots were read in the current interval. */
};

/* Adjusts the rate, if the current interval has ended. `commits` and `commits_us` are the number
 * and the total duration of all commits since the node started. */
void transfer_pace_update(struct transfer_pace *pace, uint64_t now_us, uint64_t commits,
                          uint64_t commits_us, bool is_transferring);
/* Counts a chunk of `bytes` that is being read now, and advances pace->next_us accordingly. */
void transfer_pace_charge(struct transfer_pace *pace, uint64_t now_us, uint64_t bytes);

#endif
