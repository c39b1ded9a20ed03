/* doctor_space.h - reports how a running node uses its disk space. */
#ifndef TOOLS_DOCTOR_DOCTOR_SPACE_H
#define TOOLS_DOCTOR_DOCTOR_SPACE_H

#include "doctor_report.h"
#include "observed_cluster.h"

/* The warning before writes are refused and the alarm afterwards both give this advice. */
#define QUOTA_ADVICE                                                                               \
    "delete keys (holdfast usage shows what takes the space), or raise quota in each "             \
    "configuration, then: holdfast reload"
#define DISK_ADVICE                                                                                \
    "delete keys or free disk space; if the disk is far from full, raise --state-map-size"

/* Prints the node's figures for space.  It warns if space is running low, if a snapshot that the
 * node needs does not fit, or if a defragmentation would free much of the files. */
void doctor_check_space(struct report *report, const struct observed_cluster *cluster,
                        const struct observed_node *node);

#endif
