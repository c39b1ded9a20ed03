/* wire.h - bytes to structs and back: peer frames, log records, commands, results.
 *
 * Pure: no I/O, no clock.  All numbers are little-endian and fixed in size.  Every decoder takes
 * hostile bytes: it returns false (or ERR_*) and never reads past `size`; what it accepts is within
 * limits.h, so callers need not check again.  Decoded slices are borrowed from the input. The byte
 * layouts are in docs/internals/PROTOCOL.md and docs/internals/STORAGE.md. */
#ifndef HOLDFAST_WIRE_H
#define HOLDFAST_WIRE_H

#include <holdfast/auth.h>
#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/limits.h>
#include <holdfast/raft.h>

/* ---- versions
 *
 * The format version names the layout of all files and frames.  A program reads exactly one, and
 * refuses data directories, backups and peers of any other.
 *
 * The cluster version allows additions within a format, by a rolling upgrade.  It is part of the
 * configuration, and the leader raises it once every member has announced that it supports a
 * higher one.  An addition is used only from then on, and older programs are refused. */

#define FORMAT_VERSION 4
#define FORMAT_VERSION_TEXT "4"
/* How data gets from one format to another. */
#define FORMAT_ADVICE \
    "to move the data, keep the old nodes running, start a new cluster on empty data " \
    "directories, and run: holdfast etcd-import OLD_HTTP_ADDR --endpoints=NEW_HTTP_ADDR"

enum { CLUSTER_VERSION_FIRST = 1 };
uint16_t cluster_version_supported(void); /* the highest that this program supports */

/* ---- log records: the same bytes in the log store and in append frames */

enum {
    RECORD_HEADER_SIZE = 32,
    RECORD_SIZE_MAX = RECORD_HEADER_SIZE + COMMAND_SIZE_MAX,
};

struct record {
    raft_index index;     /* not encoded, but covered by the checksum */
    raft_term term;
    enum raft_kind kind;
    uint64_t time_ms;     /* the leader's wall clock when it proposed */
    struct slice payload; /* a command, a configuration; empty for RAFT_NOOP */
};

/* Writes the RECORD_HEADER_SIZE bytes that go before the payload; the checksum (XXH3) covers
 * index, header and payload. */
void record_encode_header(const struct record *record, unsigned char out[RECORD_HEADER_SIZE]);

/* A new blob that holds header and payload; the caller owns it. */
struct blob *record_encode(const struct record *record);

/* ERR_CORRUPT if the checksum, the kind or a size is wrong. */
MUST_CHECK enum err record_decode(raft_index index, struct slice bytes, struct record *out);

/* ---- configurations: the payload of a RAFT_MEMBERS entry */

struct configuration {
    struct raft_members members;
    char raft_addr[MEMBERS_MAX][ADDRESS_MAX + 1]; /* in the order of members, as are the next two */
    /* The plan for each learner; it is in the log so that any leader can finish it. */
    bool stays[MEMBERS_MAX];       /* never promoted automatically */
    raft_id replaces[MEMBERS_MAX]; /* the member removed in the step that promotes it; 0: none */
};

/* What encoding asserts and decoding checks.  Decoding also requires each voter's incarnation. */
bool configuration_valid(const struct configuration *configuration);

struct blob *configuration_encode(const struct configuration *configuration);
enum { CONFIGURATION_SIZE_MAX = 16 * 1024 };
/* ERR_CORRUPT if malformed or invalid: no voter, too many voters, a duplicate id, contradictory
 * flags or an invalid address.  ERR_FOREIGN if its cluster version is not supported. */
MUST_CHECK enum err configuration_decode(struct slice bytes, struct configuration *out);
/* The member's index, or -1. */
int configuration_slot(const struct configuration *configuration, raft_id id);

/* ---- commands: the payload of a RAFT_DATA entry */

