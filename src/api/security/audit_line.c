/* audit_line.c - composes the lines of the audit log.  Each write, audited read, administrative
 * request and refused request gets one JSON object with the time, the client's identity and
 * address, the action, the keys or names that the request refers to, and the HTTP status.
 *
 * Values, headers, whole bodies and whole queries are never logged, because they may hold secrets.
 * Unauthorized clients must not be able to fill the disk.  So refused requests get brief lines, and
 * refusals above a rate limit are only counted.
 *
 * Another thread writes the lines from a bounded queue.  A client must not be able to hide a write
 * by making its line too long for that queue.  So a line that does not fit is composed again with
 * less detail (enum audit_detail). */
#include <api/security/audit_line.h>

#include <admission/admission.h>
#include <admission/audited_prefixes.h>
#include <admission/credential.h>
#include <api/call.h>
#include <api/http_worker.h>
#include <api/parameters.h>
#include <api/problem.h>
#include <api/rest/admin/auth_json.h>
#include <api/rest/batch_parser.h>
#include <api/rest/json_reader.h>
#include <auth/auth.h>
#include <base/blob.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/os/clock.h>
#include <http/http.h>
#include <node/op.h>
#include <statemachine/statemachine_reads.h>
#include <wire/command/command.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>
#include <wire/kv.h>

#include <cjson/cJSON.h>
#include <stdio.h>
#include <string.h>

enum {
    FULL_LINE_MAX = 2 * 1024 * 1024,
    /* The most bytes that all keys together may take in an audit line of the form AUDIT_SHORT_KEYS,
     * which truncates keys.  Each operation of the request gets an equal share.  That still leaves
     * 153 bytes for each of the 10,240 operations of the largest transaction. */
    SHARED_KEY_BYTES = 1536 * 1024,
    BRIEF_KEY_BYTES = 128,
    /* An AUDIT_BRIEF line lists at most this many operations of a transaction, or permissions of a
     * role. */
    BRIEF_ITEMS = 8,
    STATUS_GIVEN_UP = 499, /* As in nginx's logs.  No response has it. */
};

static bool is_refusal(int status)
{
    return status == 401 || status == 403 || status == 429;
}

static bool is_administrative(const struct route *route)
{
    return route->needs >= NEEDS_MEMBERS && route->needs <= NEEDS_ROOT;
}

static bool is_auditable(const struct call *call, int status)
{
    const struct route *route = call->route;
    if (status == 401 || status == 403 || call->is_over_limit ||
        call->audited_read == AUDITED_READ_DUE)
        return true;
    /* A poll of a batch that is still waiting has changed nothing.  Neither has a lock's later
     * poll. */
    if (status == 202 && (route->class == CLASS_BATCH || call->parameters.resume != 0))
        return false;
    /* A renewal changes no key, and each holder of a lease sends one every few seconds. */
    if (status == 200 && call->op.type == OP_KEEPALIVE &&
        strcmp(route->label, "POST /leases/{lease}/keepalive") == 0)
        return false;
    /* `holdfast top` and the console ask for statistics every few seconds. */
    if (route != NULL && route->needs == NEEDS_OPERATE && (route->methods & HTTP_GET) != 0)
        return false;
    /* A browser signs in with POST /watch/cookie, which exchanges its token for a cookie.  No other
     * route both sets a cookie and requires an identity, so this test identifies that route. */
    bool is_browser_sign_in = call->cookie != NULL && route->needs == NEEDS_IDENTITY;
    if (is_browser_sign_in)
        return true;
    return route != NULL &&
           (route->class == CLASS_WRITE || route->class == CLASS_BATCH || is_administrative(route));
}

/* ---- Which reads are audited */

static const struct audited_prefixes *prefixes_of(const struct call *call)
{
    return admission_audited_prefixes(call->worker->api->config.admission);
}

static bool is_audited_operation(const struct audited_prefixes *audited, const struct kv_op *op)
{
    const struct slice any = { 0 };
    if (op->scope == SCOPE_KEY)
        return audited_prefixes_have_key(audited, op->key);
    return op->scope == SCOPE_PREFIX ? audited_prefixes_overlap(audited, op->key, any, any)
                                     : audited_prefixes_overlap(audited, any, op->key, op->end);
}

