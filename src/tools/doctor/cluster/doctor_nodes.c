/* doctor_nodes.c - derives findings from each node's own /status.  It also compares the nodes'
 * disks, clocks and versions. */
#include <tools/doctor/cluster/doctor_nodes.h>

#include <base/encoding/text.h>
#include <base/overload.h>
#include <node/situation.h>
#include <tools/doctor/cluster/doctor_identity.h>
#include <tools/doctor/cluster/doctor_space.h>
#include <tools/doctor/cluster/doctor_split.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum {
    CLOCKS_APART_MS = 1000,
    /* A disk is reported as slow only if a log write takes longer than this. */
    SLOW_DISK_US = 20 * 1000,
    /* To be reported as slow, the disk must also be this many times slower than every other
     * node's. */
    SLOW_DISK_FACTOR = 5,
};

/* Writes the measurement that has caused `alarm` to `out`, such as ": a log write takes 80 ms".
 * For an alarm without a measurement, it writes "". */
static void format_measurement(const struct observed_node *node, const char *alarm, char *out,
                               size_t size)
{
    double ahead_s = node->clock_ahead_ms / 1000;
    out[0] = '\0';
    if (strcmp(alarm, "disk_slow") == 0)
        snprintf(out, size, ": a log write takes %" PRIu64 " ms", node->log_write_us / 1000);
    else if (strcmp(alarm, "network_slow") == 0)
        snprintf(out, size, ": a round trip to a majority takes %.0f ms",
                 node->round_trip_us / 1000);
    else if (strcmp(alarm, "clock_wrong") == 0)
        snprintf(out, size, ": %.1f s %s the majority", ahead_s < 0 ? -ahead_s : ahead_s,
                 ahead_s < 0 ? "behind" : "ahead of");
}

static void check_alarms(struct report *report, const struct observed_node *node)
{
    static const struct {
        const char *alarm, *what, *advice;
    } known[] = {
        { "disk_stalled", "its disk does not answer in time", "check the disk" },
        { "disk_slow", "its disk is slow", "see what else uses the disk, or replace it" },
        { "network_slow", "its network is much slower than the other nodes'",
          "check its link and its load; if it is that far away, raise --election-timeout" },
        { "clock_wrong", "its clock is wrong", "on its machine: timedatectl set-ntp true" },
        { "certificate_expires", "a certificate expires within 14 days, or has expired",
          "replace the file (holdfast cert issue --renew NAME), then: holdfast reload" },
        { "reload_refused", "its options, keys or certificates are wrong: it could not start again",
          "correct them before it restarts; to see the mistake, and to end this alarm afterwards: "
          "holdfast reload" },
        { "no_space",
          "its storage or a majority's is full; writes are refused only if a majority's is",
          DISK_ADVICE "; if its /status has pinned_by, stop that process" },
        { "quota", "its data is at the quota: writes are refused, deletes still work",
          QUOTA_ADVICE },
        { "state_damaged",
          "its state is damaged, or was removed for lack of space: it serves no clients until it "
          "has a new one",
          "keep the other members running, and check its disk; if all members are damaged, "
          "run holdfast recover on one, or restore a backup" },
        { "unknown_entry", "its program does not know an entry of the leader: it serves no clients",
          "keep its data, and install the version that the leader runs" },
        { "auth_open",
          "the cluster has roles or tokens, but this node gives all clients full "
          "access",
          "restart all nodes with --auth --optional=auth, and then without --optional; or protect "
          "them at once with: etcdctl auth enable" },
        { "importing", "an import from etcd is not finished: it serves no keys",
          "cut over with holdfast etcd-import URL, or undo it with holdfast etcd-import --abort" },
    };
    for (uint32_t n = 0; n < node->alarms.n; n++) {
        const char *alarm = node->alarms.at[n];
        const char *what = "see holdfast-api(7)", *advice = "";
        /* A full quota raises both "no_space" and "quota".  Report only "quota", which has the
         * better advice. */
        if (strcmp(alarm, "no_space") == 0 && observed_has(&node->alarms, "quota"))
            continue;
        if (strcmp(alarm, "split") == 0 || situations_raise(node->situations, alarm))
            continue; /* doctor_split.c reports the situations. */
        if (strcmp(alarm, "auth_open") == 0 && node->auth.is_optional)
            continue; /* check_optional reports that authentication is optional. */
        for (size_t i = 0; i < sizeof known / sizeof known[0]; i++)
            if (strcmp(alarm, known[i].alarm) == 0) {
                what = known[i].what;
                advice = known[i].advice;
            }
        if (strcmp(alarm, "no_space") == 0 && node->space.cause[0] != '\0') {
            what = node->space.cause;
            advice = node->space.advice;
        }
        char measurement[400];
        format_measurement(node, alarm, measurement, sizeof measurement);
        problem(report, node_label(node), advice, "alarm %s: %s%s", alarm, what, measurement);
    }
}

