/* etcd_metrics.c - our numbers under etcd's names, for the alerts and dashboards that were written
 * for etcd.  The table has all that etcd's mixin uses, except the series with labels, which
 * prometheus.c writes. */
#include "metrics.h"

#include <sys/param.h>

#define ROW(name, kind, unit, member, help)                                                        \
    { NULL, NULL, name, help, METRIC_##kind, UNIT_##unit, offsetof(struct collected, member) }

const struct metric etcd_metrics_table[] = {
    ROW("server_has_leader", GAUGE, ONE, etcd.has_leader, "As holdfast_has_leader."),
    ROW("server_is_leader", GAUGE, ONE, etcd.is_leader, "As holdfast_is_leader."),
    ROW("server_is_learner", GAUGE, ONE, etcd.is_learner, "1 if this node is a learner."),
    ROW("server_leader_changes_seen_total", COUNTER, ONE, node.leaders_seen,
        "Times that this node has learned of a new leader."),
    ROW("server_proposals_committed_total", COUNTER, ONE, status.commit,
        "As holdfast_commit_index."),
    ROW("server_proposals_applied_total", COUNTER, ONE, status.applied,
        "As holdfast_applied_index."),
    ROW("server_proposals_pending", GAUGE, ONE, node.proposals_waiting,
        "As holdfast_proposals_waiting."),
    ROW("server_proposals_failed_total", COUNTER, ONE, node.proposals_failed,
        "Writes that failed by a timeout, by overload or for lack of a leader."),
    ROW("server_quota_backend_bytes", GAUGE, ONE, etcd.quota_bytes,
        "The most data that fits, by the quota, the disk or the map size."),
    ROW("mvcc_db_total_size_in_bytes", GAUGE, ONE, status.data_bytes,
        "As holdfast_state_data_bytes, because alerts compare it with the quota."),
    ROW("mvcc_db_total_size_in_use_in_bytes", GAUGE, ONE, status.data_bytes,
        "The same: free pages never cause a refusal."),
    ROW("disk_wal_fsync_duration_seconds", HISTOGRAM, US, node.log_us,
        "As holdfast_log_write_seconds."),
    ROW("disk_backend_commit_duration_seconds", HISTOGRAM, US, node.flush_us,
        "As holdfast_state_flush_seconds."),
    ROW("network_client_grpc_received_bytes_total", COUNTER, ONE, http.bytes_in,
        "As holdfast_http_received_bytes_total."),
    ROW("network_client_grpc_sent_bytes_total", COUNTER, ONE, http.bytes_out,
        "As holdfast_http_sent_bytes_total."),
    ROW("network_peer_received_bytes_total", COUNTER, ONE, network.bytes_in,
        "As holdfast_peer_received_bytes_total."),
    ROW("network_peer_sent_bytes_total", COUNTER, ONE, network.bytes_out,
        "As holdfast_peer_sent_bytes_total."),
    ROW("network_peer_round_trip_time_seconds", HISTOGRAM, US, node.round_trip_us,
        "As holdfast_peer_round_trip_seconds."),
};

const size_t etcd_metrics_n = sizeof etcd_metrics_table / sizeof etcd_metrics_table[0];

void etcd_metrics_derive(struct collected *collected)
{
    const struct node_status *status = &collected->status;
    bool is_disk_full = status->no_space && !status->at_quota;
    uint64_t fits = status->data_bytes + (is_disk_full ? 0 : status->free_bytes);
    collected->etcd.has_leader = status->leader != 0;
    collected->etcd.is_leader = status->role == RAFT_LEADER;
    collected->etcd.is_learner = status->learner;
    collected->etcd.quota_bytes = status->quota > 0 ? MIN(status->quota, fits) : fits;
}
