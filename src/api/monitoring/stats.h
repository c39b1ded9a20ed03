/* stats.h - the handler of GET /stats, which sends the node's counters and latencies as JSON. */
#ifndef API_MONITORING_STATS_H
#define API_MONITORING_STATS_H

struct call;

void stats_get(struct call *call);

#endif