static void check_events(struct report *report, const struct observed_node *node)
{
    if (node->repaired)
        warning(report, node_label(node), "check its disk and memory",
                "has repaired its damaged state since it was started");
    else if (node->repairs > 0)
        noted(report, node_label(node), "if that recurs, replace its disk or memory",
              "has repaired its damaged state %s before its last start",
              COUNTED(node->repairs, "time"));
    if (node->stopping)
        warning(report, node_label(node), "", "is stopping");
}

/* Reports a node whose disk is much slower than the disks of all other nodes.  If all disks are
 * slow, this check finds nothing, but a node raises the alarm disk_slow by itself if its log
 * writes take more than 250 ms. */
static void check_disks(struct report *report, const struct observed_cluster *cluster)
{
    const struct observed_node *slowest = NULL, *next = NULL;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        if (!node->responds || node->log_write_us == 0 || node->log_write_us == UINT64_MAX)
            continue;
        if (slowest == NULL || node->log_write_us > slowest->log_write_us) {
            next = slowest;
            slowest = node;
        } else if (next == NULL || node->log_write_us > next->log_write_us) {
            next = node;
        }
    }
    if (next != NULL && slowest->log_write_us > SLOW_DISK_US &&
        slowest->log_write_us / SLOW_DISK_FACTOR > next->log_write_us)
        warning(report, node_label(slowest), "see what else uses its disk, or replace it",
                "its disk is slow: a log write takes %" PRIu64 " ms, on %s %.1f ms",
                slowest->log_write_us / 1000, node_label(next), (double)next->log_write_us / 1000);
}

static void check_clocks(struct report *report, const struct observed_cluster *cluster)
{
    const struct observed_node *slow = NULL, *fast = NULL;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        if (!node->responds || !node->clock_known)
            continue;
        if (slow == NULL || node->clock_offset_ms < slow->clock_offset_ms)
            slow = node;
        if (fast == NULL || node->clock_offset_ms > fast->clock_offset_ms)
            fast = node;
    }
    if (slow == NULL || slow == fast)
        return;
    int64_t apart = fast->clock_offset_ms - slow->clock_offset_ms;
    if (apart - fast->clock_error_ms - slow->clock_error_ms > CLOCKS_APART_MS)
        warning(report, "clocks", "synchronize the clocks of all nodes (NTP)",
                "%s is %.1f s ahead of %s: timestamps in logs are misleading", node_label(fast),
                (double)apart / 1000, node_label(slow));
}

static void check_versions(struct report *report, const struct observed_cluster *cluster)
{
    const struct observed_node *first = NULL;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        if (!node->responds)
            continue;
        if (first == NULL)
            first = node;
        if (strcmp(node->version, first->version) != 0)
            warning(report, node_label(node), "finish the upgrade", "runs version %s, %s runs %s",
                    node->version, node_label(first), first->version);
    }
}

static void check_own_quotas(struct report *report, const struct observed_cluster *cluster)
{
    const struct observed_node *first = NULL;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        uint64_t quota = node->space.own_quota;
        if (!doctor_in_cluster(cluster, node) || node->witness || quota == UINT64_MAX)
            continue;
        if (first == NULL)
            first = node;
        uint64_t other = first->space.own_quota;
        if (quota != other)
            warning(report, node_label(node),
                    "give all nodes the same quota, then: holdfast reload",
                    "its --quota is %s, and that of %s is %s: the limit changes with the leader",
                    quota > 0 ? SIZE_TEXT(quota) : "none", node_label(first),
                    other > 0 ? SIZE_TEXT(other) : "none");
    }
}

static void check_audit_reads(struct report *report, const struct observed_cluster *cluster)
{
    const struct observed_node *first = NULL;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        if (!doctor_in_cluster(cluster, node) || node->witness)
            continue;
        if (first == NULL)
            first = node;
        if (strcmp(node->audit_reads, first->audit_reads) != 0)
            warning(report, node_label(node),
                    "give all nodes an audit-log and the same audit-reads, then: holdfast reload",
                    "its --audit-reads is \"%.100s\", and that of %s is \"%.100s\": some reads "
                    "leave no line",
                    node->audit_reads, node_label(first), first->audit_reads);
    }
}

