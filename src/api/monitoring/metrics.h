/* metrics.h - what a node counts, in one table that /stats and /metrics are made from.
 *
 * To add a number: gather it, and add a row to metrics.c; describe it in holdfast-metrics(7). */
#ifndef API_METRICS_H
#define API_METRICS_H

#include "../call.h"
#include "../http_worker.h"

#include <holdfast/err.h>
#include <holdfast/histogram.h>
#include <holdfast/http.h>
#include <holdfast/leader_view.h>
#include <holdfast/node.h>
#include <holdfast/peer.h>
#include <holdfast/trace.h>

/* Everything that one request for statistics gathers, from the node and from all threads. */
struct collected {
    struct node_status status;
    struct node_stats node;
    struct node_cluster cluster;
    struct leader_view view; /* if `has_progress` */
    bool has_progress;
    struct network_stats network;
    uint64_t loop_cpu_us;
    bool has_network;
    uint64_t open, http_cpu_us;
    struct route_counts counts[ROUTES_MAX + 1];
    struct histogram latency[ROUTE_CLASSES];
    struct method_counts methods[METHODS_MAX];
    struct http_stats http;
    uint64_t errors[ERR_COUNT], rate_limited, certificate_expiry_s, log_lines_dropped;
    struct tracer_stats tracer;
    struct { /* of etcd_metrics_derive */
        uint64_t has_leader, is_leader, is_learner, quota_bytes;
    } etcd;
    /* of collect_metrics.c */
    unsigned next_worker;
    void (*finish)(struct call *call);
};

enum metric_kind { METRIC_COUNTER, METRIC_GAUGE, METRIC_HISTOGRAM };
enum metric_unit { UNIT_ONE, UNIT_MS, UNIT_US }; /* times are seconds in /metrics */

struct metric {
    const char *section, *name; /* in /stats; NULL: only in /metrics */
    const char *metric;         /* in /metrics, after "holdfast_"; NULL: only in /stats */
    const char *help;
    enum metric_kind kind;
    enum metric_unit unit;
    size_t at; /* in struct collected: a uint64_t or a struct histogram */
};

extern const struct metric metrics_table[];
extern const size_t metrics_n;
extern const char *const route_class_names[ROUTE_CLASSES];
const void *metric_value(const struct metric *metric, const struct collected *collected);

/* Rows for /metrics whose names follow "etcd_". */
extern const struct metric etcd_metrics_table[];
extern const size_t etcd_metrics_n;
void etcd_metrics_derive(struct collected *collected);

/* collect_metrics.c: fills a struct collected, which becomes call->ctx, then calls `finish`.
 */
void metrics_collect(struct call *call, void (*finish)(struct call *call));

#endif
