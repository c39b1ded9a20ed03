/* response_parser.c - parses JSON responses into results.  Nothing in a response is trusted.  The
 * type of each member is checked, and a required member that is missing or malformed makes the call
 * fail with HOLDFAST_BROKEN_ANSWER. */
#include <client/response_parser.h>

#include <base/encoding/base64.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>
#include <base/slice.h>

#include <cjson/cJSON.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct cJSON *response_parse(const struct buffer *body)
{
    const char *end = NULL;
    if (body->size == 0)
        return NULL;
    cJSON *json = cJSON_ParseWithLengthOpts(body->data, body->size, &end, false);
    if (json == NULL)
        return NULL;
    while (end < body->data + body->size && strchr(" \t\r\n", *end) != NULL && *end != '\0')
        end++;
    if (end == body->data + body->size && cJSON_IsObject(json))
        return json;
    cJSON_Delete(json);
    return NULL;
}

void response_take_body(struct result *result, struct buffer *body, bool is_packed)
{
    char *newline = is_packed && body->size > 0 ? memchr(body->data, '\n', body->size) : NULL;
    result->body = *body;
    if (newline != NULL) {
        *newline = '\0';
        result->body.size = (size_t)(newline - body->data);
        result->tail = holdfast_bytes(newline + 1, body->size - result->body.size - 1);
    }
    result->public.json = holdfast_bytes(body->size == 0 ? "" : body->data, result->body.size);
    result->tree = is_packed && newline == NULL ? NULL : response_parse(&result->body);
    *body = (struct buffer){ 0 };
}

/* cJSON stores numbers as doubles, which represent integers exactly only up to 2^53. */
#define EXACT_INTEGER_MAX 9007199254740992.0

static bool read_number(const cJSON *json, const char *name, uint64_t *out)
{
    const cJSON *item = tree_get(json, name);
    if (!cJSON_IsNumber(item) || !(item->valuedouble >= 0) || item->valuedouble > EXACT_INTEGER_MAX)
        return false;
    *out = (uint64_t)item->valuedouble;
    return true;
}

static bool read_whole_number(const cJSON *json, const char *name, uint64_t *out)
{
    return read_number(json, name, out) && (double)*out >= tree_get(json, name)->valuedouble;
}

/* Allocates, in the result, an array with one element of `size` bytes for each item of the JSON
 * array `list`.  Returns NULL if `list` is not an array, or if memory ran out. */
static void *alloc_for(struct result *result, const cJSON *list, size_t size)
{
    return cJSON_IsArray(list) ? result_alloc(result, (size_t)cJSON_GetArraySize(list), size)
                               : NULL;
}

/* Returns the member `name` as a string that the result owns.  A number is converted to text.  A
 * missing member, or one of another type, gives "". */
static const char *read_text(struct result *result, const cJSON *json, const char *name)
{
    const cJSON *item = tree_get(json, name);
    char digits[32];
    if (cJSON_IsNumber(item)) {
        snprintf(digits, sizeof(digits), "%.0f", item->valuedouble);
        return result_text(result, digits);
    }
    return result_text(result, cJSON_GetStringValue(item));
}

/* Copies the JSON string `item` to *out, and decodes it if `is_base64`.  Returns false if `item` is
 * not a string, or cannot be decoded. */
static bool decode_bytes(struct result *result, const cJSON *item, bool is_base64,
                         struct holdfast_bytes *out)
{
    const char *text = cJSON_GetStringValue(item);
    if (text == NULL)
        return false;
    size_t size = strlen(text);
    if (!is_base64) {
        *out = holdfast_bytes(result_copy(result, text, size), size);
        return true;
    }
    unsigned char *bytes = result_alloc(result, BASE64_DECODED_MAX(size) + 1, 1);
    if (bytes == NULL || !base64_decode(BASE64_STANDARD, slice_text(text), bytes, &size))
        return false;
    *out = holdfast_bytes(bytes, size);
    return true;
}

/* Reads bytes from the JSON string member `name`.  If that fails, tries the base64 member with the
 * suffix "_b64", such as "key_b64" for "key".  Returns false if neither member is present and
 * valid. */
