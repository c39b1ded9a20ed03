/* revert.c - POST /revert restores a key, or all keys with a prefix, to their values at an earlier
 * revision, or undoes one revision.
 *
 * The handler first translates the request's JSON field "to" (a revision, a time or an age) into a
 * revision.  The target of an "undo" is the revision before the one that it names.  Then the
 * handler submits a command with one KV_REVERT operation.  A dry run is a read-only command, which
 * does not enter the Raft log. */
#include <api/api.h>
#include <api/call.h>
#include <api/problem.h>
#include <api/respond.h>
#include <api/rest/handlers.h>
#include <api/rest/json_reader.h>
#include <api/rest/kv.h>
#include <api/rest/past.h>
#include <api/write_errors.h>
#include <base/blob.h>
#include <base/config/when.h>
#include <base/encoding/json.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <http/http.h>
#include <node/op.h>
#include <statemachine/statemachine_reads.h>
#include <wire/command/command_idempotency.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>
#include <wire/kv.h>

#include <cjson/cJSON.h>
#include <inttypes.h>
#include <stdio.h>

struct reverting {
    struct cJSON *tree; /* The parsed body, which is kept because op.key points into it. */
    struct kv_op op;
    struct when to;
    uint64_t time_ms;  /* The time of the target revision, op.as_of. */
    uint64_t revision; /* The store's revision after the revert. */
};

#define NO_SUCH_REVISION UINT64_MAX

static void clear_reverting(void *ctx)
{
    struct reverting *reverting = ctx;
    cJSON_Delete(reverting->tree);
}

/* ---- The response */

static const char *action_name(enum revert_action action)
{
    if (action == REVERT_PUT)
        return "put";
    return action == REVERT_DELETE ? "delete" : "skip";
}

/* Writes the array "keys" of the response.  `items` comes from the revert's result, and lists a
 * limited number of the affected keys. */
static void write_keys(struct json *out, struct slice items)
{
    struct slice key;
    enum revert_action action;
    json_open(out, "keys", '[');
    while (revert_next_key(&items, &key, &action)) {
        json_open(out, NULL, '{');
        json_text(out, "action", action_name(action));
        json_bytes(out, "key", key);
        json_close(out, '}');
    }
    json_close(out, ']');
}

static void reply_reverted(struct call *call, const struct kv_result *result)
{
    const struct reverting *reverting = call->ctx;
    struct json out;
    json_init_object(&out);
    json_u64(&out, "revision", reverting->revision);
    json_u64(&out, "to", result->reverted_to);
    /* Send `time_ms` only if it is the time of the revision that was really restored.  A retry gets
     * the stored result of the original request.  But a target such as "an hour ago" may by now
     * mean a different revision (`reverting->op.as_of`), and `time_ms` belongs to that one. */
    bool is_time_known = result->reverted_to == reverting->op.as_of;
    if (is_time_known)
        reply_write_time(&out, "time", reverting->time_ms);
    json_u64(&out, "put", result->put);
    json_u64(&out, "deleted", result->deleted);
    json_u64(&out, "skipped", result->skipped);
    json_u64(&out, "bytes", result->copied_bytes);
    write_keys(&out, result->value);
    call_reply_object(call, 200, &out);
}

/* ---- An undo that has found nothing to do
 *
 * Its keys may have their earlier values already.  But if the revision has changed none of them,
 * the revision or the name was mistyped.  The entry's result does not tell the two apart, so the
 * history is searched, from the end of that revision backward. */

static void on_searched(struct call *call);

static void search_undone(struct call *call, struct kv_position before)
{
    enum { EXAMINED_BYTES_MAX = 256 * 1024 };
    const struct kv_op *op = &((const struct reverting *)call->ctx)->op;
    struct history_query *query = &call_prepare(call, OP_HISTORY)->history.query;
    const struct list_query range =
        op->scope == SCOPE_KEY ? (struct list_query){ 0 } : list_query_of(op);
    *query = (struct history_query){ .key = op->scope == SCOPE_KEY ? op->key : slice_of(NULL, 0),
                                     .prefix = range.prefix,
                                     .start = range.start,
                                     .end = range.end,
                                     .before = before,
                                     .keys_only = true,
                                     .limit = 1,
                                     .examined_max = EXAMINED_BYTES_MAX };
    call_submit_linearizable(call, on_searched);
}

