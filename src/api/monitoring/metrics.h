/* metrics.h - the table of a node's metrics, from which both GET /stats (JSON) and GET /metrics
 * (Prometheus) are generated.
 *
 * To add a metric, make its value part of struct collected, add a row to the table in metrics.c,
 * and run tests/lint/generated_pages.py --fix, which copies its help text to holdfast-metrics(7).
 * The help text of a metric with labels names them. */
#ifndef API_MONITORING_METRICS_H
#define API_MONITORING_METRICS_H

#include <api/call.h>
#include <api/http_worker.h>
#include <base/err.h>
#include <http/http.h>
#include <node/node.h>
#include <peer/peer.h>
#include <trace/trace.h>
#include <wire/leader_view.h>

/* All numbers for one response to /stats or /metrics, gathered from the node and from every HTTP
 * worker. */
struct collected {
    struct node_status status;
    struct node_stats node;
    struct node_cluster cluster;
    /* The leader's record of each member's replication progress.  It is valid only if
     * `has_progress` is set. */
    struct leader_view view;
    bool has_progress;
    struct network_stats network;
    uint64_t loop_cpu_us;
    uint64_t open, http_cpu_us;
    struct route_counts counts[ROUTES_MAX + 1];
    struct class_counts classes[ROUTE_CLASSES];
    struct method_counts methods[METHODS_MAX];
    struct http_stats http;
    uint64_t errors[ERR_COUNT], rate_limited, certificate_expiry_s, log_lines_dropped;
    uint64_t watch_encodings;
    struct tracer_stats tracer;
    struct { /* etcd_metrics_derive computes these values from `status`. */
        uint64_t has_leader, is_leader, is_learner, quota_bytes;
    } etcd;
    /* collect_metrics.c adds up the counters of one worker after another.  `next_worker` is the
     * index of the next worker to visit, and `finish` is called after the last worker. */
    unsigned next_worker;
    void (*finish)(struct call *call);
};

enum metric_kind { METRIC_COUNTER, METRIC_GAUGE, METRIC_HISTOGRAM };
/* The unit of the stored value.  UNIT_ONE is a plain number, and /metrics converts the other two to
 * seconds. */
enum metric_unit { UNIT_ONE, UNIT_MS, UNIT_US };

struct metric {
    /* The names of the JSON object and of the member that hold the value in /stats.  They are NULL
     * if /stats omits the value. */
    const char *section, *name;
    /* The metric's name in /metrics, or NULL if /metrics omits the value.  A prefix such as
     * "holdfast_" is added on output. */
    const char *metric;
    const char *help;
    enum metric_kind kind;
    enum metric_unit unit;
    /* The value's offset in struct collected.  The value is a struct histogram for
     * METRIC_HISTOGRAM, and otherwise a uint64_t. */
    size_t at;
};

extern const struct metric metrics_table[];
extern const size_t metrics_n;
extern const char *const route_class_names[ROUTE_CLASSES];
const void *metric_value(const struct metric *metric, const struct collected *collected);

/* The metrics that /metrics also exports under etcd's names, with the prefix "etcd_". */
extern const struct metric etcd_metrics_table[];
extern const size_t etcd_metrics_n;
void etcd_metrics_derive(struct collected *collected);

/* Gathers the values of all metrics into a new struct collected, and stores that struct in
 * call->ctx.  Then calls `finish` on the call's thread. */
void metrics_collect(struct call *call, void (*finish)(struct call *call));

#endif