static bool read_bytes(struct result *result, const cJSON *json, const char *name,
                       struct holdfast_bytes *out)
{
    char b64[32];
    if (decode_bytes(result, tree_get(json, name), false, out))
        return true;
    snprintf(b64, sizeof(b64), "%s_b64", name);
    return decode_bytes(result, tree_get(json, b64), true, out);
}

bool response_read_key(struct result *result, const cJSON *json, struct holdfast_bytes *out)
{
    return read_bytes(result, json, "key", out) && out->data != NULL && out->size > 0;
}

bool response_is_id(const char *text)
{
    return text != NULL && text_read_id(slice_text(text), &(uint64_t){ 0 });
}

/* ---- errors */

static const struct {
    const char *code;
    enum holdfast_error error;
} error_codes[] = {
    { "bad_request", HOLDFAST_BAD_REQUEST },
    { "no_route", HOLDFAST_BAD_REQUEST },
    { "method_not_allowed", HOLDFAST_BAD_REQUEST },
    { "length_required", HOLDFAST_BAD_REQUEST },
    { "uri_too_long", HOLDFAST_BAD_REQUEST },
    { "unsupported_media_type", HOLDFAST_BAD_REQUEST },
    { "key_not_found", HOLDFAST_NOT_FOUND },
    { "condition_failed", HOLDFAST_CONDITION_FAILED },
    { "too_large", HOLDFAST_TOO_LARGE },
    { "overloaded", HOLDFAST_OVERLOADED },
    { "no_leader", HOLDFAST_NO_LEADER },
    { "witness", HOLDFAST_NO_LEADER },
    { "importing", HOLDFAST_OVERLOADED },
    { "too_stale", HOLDFAST_TOO_STALE },
    { "no_space", HOLDFAST_NO_SPACE },
    { "shutting_down", HOLDFAST_SHUTTING_DOWN },
    { "state_differs", HOLDFAST_STATE_DIFFERS },
    { "timeout", HOLDFAST_TIMEOUT },
    { "no_such_member", HOLDFAST_NOT_FOUND },
    { "member_exists", HOLDFAST_CONFLICT },
    { "quorum_at_risk", HOLDFAST_CONFLICT },
    { "change_under_way", HOLDFAST_CONFLICT },
    { "not_finalized", HOLDFAST_CONFLICT },
    { "member_outdated", HOLDFAST_CONFLICT },
    { "unauthenticated", HOLDFAST_UNAUTHENTICATED },
    { "forbidden", HOLDFAST_FORBIDDEN },
    { "no_such_role", HOLDFAST_NOT_FOUND },
    { "no_such_token", HOLDFAST_NOT_FOUND },
    { "no_such_lease", HOLDFAST_NOT_FOUND },
    { "locked", HOLDFAST_CONDITION_FAILED },
    { "token_exists", HOLDFAST_CONFLICT },
    { "idempotency_key_reused", HOLDFAST_BAD_REQUEST },
    { "too_many_idempotency_keys", HOLDFAST_OVERLOADED },
    { "compacted", HOLDFAST_COMPACTED },
    { "not_an_integer", HOLDFAST_CONFLICT },
    { "out_of_range", HOLDFAST_CONFLICT },
    /* Not HOLDFAST_NO_SPACE, which programs take for an outage of the cluster. */
    { "quota_exceeded", HOLDFAST_CONFLICT },
    { "quota_overlap", HOLDFAST_CONFLICT },
    { "no_such_quota", HOLDFAST_NOT_FOUND },
};

static bool read_outcome(const cJSON *error, enum holdfast_outcome *out)
{
    const char *text = tree_text(error, "outcome");
    for (int i = HOLDFAST_NOT_APPLIED; text != NULL && i <= HOLDFAST_UNKNOWN; i++) {
        if (strcmp(text, holdfast_outcome_name((enum holdfast_outcome)i)) == 0) {
            *out = (enum holdfast_outcome)i;
            return true;
        }
    }
    return false;
}

bool response_requires_tls(const struct cJSON *json)
{
    const char *code = tree_text(tree_get(json, "error"), "code");
    return code != NULL && strcmp(code, "tls_required") == 0;
}