enum command_type {
    COMMAND_BATCH = 1,    /* operations on keys, in order, all or nothing */
    COMMAND_ANNOUNCE = 2, /* a member publishes its name and addresses */
    COMMAND_SET_ROLE = 3,
    COMMAND_DELETE_ROLE = 4,
    COMMAND_SET_TOKEN = 5,
    COMMAND_DELETE_TOKEN = 6,
    COMMAND_TIME = 7,     /* only advances the state's clock to the entry's time stamp */
    COMMAND_AS = 8,       /* an identity, then any command but 2, 7 and 8 */
    COMMAND_TXN = 9,      /* comparisons, and two lists of operations of which one is applied */
    COMMAND_SET_LEASE = 10,
    COMMAND_END_LEASE = 11,  /* it has expired, or was revoked: its keys are deleted */
    COMMAND_KEEP_LEASE = 12, /* answered by the leader; never in the log */
    COMMAND_IDEMPOTENT = 13,       /* an idempotency key, then any command but 2, 7, 8, 12 and 13 */
    /* For etcd's API: */
    COMMAND_PROGRAM = 16,    /* a batch in which guards decide which operations are skipped */
    COMMAND_COMPACT = 17,    /* its clients may no longer read revisions before this one */
    COMMAND_EDIT_AUTH = 18,  /* a struct auth_edit */
};

enum kv_op_type {
    KV_SET = 1,
    KV_DELETE = 2,
    KV_DELETE_PREFIX = 3,
    KV_GET = 4,
    /* Only in a COMMAND_TXN: */
    KV_ADD = 5,            /* to a decimal 64-bit integer; an absent key counts as 0 */
    KV_LIST = 6,
    KV_COMPARE = 7,        /* a comparison on one key */
    KV_COMPARE_PREFIX = 8, /* a comparison on every key with a prefix */
    /* Only in a COMMAND_PROGRAM, which also has KV_SET and KV_DELETE: */
    KV_RANGE = 9,          /* counts the keys, and returns the first `number` of them */
    KV_DELETE_RANGE = 10,  /* deletes the first `number` keys */
    KV_GUARD = 11,         /* a comparison with the state before the program; skips unless it holds
                              for every key.  An empty range counts as one absent key */
    KV_SKIP = 12,          /* always skips.  Also the result of an operation that was skipped */
};

enum kv_condition {
    CONDITION_NONE = 0,
    CONDITION_REVISION = 1, /* the key's revision equals `revision`; 0: it does not exist */
    CONDITION_EXISTS = 2,
};
/* Any single-key operation may have a condition; prefix operations and comparisons may not. */

/* The field that a comparison tests.  An absent key has revisions and version 0, and fails every
 * value comparison. */
enum kv_aspect {
    ASPECT_EXISTS = 1, /* `number` is 0 or 1, and the relation RELATION_EQ */
    ASPECT_VALUE,      /* compared as bytes */
    ASPECT_REVISION,
    ASPECT_CREATE_REVISION,
    ASPECT_VERSION,
    ASPECT_LEASE,      /* only in a guard */
};
enum kv_relation {
    RELATION_EQ = 1,
    RELATION_NE,
    RELATION_LT,
    RELATION_LTE,
    RELATION_GT,
    RELATION_GTE
};

struct kv_op {
    enum kv_op_type type;
    enum kv_condition condition;
    enum kv_aspect aspect;     /* of a comparison, as is the next */
    enum kv_relation relation;
    uint64_t revision;  /* for CONDITION_REVISION */
    uint64_t number;    /* KV_ADD: the increment, an int64_t; KV_LIST: the limit, 1..PAGE_KEYS_MAX;
                         * comparisons: the operand, except for ASPECT_VALUE */
    struct slice key;   /* 1..KEY_SIZE_MAX bytes; a prefix may be empty */
    struct slice value; /* KV_SET, and comparisons with a value; 0..VALUE_SIZE_MAX bytes */
    uint64_t lease;     /* KV_SET in a COMMAND_TXN: the key's lease; 0: none */
    uint64_t ttl_ms;    /* the lease is a new one, for this key alone; 0: it exists */
    /* Only in a COMMAND_PROGRAM: */
    struct slice end;   /* of the range, excluded; size 0: no bound */
    uint16_t skip;      /* KV_GUARD, KV_SKIP: how many of the following operations */
    bool ranged;        /* covers the keys from `key`, which may be empty, up to `end` */
    bool keys_only;     /* KV_RANGE: without values */
    bool keep_value, keep_lease; /* KV_SET: these stay as they are; the key must exist */
};

