/* prometheus.h - the handler of GET /metrics, which sends the node's metrics in Prometheus's
 * text format. */
#ifndef API_MONITORING_PROMETHEUS_H
#define API_MONITORING_PROMETHEUS_H

struct call;

void metrics_get(struct call *call);

#endif