static bool has_audited_operation(const struct audited_prefixes *audited, struct call *call)
{
    struct command command;
    /* Most commands get a line anyway, so spare them the decoding. */
    if ((call->op.err != ERR_NOT_READY && is_auditable(call, 200)) ||
        call->op.write.command == NULL ||
        command_decode(blob_slice(call->op.write.command), call->worker->ops, &command) != OK)
        return false;
    for (uint32_t i = 0; i < command.n; i++)
        if (is_audited_operation(audited, &command.ops[i]))
            return true;
    return false;
}

static bool reads_audited_keys(const struct audited_prefixes *audited, struct call *call)
{
    const struct op *op = &call->op;
    const struct list_query *list = &op->list.query;
    const struct history_query *history = &op->history.query;
    switch (op->type) {
    case OP_GET:
        return audited_prefixes_have_key(audited, op->get.key);
    case OP_LIST:
        return audited_prefixes_overlap(audited, list->prefix, list->start, list->end);
    case OP_HISTORY:
        if (history->key.size > 0)
            return audited_prefixes_have_key(audited, history->key);
        return audited_prefixes_overlap(audited, history->prefix, history->start, history->end);
    case OP_WATCH:
        return audited_prefixes_overlap(audited, slice_of(NULL, 0), op->watch.cursor->lower,
                                        op->watch.cursor->upper);
    case OP_WRITE:
        return has_audited_operation(audited, call);
    /* A backup is an administrative request, which always gets a line. */
    case OP_ENTRIES:
    case OP_BACKUP_OPEN:
    case OP_BACKUP_READ:
    case OP_BACKUP_CLOSE:
    /* The other types return no value of a key.  The compiler demands a case for a new type. */
    case OP_KEEPALIVE:
    case OP_BARRIER:
    case OP_RESOLVE:
    case OP_AUTH_LIST:
    case OP_QUOTA_LIST:
    case OP_LEASE_GET:
    case OP_LEASE_LIST:
    case OP_LOCK_TURN:
    case OP_PAUSE:
    case OP_SCAN_PARKED:
    case OP_STATUS:
    case OP_INFO:
    case OP_CHANGE:
    case OP_DEFRAG:
        break;
    }
    return false;
}

/* ---- The JSON members of a line */

static void write_identity(struct json *out, const struct op *op)
{
    static const char *const kinds[] = { [CREDENTIAL_UNCHECKED] = "anyone",
                                         [CREDENTIAL_NONE] = "nobody",
                                         [CREDENTIAL_ROOT] = "root",
                                         [CREDENTIAL_TOKEN] = "token",
                                         [CREDENTIAL_CERTIFICATE] = "certificate",
                                         [CREDENTIAL_NODE] = "node" };
    const char *name = op->identity != NULL ? op->identity : "";
    if (op->credential.kind == CREDENTIAL_ROOT)
        name = AUTH_ROOT;
    else if (op->credential.kind == CREDENTIAL_CERTIFICATE && name[0] == '\0')
        name = op->credential.name;
    if (name[0] != '\0')
        json_text(out, "identity", name);
    else
        json_null(out, "identity");
    json_text(out, "kind", kinds[op->credential.kind]);
    if (op->credential.kind == CREDENTIAL_TOKEN)
        json_id(out, "token", op->credential.id);
}

/* Returns the most bytes that `byte` can take in a JSON string. */
static size_t escaped_size(unsigned char byte)
{
    if (byte < ' ')
        return strlen("\\u0000");
    return byte == '"' || byte == '\\' ? 2 : 1;
}

static bool is_too_long(const struct audit_line *line)
{
    return line->detail == AUDIT_FULL && json_slice(&line->json).size > FULL_LINE_MAX;
}

/* Returns as much of the start of `key` as fits into `line->key_bytes_max`, and sets
 * `line->is_truncated` if that is not the whole key.  The limit applies to the size after JSON
 * escaping, because one control character becomes six bytes. */
static struct slice shorten(struct audit_line *line, struct slice key)
{
    enum { UTF8_CONTINUATIONS_MAX = 3 };
    const unsigned char *bytes = key.data;
    size_t size = 0, escaped = 0;
    /* If the line is already too long, it will be rebuilt with shorter keys, so add nothing more to
     * it. */
    if (is_too_long(line))
        return slice_of("", 0);
    while (size < key.size && size < KEY_SIZE_MAX) {
        escaped += escaped_size(bytes[size]);
        if (escaped > line->key_bytes_max)
            break;
        size++;
    }
    if (size == key.size)
        return key;
    for (int i = 0; i < UTF8_CONTINUATIONS_MAX && size > 0 && (bytes[size] & 0xc0) == 0x80; i++)
        size--; /* Step back so as not to split a UTF-8 character. */
    line->is_truncated = true;
    return slice_of(bytes, size);
}

