/* kv_response.c - writes keys and values as JSON, and sends the response to a GET of one key.
 *
 * The response is either JSON or the raw value, and its ETag is the key's revision.  If the key has
 * a lease, the JSON includes the lease's remaining time to live.  Only the leader knows that time,
 * so after reading the key, the handler asks the leader. */
#include <api/rest/kv_response.h>

#include <api/call.h>
#include <api/http_worker.h>
#include <api/parameters.h>
#include <api/problem.h>
#include <api/respond.h>
#include <auth/auth.h>
#include <base/blob.h>
#include <base/encoding/json.h>
#include <base/err.h>
#include <http/http.h>
#include <node/op.h>
#include <statemachine/statemachine_leases.h>
#include <wire/command/command_result.h>
#include <wire/kv.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* Returns true if If-None-Match is * or lists the response's ETag, which means that the client
 * already has this version. */
static bool etag_matches(const struct call *call)
{
    const char *known = http_request_header(call->http, "If-None-Match");
    char etag[ETAG_TEXT_MAX];
    return known != NULL &&
           (strcmp(known, "*") == 0 || strstr(known, call_etag(call, etag)) != NULL);
}

/* Returns true if there is no If-Match, or if it is * or lists the key's revision.  A weak ETag,
 * which begins with W/, never matches (RFC 9110, 13.1.1). */
static bool if_match_holds(const struct call *call, uint64_t revision)
{
    const char *list = http_request_header(call->http, "If-Match");
    char json[ETAG_TEXT_MAX], raw[ETAG_TEXT_MAX];
    if (list == NULL || strcmp(list, "*") == 0)
        return true;
    snprintf(json, sizeof json, "\"%" PRIu64 "\"", revision);
    snprintf(raw, sizeof raw, "\"%" PRIu64 ETAG_RAW_END, revision);
    for (const char *at = list; *at != '\0'; at += strspn(at, ", \t")) {
        struct slice tag = slice_of(at, strcspn(at, ", \t"));
        if (slice_equal(tag, slice_text(json)) || slice_equal(tag, slice_text(raw)))
            return true;
        at += tag.size;
    }
    return false;
}

static void fail_if_match(struct call *call, uint64_t revision)
{
    struct problem problem;
    problem_set(&problem, ERR_CONDITION_FAILED, "omit If-Match to read the key as it is",
                "key %s is at revision %" PRIu64 ", and If-Match does not list that ETag",
                problem_quote(call->key).text, revision);
    call_fail_with(call, &(struct failure){ .problem = &problem,
                                            .outcome = OUTCOME_NOT_APPLIED,
                                            .has_revision = true,
                                            .revision = revision });
}

static const char PACKED_TYPE[] = "application/vnd.holdfast.packed";
/* Shorter text is cheaper for a client to parse than to cut out of the tail. */
enum { TAIL_TEXT_MIN = 512 };

void kv_tail_init(struct value_tail *tail, const struct call *call)
{
    tail->is_accepted = http_request_accepts(call->http, PACKED_TYPE);
    tail->n = tail->size = 0;
}

void kv_reply_with_tail(struct call *call, struct json *out, const struct value_tail *tail)
{
    json_close(out, '}');
    json_end(out);
    for (size_t i = 0; i < tail->n; i++)
        json_append_raw(out, tail->values[i]);
    call->nosniff = tail->n > 0;
    call_reply(call, 200, tail->n > 0 ? PACKED_TYPE : "application/json", json_slice(out));
    json_fini(out);
}

static void write_value(struct json *out, struct slice value, struct value_tail *tail)
{
    bool has_room = tail != NULL && tail->is_accepted && tail->n < PAGE_KEYS_MAX;
    if (!has_room || (value.size < TAIL_TEXT_MIN && json_is_text(value))) {
        json_bytes(out, "value", value);
        return;
    }
    json_u64(out, "value_at", tail->size);
    json_u64(out, "value_size", value.size);
    tail->values[tail->n++] = value;
    tail->size += value.size;
}

static void write_fields(struct json *out, const struct kv_item *item, bool with_value,
                         const struct key_lease *lease, struct value_tail *tail)
{
    json_bytes(out, "key", item->key);
    if (with_value)
        write_value(out, item->value, tail);
    else
        json_u64(out, "value_size", item->value_size);
    json_u64(out, "revision", item->revision);
    json_u64(out, "create_revision", item->create_revision);
    json_u64(out, "version", item->version);
    if (item->lease != 0)
        json_id(out, "lease", item->lease);
    if (lease != NULL && lease->has_ended) {
        json_bool(out, "lease_ttl_unknown", true);
    } else if (lease != NULL && item->lease != 0) {
        json_u64(out, "lease_ttl_ms", lease->ttl_ms);
        json_bool(out, "own_lease", lease->is_implicit);
    }
}

