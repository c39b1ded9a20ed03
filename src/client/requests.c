/* requests.c - the public functions for keys, history, batches and the cluster.
 *
 * Each one checks its arguments, builds the path, query and body of an HTTP request, and passes
 * them to request_run.  That function sends the request through retry.c, and has response_parser.c
 * fill the result. */
#include <client/requests.h>

#include <base/encoding/base64.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/slice.h>
#include <client/clean_up.h>
#include <client/handle.h>
#include <client/idempotency.h>
#include <client/result_memory.h>
#include <client/retry.h>

#include <cjson/cJSON.h>
#include <stdio.h>
#include <string.h>

/* ---- what the calls share */

static const struct holdfast_bytes NO_BODY;

struct holdfast_call request_call_with_defaults(const struct holdfast_call *call)
{
    struct holdfast_call c = HOLDFAST_CALL_INIT;
    if (call != NULL)
        memcpy(&c, call, call->size < sizeof(c) ? call->size : sizeof(c));
    return c;
}

/* Returns true if the key must be sent as ?key= instead of in the URL's path.  A proxy may rewrite
 * a path that has "." or ".." segments, or doubled, leading or trailing slashes.  It may also
 * refuse a NUL. */
static bool key_needs_query(struct holdfast_bytes key)
{
    const char *p = key.data;
    size_t segment = 0; /* The offset at which the current path segment begins. */
    for (size_t i = 0; i <= key.size; i++) {
        if (i < key.size && p[i] == '\0')
            return true;
        if (i < key.size && p[i] != '/')
            continue;
        size_t n = i - segment;
        if (n == 0 || (n == 1 && p[segment] == '.') ||
            (n == 2 && p[segment] == '.' && p[segment + 1] == '.'))
            return true;
        segment = i + 1;
    }
    return false;
}

static void add_key(struct buffer *target, struct holdfast_bytes key)
{
    if (key_needs_query(key)) {
        buffer_text(target, "/kv");
        param_bytes(target, "key", key);
    } else {
        buffer_text(target, "/kv/");
        buffer_percent(target, key, true);
    }
}

static void add_condition(struct buffer *target, const struct holdfast_call *call)
{
    if (call->conditional)
        param_number(target, "if_revision", call->if_revision, "");
}

static void add_consistency(struct buffer *target, const struct holdfast_call *call)
{
    if (call->consistency != HOLDFAST_LINEARIZABLE)
        param_add(target,
                  call->consistency == HOLDFAST_LEASE ? "consistency=lease" : "consistency=stale");
    if (call->max_stale_ms != 0)
        param_number(target, "max_stale", call->max_stale_ms, "ms");
    if (call->min_revision != 0)
        param_number(target, "min_revision", call->min_revision, "");
}

static bool key_is_valid(struct holdfast_bytes key)
{
    return key.size > 0 && key.size <= HOLDFAST_KEY_MAX && key.data != NULL;
}

static struct holdfast_result *refuse_key(struct holdfast_bytes key)
{
    if (key.size <= HOLDFAST_KEY_MAX)
        return result_failure(HOLDFAST_BAD_ARGUMENT,
                              "the key is empty, it must have 1 to 8192 bytes");
    return result_failure(HOLDFAST_TOO_LARGE, "the key is longer than 8192 bytes");
}

/* Returns the error for a write whose prefix is empty or too long.  `for_all_keys` names what the
 * application should use to change every key, such as "holdfast_delete_all".  The message for an
 * empty prefix recommends it. */
static struct holdfast_result *refuse_prefix(struct holdfast_bytes prefix, const char *for_all_keys)
{
    if (prefix.size > 0)
        return refuse_key(prefix);
    struct error_text why;
    error_text_set(&why, "the prefix is empty; to change all keys, use %s", for_all_keys);
    return result_failure(HOLDFAST_BAD_ARGUMENT, why.text);
}

static void run_and_parse(struct holdfast *db, const struct request *request,
                          const struct holdfast_call *call, enum response_kind kind,
                          struct result *result)
{
    call_run(db, request, call, result);
    if (result->public.error == HOLDFAST_OK && !result->failed)
        response_fill(result, kind);
}

static void run_operations(struct holdfast *db, struct request request,
                           const struct holdfast_call *call, struct result *result)
{
    const struct cancel cancel = { .wanted = call->cancelled, .arg = call->arg };
    struct idempotency key = { 0 };
    request.cancel = cancel.wanted != NULL ? &cancel : NULL;
    request.last_key = &key;
    run_and_parse(db, &request, call, RESPONSE_BATCH, result);
    clean_up_after_operations(db, &request, &key, call->timeout_ms, result);
    wipe_secret(key.token, strlen(key.token));
}