/* Limits how many bytes of each key the audit line shows.  The line lists `n_items` operations or
 * permissions, and the current item has `n_keys` keys.  Every item gets an equal share of the
 * bytes, so a client cannot hide one item by giving long keys to the others. */
static void share_key_bytes(struct audit_line *line, size_t n_items, size_t n_keys)
{
    if (line->detail == AUDIT_SHORT_KEYS)
        line->key_bytes_max = SHARED_KEY_BYTES / n_items / n_keys;
}

void audit_bytes(struct audit_line *line, const char *name, struct slice bytes)
{
    json_bytes(&line->json, name, shorten(line, bytes));
}

void audit_lease(struct audit_line *line, uint64_t lease)
{
    if (lease == 0 || line->has_lease)
        return;
    json_id(&line->json, "lease", lease);
    line->has_lease = true;
}

static void write_range(struct audit_line *line, struct slice start, struct slice end)
{
    audit_bytes(line, "start", start);
    audit_bytes(line, "end", end);
}

/* ---- Details from the command that the call has submitted */

/* Returns the maximum number of keys that write_operation adds to the audit line for `op`. */
static size_t count_keys(const struct kv_op *op)
{
    if (op->type == KV_POP && op->to.size > 0)
        /* A pop that claims a job logs up to four keys: "prefix", "to", "claim" and "key". */
        return 4;
    return op->scope == SCOPE_RANGE || op->type == KV_APPEND || op->type == KV_POP ? 2 : 1;
}

/* Logs one operation.  `items` is the operation's result, and may be empty.  The result supplies
 * the keys that an append has created or a pop has removed. */
static void write_operation(struct audit_line *line, const struct kv_op *op, struct slice items)
{
    struct kv_item item;
    bool is_range = op->scope == SCOPE_RANGE;
    const char *type = "read";
    if (kv_op_writes(op))
        type = is_range ? "delete_range" : batch_type_name(op);
    json_open(&line->json, NULL, '{');
    json_text(&line->json, "type", type);
    if (is_range)
        write_range(line, op->key, op->end);
    else
        audit_bytes(line, batch_key_member(op), op->key);
    if (op->type == KV_POP && op->to.size > 0) {
        audit_bytes(line, "to", op->to);
        if (kv_items_next(&items, &item))
            audit_bytes(line, "claim", item.key);
    }
    if ((op->type == KV_APPEND || op->type == KV_POP) && kv_items_next(&items, &item))
        audit_bytes(line, "key", item.key);
    if (op->lease != 0)
        json_id(&line->json, "lease", op->lease);
    json_close(&line->json, '}');
}

/* Lists the writes and the audited reads of a batch or transaction.  If the transaction was
 * applied, only the branch that ran is listed.  If the request was refused, all reads are listed.
 */
static void write_operations(struct audit_line *line, const struct call *call,
                             const struct command *command)
{
    const struct op *op = &call->op;
    const struct audited_prefixes *audited = prefixes_of(call);
    const struct command_result *result = op->err == OK ? op_write_result(op) : NULL;
    uint32_t listed = 0, left_out = 0;
    json_open(&line->json, "operations", '[');
    for (uint32_t i = 0; i < command->n; i++) {
        const struct kv_op *operation = &command->ops[i];
        const struct kv_result *operation_result =
            result != NULL && i < result->n ? &result->results[i] : NULL;
        bool skipped = operation_result != NULL && operation_result->type == KV_SKIP;
        if (skipped || operation->type == KV_SKIP ||
            !(line->refused || kv_op_writes(operation) || is_audited_operation(audited, operation)))
            continue;
        if (line->detail == AUDIT_BRIEF && listed >= BRIEF_ITEMS) {
            left_out++;
            continue;
        }
        listed++;
        share_key_bytes(line, command->n, count_keys(operation));
        write_operation(line, operation,
                        operation_result != NULL ? operation_result->value : slice_of(NULL, 0));
    }
    json_close(&line->json, ']');
    if (left_out > 0) {
        json_u64(&line->json, "operations_left_out", left_out);
        line->is_truncated = true;
    }
}

