/* client.h - libholdfast: a C client of the Holdfast key-value store.
 *
 *     char why[HOLDFAST_MESSAGE_MAX];
 *     struct holdfast *db;
 *     if (holdfast_open("http://localhost:8001,8002,8003", NULL, &db, why) != HOLDFAST_OK)
 *         errx(1, "%s", why);
 *     struct holdfast_result *r =
 *         holdfast_put(db, holdfast_text("hello"), holdfast_text("world"), NULL);
 *     if (r->error != HOLDFAST_OK)
 *         warnx("%s", r->message);
 *     holdfast_result_free(r);
 *     holdfast_close(db);
 *
 * Compile and link with `pkg-config --cflags --libs libholdfast`.  See libholdfast(3).
 *
 * THREADS.  A handle may be used by any number of threads; calls run concurrently, each on
 * a connection of its own.  Call holdfast_close after all other calls have returned.  A result
 * belongs to the caller that got it.
 *
 * FORK.  The child of fork(2) may use and close an inherited handle; it makes its own connections.
 * Leases, locks, watches and calls in progress stay with the parent, and nothing that the child
 * does affects them.  In the child a lease has no time left and `lost` is not called; closing it
 * only frees it.  That, and a call whose callback has forked, returns HOLDFAST_FORKED.
 *
 * OWNERSHIP.  Arguments are borrowed for the call.  Every call returns a result, never NULL, even
 * when out of memory; the caller frees it with holdfast_result_free, which also frees everything it
 * points to.
 *
 * UNITS.  Sizes are bytes, times milliseconds.  Keys (1 to 8192 bytes) and values (up to 10 MiB)
 * are bytes of any kind.  Bytes in a result are followed by a NUL that is not counted.
 *
 * BLOCKING.  A call returns at its deadline at the latest (5 s by default).  Until then it tries
 * other nodes and backs off with jitter between rounds.  It retries only when that is safe:
 * requests that were never sent or that a node reports as not applied, reads, and writes with an
 * idempotency key.  The library gives each write such a key, so it is applied at most once. The
 * outcome is HOLDFAST_UNKNOWN if the deadline comes first, or if the cluster does not accept such
 * keys; only the caller can know whether another call is then safe (`if_revision`, or an
 * `idempotency_key` of its own, makes it safe).
 *
 * NODES.  Any node serves any request.  The library learns the leader from the nodes' answers and
 * asks it first; it learns the other members too, so that a handle outlives the nodes that it was
 * opened with, unless `only_endpoints` is set.  A node that has not served lately is first asked
 * whether it is ready, and skipped if it is not.  It sends nothing to a loopback address that a
 * remote node named, and nothing from https to http.  Proxies in the environment are not used.  The
 * library raises no signals and needs no initialisation.
 *
 * SECURITY.  A node at https:// is sent nothing before its certificate was verified.  A token goes
 * over plain HTTP only to this machine, whether the URL comes from the endpoints, a redirect or the
 * member list.  The files are read again for each new connection, so they can be replaced. */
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
    HOLDFAST_MESSAGE_MAX = 512, /* bytes, NUL included */
    HOLDFAST_URL_MAX = 280,     /* of a node's base URL, NUL included */
    HOLDFAST_NODES_MAX = 64,    /* nodes that a handle remembers; the first 32 are endpoints */
    HOLDFAST_ENDPOINTS_MAX = 32,
    HOLDFAST_KEY_MAX = 8192,
    HOLDFAST_IDEMPOTENCY_KEY_MAX = 64,
    HOLDFAST_VALUE_MAX = 10 * 1024 * 1024, /* nodes accept 1.5 MiB, unless --max-request-size */
};

/* ---- errors */