bool response_read_error(struct result *result, const struct cJSON *json, bool *retryable)
{
    struct holdfast_result *r = &result->public;
    const cJSON *error = tree_get(json, "error");
    const char *code = tree_text(error, "code");
    if (code == NULL || !read_outcome(error, &r->outcome))
        return false;
    const char *message = tree_text(error, "message");
    result_error(result, HOLDFAST_SERVER_ERROR, "%s", message == NULL ? code : message);
    for (size_t i = 0; i < sizeof(error_codes) / sizeof(error_codes[0]); i++) {
        if (strcmp(error_codes[i].code, code) == 0)
            r->error = error_codes[i].error;
    }
    r->code = result_text(result, code);
    r->hint = read_text(result, error, "hint");
    *retryable = tree_is_true(error, "retryable");
    /* If a condition of the request failed, the error object gives the key's actual revision and
     * the index of the failed operation. */
    uint64_t failed_op;
    if (!read_number(error, "revision", &r->revision))
        read_number(json, "revision", &r->revision);
    if (read_number(error, "operation", &failed_op))
        r->failed_op = (size_t)failed_op;
    r->branch = read_text(result, error, "branch");
    read_number(error, "ttl_ms", &r->left_ms);
    read_number(error, "oldest_revision", &r->oldest_revision);
    r->oldest_time = read_text(result, error, "oldest_time");
    return true;
}

/* ---- keys and values */

const char *const op_type_names[] = {
    [HOLDFAST_OP_SET] = "set",
    [HOLDFAST_OP_GET] = "get",
    [HOLDFAST_OP_DELETE] = "delete",
    [HOLDFAST_OP_DELETE_PREFIX] = "delete_prefix",
    [HOLDFAST_OP_ADD] = "add",
    [HOLDFAST_OP_LIST] = "list",
    [HOLDFAST_OP_APPEND] = "append",
    [HOLDFAST_OP_POP] = "pop",
    [HOLDFAST_OP_TOUCH] = "touch",
    [HOLDFAST_OP_ADD_WITHIN] = "add",
    [HOLDFAST_OP_DELETE_ALL] = "delete_prefix",
};

/* Reads an item's value from the tail of a packed response.  Together the values may not exceed the
 * tail, or a small response could have the same bytes copied without limit. */
static bool read_raw_value(struct result *result, const cJSON *json, struct holdfast_bytes *out)
{
    struct holdfast_bytes tail = result->tail;
    uint64_t at, size;
    if (tail.data == NULL || !read_whole_number(json, "value_at", &at) ||
        !read_whole_number(json, "value_size", &size) || at + size > tail.size ||
        size > tail.size - result->tail_used)
        return false;
    const char *value = (const char *)tail.data + at;
    bool ends_in_nul = at + size == tail.size; /* A buffer ends in a NUL. */
    *out = holdfast_bytes(ends_in_nul ? value : result_copy(result, value, (size_t)size),
                          (size_t)size);
    result->tail_used += (size_t)size;
    return true;
}

static bool read_kv(struct result *result, const cJSON *json, struct holdfast_kv *kv)
{
    if (!cJSON_IsObject(json) || !read_bytes(result, json, "key", &kv->key))
        return false;
    if (!read_bytes(result, json, "value", &kv->value) && tree_get(json, "value_at") != NULL &&
        !read_raw_value(result, json, &kv->value))
        return false;
    read_number(json, "revision", &kv->revision);
    read_number(json, "create_revision", &kv->create_revision);
    read_number(json, "version", &kv->version);
    kv->expires = tree_get(json, "lease") != NULL || tree_get(json, "ttl_ms") != NULL;
    kv->lease_ttl_unknown = tree_is_true(json, "lease_ttl_unknown");
    read_number(json, "ttl_ms", &kv->left_ms);
    bool has_ttl = read_number(json, "lease_ttl_ms", &kv->lease_ttl_ms);
    if (kv->lease_ttl_unknown || (has_ttl && !tree_is_true(json, "own_lease")))
        kv->lease = read_text(result, json, "lease");
    return true;
}

static bool fill_kv(struct result *result, const cJSON *json)
{
    struct holdfast_kv *kv = result_alloc(result, 1, sizeof(*kv));
    if (kv == NULL || !read_kv(result, json, kv))
        return false;
    result->public.kvs = kv;
    result->public.n_kvs = 1;
    return true;
}

static bool fill_get(struct result *result, const cJSON *json)
{
    return fill_kv(result, json) && result->public.kvs->value.data != NULL &&
           result->public.kvs->revision > 0;
}

