/* err.h - the codes for expected errors, such as a missing key or a full disk.  Each code has a
 * stable name, a sentence for people, and an HTTP status.
 *
 * Two kinds of failure have no code, because they end the process (panic.h): a bug fails an ASSERT,
 * and a failure of the machine calls panic.  Every other failure is returned as an `enum err`,
 * which the caller must handle. */
#ifndef BASE_ERR_H
#define BASE_ERR_H

enum err {
    OK = 0,
    /* The errors in this group mean that the client's request was invalid or could not be met. */
    ERR_BAD_REQUEST,
    ERR_UNAUTHENTICATED,
    ERR_FORBIDDEN,
    ERR_KEY_NOT_FOUND,
    ERR_NO_ROUTE,
    ERR_METHOD_NOT_ALLOWED,
    ERR_LENGTH_REQUIRED,
    ERR_CONDITION_FAILED,
    ERR_NO_INTEGER,
    ERR_OUT_OF_RANGE,
    ERR_TOO_LARGE,
    ERR_URI_TOO_LONG,
    ERR_UNSUPPORTED_MEDIA_TYPE,
    /* A request to change the cluster's members can fail with the next four errors. */
    ERR_NO_MEMBER,
    ERR_MEMBER_EXISTS,
    ERR_QUORUM_AT_RISK,
    ERR_CHANGE_UNDER_WAY,
    /* A request to manage roles or tokens can fail with the next three errors. */
    ERR_NO_ROLE,
    ERR_NO_TOKEN,
    ERR_TOKEN_EXISTS,
    ERR_QUOTA_EXCEEDED, /* The write would exceed the quota of a prefix. */
    /* A request to manage quotas can fail with the next two errors. */
    ERR_QUOTA_OVERLAP,
    ERR_NO_QUOTA,
    /* The lease never existed, or has expired or been revoked. */
    ERR_NO_LEASE,
    ERR_LOCK_HELD,  /* Another client holds the distributed lock that was requested. */
    ERR_KEY_REUSED, /* The request's idempotency key was already used for a different request. */
    /* The limit on stored idempotency keys is reached, so a write with a new key is refused. */
    ERR_IDEMPOTENCY_FULL,
    /* The requested revision is no longer in the history, because it has been compacted. */
    ERR_COMPACTED,
    /* ERR_NOT_FINALIZED and ERR_MEMBER_OUTDATED occur during a rolling upgrade. */
    /* The write needs a feature of a newer cluster version, and the upgrade to that version has not
     * been finalized yet. */
    ERR_NOT_FINALIZED,
    /* The cluster version cannot be raised, because a member is not known to support the new
     * one. */
    ERR_MEMBER_OUTDATED,
    /* The errors in this group mean that the node or the cluster could not serve a valid
     * request. */
    ERR_OVERLOADED,
    ERR_NO_LEADER,
    ERR_TOO_STALE,
    ERR_NO_SPACE,
    ERR_SHUTTING_DOWN,
    ERR_STATE_DIFFERS,
    ERR_IMPORTING,
    ERR_WITNESS,
    ERR_TIMEOUT,
    ERR_INTERNAL,
    /* The write would exceed the cluster's quota (--quota).  Clients and metrics see it as
     * ERR_NO_SPACE, but it is not retryable. */
    ERR_CLUSTER_QUOTA,
    /* A blocking write cannot run yet, for example because it pops from an empty queue.  The node
     * keeps the write waiting, so clients never see this error. */
    ERR_NOT_READY,
    /* A request has met a key whose time to live has run out, but that is not deleted yet.  The
     * node runs the request again after the deletion, so clients never see this error. */
    ERR_OVERDUE,
    /* The remaining errors come from the storage and from start-up.  Clients never see them. */
    ERR_NOT_FOUND, /* A stored record, a file or a directory does not exist. */
    ERR_LOCKED,    /* Another process has locked the data directory. */
    /* The data directory belongs to another node, another cluster, or another program. */
    ERR_FOREIGN,
    ERR_CORRUPT, /* Bytes do not match their checksum, or do not have the expected format. */
    ERR_IO,      /* A system call, such as a read or a write, failed. */
    ERR_COUNT
};

#define MUST_CHECK __attribute__((warn_unused_result))

/* Returns the stable name that the REST API uses for the error, such as "key_not_found".  The
 * result is never NULL. */
const char *err_name(enum err err);

/* Returns a sentence that describes the error to people, without a full stop.  The result is never
 * NULL. */
const char *err_text(enum err err);

/* Returns the error that clients and metrics see for `err`, which is at most ERR_INTERNAL. */
enum err err_public(enum err err);

/* Returns the HTTP status for the error.  Errors that are not meant for clients get 500. */
int err_http_status(enum err err);

/* Returns true if the error is temporary, so that the same request may succeed a little later. */
bool err_retryable(enum err err);

#endif
