/* leases.c - the handlers of /leases, which grant, renew, show, list and revoke leases.
 *
 * Only the leader knows how much time a lease has left.  So GET /leases/{lease} first asks the
 * leader for that time, and then reads the lease's keys on this node. */
#include <admission/new_credentials.h>
#include <api/api.h>
#include <api/call.h>
#include <api/parameters.h>
#include <api/problem.h>
#include <api/respond.h>
#include <api/rest/cursor.h>
#include <api/rest/handlers.h>
#include <api/rest/json_reader.h>
#include <api/rest/kv_response.h>
#include <base/blob.h>
#include <base/encoding/json.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/slice.h>
#include <http/http.h>
#include <node/op.h>
#include <wire/command/command.h>
#include <wire/command/command_lease.h>
#include <wire/command/command_result.h>
#include <wire/kv.h>

#include <cjson/cJSON.h>

/* ---- Showing and revoking one lease */

/* Parses the lease id from a path of the form /leases/{lease}<suffix>, where `suffix` is "" or, for
 * example, "/keepalive".  If the path is invalid, sends the error response and returns false. */
static bool read_id(struct call *call, const char *suffix, uint64_t *id)
{
    struct slice rest = call_path_rest(call);
    if (!path_strip_suffix(&rest, suffix))
        call_reject(call, ERR_NO_ROUTE, "POST /leases/{lease}/keepalive renews a lease",
                    "there is nothing at this path");
    else if (!text_read_id(rest, id) || *id == 0)
        call_fail_err(call, ERR_NO_LEASE, err_text(ERR_NO_LEASE));
    else
        return true;
    return false;
}

static void write_lease(struct json *out, const struct lease_entry *lease)
{
    json_id(out, "lease", lease->info.id);
    json_u64(out, "ttl_ms", lease->info.ttl_ms);
    json_u64(out, "keys_count", lease->n_keys);
}

struct lease_query {
    /* Identifies the cluster and the lease.  Each paging cursor contains this number, so a cursor
     * from another cluster or lease is rejected. */
    uint64_t digest;
    uint64_t left_ms;
    /* The page begins after this key, which comes from the request's cursor.  Empty for the first
     * page. */
    struct slice after;
    unsigned char key[]; /* Holds the bytes of `after`. */
};

static void reply_lease(struct call *call)
{
    const struct lease_get_op *lease = &call->op.lease;
    const struct lease_query *query = call->ctx;
    struct json out;
    if (call_op_failed(call))
        return;
    if (!lease->found) {
        call_fail_err(call, ERR_NO_LEASE, err_text(ERR_NO_LEASE));
        return;
    }
    json_init_object(&out);
    write_lease(&out, &lease->entry);
    json_u64(&out, "left_ms", query->left_ms);
    kv_write_keys(&out, "keys", "keys_b64", encoded_items_slice(&lease->keys.items), false);
    json_bool(&out, "more", lease->keys.more);
    if (lease->keys.more)
        cursor_write(&out, query->digest, 0, blob_slice(lease->keys.last));
    call_reply_object(call, 200, &out);
}

/* The second step of a GET of one lease.  Saves the lease's remaining time, which the leader has
 * just returned, and reads a page of the lease's keys. */
static void read_keys(struct call *call)
{
    struct lease_query *query = call->ctx;
    uint64_t id = call->op.keepalive.lease;
    if (call_op_failed(call))
        return;
    query->left_ms = call->op.keepalive.remaining_ms;
    call_prepare(call, OP_LEASE_GET)->lease.id = id;
    call->op.lease.after = query->after.size > 0 ? blob_copy(query->after) : NULL;
    call_submit_op(call, reply_lease);
}

void lease_get(struct call *call)
{
    struct slice cursor = call->parameters.cursor;
    struct problem problem;
    uint64_t id, revision;
    if (!read_id(call, "", &id))
        return;
    struct lease_query *query = memory_new(sizeof *query + cursor.size);
    call->ctx = query;
    query->digest = call->worker->api->identity.cluster ^ id;
    if ((call->parameters.given & PARAM_CURSOR) &&
        !cursor_decode(query->digest, cursor, query->key, &query->after, &revision, &problem))
        call_reject(call, ERR_BAD_REQUEST, "omit it to start over",
                    "parameter \"cursor\" must come from the previous page of this lease");
    else
        call_query_ttl(call, id, read_keys);
}

