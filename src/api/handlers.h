/* handlers.h - the handlers that routes.c names.  Each ends its call, immediately or later. */
#ifndef HOLDFAST_API_HANDLERS_H
#define HOLDFAST_API_HANDLERS_H

#include "call.h"
#include "http_worker.h"
#include "problem.h"

#include <holdfast/api.h>
#include <holdfast/blob.h>
#include <holdfast/http.h>
#include <holdfast/json.h>
#include <holdfast/kv.h>
#include <holdfast/node.h>
#include <holdfast/raft.h>
#include <holdfast/statemachine.h>
#include <holdfast/storage.h>
#include <holdfast/when.h>

#include <cjson/cJSON.h>

void kv_get(struct call *call);
void kv_put(struct call *call);
void kv_touch(struct call *call);
void kv_delete(struct call *call);
/* Handles DELETE /kv, which takes either ?key= or ?prefix=. */
void kv_collection_delete(struct call *call);
/* Handles GET /kv, which lists keys, or reads one key if ?key= is given. */
void list_get(struct call *call);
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
void lease_post(struct call *call); /* Handles POST /leases/{lease}/keepalive. */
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

/* If this node is a witness (a voter without data) and cannot serve the request, answers with an
 * error and returns true.  Otherwise returns false. */
bool witness_port_refuses(struct call *call);
const char *info_state_name(enum raft_role role); /* Returns "leader", "follower" or "candidate". */
/* These two write the JSON member `name`.  They write null if `id` is 0, or if `text` is NULL or
 * empty. */
void info_member_id(struct json *out, const char *name, raft_id id);
void info_member_text(struct json *out, const char *name, const char *text);
/* Writes the JSON member "cluster_id".  For a recovered or restored cluster, also writes "lineage",
 * which tells the cluster from its predecessor. */
void info_write_cluster(struct json *out, const struct identity *identity);
void info_write_leader(struct json *out, const struct call *call, const struct node_status *status,
                       const struct node_cluster *cluster);
/* Returns NULL if the cluster has no member with this id. */
const struct node_member *info_find_member(const struct node_cluster *cluster, raft_id id);
/* Returns the member's name, or its raft address if it has not announced a name. */
const char *info_member_label(const struct node_member *member);
/* Returns when the earliest of this node's TLS certificates expires, in seconds since 1970.
 * Returns 0 if the node has no certificate. */
int64_t info_certificate_expiry(const struct api *api);
/* An alarm is a condition of this node that needs an operator's attention.  holdfast-api(7)
 * explains each alarm. */
enum { ALARMS = 14 };
struct alarm {
    const char *name;
    bool is_raised;
};
void alarms_of(const struct api *api, const struct node_status *status, struct alarm out[ALARMS]);
void info_write_alarms(struct json *out, const struct api *api, const struct node_status *status);
/* Writes a key, its value or value size, and its revisions as a JSON object.  If `lease` is not
 * NULL, also writes the time to live of the key's lease. */
void kv_write_item(struct json *out, const struct kv_item *item, bool with_value,
                   const struct key_lease *lease);
/* Writes the keys of `page` as JSON arrays.  Keys that are valid text go into the array `name`, and
 * any others, in base64, into `name_b64`.  With `only_prefixes`, writes only the common prefixes
 * that a list with ?delimiter= has produced. */
void kv_write_keys(struct json *out, const char *name, const char *name_b64,
                   const struct kv_page *page, bool only_prefixes);
/* Answers a GET with the key in call->op.get.item.  If the key has a lease, may first ask the
 * leader for the remaining time to live. */
void kv_reply_item(struct call *call);
/* Returns true if the request's Accept header lists the media type `type`. */
bool kv_accepts(const struct http_request *request, const char *type);
/* Sends the error of a failed OP_GET, OP_LIST or call_resolve.  If the requested revision is
 * compacted or in the future, the message names the oldest or the latest revision. */
void kv_fail_read(struct call *call);
/* Parses the required JSON member `name`, which names a point in the history: a revision, a time,
 * an age such as "15m", or "now".  `value` must have been read as JSON_ANY, because it may be a
 * number or a string. */
struct json_value;
bool past_read_when(const struct json_value *value, const char *name, struct when *out,
                    struct problem *problem);
/* Returns false, with the error in `problem`, if the request's body is compressed. */
bool kv_body_is_plain(const struct call *call, struct problem *problem);
/* Parses the request's body as a JSON object, which the caller frees with cJSON_Delete.  Returns
 * NULL, with the error in `problem`, if the body is compressed or invalid. */
struct cJSON *kv_parse_body(struct call *call, struct problem *problem);
/* Returns false, with the error in `problem`, if `size` decoded bytes of keys and values exceed
 * --max-request-size.  `subject` begins the message, as in "the value has".  A request that passes
 * this check always fits into one log entry. */
bool kv_request_fits(const struct call *call, const char *subject, size_t size,
                     struct problem *problem);
/* Returns a new blob with the encrypted token from the cookie that POST /watch/cookie has set.
 * Returns NULL if the request has no such cookie. */
struct blob *watch_cookie_read(const struct http_request *request);
/* Sends the response after the write that deletes a role or a token has completed. */
void auth_deleted(struct call *call);

#endif