struct holdfast_result *request_run(struct holdfast *db, struct request request,
                                    struct buffer *target, const struct holdfast_call *call,
                                    enum response_kind kind)
{
    struct result *result = target->failed ? NULL : result_new();
    request.target = target->data;
    if (result != NULL && kind == RESPONSE_BATCH)
        run_operations(db, request, call, result);
    else if (result != NULL)
        run_and_parse(db, &request, call, kind, result);
    buffer_free(target);
    return result_finish(result);
}

/* What a request with a JSON body does.  See struct request. */
struct effects {
    bool is_write, means_all_keys;
};

/* Sends the JSON in `body` to `path` by POST, and frees the buffer `body`. */
static struct holdfast_result *post_json(struct holdfast *db, const char *path, struct buffer *body,
                                         struct effects effects, const struct holdfast_call *call,
                                         enum response_kind kind)
{
    struct holdfast_call c = request_call_with_defaults(call);
    struct request request =
        request_write("POST", "application/json", holdfast_bytes(body->data, body->size));
    struct buffer target = { 0 };
    request.wait_ms = kind == RESPONSE_BATCH ? c.wait_ms : 0;
    request.is_write = effects.is_write;
    request.means_all_keys = effects.means_all_keys;
    buffer_text(&target, path);
    target.failed = target.failed || body->failed;
    struct holdfast_result *result = request_run(db, request, &target, &c, kind);
    buffer_free(body);
    return result;
}

static struct holdfast_result *run_read(struct holdfast *db, struct buffer *target,
                                        const struct holdfast_call *call, enum response_kind kind)
{
    struct request request = { .method = "GET",
                               .takes_timeout = true,
                               .wants_leader = call->consistency != HOLDFAST_STALE,
                               .works_without_leader = call->consistency == HOLDFAST_STALE };
    request.accepts_packed =
        (kind == RESPONSE_GET || kind == RESPONSE_LIST) && (call->flags & HOLDFAST_RAW_VALUES) != 0;
    add_consistency(target, call);
    if (call->at != NULL)
        param_bytes(target, "at", holdfast_text(call->at));
    return request_run(db, request, target, call, kind);
}

/* ---- keys and values */

struct holdfast_result *holdfast_get(struct holdfast *db, struct holdfast_bytes key,
                                     const struct holdfast_call *call)
{
    struct holdfast_call c = request_call_with_defaults(call);
    struct buffer target = { 0 };
    if (!key_is_valid(key))
        return refuse_key(key);
    add_key(&target, key);
    return run_read(db, &target, &c, RESPONSE_GET);
}

struct holdfast_result *holdfast_put(struct holdfast *db, struct holdfast_bytes key,
                                     struct holdfast_bytes value, const struct holdfast_call *call)
{
    struct holdfast_call c = request_call_with_defaults(call);
    struct buffer target = { 0 };
    if (!key_is_valid(key))
        return refuse_key(key);
    if (value.data == NULL && value.size > 0)
        return result_failure(HOLDFAST_BAD_ARGUMENT, "the value has a size but no bytes");
    if (value.size > HOLDFAST_VALUE_MAX)
        return result_failure(HOLDFAST_TOO_LARGE, "the value is larger than 10 MiB");
    add_key(&target, key);
    param_add(&target, "raw");
    add_condition(&target, &c);
    if (c.ttl_ms == HOLDFAST_TTL_KEEP)
        param_add(&target, "ttl=keep");
    else if (c.ttl_ms > 0)
        param_number(&target, "ttl", c.ttl_ms, "ms");
    if (c.lease != NULL)
        param_bytes(&target, "lease", holdfast_text(c.lease));
    struct request request = request_write("PUT", "application/octet-stream", value);
    return request_run(db, request, &target, &c, RESPONSE_PUT);
}

struct holdfast_result *holdfast_touch(struct holdfast *db, struct holdfast_bytes key,
                                       uint64_t ttl_ms, const struct holdfast_call *call)
{
    struct holdfast_call c = request_call_with_defaults(call);
    struct buffer target = { 0 };
    if (!key_is_valid(key))
        return refuse_key(key);
    buffer_text(&target, "/touch");
    param_bytes(&target, "key", key);
    param_number(&target, "ttl", ttl_ms, "ms");
    add_condition(&target, &c);
    return request_run(db, request_write("POST", NULL, NO_BODY), &target, &c, RESPONSE_PUT);
}