/* False for read-only operations. */
static inline bool kv_op_writes(const struct kv_op *op)
{
    return op->type == KV_SET || op->type == KV_ADD || op->type == KV_DELETE ||
           op->type == KV_DELETE_PREFIX || op->type == KV_DELETE_RANGE;
}

static inline bool kv_op_has_prefix(const struct kv_op *op)
{
    return op->type == KV_DELETE_PREFIX || op->type == KV_LIST || op->type == KV_COMPARE_PREFIX;
}

struct member_info {
    raft_id id;
    struct slice name;      /* must pass node_name_valid */
    struct slice raft_addr; /* must pass address_valid */
    struct slice http_addr;
};

/* Commands are made of client input, so their encoders do not assert: given something that the
 * decoder would reject, they return NULL, or size 0.  node_submit refuses a write without a
 * command.  Two take no client input: command_encode_announce, command_encode_as_user. */

/* Exact size of the encoded batch. */
size_t command_batch_size(const struct kv_op *ops, uint32_t n);
/* Appends to `out`, which must hold that size. Returns bytes written. */
size_t command_encode_batch(const struct kv_op *ops, uint32_t n, unsigned char *out);
/* The same for a transaction: n_if comparisons, n_then operations applied if all of them hold, and
 * n_else applied otherwise.  The total is 0..BATCH_OPS_MAX. */
size_t command_txn_size(const struct kv_op *ops, uint32_t n);
size_t command_encode_txn(const struct kv_op *ops, uint32_t n_if, uint32_t n_then, uint32_t n_else,
                          unsigned char *out);
/* Whether these operations need a COMMAND_TXN instead of a COMMAND_BATCH. */
bool command_needs_txn(const struct kv_op *ops, uint32_t n);
/* The same two in new blobs.  A batch becomes a transaction if it needs to. */
struct blob *command_new_batch(const struct kv_op *ops, uint32_t n);
struct blob *command_new_txn(const struct kv_op *ops, uint32_t n_if, uint32_t n_then,
                             uint32_t n_else);
/* 0..BATCH_OPS_MAX operations.  The node refuses a result that is above COMMAND_SIZE_MAX. */
struct blob *command_encode_program(const struct kv_op *ops, uint32_t n);
struct blob *command_encode_compact(uint64_t revision);
struct blob *command_encode_announce(const struct member_info *member);

/* ---- roles and tokens; their commands are also the rows of the state */

struct blob *command_encode_role(const struct auth_role *role);
struct blob *command_encode_delete_role(struct slice name);
struct blob *command_encode_token(const struct auth_token *token);
/* By name, or by id as 16 hexadecimal digits. */
struct blob *command_encode_delete_token(struct slice name_or_id);
struct blob *command_encode_time(void);
struct blob *command_encode_edit(const struct auth_edit *edit);
/* Wraps a command so that it is checked against this token's permissions at apply time, and refused
 * once the user's password is of another generation.  Token 0: a node vouches for the command,
 * which is then applied even if auth is enabled. */
struct blob *command_encode_as_user(uint64_t token, uint32_t generation, struct slice command);
enum { COMMAND_AS_SIZE = 16 }; /* bytes that the wrapper adds */
/* Strips the COMMAND_AS wrapper, if there is one. */
struct slice command_without_as(struct slice command);

/* ---- leases; COMMAND_SET_LEASE is also the row of the state */

