/* services.h - the handlers of the methods of etcd's API.  The table in methods.c maps each method
 * to its handler.
 *
 * All handlers implement one interface.  A handler runs on the thread of the call's HTTP worker,
 * and finds the decoded request in call->rpc->request.  It must eventually answer the call or open
 * a stream, as rpc.h describes. */
#ifndef API_ETCD_SERVICES_SERVICES_H
#define API_ETCD_SERVICES_SERVICES_H

#include <api/call.h>

/* ---- Keys and transactions (kv_service.c) */
void etcd_range(struct call *call);
void etcd_range_stream(struct call *call);
void etcd_put(struct call *call);
void etcd_delete(struct call *call);
void etcd_txn(struct call *call);
void etcd_compact(struct call *call);

/* ---- Logging in (auth_login.c) */
void etcd_login(struct call *call);

/* ---- Changing users and roles (auth_service.c) */
void etcd_auth_enable(struct call *call);
void etcd_auth_disable(struct call *call);
void etcd_user_add(struct call *call);
void etcd_user_delete(struct call *call);
void etcd_password(struct call *call);
void etcd_user_grant(struct call *call);
void etcd_user_revoke(struct call *call);
void etcd_role_add(struct call *call);
void etcd_role_delete(struct call *call);
void etcd_role_grant(struct call *call);
void etcd_role_revoke(struct call *call);

/* ---- Reading users and roles (auth_queries.c) */
void etcd_auth_status(struct call *call);
void etcd_user_get(struct call *call);
void etcd_user_list(struct call *call);
void etcd_role_get(struct call *call);
void etcd_role_list(struct call *call);

/* ---- Watches (watch_service.c) */
void etcd_watch(struct call *call);

/* ---- Leases (lease_service.c) */
void etcd_lease_grant(struct call *call);
void etcd_lease_revoke(struct call *call);
void etcd_lease_keepalive(struct call *call);
void etcd_lease_ttl(struct call *call);
void etcd_lease_list(struct call *call);

/* ---- Members and leadership (cluster_service.c) */
void etcd_member_list(struct call *call);
void etcd_member_add(struct call *call);
void etcd_member_remove(struct call *call);
void etcd_member_update(struct call *call);
void etcd_member_promote(struct call *call);
void etcd_move_leader(struct call *call);

/* ---- Status, alarms, hashes and health (maintenance_service.c) */
void etcd_status(struct call *call);
void etcd_alarm(struct call *call);
void etcd_defragment(struct call *call);
void etcd_hash(struct call *call);
void etcd_hash_keys(struct call *call);
void etcd_downgrade(struct call *call);
void etcd_health(struct call *call);
void etcd_health_watch(struct call *call);

/* ---- Backups (snapshot_service.c) */
void etcd_snapshot(struct call *call);

/* ---- Locks and elections (lock_service.c) */
void etcd_lock(struct call *call);
void etcd_unlock(struct call *call);
void etcd_proclaim(struct call *call);
void etcd_resign(struct call *call);
void etcd_leader(struct call *call);
void etcd_observe(struct call *call);

#endif