struct holdfast_result *holdfast_delete(struct holdfast *db, struct holdfast_bytes key,
                                        const struct holdfast_call *call)
{
    struct holdfast_call c = request_call_with_defaults(call);
    struct buffer target = { 0 };
    if (!key_is_valid(key))
        return refuse_key(key);
    add_key(&target, key);
    add_condition(&target, &c);
    return request_run(db, request_write("DELETE", NULL, NO_BODY), &target, &c, RESPONSE_DELETE);
}

static struct holdfast_result *delete_under(struct holdfast *db, struct holdfast_bytes prefix,
                                            const struct holdfast_call *call)
{
    struct holdfast_call c = request_call_with_defaults(call);
    struct buffer target = { 0 };
    buffer_text(&target, "/kv");
    param_bytes(&target, "prefix", prefix);
    struct request request = request_write("DELETE", NULL, NO_BODY);
    request.means_all_keys = prefix.size == 0;
    return request_run(db, request, &target, &c, RESPONSE_DELETE);
}

struct holdfast_result *holdfast_delete_prefix(struct holdfast *db, struct holdfast_bytes prefix,
                                               const struct holdfast_call *call)
{
    return key_is_valid(prefix) ? delete_under(db, prefix, call)
                                : refuse_prefix(prefix, "holdfast_delete_all");
}

struct holdfast_result *holdfast_delete_all(struct holdfast *db, const struct holdfast_call *call)
{
    return delete_under(db, holdfast_text(""), call);
}

static void add_paging(struct buffer *target, const char *cursor, uint32_t limit, bool keys_only)
{
    param_optional(target, "cursor", holdfast_text(cursor != NULL ? cursor : ""));
    if (limit != 0)
        param_number(target, "limit", limit, "");
    if (keys_only)
        param_add(target, "keys_only=1");
}

static void reverse(struct holdfast_bytes *items, size_t n)
{
    for (size_t i = 0; i < n / 2; i++) {
        struct holdfast_bytes first = items[i];
        items[i] = items[n - 1 - i];
        items[n - 1 - i] = first;
    }
}

struct holdfast_result *holdfast_list(struct holdfast *db, const struct holdfast_range *range,
                                      const struct holdfast_call *call)
{
    struct holdfast_call c = request_call_with_defaults(call);
    struct holdfast_range all = HOLDFAST_RANGE_INIT;
    struct buffer target = { 0 };
    if (range != NULL)
        memcpy(&all, range, range->size < sizeof(all) ? range->size : sizeof(all));
    buffer_text(&target, "/kv");
    param_optional(&target, "prefix", all.prefix);
    param_optional(&target, "start", all.start);
    param_optional(&target, "end", all.end);
    param_if_set(&target, "delimiter", all.delimiter);
    param_if_set(&target, "match", all.match);
    add_paging(&target, all.cursor, all.limit, all.keys_only);
    if (all.count_only)
        param_number(&target, "count_only", 1, "");
    if (all.descending)
        param_add(&target, "order=desc");
    struct holdfast_result *result = run_read(db, &target, &c, RESPONSE_LIST);
    /* response_parser.c has sorted the prefixes in ascending order. */
    if (all.descending)
        reverse((struct holdfast_bytes *)result->prefixes, result->n_prefixes);
    return result;
}

struct holdfast_result *holdfast_usage(struct holdfast *db, struct holdfast_bytes prefix,
                                       struct holdfast_bytes start,
                                       const struct holdfast_call *call)
{
    struct holdfast_call c = request_call_with_defaults(call);
    struct buffer target = { 0 };
    c.at = NULL;
    buffer_text(&target, "/usage");
    param_bytes(&target, "prefix", prefix);
    param_bytes(&target, "start", start);
    return run_read(db, &target, &c, RESPONSE_DOCUMENT);
}

struct holdfast_result *holdfast_lock_state(struct holdfast *db, struct holdfast_bytes name,
                                            uint64_t limit, const struct holdfast_call *call)
{
    struct holdfast_call c = request_call_with_defaults(call);
    struct buffer target = { 0 };
    c.at = NULL;
    buffer_text(&target, "/locks/");
    buffer_percent(&target, name, false);
    if (limit > 1)
        param_number(&target, "limit", limit, "");
    return run_read(db, &target, &c, RESPONSE_LOCK_STATE);
}

/* ---- the past */

struct holdfast_result *holdfast_history(struct holdfast *db,
                                         const struct holdfast_history *history,
                                         const struct holdfast_call *call)
{
    struct holdfast_call c = request_call_with_defaults(call);
    struct holdfast_history h = HOLDFAST_HISTORY_INIT;
    struct buffer target = { 0 };
    if (history != NULL)
        memcpy(&h, history, history->size < sizeof(h) ? history->size : sizeof(h));
    buffer_text(&target, "/history");
    param_if_set(&target, "key", h.key);
    if (h.key.data == NULL || h.prefix.size > 0)
        param_bytes(&target, "prefix", h.prefix);
    param_if_set(&target, "match", h.match);
    add_paging(&target, h.cursor, h.limit, h.keys_only);
    return run_read(db, &target, &c, RESPONSE_HISTORY);
}