struct lease_info {
    uint64_t id;     /* random, not 0 */
    uint64_t ttl_ms; /* LEASE_TTL_MIN_MS..LEASE_TTL_MAX_MS */
    uint64_t owner;  /* the only token that may use it; 0: none.  Set at apply time */
    bool single;     /* created for one key with a time to live; deleted with that key */
    raft_index granted; /* the entry that granted it, since an id may be used again; or 0 */
};
struct blob *command_encode_lease(const struct lease_info *lease);
struct blob *command_encode_end_lease(uint64_t id);
/* The same, unless the id has been granted again since. */
struct blob *command_encode_expiry(const struct lease_info *lease);
/* The same, but fails with ERR_CONDITION_FAILED while a key is bound to the lease. */
struct blob *command_encode_end_unused_lease(uint64_t id);
/* `readonly`: reports the remaining time without renewing. */
struct blob *command_encode_keep_lease(uint64_t id, bool readonly);

/* Decode a COMMAND_SET_ROLE or COMMAND_SET_TOKEN; slices borrow from `bytes`.  False if invalid. */
bool role_decode(struct slice bytes, struct auth_role *out);
bool token_decode(struct slice bytes, struct auth_token *out);
bool edit_decode(struct slice bytes, struct auth_edit *out); /* a COMMAND_EDIT_AUTH's `subject` */

/* ---- idempotency keys */

struct idempotency {
    struct slice key;     /* size 0: the command only acknowledges others */
    struct slice done;    /* keys whose results are no longer needed, separated by spaces */
    uint64_t fingerprint; /* of the request; a retry has the same one */
    uint32_t window_ms;   /* how long the result is kept */
};
static inline bool idempotency_is_given(const struct idempotency *idempotency)
{
    return idempotency->key.size > 0 || idempotency->done.size > 0;
}
bool idempotency_key_valid(struct slice key);
bool idempotency_done_valid(struct slice done);
bool idempotency_next_done(struct slice *done, struct slice *key); /* takes the first key off */
/* The result may be larger than COMMAND_SIZE_MAX. */
struct blob *command_encode_idempotent(const struct idempotency *idempotency, struct slice command);
struct slice command_unwrap(struct slice command); /* without identity and idempotency key */
bool command_is_idempotent(struct slice command);  /* it has an idempotency key */

/* Their rows in the state.  The row whose key is IDEMPOTENCY_ROW alone holds the clock. */
enum {
    IDEMPOTENCY_ROW = 'i',
    IDEMPOTENCY_ROW_KEY_MAX = 9 + IDEMPOTENCY_KEY_MAX,
    IDEMPOTENCY_CLOCK_SIZE = 24
};
struct idempotency_row {
    uint64_t owner; /* the token; 0: none */
    struct slice key;
    uint64_t fingerprint;
    uint64_t since_ms; /* by idempotency_clock */
    uint32_t window_ms;
    struct slice result; /* for result_decode */
};
struct idempotency_clock {
    uint64_t elapsed_ms; /* at the entry with this term and time stamp: */
    raft_term term;
    uint64_t stamp_ms;
};
struct slice idempotency_row_key(uint64_t owner, struct slice key,
                                 unsigned char out[IDEMPOTENCY_ROW_KEY_MAX]);
struct blob *idempotency_row_encode(const struct idempotency_row *row); /* the value */
bool idempotency_row_decode(struct slice key, struct slice value, struct idempotency_row *out);
void idempotency_clock_encode(const struct idempotency_clock *clock,
                              unsigned char out[IDEMPOTENCY_CLOCK_SIZE]);
bool idempotency_clock_decode(struct slice value, struct idempotency_clock *out);

/* A decoded command.  An authenticated PUT with an idempotency key is three nested commands,
 *
 *     COMMAND_AS (token 7, COMMAND_IDEMPOTENT ("k1", COMMAND_BATCH (KV_SET "a" "1")))
 *
 * and decodes to type COMMAND_BATCH, as 7, idempotency.key "k1", n 1. */
