/* doctor_cluster.h - runs `holdfast doctor` against a live cluster, through its HTTP API. */
#ifndef TOOLS_DOCTOR_CLUSTER_DOCTOR_CLUSTER_H
#define TOOLS_DOCTOR_CLUSTER_DOCTOR_CLUSTER_H

#include <holdfast/client.h>
#include <tools/connect.h>
#include <tools/doctor/cluster/observed_cluster.h>
#include <tools/doctor/doctor_report.h>

/* Queries all nodes, prints the findings and their summary, and returns the exit status.
 * `timeout_ms` applies to each request. */
int doctor_online(struct report *report, struct connect *connect, uint32_t timeout_ms);

/* What doctor remembers of its earlier samples of a cluster.  It begins zeroed. */
struct doctor_sampling {
    unsigned n_samples;
    uint64_t previous_term; /* The leader's term in the previous sample, or 0. */
};
/* Call once after each sample.  Returns true if `cluster` may show a transient state, so that
 * doctor should query the nodes again before it reports anything. */
bool doctor_needs_another_sample(const struct observed_cluster *cluster,
                                 struct doctor_sampling *sampling);

/* Parses a response of /status into *out, and returns false if it is not from a Holdfast node.
 * `before_ms` and `after_ms` are our wall clock before and after the request, from which the offset
 * of the node's clock is estimated. */
bool doctor_read_status(struct holdfast_bytes json, uint64_t before_ms, uint64_t after_ms,
                        struct observed_node *out);
/* Parses a response of /cluster/info into *out.  This replaces `out->members`, and leaves
 * `out->nodes` unchanged. */
void doctor_read_info(struct holdfast_bytes json, struct observed_cluster *out);

#endif