static bool fill_put(struct result *result, const cJSON *json)
{
    struct holdfast_result *r = &result->public;
    r->created = tree_is_true(json, "created");
    return read_number(json, "revision", &r->revision) && fill_kv(result, json);
}

static bool fill_delete(struct result *result, const cJSON *json)
{
    struct holdfast_result *r = &result->public;
    return read_number(json, "revision", &r->revision) && read_number(json, "deleted", &r->deleted);
}

/* Decodes each string of the JSON array `list`, which may be NULL, into the next element of `out`.
 * Returns false if an item is not a valid string. */
static bool decode_array(struct result *result, const cJSON *list, bool is_base64,
                         struct holdfast_bytes *out)
{
    const cJSON *item;
    cJSON_ArrayForEach(item, list)
    {
        if (!decode_bytes(result, item, is_base64, out) || out->data == NULL)
            return false;
        out++;
    }
    return true;
}

static size_t count_prefixes(const cJSON *list)
{
    return (size_t)cJSON_GetArraySize(tree_get(list, "prefixes")) +
           (size_t)cJSON_GetArraySize(tree_get(list, "prefixes_b64"));
}

static int compare_bytes(const void *a, const void *b)
{
    const struct holdfast_bytes *x = a, *y = b;
    return slice_compare(slice_of(x->data, x->size), slice_of(y->data, y->size));
}

/* Appends the prefixes in the JSON object `list` to the result's array `prefixes`.  The caller has
 * made that array large enough. */
static bool read_prefixes(struct result *result, const cJSON *list)
{
    struct holdfast_result *r = &result->public;
    const cJSON *texts = tree_get(list, "prefixes");
    size_t n = count_prefixes(list);
    if (n == 0)
        return true;
    if (r->prefixes == NULL) /* Memory ran out. */
        return false;
    struct holdfast_bytes *out = (struct holdfast_bytes *)r->prefixes + r->n_prefixes;
    if (!decode_array(result, texts, false, out) ||
        !decode_array(result, tree_get(list, "prefixes_b64"), true,
                      out + cJSON_GetArraySize(texts)))
        return false;
    /* The prefixes came in two separate arrays, text and base64.  Sort them into one order. */
    qsort(out, n, sizeof *out, compare_bytes);
    r->n_prefixes += n;
    return true;
}

/* Appends the items of the JSON array `list`, which may be NULL, to the result's array `kvs`.  The
 * caller has made that array large enough. */
static bool read_kvs(struct result *result, const cJSON *list)
{
    struct holdfast_kv *kvs = (struct holdfast_kv *)result->public.kvs;
    const cJSON *item;
    cJSON_ArrayForEach(item, list)
    {
        if (!read_kv(result, item, &kvs[result->public.n_kvs++]))
            return false;
    }
    return true;
}

static bool fill_list(struct result *result, const cJSON *json)
{
    struct holdfast_result *r = &result->public;
    const cJSON *list = tree_get(json, "kvs");
    if (!read_number(json, "revision", &r->revision) || !read_number(json, "count", &r->count))
        return false;
    if (list == NULL) /* The response to a `count_only` request has no keys. */
        return true;
    r->kvs = alloc_for(result, list, sizeof(*r->kvs));
    if (r->kvs == NULL || !read_kvs(result, list))
        return false;
    r->more = tree_is_true(json, "more");
    r->cursor = read_text(result, json, "cursor");
    r->prefixes = result_alloc(result, count_prefixes(json), sizeof(*r->prefixes));
    return read_prefixes(result, json) && (!r->more || r->cursor[0] != '\0');
}

static bool fill_history(struct result *result, const cJSON *json)
{
    struct holdfast_result *r = &result->public;
    const cJSON *list = tree_get(json, "changes"), *item;
    struct holdfast_past_change *changes = alloc_for(result, list, sizeof(*changes));
    const char **by = alloc_for(result, list, sizeof(*by));
    if (changes == NULL || by == NULL || !read_number(json, "revision", &r->revision) ||
        !read_number(json, "oldest_revision", &r->oldest_revision))
        return false;
    r->changes = changes;
    r->by = by;
    cJSON_ArrayForEach(item, list)
    {
        by[r->count] = read_text(result, item, "by");
        struct holdfast_past_change *change = &changes[r->count++];
        const char *type = tree_text(item, "type");
        if (type == NULL || !read_kv(result, item, &change->kv))
            return false;
        change->deleted = strcmp(type, "delete") == 0;
        change->expired = tree_is_true(item, "expired");
        change->time = read_text(result, item, "time");
    }
    r->oldest_time = read_text(result, json, "oldest_time");
    r->more = tree_is_true(json, "more");
    r->cursor = read_text(result, json, "cursor");
    return !r->more || r->cursor[0] != '\0';
}