static void write_revert(struct audit_line *line, const struct op *op, const struct kv_op *revert)
{
    const struct command_result *result = op->err == OK ? op_write_result(op) : NULL;
    if (revert->scope == SCOPE_RANGE)
        write_range(line, revert->key, revert->end);
    else
        audit_bytes(line, revert->scope == SCOPE_KEY ? "key" : "prefix", revert->key);
    if (result != NULL && result->n > 0)
        json_u64(&line->json, revert->undo ? "undo" : "to",
                 result->results[0].reverted_to + (revert->undo ? 1 : 0));
    else if (op->type == OP_HISTORY) /* An undo that has changed nothing ends with that search. */
        json_u64(&line->json, "undo", revert->as_of + 1);
    if (revert->dry_run)
        json_bool(&line->json, "dry_run", true);
}

static void write_permissions(struct audit_line *line, struct auth_role *role)
{
    if (line->detail == AUDIT_BRIEF && role->n > BRIEF_ITEMS) {
        role->n = BRIEF_ITEMS;
        line->is_truncated = true;
    }
    for (uint32_t i = 0; i < role->n; i++) {
        struct auth_permission *permission = &role->permissions[i];
        share_key_bytes(line, role->n, permission->end.size > 0 ? 2 : 1);
        permission->key = shorten(line, permission->key);
        permission->end = shorten(line, permission->end);
    }
    json_open(&line->json, "permissions", '[');
    role_write_permissions(&line->json, role);
    json_close(&line->json, ']');
    role_write_limits(&line->json, role);
}

static void write_grants(struct audit_line *line, const struct command *command)
{
    struct auth_role role;
    struct auth_token token;
    if (command->type == COMMAND_SET_ROLE && role_decode(command->subject, &role))
        write_permissions(line, &role);
    else if (command->type == COMMAND_SET_TOKEN && token_decode(command->subject, &token))
        token_write_roles(&line->json, &token);
}

static void write_command(struct audit_line *line, struct call *call)
{
    struct command command;
    if (call_command(call) == NULL ||
        command_decode(blob_slice(call_command(call)), call->worker->ops, &command) != OK)
        return;
    bool is_batch = call->route->class == CLASS_BATCH;
    /* A retried lease grant (`replayed`) returns the lease of the first attempt.  The lease id in
     * the retry's command is never used, so do not log it. */
    if (command.type == COMMAND_END_LEASE || command.type == COMMAND_KEEP_LEASE ||
        (command.type == COMMAND_SET_LEASE && !call->replayed))
        audit_lease(line, command.lease.id);
    /* Log the revision of a compaction that was requested through REST.  For etcd's Compact
     * (`call->rpc` is set), the revision has already been logged from the request. */
    if (command.type == COMMAND_COMPACT && call->rpc == NULL)
        json_u64(&line->json, "revision", command.revision);
    if (command.type == COMMAND_SET_QUOTA) {
        json_u64_or_null(&line->json, "max_bytes", command.quota > 0, command.quota);
        json_u64_or_null(&line->json, "max_keys", command.max_keys > 0, command.max_keys);
    }
    if (!line->refused)
        write_grants(line, &command);
    if (command.type != COMMAND_PROGRAM)
        return;
    if (command.n > 0 && command.ops[0].type == KV_REVERT)
        write_revert(line, &call->op, &command.ops[0]);
    for (uint32_t i = 0; !is_batch && i < command.n; i++)
        if (command.ops[i].ttl_ms == 0)
            audit_lease(line, command.ops[i].lease);
    if (is_batch || call->rpc != NULL)
        write_operations(line, call, &command);
}

/* ---- Details from a REST request.  They are read from the HTTP request itself, because the
 * request may have been refused before its handler ran. */

/* Logs `rest`, the variable part of the request's path.  The name of the logged field is the word
 * in braces in the route's label.  For example, with the label "PUT /kv/{key}", the field is
 * "key". */
static void write_path(struct audit_line *line, const struct route *route, struct slice rest)
{
    const char *open = strchr(route->label, '{'), *close = strchr(route->label, '}');
    const char *slash = close[1] == '/' ? memrchr(rest.data, '/', rest.size) : NULL;
    char name[16];
    snprintf(name, sizeof name, "%.*s", (int)(close - open - 1), open + 1);
    if (slash != NULL) {
        size_t size = (size_t)(slash - (const char *)rest.data);
        audit_bytes(line, "verb", slice_of(slash + 1, rest.size - size - 1));
        rest.size = size;
    }
    /* Avoid a duplicate field: the audit line already uses "token" for the client's own
     * credential. */
    audit_bytes(line, strcmp(name, "token") == 0 ? "name" : name, rest);
    line->has_lease = strcmp(name, "lease") == 0;
}