struct holdfast_result *holdfast_revert(struct holdfast *db, const struct holdfast_revert *revert,
                                        const struct holdfast_call *call)
{
    struct holdfast_revert r = HOLDFAST_REVERT_INIT;
    struct buffer body = { 0 };
    if (revert != NULL)
        memcpy(&r, revert, revert->size < sizeof(r) ? revert->size : sizeof(r));
    bool is_key = r.key.data != NULL || r.key.size > 0;
    bool is_prefix = r.prefix.data != NULL || r.prefix.size > 0;
    bool has_one_selection = r.all ? !is_key && !is_prefix : is_key != is_prefix;
    if ((r.to != NULL) == (r.undo != 0) || !has_one_selection)
        return result_failure(
            HOLDFAST_BAD_ARGUMENT,
            "a revert needs one of a key, a prefix and `all`, and one of `to` and `undo`");
    if (is_key && !key_is_valid(r.key))
        return refuse_key(r.key);
    /* Refuse an empty prefix, which would revert all keys and may be an accident.  A caller that
     * means all keys must set `all`. */
    if (is_prefix && !key_is_valid(r.prefix))
        return refuse_prefix(r.prefix, "the member `all`");
    if (r.all)
        r.prefix = holdfast_text("");
    buffer_format(&body, "{\"dry_run\":%s", r.dry_run ? "true" : "false");
    buffer_json_bytes(&body, is_key ? "key" : "prefix", is_key ? r.key : r.prefix);
    if (r.undo != 0)
        buffer_format(&body, ",\"undo\":%llu", (unsigned long long)r.undo);
    else
        buffer_json_bytes(&body, "to", holdfast_text(r.to));
    if (r.if_unchanged_since != 0)
        buffer_format(&body, ",\"if_unchanged_since\":%llu",
                      (unsigned long long)r.if_unchanged_since);
    buffer_text(&body, "}");
    const struct effects effects = { .is_write = !r.dry_run, .means_all_keys = r.all };
    return post_json(db, "/revert", &body, effects, call, RESPONSE_REVERT);
}

struct holdfast_result *holdfast_compact(struct holdfast *db, const char *to, bool dry_run,
                                         const struct holdfast_call *call)
{
    struct buffer body = { 0 };
    if (to == NULL)
        return result_failure(HOLDFAST_BAD_ARGUMENT, "a compaction needs a revision or a time");
    buffer_format(&body, "{\"dry_run\":%s", dry_run ? "true" : "false");
    buffer_json_bytes(&body, "to", holdfast_text(to));
    buffer_text(&body, "}");
    return post_json(db, "/compact", &body, (struct effects){ .is_write = !dry_run }, call,
                     RESPONSE_COMPACT);
}

/* ---- batches and transactions */

static bool json_op_reads(const cJSON *op)
{
    const char *type = tree_text(op, "type");
    return type != NULL && (strcmp(type, "get") == 0 || strcmp(type, "list") == 0);
}

/* Returns true if the operation deletes by prefix (delete_prefix or pop) and its prefix is empty,
 * and so matches every key.  A prefix that begins with a NUL also gives true: cJSON returns C
 * strings, so that prefix looks empty. */
static bool json_op_may_delete_any_key(const cJSON *op)
{
    const char *type = tree_text(op, "type"), *prefix = tree_text(op, "prefix");
    if (prefix == NULL)
        prefix = tree_text(op, "prefix_b64");
    bool deletes = type != NULL && (strcmp(type, "delete_prefix") == 0 || strcmp(type, "pop") == 0);
    return deletes && prefix != NULL && prefix[0] == '\0';
}

#define NEEDS_SEPARATOR "the prefix of a queue must end in a separator, such as \"/\" or \":\""

/* Without a separator, a pop of "email" would take the key "email_settings". */
static bool ends_in_separator(struct holdfast_bytes prefix)
{
    unsigned char last =
        prefix.size > 0 ? ((const unsigned char *)prefix.data)[prefix.size - 1] : '0';
    bool is_letter = (last | 0x20) >= 'a' && (last | 0x20) <= 'z';
    return last < 0x80 && !is_letter && (last < '0' || last > '9');
}

