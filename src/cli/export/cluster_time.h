/* cluster_time.h - tells the time by the cluster's clock, on which an export's deadlines are.  The
 * wall clock of the client's machine plays no part. */
#ifndef CLI_EXPORT_CLUSTER_TIME_H
#define CLI_EXPORT_CLUSTER_TIME_H

#include <holdfast/client.h>

struct cluster_time {
    uint64_t offset_ms; /* From this machine's monotonic clock, modulo 2^64.  0 until it is read. */
    bool has_leader;    /* The node that told the time knew a leader. */
};

/* Asks a node for the time, unless it is known.  Returns the result of a request that has failed,
 * or NULL.  The time can be behind by a round trip. */
struct holdfast_result *cluster_time_read(struct cluster_time *time, struct holdfast *db,
                                          const struct holdfast_call *call);
/* Returns milliseconds since 1970.  cluster_time_read must have succeeded. */
uint64_t cluster_time_now(const struct cluster_time *time);

#endif