static bool fill_revert(struct result *result, const cJSON *json)
{
    const cJSON *list = tree_get(json, "keys"), *item;
    struct holdfast_reverted *reverted = result_alloc(result, 1, sizeof(*reverted));
    struct holdfast_reverted_key *keys =
        result_alloc(result, (size_t)cJSON_GetArraySize(list), sizeof(*keys));
    if (reverted == NULL || keys == NULL || !read_number(json, "to", &reverted->to) ||
        !read_number(json, "put", &reverted->put) ||
        !read_number(json, "deleted", &reverted->deleted) ||
        !read_number(json, "skipped", &reverted->skipped))
        return false;
    cJSON_ArrayForEach(item, list)
    {
        struct holdfast_reverted_key *key = &keys[reverted->n_keys++];
        const char *action = tree_text(item, "action");
        if (action == NULL || !read_bytes(result, item, "key", &key->key))
            return false;
        if (strcmp(action, "put") == 0)
            key->action = HOLDFAST_REVERT_PUT;
        else if (strcmp(action, "delete") == 0)
            key->action = HOLDFAST_REVERT_DELETE;
        else
            key->action = HOLDFAST_REVERT_SKIP;
    }
    reverted->keys = keys;
    reverted->time = read_text(result, json, "time");
    result->public.reverted = reverted;
    result->public.deleted = reverted->deleted;
    return read_number(json, "revision", &result->public.revision);
}

static bool fill_compact(struct result *result, const cJSON *json)
{
    struct holdfast_result *r = &result->public;
    r->oldest_time = read_text(result, json, "time");
    return read_number(json, "revision", &r->revision) &&
           read_number(json, "to", &r->oldest_revision) &&
           read_number(json, "compacted", &r->count);
}

static bool read_op_type(const cJSON *json, enum holdfast_op_type *type)
{
    const char *name = tree_text(json, "type");
    for (int i = HOLDFAST_OP_SET; name != NULL && i <= HOLDFAST_OP_TOUCH; i++) {
        if (strcmp(op_type_names[i], name) == 0) {
            *type = (enum holdfast_op_type)i;
            return true;
        }
    }
    return false;
}

/* Reads the result of a list operation in a batch.  Its keys and prefixes are appended to the
 * result's arrays `kvs` and `prefixes`, which fill_batch has sized for all operations of the
 * batch. */
static bool read_listed(struct result *result, const cJSON *json, struct holdfast_op_result *op)
{
    const cJSON *list = tree_get(json, "kvs");
    if (!read_bytes(result, json, "prefix", &op->kv.key) || !read_kvs(result, list))
        return false;
    op->n_kvs = (uint32_t)cJSON_GetArraySize(list);
    op->more = tree_is_true(json, "more");
    op->ok = true;
    op->n_prefixes = (uint32_t)count_prefixes(json);
    return read_prefixes(result, json);
}

static bool read_claim(struct result *result, const cJSON *json, struct holdfast_op_result *op)
{
    struct holdfast_kv *kv = (struct holdfast_kv *)&result->public.kvs[result->public.n_kvs++];
    op->n_kvs = 1;
    return read_bytes(result, json, "claim", &kv->key) &&
           read_number(json, "claim_revision", &kv->revision);
}