static bool json_op_lacks_separator(const cJSON *op)
{
    const char *type = tree_text(op, "type"), *prefix = tree_text(op, "prefix");
    const char *coded = tree_text(op, "prefix_b64");
    if (type == NULL || (strcmp(type, "append") != 0 && strcmp(type, "pop") != 0))
        return false;
    if (prefix != NULL)
        return !ends_in_separator(holdfast_text(prefix));
    /* The last four characters of base64 hold the last byte.  The node reports any other error. */
    unsigned char tail[3];
    size_t size = coded != NULL ? strlen(coded) : 0;
    return size >= 4 &&
           base64_decode(BASE64_STANDARD, slice_of(coded + size - 4, 4), tail, &size) &&
           !ends_in_separator(holdfast_bytes(tail, size));
}

/* Names an operation as a node does.  `list` is "operations", "then" or "else".  Returns false. */
static bool refuse_op(const char *list, size_t index, const char *fault, struct error_text *why)
{
    if (strcmp(list, "operations") == 0)
        return reject(why, "operation %zu: %s", index, fault);
    return reject(why, "\"%.20s\", operation %zu: %s", list, index, fault);
}

static const char *json_op_fault(const cJSON *op)
{
    if (json_op_may_delete_any_key(op))
        return "a delete_prefix or a pop has an empty prefix; to delete every key, use the "
               "operation delete-all (HOLDFAST_OP_DELETE_ALL) instead of JSON; if the prefix "
               "begins with a NUL, give it as prefix_b64";
    return json_op_lacks_separator(op) ? NEEDS_SEPARATOR : NULL;
}

/* If all operations only read, the request is no write.  It is then sent without an idempotency
 * key, which lets the node serve it without writing to the Raft log. */
static bool check_json_ops(struct holdfast_bytes json, struct effects *effects,
                           struct error_text *why)
{
    cJSON *tree = cJSON_ParseWithLength(json.data, json.size);
    bool is_object = cJSON_IsObject(tree), ok = true;
    effects->is_write = !is_object;
    for (const cJSON *list = is_object ? tree->child : NULL; list != NULL; list = list->next) {
        if (strcmp(list->string, "if") == 0)
            continue;
        size_t index = 0;
        for (const cJSON *op = list->child; ok && op != NULL; op = op->next, index++) {
            const char *fault = json_op_fault(op);
            effects->is_write |= !json_op_reads(op);
            ok = fault == NULL || refuse_op(list->string, index, fault, why);
        }
    }
    cJSON_Delete(tree);
    return ok;
}

static struct holdfast_result *post_operations(struct holdfast *db, const char *path,
                                               struct holdfast_bytes json, const char *if_empty,
                                               const struct holdfast_call *call)
{
    struct buffer body = { 0 };
    if (json.size == 0 || json.data == NULL)
        return result_failure(HOLDFAST_BAD_ARGUMENT, if_empty);
    struct effects effects = { 0 };
    struct error_text why;
    if (!check_json_ops(json, &effects, &why))
        return result_failure(HOLDFAST_BAD_ARGUMENT, why.text);
    buffer_add(&body, json.data, json.size);
    return post_json(db, path, &body, effects, call, RESPONSE_BATCH);
}

struct holdfast_result *holdfast_batch_json(struct holdfast *db, struct holdfast_bytes json,
                                            const struct holdfast_call *call)
{
    return post_operations(db, "/batch", json, "the batch is empty", call);
}

struct holdfast_result *holdfast_txn_json(struct holdfast *db, struct holdfast_bytes json,
                                          const struct holdfast_call *call)
{
    return post_operations(db, "/txn", json, "the transaction is empty", call);
}

static bool has_prefix(const struct holdfast_op *op)
{
    return op->type == HOLDFAST_OP_DELETE_PREFIX || op->type == HOLDFAST_OP_LIST ||
           op->type == HOLDFAST_OP_APPEND || op->type == HOLDFAST_OP_POP ||
           op->type == HOLDFAST_OP_DELETE_ALL;
}

static bool takes_extras(const struct holdfast_op *op)
{
    return op->type == HOLDFAST_OP_POP || op->type == HOLDFAST_OP_ADD_WITHIN ||
           op->type == HOLDFAST_OP_LIST;
}

static void add_extras(struct buffer *body, const struct holdfast_op_extras *extras)
{
    /* With the key prefix `to`, a pop keeps its item, and marks it as taken by writing a key under
     * that prefix.  Without `to`, a pop deletes its item.  So send even an empty prefix, which the
     * node will reject.  Omitting it would delete an item that the caller wanted to keep. */
    if (extras->to.data != NULL)
        buffer_json_bytes(body, "to", extras->to);
    if (extras->delimiter.data != NULL)
        buffer_json_bytes(body, "delimiter", extras->delimiter);
    if (extras->match.data != NULL)
        buffer_json_bytes(body, "match", extras->match);
    if (extras->min != NULL)
        buffer_json_bytes(body, "min", holdfast_text(extras->min));
    if (extras->max != NULL)
        buffer_json_bytes(body, "max", holdfast_text(extras->max));
}