static void check_upgrade(struct report *report, const struct observed_cluster *cluster)
{
    bool is_ready = cluster->upgrade_waits_for[0] == '\0';
    if (cluster->upgrade_to > cluster->version && cluster->upgrade_to != UINT64_MAX)
        warning(report, "upgrade",
                is_ready ? "when you no longer need the way back: holdfast upgrade finalize"
                         : "start each with the new program; see: holdfast upgrade status",
                "cluster version %" PRIu64 " is not finalized, so every node can still go back%s%s",
                cluster->upgrade_to, is_ready ? "" : "; it waits for ", cluster->upgrade_waits_for);
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        const struct observed_member *member = &cluster->members[i];
        if (member->supported != 0 && member->supported < cluster->version)
            problem(report, member_label(member),
                    "keep its data, and install the version that the leader runs",
                    "its program supports only cluster version %" PRIu64 ", not %" PRIu64
                    ": the other members refuse it",
                    member->supported, cluster->version);
    }
}

static void check_limits(struct report *report, const struct observed_node *node)
{
    for (enum overload limit = 0; limit < OVERLOAD_COUNT; limit++)
        if (node->turned_away[limit] > 0)
            warning(report, node_label(node), overload_report(limit).advice,
                    "its limit on %s has turned clients away within the last ten minutes (%s since "
                    "its start)",
                    overload_report(limit).what, COUNTED(node->turned_away[limit], "time"));
}

static void check_optional_peer_tls(struct report *report, const struct observed_cluster *cluster,
                                    const struct observed_node *node)
{
    char plain[256] = "";
    if (!node->peer_tls_is_optional)
        return;
    for (uint32_t i = 0; i < cluster->n_nodes; i++)
        if (cluster->nodes[i].responds && cluster->nodes[i].lacks_peer_tls)
            text_append(plain, sizeof plain, ", ", node_label(&cluster->nodes[i]));
    warning(report, node_label(node),
            "when all members have a cluster key or certificates, restart it without peer-tls in "
            "--optional",
            "accepts nodes without TLS%s%s", plain[0] != '\0' ? "; still without: " : "", plain);
}

static void check_optional(struct report *report, const struct observed_node *node,
                           const struct observed_optional *optional, const char *name,
                           const char *what)
{
    char advice[128], seen[160] = "none since its start";
    if (!optional->is_optional)
        return;
    if (optional->open > 0)
        snprintf(seen, sizeof seen, "%" PRIu64 " open now, the last came from %s", optional->open,
                 optional->last_from);
    else if (optional->requests > 0)
        snprintf(seen, sizeof seen, "the last came from %s, %" PRIu64 " s ago", optional->last_from,
                 optional->quiet_ms / 1000);
    snprintf(advice, sizeof advice,
             "when no client needs that, restart it without %s in --optional", name);
    warning(report, node_label(node), advice, "accepts requests without %s: %s", what, seen);
}

static void check_root_token(struct report *report, const struct observed_node *node)
{
    if (node->is_root_token_unused)
        problem(report, node_label(node),
                "restart all nodes with --auth --optional=auth, and then without --optional; or, "
                "if the cluster is meant to be open, remove --root-token-file",
                "has a root token, but requires no login: all clients have full access");
}

void doctor_check_nodes(struct report *report, const struct observed_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        if (!node->responds)
            continue;
        doctor_check_situations(report, cluster, node);
        check_alarms(report, node);
        check_events(report, node);
        doctor_check_space(report, cluster, node);
        check_limits(report, node);
        check_root_token(report, node);
        check_optional_peer_tls(report, cluster, node);
        check_optional(report, node, &node->client_tls, "client-tls", "TLS");
        check_optional(report, node, &node->auth, "auth", "a credential");
    }
}

static void check_open_nodes(struct report *report, const struct observed_cluster *cluster)
{
    char protected[256] = "";
    for (uint32_t i = 0; i < cluster->n_nodes; i++)
        if (cluster->nodes[i].anonymous == ANONYMOUS_REFUSED)
            text_append(protected, sizeof protected, ", ", node_label(&cluster->nodes[i]));
    for (uint32_t i = 0; protected[0] != '\0' && i < cluster->n_nodes; i++)
        if (cluster->nodes[i].anonymous == ANONYMOUS_SERVED)
            problem(report, node_label(&cluster->nodes[i]),
                    "restart it with --auth or --tls-client-required, like the others",
                    "serves clients without a credential, unlike %s", protected);
}

void doctor_compare_nodes(struct report *report, const struct observed_cluster *cluster)
{
    check_open_nodes(report, cluster);
    check_disks(report, cluster);
    check_clocks(report, cluster);
    check_versions(report, cluster);
    check_own_quotas(report, cluster);
    check_audit_reads(report, cluster);
    check_upgrade(report, cluster);
}
