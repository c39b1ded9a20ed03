/* health.h - the handlers of the health probes, for load balancers and orchestrators. */
#ifndef API_MONITORING_HEALTH_H
#define API_MONITORING_HEALTH_H

struct call;

void health_get(struct call *call);
void health_livez(struct call *call);
void health_readyz(struct call *call);
/* Handles GET /livez/{check} and GET /readyz/{check}, which run one named check. */
void health_check(struct call *call);
/* Handles GET /leader, which succeeds only on the leader. */
void health_leader(struct call *call);

#endif