enum holdfast_error {
    HOLDFAST_OK = 0,
    /* the request */
    HOLDFAST_BAD_ARGUMENT,     /* refused by the library; nothing was sent */
    HOLDFAST_BAD_REQUEST,      /* refused by the node: 400, 405, 411, 414, 415 */
    HOLDFAST_NOT_FOUND,        /* no such key: 404 */
    HOLDFAST_CONDITION_FAILED, /* the key is at another revision: 412; another client has the lock:
                                * 409 */
    HOLDFAST_TOO_LARGE,        /* key, value, batch or answer; the message names the limit */
    /* the cluster; the same call may succeed later */
    HOLDFAST_OVERLOADED,    /* 429 */
    HOLDFAST_NO_LEADER,     /* no leader until the deadline */
    HOLDFAST_TOO_STALE,     /* max_stale_ms or min_revision could not be met */
    HOLDFAST_NO_SPACE,      /* the quota or the disks are full; deletes still work */
    HOLDFAST_SHUTTING_DOWN, /* the last node asked is going down */
    HOLDFAST_STATE_DIFFERS, /* its data differs from the other members' */
    HOLDFAST_TIMEOUT,       /* no answer before the deadline */
    HOLDFAST_UNREACHABLE,   /* no node accepted a connection */
    /* unexpected failures */
    HOLDFAST_BROKEN_ANSWER, /* the connection broke, or the answer is not Holdfast's */
    HOLDFAST_SERVER_ERROR,  /* 500, or an error that this library does not know; see `code` */
    HOLDFAST_NO_MEMORY,
    HOLDFAST_CONFLICT, /* 409: a membership change that is invalid or not possible now; or an add to
                        * a value that is not an integer, or beyond its bounds */
    /* authentication and authorization */
    HOLDFAST_UNAUTHENTICATED, /* 401: no valid token or client certificate */
    HOLDFAST_FORBIDDEN,       /* 403: the identity may not do this; the message names what is
                               * missing */
    HOLDFAST_UNTRUSTED,       /* the node's certificate is not accepted, or ours is not, or only one
                               * speaks TLS */
    /* history */
    HOLDFAST_COMPACTED, /* 410: the changes of that revision are no longer retained */
    /* the caller */
    HOLDFAST_CANCELLED, /* by `holdfast_lease_options.cancelled` */
    HOLDFAST_FORKED,    /* the lease, watch or call belongs to the parent of this process */
};

/* How a call ended.  For reads: applied when answered, else not applied. */
enum holdfast_outcome {
    HOLDFAST_NOT_APPLIED = 0, /* certainly nothing changed, nor will it */
    HOLDFAST_APPLIED,
    HOLDFAST_UNKNOWN, /* it may have been applied, or may yet be */
};

/* "no_leader", "unknown" ...; never NULL. */
const char *holdfast_error_name(enum holdfast_error error);
const char *holdfast_outcome_name(enum holdfast_outcome outcome);

/* ---- bytes */