static bool read_op(struct result *result, const cJSON *json, struct holdfast_op_result *op)
{
    if (!read_op_type(json, &op->type))
        return false;
    if (op->type == HOLDFAST_OP_LIST)
        return read_listed(result, json, op);
    if (op->type == HOLDFAST_OP_DELETE_PREFIX) {
        bool has_count = read_number(json, "deleted", &op->deleted);
        op->ok = op->deleted > 0;
        return has_count && read_bytes(result, json, "prefix", &op->kv.key);
    }
    if (op->type == HOLDFAST_OP_POP && !tree_is_true(json, "found"))
        return read_bytes(result, json, "prefix", &op->kv.key);
    if (!read_kv(result, json, &op->kv))
        return false;
    if (tree_get(json, "claim_revision") != NULL && !read_claim(result, json, op))
        return false;
    read_number(json, "deleted", &op->deleted);
    op->created = tree_is_true(json, "created");
    if (op->type == HOLDFAST_OP_GET)
        op->ok = op->kv.value.data != NULL;
    else if (op->type == HOLDFAST_OP_DELETE)
        op->ok = op->deleted > 0;
    else
        op->ok = true;
    return true;
}

static bool fill_batch(struct result *result, const cJSON *json)
{
    struct holdfast_result *r = &result->public;
    const cJSON *list = tree_get(json, "results"), *item;
    size_t n_kvs = 0, n_prefixes = 0;
    cJSON_ArrayForEach(item, list)
    {
        n_prefixes += count_prefixes(item);
        n_kvs += (size_t)cJSON_GetArraySize(tree_get(item, "kvs"));
        if (tree_get(item, "claim_revision") != NULL)
            n_kvs++;
    }
    struct holdfast_op_result *ops = alloc_for(result, list, sizeof(*ops));
    r->kvs = n_kvs > 0 ? result_alloc(result, n_kvs, sizeof(*r->kvs)) : NULL;
    r->prefixes = n_prefixes > 0 ? result_alloc(result, n_prefixes, sizeof(*r->prefixes)) : NULL;
    if (ops == NULL || (n_kvs > 0 && r->kvs == NULL) ||
        !read_number(json, "revision", &r->revision))
        return false;
    r->succeeded = tree_is_true(json, "succeeded");
    r->ops = ops;
    cJSON_ArrayForEach(item, list)
    {
        struct holdfast_op_result *op = &ops[r->n_ops++];
        if (!read_op(result, item, op))
            return false;
    }
    return true;
}

bool response_read_events(struct result *result, const struct cJSON *json,
                          struct holdfast_change *change)
{
    const cJSON *list = tree_get(json, "events"), *item;
    size_t n = (size_t)cJSON_GetArraySize(list);
    struct holdfast_event *events = n > 0 ? result_alloc(result, n, sizeof(*events)) : NULL;
    if (n > 0 && events == NULL)
        return false;
    change->events = events;
    cJSON_ArrayForEach(item, list)
    {
        struct holdfast_event *event = &events[change->n_events++];
        const char *type = tree_text(item, "type");
        /* An event's revision defaults to that of the whole change.  read_kv overwrites it if the
         * event has a revision of its own. */
        event->kv.revision = change->revision;
        if (type == NULL || !read_kv(result, item, &event->kv))
            return false;
        event->deleted = strcmp(type, "delete") == 0;
        event->expired = tree_is_true(item, "expired");
        event->has_previous = read_bytes(result, item, "previous", &event->previous);
    }
    return true;
}

/* ---- locks */

static bool read_lock_entry(struct result *result, const cJSON *json, const char *token,
                            struct holdfast_lock_entry *entry)
{
    entry->lease = read_text(result, json, "lease");
    read_number(json, "limit", &entry->limit);
    return read_bytes(result, json, "value", &entry->value) &&
           read_number(json, token, &entry->token);
}

static bool fill_lock_state(struct result *result, const cJSON *json)
{
    struct holdfast_result *r = &result->public;
    const cJSON *others = tree_get(json, "other_holders"), *list = tree_get(json, "waiters"), *item;
    struct holdfast_lock_entry *holders =
        result_alloc(result, 1 + (size_t)cJSON_GetArraySize(others), sizeof(*holders));
    struct holdfast_lock_entry *waiters = alloc_for(result, list, sizeof(*waiters));
    if (holders == NULL || waiters == NULL)
        return false;
    r->holders = holders;
    r->waiters = waiters;
    bool valid = !tree_is_true(json, "held") ||
                 read_lock_entry(result, json, "token", &holders[r->n_holders++]);
    cJSON_ArrayForEach(item, others)
    {
        valid = valid && read_lock_entry(result, item, "token", &holders[r->n_holders++]);
    }
    cJSON_ArrayForEach(item, list)
    {
        valid = valid && read_lock_entry(result, item, "since_revision", &waiters[r->n_waiters++]);
    }
    return valid;
}