void kv_write_item(struct json *out, const struct kv_item *item, bool with_value,
                   const struct key_lease *lease, struct value_tail *tail)
{
    json_open(out, NULL, '{');
    write_fields(out, item, with_value, lease, tail);
    json_close(out, '}');
}

/* Writes some of the keys in `items` as the JSON array `name`: the keys that are text if
 * `wants_text` is true, and otherwise the binary keys.  Returns true if `items` also has keys of
 * the other kind. */
static bool write_key_array(struct json *out, const char *name, struct slice items,
                            bool only_prefixes, bool wants_text)
{
    struct kv_item item;
    bool has_others = false;
    json_open(out, name, '[');
    while (kv_items_next(&items, &item)) {
        bool is_prefix = item.revision == 0;
        if (only_prefixes && !is_prefix)
            continue;
        if (json_is_text(item.key) == wants_text)
            json_bytes(out, NULL, item.key);
        else
            has_others = true;
    }
    json_close(out, ']');
    return has_others;
}

void kv_write_keys(struct json *out, const char *name, const char *name_b64, struct slice items,
                   bool only_prefixes)
{
    bool has_binary = write_key_array(out, name, items, only_prefixes, true);
    if (has_binary)
        write_key_array(out, name_b64, items, only_prefixes, false);
}

/* Sends `item` as JSON or as the raw value, or sends 304 if the client already has it.  `ttl_ms`
 * points to the key's remaining time to live, or is NULL to omit that time. */
static void reply_item(struct call *call, struct kv_item *item, const struct key_lease *lease,
                       const uint64_t *ttl_ms)
{
    struct json out;
    struct value_tail tail;

    item->key = call->key;
    call->etag = item->revision;
    if (etag_matches(call)) {
        call_reply(call, 304, NULL, slice_of("", 0));
        return;
    }
    if (call->parameters.raw) {
        call->nosniff = true;
        call_reply(call, 200, "application/octet-stream", item->value);
        return;
    }
    json_init_object(&out);
    kv_tail_init(&tail, call);
    write_fields(&out, item, true, lease, &tail);
    if (ttl_ms != NULL)
        json_u64(&out, "ttl_ms", *ttl_ms);
    kv_reply_with_tail(call, &out, &tail);
}

/* ---- Asking the leader for a key's remaining time to live */

/* The result of the GET, and the client's credential.  Both are saved here while call->op is reused
 * to ask for the time to live. */
struct saved_get {
    struct kv_item item;
    struct key_lease lease;
    struct credential credential;
    const char *identity;
    unsigned char value[];
};

static void on_ttl_read(struct call *call)
{
    struct saved_get *saved = call->ctx;
    /* ERR_NO_LEASE means that the lease expired just after the key was read.  The node has then set
     * `remaining_ms` to 0, which is the right answer. */
    bool known = call->op.err == OK || call->op.err == ERR_NO_LEASE;
    call->op.credential = saved->credential;
    call->op.identity = saved->identity;
    reply_item(call, &saved->item, &saved->lease, known ? &call->op.keepalive.remaining_ms : NULL);
}

static void query_ttl(struct call *call)
{
    struct op *op = &call->op;
    struct saved_get *saved = memory_new(sizeof *saved + op->get.item.value.size);
    call->ctx = saved;
    *saved = (struct saved_get){ op->get.item, op->get.lease, op->credential, op->identity };
    saved->item.value = slice_of(saved->value, op->get.item.value.size);
    slice_copy(saved->value, op->get.item.value);
    /* Permission to read a key includes seeing when it expires.  So query the lease with the node's
     * own credential, which needs no further permission. */
    op->credential = (struct credential){ .kind = CREDENTIAL_NODE };
    call_prepare(call, OP_KEEPALIVE)->keepalive =
        (struct keepalive_op){ .lease = saved->item.lease, .query_only = true };
    call_use_short_timeout(call);
    call_submit_linearizable(call, on_ttl_read);
}

void kv_reply_item(struct call *call)
{
    /* A stale read must work without a leader, so its response omits the remaining time to live. */
    bool stale = call->parameters.consistency == CONSISTENCY_STALE;
    if (!if_match_holds(call, call->op.get.item.revision))
        fail_if_match(call, call->op.get.item.revision);
    else if (call->op.get.item.lease != 0 && !call->parameters.raw && !stale)
        query_ttl(call);
    else
        reply_item(call, &call->op.get.item, &call->op.get.lease, NULL);
}