struct holdfast_bytes {
    const void *data; /* may be NULL if size is 0 */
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

/* ---- opening */

struct holdfast;

/* All zero but `size` is the default.  Start with HOLDFAST_OPTIONS_INIT: `size` lets a program
 * built against an older header work with a newer library. */
struct holdfast_options {
    size_t size;
    uint32_t timeout_ms;    /* of a call; 0: 5,000 */
    size_t answer_max;      /* bytes of one answer; 0: 128 MiB */
    bool only_endpoints;    /* connect only to the endpoints (tunnels, port forwarding) */
    const char *user_agent; /* put before the library's own; NULL: nothing */
    const char *token;      /* the credential; NULL: none, or the client certificate */
    const char *cacert;     /* PEM file: the nodes' CA certificates; NULL: the system's */
    const char *cert, *key; /* PEM files: this client's certificate and its key; NULL: none */
    bool insecure;          /* send the token over plain HTTP to other machines, too */
    uint64_t flags;         /* HOLDFAST_NO_IDEMPOTENCY_KEYS, or 0 */
};
/* The library generates no keys, and never retries a write that may have been applied. */
enum { HOLDFAST_NO_IDEMPOTENCY_KEYS = 1 };
#define HOLDFAST_OPTIONS_INIT                                                                      \
    {                                                                                              \
        sizeof(struct holdfast_options), 0, 0, false, NULL, NULL, NULL, NULL, NULL, false, 0       \
    }

/* `endpoints` lists nodes, separated by commas or spaces: "http://db1:8001,http://db2:8001".
 * Scheme (http, https), host and port may be omitted; they default to those of the previous entry,
 * initially http (https with `cacert` or `cert`), localhost and 8001: "localhost:8001,8002,8003".
 * No path, no user name.  A subset of the nodes is enough.  Does not connect yet.  On failure
 * (BAD_ARGUMENT, NO_MEMORY) the reason is in `message`, which may be NULL, and *out is
 * NULL. */
enum holdfast_error holdfast_open(const char *endpoints, const struct holdfast_options *options,
                                  struct holdfast **out, char message[HOLDFAST_MESSAGE_MAX]);
void holdfast_close(struct holdfast *db); /* NULL is allowed */

/* Replaces the token for later requests, for example before it expires.  BAD_ARGUMENT, with no
 * change, if it is malformed or the handle was opened without one. */
enum holdfast_error holdfast_set_token(struct holdfast *db, const char *token);

/* ---- how a call is made */

enum holdfast_consistency {
    HOLDFAST_LINEARIZABLE = 0, /* sees every write that was acknowledged before */
    HOLDFAST_LEASE,            /* the same if clock drift is bounded; saves a round trip */
    HOLDFAST_STALE,            /* the node's local state */
};

/* For the defaults, pass NULL or zero everything but `size`. */
struct holdfast_call {
    size_t size;
    uint32_t timeout_ms; /* 0: the handle's */
    /* reads */
    enum holdfast_consistency consistency;
    uint32_t max_stale_ms; /* with HOLDFAST_STALE: the maximum age; 0: any age */
    uint64_t min_revision; /* wait until the node has this revision; 0: do not */
    /* put, touch and delete of one key */
    bool conditional;
    uint64_t if_revision; /* apply only if the key is at this revision; 0: only if absent */
    /* Ask only this node (a base URL), once, leader or not; NULL: the library chooses. */
    const char *node;
    /* put: the key expires this long after its last put, or with this lease (a 16-digit id); 0 and
     * NULL: never.  HOLDFAST_TTL_KEEP: when it would have without this put */
    uint64_t ttl_ms;
    const char *lease;
    /* writes: 1 to 64 visible characters; all calls with this key are applied once.  NULL: the
     * library makes a key for this call */
    const char *idempotency_key;
    /* get and list: read the past, at a WHEN.  That is a revision ("4711"), a time
     * ("2026-12-25T09:30:00Z"), an age ("15m") or "now"; NULL: now */
    const char *at;
};
#define HOLDFAST_TTL_KEEP UINT64_MAX
#define HOLDFAST_CALL_INIT                                                                         \
    {                                                                                              \
        sizeof(struct holdfast_call), 0, HOLDFAST_LINEARIZABLE, 0, 0, false, 0, NULL, 0, NULL,     \
            NULL, NULL                                                                             \
    }

/* ---- results */

struct holdfast_kv {
    struct holdfast_bytes key;
    struct holdfast_bytes value; /* data is NULL if it was not asked for */
    uint64_t revision;           /* of the last change */
    uint64_t create_revision;
    uint64_t version; /* changes since it was created, from 1 */
    bool expires;     /* it has a time to live or a lease */
    uint64_t left_ms; /* holdfast_get, unless stale: the time until it expires; 0: not known */
    /* holdfast_get and holdfast_list only: */
    uint64_t lease_ttl_ms; /* the time to live that it was given; 0: it does not expire */
    const char *lease;     /* NULL: none, or its time to live is its own */
};

/* A put or a delete in the history. */
struct holdfast_past_change {
    bool deleted;
    struct holdfast_kv kv; /* of a delete: only key and revision */
    const char *time;      /* "2026-12-25T09:30:00.123Z"; "" if it predates an import from etcd */
};

enum holdfast_revert_action {
    HOLDFAST_REVERT_PUT,
    HOLDFAST_REVERT_DELETE,
    HOLDFAST_REVERT_SKIP, /* the key differs, but has a lease or had one */
};

struct holdfast_reverted_key {
    enum holdfast_revert_action action;
    struct holdfast_bytes key;
};

/* What a revert did, or would do. */
struct holdfast_reverted {
    uint64_t to;                              /* the revision that it returned to, */
    const char *time;                         /* and its time or "" */
    uint64_t put, deleted, skipped;           /* keys */
    const struct holdfast_reverted_key *keys; /* in order; at most 100 for each action */
    size_t n_keys;
};

enum holdfast_op_type {
    HOLDFAST_OP_SET,
    HOLDFAST_OP_GET,
    HOLDFAST_OP_DELETE,
    HOLDFAST_OP_DELETE_PREFIX, /* the key is the prefix */
    HOLDFAST_OP_ADD,           /* to a decimal 64-bit integer; an absent key counts as 0 */
    HOLDFAST_OP_LIST,          /* the key is the prefix */
    HOLDFAST_OP_APPEND,        /* creates a key that sorts after those appended to this prefix */
    HOLDFAST_OP_POP,           /* deletes or claims the first key of a prefix, and returns it */
    HOLDFAST_OP_TOUCH,         /* as holdfast_touch, with `ttl_ms` */
    HOLDFAST_OP_ADD_WITHIN,    /* an add with bounds; its result has the type HOLDFAST_OP_ADD */
    HOLDFAST_OP_DELETE_ALL,    /* takes no key; its result has the type HOLDFAST_OP_DELETE_PREFIX */
};

struct holdfast_op_result {
    enum holdfast_op_type type;
    bool ok;               /* get, pop: found; delete: there was something to delete; else true */
    struct holdfast_kv kv; /* get, pop: what was found; add: the new value; else key and revision */
    uint64_t deleted;      /* delete and delete by prefix: keys removed */
    bool created;          /* set, add: the key is new */
    bool more;             /* list: there are further keys */
    uint32_t n_kvs; /* its items in the result's `kvs`, in order: a list's, or a pop's claim */
};

struct holdfast_member {
    const char *id;        /* 64 bits, as the node writes them */
    const char *name;      /* human-readable; "" if not announced */
    const char *role;      /* leader, voter, witness, learner */
    const char *raft_addr; /* host:port */
    const char *http_addr; /* "" if not announced */
    bool leader;
    /* As the leader sees it; UINT64_MAX: not known. */
    uint64_t match_index, lag, last_contact_ms;
};

struct holdfast_status {
    const char *id, *name;
    const char *state;  /* leader, follower, candidate */
    const char *leader; /* id of the leader, "" if none */
    const char *version;
    const char *leader_name;
    uint64_t term, commit_index, applied_index, log_first_index, log_last_index;
    uint64_t revision, keys, uptime_ms;
    const char *digest; /* of all data after the applied entry, 16 hexadecimal digits */
    const char *alarms; /* comma-separated names; "" if there are none */
};

/* Filled by the library.  Strings are "" when there is nothing to say, never NULL. */
struct holdfast_result {
    enum holdfast_error error;
    enum holdfast_outcome outcome;
    int http_status;     /* of the last answer; 0: there was none */
    unsigned attempts;   /* requests made, connections refused included */
    const char *code;    /* the node's stable code, "no_leader"; see holdfast-api(7) */
    const char *message; /* one readable sentence, without a full stop */
    const char *hint;    /* what to do about it */
    const char *node;    /* base URL of the node that answered last, or was asked last */
    const char *leader;  /* base URL of the leader as that node sees it */