static void add_op(struct buffer *body, const struct holdfast_op *op, bool first)
{
    buffer_format(body, "%s{\"type\":\"%s\"", first ? "" : ",", op_type_names[op->type]);
    buffer_json_bytes(body, has_prefix(op) ? "prefix" : "key", op->key);
    if (op->type == HOLDFAST_OP_SET || op->type == HOLDFAST_OP_APPEND ||
        (op->type == HOLDFAST_OP_POP && op->value.size > 0))
        buffer_json_bytes(body, "value", op->value);
    if (takes_extras(op) && op->extras != NULL)
        add_extras(body, op->extras);
    if ((op->type == HOLDFAST_OP_ADD || op->type == HOLDFAST_OP_ADD_WITHIN) && op->value.size > 0)
        buffer_json_bytes(body, "by", op->value);
    if (op->type == HOLDFAST_OP_LIST && op->value.size > 0)
        buffer_format(body, ",\"limit\":%.*s", (int)op->value.size, (const char *)op->value.data);
    if (op->conditional)
        buffer_format(body, ",\"if_revision\":%llu", (unsigned long long)op->if_revision);
    if (op->ttl_ms == HOLDFAST_TTL_KEEP)
        buffer_text(body, ",\"ttl\":\"keep\"");
    else if (op->ttl_ms > 0)
        buffer_format(body, ",\"ttl\":\"%llums\"", (unsigned long long)op->ttl_ms);
    if (op->lease != NULL)
        buffer_json_bytes(body, "lease", holdfast_text(op->lease));
    buffer_text(body, "}");
}

/* Returns true if `text` is empty, or is a number of at most 9 digits without a leading zero.  The
 * check must be strict, because `text` is the limit of a list operation, which is copied into the
 * request's JSON unescaped. */
static bool is_count(struct holdfast_bytes text)
{
    uint64_t count;
    return text.size == 0 ||
           (text.size < 10 && text_read_number(slice_of(text.data, text.size), &count) &&
            count > 0);
}

static bool op_has_valid_key(const struct holdfast_op *op)
{
    if (op->type == HOLDFAST_OP_DELETE_ALL)
        return op->key.size == 0;
    bool lists_all_keys = op->type == HOLDFAST_OP_LIST && op->key.size == 0;
    return lists_all_keys || key_is_valid(op->key);
}

static bool op_is_valid(const struct holdfast_op *op, bool in_txn)
{
    bool has_known_type = (int)op->type >= HOLDFAST_OP_SET && op->type <= HOLDFAST_OP_DELETE_ALL;
    if (!has_known_type || !op_has_valid_key(op))
        return false;
    if (op->value.size > 0 && op->value.data == NULL)
        return false;
    bool allows_condition = !has_prefix(op) && !takes_extras(op) && !in_txn;
    if (op->conditional && !allows_condition)
        return false;
    return op->type != HOLDFAST_OP_LIST || is_count(op->value);
}

/* Appends the operations to `body` as the elements of a JSON array, and adds what they do to
 * *effects.  If an operation is invalid, returns false with a message in `why`. */
static bool add_ops(struct buffer *body, const struct holdfast_op *ops, size_t n_ops,
                    const char *list, struct effects *effects, struct error_text *why)
{
    for (size_t i = 0; i < n_ops; i++) {
        if (!op_is_valid(&ops[i], strcmp(list, "operations") != 0))
            return refuse_op(list, i,
                             "it has no key or prefix of 1 to 8192 bytes, or its type, value or "
                             "condition is wrong",
                             why);
        bool is_queue = ops[i].type == HOLDFAST_OP_APPEND || ops[i].type == HOLDFAST_OP_POP;
        if (is_queue && !ends_in_separator(ops[i].key))
            return refuse_op(list, i, NEEDS_SEPARATOR, why);
        add_op(body, &ops[i], i == 0);
        effects->is_write |= ops[i].type != HOLDFAST_OP_GET && ops[i].type != HOLDFAST_OP_LIST;
        effects->means_all_keys |= ops[i].type == HOLDFAST_OP_DELETE_ALL;
    }
    return true;
}

