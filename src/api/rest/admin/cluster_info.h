/* cluster_info.h - the handlers of GET /cluster/info, /cluster/members and /raft/whois, which
 * describe the cluster and its members. */
#ifndef API_REST_ADMIN_CLUSTER_INFO_H
#define API_REST_ADMIN_CLUSTER_INFO_H

struct call;

void cluster_info(struct call *call);
void cluster_members(struct call *call);
void cluster_whois(struct call *call);

#endif
