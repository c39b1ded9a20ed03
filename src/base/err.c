/* err.c - the table that gives each error code its name, its message and its HTTP status, and says
 * whether a retry may succeed. */
#include <base/err.h>

#include <base/panic.h>

static const struct {
    const char *name, *text;
    int http_status;
    bool retryable;
} table[ERR_COUNT] = {
    [OK] = { "ok", "all is well", 200, false },
    [ERR_BAD_REQUEST] = { "bad_request", "the request is not well-formed", 400, false },
    [ERR_UNAUTHENTICATED] = { "unauthenticated", "this needs a valid token or client certificate",
                              401, false },
    [ERR_FORBIDDEN] = { "forbidden", "this is not allowed", 403, false },
    [ERR_KEY_NOT_FOUND] = { "key_not_found", "there is no such key", 404, false },
    [ERR_NO_ROUTE] = { "no_route", "there is nothing at this path", 404, false },
    [ERR_METHOD_NOT_ALLOWED] = { "method_not_allowed", "this path does not take this method", 405,
                                 false },
    [ERR_LENGTH_REQUIRED] = { "length_required", "the request needs a Content-Length", 411, false },
    [ERR_CONDITION_FAILED] = { "condition_failed", "the condition does not hold", 412, false },
    [ERR_NO_INTEGER] = { "not_an_integer", "the key's value is not a decimal 64-bit integer", 409,
                         false },
    [ERR_OUT_OF_RANGE] = { "out_of_range", "the sum does not fit into a 64-bit integer", 409,
                           false },
    [ERR_TOO_LARGE] = { "too_large", "a limit is exceeded", 413, false },
    [ERR_URI_TOO_LONG] = { "uri_too_long", "the path or query is too long", 414, false },
    [ERR_UNSUPPORTED_MEDIA_TYPE] = { "unsupported_media_type",
                                     "this content type is not supported here", 415, false },
    [ERR_NO_MEMBER] = { "no_such_member", "there is no such member", 404, false },
    [ERR_MEMBER_EXISTS] = { "member_exists", "another member has this name or address", 409,
                            false },
    [ERR_QUORUM_AT_RISK] = { "quorum_at_risk", "this change could cost the cluster its majority",
                             409, false },
    [ERR_CHANGE_UNDER_WAY] = { "change_under_way", "another membership change is in progress", 409,
                               true },
    [ERR_NO_ROLE] = { "no_such_role", "there is no such role", 404, false },
    [ERR_NO_TOKEN] = { "no_such_token", "there is no such token", 404, false },
    [ERR_TOKEN_EXISTS] = { "token_exists", "another token has this name", 409, false },
    [ERR_QUOTA_EXCEEDED] = { "quota_exceeded", "the write would exceed the quota of its prefix",
                             409, false },
    [ERR_QUOTA_OVERLAP] = { "quota_overlap", "the prefix overlaps that of another quota", 409,
                            false },
    [ERR_NO_QUOTA] = { "no_such_quota", "this prefix has no quota", 404, false },
    [ERR_NO_LEASE] = { "no_such_lease", "there is no such lease; it may have expired", 404, false },
    [ERR_LOCK_HELD] = { "locked", "another client holds the lock", 409, false },
    [ERR_KEY_REUSED] = { "idempotency_key_reused",
                         "this idempotency key was used for another request", 422, false },
    [ERR_IDEMPOTENCY_FULL] = { "too_many_idempotency_keys",
                               "no more idempotency keys can be stored", 429, true },
    [ERR_COMPACTED] = { "compacted", "the history does not go back that far", 410, false },
    [ERR_NOT_FINALIZED] = { "not_finalized",
                            "this needs a higher cluster version: upgrade all members, then run "
                            "holdfast upgrade finalize",
                            409, false },
    [ERR_MEMBER_OUTDATED] = { "member_outdated",
                              "a member is not known to support the new cluster version", 409,
                              false },
    [ERR_OVERLOADED] = { "overloaded", "too many requests are waiting", 429, true },
    [ERR_NO_LEADER] = { "no_leader", "the cluster has no leader at the moment", 503, true },
    [ERR_TOO_STALE] = { "too_stale", "this node's data is older than requested", 503, true },
    [ERR_NO_SPACE] = { "no_space", "the storage is full", 503, true },
    [ERR_SHUTTING_DOWN] = { "shutting_down", "this node is stopping", 503, true },
    [ERR_STATE_DIFFERS] = { "state_differs", "this node's data differs from the other members'",
                            503, true },
    [ERR_IMPORTING] = { "importing", "the cluster serves no keys until its import is finished", 503,
                        true },
    [ERR_WITNESS] = { "witness", "this node is a witness, and has no data", 503, true },
    [ERR_TIMEOUT] = { "timeout", "the request did not finish in time", 504, true },
    [ERR_INTERNAL] = { "internal", "the node failed to serve the request", 500, false },
    [ERR_CLUSTER_QUOTA] = { "no_space", "the storage is full", 503, false },
    [ERR_NOT_READY] = { "not_ready", "the awaited condition does not hold yet", 500, false },
    [ERR_OVERDUE] = { "overdue", "an expired key is not deleted yet", 500, false },
    [ERR_NOT_FOUND] = { "not_found", "there is no such record", 500, false },
    [ERR_LOCKED] = { "in_use", "another process holds the data directory", 500, false },
    [ERR_FOREIGN] = { "foreign", "the data directory is not this node's", 500, false },
    [ERR_CORRUPT] = { "corrupt", "stored bytes do not match their checksum", 500, false },
    [ERR_IO] = { "io", "a system call failed", 500, false },
};

const char *err_name(enum err err)
{
    ASSERT((unsigned)err < ERR_COUNT);
    return table[err].name;
}

const char *err_text(enum err err)
{
    ASSERT((unsigned)err < ERR_COUNT);
    return table[err].text;
}

enum err err_public(enum err err)
{
    if (err == ERR_CLUSTER_QUOTA)
        return ERR_NO_SPACE;
    return err < ERR_INTERNAL ? err : ERR_INTERNAL;
}

int err_http_status(enum err err)
{
    ASSERT((unsigned)err < ERR_COUNT);
    return table[err].http_status;
}

bool err_retryable(enum err err)
{
    ASSERT((unsigned)err < ERR_COUNT);
    return table[err].retryable;
}
