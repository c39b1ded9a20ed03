/* handlers.h - the handlers that routes.c names.  Each ends its call, immediately or later. */
#ifndef HOLDFAST_API_HANDLERS_H
#define HOLDFAST_API_HANDLERS_H

#include "call.h"

void kv_get(struct call *call);
void kv_put(struct call *call);
void kv_touch(struct call *call);
void kv_delete(struct call *call);
void kv_collection_delete(struct call *call); /* DELETE /kv: ?key= or ?prefix= */
void list_get(struct call *call);             /* GET /kv: one key by ?key=, or a list */
void usage_get(struct call *call);
void past_history(struct call *call);
void past_compact(struct call *call);
void revert_post(struct call *call);
void import_post(struct call *call);
void batch_post(struct call *call);
void txn_post(struct call *call);
void lease_list(struct call *call);
void lease_get(struct call *call);
void lease_grant(struct call *call);
void lease_post(struct call *call); /* /leases/{lease}/keepalive */
void lease_delete(struct call *call);
void lock_take(struct call *call);
void lock_get(struct call *call);
void lock_release(struct call *call);
void members_add(struct call *call);
void members_delete(struct call *call);
void members_post(struct call *call);
void members_leader(struct call *call);
void members_finalize(struct call *call);
void cluster_info(struct call *call);
void cluster_members(struct call *call);
void cluster_whois(struct call *call);
void info_status(struct call *call);
void info_version(struct call *call);
void info_routes(struct call *call);
void stats_get(struct call *call);
void metrics_get(struct call *call);
void console_get(struct call *call);
void openapi_get(struct call *call);
void reload_post(struct call *call);
void health_get(struct call *call);
void health_livez(struct call *call);
void health_readyz(struct call *call);
void health_check(struct call *call);
void health_leader(struct call *call);
void backup_get(struct call *call);
void backup_verified_post(struct call *call);
void defrag_post(struct call *call);
void watch_get(struct call *call);
void watch_cookie_post(struct call *call);
void watch_cookie_delete(struct call *call);
void roles_list(struct call *call);
void roles_get(struct call *call);
void roles_put(struct call *call);
void roles_delete(struct call *call);
void tokens_list(struct call *call);
void tokens_post(struct call *call);
void tokens_delete(struct call *call);
void tokens_whoami(struct call *call);

/* ---- shared helpers */

/* True: this node is a witness, and answers the call with ERR_WITNESS. */
bool witness_port_refuses(struct call *call);
const char *info_state_name(enum raft_role role); /* leader, follower or candidate */
/* null if it is 0, or NULL or empty */
void info_member_id(struct json *out, const char *name, raft_id id);
void info_member_text(struct json *out, const char *name, const char *text);
void info_write_cluster(struct json *out, const struct identity *identity); /* id and lineage */
void info_write_leader(struct json *out, const struct call *call, const struct node_status *status,
                       const struct node_cluster *cluster);
/* NULL: there is no such member. */
const struct node_member *info_find_member(const struct node_cluster *cluster, raft_id id);
const char *info_member_label(const struct node_member *member); /* its name, or else its address */
/* When the first certificate expires, in seconds since 1970; 0 without certificates. */
int64_t info_certificate_expiry(const struct api *api);
/* What may be wrong with this node; holdfast-api(7) says what each alarm means. */
enum { ALARMS = 14 };
struct alarm {
    const char *name;
    bool is_raised;
};
void alarms_of(const struct api *api, const struct node_status *status, struct alarm out[ALARMS]);
void info_write_alarms(struct json *out, const struct api *api, const struct node_status *status);
/* Writes an item as an object.  `lease` may be NULL. */
void kv_write_item(struct json *out, const struct kv_item *item, bool with_value,
                   const struct key_lease *lease);
/* The page's keys, or only its folders: those that are text as the array `name`, and any others as
 * `name_b64`. */
void kv_write_keys(struct json *out, const char *name, const char *name_b64,
                   const struct kv_page *page, bool only_folders);
/* Answers a GET with call->op.get.item, and its remaining time to live if it has one. */
void kv_reply_item(struct call *call);
/* The request's header Accept names this media type. */
bool kv_accepts(const struct http_request *request, const char *type);
/* A GET, a list or call_resolve did not succeed. */
void kv_fail_read(struct call *call);
/* A required member of type JSON_ANY that holds a WHEN, as a string or a number. */
struct json_value;
bool past_read_when(const struct json_value *value, const char *name, struct when *out,
                    struct problem *problem);
bool kv_body_is_plain(const struct call *call, struct problem *problem); /* not compressed */
struct cJSON *kv_parse_body(struct call *call, struct problem *problem); /* plain JSON; or NULL */
/* Checks decoded bytes against --max-request-size.  `subject` begins the message: "the value has".
 * Operations that pass also fit into a command. */
bool kv_request_fits(const struct call *call, const char *subject, size_t size,
                     struct problem *problem);
/* A new blob with the sealed token in the request's watch cookie; NULL: it has no such cookie. */
struct blob *watch_cookie_read(const struct http_request *request);
/* Answers a DELETE of a role or token. */
void auth_deleted(struct call *call);

#endif
