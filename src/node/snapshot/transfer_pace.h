/* transfer_pace.h - slows down snapshots and backups while they delay commits. */
#ifndef NODE_SNAPSHOT_TRANSFER_PACE_H
#define NODE_SNAPSHOT_TRANSFER_PACE_H

#include <stdbool.h>
#include <stdint.h>

enum {
    PACE_INTERVAL_US = 100 * 1000,
    PACE_RATE_MIN = 32 * 1024 * 1024, /* a transfer must end before the log outgrows it */
};

/* Starts zeroed. */
struct transfer_pace {
    uint64_t rate;     /* bytes a second; 0: unlimited */
    uint64_t next_us;  /* when the next chunk may be read */
    uint64_t usual_us; /* the time of a commit without a transfer; 0: unknown */
    uint64_t since_us, commits, commits_us; /* at the start of this interval */
    uint64_t bytes;                         /* read in this interval */
};

/* Takes the number and the total time of all commits so far. */
void transfer_pace_update(struct transfer_pace *pace, uint64_t now_us, uint64_t commits,
                          uint64_t commits_us, bool is_transferring);
void transfer_pace_charge(struct transfer_pace *pace, uint64_t now_us, uint64_t bytes);

#endif