static void on_searched(struct call *call)
{
    const struct kv_op *op = &((const struct reverting *)call->ctx)->op;
    const struct history_result *page = &call->op.history.page;
    const uint64_t undone = op->as_of + 1;
    struct kv_change change;
    if (call_op_failed(call))
        return;
    bool has_change = encoded_items_next_change(&page->changes, &(size_t){ 0 }, &change);
    if ((has_change && change.item.revision == undone) || page->oldest.revision >= undone)
        reply_reverted(call, &(struct kv_result){ .reverted_to = op->as_of });
    else if (!has_change && page->more && page->before.revision >= undone)
        search_undone(call, page->before);
    else if (op->scope == SCOPE_RANGE)
        call_reject(call, ERR_KEY_NOT_FOUND, "check the revision and the range",
                    "revision %" PRIu64 " changed no key in this range, so nothing was undone",
                    undone);
    else
        call_reject(call, ERR_KEY_NOT_FOUND,
                    op->scope == SCOPE_KEY ? "check the revision and the key, or give a prefix"
                                           : "check the revision and the prefix",
                    "revision %" PRIu64 " changed no key %s, so nothing was undone", undone,
                    op->scope == SCOPE_KEY ? "of this name" : "with this prefix");
}

static void reply_or_search(struct call *call, const struct command_result *result)
{
    struct reverting *reverting = call->ctx;
    const struct kv_op *op = &reverting->op;
    const struct kv_result *counts = &result->results[0];
    reverting->revision = result->revision;
    if (op->undo && op->key.size > 0 && op->as_of != NO_SUCH_REVISION &&
        counts->put + counts->deleted + counts->skipped == 0)
        search_undone(call, kv_view_at(op->as_of + 1));
    else
        reply_reverted(call, counts);
}

/* ---- Failures, and the steps of a revert */

static void on_revision_examined(struct call *call)
{
    if (call->op.err != OK)
        kv_fail_read(call);
    else
        call_fail_err(call, ERR_OUT_OF_RANGE, "that revision did not exist yet");
}

/* Sends the error for a revert that names a compacted or a future revision.
 *
 * The error should state which revisions are available, but the node reports those only for a
 * failed read, and a revert is a write.  So this function tries to read at the same revision, which
 * fails too, and sends the read's error. */
static void fail_revision(struct call *call)
{
    const struct reverting *reverting = call->ctx;
    const struct kv_op *op = &reverting->op;
    struct when when = { WHEN_REVISION, op->as_of };
    if (op->as_of == NO_SUCH_REVISION)
        when = reverting->to;
    else if (op->undo && call->op.err == ERR_OUT_OF_RANGE)
        when.value++;
    else if (op->revision != 0 && (call->op.err == ERR_OUT_OF_RANGE || op->revision < op->as_of))
        when.value = op->revision;
    call_resolve(call, when, on_revision_examined);
}

/* Reports a full disk or the cluster's quota, and asks the client not to retry automatically.
 * Retries would be expensive, because each attempt reads all the values to restore before it finds
 * that they do not fit. */
static void fail_no_space(struct call *call)
{
    struct problem problem;
    bool is_quota = call->op.err == ERR_CLUSTER_QUOTA;
    if (is_quota)
        write_errors_explain_cluster_quota(call, &problem);
    else
        call_explain_no_space(call, &problem);
    snprintf(problem.hint, sizeof problem.hint,
             "revert fewer keys, delete others (see holdfast usage), or %s",
             is_quota ? "raise --quota on all nodes" : "free disk space; see holdfast doctor");
    call_fail_with(call, &(struct failure){ &problem, OUTCOME_NOT_APPLIED, .is_final = true });
}