static void on_revoked(struct call *call)
{
    uint64_t id;
    struct json out;
    /* read_id cannot fail here, because lease_delete has already accepted the same path. */
    if (call_op_failed(call) || !read_id(call, "", &id))
        return;
    json_init_object(&out);
    json_id(&out, "lease", id);
    json_u64(&out, "deleted", call->op.write.result->results[0].deleted);
    json_u64(&out, "revision", call->op.write.result->revision);
    call_reply_object(call, 200, &out);
}

void lease_delete(struct call *call)
{
    uint64_t id;
    if (read_id(call, "", &id))
        call_write(call, command_encode_end_lease(id), on_revoked);
}

/* ---- Granting and renewing */

static void reply_ttl(struct call *call, int status, uint64_t id, uint64_t ttl_ms, uint64_t token)
{
    struct json out;
    json_init_object(&out);
    json_id(&out, "lease", id);
    json_u64(&out, "ttl_ms", ttl_ms);
    if (token != 0)
        json_u64(&out, "token", token);
    call_reply_object(call, status, &out);
}

static void on_renewed(struct call *call)
{
    const struct keepalive_op *keepalive = &call->op.keepalive;
    /* A retried POST /leases (`replayed`) also ends here: its first attempt created the lease, and
     * the retry renews it (see on_granted).  If the renewal fails, the error response must not say
     * "not applied", because the client would conclude that no lease was created.  So make an error
     * say "outcome unknown", unless ERR_NO_LEASE shows that the lease is gone. */
    if (call->replayed && call->op.err != ERR_NO_LEASE)
        call->op.outcome = OUTCOME_UNKNOWN;
    if (!call_op_failed(call))
        reply_ttl(call, call->replayed ? 201 : 200, keepalive->lease, keepalive->ttl_ms,
                  keepalive->lock_token);
}

/* Sends the response to POST /leases.
 *
 * If the request is a retry, it gets the lease that its first attempt created, and part of that
 * lease's time to live has already passed.  But the client counts `ttl_ms` from the retry.  So for
 * a retry, the lease is renewed before the response is sent. */
static void on_granted(struct call *call)
{
    struct command command;
    if (call->op.err != OK ||
        command_decode(blob_slice(call->op.write.command), call->worker->ops, &command) != OK) {
        call_fail_op(call);
        return;
    }
    uint64_t id = call->op.write.result->results[0].lease_id;
    if (call->replayed)
        call_keepalive(call, id, on_renewed);
    else
        reply_ttl(call, 201, id, command.lease.ttl_ms, 0);
}

void lease_keepalive_post(struct call *call)
{
    uint64_t id;
    if (read_id(call, "/keepalive", &id))
        call_keepalive(call, id, on_renewed);
}

void lease_grant(struct call *call)
{
    static const struct json_member_spec spec = { "ttl", JSON_STRING };
    static const char example[] = "curl http://localhost:8001/leases -d '{\"ttl\":\"30s\"}'";
    struct lease_info lease = { .id = random_id() };
    struct json_value ttl;
    struct problem problem;
    struct cJSON *tree = json_parse(http_request_body(call->http), &problem);
    bool good = tree != NULL && json_read_object(tree, &spec, 1, "", &ttl, &problem);
    if (good && (!ttl.present || !parameters_read_ttl(ttl.text, &lease.ttl_ms)))
        good = problem_set(&problem, ERR_BAD_REQUEST, example,
                           "member \"ttl\" must be a duration from 1s to 9000000000s");
    cJSON_Delete(tree);
    if (good)
        call_write(call, command_encode_lease(&lease), on_granted);
    else
        call_fail_example(call, &problem, example);
}

/* ---- Listing all leases */

static void on_listed(struct call *call)
{
    const struct lease_list_op *page = &call->op.leases;
    struct json out;
    if (call_op_failed(call))
        return;
    json_init_object(&out);
    json_open(&out, "leases", '[');
    for (uint32_t i = 0; i < page->n; i++) {
        json_open(&out, NULL, '{');
        write_lease(&out, &page->at[i]);
        json_close(&out, '}');
    }
    json_close(&out, ']');
    json_bool(&out, "more", page->more);
    if (page->more)
        json_id(&out, "cursor", page->after);
    call_reply_object(call, 200, &out);
}

void lease_list(struct call *call)
{
    struct lease_list_op *page = &call_prepare(call, OP_LEASE_LIST)->leases;
    page->limit = call->parameters.limit;
    if ((call->parameters.given & PARAM_CURSOR) &&
        !text_read_id(call->parameters.cursor, &page->after))
        call_fail_err(call, ERR_BAD_REQUEST,
                      "parameter \"cursor\" must come from the previous page");
    else
        call_submit_op(call, on_listed);
}