    /* The store's revision: created by a write, or seen by a read or a failed condition. */
    uint64_t revision;
    const struct holdfast_kv *kvs; /* get: one; list: n_kvs */
    size_t n_kvs;
    bool created;     /* put: the key is new */
    uint64_t deleted; /* delete, delete by prefix: keys removed */
    uint64_t count;   /* list: keys and prefixes in this page, with count_only in the whole range */
    bool more;        /* list: there is another page; ask with this cursor */
    const char *cursor;
    const struct holdfast_op_result *ops; /* batch, transaction: one for each operation that was
                                           * applied */
    size_t n_ops;
    size_t failed_op; /* the operation that failed, or whose condition did; SIZE_MAX: none */

    const struct holdfast_status *status;  /* holdfast_status; else NULL */
    const struct holdfast_member *members; /* holdfast_info */
    size_t n_members;

    struct holdfast_bytes json; /* the raw response body */

    bool succeeded;     /* transaction: all comparisons held, and the operations of `then` were
                         * applied */
    const char *branch; /* transaction: the branch of `failed_op`, "then" or "else"; or "" */

    const struct holdfast_past_change *changes; /* history: `count` of them, newest first */
    /* history, HOLDFAST_COMPACTED: the oldest revision that can be read, and its time or "".
     * compact: the same afterwards; `count` revisions before it are forgotten */
    uint64_t oldest_revision;
    const char *oldest_time;
    const struct holdfast_reverted *reverted; /* holdfast_revert; else NULL */