static void fail_not_finalized(struct call *call)
{
    const struct reverting *reverting = call->ctx;
    struct problem problem;
    problem_set(&problem, ERR_NOT_FINALIZED, "", "%s", err_text(ERR_NOT_FINALIZED));
    snprintf(problem.hint, sizeof problem.hint,
             "until then, revert a key or a prefix with \"to\":%" PRIu64
             " in place of \"undo\"; preview that first, because it also reverts later changes",
             reverting->to.value);
    call_fail(call, &problem);
}

static void on_reverted(struct call *call)
{
    const struct reverting *reverting = call->ctx;
    const struct command_result *result = op_write_result(&call->op);
    enum err err = call->op.err;
    if (err == ERR_COMPACTED || err == ERR_OUT_OF_RANGE)
        fail_revision(call);
    else if (err == ERR_CONDITION_FAILED)
        call_reject(call, err, "GET /history shows the changes; preview the revert again",
                    "the keys have changed since revision %" PRIu64, reverting->op.revision);
    else if (err == ERR_NOT_FINALIZED)
        fail_not_finalized(call);
    else if (err == ERR_CLUSTER_QUOTA || (err == ERR_NO_SPACE && call->is_write))
        fail_no_space(call);
    else if (err == OK && result->n != 1)
        call_fail_outcome(call, OUTCOME_APPLIED, ERR_INTERNAL, "",
                          "the revert was applied, but its result is damaged");
    else if (!call_op_failed(call))
        reply_or_search(call, result);
}

/* Submits the revert after its target revision has been looked up.
 *
 * If the target has been compacted or has become ambiguous, the request normally fails.  But a
 * request with an idempotency key may be a retry of a revert that succeeded, and must then get the
 * stored result.  So that request is submitted anyway.  Its target is set to NO_SUCH_REVISION, so
 * that it cannot change anything. */
static void on_target_resolved(struct call *call)
{
    struct reverting *reverting = call->ctx;
    bool is_gone = call->op.err == ERR_COMPACTED || call->op.err == ERR_BAD_REQUEST;
    bool may_be_retry = is_gone && call->idempotency.key.size > 0;
    if (call->op.err != OK && !may_be_retry) {
        kv_fail_read(call);
        return;
    }
    bool is_time = reverting->to.kind == WHEN_TIME || reverting->to.kind == WHEN_AGE;
    if (call->op.err == OK && is_time && call->op.read.seen_revision == 1) {
        call_reject(call, ERR_OUT_OF_RANGE,
                    "choose a later time; to delete the keys, revert to revision 1",
                    "that time is before the cluster's first write");
        return;
    }
    reverting->op.as_of = may_be_retry ? NO_SUCH_REVISION : call->op.read.seen_revision;
    reverting->time_ms = call->op.read.seen_time_ms;
    struct blob *command = command_encode_program(&reverting->op, 1);
    if (reverting->op.dry_run)
        call_preview_revert(call, command, on_reverted);
    else
        call_write(call, command, on_reverted);
}

/* ---- The request */

enum {
    KEY,
    KEY_B64,
    PREFIX,
    PREFIX_B64,
    START,
    START_B64,
    END,
    END_B64,
    TO,
    UNDO,
    DRY_RUN,
    IF_UNCHANGED_SINCE,
    MEMBERS
};

/* A permission may be for a range, and its holder can name those keys in no other way. */
static bool read_end(const struct json_value *values, struct kv_op *op, struct problem *problem)
{
    const struct json_value *end = &values[values[END].present ? END : END_B64];
    if (op->scope != SCOPE_RANGE || !values[UNDO].present ||
        (values[END].present && values[END_B64].present))
        return problem_invalid(problem, "a range needs \"undo\", one start and at most one end");
    if (end->present && slice_compare(end->text, op->key) <= 0)
        return problem_invalid(problem, "member \"end\" must sort after \"start\"");
    if (end->present)
        op->end = end->text;
    return problem_check_size(problem, "", "end", op->end.size, KEY_SIZE_MAX + 1);
}