static void write_body(struct audit_line *line, struct slice body)
{
    static const char *const names[] = { "name", "id", "raft_addr", "replace", "to" };
    struct problem problem;
    cJSON *tree = body.size > 0 ? json_parse(body, &problem) : NULL;
    for (size_t i = 0; cJSON_IsObject(tree) && i < sizeof names / sizeof names[0]; i++) {
        const char *text = tree_text(tree, names[i]);
        if (text != NULL)
            audit_bytes(line, names[i], slice_text(text));
    }
    cJSON_Delete(tree);
}

static void write_request(struct audit_line *line, struct call *call)
{
    static const struct {
        uint64_t bit;
        const char *name;
    } names[] = { { PARAM_KEY, "key" }, { PARAM_PREFIX, "prefix" }, { PARAM_START, "start" },
                  { PARAM_END, "end" }, { PARAM_MATCH, "match" },   { PARAM_LEASE, "lease" } };
    const struct route *route = call->route;
    struct slice value;
    if (route->prefix)
        write_path(line, route, call_path_rest(call));
    /* Log only the query parameters that the route accepts, or a client could forge the line.  For
     * example, PUT /kv/real?key=fake does not accept ?key=.  Logging that parameter would put
     * "key":"fake" next to "key":"real". */
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if ((route->parameters & names[i].bit) == 0 ||
            !http_request_query(call->http, names[i].name, &value))
            continue;
        audit_bytes(line, names[i].name, value);
        line->has_lease = line->has_lease || names[i].bit == PARAM_LEASE;
    }
    if (route->methods == HTTP_POST && is_administrative(route))
        write_body(line, http_request_body(call->http));
}

/* ---- Composing and queueing a line */

static void write_subject(struct audit_line *line, struct call *call)
{
    const struct op *op = &call->op;
    if (call->route == NULL) {
        audit_bytes(line, "path", http_request_path(call->http));
        return;
    }
    if (call->http == NULL && op->type == OP_WATCH)
        write_range(line, op->watch.cursor->lower, op->watch.cursor->upper);
    else if (call->dialect != NULL)
        call->dialect->describe(call, line);
    else if (call->http != NULL)
        write_request(line, call);
    else if (op->type == OP_LIST) /* A watch that is sending its initial keys. */
        write_range(line, op->list.query.start, op->list.query.end);
    write_command(line, call);
}

/* Starts an audit log line with the time and the node's name.  The time comes from the system
 * clock, and not from the cached node status.  The cached time may be outdated if the thread has
 * been idle, or if the call is a long-running stream. */
static void begin_line(struct json *out, const struct call *call)
{
    json_init_object(out);
    json_text(out, "time", TIME_TEXT(clock_wall_ms()));
    json_text(out, "node", call->worker->api->identity.name);
}

static void end_line(struct json *out)
{
    json_close(out, '}');
    json_end(out);
}

static void compose_line(struct audit_line *line, struct call *call, int status,
                         enum audit_detail detail)
{
    struct json *out = &line->json;
    *line = (struct audit_line){
        .detail = detail,
        .key_bytes_max = detail == AUDIT_BRIEF ? BRIEF_KEY_BYTES : SIZE_MAX,
        .refused = is_refusal(status),
    };
    begin_line(out, call);
    write_identity(out, &call->op);
    json_text(out, "address", call->address);
    json_text(out, "action", call->route != NULL ? call->route->label : "none");
    write_subject(line, call);
    if (call->made_revision != 0)
        json_u64(out, "revision", call->made_revision);
    if (call->op.err == ERR_FORBIDDEN && call->op.why != NULL)
        json_text(out, "needs", call->op.why);
    if (call->replayed)
        json_bool(out, "replayed", true);
    if (line->is_truncated)
        json_bool(out, "cut", true);
    json_u64(out, "status", (uint64_t)status);
    end_line(out);
    /* A user may give a token by mistake, for example instead of its name to delete it. */
    credential_hide_secrets(out->data, out->size);
}

/* Queues an audit log line that lists every operation of the request.  Returns false if the audit
 * log's queue has no space for the line.  The caller must then write a brief line instead. */