struct holdfast_result *holdfast_batch(struct holdfast *db, const struct holdfast_op *ops,
                                       size_t n_ops, const struct holdfast_call *call)
{
    struct buffer body = { 0 };
    struct error_text why;
    struct effects effects = { 0 };
    buffer_text(&body, "{\"operations\":[");
    if (!add_ops(&body, ops, n_ops, "operations", &effects, &why)) {
        buffer_free(&body);
        return result_failure(HOLDFAST_BAD_ARGUMENT, why.text);
    }
    buffer_text(&body, "]}");
    return post_json(db, "/batch", &body, effects, call, RESPONSE_BATCH);
}

static bool add_comparison(struct buffer *body, const struct holdfast_comparison *comparison,
                           bool first)
{
    static const char *const aspects[] = { "exists",          "exists",  "value",  "revision",
                                           "create_revision", "version", "leased", "number",
                                           "count",           "leased" };
    static const char *const relations[] = { "eq", "ne", "lt", "lte", "gt", "gte" };
    enum holdfast_aspect aspect = comparison->aspect;
    bool any_prefix = comparison->is_prefix && comparison->key.size == 0;
    bool has_valid_key = any_prefix || key_is_valid(comparison->key);
    bool has_known_test = (unsigned)aspect <= HOLDFAST_IS_LEASED &&
                          (unsigned)comparison->relation <= HOLDFAST_GREATER_OR_EQUAL;
    bool has_valid_value = comparison->value.size == 0 || comparison->value.data != NULL;
    if (!has_valid_key || !has_known_test || !has_valid_value)
        return false;
    buffer_text(body, first ? "{\"" : ",{\"");
    if (aspect <= HOLDFAST_IS_ABSENT) {
        buffer_format(body, "exists\":%s", aspect == HOLDFAST_IS_PRESENT ? "true" : "false");
    } else if (aspect == HOLDFAST_IS_UNLEASED || aspect == HOLDFAST_IS_LEASED) {
        buffer_format(body, "leased\":%s", aspect == HOLDFAST_IS_LEASED ? "true" : "false");
    } else if (aspect == HOLDFAST_HAS_VALUE) {
        /* Always send the value in base64, which can carry any bytes.  The suffix _b64 goes on the
         * outer JSON name, as in {"value_b64":{"eq":"..."}}. */
        buffer_format(body, "value_b64\":{\"%s\":\"", relations[comparison->relation]);
        buffer_base64(body, comparison->value);
        buffer_text(body, "\"}");
    } else if (aspect == HOLDFAST_HAS_NUMBER) {
        buffer_format(body, "number\":{\"%s\":\"%lld\"}", relations[comparison->relation],
                      (long long)comparison->number);
    } else {
        buffer_format(body, "%s\":{\"%s\":%llu}", aspects[aspect], relations[comparison->relation],
                      (unsigned long long)comparison->number);
    }
    buffer_json_bytes(body, comparison->is_prefix ? "prefix" : "key", comparison->key);
    buffer_text(body, "}");
    return true;
}

static bool add_comparisons(struct buffer *body, const struct holdfast_txn *txn,
                            struct error_text *why)
{
    for (size_t i = 0; i < txn->n_comparisons; i++) {
        if (!add_comparison(body, &txn->comparisons[i], i == 0))
            return reject(
                why, "comparison %zu has no key of 1 to 8192 bytes, or what it compares is wrong",
                i);
    }
    return true;
}

struct holdfast_result *holdfast_txn(struct holdfast *db, const struct holdfast_txn *txn,
                                     const struct holdfast_call *call)
{
    struct holdfast_txn t = HOLDFAST_TXN_INIT;
    struct buffer body = { 0 };
    struct error_text why;
    struct effects effects = { 0 };
    memcpy(&t, txn, txn->size < sizeof(t) ? txn->size : sizeof(t));
    buffer_text(&body, "{\"if\":[");
    bool good = add_comparisons(&body, &t, &why);
    buffer_text(&body, "],\"then\":[");
    good = good && add_ops(&body, t.then_ops, t.n_then, "then", &effects, &why);
    buffer_text(&body, "],\"else\":[");
    good = good && add_ops(&body, t.else_ops, t.n_else, "else", &effects, &why);
    buffer_text(&body, "]}");
    if (!good) {
        buffer_free(&body);
        return result_failure(HOLDFAST_BAD_ARGUMENT, why.text);
    }
    return post_json(db, "/txn", &body, effects, call, RESPONSE_BATCH);
}

/* ---- the node and the cluster */

