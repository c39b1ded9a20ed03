/* client.h - libholdfast: a C client of the Holdfast key-value store.
 *
 * Compile and link with `pkg-config --cflags --libs libholdfast`.  Start with the manual page
 * libholdfast(3): it has examples, and the rules for ownership, threads, forks, retries and
 * security.  This header adds the details of each struct and argument.
 *
 * If a struct has a macro such as HOLDFAST_CALL_INIT, initialize it with that macro, which sets its
 * field `size`.  Sizes are in bytes, and times in milliseconds.
 *
 * To leave out an optional `match`, `delimiter` or `key`, set its `data` to NULL.  An empty string
 * is an error, so that a string that is empty by mistake does not select every key. */
#ifndef HOLDFAST_CLIENT_H
#define HOLDFAST_CLIENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#ifdef __cplusplus
extern "C" {
#endif

enum {
    /* The size of a buffer that holds any error message, with its NUL. */
    HOLDFAST_MESSAGE_MAX = 512,
    /* The size of a buffer that holds a node's base URL ("http://db1:8001"), with its NUL. */
    HOLDFAST_URL_MAX = 280,
    /* Enough for the endpoints of a handle and the members of a cluster together. */
    HOLDFAST_NODES_MAX = 64,
    HOLDFAST_ENDPOINTS_MAX = 32,
    HOLDFAST_KEY_MAX = 8192,
    HOLDFAST_IDEMPOTENCY_KEY_MAX = 64,
    /* The largest value that the library sends.  Nodes accept only 1.5 MiB, unless
     * --max-request-size raises their limit. */
    HOLDFAST_VALUE_MAX = 10 * 1024 * 1024,
};

/* ---- errors */

enum holdfast_error {
    HOLDFAST_OK = 0,
    HOLDFAST_BAD_ARGUMENT, /* The library refused the arguments, and sent nothing. */
    /* The node refused the request as invalid (HTTP 400, 405, 411, 414 or 415). */
    HOLDFAST_BAD_REQUEST,
    HOLDFAST_NOT_FOUND, /* The key, lease, member, role or token does not exist (HTTP 404). */
    /* The key is not at the revision that the write required (HTTP 412), or another client holds
     * the lock (HTTP 409). */
    HOLDFAST_CONDITION_FAILED,
    /* A key, value, batch or response exceeds a limit.  The result's message names the limit. */
    HOLDFAST_TOO_LARGE,
    HOLDFAST_OVERLOADED, /* The node has too much work (HTTP 429).  Call again later. */
    HOLDFAST_NO_LEADER,  /* The cluster had no leader until the deadline.  Call again later. */
    /* No node had data as recent as the read's `max_stale_ms` or `min_revision` demands. */
    HOLDFAST_TOO_STALE,
    HOLDFAST_NO_SPACE,      /* The cluster's quota or its disks are full.  Deletes still work. */
    HOLDFAST_SHUTTING_DOWN, /* The last node that was asked is shutting down. */
    /* The last node that was asked refuses to serve, because its data differs from that of the
     * other members. */
    HOLDFAST_STATE_DIFFERS,
    HOLDFAST_TIMEOUT, /* No response arrived before the deadline. */
    HOLDFAST_UNREACHABLE,
    HOLDFAST_BROKEN_ANSWER, /* The connection broke, or the response is not from a Holdfast node. */
    /* The node failed internally (HTTP 500), or sent an error that this library does not know.  The
     * result's `code` has the node's own name for the error. */
    HOLDFAST_SERVER_ERROR,
    HOLDFAST_NO_MEMORY,
    /* The request conflicts with the current state (HTTP 409).  For example, a membership change is
     * invalid or not possible now.  Or an "add" operation found a value that is not an integer, or
     * its sum would be out of bounds. */
    HOLDFAST_CONFLICT,
    HOLDFAST_UNAUTHENTICATED, /* The request had no valid token or client certificate (HTTP 401). */
    /* The client lacks a permission (HTTP 403).  The result's message names the permission. */
    HOLDFAST_FORBIDDEN,
    /* No TLS connection could be made: one side refused the other's certificate, or only one side
     * speaks TLS. */
    HOLDFAST_UNTRUSTED,
    /* The requested revision is older than the history that the cluster still keeps (HTTP 410). */
    HOLDFAST_COMPACTED,
    /* A `cancelled` callback ended a batch, a transaction or the wait for a lock. */
    HOLDFAST_CANCELLED,
    /* This process is the child of a fork, and the lease, watch or call belongs to the parent. */
    HOLDFAST_FORKED,
};

/* Whether a write took effect.  A read counts as applied if it was answered, and as not applied
 * otherwise. */
enum holdfast_outcome {
    HOLDFAST_NOT_APPLIED = 0, /* The call has changed nothing, and never will. */
    HOLDFAST_APPLIED,
    HOLDFAST_UNKNOWN, /* The write may have been applied, or may still be applied later. */
};

/* These two functions return a constant name for logs, such as "no_leader" or "unknown".  They
 * never return NULL. */
const char *holdfast_error_name(enum holdfast_error error);
const char *holdfast_outcome_name(enum holdfast_outcome outcome);

/* ---- keys and values as bytes */

struct holdfast_bytes {
    const void *data; /* `data` may be NULL if `size` is 0. */
    size_t size;
};

static inline struct holdfast_bytes holdfast_bytes(const void *data, size_t size)
{
    struct holdfast_bytes bytes = { data, size };
    return bytes;
}

static inline struct holdfast_bytes holdfast_text(const char *text)
{
    return holdfast_bytes(text, strlen(text));
}

/* ---- opening and closing a handle */

struct holdfast;

/* The options of holdfast_open.  Start with HOLDFAST_OPTIONS_INIT, which sets `size` and selects
 * the defaults. */
struct holdfast_options {
    size_t size;
    uint32_t timeout_ms; /* The timeout of each call that does not set its own.  0 means 5,000. */
    size_t answer_max; /* A call fails if a response has more bytes than this.  0 means 128 MiB. */
    /* Text that goes before the library's own name in the User-Agent header, or NULL. */
    const char *user_agent;
    /* The token that authenticates each request.  With NULL, the client is anonymous or is
     * identified by its certificate. */
    const char *token;
    /* The path of a PEM file with the certificate authorities that sign the nodes' certificates.
     * With NULL, the system's authorities are trusted. */
    const char *cacert;
    /* The paths of the PEM files with this client's certificate and private key.  Both are NULL if
     * the client has no certificate. */
    const char *cert, *key;
    bool insecure;  /* If true, the token may also be sent over plain HTTP to other machines. */
    uint64_t flags; /* Either 0 or HOLDFAST_NO_IDEMPOTENCY_KEYS. */
    /* If not NULL, this is called when a node has refused `token`, from any thread that uses
     * the handle.  It writes the current token, with its NUL, to the `size` bytes at `out`, or
     * returns false.  If the token has changed, the request or watch continues with the new one. */
    bool (*read_token)(void *arg, char *out, size_t size);
    void *read_token_arg;
};
/* With this flag, the library generates no idempotency keys.  A write that may have been applied is
 * then never retried, unless the caller has supplied its own idempotency key. */
enum { HOLDFAST_NO_IDEMPOTENCY_KEYS = 1 };
#define HOLDFAST_OPTIONS_INIT                                                                      \
    { sizeof(struct holdfast_options), 0, 0, NULL, NULL, NULL, NULL, NULL, false, 0, NULL, NULL }

/* Creates a handle for a cluster in *out, without connecting yet.  `options` may be NULL.
 * `endpoints` is a list such as "http://db1:8001,db2,db3".  An entry has no path and no user name.
 *
 * On failure, returns HOLDFAST_BAD_ARGUMENT or HOLDFAST_NO_MEMORY, sets *out to NULL, and writes
 * the reason to `message` unless that is NULL. */
enum holdfast_error holdfast_open(const char *endpoints, const struct holdfast_options *options,
                                  struct holdfast **out, char message[HOLDFAST_MESSAGE_MAX]);
/* Calls holdfast_clean_up for at most a second, closes the handle's connections, and frees it.
 * Does nothing if `db` is NULL. */
void holdfast_close(struct holdfast *db);
/* Removes what calls have left in the cluster; see "Cleaning up" in libholdfast(3).  Returns false
 * if a job, a lease or a lock may still be held after `timeout_ms` (0: the handle's timeout). */
bool holdfast_clean_up(struct holdfast *db, uint32_t timeout_ms);

/* Replaces the token for later requests, for example before it expires.  Returns
 * HOLDFAST_BAD_ARGUMENT and changes nothing if the new token is malformed, or if the handle was
 * opened without a token. */
enum holdfast_error holdfast_set_token(struct holdfast *db, const char *token);

/* ---- the options of a single call */

enum holdfast_consistency {
    /* The read sees every write that was acknowledged before the read began. */
    HOLDFAST_LINEARIZABLE = 0,
    /* The read relies on the leader's lease, which saves a round trip between the nodes.  It is
     * linearizable as long as the nodes' clocks run at nearly the same speed.  This lease is
     * unrelated to those that make keys expire. */
    HOLDFAST_LEASE,
    HOLDFAST_STALE, /* The read returns the node's local data, which may be out of date. */
};

/* The options of one call.  Start with HOLDFAST_CALL_INIT.  A function that takes these options
 * also accepts NULL, which selects the defaults. */
struct holdfast_call {
    size_t size;
    uint32_t timeout_ms; /* 0 means the timeout that the handle was opened with. */
    /* Writes ignore `consistency`, `max_stale_ms` and `min_revision`. */
    enum holdfast_consistency consistency;
    /* A HOLDFAST_STALE read fails if the node's data may be older than this.  0 allows any age. */
    uint32_t max_stale_ms;
    /* A read waits until the node has applied this revision.  0 means that it does not wait. */
    uint64_t min_revision;
    /* If true, a put, touch or delete of one key is applied only if the key is at `if_revision`. */
    bool conditional;
    uint64_t if_revision; /* 0 means that the key must not exist. */
    /* If this is a node's base URL, the request goes only to that node, and is retried only if
     * that node asks for a pause (HTTP 429).  With NULL, the library chooses the nodes. */
    const char *node;
    /* These two members make the key of a put expire: either `ttl_ms` after the put, or when the
     * lease with the id `lease` (16 hexadecimal digits) ends.  With 0 and NULL, the key never
     * expires.  If `ttl_ms` is HOLDFAST_TTL_KEEP, the put leaves the key's expiry as it is, and
     * fails with HOLDFAST_CONDITION_FAILED if the key does not exist. */
    uint64_t ttl_ms;
    const char *lease;
    /* A name for this write, of 1 to 64 visible ASCII characters.  If several writes have the same
     * name, the cluster applies only one of them.  With NULL, the library generates a name, which
     * protects only the retries within this call. */
    const char *idempotency_key;
    /* Makes a get or a list read the data as it was in the past.  The text is a revision ("4711"),
     * a time ("2026-12-25T09:30:00Z"), an age ("15m") or "now".  NULL means now. */
    const char *at;
    /* How long the node may delay a request that cannot succeed yet.  A transaction waits until all
     * its comparisons hold.  A batch waits until all its pop operations find a key.  When the time
     * is up, the request runs as it would without `wait_ms`.  0 means no waiting, and
     * HOLDFAST_WAIT_FOREVER has no limit.
     *
     * The call may take `wait_ms` plus its timeout.  If a node fails, the call spends what is
     * left of `wait_ms` on another node.  A wait without a limit fails only if the cluster does not
     * answer at all within the timeout. */
    uint64_t wait_ms;
    /* An optional callback that cancels a batch or a transaction.  It is called with `arg` on the
     * caller's thread, about once a second and after a signal.  Once it has returned true, it must
     * keep doing so.  The call then fails with HOLDFAST_CANCELLED, unless its response has arrived.
     *
     * A cancelled pop loses no job, but can take one more timeout: if it has claimed jobs, it gives
     * them back, and if it has deleted a job, it succeeds after all. */
    bool (*cancelled)(void *arg);
    void *arg;
    uint64_t flags; /* Either 0 or HOLDFAST_RAW_VALUES. */
};
/* With this flag, a get or a list receives large and binary values as raw bytes, which is faster.
 * The result's `json` then lacks those values. */
enum { HOLDFAST_RAW_VALUES = 1 };
#define HOLDFAST_WAIT_FOREVER UINT64_MAX
#define HOLDFAST_TTL_KEEP UINT64_MAX
#define HOLDFAST_CALL_INIT                                                                         \
    { sizeof(struct holdfast_call),                                                                \
      0,                                                                                           \
      HOLDFAST_LINEARIZABLE,                                                                       \
      0,                                                                                           \
      0,                                                                                           \
      false,                                                                                       \
      0,                                                                                           \
      NULL,                                                                                        \
      0,                                                                                           \
      NULL,                                                                                        \
      NULL,                                                                                        \
      NULL,                                                                                        \
      0,                                                                                           \
      NULL,                                                                                        \
      NULL,                                                                                        \
      0 }

/* ---- what a call returns */

struct holdfast_kv {
    struct holdfast_bytes key;
    struct holdfast_bytes value; /* `value.data` is NULL if the call did not ask for values. */
    uint64_t revision;           /* The revision of the last write to the key. */
    uint64_t create_revision;
    /* How often the key was written since its creation.  A new key has version 1. */
    uint64_t version;
    bool expires; /* True if the key has a time to live, or is bound to a lease. */
    /* True if the key was read at a past revision, and the lease that it had then has ended.
     * `lease_ttl_ms` is then 0, and `lease` is set even if the key was put with `ttl_ms`. */
    bool lease_ttl_unknown;
    /* The time until the key expires, or 0 if that is not known.  It is reported by:
     *   - holdfast_get, except in a stale read.
     *   - A batch's set, add, touch and get operations, except for a key that is bound to a
     *     lease. */
    uint64_t left_ms;
    /* The full time to live of the key or of its lease, or 0 if the key does not expire.  Only
     * holdfast_get and holdfast_list report it. */
    uint64_t lease_ttl_ms;
    /* The id of the lease that the key is bound to.  It is NULL if the key does not expire, or was
     * put with `ttl_ms` instead of a lease.  Only holdfast_get and holdfast_list report it. */
    const char *lease;
};

/* One put or delete of a key, as holdfast_history returns it. */
struct holdfast_past_change {
    bool deleted;
    bool expired; /* True if the key was deleted because its time to live or its lease ran out. */
    struct holdfast_kv kv; /* For a delete, only `kv.key` and `kv.revision` are set. */
    /* When the change was made, as in "2026-12-25T09:30:00.123Z".  It is "" for a change that was
     * made in etcd and imported from there. */
    const char *time;
};

enum holdfast_revert_action {
    HOLDFAST_REVERT_PUT,
    HOLDFAST_REVERT_DELETE,
    /* The key has changed since the target revision, but the revert does not restore it.  A revert
     * skips any key that has a lease or a time to live, either now or at the target revision. */
    HOLDFAST_REVERT_SKIP,
};

struct holdfast_reverted_key {
    enum holdfast_revert_action action;
    struct holdfast_bytes key;
};

/* The report of holdfast_revert: the keys that it changed or, in a dry run, would have changed. */
struct holdfast_reverted {
    uint64_t to;                    /* The earlier revision whose state was restored. */
    const char *time;               /* The time of the revision `to`, or "" if it is not known. */
    uint64_t put, deleted, skipped; /* The numbers of keys that were put, deleted and left alone. */
    /* A sample of the keys, in key order: up to 100 that were put, up to 100 that were deleted,
     * and up to 100 that were skipped. */
    const struct holdfast_reverted_key *keys;
    size_t n_keys;
};

enum holdfast_op_type {
    HOLDFAST_OP_SET,
    HOLDFAST_OP_GET,
    HOLDFAST_OP_DELETE,
    HOLDFAST_OP_DELETE_PREFIX, /* Deletes all keys that begin with the operation's `key`. */
    /* Adds a number to a value that is a 64-bit integer in decimal text.  An absent key counts as
     * 0. */
    HOLDFAST_OP_ADD,
    HOLDFAST_OP_LIST, /* Lists the keys that begin with the operation's `key`. */
    /* Adds an item to a queue.  The operation's `key` is a prefix, under which the node creates a
     * new key that sorts after all keys appended earlier.  The prefix must end in a separator, such
     * as "/" or ":". */
    HOLDFAST_OP_APPEND,
    /* Takes an item from a queue: returns and deletes the first key under the prefix in the
     * operation's `key`.
     *
     * If the operation gives a second prefix in `extras->to`, the item is not deleted.  The pop
     * creates a marker key instead: with the prefix "taken/", the marker for "jobs/1" is
     * "taken/jobs/1".  Later pops skip the marked item. */
    HOLDFAST_OP_POP,
    HOLDFAST_OP_TOUCH, /* Makes the key expire `ttl_ms` from now, as holdfast_touch does. */
    /* Like HOLDFAST_OP_ADD, but fails if the sum is below `extras->min` or above `extras->max`.
     * Its result has the type HOLDFAST_OP_ADD. */
    HOLDFAST_OP_ADD_WITHIN,
    /* Deletes every key.  The operation's `key` must be empty.  Its result has the type
     * HOLDFAST_OP_DELETE_PREFIX. */
    HOLDFAST_OP_DELETE_ALL,
};

struct holdfast_op_result {
    enum holdfast_op_type type;
    /* For a get or a pop, true if a key was found.  For a delete or a delete by prefix, true if a
     * key was deleted.  Always true for the other types. */
    bool ok;
    /* For a get or a pop, `kv` is the key that was found.  For an add, it is the key with its new
     * value.  For other writes, it holds the key and its revision.  For a list or a delete by
     * prefix, `kv.key` is the prefix. */
    struct holdfast_kv kv;
    uint64_t deleted; /* The number of keys that a delete or a delete by prefix removed. */
    bool created;     /* True if a set, an add or an append created the key. */
    bool more;        /* True if a list has further keys beyond its limit. */
    /* How many elements this operation has added to `holdfast_result.kvs`, after those of the
     * earlier operations:
     *   - A list adds the keys that it found.
     *   - A pop with holdfast_op.extras->to adds one key: the new key that marks the popped item as
     *     taken.
     *   - Other operations add none. */
    uint32_t n_kvs;
    /* For a list operation with a delimiter, the number of items in `holdfast_result.prefixes` that
     * belong to this operation.  They follow the items of the earlier operations. */
    uint32_t n_prefixes;
};

struct holdfast_member {
    const char *id; /* The member's 64-bit id, as hexadecimal text. */
    /* The name that the operator gave the node, or "" if the member has not announced it yet. */
    const char *name;
    const char *role;      /* One of "leader", "voter", "witness" and "learner". */
    const char *raft_addr; /* The "host:port" at which other members reach this one. */
    /* The "host:port" for clients, or "" if the member has not announced it yet. */
    const char *http_addr;
    bool leader;
    /* The leader's view of this member: the last log index known to be replicated to it, how many
     * entries it is behind, and the time since it last answered.  Each is UINT64_MAX if not
     * known. */
    uint64_t match_index, lag, last_contact_ms;
};

struct holdfast_status {
    const char *id, *name;
    const char *state;  /* The node's Raft state, such as "leader", "follower" or "candidate". */
    const char *leader; /* The id of the leader, or "" if the node knows of none. */
    const char *version;
    const char *leader_name;
    uint64_t term, commit_index, applied_index, log_first_index, log_last_index;
    uint64_t revision, keys, uptime_ms;
    /* A checksum of all the node's data as of `applied_index`, in 16 hexadecimal digits. */
    const char *digest;
    const char *alarms; /* The names of the active alarms, separated by commas, or "". */
};

/* A client that holds a lock, or waits for it. */
struct holdfast_lock_entry {
    struct holdfast_bytes value;
    uint64_t token;    /* The fencing token that the client has, or will get. */
    uint64_t limit;    /* How many holders it allows. */
    const char *lease; /* The id of a holder's lease, or "" for a waiter. */
};

/* The result of any call.  Members that do not apply to the call are 0 or NULL, except for strings,
 * which are "" and never NULL. */
struct holdfast_result {
    enum holdfast_error error;
    enum holdfast_outcome outcome;
    int http_status;   /* The status of the last HTTP response, or 0 if none arrived. */
    unsigned attempts; /* How many times the call tried a node, including refused connections. */
    /* The node's name for the error, such as "no_leader".  These names do not change between
     * releases, and holdfast-api(7) lists them. */
    const char *code;
    const char *message; /* The error as one readable sentence, without a full stop. */
    const char *hint;    /* Advice on what to do about the error. */
    /* The base URL of the node that this result came from, or else of the last node that was
     * tried. */
    const char *node;
    const char *leader; /* The base URL of the leader, as reported by the node at the URL `node`. */

    /* The revision that a write created, or the revision that a read or a failed condition saw. */
    uint64_t revision;
    /* The keys that were read: one for a get, and `n_kvs` for a list. */
    const struct holdfast_kv *kvs;
    size_t n_kvs;
    bool created;     /* True if a put created the key, and false if it replaced a value. */
    uint64_t deleted; /* The number of keys that a delete or a delete by prefix removed. */
    /* For a list, the number of items in this page (`n_kvs` plus `n_prefixes`).  For a list with
     * `count_only`, the number of keys in the whole range.  For holdfast_compact, the number of
     * revisions that it discards. */
    uint64_t count;
    /* True if a list or a history has another page.  Pass `cursor` in the next call to get it. */
    bool more;
    const char *cursor;
    /* For a batch or a transaction, one result for each operation that was applied. */
    const struct holdfast_op_result *ops;
    size_t n_ops;
    /* The index of the operation that made a batch or a transaction fail, or SIZE_MAX if none
     * did. */
    size_t failed_op;

    /* The node's report about itself, from a call to holdfast_status().  NULL for other calls. */
    const struct holdfast_status *status;
    const struct holdfast_member *members; /* Only holdfast_info returns the members. */
    size_t n_members;

    /* The body of the HTTP response, unparsed.  See also HOLDFAST_RAW_VALUES. */
    struct holdfast_bytes json;

    /* True if all comparisons of a transaction held, so that its `then_ops` were applied. */
    bool succeeded;
    /* Where a transaction hit an error: "if" (in a comparison), "then" or "else".  Empty for all
     * other results.  With "then" or "else", `failed_op` is an index into that branch.  A
     * comparison that is merely false is no error. */
    const char *branch;

    /* holdfast_history returns `count` changes here, newest first. */
    const struct holdfast_past_change *changes;
    /* The oldest revision that can still be read, and its time ("" if not known).  Both are set
     * by holdfast_history, by holdfast_compact, and by any call that fails with
     * HOLDFAST_COMPACTED. */
    uint64_t oldest_revision;
    const char *oldest_time;
    /* The keys that holdfast_revert() changed, or would change in a dry run.  NULL for other
     * calls. */
    const struct holdfast_reverted *reverted;

    /* For a list with a `delimiter`, the "subdirectories": listing "a/" with the delimiter "/"
     * yields the prefix "a/b/" in place of the keys "a/b/1" and "a/b/2".  The prefixes are sorted
     * like `kvs`. */
    const struct holdfast_bytes *prefixes;
    size_t n_prefixes;

    /* The time until a counter expires.  It is set when an increment fails because the sum is out
     * of range, for example above the caller's `max`.  A client that uses the counter as a rate
     * limit can retry after this time.  The field is 0 unless the counter's expiry was set with
     * `ttl_ms`. */
    uint64_t left_ms;

    /* What holdfast_lock_state returns, oldest first.  A free lock has no holders. */
    const struct holdfast_lock_entry *holders, *waiters;
    size_t n_holders, n_waiters;

    /* For holdfast_history, `by[i]` names the identity that made `changes[i]`.  It is "" if the
     * key has expired, or the author is unknown. */
    const char *const *by;
};

/* Frees the result and everything that it points to.  Does nothing if `result` is NULL. */
void holdfast_result_free(struct holdfast_result *result);

/* ---- reading and writing keys */

/* Reads one key into `kvs[0]` of the result.  Fails with HOLDFAST_NOT_FOUND if there is no such
 * key. */
struct holdfast_result *holdfast_get(struct holdfast *db, struct holdfast_bytes key,
                                     const struct holdfast_call *call);

/* Creates a key or replaces its value.  `holdfast_result.revision` is the revision of this write,
 * and `holdfast_result.created` is true if the key did not exist before. */
struct holdfast_result *holdfast_put(struct holdfast *db, struct holdfast_bytes key,
                                     struct holdfast_bytes value, const struct holdfast_call *call);

/* Makes the key expire `ttl_ms` from now, without changing its value.  A key that already has a
 * time to live keeps its revision, even if `ttl_ms` differs from the old time to live.  A key that
 * had no time to live gets a new revision.
 *
 * Fails with HOLDFAST_NOT_FOUND if there is no such key, and with HOLDFAST_BAD_REQUEST if the
 * key is bound to a lease. */
struct holdfast_result *holdfast_touch(struct holdfast *db, struct holdfast_bytes key,
                                       uint64_t ttl_ms, const struct holdfast_call *call);

/* Deletes one key.  Fails with HOLDFAST_NOT_FOUND if there is no such key. */
struct holdfast_result *holdfast_delete(struct holdfast *db, struct holdfast_bytes key,
                                        const struct holdfast_call *call);

/* Deletes all keys that begin with `prefix` (1 to 8192 bytes), atomically. */
struct holdfast_result *holdfast_delete_prefix(struct holdfast *db, struct holdfast_bytes prefix,
                                               const struct holdfast_call *call);

/* Deletes every key, atomically.  This is a separate function so that a prefix that is empty by
 * mistake cannot delete everything: holdfast_delete_prefix refuses an empty prefix. */
struct holdfast_result *holdfast_delete_all(struct holdfast *db, const struct holdfast_call *call);

/* Selects the keys for holdfast_list.  HOLDFAST_RANGE_INIT alone selects all keys. */
struct holdfast_range {
    size_t size;
    struct holdfast_bytes prefix;
    struct holdfast_bytes start; /* The list includes only keys from `start` on. */
    struct holdfast_bytes end;   /* The list includes only keys before `end`. */
    /* The `cursor` of the previous page's result, or NULL for the first page. */
    const char *cursor;
    uint32_t limit; /* The most keys in one page.  0 means the node's default, 1,000. */
    bool keys_only;
    bool count_only;
    bool descending;
    /* If set, only one level of a hierarchy is listed, like a directory.  If a key contains the
     * delimiter somewhere after `prefix`, only its part up to and including that delimiter is
     * returned, in the result's `prefixes`.  For example, the delimiter "/" turns "a/1" and "a/2"
     * into the prefix "a/". */
    struct holdfast_bytes delimiter;
    /* If set, only keys that match this pattern are listed.  `*` matches any bytes except `/`, `**`
     * matches any bytes, and a backslash makes the next byte literal. */
    struct holdfast_bytes match;
};
#define HOLDFAST_RANGE_INIT                                                                        \
    { sizeof(struct holdfast_range),                                                               \
      { NULL, 0 },                                                                                 \
      { NULL, 0 },                                                                                 \
      { NULL, 0 },                                                                                 \
      NULL,                                                                                        \
      0,                                                                                           \
      false,                                                                                       \
      false,                                                                                       \
      false,                                                                                       \
      { NULL, 0 },                                                                                 \
      { NULL, 0 } }

/* Lists one page of the keys in `range`.  The keys are in result->kvs, and result->more is true if
 * another page follows.  Always check result->more, because even a page with fewer than
 * range->limit keys may not be the last. */
struct holdfast_result *holdfast_list(struct holdfast *db, const struct holdfast_range *range,
                                      const struct holdfast_call *call);

/* Extra arguments for HOLDFAST_OP_ADD_WITHIN, HOLDFAST_OP_POP and HOLDFAST_OP_LIST. */
struct holdfast_op_extras {
    /* The bounds of the sum for HOLDFAST_OP_ADD_WITHIN, as decimal text.  NULL means no bound. */
    const char *min, *max;
    /* If this prefix is set, HOLDFAST_OP_POP creates a marker key instead of deleting the queue's
     * item.  With "taken/", the marker for "jobs/1" is "taken/jobs/1".  Later pops skip the item
     * while the marker exists.  The operation must also have `ttl_ms` or `lease`, so that the
     * marker expires. */
    struct holdfast_bytes to;
    /* For HOLDFAST_OP_LIST, these work as in struct holdfast_range. */
    struct holdfast_bytes delimiter, match;
};

/* One operation of a batch or a transaction.  Applications pass arrays of this struct, so its size
 * must never change between versions of the library. */
struct holdfast_op {
    enum holdfast_op_type type;
    struct holdfast_bytes key;
    /* The meaning of `value` depends on the operation:
     *   - set or append: the value to write.
     *   - add: the number to add, as decimal text.  Empty means 1.
     *   - list: the maximum number of keys, as decimal text.  Empty means 1,000.
     *   - pop with `extras->to`: the value for the new key that marks the popped item as taken. */
    struct holdfast_bytes value;
    /* If true, holdfast_batch applies none of its operations unless this key's revision equals
     * `if_revision`.  Allowed only for HOLDFAST_OP_SET, _GET, _DELETE, _TOUCH and _ADD.  Not
     * allowed in holdfast_txn, which has comparisons instead. */
    bool conditional;
    union {
        uint64_t if_revision;
        /* Only a pop, a list and HOLDFAST_OP_ADD_WITHIN use `extras`.  It may be NULL. */
        const struct holdfast_op_extras *extras;
    };
    /* The key that this operation sets or creates expires after `ttl_ms`, or when the lease with
     * the id `lease` ends.  If `ttl_ms` is 0 and `lease` is NULL, the key never expires. */
    uint64_t ttl_ms;
    const char *lease;
};

/* Applies the operations in order and atomically.  A get sees the writes before it in the batch.
 * If the condition of one operation fails, none of them is applied. */
struct holdfast_result *holdfast_batch(struct holdfast *db, const struct holdfast_op *ops,
                                       size_t n_ops, const struct holdfast_call *call);

/* Like holdfast_batch, but takes the JSON body of POST /batch, which holdfast-api(7) describes. */
struct holdfast_result *holdfast_batch_json(struct holdfast *db, struct holdfast_bytes json,
                                            const struct holdfast_call *call);

/* ---- reading, restoring and discarding old values */

/* Selects the changes that holdfast_history returns.  Initialise it with HOLDFAST_HISTORY_INIT.  By
 * default, the changes of all keys are selected. */
struct holdfast_history {
    size_t size;
    /* Set either `key` for one key, or `prefix` for all keys that begin with it. */
    struct holdfast_bytes key;
    struct holdfast_bytes prefix;
    /* The `cursor` of the previous page's result, or NULL for the first page. */
    const char *cursor;
    uint32_t limit; /* The most changes in one page.  0 means the node's default, 1,000. */
    bool keys_only;
    /* If set, only changes to keys that match this pattern are returned.  The syntax is that of
     * `holdfast_range.match`.  It is an error to set both `match` and `key`. */
    struct holdfast_bytes match;
};
#define HOLDFAST_HISTORY_INIT                                                                      \
    { sizeof(struct holdfast_history), { NULL, 0 }, { NULL, 0 }, NULL, 0, false, { NULL, 0 } }

/* Reads one page of past puts and deletes into result->changes, newest first.  Even an empty page
 * need not be the last, so always check result->more. */
struct holdfast_result *holdfast_history(struct holdfast *db,
                                         const struct holdfast_history *history,
                                         const struct holdfast_call *call);

/* Selects the keys that holdfast_revert restores.  Start with HOLDFAST_REVERT_INIT, and set exactly
 * one of `key`, `prefix` and `all`, and one of `to` and `undo`. */
struct holdfast_revert {
    size_t size;
    struct holdfast_bytes key;
    struct holdfast_bytes prefix; /* An empty prefix is refused.  Use `all` to restore every key. */
    /* The point in the past to restore: a revision ("4711"), a time ("2026-12-25T09:30:00Z") or an
     * age ("15m"). */
    const char *to;
    bool dry_run; /* If true, the result reports what would change, and nothing is written. */
    /* If not 0, the revert fails with HOLDFAST_CONDITION_FAILED if one of the keys changed after
     * this revision.  Pass the `revision` of a dry run to apply exactly what the dry run
     * reported. */
    uint64_t if_unchanged_since;
    bool all; /* If true, every key in the store is restored. */
    /* If not 0, only the changes of this revision are undone, and a key that has changed since is
     * skipped.  It cannot be combined with `if_unchanged_since`. */
    uint64_t undo;
};
#define HOLDFAST_REVERT_INIT                                                                       \
    { sizeof(struct holdfast_revert), { NULL, 0 }, { NULL, 0 }, NULL, false, 0, false, 0 }

/* Restores keys to their values at an earlier revision, and deletes those that did not exist yet.
 * All changes are made atomically, as one new revision.  The result's `reverted` reports them. */
struct holdfast_result *holdfast_revert(struct holdfast *db, const struct holdfast_revert *revert,
                                        const struct holdfast_call *call);

/* Discards the old values that were replaced or deleted up to `to`, which is a revision ("4711"), a
 * time, an age ("15m") or "now".  This cannot be undone.  With `dry_run`, the result only reports
 * what would be discarded. */
struct holdfast_result *holdfast_compact(struct holdfast *db, const char *to, bool dry_run,
                                         const struct holdfast_call *call);

/* ---- transactions */

/* The property of a key that a transaction's comparison tests.  For an absent key, the revision,
 * the create revision and the version count as 0, and every comparison of the value fails. */
enum holdfast_aspect {
    HOLDFAST_IS_PRESENT,
    HOLDFAST_IS_ABSENT,
    HOLDFAST_HAS_VALUE, /* Compares the key's value byte by byte. */
    HOLDFAST_HAS_REVISION,
    HOLDFAST_HAS_CREATE_REVISION,
    HOLDFAST_HAS_VERSION,
    /* Holds if the key is absent, or has neither a lease nor a time to live. */
    HOLDFAST_IS_UNLEASED,
    /* Compares the key's value as a decimal integer.  An absent key counts as 0. */
    HOLDFAST_HAS_NUMBER,
    /* Compares the number of keys that begin with the given prefix.  `is_prefix` must be true. */
    HOLDFAST_HAS_COUNT,
    HOLDFAST_IS_LEASED, /* Holds if the key has a lease or a time to live. */
};

enum holdfast_relation {
    HOLDFAST_EQUAL,
    HOLDFAST_NOT_EQUAL,
    HOLDFAST_LESS,
    HOLDFAST_LESS_OR_EQUAL,
    HOLDFAST_GREATER,
    HOLDFAST_GREATER_OR_EQUAL,
};

struct holdfast_comparison {
    struct holdfast_bytes key;
    /* If true, `key` is a prefix, and the comparison must hold for every key with that prefix.
     * If no key has the prefix, the comparison is true. */
    bool is_prefix;
    enum holdfast_aspect aspect;
    enum holdfast_relation relation;
    struct holdfast_bytes value; /* The operand for HOLDFAST_HAS_VALUE. */
    /* The operand for a revision, version, count or number.  For HOLDFAST_HAS_NUMBER, it is read as
     * an int64_t. */
    uint64_t number;
};

struct holdfast_txn {
    size_t size;
    const struct holdfast_comparison *comparisons;
    size_t n_comparisons;
    /* The operations of a transaction must not set `conditional`.  Use `comparisons` instead. */
    const struct holdfast_op *then_ops, *else_ops;
    size_t n_then, n_else;
};
#define HOLDFAST_TXN_INIT { sizeof(struct holdfast_txn), NULL, 0, NULL, NULL, 0, 0 }

/* Applies `then_ops` if all comparisons hold, and `else_ops` otherwise.  Comparing and applying are
 * one atomic step.  A comparison that does not hold is not an error: `succeeded` in the result
 * shows which branch was applied. */
struct holdfast_result *holdfast_txn(struct holdfast *db, const struct holdfast_txn *txn,
                                     const struct holdfast_call *call);

/* Like holdfast_txn, but takes the JSON body of POST /txn, which holdfast-api(7) describes. */
struct holdfast_result *holdfast_txn_json(struct holdfast *db, struct holdfast_bytes json,
                                          const struct holdfast_call *call);

/* ---- information about nodes, and other requests */

/* Returns the Raft state and counters of one node in the result's `status`.  Set `call->node` to
 * choose the node. */
struct holdfast_result *holdfast_status(struct holdfast *db, const struct holdfast_call *call);
/* Returns the cluster's members in the result's `members`. */
struct holdfast_result *holdfast_info(struct holdfast *db, const struct holdfast_call *call);

/* Finds out which key prefixes under `prefix` hold the most bytes and the most keys.  One call may
 * scan only a part of the keys.  To continue, pass the key in the response's member "next" (or
 * "next_b64", for a binary key) as `start`.  `prefix` and `start` may be empty.  The result's
 * `json` has the response of GET /usage. */
struct holdfast_result *holdfast_usage(struct holdfast *db, struct holdfast_bytes prefix,
                                       struct holdfast_bytes start,
                                       const struct holdfast_call *call);

/* Sends a GET for any other path of holdfast-api(7), such as "/stats", "/health" or "/version".
 * The result's `json` has the body of the response, even if that reports an error. */
struct holdfast_result *holdfast_document(struct holdfast *db, const char *path,
                                          const struct holdfast_call *call);

/* Sends a modifying request of holdfast-api(7) for which this library has no dedicated function.
 * `method` is "POST", "PUT" or "DELETE".  If `json.data` is NULL, the request has no body.  The
 * result's `json` has the body of the response. */
struct holdfast_result *holdfast_request(struct holdfast *db, const char *method, const char *path,
                                         struct holdfast_bytes json,
                                         const struct holdfast_call *call);

/* ---- leases and locks */

/* A lease is a timer in the cluster.  When it expires or is revoked, the keys that are bound to it
 * are deleted.  The library starts two threads for each open lease: one renews it, and one reports
 * its loss. */
struct holdfast_lease;

/* The options of holdfast_lease_open and holdfast_lock.  Start with HOLDFAST_LEASE_OPTIONS_INIT, or
 * pass NULL for the defaults. */
struct holdfast_lease_options {
    size_t size;
    /* How long the lease lasts without a renewal, from 1 s to 9,000,000,000 s.  0 means 15 s. */
    uint64_t ttl_ms;
    /* How long holdfast_lock waits if another client holds the lock, or HOLDFAST_WAIT_FOREVER.
     * With less than 100 ms, it does not wait at all. */
    uint64_t wait_ms;
    struct holdfast_bytes value; /* For a lock, the name that other clients see as its holder. */
    /* Called at most once, on a thread of the library, when the lease is lost.  The library then
     * stops renewing the lease.  The callback must not close the lease.  `lost` may be NULL.
     *
     * `revoked` is true if the lease has already ended, or if the lock's key is gone.  `revoked` is
     * false if the library could not renew the lease.  In that case, the application has at most a
     * quarter of `ttl_ms` to stop its work. */
    void (*lost)(void *arg, bool revoked);
    void *arg;
    /* An optional callback that cancels the wait.  holdfast_lock calls it on the caller's thread,
     * about once a second and after a signal.  If the callback returns true, holdfast_lock returns
     * HOLDFAST_CANCELLED.  Once the callback has returned true, it must do so in any further calls
     * too. */
    bool (*cancelled)(void *arg);
    /* holdfast_lock calls this function, on the caller's thread, whenever all nodes have failed and
     * it is about to try them again.  `why` is the error message.  The function may be NULL. */
    void (*retrying)(void *arg, const char *why);
    /* How many clients may hold the lock together, up to 256.  0 means 1.  Clients get the lock in
     * the order of their requests.  The smallest limit ahead in the queue counts too. */
    uint64_t limit;
    /* holdfast_lock calls this function, on the caller's thread, whenever the cluster has answered
     * that the client must wait longer.  The function may be NULL. */
    void (*waiting)(void *arg);
    uint64_t flags; /* Either 0 or HOLDFAST_OUTLAST_OUTAGES. */
};
/* With this flag, a lease is lost only when the cluster answers that it has ended.  So its keys
 * survive an outage of any length, but may be gone long before `lost` is called.  That would not be
 * safe for a lock, so holdfast_lock ignores the flag. */
enum { HOLDFAST_OUTLAST_OUTAGES = 1 };
#define HOLDFAST_LEASE_OPTIONS_INIT                                                                \
    { sizeof(struct holdfast_lease_options), 0, 0, { NULL, 0 }, NULL, NULL, NULL, NULL, 0, NULL, 0 }

/* Gets a new lease from the cluster, and renews it in the background until holdfast_lease_close.
 * On failure, *out is NULL.  Close the lease before you call holdfast_close on `db`. */
struct holdfast_result *holdfast_lease_open(struct holdfast *db,
                                            const struct holdfast_lease_options *options,
                                            struct holdfast_lease **out);
/* Acquires the lock `name` with a new lease, which is renewed in the background until
 * holdfast_lease_close.  Fails with HOLDFAST_CONDITION_FAILED if another client still holds the
 * lock after `wait_ms`.  On failure, *out is NULL.
 *
 * The function keeps waiting while the cluster is unreachable, and reports the errors to the
 * callback `options->retrying`.
 *
 * If `wait_ms` is HOLDFAST_WAIT_FOREVER and `retrying` is NULL or `waiting` is set, the function
 * fails unless the cluster gives a first answer within the timeout.  Otherwise a mistyped address
 * would make it hang. */
struct holdfast_result *holdfast_lock(struct holdfast *db, struct holdfast_bytes name,
                                      const struct holdfast_lease_options *options,
                                      struct holdfast_lease **out);
/* Revokes the lease, which deletes its keys and releases its lock, and frees `lease`.  If no node
 * answers, the result has the error, and a thread repeats the request until holdfast_close;
 * holdfast_clean_up tells whether that has worked.  The `lost` callback is not called after this
 * function has returned. */
struct holdfast_result *holdfast_lease_close(struct holdfast_lease *lease);
/* Returns the first 1,000 entries of the lock's queue in the result's `holders` and `waiters`.
 * `limit` is 0, or the limit of the lock's clients, which is needed only until an upgrade from
 * 0.2.0 is finalized. */
struct holdfast_result *holdfast_lock_state(struct holdfast *db, struct holdfast_bytes name,
                                            uint64_t limit, const struct holdfast_call *call);

/* Returns the lease's id.  To bind a key to the lease, pass this id to a put in
 * `holdfast_call.lease`. */
const char *holdfast_lease_id(const struct holdfast_lease *lease);
/* Returns the key that represents the lock in the store, or NULL if the lease holds no lock. */
const char *holdfast_lease_key(const struct holdfast_lease *lease);
/* Returns the lock's fencing token, a number that is higher for each later holder.  Pass it to the
 * resource that the lock protects, so that the resource can refuse an earlier holder. */
uint64_t holdfast_lease_token(const struct holdfast_lease *lease);
/* Returns how long the lease is certain to last from now, or 0 if it may have expired. */
uint64_t holdfast_lease_left_ms(struct holdfast_lease *lease);

/* ---- watching keys for changes */

struct holdfast_event {
    bool deleted; /* True if the key was deleted, and false if it was created or replaced. */
    bool expired; /* True if the key was deleted because its time to live or its lease ran out. */
    struct holdfast_kv kv; /* For a delete, only `kv.key` and `kv.revision` are set. */
    /* True if `previous` has the value from before this event.  It is false if the watch did not
     * ask for previous values, the key is new, or the node no longer has the old value. */
    bool has_previous;
    struct holdfast_bytes previous;
};

/* The events of one revision, as a watch delivers them.  A holdfast_change without events is a
 * heartbeat: it says that everything up to `revision` has been delivered. */
struct holdfast_change {
    uint64_t revision;
    const struct holdfast_event *events;
    size_t n_events;
    /* True if the events report keys that already existed when the watch began.  A watch gets such
     * events only if it sets `holdfast_watch.initial`. */
    bool initial;
    /* True if all the existing keys that `holdfast_watch.initial` asked for have now been
     * delivered.  Later notifications carry real changes. */
    bool synced;
    /* This notification as one line of JSON, in the format of GET /watch. */
    struct holdfast_bytes json;
    /* Identifies the history that `revision` belongs to.  If a cluster is rebuilt from scratch, it
     * reuses the same revision numbers, but has a different `timeline`.  To resume the watch later,
     * save this value along with `revision`.  It is 0 while the watch is still delivering the keys
     * that existed at its start. */
    uint64_t timeline;
};

/* The arguments of holdfast_watch.  Start with HOLDFAST_WATCH_INIT, and set the callback
 * `changed`.  By default, the watch reports all future changes of all keys. */
struct holdfast_watch {
    size_t size;
    struct holdfast_bytes key; /* To watch one key, set `key`. */
    /* To watch many keys, set a `prefix`, or the bounds `start` (inclusive) and `end`
     * (exclusive). */
    struct holdfast_bytes prefix, start, end;
    /* The first revision whose changes are delivered.  0 means the store's next revision. */
    uint64_t from_revision;
    bool initial;  /* If true, the existing keys are delivered before any change. */
    bool previous; /* If true, each event also has the value that it replaced. */
    /* If nothing changes for this long, `changed` is called without events.  0 means 3 s, and the
     * maximum is 30 s.  After three missing heartbeats, the watch moves to another node. */
    uint32_t heartbeat_ms;
    /* holdfast_watch calls this function for each revision, in order, on the caller's thread.
     * `change` is valid only until the function returns.  Return false to end the watch. */
    bool (*changed)(void *arg, const struct holdfast_change *change);
    void *arg;
    /* To resume a watch safely, set this field to the `timeline` id of the last change that you
     * received.  A cluster that has been rebuilt from scratch reuses old revision numbers for
     * different writes, but has a new `timeline`.  The node compares the ids to detect that case.
     * 0 skips the check. */
    uint64_t timeline;
    /* If set, only keys that match this pattern are watched.  `*` matches any bytes except `/`, and
     * `**` matches any bytes. */
    struct holdfast_bytes match;
};
#define HOLDFAST_WATCH_INIT                                                                        \
    { sizeof(struct holdfast_watch),                                                               \
      { NULL, 0 },                                                                                 \
      { NULL, 0 },                                                                                 \
      { NULL, 0 },                                                                                 \
      { NULL, 0 },                                                                                 \
      0,                                                                                           \
      false,                                                                                       \
      false,                                                                                       \
      0,                                                                                           \
      NULL,                                                                                        \
      NULL,                                                                                        \
      0,                                                                                           \
      { NULL, 0 } }

/* Calls `watch->changed` for each change, and blocks until the watch ends.  If the callback returns
 * false, the watch ends with HOLDFAST_OK.  If no node can continue the watch, it ends with an
 * error.  The timeout in `call` limits each search for a node, not the whole watch.
 *
 * If a connection breaks, the watch resumes on another node, and no change is lost or repeated.
 * But if the existing keys (`watch->initial`) were still being delivered, those keys are delivered
 * again.
 *
 * The result's `revision` is the last revision that was delivered completely.  To resume later, set
 * `watch->from_revision` to that revision plus 1, and copy `watch->timeline` from the last change
 * that the callback received.
 *
 * The error HOLDFAST_COMPACTED means that the changes are no longer kept, or that the cluster was
 * restored or rebuilt.  In that case, start a new watch with `watch->initial` set. */
struct holdfast_result *holdfast_watch(struct holdfast *db, const struct holdfast_watch *watch,
                                       const struct holdfast_call *call);

/* ---- backups and maintenance */

/* Describes a snapshot, a copy of all data that serves as a backup. */
struct holdfast_snapshot {
    uint64_t size;     /* The size of the download in bytes. */
    uint64_t checksum; /* The 64-bit XXH3 hash, with seed 0, of all downloaded bytes. */
    uint64_t index, term, revision, keys;
    /* A checksum of the stored data.  It equals the `digest` that holdfast_status reports at the
     * same applied index. */
    uint64_t digest;
    const char *node; /* The base URL of the node that sends the snapshot. */
};

/* The callbacks that receive a snapshot.  `begin` is called before the first byte, and `data` for
 * each piece.  If the library starts over with another node, it calls `begin` again, which must
 * then discard the earlier data.  If either callback returns false, the call ends with
 * HOLDFAST_BAD_ARGUMENT. */
struct holdfast_sink {
    size_t size; /* Set this to sizeof(struct holdfast_sink). */
    bool (*begin)(void *arg, const struct holdfast_snapshot *snapshot);
    bool (*data)(void *arg, const void *data, size_t size);
    void *arg;
};

/* Downloads a consistent copy of all data from any node, and passes it to `sink`.  HOLDFAST_OK
 * means that all bytes arrived, but the caller must verify their checksum.
 *
 * The call's timeout limits the search for a node, but not the length of the transfer.  The
 * transfer times out only if no data arrives for a minute, or for the call's timeout if that is
 * longer. */
struct holdfast_result *holdfast_get_snapshot(struct holdfast *db, const struct holdfast_sink *sink,
                                              const struct holdfast_call *call);

/* Reports to the cluster that a backup was verified and stored.  The cluster records the time, so
 * that monitoring can show the age of the last backup. */
struct holdfast_result *holdfast_backup_verified(struct holdfast *db,
                                                 const struct holdfast_call *call);

/* Shrinks the files of one node, which `call->node` must name.  The result's `json` has their sizes
 * before and after.  If `call` sets no timeout, the timeout is one hour. */
struct holdfast_result *holdfast_defrag(struct holdfast *db, const struct holdfast_call *call);

/* Copies the base URLs of up to `max` of the handle's endpoints to `urls`.  Returns the number of
 * endpoints, which may exceed `max`. */
size_t holdfast_nodes(struct holdfast *db, char (*urls)[HOLDFAST_URL_MAX], size_t max);

/* Returns the version of libholdfast, such as "0.1.0". */
const char *holdfast_library_version(void);

/* Returns the version of the libcurl that is loaded, such as "7.88.1". */
const char *holdfast_curl_version(void);

#ifdef __cplusplus
}
#endif

#endif