struct command {
    enum command_type type;    /* the inner command: never COMMAND_AS or COMMAND_IDEMPOTENT */
    uint64_t as;               /* id of the requesting token; 0: no permission check */
    uint32_t generation;       /* of that token's password, when the command was accepted */
    bool vouched;              /* it is from a node, or from the holder of its root token */
    uint32_t n;                /* batch: 1..BATCH_OPS_MAX; transaction: all of its comparisons and
                                * operations */
    uint32_t n_if, n_then;     /* comparisons, followed by the `then` operations; a batch has only
                                * the latter */
    struct kv_op *ops;         /* batch, transaction: points into the caller's array */
    struct member_info member; /* announce */
    uint64_t revision;         /* compact */
    struct lease_info lease;   /* set lease; end, keep: only the id */
    bool readonly;                 /* keep lease: does not renew it */
    bool if_unused;            /* end lease: only if no key is bound to it */
    struct idempotency idempotency;          /* zeros: it has no idempotency key */
    struct slice subject;      /* set role or token: the command's bytes, for role_decode and
                                * token_decode, which then succeed; delete: the name or id */
};

static inline bool command_has_ops(const struct command *command)
{
    return command->type == COMMAND_BATCH || command->type == COMMAND_TXN ||
           command->type == COMMAND_PROGRAM;
}

/* Decodes into `ops`, an array of BATCH_OPS_MAX elements.  ERR_CORRUPT if invalid. */
MUST_CHECK enum err command_decode(struct slice bytes, struct kv_op *ops, struct command *out);

/* ---- results of applying a command */

struct kv_result {
    enum kv_op_type type;
    bool found;               /* get, delete: the key was there; guard: it holds */
    bool created;             /* set, add: it was not there before */
    bool more;                /* list, delete range: there are further keys */
    uint64_t revision;        /* set, add, get: the key's revision after it */
    uint64_t create_revision; /* set, add, get */
    uint64_t version;         /* set, add, get: 1 when created, one more with each set */
    uint64_t deleted;         /* deletes: how many keys */
    uint64_t count;           /* range: all of its keys */
    struct slice value;       /* get, add; list, range: its items, for kv_items_next */
};

struct kv_item {
    struct slice key;
    struct slice value;
    uint64_t revision, create_revision, version;
    uint64_t lease; /* 0: none.  Not in the result of a KV_LIST */
};

/* Items one after the other, as a list returns them. */
size_t kv_items_size(const struct kv_item *item); /* encoded size of one item */
void kv_items_write(const struct kv_item *item, unsigned char *out);
/* Takes the first item off *items and borrows from it.  False at the end, or if *items is corrupt;
 * in that case it is left non-empty. */
bool kv_items_next(struct slice *items, struct kv_item *out);

struct command_result {
    enum err err;             /* OK, ERR_CONDITION_FAILED, ERR_TOO_LARGE, ERR_BAD_REQUEST,
                               * ERR_NO_INTEGER, ERR_OUT_OF_RANGE.  With an identity, or on roles
                               * and tokens: ERR_UNAUTHENTICATED, ERR_FORBIDDEN, ERR_NO_ROLE,
                               * ERR_NO_TOKEN, ERR_TOKEN_EXISTS.  With a lease: ERR_NO_LEASE */
    uint64_t revision;        /* the store's, after it */
    raft_index index;         /* of the entry */
    raft_term term;
    bool otherwise;           /* transaction, OK: a comparison failed, so `else` was applied */
    bool replayed;            /* all of this is from an earlier entry with the same idempotency
                               * key */
    uint32_t failed_op;       /* not OK: index of the failed operation in command.ops */
    uint64_t failed_revision; /* condition failed: the key's current revision; 0: absent */
    uint32_t n;               /* OK: one per operation that was applied.  A command that sets
                               * (deletes) a role or a token has one result, of type KV_SET
                               * (KV_DELETE): `created` (`found`) is valid.  COMMAND_KEEP_LEASE: one
                               * KV_SET, whose `version` is the time to live, and `revision` the
                               * remaining time, in ms. COMMAND_SET_LEASE: one KV_SET, whose
                               * `revision` is the id. COMMAND_END_LEASE: a KV_DELETE for each
                               * key */
    struct kv_result *results;
};

