/* err.h - expected errors: one code, one name, one sentence, one HTTP status.
 *
 * A bug is an ASSERT and a machine failure is a panic (panic.h); all the rest is an `enum err`,
 * returned and handled. */
#ifndef HOLDFAST_ERR_H
#define HOLDFAST_ERR_H

#include <stdbool.h>

enum err {
    OK = 0,
    /* a request was wrong */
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
    /* a membership change was invalid, or is not possible now */
    ERR_NO_MEMBER,
    ERR_MEMBER_EXISTS,
    ERR_QUORUM_AT_RISK,
    ERR_CHANGE_UNDER_WAY,
    /* the same for a change to roles or tokens */
    ERR_NO_ROLE,
    ERR_NO_TOKEN,
    ERR_TOKEN_EXISTS,
    /* a lease does not exist, or has expired */
    ERR_NO_LEASE,
    ERR_LOCK_HELD,  /* another client has the lock */
    ERR_KEY_REUSED, /* the idempotency key belongs to another request */
    ERR_KEYS_FULL,  /* no further idempotency key can be stored */
    /* the history does not reach back to that revision */
    ERR_COMPACTED,
    /* during an upgrade */
    ERR_NOT_FINALIZED,   /* the write needs a higher cluster version */
    ERR_MEMBER_OUTDATED, /* a member does not support the next version */
    /* the cluster could not serve it */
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
    /* storage and start-up; never sent over HTTP */
    ERR_NOT_FOUND, /* no such record, file or directory */
    ERR_LOCKED,    /* another process holds the data directory */
    ERR_FOREIGN,   /* the directory is another node's, another cluster's or not ours at all */
    ERR_CORRUPT,   /* a checksum or a format does not match */
    ERR_IO,        /* the operating system refused */
    ERR_COUNT
};

#define MUST_CHECK __attribute__((warn_unused_result))

/* The stable code string, as in the REST API: "key_not_found".  Never NULL. */
const char *err_name(enum err err);

/* One readable sentence, without a full stop.  Never NULL. */
const char *err_text(enum err err);

/* Its HTTP status; 500 for internal codes. */
int err_http_status(enum err err);

/* True if the same request may succeed a little later. */
bool err_retryable(enum err err);

#endif