static bool write_detailed_line(struct call *call, int status, struct admission *admission)
{
    struct audit_line line;
    compose_line(&line, call, status, AUDIT_FULL);
    if (is_too_long(&line)) {
        json_fini(&line.json);
        compose_line(&line, call, status, AUDIT_SHORT_KEYS);
    }
    bool is_queued = admission_try_audit_long(admission, json_slice(&line.json));
    json_fini(&line.json);
    return is_queued;
}

static void write_line(struct call *call, int status)
{
    struct admission *admission = call->worker->api->config.admission;
    struct audit_line line;
    if (!is_refusal(status) && write_detailed_line(call, status, admission))
        return;
    compose_line(&line, call, status, AUDIT_BRIEF);
    admission_audit(admission, json_slice(&line.json));
    json_fini(&line.json);
}

/* Returns true if this refused request may be written to the audit log.  Returns false if the
 * client has exceeded a rate limit, or has recently been refused too often.  The refusal is then
 * only counted. */
static bool may_log_refusal(const struct call *call, uint64_t now_ms)
{
    struct admission *admission = call->worker->api->config.admission;
    if (call->is_over_limit)
        return false;
    uint64_t address_key = admission_address_key(admission, call->address);
    uint64_t client_key = admission_client_key(admission, &call->op.credential, address_key);
    return admission_may_audit(admission, client_key, now_ms);
}

static void record(struct call *call, int status)
{
    struct admission *admission = call->worker->api->config.admission;
    uint64_t now_ms = call_now_ms(call);
    struct json out;

    /* The line may precede the response, at which the address is otherwise copied. */
    if (call->address[0] == '\0' && call->http != NULL)
        http_request_peer(call->http, call->address);
    if (call->audited_read == AUDITED_READ_DUE)
        call->audited_read = AUDITED_READ_LOGGED;
    if (!is_refusal(status) || may_log_refusal(call, now_ms))
        write_line(call, status);
    else
        admission_count_omitted(admission);
    uint64_t omitted = admission_take_omitted(admission, now_ms);
    if (omitted == 0)
        return;
    begin_line(&out, call);
    json_u64(&out, "refusals_left_out", omitted);
    end_line(&out);
    admission_audit(admission, json_slice(&out));
    json_fini(&out);
}

static bool has_log(const struct call *call)
{
    const struct admission *admission = call->worker->api->config.admission;
    return admission != NULL && admission_has_audit(admission);
}

void audit_completed_op(struct call *call)
{
    const struct audited_prefixes *audited = prefixes_of(call);
    /* Background work has no route, and sends nothing to a client. */
    if (audited->n == 0 || call->audited_read != AUDITED_READ_NONE || call->is_audited ||
        call->route == NULL || !reads_audited_keys(audited, call))
        return;
    /* These failures reveal nothing, and clients without a valid credential can cause them. */
    int status = call->op.err == OK ? 200 : err_http_status(call->op.err);
    if (call->op.err != ERR_NOT_READY && (is_refusal(status) || status >= 500))
        return;
    call->audited_read = AUDITED_READ_DUE;
    if (call->http != NULL && (call->op.type != OP_WATCH || call->route->class == CLASS_WRITE))
        return;
    record(call, status);
}

/* A cancelled wait fails like an overload, but it is no refusal: its client has learned that the
 * condition was false.  An unknown client has learned nothing, and must not fill the disk. */
static bool was_given_up(const struct op *op)
{
    return op->cancelled && (op->credential.kind == CREDENTIAL_UNCHECKED ||
                             (op->identity != NULL && op->identity[0] != '\0'));
}

void audit_response(struct call *call, int status)
{
    if (!has_log(call) || call->is_audited)
        return;
    bool failed_without_credential = call->op.credential.kind == CREDENTIAL_NONE && status != 200;
    bool is_unauthenticated = call->is_anonymous || failed_without_credential;
    if (call->dialect != NULL && is_unauthenticated && status != 429)
        /* etcd's API (`call->dialect`) answers an unauthenticated client with various statuses,
         * such as 400.  Use 401 for all of them, so that the audit log treats them as refusals. */
        status = 401;
    if (status == 429 && was_given_up(&call->op))
        status = STATUS_GIVEN_UP;
    if (is_auditable(call, status))
        record(call, status);
}

void audit_stream_refusal(struct call *call)
{
    if (has_log(call))
        record(call, err_http_status(call->op.err));
}