struct blob *result_encode(const struct command_result *result);
/* Decodes into `results`, an array of BATCH_OPS_MAX elements. */
MUST_CHECK enum err result_decode(struct slice bytes, struct kv_result *results,
                                  struct command_result *out);

/* ---- peer messages: a POST body (or its response's) is an envelope and then frames */

enum { INCARNATION_SIZE = 16, ENVELOPE_SIZE = 64 };

/* Identifies sender and receiver; starts every body, in both directions.  For example:
 *
 *     request   envelope (1 -> 2) | FRAME_RAFT: append, 2 records | FRAME_RAFT: heartbeat
 *     response  envelope (2 -> 1) | any frames that server 2 has ready for server 1 */
struct envelope {
    uint64_t cluster;                           /* id of the cluster */
    raft_id from, to;
    unsigned char incarnation[INCARNATION_SIZE]; /* of the sender's data directory */
    uint32_t n_frames;
    uint16_t cluster_version; /* the highest that the sender supports */
    const char *raft_addr; /* the sender's advertised address, or NULL.  Not encoded here: the
                            * transport carries it separately */
};

void envelope_encode(const struct envelope *envelope, unsigned char out[ENVELOPE_SIZE]);
/* ERR_BAD_REQUEST: not ours, or another format version; `why` gets a static sentence. */
MUST_CHECK enum err envelope_decode(struct slice bytes, struct envelope *out, const char **why);

enum frame_type {
    FRAME_RAFT = 1,          /* one raft_msg, with its records if it is an append */
    FRAME_FORWARD = 2,       /* a follower hands a client's command to the leader */
    FRAME_FORWARD_REPLY = 3,
    FRAME_READ_INDEX = 4,    /* a follower asks for an index to read at */
    FRAME_READ_INDEX_REPLY = 5,
    FRAME_INFO = 6,          /* a follower asks for the leader's view of the cluster */
    FRAME_INFO_REPLY = 7,
    FRAME_DIGEST = 8,        /* the leader requests the state digest at an index, and sends the last
                              * digest that a majority agreed on */
    FRAME_SNAPSHOT_OPEN = 9,        /* a follower asks the leader for a snapshot to fetch */
    FRAME_SNAPSHOT_OPEN_REPLY = 10,
    FRAME_SNAPSHOT_READ = 11,       /* one chunk of it */
    FRAME_SNAPSHOT_CHUNK = 12,
    FRAME_CHANGE = 13,              /* a change of the members, handed to the leader */
    FRAME_CHANGE_REPLY = 14,
    FRAME_DIGEST_REPLY = 15,
    FRAME_ACKNOWLEDGED = 16, /* a member's receipt for what it has acknowledged; a leader returns
                              * it.  `request` is the proof */
    FRAME_REPORT = 17,       /* a member's periodic status report: free space and measurements */
    FRAME_REPORT_REPLY = 18, /* unless `request` is 0; measures the round trip and the clock */
};

/* The outcome of a forwarded request, which the follower reports to its client. */
enum outcome {
    OUTCOME_APPLIED = 1,
    OUTCOME_NOT_APPLIED = 2, /* certainly not, and never will be */
    OUTCOME_UNKNOWN = 3,
};

enum member_change_type {
    MEMBER_ADD = 1, /* as a learner; promoted when caught up, unless `stay_learner` */
    MEMBER_REMOVE,
    MEMBER_REPLACE, /* `id` is removed in the same step that promotes the new member */
    MEMBER_PROMOTE, /* a learner becomes a voter now */
    MEMBER_MOVE,    /* its raft address has changed */
    MEMBER_LEAD,    /* leadership is handed to it; id 0: to the most advanced voter */
};

