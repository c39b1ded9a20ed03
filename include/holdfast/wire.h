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
#include <holdfast/kv.h>
#include <holdfast/limits.h>
#include <holdfast/raft.h>

/* ---- log records: the same bytes in the log store and in append frames */

enum {
    RECORD_HEADER_SIZE = 32,
    RECORD_SIZE_MAX = RECORD_HEADER_SIZE + COMMAND_SIZE_MAX,
};

/* What applying an entry may cost (docs/internals/WORK.md). */
enum write_cost {
    EXPENSIVE_READS,   /* up to the limits of a program */
    EXPENSIVE_RESULTS, /* it reads little, but its gets and lists may return many bytes */
    NOT_EXPENSIVE,
};

struct record {
    raft_index index; /* not encoded, but covered by the checksum */
    raft_term term;
    enum raft_kind kind;
    uint64_t time_ms;     /* the leader's wall clock when it proposed */
    struct slice payload; /* a command, a configuration; empty for RAFT_NOOP */
    enum write_cost cost;
};

/* Writes the RECORD_HEADER_SIZE bytes that go before the payload; the checksum (XXH3) covers
 * index, header and payload. */
void record_encode_header(const struct record *record, unsigned char out[RECORD_HEADER_SIZE]);

/* A new blob that holds header and payload; the caller owns it. */
struct blob *record_encode(const struct record *record);

/* ERR_CORRUPT if the checksum or a size is wrong.  An intact record may be unknown: see below. */
MUST_CHECK enum err record_decode(raft_index index, struct slice bytes, struct record *out);
/* For bytes that record_decode has accepted, or that this process has encoded. */
struct record record_parse(raft_index index, struct slice bytes);

/* NULL if this program can apply the entry.  Otherwise what it does not know, for a message:
 * "an unknown command".  No such entry may enter the log.  For one thread only. */
const char *record_unknown_part(const struct record *record);
bool record_type_is_known(const struct record *record); /* without decoding the payload */

/* ---- configurations: the payload of a RAFT_MEMBERS entry */

