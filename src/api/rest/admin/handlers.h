/* handlers.h - the handlers of the REST routes for operators.  They follow the rules in
 * api/rest/handlers.h. */
#ifndef API_REST_ADMIN_HANDLERS_H
#define API_REST_ADMIN_HANDLERS_H

struct call;

/* ---- The cluster (cluster_info.c, member_changes.c) */
void cluster_info(struct call *call);     /* GET /cluster/info */
void cluster_members(struct call *call);  /* GET /cluster/members */
void cluster_whois(struct call *call);    /* GET /raft/whois */
void members_add(struct call *call);      /* POST /cluster/members */
void members_delete(struct call *call);   /* DELETE /cluster/members/{member} */
void members_post(struct call *call);     /* POST .../{member}/promote and .../replace */
void members_leader(struct call *call);   /* POST /cluster/leader */
void members_finalize(struct call *call); /* POST /cluster/finalize */

/* ---- Backups (backup.c) */
void backup_get(struct call *call);           /* GET /snapshot */
void backup_entries_get(struct call *call);   /* GET /snapshot/entries */
void backup_verified_post(struct call *call); /* POST /snapshot/verified */

/* ---- /auth (roles.c, tokens.c) */
void roles_list(struct call *call);
void roles_get(struct call *call);
void roles_put(struct call *call);
void roles_delete(struct call *call);
void tokens_list(struct call *call);
void tokens_post(struct call *call);
void tokens_delete(struct call *call);
void tokens_whoami(struct call *call);
/* Not handlers: they answer a completed deletion.  auth_deleted is for a role or a token. */
void admin_reply_deleted(struct call *call);
void auth_deleted(struct call *call);

/* ---- One file each */
void defrag_post(struct call *call); /* POST /defrag */
void import_post(struct call *call); /* POST /import */
void openapi_get(struct call *call); /* GET /openapi.json */
void reload_post(struct call *call); /* POST /admin/reload */

/* quota_routes.c */
void quotas_list(struct call *call);
void quotas_get(struct call *call);
void quotas_put(struct call *call);
void quotas_delete(struct call *call);

#endif
