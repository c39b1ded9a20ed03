/* error_json.c - the members of an error object, and the default hint of each error. */
#include <api/error_json.h>

#include <base/encoding/text.h>
#include <base/err.h>
#include <wire/command/command_result.h>

#include <string.h>

static const char GENERAL_HINT[] = "see holdfast-api(7)";
/* NOLINTBEGIN(bugprone-suspicious-missing-comma): each row names its index. */
static const char *const hints[ERR_COUNT] = {
    [ERR_TOO_LARGE] = "holdfast-api(7) lists the limits",
    [ERR_KEY_NOT_FOUND] = "GET /kv?prefix= lists all keys",
    [ERR_NO_INTEGER] =
        "add and number work only on integers such as 42 or -7; set the key to an integer first",
    [ERR_NO_ROLE] = "GET /auth/roles lists the roles",
    [ERR_NO_QUOTA] = "GET /quotas lists the quotas",
    [ERR_NO_TOKEN] = "GET /auth/tokens lists the tokens",
    [ERR_TOKEN_EXISTS] = "GET /auth/tokens lists the tokens",
    [ERR_NO_LEASE] =
        "POST /leases creates a new one; GET /leases lists yours; a key with a ttl has "
        "a lease of its own, which takes no other keys",
    [ERR_KEY_REUSED] = "repeat the first request byte for byte to get its result; "
                       "use a new key only for a new write",
    [ERR_IDEMPOTENCY_FULL] =
        "acknowledge responses with Idempotency-Done, or shorten --idempotency-window",
    [ERR_NO_MEMBER] = "GET /cluster/members lists the members",
    [ERR_QUORUM_AT_RISK] = "holdfast member lists the voters and when each was last heard from",
    [ERR_NOT_FINALIZED] = "holdfast upgrade status shows which members are ready",
    [ERR_MEMBER_OUTDATED] =
        "start each member that is down, and restart each outdated one with the new program, or "
        "remove it; see holdfast upgrade status",
    [ERR_NO_ROUTE] = "GET / lists the available paths",
    [ERR_CONDITION_FAILED] =
        "read the key again and, if the write still applies, retry with its current revision",
    [ERR_OVERLOADED] = "try again in a second, and reduce the load",
    [ERR_NO_LEADER] =
        "try again shortly; more than half of the members must be running and connected "
        "(all of them when a cluster first starts); reads and backups with "
        "consistency=stale need no leader",
    [ERR_TOO_STALE] = "increase max_stale, ask another node, or use consistency=linearizable",
    [ERR_NO_SPACE] =
        "delete keys, free disk space, or increase the map sizes; holdfast doctor shows "
        "which nodes lack space; reads and deletes still work",
    [ERR_SHUTTING_DOWN] = "ask another node",
    [ERR_IMPORTING] =
        "holdfast etcd-import without --follow finishes it; with --abort it is undone",
    [ERR_STATE_DIFFERS] = "ask another node; run holdfast doctor before you replace this one: it "
                          "may have writes that only holdfast recover can keep",
    [ERR_TIMEOUT] = "try again, or allow more time with ?timeout=, up to the node's --max-timeout",
    [ERR_INTERNAL] = "see the node's log",
};
/* NOLINTEND(bugprone-suspicious-missing-comma) */

/* Returns the problem's own hint if it has one, and otherwise a default hint. */
static const char *hint_of(const struct problem *problem, enum outcome outcome, bool has_key)
{
    const char *usual = hints[err_public(problem->err)];
    if (problem->hint[0] != '\0')
        return problem->hint;
    if (outcome == OUTCOME_UNKNOWN)
        return has_key
                   ? "retry the request on any node with the same Idempotency-Key"
                   : "read the keys to learn whether the write was applied, or write with If-Match";
    return usual != NULL ? usual : GENERAL_HINT;
}

static const char *outcome_text(enum outcome outcome)
{
    if (outcome == OUTCOME_APPLIED)
        return "applied";
    return outcome == OUTCOME_NOT_APPLIED ? "not_applied" : "unknown";
}

static void write_error(struct json *out, const char *code, const char *message, const char *hint,
                        bool retryable, const struct failure *failure)
{
    json_open(out, NULL, '{');
    json_open(out, "error", '{');
    json_text(out, "code", code);
    json_text(out, "message", message);
    json_text(out, "hint", hint);
    json_bool(out, "retryable", retryable);
    json_text(out, "outcome", outcome_text(failure->outcome));
    if (failure->branch != NULL)
        json_text(out, "branch", failure->branch);
    if (failure->has_operation)
        json_u64(out, "operation", failure->operation);
    if (failure->key.size > 0)
        json_bytes(out, "key", failure->key);
    if (failure->has_holder)
        json_bytes(out, "holder", failure->holder);
    if (failure->has_revision)
        json_u64(out, "revision", failure->revision);
    if (failure->ttl_ms > 0)
        json_u64(out, "ttl_ms", failure->ttl_ms);
    if (failure->oldest_revision > 0)
        json_u64(out, "oldest_revision", failure->oldest_revision);
    if (failure->oldest_time_ms > 0)
        json_text(out, "oldest_time", TIME_TEXT(failure->oldest_time_ms));
    json_close(out, '}');
    json_close(out, '}');
}

void error_json_write(struct json *out, const struct failure *failure, bool has_key)
{
    const struct problem *problem = failure->problem;
    /* If a write's outcome is unknown, the write may still be applied.  A retry is then safe only
     * with an idempotency key. */
    bool is_retry_safe = has_key || failure->outcome == OUTCOME_NOT_APPLIED;
    bool retryable = err_retryable(problem->err) && !failure->is_final && is_retry_safe;
    write_error(out, err_name(err_public(problem->err)), problem->message,
                hint_of(problem, failure->outcome, has_key), retryable, failure);
}

size_t error_json_for_http(void *, int, const char *code, const char *message, char *out,
                           size_t size)
{
    struct json json;
    json_init(&json);
    write_error(&json, code, message, GENERAL_HINT, false,
                &(struct failure){ .outcome = OUTCOME_NOT_APPLIED });
    json_end(&json);
    size_t used = json.size <= size ? json.size : 0;
    memcpy(out, json.data, used);
    json_fini(&json);
    return used;
}