struct configuration {
    struct raft_members members;
    char raft_addr[MEMBERS_MAX][ADDRESS_MAX + 1]; /* in the order of members, as are the next two */
    /* The plan for each learner, logged so that any leader can complete the change. */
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

/* What a witness knows of the members.  Its parts are not decoded yet. */
struct roster {
    raft_index index; /* of the configuration's entry */
    struct slice configuration;
    uint32_t n;
    struct slice announcements[MEMBERS_MAX]; /* commands */
};
struct blob *roster_encode(const struct roster *roster);
MUST_CHECK bool roster_decode(struct slice bytes, struct roster *out); /* points into `bytes` */

/* The member's index, or -1. */
int configuration_slot(const struct configuration *configuration, raft_id id);

/* ---- commands: the payload of a RAFT_DATA entry
 *
 * A command is an optional header, with the requester's identity and an idempotency key, and a body
 * that begins with its type. */

enum command_type {
    COMMAND_PROGRAM = 1,  /* operations on keys, in order, all or nothing */
    COMMAND_ANNOUNCE = 2, /* a member publishes its name and addresses; takes no header */
    COMMAND_SET_ROLE = 3,
    COMMAND_DELETE_ROLE = 4,
    COMMAND_SET_TOKEN = 5,
    COMMAND_DELETE_TOKEN = 6,
    COMMAND_TIME = 7,    /* only advances the state's clock to the entry's time stamp; no header */
    COMMAND_HEADER = 8,  /* not a type of body: the first byte of a header */
    COMMAND_COMPACT = 9, /* revisions before this one can no longer be read */
    COMMAND_SET_LEASE = 10,
    COMMAND_END_LEASE = 11,       /* it has expired, or was revoked: its keys are deleted */
    COMMAND_KEEP_LEASE = 12,      /* answered by the leader; never in the log; no idempotency key */
    COMMAND_EDIT_AUTH = 13,       /* a struct auth_edit */
    COMMAND_RENEW_LEASE = 14,     /* the leader may answer this lease's keepalives in this term */
    COMMAND_UNUSED = 15,          /* no command has this type */
    COMMAND_BACKUP_VERIFIED = 16, /* a client has verified a backup, at the entry's time */
    COMMAND_JUMP = 17,            /* the revision jumps ahead, after `holdfast recover` */
    COMMAND_IMPORT = 18,          /* a struct import_step */
    COMMAND_LIMITS = 19,          /* the leader sets the charge limit and the quota */
    COMMAND_LEASE_TIME = 20,      /* advances the lease clock */
    COMMAND_TYPES,
    /* Stands for the additions of the next release, so only a test's program supports it.  It is
     * encoded and applied as a program. */
    COMMAND_NEXT = 63,
};

/* A program is a flat list of operations, some of which skip those that follow.  Every write of
 * both APIs is one.  "If a = 1 then set b else get b" becomes
 *
 *     0  KV_GUARD a = 1, skip 2
 *     1  KV_SET b
 *     2  KV_SKIP 1
 *     3  KV_GET b
 *
 * Guards see the state before the program; other operations see the effects of earlier ones. */
enum kv_op_type {
    KV_SET = 1, /* one key */
    KV_ADD = 2, /* to one key's decimal 64-bit integer; an absent key counts as 0 */
    KV_DELETE = 3,
    KV_GET = 4,
    KV_GUARD = 5,  /* a comparison; skips unless it holds for every key in its scope */
    KV_SKIP = 6,   /* always skips.  Also the result of an operation that was skipped */
    KV_REVERT = 7, /* makes the keys what they were at `as_of`; the only operation of its program */
    KV_IMPORT = 8, /* not an operation: the type of an import step's result */
    KV_APPEND = 9, /* creates a key: the prefix, then the revision and the operation's index */
    KV_POP = 10,   /* deletes and returns the first key of a prefix; or claims one, see `to` */
    KV_TOUCH = 11, /* restarts a key's own lease with `ttl_ms`; makes no revision */
};
enum { APPEND_SUFFIX_SIZE = 26 }; /* "00000000000000000064-00002" */

/* A revert's action for a key that differs.  Keys with a lease, then or now, are skipped. */
enum revert_action { REVERT_PUT = 1, REVERT_DELETE, REVERT_SKIP };

enum kv_scope {
    SCOPE_KEY = 0,
    SCOPE_PREFIX = 1, /* the keys that begin with `key`, which may be empty */
    SCOPE_RANGE = 2,  /* the keys from `key`, which may be empty, up to `end` */
};

enum kv_condition {
    CONDITION_NONE = 0,
    CONDITION_REVISION = 1, /* the key's revision equals `revision`; 0: it does not exist */
    CONDITION_EXISTS = 2,
};
/* A set, add, delete, touch or get of one key may have a condition; if unmet, the program fails. */

/* The field that a guard tests.  Numbers are compared as int64_t.  An absent key has revisions,
 * version and lease 0, and fails every value comparison. */
enum kv_aspect {
    ASPECT_EXISTS = 1, /* `number` is 0 or 1, and the relation RELATION_EQ */
    ASPECT_VALUE,      /* compared as bytes */
    ASPECT_REVISION,
    ASPECT_CREATE_REVISION,
    ASPECT_VERSION,
    ASPECT_LEASE,
    ASPECT_NUMBER, /* the value as an integer, 0 if absent; any other value fails the program */
    ASPECT_COUNT,  /* of the keys in a prefix or range */
};
enum kv_relation {
    RELATION_EQ = 1,
    RELATION_NE,
    RELATION_LT,
    RELATION_LTE,
    RELATION_GT,
    RELATION_GTE
};

/* Fields that its type and scope do not use are zero. */
struct kv_op {
    enum kv_op_type type;
    enum kv_scope scope;
    struct slice key; /* at most KEY_SIZE_MAX bytes; not empty with SCOPE_KEY */
    union {
        struct slice end; /* SCOPE_RANGE: excluded; size 0: no bound */
        struct slice to;  /* KV_POP, if not empty: claims the first unclaimed key, under this */
    };
    struct slice value; /* of the key that is put, or for ASPECT_VALUE; 0..VALUE_SIZE_MAX bytes */
    uint64_t number;    /* KV_ADD: the increment, an int64_t.  Other guards: the operand.  KV_GET of
                         * a prefix or range, unless `deferrable`: the limit, 1..PAGE_KEYS_MAX */
    enum kv_condition condition;
    uint64_t revision; /* for CONDITION_REVISION */

    /* KV_SET.  A lease is also for a key that KV_ADD or KV_APPEND creates; a claim needs one. */
    uint64_t lease;              /* 0: none */
    uint64_t ttl_ms;             /* grants a new lease for this key alone; 0: the lease exists */
    bool keep_value, keep_lease; /* these stay as they are; the first needs CONDITION_EXISTS */