static struct holdfast_result *get_document(struct holdfast *db, const char *path,
                                            const struct holdfast_call *call,
                                            bool wants_raw_response, enum response_kind kind)
{
    struct holdfast_call c = request_call_with_defaults(call);
    struct buffer target = { 0 };
    /* The paths under /cluster/ describe the members.  A node without a leader knows little about
     * them, so prefer to ask a node that has a leader. */
    bool prefers_node_with_leader = strncmp(path, "/cluster/", 9) == 0;
    struct request request = { .method = "GET",
                               .wants_raw_response = wants_raw_response,
                               .works_without_leader = !prefers_node_with_leader };
    /* For these paths the server reads replicated data, and may have to wait for a leader.  So send
     * this call's timeout to the server. */
    request.takes_timeout = strncmp(path, "/auth/", 6) == 0 || strncmp(path, "/leases", 7) == 0 ||
                            strncmp(path, "/quotas", 7) == 0 || strcmp(path, "/health") == 0;
    buffer_text(&target, path);
    return request_run(db, request, &target, &c, kind);
}

struct holdfast_result *holdfast_status(struct holdfast *db, const struct holdfast_call *call)
{
    return get_document(db, "/status", call, false, RESPONSE_STATUS);
}

struct holdfast_result *holdfast_info(struct holdfast *db, const struct holdfast_call *call)
{
    return get_document(db, "/cluster/info", call, false, RESPONSE_INFO);
}

static bool path_is_valid(const char *path)
{
    bool valid = path != NULL && path[0] == '/';
    for (const char *p = path; valid && *p != '\0'; p++)
        valid = *p > ' ' && *p < 0x7f && *p != '#';
    return valid;
}

struct holdfast_result *holdfast_document(struct holdfast *db, const char *path,
                                          const struct holdfast_call *call)
{
    if (!path_is_valid(path))
        return result_failure(HOLDFAST_BAD_ARGUMENT,
                              "the path of a document must begin with / and be percent-encoded");
    return get_document(db, path, call, true, RESPONSE_DOCUMENT);
}

static bool is_write_method(const char *method)
{
    return strcmp(method, "POST") == 0 || strcmp(method, "PUT") == 0 ||
           strcmp(method, "DELETE") == 0;
}

struct holdfast_result *holdfast_request(struct holdfast *db, const char *method, const char *path,
                                         struct holdfast_bytes json,
                                         const struct holdfast_call *call)
{
    struct holdfast_call c = request_call_with_defaults(call);
    struct buffer target = { 0 };
    if (!path_is_valid(path) || !is_write_method(method))
        return result_failure(
            HOLDFAST_BAD_ARGUMENT,
            "the method must be POST, PUT or DELETE; the path must begin with / and be "
            "percent-encoded");
    struct request request =
        request_write(method, json.data != NULL ? "application/json" : NULL, json);
    buffer_text(&target, path);
    return request_run(db, request, &target, &c, RESPONSE_DOCUMENT);
}

struct holdfast_result *holdfast_get_snapshot(struct holdfast *db, const struct holdfast_sink *sink,
                                              const struct holdfast_call *call)
{
    struct holdfast_call c = request_call_with_defaults(call);
    struct buffer target = { 0 };
    struct request request = { .method = "GET",
                               .takes_timeout = true,
                               .works_without_leader = c.consistency == HOLDFAST_STALE,
                               .sink = sink };
    if (sink == NULL || sink->begin == NULL || sink->data == NULL)
        return result_failure(HOLDFAST_BAD_ARGUMENT, "a snapshot needs a sink");
    buffer_text(&target, "/snapshot");
    add_consistency(&target, &c);
    return request_run(db, request, &target, &c, RESPONSE_DOCUMENT);
}

struct holdfast_result *holdfast_backup_verified(struct holdfast *db,
                                                 const struct holdfast_call *call)
{
    return holdfast_request(db, "POST", "/snapshot/verified", NO_BODY, call);
}

struct holdfast_result *holdfast_defrag(struct holdfast *db, const struct holdfast_call *call)
{
    enum { DEFRAG_TIMEOUT_MS = 3600 * 1000 };
    struct holdfast_call c = request_call_with_defaults(call);
    struct buffer target = { 0 };
    struct request request = { .method = "POST", .works_without_leader = true };
    if (c.node == NULL)
        return result_failure(HOLDFAST_BAD_ARGUMENT, "the call must name the node to defragment");
    if (c.timeout_ms == 0)
        c.timeout_ms = DEFRAG_TIMEOUT_MS;
    buffer_text(&target, c.consistency == HOLDFAST_STALE ? "/defrag?consistency=stale" : "/defrag");
    return request_run(db, request, &target, &c, RESPONSE_DOCUMENT);
}

const char *holdfast_library_version(void)
{
    return PACKAGE_VERSION;
}

const char *holdfast_curl_version(void)
{
    return curl_version_info(CURLVERSION_NOW)->version;
}