struct member_change {
    enum member_change_type type;
    raft_id id;                       /* ADD: the new member; else the affected member */
    raft_id new_id;                 /* REPLACE */
    char raft_addr[ADDRESS_MAX + 1];  /* ADD, REPLACE: the new member's; MOVE: the new one */
    bool stay_learner;
    bool force;                       /* even if a learner is unresponsive or lagging */
};

enum { CHANGE_WHY_MAX = 400 };

struct info_member { /* the leader's view of one member */
    raft_id id;
    raft_index match;
    uint64_t silence_ms; /* since its last message; UINT64_MAX: none in this term */
    bool voter;
};

struct leader_view {
    raft_term term;
    raft_index commit, last;
    uint32_t n;
    struct info_member members[MEMBERS_MAX];
};

enum digest_status {
    DIGEST_TOO_OLD = 0, /* that entry was applied too long ago */
    DIGEST_KNOWN = 1,
    DIGEST_DIVERGED = 2, /* the sender already knows that its state differs from the majority's */
};

/* A snapshot of the state, as a file. */
struct snapshot_info {
    raft_index index; /* the applied index that it holds */
    raft_term term;
    uint64_t revision, keys, digest;
    uint64_t size;     /* bytes of the file */
    uint64_t checksum; /* XXH3 of the whole file, seed 0 */
};

enum degradation { DEGRADED_DISK, DEGRADED_NETWORK, DEGRADED_CLOCK, DEGRADATIONS };
const char *degradation_name(enum degradation degradation);

/* A member's recent measurements. */
struct member_health {
    uint32_t log_write_us; /* 0: not known */
    uint8_t symptoms, degraded; /* bits by enum degradation: now; persistent */
    uint8_t n;             /* peers that answer it */
    raft_id peer[MEMBERS_MAX];
    uint32_t round_trip_us[MEMBERS_MAX];
};
uint32_t health_round_trip_us(const struct member_health *health, raft_id peer); /* 0: no answer */

enum { FORWARD_TRACE_SIZE = 24 }; /* a trace id and a span id */

struct frame {
    enum frame_type type;
    uint64_t request; /* except FRAME_RAFT: echoed in the reply */
    union {
        struct { /* append: records[i] is for entry prev + 1 + i, already checked */
            struct raft_msg msg;
            struct record *records;       /* decoded, in the caller's array */
            struct slice *record_bytes;   /* the same, undecoded, to be stored as they are */
        } raft;
        struct {
            uint32_t timeout_ms;
            raft_term term;       /* in which the sender believes that the receiver leads */
            struct slice command; /* 1..COMMAND_SIZE_MAX bytes, not decoded yet */
            struct slice trace;   /* empty, or FORWARD_TRACE_SIZE bytes */
        } forward;
        struct {
            enum err err; /* OK: `result` holds a command_result.  Local errors, such as disk
                           * failures, arrive as ERR_INTERNAL */
            enum outcome outcome;
            struct slice result;
        } forward_reply;
        struct {
            uint32_t timeout_ms;
            raft_term term; /* as in `forward` */
            struct member_change change;
        } change;
        struct {
            enum err err;
            enum outcome outcome;
            struct slice why;           /* not OK: a message, at most CHANGE_WHY_MAX bytes */
            struct slice configuration; /* OK: encoded, as of after the change; not decoded yet */
        } change_reply;
        struct {
            bool lease; /* the sender accepts an answer under the leader's lease */
        } read_index;
        struct {
            bool ok;
            raft_index index;
        } read_index_reply;
        struct leader_view info_reply;
        struct {
            raft_index applied; /* the sender's; it cannot use an older snapshot */
            uint64_t damaged_checksum; /* of a snapshot that arrived damaged; 0: none */
        } snapshot_open;
        struct {
            uint64_t file;     /* the sender's number for it; 0: retry later, see wait_ms */
            uint32_t wait_ms;  /* file 0: retry after this delay; if SNAPSHOT_NO_SPACE_MS or more,
                                * ask another node */
            struct snapshot_info info;
            struct slice configuration; /* as of info.index, encoded, not decoded yet; may be
                                         * empty */
        } snapshot_open_reply;
        struct {
            uint64_t file, offset;
            uint32_t size; /* 1..SNAPSHOT_CHUNK_MAX */
        } snapshot_read;
        struct {
            uint64_t file, offset, total;
            struct slice bytes; /* at most SNAPSHOT_CHUNK_MAX; empty, total 0: the file is gone */
        } snapshot_chunk;
        struct {
            raft_term term;          /* in which the sender leads */
            raft_index index;        /* asked for, not 0 */
            raft_index agreed_index; /* 0: nothing yet, and `agreed` is 0 */
            uint64_t agreed;
            bool undecided;          /* no digest for `index` has a majority */
        } digest;
        struct {
            enum digest_status status;
            uint64_t digest; /* 0 unless known */
        } digest_reply;
        struct {
            raft_term term;
            raft_index index;
        } acknowledged;
        struct {
            uint64_t free_bytes; /* 0: it has no space for client writes */
            raft_index last;     /* of its log at that time: later entries must fit, too */
            uint32_t write_ms;   /* what its latest log write took, or has taken so far */
            struct member_health health;
        } report;
        struct {
            uint64_t wall_ms;
        } report_reply;
    };
};

