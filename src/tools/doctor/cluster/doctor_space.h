/* doctor_space.h - reports how a running node uses its disk space. */
#ifndef TOOLS_DOCTOR_CLUSTER_DOCTOR_SPACE_H
#define TOOLS_DOCTOR_CLUSTER_DOCTOR_SPACE_H

#include <tools/doctor/cluster/observed_cluster.h>
#include <tools/doctor/doctor_report.h>

/* Advice for a lack of space.  It is printed both with the early warning and with the alarm that
 * writes are being refused. */
#define QUOTA_ADVICE                                                                               \
    "delete keys (holdfast usage shows what takes the space), or raise quota in each "             \
    "configuration, then: holdfast reload"
#define DISK_ADVICE                                                                                \
    "delete keys or free disk space; if the disk is far from full, raise --state-map-size"

/* Prints the node's disk usage.  Warns if space is running low, if a snapshot that the node needs
 * does not fit, or if defragmenting would shrink the files considerably. */
void doctor_check_space(struct report *report, const struct observed_cluster *cluster,
                        const struct observed_node *node);

#endif