/* ---- the node and the cluster */

static const char *read_alarms(struct result *result, const cJSON *json)
{
    const cJSON *item;
    char text[256] = "";
    size_t used = 0;
    cJSON_ArrayForEach(item, tree_get(json, "alarms"))
    {
        const char *name = cJSON_GetStringValue(item);
        if (name != NULL && used + strlen(name) + 2 <= sizeof text)
            used += (size_t)sprintf(text + used, "%s%s", used > 0 ? "," : "", name);
    }
    return result_text(result, text);
}

static bool fill_status(struct result *result, const cJSON *json)
{
    struct holdfast_status *status = result_alloc(result, 1, sizeof(*status));
    if (status == NULL || !cJSON_IsString(tree_get(json, "state")))
        return false;
    status->id = read_text(result, json, "id");
    status->name = read_text(result, json, "name");
    status->state = read_text(result, json, "state");
    status->leader = read_text(result, json, "leader");
    status->leader_name = read_text(result, json, "leader_name");
    status->version = read_text(result, json, "version");
    read_number(json, "term", &status->term);
    read_number(json, "commit_index", &status->commit_index);
    read_number(json, "applied_index", &status->applied_index);
    read_number(json, "log_first_index", &status->log_first_index);
    read_number(json, "log_last_index", &status->log_last_index);
    read_number(json, "revision", &status->revision);
    read_number(json, "keys", &status->keys);
    read_number(json, "uptime_ms", &status->uptime_ms);
    status->digest = read_text(result, json, "digest");
    status->alarms = read_alarms(result, json);
    result->public.status = status;
    return true;
}

static bool fill_info(struct result *result, const cJSON *json)
{
    struct holdfast_result *r = &result->public;
    const cJSON *list = tree_get(json, "members"), *item;
    struct holdfast_member *members = alloc_for(result, list, sizeof(*members));
    if (members == NULL)
        return false;
    r->members = members;
    cJSON_ArrayForEach(item, list)
    {
        struct holdfast_member *m = &members[r->n_members++];
        m->id = read_text(result, item, "id");
        m->name = read_text(result, item, "name");
        m->role = read_text(result, item, "role");
        m->raft_addr = read_text(result, item, "raft_addr");
        m->http_addr = read_text(result, item, "http_addr");
        m->leader = strcmp(m->role, "leader") == 0;
        m->match_index = m->lag = m->last_contact_ms = UINT64_MAX;
        read_number(item, "match_index", &m->match_index);
        read_number(item, "lag", &m->lag);
        read_number(item, "last_contact_ms", &m->last_contact_ms);
    }
    return true;
}

void response_fill(struct result *result, enum response_kind kind)
{
    static bool (*const fill[])(struct result *, const cJSON *) = {
        [RESPONSE_GET] = fill_get,
        [RESPONSE_PUT] = fill_put,
        [RESPONSE_DELETE] = fill_delete,
        [RESPONSE_LIST] = fill_list,
        [RESPONSE_HISTORY] = fill_history,
        [RESPONSE_COMPACT] = fill_compact,
        [RESPONSE_REVERT] = fill_revert,
        [RESPONSE_BATCH] = fill_batch,
        [RESPONSE_STATUS] = fill_status,
        [RESPONSE_INFO] = fill_info,
        [RESPONSE_LOCK_STATE] = fill_lock_state,
    };
    struct holdfast_result *r = &result->public;
    if (kind == RESPONSE_DOCUMENT)
        return;
    if ((result->tree == NULL || !fill[kind](result, result->tree)) && !result->failed) {
        bool is_write = kind == RESPONSE_PUT || kind == RESPONSE_DELETE || kind == RESPONSE_BATCH ||
                        kind == RESPONSE_COMPACT || kind == RESPONSE_REVERT;
        r->outcome = is_write ? HOLDFAST_UNKNOWN : HOLDFAST_NOT_APPLIED;
        result_error(result, HOLDFAST_BROKEN_ANSWER,
                     "%s answered %d with JSON that is not Holdfast's", r->node, r->http_status);
    }
}