/* Scratch for decoding one frame; large, so callers keep one. */
struct frame_scratch {
    struct record records[RAFT_BATCH_MAX];
    struct slice record_bytes[RAFT_BATCH_MAX];
};

/* A blob with the one encoded frame; the caller owns it.  For an append, frame.raft.msg.append.n of
 * frame.raft.record_bytes are copied; `records` is ignored. */
struct blob *frame_encode(const struct frame *frame);

/* Bytes that an append frame needs besides the records themselves; each record adds
 * FRAME_RECORD_OVERHEAD and its own size. */
enum { FRAME_OVERHEAD_MAX = 128, FRAME_RECORD_OVERHEAD = 4 };

/* Takes the next frame off the front of *rest. ERR_NOT_FOUND at the end, ERR_CORRUPT if the bytes
 * are not a valid frame (length, type, checksum, a record's checksum, decreasing terms). */
MUST_CHECK enum err frame_decode(struct slice *rest, struct frame_scratch *scratch,
                                 struct frame *out);

/* ---- identity */

/* The 64 bits of an incarnation that the Raft core uses. */
raft_incarnation raft_incarnation_of(const unsigned char incarnation[INCARNATION_SIZE]);

/* The Raft id that a static bootstrap gives to a raft address: a hash, never 0. */
raft_id id_of_address(const char *raft_addr);

/* The cluster id of a first configuration: a hash of its ids, in any order; never 0. */
uint64_t cluster_id_of(const raft_id *ids, uint32_t n);

/* A valid node name is 1..NODE_NAME_MAX bytes of UTF-8 without control characters. */
bool node_name_valid(struct slice name);

/* A valid address is host:port, the host a name, an IPv4 address or an IPv6 address in brackets,
 * the port 0..65535; at most ADDRESS_MAX bytes. */
bool address_valid(struct slice address);

/* Checksum of bytes as used everywhere (XXH3, 64 bits), seeded. */
uint64_t checksum(uint64_t seed, struct slice bytes);

/* The same with seed 0 over bytes that come in pieces. */
struct checksum_stream;
struct checksum_stream *checksum_stream_new(void);
void checksum_stream_add(struct checksum_stream *stream, struct slice bytes);
uint64_t checksum_stream_end(struct checksum_stream *stream /* takes */);

#endif