static bool read_scope(const struct call *call, const struct json_value *values, struct kv_op *op,
                       struct problem *problem)
{
    int given = 0;
    op->scope = SCOPE_PREFIX;
    for (int i = KEY; i <= START_B64; i++) {
        if (!values[i].present)
            continue;
        given++;
        op->key = values[i].text;
        op->scope = i < PREFIX ? SCOPE_KEY : i < START ? SCOPE_PREFIX : SCOPE_RANGE;
    }
    if ((op->scope == SCOPE_RANGE || values[END].present || values[END_B64].present) &&
        !read_end(values, op, problem))
        return false;
    if (given == 0 && values[UNDO].present)
        return true;
    if (given != 1)
        return problem_invalid(problem, "give exactly one of \"key\", \"key_b64\", \"prefix\" and "
                                        "\"prefix_b64\"");
    return problem_check_key(problem, "", op->key, op->scope == SCOPE_PREFIX) &&
           kv_check_all_keys(call, op, 1, problem);
}

static bool read_target(const struct json_value *values, struct reverting *out,
                        struct problem *problem)
{
    if (!values[UNDO].present)
        return past_read_when(&values[TO], "to", &out->to, problem);
    if (values[TO].present || values[IF_UNCHANGED_SINCE].present)
        return problem_invalid(problem, "members \"undo\" and \"%s\" cannot be combined",
                               values[TO].present ? "to" : "if_unchanged_since");
    if (values[UNDO].count <= 1)
        return problem_invalid(problem, "member \"undo\" must be the revision of a change, which "
                                        "is above 1; GET /history lists them");
    out->op.undo = true;
    out->to = (struct when){ WHEN_REVISION, values[UNDO].count - 1 };
    return true;
}

static bool read_revert(const struct call *call, struct reverting *out, struct problem *problem)
{
    static const struct json_member_spec specs[MEMBERS] = {
        { "key", JSON_STRING },    { "key_b64", JSON_BASE64 },
        { "prefix", JSON_STRING }, { "prefix_b64", JSON_BASE64 },
        { "start", JSON_STRING },  { "start_b64", JSON_BASE64 },
        { "end", JSON_STRING },    { "end_b64", JSON_BASE64 },
        { "to", JSON_ANY },        { "undo", JSON_COUNT },
        { "dry_run", JSON_BOOL },  { "if_unchanged_since", JSON_COUNT },
    };
    struct json_value values[MEMBERS];
    const struct json_value *since = &values[IF_UNCHANGED_SINCE];
    out->op.type = KV_REVERT;
    if (!json_read_object(out->tree, specs, MEMBERS, "", values, problem) ||
        !read_scope(call, values, &out->op, problem) || !read_target(values, out, problem))
        return false;
    out->op.dry_run = values[DRY_RUN].present && values[DRY_RUN].count != 0;
    out->op.revision = since->present ? since->count : 0;
    return !since->present || since->count > 0 ||
           problem_invalid(
               problem, "member \"if_unchanged_since\" must be a revision above 0, such as that of "
                        "a preview");
}

void revert_post(struct call *call)
{
    struct reverting *reverting = memory_new(sizeof *reverting);
    call->ctx = reverting;
    struct problem problem;
    call->clear_ctx = clear_reverting;
    reverting->tree = json_parse(http_request_body(call->http), &problem);
    if (reverting->tree == NULL || !read_revert(call, reverting, &problem)) {
        call_fail_example(call, &problem,
                          "curl http://localhost:8001/revert -d "
                          "'{\"prefix\":\"app/\",\"to\":\"15m\",\"dry_run\":true}'");
        return;
    }
    /* A dry run ignores its idempotency key, because storing its result would need an entry in the
     * Raft log. */
    if (reverting->op.dry_run)
        call->idempotency = (struct idempotency){ 0 };
    call_resolve(call, reverting->to, on_target_resolved);
}
