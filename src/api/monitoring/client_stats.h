/* client_stats.h - writes this node's part of "who does what".  Both functions initialise the JSON,
 * and leave its outermost object open. */
#ifndef API_MONITORING_CLIENT_STATS_H
#define API_MONITORING_CLIENT_STATS_H

struct call;
struct json;

/* Writes the response of GET /stats/clients. */
void client_stats_write_clients(struct json *out, const struct call *call);

/* Takes over `out`. */
typedef void client_stats_fn(struct call *call, struct json *out);
/* Writes the response of GET /stats/slow for the call's credential, and passes it to `finish`, or
 * fails the call.  Uses call->ctx. */
void client_stats_write_slow(struct call *call, client_stats_fn *finish);

#endif