    const struct holdfast_bytes *prefixes; /* list with a delimiter: in the order of the list */
    size_t n_prefixes;
};

void holdfast_result_free(struct holdfast_result *result); /* NULL is allowed */

/* ---- keys and values */

struct holdfast_result *holdfast_get(struct holdfast *db, struct holdfast_bytes key,
                                     const struct holdfast_call *call);

struct holdfast_result *holdfast_put(struct holdfast *db, struct holdfast_bytes key,
                                     struct holdfast_bytes value, const struct holdfast_call *call);

/* The key expires `ttl_ms` from now; its value and revision stay.  NOT_FOUND if there is no such
 * key, BAD_REQUEST unless it has a time to live of its own. */
struct holdfast_result *holdfast_touch(struct holdfast *db, struct holdfast_bytes key,
                                       uint64_t ttl_ms, const struct holdfast_call *call);

/* NOT_FOUND if there is no such key. */
struct holdfast_result *holdfast_delete(struct holdfast *db, struct holdfast_bytes key,
                                        const struct holdfast_call *call);

/* Deletes all keys that begin with `prefix` (1 to 8192 bytes), atomically. */
struct holdfast_result *holdfast_delete_prefix(struct holdfast *db, struct holdfast_bytes prefix,
                                               const struct holdfast_call *call);

/* Deletes every key, atomically.  No other call does that, so that a prefix which is empty by
 * mistake cannot. */
struct holdfast_result *holdfast_delete_all(struct holdfast *db, const struct holdfast_call *call);

/* Which keys to list: all zero but `size` lists everything, in pages. */
struct holdfast_range {
    size_t size;
    struct holdfast_bytes prefix;
    struct holdfast_bytes start; /* first key */
    struct holdfast_bytes end;   /* exclusive upper bound */
    const char *cursor;          /* from the previous page; NULL: the first page */
    uint32_t limit;              /* keys in a page; 0: the node's, 1,000 */
    bool keys_only;
    bool count_only;
    bool descending;
    /* One level: keys that have this after the prefix are returned as `prefixes`, cut after it. */
    struct holdfast_bytes delimiter;
    /* Only keys that match: `*` is any bytes but `/`, `**` any bytes, and a backslash quotes. */
    struct holdfast_bytes match;
};
#define HOLDFAST_RANGE_INIT                                                                        \
    {                                                                                              \
        sizeof(struct holdfast_range), { NULL, 0 }, { NULL, 0 }, { NULL, 0 }, NULL, 0, false,      \
            false, false, { NULL, 0 }, { NULL, 0 }                                                 \
    }

/* Returns one page.  A short page need not be the last: check `more`. */
struct holdfast_result *holdfast_list(struct holdfast *db, const struct holdfast_range *range,
                                      const struct holdfast_call *call);

struct holdfast_op_extras {
    const char *min, *max;    /* HOLDFAST_OP_ADD_WITHIN: of the sum, as text; NULL: none */
    struct holdfast_bytes to; /* HOLDFAST_OP_POP: claims go here, and need `ttl_ms` or `lease` */
};

/* Programs pass arrays of these, so its size never changes. */
struct holdfast_op {
    enum holdfast_op_type type;
    struct holdfast_bytes key;
    struct holdfast_bytes value; /* set, append: the value; pop: that of the claim.  As text: what
                                  * an add adds (none: "1"), the limit of a list (none: 1,000) */
    bool conditional;            /* not with a prefix, nor in a transaction */
    union {
        uint64_t if_revision;
        const struct holdfast_op_extras *extras; /* pop, add within; or NULL */
    };
    uint64_t ttl_ms; /* as in `holdfast_call`, like the next: for a set, or a key that is created */
    const char *lease;
};

/* All or nothing, in order, as one entry of the log; gets see the sets before them.  One failed
 * condition applies nothing. */
struct holdfast_result *holdfast_batch(struct holdfast *db, const struct holdfast_op *ops,
                                       size_t n_ops, const struct holdfast_call *call);

/* The same with a raw JSON body for POST /batch. */
struct holdfast_result *holdfast_batch_json(struct holdfast *db, struct holdfast_bytes json,
                                            const struct holdfast_call *call);

/* ---- the past */

/* Selects the changes to read.  With only `size` set, reads all keys' changes, in pages. */
struct holdfast_history {
    size_t size;
    struct holdfast_bytes key; /* one key; or */
    struct holdfast_bytes prefix;
    const char *cursor; /* from the previous page; NULL: the first page */
    uint32_t limit;     /* changes in a page; 0: the node's, 1,000 */
    bool keys_only;
};
#define HOLDFAST_HISTORY_INIT                                                                      \
    {                                                                                              \
        sizeof(struct holdfast_history), { NULL, 0 }, { NULL, 0 }, NULL, 0, false                  \
    }

/* Returns one page.  Even an empty page need not be the last: check `more`. */
struct holdfast_result *holdfast_history(struct holdfast *db,
                                         const struct holdfast_history *history,
                                         const struct holdfast_call *call);

struct holdfast_revert {
    size_t size;
    struct holdfast_bytes key;    /* one key; or */
    struct holdfast_bytes prefix; /* not empty; or `all` */
    const char *to;               /* a WHEN */
    bool dry_run;                 /* only report what it would do */
    uint64_t if_unchanged_since;  /* CONDITION_FAILED if the keys changed after this revision, such
                                   * as a dry run's; 0: no condition */
    bool all;                     /* every key, instead of `key` or `prefix` */
};
#define HOLDFAST_REVERT_INIT                                                                       \
    {                                                                                              \
        sizeof(struct holdfast_revert), { NULL, 0 }, { NULL, 0 }, NULL, false, 0, false            \
    }

/* Restores the keys' earlier values atomically, as one new revision. */
struct holdfast_result *holdfast_revert(struct holdfast *db, const struct holdfast_revert *revert,
                                        const struct holdfast_call *call);

/* Forgets the values that were replaced or deleted up to `to`, a WHEN.  That cannot be undone. */
struct holdfast_result *holdfast_compact(struct holdfast *db, const char *to, bool dry_run,
                                         const struct holdfast_call *call);

/* ---- transactions */

/* What a comparison looks at.  An absent key has the revisions and the version 0, and no value:
 * every comparison with its value fails. */
enum holdfast_aspect {
    HOLDFAST_IS_PRESENT, /* the key exists */
    HOLDFAST_IS_ABSENT,
    HOLDFAST_HAS_VALUE, /* compared as bytes */
    HOLDFAST_HAS_REVISION,
    HOLDFAST_HAS_CREATE_REVISION,
    HOLDFAST_HAS_VERSION,
    HOLDFAST_IS_UNLEASED, /* it is absent, or has neither a lease nor a time to live */
    HOLDFAST_HAS_NUMBER,  /* its value as an integer; 0 if it is absent */
    HOLDFAST_HAS_COUNT,   /* of the keys with a prefix; needs `is_prefix` */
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
    bool is_prefix; /* must hold for every key with this prefix; true if there are none */
    enum holdfast_aspect aspect;
    enum holdfast_relation relation;
    struct holdfast_bytes value; /* with HOLDFAST_HAS_VALUE; */
    uint64_t number;             /* with the others; for HOLDFAST_HAS_NUMBER, an int64_t */
};

struct holdfast_txn {
    size_t size;
    const struct holdfast_comparison *comparisons;
    size_t n_comparisons;
    const struct holdfast_op *then_ops, *else_ops; /* without conditions */
    size_t n_then, n_else;
};
#define HOLDFAST_TXN_INIT                                                                          \
    {                                                                                              \
        sizeof(struct holdfast_txn), NULL, 0, NULL, NULL, 0, 0                                     \
    }

/* If all comparisons hold, the operations of `then_ops` are applied, else those of `else_ops`,
 * atomically and as one entry of the log.  `succeeded` in the result says which; a failed
 * comparison is not an error. */
struct holdfast_result *holdfast_txn(struct holdfast *db, const struct holdfast_txn *txn,
                                     const struct holdfast_call *call);

/* The same with a raw JSON body for POST /txn. */
struct holdfast_result *holdfast_txn_json(struct holdfast *db, struct holdfast_bytes json,
                                          const struct holdfast_call *call);

/* ---- the node and the cluster */

struct holdfast_result *holdfast_status(struct holdfast *db, const struct holdfast_call *call);
struct holdfast_result *holdfast_info(struct holdfast *db, const struct holdfast_call *call);

/* The largest prefixes under `prefix`, from the key `start` on; both may be empty.  The response of
 * GET /usage is in `json`. */
struct holdfast_result *holdfast_usage(struct holdfast *db, struct holdfast_bytes prefix,
                                       struct holdfast_bytes start,
                                       const struct holdfast_call *call);

/* GET of any other document, "/stats", "/health", "/version": the text is in `json`. */
struct holdfast_result *holdfast_document(struct holdfast *db, const char *path,
                                          const struct holdfast_call *call);

/* Any other request of holdfast-api(7) that changes something: POST, PUT or DELETE, with a JSON
 * body or without one (NULL data).  The text of the answer is in `json`. */
struct holdfast_result *holdfast_request(struct holdfast *db, const char *method, const char *path,
                                         struct holdfast_bytes json,
                                         const struct holdfast_call *call);

/* ---- leases and locks that renew themselves, each on two threads of its own */

struct holdfast_lease;

/* For the defaults, pass NULL or zero everything but `size`. */
struct holdfast_lease_options {
    size_t size;
    uint64_t ttl_ms;             /* 1 s to 9,000,000,000 s; 0: 15,000 */
    uint64_t wait_ms;            /* lock: how long to wait in the queue; below 100: not at all */
    struct holdfast_bytes value; /* lock: the holder's name, shown to other clients */
    /* Called at most once, on a thread of the lease; renewals end with it.  `revoked`: the lease is
     * gone, or the lock's key.  Otherwise renewals have failed, and at most a quarter of `ttl_ms`
     * is left.  It must not close the lease.  May be NULL. */
    void (*lost)(void *arg, bool revoked);
    void *arg;
    /* lock: polled on the calling thread, about once a second and after a signal.  True: leave the
     * queue, and return CANCELLED.  It must stay true.  May be NULL. */
    bool (*cancelled)(void *arg);
    /* holdfast_lock calls it, on the caller's thread, whenever all nodes have failed and it tries
     * them again.  May be NULL. */
    void (*retrying)(void *arg, const char *why);
};
#define HOLDFAST_LEASE_OPTIONS_INIT                                                                \
    { sizeof(struct holdfast_lease_options), 0, 0, { NULL, 0 }, NULL, NULL, NULL, NULL }
#define HOLDFAST_WAIT_FOREVER UINT64_MAX

/* *out is NULL unless the result is OK.  Close all leases before their handle. */
struct holdfast_result *holdfast_lease_open(struct holdfast *db,
                                            const struct holdfast_lease_options *options,
                                            struct holdfast_lease **out);
/* The same for a lease that holds this lock.  CONDITION_FAILED: another client has it. */
struct holdfast_result *holdfast_lock(struct holdfast *db, struct holdfast_bytes name,
                                      const struct holdfast_lease_options *options,
                                      struct holdfast_lease **out);
/* Revokes the lease, which deletes its keys and releases its lock.  Frees it even if that fails;
 * it then expires.  `lost` is not called after this has returned. */
struct holdfast_result *holdfast_lease_close(struct holdfast_lease *lease);

const char *holdfast_lease_id(const struct holdfast_lease *lease);  /* for `holdfast_call.lease` */
const char *holdfast_lease_key(const struct holdfast_lease *lease); /* a lock's; else NULL */
uint64_t holdfast_lease_token(const struct holdfast_lease *lease);  /* a lock's fencing token */
/* The lease lasts at least this much longer; 0: it may have expired. */
uint64_t holdfast_lease_left_ms(struct holdfast_lease *lease);

/* ---- watching */

struct holdfast_event {
    bool deleted;          /* else the key was created or replaced */
    struct holdfast_kv kv; /* only the key, if it was deleted */
    bool has_previous;     /* with `previous`: there was a value, and it was kept */
    struct holdfast_bytes previous;
};

/* All changes of one revision; without events, a progress notification. */
struct holdfast_change {
    uint64_t revision;
    const struct holdfast_event *events;
    size_t n_events;
    bool initial;               /* with `initial`: the keys that existed at this revision */
    bool synced;                /* the initial keys are complete; changes follow */
    struct holdfast_bytes json; /* as the node wrote it, in one line */
    uint64_t timeline;          /* of `revision`; 0 until `synced` */
};

/* All zero but `size` and `changed` watches all keys from now on. */
struct holdfast_watch {
    size_t size;
    struct holdfast_bytes key;                /* one key; or */
    struct holdfast_bytes prefix, start, end; /* a range, as in `holdfast_range` */
    uint64_t from_revision; /* the first revision whose changes are wanted; 0: the next */
    bool initial;           /* deliver the existing keys first */
    bool previous;          /* with the values that were replaced */
    uint32_t heartbeat_ms;  /* the longest time without a call of `changed`; 0: 15,000; at most
                             * 30,000 */
    /* Called by holdfast_watch, in order.  The data is valid until it returns.  False: stop
     * watching. */
    bool (*changed)(void *arg, const struct holdfast_change *change);
    void *arg;
    uint64_t timeline;           /* with `from_revision`: that of the last change; 0: not known */
    struct holdfast_bytes match; /* as in `holdfast_range` */
};
#define HOLDFAST_WATCH_INIT                                                                        \
    {                                                                                              \
        sizeof(struct holdfast_watch), { NULL, 0 }, { NULL, 0 }, { NULL, 0 }, { NULL, 0 }, 0,      \
            false, false, 0, NULL, NULL, 0, { NULL, 0 }                                            \
    }

/* Returns OK when `changed` returns false, or an error when no node can continue the watch.  If a
 * connection breaks, the watch resumes on another node with no change lost or repeated.  (Initial
 * keys are repeated if it breaks before `synced`.)  The result's `revision` is the last one
 * delivered completely: to resume later, pass the next, and the `timeline`.  HOLDFAST_COMPACTED:
 * the changes are gone, or the cluster was restored or rebuilt; begin again with `initial`.  The
 * timeout applies to each search for a node. */
struct holdfast_result *holdfast_watch(struct holdfast *db, const struct holdfast_watch *watch,
                                       const struct holdfast_call *call);

/* ---- copies of all data */

struct holdfast_snapshot {
    uint64_t size;     /* bytes */
    uint64_t checksum; /* XXH3, 64 bits, seed 0, of all of them */
    uint64_t index, term, revision, keys;
    uint64_t digest;  /* as in `holdfast_status.digest` */
    const char *node; /* the node that sends it */
};

/* Receives a snapshot.  `begin` is called before the first byte, and again if the library restarts
 * with another node: discard the earlier data then.  If either callback returns false, the call
 * ends with BAD_ARGUMENT. */
struct holdfast_sink {
    size_t size; /* of this struct */
    bool (*begin)(void *arg, const struct holdfast_snapshot *snapshot);
    bool (*data)(void *arg, const void *data, size_t size);
    void *arg;
};

/* Downloads a consistent copy of the state, a backup, from any node.  OK: all `size` bytes
 * arrived; the caller verifies the checksum.  The timeout applies to finding a node; the transfer
 * times out only after a minute without data, or the timeout if that is longer. */
struct holdfast_result *holdfast_get_snapshot(struct holdfast *db, const struct holdfast_sink *sink,
                                              const struct holdfast_call *call);

/* Reports that a backup was verified and stored.  The cluster records the time, for monitoring. */
struct holdfast_result *holdfast_backup_verified(struct holdfast *db,
                                                 const struct holdfast_call *call);

/* Shrinks the files of the node `call->node`, which is required.  The sizes are in `json`.  Without
 * a timeout in `call` it may take an hour. */
struct holdfast_result *holdfast_defrag(struct holdfast *db, const struct holdfast_call *call);

/* The base URLs that the handle knows, endpoints first.  Returns how many there are. */
size_t holdfast_nodes(struct holdfast *db, char (*urls)[HOLDFAST_URL_MAX], size_t max);

/* "0.1.0" */
const char *holdfast_library_version(void);

/* libcurl's runtime version: "7.88.1". */
const char *holdfast_curl_version(void);

#ifdef __cplusplus
}
#endif

#endif