    bool has_min, has_max; /* KV_ADD: a sum beyond the bounds fails with ERR_OUT_OF_RANGE */
    int64_t min, max;

    /* KV_GET */
    bool deferrable; /* the result may be a view to read at, in place of items; a prefix or range
                      * always is.  Such reads have no size limit, and need no condition */
    uint64_t as_of;  /* only if `deferrable`: reads this earlier revision; 0: the current state */

    /* KV_REVERT.  `as_of` is required.  With a `revision`, it fails with ERR_CONDITION_FAILED if
     * a key has changed after that one, unless the key is skipped or stays absent both before and
     * after the change. */
    bool dry_run; /* only reports what it would do */

    /* KV_GUARD */
    enum kv_aspect aspect;
    enum kv_relation relation;
    bool holds_if_empty; /* else an empty prefix or range counts as one absent key */
    uint16_t skip;       /* also KV_SKIP: how many of the following operations */
};

/* False for read-only operations. */
static inline bool kv_op_writes(const struct kv_op *op)
{
    return op->type == KV_SET || op->type == KV_ADD || op->type == KV_DELETE ||
           op->type == KV_APPEND || op->type == KV_POP || op->type == KV_TOUCH ||
           (op->type == KV_REVERT && !op->dry_run);
}

/* Claims must not be mistaken for the keys that they claim. */
static inline bool kv_op_overlaps_claims(const struct kv_op *op)
{
    return slice_has_prefix(op->key, op->to) || slice_has_prefix(op->to, op->key);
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

/* 0..PROGRAM_OPS_MAX operations.  NULL also if the result would exceed COMMAND_SIZE_MAX. */
struct blob *command_encode_program(const struct kv_op *ops, uint32_t n);
/* Compiles a transaction, 0..BATCH_OPS_MAX operations in all: n_if guards, whose `skip` is ignored,
 * n_then operations that are applied if all of them hold, and n_else that are applied otherwise.
 * The program always has its KV_SKIP, at index n_if + n_then. */
struct blob *command_encode_txn(const struct kv_op *ops, uint32_t n_if, uint32_t n_then,
                                uint32_t n_else);
struct blob *command_encode_limits(uint64_t charge_limit, uint64_t quota);
struct blob *command_encode_compact(uint64_t revision);
struct blob *command_encode_backup_verified(void);
struct blob *command_encode_announce(const struct member_info *member);

/* ---- roles and tokens; their commands are also the rows of the state */

struct blob *command_encode_role(const struct auth_role *role);
struct blob *command_encode_delete_role(struct slice name);
struct blob *command_encode_token(const struct auth_token *token);
/* By name, or by id as 16 hexadecimal digits. */
struct blob *command_encode_delete_token(struct slice name_or_id);
struct blob *command_encode_time(void);
struct blob *command_encode_edit(const struct auth_edit *edit);
/* Returns a copy of the command whose header names an identity.  The command is then checked
 * against this token's permissions at apply time, and refused once the user's password is of
 * another generation.  Token 0: a node vouches for the command, which is then applied even if auth
 * is enabled.  The result may be larger than COMMAND_SIZE_MAX. */
struct blob *command_encode_as_user(uint64_t token, uint32_t generation, struct slice command);
struct slice command_body(struct slice command); /* without the header, if there is a valid one */
bool command_has_type(struct slice command, enum command_type type); /* without decoding it */
bool command_uses_keys(struct slice command); /* a program, or a client's command for a lease */

/* ---- leases */

struct lease_info {
    uint64_t id;        /* random, not 0 */
    uint64_t ttl_ms;    /* LEASE_TTL_MIN_MS..LEASE_TTL_MAX_MS */
    uint64_t owner;     /* the token whose share it counts for; 0: none.  Set at apply time */
    bool single;        /* created for one key with a time to live; deleted with that key */
    raft_index granted; /* the entry that granted or touched it, since an id may be reused; or 0 */
};
struct blob *command_encode_lease(const struct lease_info *lease);
struct blob *command_encode_end_lease(uint64_t id);
/* The same, unless the id has been granted again since. */
struct blob *command_encode_expiry(const struct lease_info *lease);
/* The same, but fails with ERR_CONDITION_FAILED while a key is bound to the lease. */
struct blob *command_encode_end_unused_lease(uint64_t id);
/* `readonly`: reports the remaining time without renewing. */
struct blob *command_encode_keep_lease(uint64_t id, bool readonly);
struct blob *command_encode_renew_lease(uint64_t id);
struct blob *command_encode_jump(uint64_t min_revision); /* 0..JUMP_REVISION_MAX */
/* 1..LEASE_TTL_MAX_MS.  Also times the new leases up to the entry `granted`, which is not 0. */
struct blob *command_encode_lease_time(uint64_t elapsed_ms, raft_index granted_up_to);

/* Decode a COMMAND_SET_ROLE or COMMAND_SET_TOKEN; slices borrow from `bytes`.  False if invalid. */
bool role_decode(struct slice bytes, struct auth_role *out);
bool token_decode(struct slice bytes, struct auth_token *out);
bool edit_decode(struct slice bytes, struct auth_edit *out); /* a COMMAND_EDIT_AUTH's `subject` */

/* ---- imports (docs/internals/MVCC.md)
 *
 * Changes are items (kv_page_add_change) with the source's numbers.  A step has at most
 * IMPORT_ITEMS_MAX changes or leases. */

enum import_action {
    IMPORT_BEGIN = 1,    /* locks out clients, and any earlier session.  `revision` is the source's,
                          * or 0 to only take over an import that is under way */
    IMPORT_CLEAR,        /* removes some of the keys */
    IMPORT_LOAD,         /* changes in any order, up to `revision`; the history ends there */
    IMPORT_APPEND,       /* the copy is exact at `revision`; the changes are the next revisions */
    IMPORT_RESET_LEASES, /* each lease lasts only as long as it has keys, unless it is set again */
    IMPORT_SET_LEASES,
    IMPORT_FINISH, /* admits clients.  The copy must be exact at `revision`, or empty */
};

struct import_step {
    enum import_action action;
    uint64_t session; /* random, not 0 */
    uint64_t source;  /* IMPORT_BEGIN: its cluster id */
    uint64_t revision;
    struct slice items;
};
struct blob *command_encode_import(const struct import_step *step);
bool import_step_decode(struct slice bytes, struct import_step *out);
void import_add_lease(struct kv_page *leases, const struct lease_info *lease); /* id and TTL */
bool import_next_lease(struct slice *leases, struct lease_info *out); /* takes the first off */
/* What a key adds to the digest of a copy, modulo 2^64.  Ignores item->value. */
uint64_t import_digest(const struct kv_item *item, uint64_t value_checksum);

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
/* Returns a copy of the command whose header has this key.  The result may be larger than
 * COMMAND_SIZE_MAX. */
struct blob *command_encode_idempotent(const struct idempotency *idempotency, struct slice command);
bool command_is_idempotent(struct slice command); /* it has an idempotency key */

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

/* A decoded command. */
struct command {
    enum command_type type;       /* of the body */
    uint16_t version;             /* the cluster version that it needs */
    uint64_t as;                  /* id of the requesting token; 0: no permission check */
    uint32_t generation;          /* of that token's password, when the command was accepted */
    bool vouched;                 /* it is from a node, or from the holder of its root token */
    uint32_t n;                   /* program: its operations, */
    struct kv_op *ops;            /* in the caller's array */
    struct member_info member;    /* announce */
    uint64_t revision;            /* compact */
    uint64_t min_revision;        /* jump: the least one to jump to, or 0 */
    raft_index granted_up_to;     /* lease time */
    uint64_t elapsed_ms;          /* lease time */
    uint64_t charge_limit, quota; /* limits */
    struct import_step import;
    struct lease_info lease;        /* set lease; end, keep, renew: the id */
    bool readonly;                  /* keep lease: does not renew it */
    bool if_unused;                 /* end lease: only if no key is bound to it */
    struct idempotency idempotency; /* zeros: it has no idempotency key */
    struct slice subject;           /* set role or token: the command's bytes, for role_decode and
                                     * token_decode, which then succeed; delete: the name or id */
};

/* Decodes into `ops`, an array of PROGRAM_OPS_MAX elements.  ERR_CORRUPT if invalid, or of an
 * unsupported cluster version; a program is invalid if `ops` is NULL. */
MUST_CHECK enum err command_decode(struct slice bytes, struct kv_op *ops, struct command *out);
/* The same for the payload of an entry.  False also for a command that is never logged. */
bool command_decode_entry(struct slice bytes, struct kv_op *ops, struct command *out);
/* A program that cannot write in any branch, and has no idempotency key or acknowledgement.  Reads
 * only the first bytes of the command. */
bool command_is_readonly(struct slice command);

/* ---- results of applying a command */

/* The result of one operation.  Fields that the type does not use are zero.
 *
 * The results of a lease grant and of a keepalive have the type KV_SET, and are encoded like the
 * result of a set.  Their numbers therefore share the storage of a set's numbers. */
struct kv_result {
    enum kv_op_type type;
    bool holds;    /* True if the comparison of a KV_GUARD held. */
    bool created;  /* True if a KV_SET or KV_ADD created its key, lease, role or token. */
    bool more;     /* True if a KV_GET reached its limit, and the range has further keys. */
    bool deferred; /* True if a KV_GET returns no items, so the requester reads them at `view`. */
    bool exact;    /* True if the imported keys now equal those of the source cluster. */

    /* After a KV_SET, KV_ADD or KV_TOUCH, `revision`, `create_revision` and `version` are those of
     * the key. */
    union {
        uint64_t revision;
        /* A COMMAND_SET_LEASE returns the id of the granted lease.  For a retry, that is the id of
         * the first attempt, and not the id in the command. */
        uint64_t lease_id;
        uint64_t remaining_ms; /* A COMMAND_KEEP_LEASE returns the time until the lease expires. */
    };
    uint64_t create_revision;
    union {
        uint64_t version;
        uint64_t ttl_ms; /* A COMMAND_KEEP_LEASE returns the full time to live of the lease. */
    };

    uint64_t reverted_to; /* A KV_REVERT returns the revision whose values it has restored. */
    /* A KV_REVERT counts the keys that it has put, deleted and skipped.  A KV_DELETE uses only
     * `deleted`. */
    uint64_t put, deleted, skipped;
    /* How many bytes the operation has copied from stored data, which the size of the request does
     * not show.  For a KV_REVERT, these are the keys and values that it has put, plus KEY_OVERHEAD
     * for each key.  For a KV_SET with `keep_value`, this is the size of the value. */
    uint64_t copied_bytes;

    /* A step of an import returns the sum of import_digest over all keys that the cluster now has,
     * and the number of its keys and leases together. */
    uint64_t digest, n_keys_and_leases;
    /* A KV_TOUCH notes here which lease the state machine must restart.  This is not encoded. */
    uint64_t touched_lease;
    /* If `deferred` is set, the requester must read the state as of this point in the history. */
    struct kv_position view;
    /* The bytes that the operation returns, at most BATCH_RESULT_MAX in all results together:
     *
     *     KV_ADD     the sum, as decimal text
     *     KV_GET     the items that were found, for kv_items_next
     *     KV_APPEND  one item, with the new key but without its value
     *     KV_POP     the new claim key without its value, if there is one; then the item taken
     *     KV_REVERT  the first keys of each enum revert_action, for revert_next_key */
    struct slice value;
};

/* Adds a key, and what the revert does with it, to the list that a KV_REVERT returns. */
void revert_add_key(struct kv_page *keys, struct slice key, enum revert_action action);
/* Removes the first key from such a list.  Returns false if the list is empty. */
bool revert_next_key(struct slice *keys, struct slice *key, enum revert_action *action);

struct command_result {
    enum err err;          /* OK, ERR_CONDITION_FAILED, ERR_TOO_LARGE, ERR_BAD_REQUEST,
                            * ERR_NO_INTEGER, ERR_OUT_OF_RANGE (also a future revision),
                            * ERR_COMPACTED, ERR_KEY_NOT_FOUND.  With an identity, or on roles and
                            * tokens: ERR_UNAUTHENTICATED, ERR_FORBIDDEN, ERR_NO_ROLE, ERR_NO_TOKEN,
                            * ERR_TOKEN_EXISTS.  With a lease: ERR_NO_LEASE.  Beyond the charge
                            * limit or the quota: ERR_NO_SPACE, or ERR_KEYS_FULL for a result */
    uint64_t needed_bytes; /* beyond the charge limit: its minimum charge.  Not encoded */
    enum write_cost cost;  /* ERR_OVERLOADED: its entry has to allow this.  Not encoded */
    uint64_t revision;     /* the store's, after it */
    raft_index index;      /* of the entry */
    raft_term term;
    bool otherwise;           /* OK: a guard did not hold, as when `else` was applied */
    bool replayed;            /* all of this is from an earlier entry with the same idempotency
                               * key */
    uint32_t failed_op;       /* not OK: index of the failed operation in command.ops */
    uint64_t failed_revision; /* condition failed: the key's current revision; 0: absent */
    /* A program that succeeds has one result for each operation, also for skipped ones.  Setting a
     * role, a token or a lease returns one KV_SET, and so does a keepalive.  Deleting a role, a
     * token or a lease returns one KV_DELETE.  A step of an import returns one KV_IMPORT. */
    uint32_t n;
    struct kv_result *results;
};

struct blob *result_encode(const struct command_result *result);
/* Decodes into `results`, an array of PROGRAM_OPS_MAX elements. */
MUST_CHECK enum err result_decode(struct slice bytes, struct kv_result *results,
                                  struct command_result *out);

/* ---- peer messages: a POST body (or its response's) is an envelope and then frames */

enum { INCARNATION_SIZE = 16, ENVELOPE_SIZE = 64 };
/* Each data directory has a secret key of this size, with which its node signs receipts and claims.
 */
enum { DIRECTORY_KEY_SIZE = 16 };

/* Identifies sender and receiver; starts every body, in both directions.  For example:
 *
 *     request   envelope (1 -> 2) | FRAME_RAFT: append, 2 records | FRAME_RAFT: heartbeat
 *     response  envelope (2 -> 1) | any frames that server 2 has ready for server 1 */
struct envelope {
    uint64_t cluster; /* id of the cluster */
    raft_id from, to;
    unsigned char incarnation[INCARNATION_SIZE]; /* of the sender's data directory */
    uint32_t n_frames;
    uint16_t cluster_version; /* the highest that the sender supports */
    bool has_newer_frames;    /* only decoded: the sender knows frames that this program does not */
    const char *raft_addr;    /* the sender's advertised address, or NULL.  Not encoded here: the
                               * transport carries it separately */
};

void envelope_encode(const struct envelope *envelope, unsigned char out[ENVELOPE_SIZE]);
/* ERR_BAD_REQUEST: not ours, or no common frame version; `why` gets a static sentence. */
MUST_CHECK enum err envelope_decode(struct slice bytes, struct envelope *out, const char **why);

enum frame_type {
    FRAME_RAFT = 1,    /* one raft_msg, with its records if it is an append */
    FRAME_FORWARD = 2, /* a follower hands a client's command to the leader */
    FRAME_FORWARD_REPLY = 3,
    FRAME_READ_INDEX = 4, /* a follower asks for an index to read at */
    FRAME_READ_INDEX_REPLY = 5,
    FRAME_INFO = 6, /* a follower asks for the leader's view of the cluster */
    FRAME_INFO_REPLY = 7,
    FRAME_DIGEST = 8,        /* the leader requests the state digest at an index, and sends the last
                              * digest that a majority agreed on */
    FRAME_SNAPSHOT_OPEN = 9, /* a follower asks the leader for a snapshot to fetch */
    FRAME_SNAPSHOT_OPEN_REPLY = 10,
    FRAME_SNAPSHOT_READ = 11, /* requests one chunk */
    FRAME_SNAPSHOT_CHUNK = 12,
    FRAME_CHANGE = 13, /* a change of the members, handed to the leader */
    FRAME_CHANGE_REPLY = 14,
    FRAME_DIGEST_REPLY = 15,
    FRAME_ACKNOWLEDGED = 16, /* a member's receipt for what it has acknowledged; a leader returns
                              * it. */
    FRAME_REPORT = 17,       /* a member's periodic status report: free space and measurements */
    FRAME_REPORT_REPLY = 18, /* unless `request` is 0; measures the round trip and the clock */
};
enum { FRAME_TYPE_LAST = FRAME_REPORT_REPLY };

/* The outcome of a forwarded request, which the follower reports to its client. */
enum outcome {
    OUTCOME_APPLIED = 1,
    OUTCOME_NOT_APPLIED = 2, /* certainly not, and never will be */
    OUTCOME_UNKNOWN = 3,
};

enum member_change_type {
    MEMBER_ADD = 1, /* as a learner; promoted when caught up, unless `stay_learner` */
    MEMBER_REMOVE,
    MEMBER_REPLACE,  /* `id` is removed in the same step that promotes the new member */
    MEMBER_PROMOTE,  /* a learner becomes a voter now */
    MEMBER_MOVE,     /* its raft address has changed */
    MEMBER_LEAD,     /* leadership is handed to it; id 0: to the best successor */
    MEMBER_FINALIZE, /* raises the cluster version to the highest that all members support */
};

struct member_change {
    enum member_change_type type;
    raft_id id;                      /* ADD: the new member; else the affected member */
    raft_id new_id;                  /* REPLACE */
    char raft_addr[ADDRESS_MAX + 1]; /* ADD, REPLACE: the new member's; MOVE: the new one */
    /* ADD, REPLACE: set if the new member itself sends the request; else 0.  That member takes over
     * the id of a learner that was added for its address and has never started. */
    raft_incarnation incarnation;
    bool stay_learner;
    bool witness; /* ADD, REPLACE: the new member is one */
    bool force;   /* even if a learner is unresponsive or lagging */
};

enum { CHANGE_WHY_MAX = 400 };

/* A member's disk space (docs/internals/STORAGE.md, "Space"). */
struct space_report {
    uint64_t charge_limit; /* its file has blocks for the charges up to this total */
    uint64_t free_bytes;   /* the most that it could promise beyond its last flush */
    uint64_t entry_bytes;  /* the largest entry that its log could take; 0: it is stalled */
    uint64_t wanted_bytes; /* from a leader: the charge of a write that waits */
};

/* From best to worst; a member has the worst that applies (docs/internals/HEALTH.md). */
enum health {
    HEALTH_OK,
    HEALTH_SLOW, /* its disk, network or clock is much worse than a majority's */
    HEALTH_DEFRAGMENTING,
    HEALTH_FULL,   /* no space for new data; deletes work */
    HEALTH_BEHIND, /* it is catching up, or does not keep up */
    /* These cannot lead: */
    HEALTH_STOPPING,
    HEALTH_DIVERGED,
    HEALTH_NO_SPACE, /* not even for committed entries */
    /* These cannot vote either: */
    HEALTH_HUNG,    /* its disk */
    HEALTH_DAMAGED, /* it is fetching a new state */
    HEALTH_DOWN,
    HEALTHS
};
const char *health_name(enum health health);

struct info_member { /* the leader's view of one member */
    raft_id id;
    raft_index match;
    uint64_t silence_ms; /* since its last message; UINT64_MAX: none in this term */
    bool voter;
    enum health health;
    bool is_needed;     /* the cluster may stop if this member alone fails */
    bool is_weak;       /* a voter that cannot be relied on, because of its health */
    uint16_t cut;       /* the voters that it does not reach, by position; without the weak ones */
    uint16_t supported; /* the highest cluster version, by its last message; 0: unknown */
};

struct leader_view {
    raft_term term;
    raft_index commit, last;
    uint8_t may_fail; /* any this many more voters */
    uint32_t n;
    struct info_member members[MEMBERS_MAX];
};

enum digest_status {
    DIGEST_TOO_OLD = 0, /* that entry was applied too long ago */
    DIGEST_KNOWN = 1,
    DIGEST_DIVERGED = 2, /* the sender already knows that its state differs from the majority's */
};

/* A snapshot of the state, as a stream of rows (row_stream.h). */
struct snapshot_info {
    raft_index index; /* the applied index that it holds */
    raft_term term;
    uint64_t revision, keys, digest;
    uint64_t size;     /* bytes of the stream */
    uint64_t checksum; /* XXH3 of the whole stream, seed 0 */
    uint64_t space;    /* that its rows take in the sender's store; a receiver needs as much */
};

enum degradation { DEGRADED_DISK, DEGRADED_NETWORK, DEGRADED_CLOCK, DEGRADATIONS };
const char *degradation_name(enum degradation degradation);

enum { PAUSE_STEP_MS = 100 }; /* the unit of a report's pause */

/* A member's recent measurements. */
struct measurements {
    uint32_t log_write_us; /* 0: not known */
    uint8_t degraded;      /* bits by enum degradation */
    uint8_t n;             /* peers that answer it */
    uint16_t blocked;      /* a bit for each of them: it gets only small messages */
    raft_id peer[MEMBERS_MAX];
    uint32_t round_trip_us[MEMBERS_MAX];
};
uint32_t measured_round_trip_us(const struct measurements *measured,
                                raft_id peer); /* 0: no answer */
bool measured_is_blocked(const struct measurements *measured, raft_id peer);

/* What a member says about itself. */
struct member_report {
    enum health health;
    struct space_report space;
    uint32_t write_ms; /* what its latest log write took, or has taken so far */
    uint32_t pause_ms; /* for which it may fall silent; up to 255 steps */
    struct measurements measured;
    uint8_t priority;        /* --leader-priority */
    raft_term pinned_term;   /* an operator has chosen the receiver to lead this term */
    bool has_lasting_leader; /* the sender has had a leader for longer than an election takes */
    bool witness; /* the sender is one, with this mark and this checksum of its roster: */
    struct raft_position mark;
    uint64_t roster_checksum;
};

enum { FORWARD_TRACE_SIZE = 24 }; /* a trace id and a span id */

struct frame {
    enum frame_type type;
    union {
        uint64_t request; /* except FRAME_RAFT: echoed in the reply */
        uint64_t proof;   /* FRAME_ACKNOWLEDGED */
    };
    union {
        struct { /* append: records[i] is for entry prev + 1 + i, already checked */
            struct raft_msg msg;
            struct record *records;     /* decoded, in the caller's array */
            struct slice *record_bytes; /* the same, undecoded, to be stored as they are */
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
            raft_index applied;        /* the sender's; it cannot use an older snapshot */
            uint64_t damaged_checksum; /* of a snapshot that arrived damaged; 0: none */
            uint64_t max_size;         /* of a snapshot that the sender can store; 0: any */
        } snapshot_open;
        struct {
            uint64_t file;    /* the sender's number for it; 0: retry later, see wait_ms */
            uint32_t wait_ms; /* file 0: retry after this delay */
            struct snapshot_info info;
            struct slice terms;         /* the sender's term history, as text; may be empty */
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
            bool undecided; /* no digest for `index` has a majority */
        } digest;
        struct {
            enum digest_status status;
            uint64_t digest; /* 0 unless known */
        } digest_reply;
        struct {
            raft_term term;
            raft_index index;
        } acknowledged;
        struct member_report report;
        struct {
            uint64_t wall_ms;
            struct slice roster; /* for a witness (statemachine_roster), or empty */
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
 * are not a valid frame (length, type, checksum, a record's checksum, decreasing terms).
 * ERR_FOREIGN: it has taken off an intact frame whose type belongs to a later frame version. */
MUST_CHECK enum err frame_decode(struct slice *rest, struct frame_scratch *scratch,
                                 struct frame *out);

/* ---- identity */

/* The 64 bits of an incarnation that the Raft core uses. */
raft_incarnation raft_incarnation_of(const unsigned char incarnation[INCARNATION_SIZE]);

/* The Raft id that a static bootstrap gives to a raft address: a hash, never 0. */
raft_id id_of_address(const char *raft_addr);

/* The cluster id of a first configuration: a hash of its ids, in any order; never 0. */
uint64_t cluster_id_of(const raft_id *ids, uint32_t n);

/* Where a cluster comes from.  `holdfast recover` and `restore` found a cluster with the origin of
 * the old one, and a later time. */
struct lineage {
    uint64_t origin;     /* the id of the first cluster, which began empty */
    uint64_t founded_ms; /* wall clock; 0: this is that first cluster */
};
enum { LINEAGE_TEXT_MAX = 40 };

/* The lineage of a cluster that is founded now, on data that was last written at `written_ms`. */
struct lineage lineage_next(struct lineage old, uint64_t written_ms, uint64_t now_ms);
bool lineage_supersedes(struct lineage newer, struct lineage older);
/* As in files, refusals and JSON: "57d3a6d5f0c0a1b2/1798430400000". */
void lineage_text(struct lineage lineage, char out[LINEAGE_TEXT_MAX]);
bool lineage_parse(const char *text, struct lineage *out);

/* A valid node name is 1..NODE_NAME_MAX bytes of UTF-8 without control characters. */
bool node_name_valid(struct slice name);

/* A valid address is host:port, the host a name, an IPv4 address or an IPv6 address in brackets,
 * the port 0..65535; at most ADDRESS_MAX bytes. */
bool address_valid(struct slice address);

/* Checksum of bytes as used everywhere (XXH3, 64 bits), seeded. */
uint64_t checksum(uint64_t seed, struct slice bytes);

/* What a row of the state adds to its digest; also the checksum that is stored with the row. */
uint64_t row_checksum(unsigned table, struct slice key, struct slice content);
/* The digest of a state whose rows in the replicated tables add up to `sum`, modulo 2^64. */
uint64_t state_digest(uint64_t sum, uint64_t revision, uint64_t compacted, uint64_t keys);

/* The same checksum with seed 0 over bytes that come in pieces. */
struct checksum_stream;
struct checksum_stream *checksum_stream_new(void);
void checksum_stream_add(struct checksum_stream *stream, struct slice bytes);
uint64_t checksum_stream_end(struct checksum_stream *stream /* takes */);

#endif
