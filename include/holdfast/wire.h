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

/* The class of cost that a log entry is allowed when it is applied.  A write is first proposed as
 * NOT_EXPENSIVE.  If it needs more, it changes nothing, and the leader proposes it again in one of
 * the expensive classes, which it paces (docs/internals/WORK.md). */
enum write_cost {
    EXPENSIVE_READS,   /* The entry may read as much as any transaction is allowed to. */
    EXPENSIVE_RESULTS, /* The entry reads few keys, but may return many bytes. */
    NOT_EXPENSIVE,
};

struct record {
    raft_index index; /* The index is not stored in the record, but the checksum covers it. */
    raft_term term;
    enum raft_kind kind;
    uint64_t time_ms; /* The leader's wall clock when it proposed the entry. */
    /* The payload is an encoded command for RAFT_DATA, an encoded configuration for RAFT_MEMBERS,
     * and empty for RAFT_NOOP. */
    struct slice payload;
    enum write_cost cost;
};

/* Writes only the header that precedes the payload.  The header ends with a checksum of the index,
 * the rest of the header and the payload. */
void record_encode_header(const struct record *record, unsigned char out[RECORD_HEADER_SIZE]);

/* Returns the header and the payload in a new blob, which the caller owns. */
struct blob *record_encode(const struct record *record);

/* Returns ERR_CORRUPT if the checksum or the size is wrong.  A record can be intact and still come
 * from a newer release, so callers also ask record_unknown_part. */
MUST_CHECK enum err record_decode(raft_index index, struct slice bytes, struct record *out);
/* Decodes a record without verifying its checksum.  Use it only for bytes that record_decode has
 * accepted, or that this process has encoded. */
struct record record_parse(raft_index index, struct slice bytes);

/* Returns NULL if this program can apply the entry.  Otherwise returns a phrase for an error
 * message, such as "an unknown command".  A node must never store such an entry in its log.  The
 * function uses static buffers, so only one thread may call it. */
const char *record_unknown_part(const struct record *record);
/* Returns true if this program knows the record's kind and cost.  Does not decode the payload. */
bool record_type_is_known(const struct record *record);

/* ---- configurations: the payload of a RAFT_MEMBERS entry */

struct configuration {
    struct raft_members members;
    /* Element i of `raft_addr`, `stays` and `replaces` belongs to members.at[i]. */
    char raft_addr[MEMBERS_MAX][ADDRESS_MAX + 1];
    /* `stays` and `replaces` say what is to become of each learner.  They are in the log, so that a
     * new leader can complete a change that its predecessor began. */
    bool stays[MEMBERS_MAX]; /* True if the learner must not be promoted to voter automatically. */
    /* The id of the member to remove when the learner is promoted, or 0 for none. */
    raft_id replaces[MEMBERS_MAX];
};

/* Returns false if there are no voters or too many, or if the configuration has a duplicate id, an
 * invalid address or flags that contradict each other. */
bool configuration_valid(const struct configuration *configuration);

/* The configuration must be valid.  The caller owns the returned blob. */
struct blob *configuration_encode(const struct configuration *configuration);
enum { CONFIGURATION_SIZE_MAX = 16 * 1024 };
/* Returns ERR_CORRUPT if the bytes are malformed, if configuration_valid fails, or if a voter has
 * no incarnation (the id of its data directory).  Returns ERR_FOREIGN if the configuration's
 * cluster version is newer than this program. */
MUST_CHECK enum err configuration_decode(struct slice bytes, struct configuration *out);

/* A witness (a voter that stores no log) cannot learn the members from log entries.  So the leader
 * sends it a roster: the current configuration, and each member's name and addresses.  The slices
 * hold bytes that are still encoded. */
struct roster {
    raft_index index; /* The log index of the entry that holds the configuration. */
    struct slice configuration;
    uint32_t n;
    /* Each of the first `n` elements is one member's encoded COMMAND_ANNOUNCE. */
    struct slice announcements[MEMBERS_MAX];
};
struct blob *roster_encode(const struct roster *roster);
/* Returns false if the bytes are malformed.  The slices in `out` point into `bytes`. */
MUST_CHECK bool roster_decode(struct slice bytes, struct roster *out);

/* Returns the position of the member in members.at, or -1 if `id` is not a member. */
int configuration_slot(const struct configuration *configuration, raft_id id);

/* ---- commands: the payload of a RAFT_DATA entry
 *
 * A command is an optional header, with the requester's identity and an idempotency key, and a body
 * that begins with its type. */

enum command_type {
    COMMAND_PROGRAM = 1, /* Runs a list of operations on keys as one atomic transaction. */
    /* Publishes a member's name and addresses.  This command never has a header. */
    COMMAND_ANNOUNCE = 2,
    COMMAND_SET_ROLE = 3,
    COMMAND_DELETE_ROLE = 4,
    COMMAND_SET_TOKEN = 5,
    COMMAND_DELETE_TOKEN = 6,
    /* Only advances the state's wall clock to the entry's time stamp, so that tokens expire in an
     * idle cluster.  This command never has a header. */
    COMMAND_TIME = 7,
    COMMAND_HEADER = 8,  /* This is not a command, but the first byte of the optional header. */
    COMMAND_COMPACT = 9, /* Drops the history before a revision. */
    COMMAND_SET_LEASE = 10,
    COMMAND_END_LEASE = 11, /* Expires or revokes a lease, and deletes its keys. */
    /* A keepalive for a lease.  The leader answers it from memory, so it never enters the log, and
     * cannot have an idempotency key. */
    COMMAND_KEEP_LEASE = 12,
    COMMAND_EDIT_AUTH = 13, /* Makes one change to users or roles (struct auth_edit). */
    /* Records that a lease gets keepalives in this term.  The leader logs this before it answers
     * the first keepalive, so that a later leader does not count the time as silence. */
    COMMAND_RENEW_LEASE = 14,
    COMMAND_UNUSED = 15,          /* No command has this number. */
    COMMAND_BACKUP_VERIFIED = 16, /* Records the time at which a client has verified a backup. */
    /* Raises the revision after `holdfast recover`, above any revision that clients of the lost
     * cluster can have seen. */
    COMMAND_JUMP = 17,
    COMMAND_IMPORT = 18, /* Applies one step of an import from etcd (struct import_step). */
    /* Sets the two limits on space: the quota, and the charge limit, which says how far writes may
     * grow the members' files. */
    COMMAND_LIMITS = 19,
    /* Advances the lease clock: the total time for which leaders have led.  A new leader uses that
     * clock to continue the leases' countdowns. */
    COMMAND_LEASE_TIME = 20,
    COMMAND_TYPES,
    /* Stands in for a command of the next release in the tests of upgrades.  Only the test builds
     * support this type, which they treat like COMMAND_PROGRAM. */
    COMMAND_NEXT = 63,
};

enum kv_op_type {
    KV_SET = 1, /* Sets the value of one key. */
    KV_ADD = 2, /* Adds to a key's value, a decimal 64-bit integer.  An absent key counts as 0. */
    KV_DELETE = 3,
    KV_GET = 4,
    /* Compares each key in its scope.  If a comparison fails, the next `skip` operations are
     * skipped. */
    KV_GUARD = 5,
    /* Always skips the next `skip` operations.  The result of any skipped operation also has this
     * type. */
    KV_SKIP = 6,
    /* Restores keys to their values at the revision `as_of`.  A revert must be the only operation
     * of its transaction. */
    KV_REVERT = 7,
    KV_IMPORT = 8, /* This is not an operation, but the type of the result of an import step. */
    /* Adds an item to a queue.  The new key is the prefix in `key`, followed by the new revision
     * and the index of this operation. */
    KV_APPEND = 9,
    /* Takes an item from a queue: deletes and returns the first key with the prefix in `key`.  If
     * `to` is set, the pop claims the item instead of deleting it. */
    KV_POP = 10,
    /* Restarts the time to live of a key, with `ttl_ms`.  Creates no new revision. */
    KV_TOUCH = 11,
};
/* The size of what KV_APPEND adds to the prefix, such as "00000000000000000064-00002". */
enum { APPEND_SUFFIX_SIZE = 26 };

/* What a revert does with a key that has changed since the target revision.  A key is skipped if it
 * had a lease at that revision, or has one now. */
enum revert_action { REVERT_PUT = 1, REVERT_DELETE, REVERT_SKIP };

enum kv_scope {
    SCOPE_KEY = 0,
    SCOPE_PREFIX = 1, /* All keys that begin with `key`.  The prefix may be empty. */
    SCOPE_RANGE = 2,  /* All keys from `key` up to `end`.  An empty `key` means no lower bound. */
};

/* A set, add, delete, touch or get of a single key may have a condition.  If the condition does not
 * hold, the whole transaction fails and changes nothing. */
enum kv_condition {
    CONDITION_NONE = 0,
    /* The key's revision must equal `revision`.  Revision 0 means that the key must not exist. */
    CONDITION_REVISION = 1,
    CONDITION_EXISTS = 2,
};

/* The property of a key that a KV_GUARD compares.  Numbers are compared as int64_t.  For an absent
 * key, the revisions, the version and the lease are 0, and every comparison of the value fails. */
enum kv_aspect {
    /* The operand `number` must be 0 or 1, and the relation must be RELATION_EQ. */
    ASPECT_EXISTS = 1,
    ASPECT_VALUE, /* The value is compared bytewise with the operand `value`. */
    ASPECT_REVISION,
    ASPECT_CREATE_REVISION,
    ASPECT_VERSION,
    ASPECT_LEASE,
    /* The value is read as a decimal integer, and an absent key counts as 0.  A value that is not
     * an integer makes the transaction fail. */
    ASPECT_NUMBER,
    ASPECT_COUNT, /* The number of keys in a prefix or range is compared. */
};
enum kv_relation {
    RELATION_EQ = 1,
    RELATION_NE,
    RELATION_LT,
    RELATION_LTE,
    RELATION_GT,
    RELATION_GTE
};

/* One operation of a transaction.  Fields that its type and scope do not use must be zero. */
struct kv_op {
    enum kv_op_type type;
    enum kv_scope scope;
    /* The key, the prefix or the start of the range, at most KEY_SIZE_MAX bytes.  Must not be empty
     * with SCOPE_KEY. */
    struct slice key;
    union {
        /* With SCOPE_RANGE, the first key after the range.  Empty means no upper bound. */
        struct slice end;
        /* If this prefix is not empty, a KV_POP leaves the item in the queue and claims it.  The
         * pop takes the first item that has no claim, and creates a key under this prefix as its
         * claim. */
        struct slice to;
    };
    /* The value to store, or the operand of a guard with ASPECT_VALUE.  At most VALUE_SIZE_MAX
     * bytes. */
    struct slice value;
    /* The meaning of `number` depends on the type:
     *
     *     KV_ADD    the increment, as an int64_t
     *     KV_GUARD  the operand of the comparison, except for ASPECT_VALUE
     *     KV_GET    the most keys to return from a prefix or range, from 1 to PAGE_KEYS_MAX;
     *               unused if `deferrable` is set */
    uint64_t number;
    enum kv_condition condition;
    /* The revision that CONDITION_REVISION expects.  A KV_REVERT with a nonzero revision fails with
     * ERR_CONDITION_FAILED if a key that it affects has changed since that revision, such as after
     * a preview. */
    uint64_t revision;

    /* The id of the lease to attach the key to, or 0 for none.  KV_ADD uses the lease only if it
     * creates the key.  A KV_POP that claims an item must have a lease, for the claim. */
    uint64_t lease;
    /* If `ttl_ms` is not 0, the operation creates `lease`, for this key alone.  If it is 0, `lease`
     * must already exist.  KV_TOUCH uses `ttl_ms` without `lease`. */
    uint64_t ttl_ms;
    /* If set, the key keeps its current value or its current lease.  `keep_value` requires
     * CONDITION_EXISTS. */
    bool keep_value, keep_lease;

    /* A KV_ADD whose sum is below `min` or above `max` fails with ERR_OUT_OF_RANGE.  Each bound
     * applies only if its flag is set. */
    bool has_min, has_max;
    int64_t min, max;

    /* If set, a KV_GET may return a position in the history instead of the items, and the requester
     * then reads the items at that position.  A get of a prefix or range always does so.  A read of
     * this kind has no size limit, and cannot have a condition. */
    bool deferrable;
    /* A KV_REVERT restores this revision, which must not be 0.  A `deferrable` KV_GET reads at this
     * earlier revision, or reads the current state if it is 0. */
    uint64_t as_of;

    bool dry_run; /* If set, a KV_REVERT only reports what it would change. */

    /* A KV_GUARD tests "`aspect` of the key `relation` operand", such as "version < 3". */
    enum kv_aspect aspect;
    enum kv_relation relation;
    /* If set, a guard on a prefix or range without keys holds.  Otherwise the guard is evaluated as
     * for one absent key. */
    bool holds_if_empty;
    uint16_t skip; /* How many of the following operations a failed KV_GUARD or a KV_SKIP skips. */
};

static inline bool kv_op_writes(const struct kv_op *op)
{
    return op->type == KV_SET || op->type == KV_ADD || op->type == KV_DELETE ||
           op->type == KV_APPEND || op->type == KV_POP || op->type == KV_TOUCH ||
           (op->type == KV_REVERT && !op->dry_run);
}

/* Returns true if one of the two prefixes of a KV_POP, `key` for the queue and `to` for the claims,
 * begins with the other.  Such a pop is invalid, because claims could be mistaken for items of the
 * queue. */
static inline bool kv_op_overlaps_claims(const struct kv_op *op)
{
    return slice_has_prefix(op->key, op->to) || slice_has_prefix(op->to, op->key);
}

struct member_info {
    raft_id id;
    struct slice name;      /* The name must pass node_name_valid. */
    struct slice raft_addr; /* Both addresses must pass address_valid. */
    struct slice http_addr;
};

/* Encodes up to PROGRAM_OPS_MAX operations.  Returns NULL if there are more, if an operation is
 * invalid, or if the command would exceed COMMAND_SIZE_MAX. */
struct blob *command_encode_program(const struct kv_op *ops, uint32_t n);
/* Encodes an if-then-else transaction.  `ops` holds `n_if` guards, then `n_then` operations to
 * apply if all guards hold, then `n_else` operations to apply otherwise.  The total is at most
 * BATCH_OPS_MAX.
 *
 * The function sets each guard's `skip`, and always inserts a KV_SKIP at index n_if + n_then.
 * Returns NULL like command_encode_program. */
struct blob *command_encode_txn(const struct kv_op *ops, uint32_t n_if, uint32_t n_then,
                                uint32_t n_else);
struct blob *command_encode_limits(uint64_t charge_limit, uint64_t quota);
struct blob *command_encode_compact(uint64_t revision);
struct blob *command_encode_backup_verified(void);
struct blob *command_encode_announce(const struct member_info *member);

struct blob *command_encode_role(const struct auth_role *role);
struct blob *command_encode_delete_role(struct slice name);
struct blob *command_encode_token(const struct auth_token *token);
/* `name_or_id` is the token's name, or its id as 16 hexadecimal digits. */
struct blob *command_encode_delete_token(struct slice name_or_id);
struct blob *command_encode_time(void);
struct blob *command_encode_edit(const struct auth_edit *edit);
/* Returns a copy of the command with the requester's token id in its header.  When the entry is
 * applied, each node checks the command against that token's permissions.  `generation` counts the
 * changes of the user's password: the command is refused if the password has changed since.
 *
 * Token 0 means that a node itself vouches for the command, so it is applied without a check of
 * permissions.  The copy may be larger than COMMAND_SIZE_MAX. */
struct blob *command_encode_as_user(uint64_t token, uint32_t generation, struct slice command);
/* Returns the command without its header.  If it has no valid header, returns the whole command. */
struct slice command_body(struct slice command);
/* Looks only at the first byte of the body, so the command may still be invalid. */
bool command_has_type(struct slice command, enum command_type type);
/* Returns true for a transaction on keys, and for the grant, end or keepalive of a lease. */
bool command_uses_keys(struct slice command);

struct lease_info {
    uint64_t id;     /* The id is never 0. */
    uint64_t ttl_ms; /* The time to live, from LEASE_TTL_MIN_MS to LEASE_TTL_MAX_MS. */
    /* The id of the token that created the lease, or 0.  The lease counts against that token's
     * share of the limit on leases.  The state machine sets this field when it applies the
     * grant. */
    uint64_t owner;
    /* True if the lease was created implicitly, for one key with a time to live.  Such a lease is
     * deleted with its key. */
    bool single;
    /* The log index of the entry that granted the lease or last restarted it with KV_TOUCH, or 0 if
     * unknown.  The index distinguishes two grants with the same id. */
    raft_index granted;
};
struct blob *command_encode_lease(const struct lease_info *lease);
/* Encodes a command that ends the lease and deletes its keys. */
struct blob *command_encode_end_lease(uint64_t id);
/* Encodes a command that ends the lease only if its `granted` index is still lease->granted.  So a
 * late expiry cannot end a lease that was granted again or restarted in the meantime. */
struct blob *command_encode_expiry(const struct lease_info *lease);
/* Encodes a command that ends the lease, but fails with ERR_CONDITION_FAILED if a key is attached
 * to it. */
struct blob *command_encode_end_unused_lease(uint64_t id);
/* Encodes a keepalive.  With `readonly`, it only asks for the remaining time and does not extend
 * the lease. */
struct blob *command_encode_keep_lease(uint64_t id, bool readonly);
struct blob *command_encode_renew_lease(uint64_t id);
/* `min_revision` is a lower bound for the new revision, from 0 to JUMP_REVISION_MAX. */
struct blob *command_encode_jump(uint64_t min_revision);
/* Encodes a command that advances the lease clock (the total time for which leaders have led) by
 * `elapsed_ms`, from 1 to LEASE_TTL_MAX_MS.  New leases that were granted up to the log index
 * `granted_up_to` begin their countdown on that clock with this command.  The index must not be
 * 0. */
struct blob *command_encode_lease_time(uint64_t elapsed_ms, raft_index granted_up_to);

/* Each of these decodes the body of one command: COMMAND_SET_ROLE, COMMAND_SET_TOKEN or
 * COMMAND_EDIT_AUTH.  They return false if the bytes are invalid.  The slices in `out` point into
 * `bytes`. */
bool role_decode(struct slice bytes, struct auth_role *out);
bool token_decode(struct slice bytes, struct auth_token *out);
bool edit_decode(struct slice bytes, struct auth_edit *out);

enum import_action {
    /* Starts a session, and blocks the clients' access to keys and any earlier session.  `revision`
     * is etcd's current revision, or 0 to only take over an import that is already under way. */
    IMPORT_BEGIN = 1,
    /* Deletes up to IMPORT_ITEMS_MAX keys.  The importer repeats this step to empty the store. */
    IMPORT_CLEAR,
    /* Stores changes in any order, each with its own revision up to `revision`.  Revisions before
     * `revision` cannot be read afterwards. */
    IMPORT_LOAD,
    /* Declares that the keys equal etcd's at `revision`, and applies the changes of the revisions
     * that follow, in order. */
    IMPORT_APPEND,
    /* Marks all leases to end with their last key.  IMPORT_SET_LEASES then restores the leases that
     * still exist in etcd. */
    IMPORT_RESET_LEASES,
    IMPORT_SET_LEASES,
    /* Ends the session and admits clients again.  Fails unless the keys equal etcd's at `revision`,
     * or the store is empty. */
    IMPORT_FINISH,
};

struct import_step {
    enum import_action action;
    uint64_t session; /* A random nonzero number that identifies one run of the importer. */
    uint64_t source;  /* The id of the etcd cluster.  Only IMPORT_BEGIN uses it. */
    uint64_t revision;
    /* At most IMPORT_ITEMS_MAX elements: changes from kv_page_add_change, which carry etcd's
     * revisions and versions, or leases from import_add_lease. */
    struct slice items;
};
struct blob *command_encode_import(const struct import_step *step);
bool import_step_decode(struct slice bytes, struct import_step *out);
/* Appends the id and the time to live of a lease to the items of an IMPORT_SET_LEASES. */
void import_add_lease(struct kv_page *leases, const struct lease_info *lease);
/* Removes the first lease from `leases`.  Returns false if no valid lease is left. */
bool import_next_lease(struct slice *leases, struct lease_info *out);
/* Returns a hash of one key with its metadata and its value.  The importer compares the sum of
 * these hashes (modulo 2^64) over etcd's keys with the sum over the imported keys.
 * `value_checksum` stands for the value, so item->value is ignored. */
uint64_t import_digest(const struct kv_item *item, uint64_t value_checksum);

struct idempotency {
    /* The client's key for this write.  If it is empty, the command only delivers `done`. */
    struct slice key;
    /* Idempotency keys of earlier writes, separated by spaces.  The client has received their
     * results, so the cluster may drop them. */
    struct slice done;
    /* A hash of the request.  It detects a client that uses one idempotency key for two different
     * requests. */
    uint64_t fingerprint;
    uint32_t window_ms; /* How long the cluster keeps the result for retries. */
};
static inline bool idempotency_is_given(const struct idempotency *idempotency)
{
    return idempotency->key.size > 0 || idempotency->done.size > 0;
}
bool idempotency_key_valid(struct slice key);
bool idempotency_done_valid(struct slice done);
/* Removes the first key from the space-separated list `done`.  Returns false if the list is
 * empty. */
bool idempotency_next_done(struct slice *done, struct slice *key);
/* Returns a copy of the command with `idempotency` in its header, or NULL if `idempotency` is
 * invalid.  The copy may be larger than COMMAND_SIZE_MAX. */
struct blob *command_encode_idempotent(const struct idempotency *idempotency, struct slice command);
/* Returns true if the command's header has an idempotency key. */
bool command_is_idempotent(struct slice command);

/* The state stores each result in a row whose key is the byte IDEMPOTENCY_ROW, the owner's token id
 * (8 bytes) and the idempotency key.  The row whose key is only that first byte holds struct
 * idempotency_clock. */
enum {
    IDEMPOTENCY_ROW = 'i',
    IDEMPOTENCY_ROW_KEY_MAX = 9 + IDEMPOTENCY_KEY_MAX,
    IDEMPOTENCY_CLOCK_SIZE = 24
};
struct idempotency_row {
    uint64_t owner; /* The id of the token that sent the write, or 0 if there was none. */
    struct slice key;
    uint64_t fingerprint;
    uint64_t since_ms; /* When the result was stored, as a reading of struct idempotency_clock. */
    uint32_t window_ms;
    struct slice result; /* The encoded result of the write, for result_decode. */
};
/* The clock by which stored results expire.  It adds up the time between log entries of the same
 * term, so that a new leader with a different wall clock cannot expire results early. */
struct idempotency_clock {
    /* The clock read `elapsed_ms` at the log entry that has `term` and the time stamp
     * `stamp_ms`. */
    uint64_t elapsed_ms;
    raft_term term;
    uint64_t stamp_ms;
};
struct slice idempotency_row_key(uint64_t owner, struct slice key,
                                 unsigned char out[IDEMPOTENCY_ROW_KEY_MAX]);
/* Encodes only the value of the row.  idempotency_row_key makes its key. */
struct blob *idempotency_row_encode(const struct idempotency_row *row);
bool idempotency_row_decode(struct slice key, struct slice value, struct idempotency_row *out);
void idempotency_clock_encode(const struct idempotency_clock *clock,
                              unsigned char out[IDEMPOTENCY_CLOCK_SIZE]);
bool idempotency_clock_decode(struct slice value, struct idempotency_clock *out);

/* A decoded command.  Fields that its type does not use are zero. */
struct command {
    enum command_type type;
    uint16_t version; /* The lowest cluster version under which this command may be logged. */
    /* The id of the token whose permissions the command is checked against, or 0 for none. */
    uint64_t as;
    /* The number of changes of that token's password when a node accepted the command.  If the
     * password has changed again by the time the entry is applied, the command is refused. */
    uint32_t generation;
    /* True if a node itself, or the holder of its root token, issued the command.  Such a command
     * needs no permission. */
    bool vouched;
    /* A COMMAND_PROGRAM has `n` operations in `ops`, the array that was passed to
     * command_decode. */
    uint32_t n;
    struct kv_op *ops;
    struct member_info member; /* The member that a COMMAND_ANNOUNCE describes. */
    uint64_t revision;         /* The oldest revision that a COMMAND_COMPACT keeps readable. */
    uint64_t min_revision;     /* A COMMAND_JUMP raises the revision to at least this number. */
    /* A COMMAND_LEASE_TIME has these two fields, which command_encode_lease_time explains. */
    raft_index granted_up_to;
    uint64_t elapsed_ms;
    /* The two limits on space that a COMMAND_LIMITS sets, in bytes. */
    uint64_t charge_limit, quota;
    struct import_step import;
    /* A COMMAND_SET_LEASE fills all of `lease`, a COMMAND_END_LEASE fills `id` and `granted`, and
     * the other commands for one lease fill only `id`. */
    struct lease_info lease;
    bool readonly;  /* If set, a COMMAND_KEEP_LEASE only asks for the remaining time. */
    bool if_unused; /* If set, a COMMAND_END_LEASE fails while the lease has keys. */
    struct idempotency idempotency; /* All zero if the command's header has no idempotency key. */
    /* The role or token that the command is about.  For a delete, `subject` is its name or id.  For
     * a set or an edit, `subject` is the command's whole body, which role_decode, token_decode or
     * edit_decode is sure to accept. */
    struct slice subject;
};

/* Decodes a command.  The operations of a COMMAND_PROGRAM go into `ops`, an array of
 * PROGRAM_OPS_MAX elements.  A caller that expects other types may pass NULL, which makes that type
 * invalid.
 *
 * Returns ERR_CORRUPT if the command is invalid, or needs a cluster version that this program does
 * not support. */
MUST_CHECK enum err command_decode(struct slice bytes, struct kv_op *ops, struct command *out);
/* Like command_decode, for the payload of a log entry.  Returns false if the command is invalid, or
 * is a keepalive, which never belongs in the log. */
bool command_decode_entry(struct slice bytes, struct kv_op *ops, struct command *out);
/* Returns true if the command can be served as a read, without the log.  That requires a
 * COMMAND_PROGRAM that writes in none of its branches, and has no idempotency data in its header.
 * Only the first bytes are examined, so the command may still be invalid. */
bool command_is_readonly(struct slice command);

/* The result of one operation.  Fields that the type does not use are zero.
 *
 * The results of a lease grant and of a keepalive have the type KV_SET, and are encoded like the
 * result of a set.  Their numbers therefore share the storage of a set's numbers. */
struct kv_result {
    enum kv_op_type type;
    bool holds;   /* True if the comparison of a KV_GUARD held. */
    bool created; /* True if a KV_SET or KV_ADD created its key, lease, role or token. */
    bool more;    /* True if a KV_GET reached its limit, and the range has further keys. */
    /* True if a KV_GET returns no items, and the requester must read them at the position
     * `view`. */
    bool deferred;
    /* True if a step of an import has left the keys equal to those of the etcd cluster. */
    bool exact;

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
    /* If `deferred` is set, this position in the history of changes fixes the state that the
     * requester must read. */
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
    /* OK, or the reason why the command changed nothing.  result_err_valid in command_result.c
     * lists the errors that can be encoded.  Two of them concern space: ERR_NO_SPACE means that the
     * data does not fit, and ERR_KEYS_FULL that the result cannot be stored for its idempotency
     * key. */
    enum err err;
    /* If the write did not fit into the disk space that the members have allocated, this is the
     * least that it needs.  The leader can then ask for more space and retry.  This field is not
     * encoded. */
    uint64_t needed_bytes;
    /* With ERR_OVERLOADED, the write was more expensive than its log entry allowed, and the leader
     * must propose it again with this cost.  This field is not encoded. */
    enum write_cost cost;
    uint64_t revision; /* The revision of the store after the command. */
    raft_index index;  /* The index and the term of the command's log entry. */
    raft_term term;
    /* True if a guard did not hold, so that the transaction took its `else` branch. */
    bool otherwise;
    /* True if the write was a retry: this whole result was stored by an earlier log entry with the
     * same idempotency key. */
    bool replayed;
    uint32_t failed_op; /* After an error, the index of the operation that failed. */
    /* With ERR_CONDITION_FAILED, the current revision of the key whose condition failed, or 0 if
     * the key is absent. */
    uint64_t failed_revision;
    /* The number of `results`.  A transaction that succeeds has one result for each operation, also
     * for skipped ones.  Setting a role, a token or a lease returns one KV_SET, and so does a
     * keepalive.  Deleting a role, a token or a lease returns one KV_DELETE.  A step of an import
     * returns one KV_IMPORT. */
    uint32_t n;
    struct kv_result *results;
};

struct blob *result_encode(const struct command_result *result);
/* Decodes the operations' results into `results`, an array of PROGRAM_OPS_MAX elements.  Returns
 * ERR_CORRUPT if the bytes are invalid. */
MUST_CHECK enum err result_decode(struct slice bytes, struct kv_result *results,
                                  struct command_result *out);

enum { INCARNATION_SIZE = 16, ENVELOPE_SIZE = 64 };
/* Each data directory has a secret key of this size.  The node signs messages with it that only
 * itself must be able to verify, to detect that it has lost writes or runs twice. */
enum { DIRECTORY_KEY_SIZE = 16 };

struct envelope {
    uint64_t cluster; /* The id of the sender's cluster. */
    raft_id from, to;
    /* The random id of the sender's data directory.  It changes if the sender loses its disk. */
    unsigned char incarnation[INCARNATION_SIZE];
    uint32_t n_frames;
    uint16_t cluster_version; /* The highest cluster version that the sender's program supports. */
    /* envelope_decode sets this if the sender knows a later frame version than this program.  The
     * receiver then skips frames of unknown types. */
    bool has_newer_frames;
    /* The sender's advertised address, or NULL.  The address is not part of the encoded envelope,
     * but travels in an HTTP header. */
    const char *raft_addr;
};

void envelope_encode(const struct envelope *envelope, unsigned char out[ENVELOPE_SIZE]);
/* Returns ERR_BAD_REQUEST if the bytes are not a valid envelope, or if the two programs have no
 * frame version in common.  `why` then points to a static sentence that says what is wrong. */
MUST_CHECK enum err envelope_decode(struct slice bytes, struct envelope *out, const char **why);

enum frame_type {
    FRAME_RAFT = 1,    /* Carries one Raft message, with its log records if it is an append. */
    FRAME_FORWARD = 2, /* A follower forwards a client's write to the leader. */
    FRAME_FORWARD_REPLY = 3,
    /* A follower asks the leader which index it must apply to serve a linearizable read. */
    FRAME_READ_INDEX = 4,
    FRAME_READ_INDEX_REPLY = 5,
    FRAME_INFO = 6, /* A follower asks the leader for the status of all members. */
    FRAME_INFO_REPLY = 7,
    /* The leader asks a member for the digest (checksum) of its state at a log index, to detect
     * diverged data. */
    FRAME_DIGEST = 8,
    FRAME_SNAPSHOT_OPEN = 9, /* A follower asks another member for a snapshot that it can fetch. */
    FRAME_SNAPSHOT_OPEN_REPLY = 10,
    FRAME_SNAPSHOT_READ = 11, /* The follower asks for one chunk of that snapshot. */
    FRAME_SNAPSHOT_CHUNK = 12,
    FRAME_CHANGE = 13, /* A follower forwards a change of the membership to the leader. */
    FRAME_CHANGE_REPLY = 14,
    FRAME_DIGEST_REPLY = 15,
    /* A member sends the leader a signed receipt for the entries that it has acknowledged.  The
     * leader later returns the receipt, so that the member can detect that its disk has lost those
     * entries. */
    FRAME_ACKNOWLEDGED = 16,
    /* Each member regularly reports its health and its free space to the others. */
    FRAME_REPORT = 17,
    /* Answers a FRAME_REPORT whose `request` is not 0, so that the reporter can measure the round
     * trip and compare the clocks. */
    FRAME_REPORT_REPLY = 18,
};
enum { FRAME_TYPE_LAST = FRAME_REPORT_REPLY };

/* Whether a write has taken effect.  A client needs this to decide whether a retry is safe. */
enum outcome {
    OUTCOME_APPLIED = 1,
    OUTCOME_NOT_APPLIED = 2, /* The write was not applied, and never will be. */
    OUTCOME_UNKNOWN = 3,
};

enum member_change_type {
    /* Adds a learner.  The leader promotes it to voter once it has caught up, unless `stay_learner`
     * is set. */
    MEMBER_ADD = 1,
    MEMBER_REMOVE,
    /* Adds the learner `new_id`, and removes the member `id` in the step that promotes the
     * learner. */
    MEMBER_REPLACE,
    MEMBER_PROMOTE, /* Makes a learner a voter. */
    MEMBER_MOVE,    /* Changes the raft address of a member. */
    /* Transfers leadership to the member `id`, or to the best successor if `id` is 0. */
    MEMBER_LEAD,
    MEMBER_FINALIZE, /* Raises the cluster version to the highest that all members support. */
};

struct member_change {
    enum member_change_type type;
    raft_id id;     /* The member to add, remove, replace, promote, move or make leader. */
    raft_id new_id; /* Only MEMBER_REPLACE uses this, for the id of the new member. */
    /* The address of the new member for MEMBER_ADD and MEMBER_REPLACE, or the member's new address
     * for MEMBER_MOVE. */
    char raft_addr[ADDRESS_MAX + 1];
    /* If a new member itself asks to be added, this is the random id of its data directory.
     * Otherwise it is 0.  A member that asks itself takes over the id of a learner that an operator
     * has added for the same address, if that learner has never started. */
    raft_incarnation incarnation;
    bool stay_learner;
    bool witness; /* True if the new member is a witness, a voter that stores no data. */
    bool force;   /* If set, a learner is promoted even though it lags or is unhealthy. */
};

/* The most bytes of the message that explains why a change was refused. */
enum { CHANGE_WHY_MAX = 400 };

/* What a member reports about its disk space.  Each write has a *charge*: an upper bound on the
 * bytes that it adds to a member's state file.  The leader admits only writes whose charges the
 * members can store (docs/internals/STORAGE.md, "Space"). */
struct space_report {
    /* The member has allocated disk blocks for all writes until the sum of their charges reaches
     * this total. */
    uint64_t charge_limit;
    /* How many bytes of charges the member could store at most, beyond what it has already flushed
     * to its state file. */
    uint64_t free_bytes;
    /* The size of the largest entry that the member's log could take, or 0 if it can take none. */
    uint64_t entry_bytes;
    /* If a write waits on the leader for disk space, the leader reports the write's size here, so
     * that the members allocate that much. */
    uint64_t wanted_bytes;
};

/* The health of a member, from best to worst.  If several values apply, the member has the worst of
 * them (docs/internals/HEALTH.md). */
enum health {
    HEALTH_OK,
    HEALTH_SLOW, /* The member's disk, network or clock is much worse than those of a majority. */
    HEALTH_DEFRAGMENTING,
    HEALTH_FULL,   /* The member has no space for new data, but can still apply deletes. */
    HEALTH_BEHIND, /* The member is catching up, or cannot keep up with the leader. */
    /* A member with any of the following values cannot lead. */
    HEALTH_STOPPING,
    HEALTH_DIVERGED,
    HEALTH_NO_SPACE, /* The member has no space even for entries that are already committed. */
    /* A member with any of the following values cannot vote either. */
    HEALTH_HUNG,    /* The member's disk has stopped responding. */
    HEALTH_DAMAGED, /* The member's state is damaged, and it is fetching a new one. */
    HEALTH_DOWN,
    HEALTHS
};
const char *health_name(enum health health);

/* What the leader knows about one member. */
struct info_member {
    raft_id id;
    raft_index match;
    /* The time since the member's last message, or UINT64_MAX if it has sent none in this term. */
    uint64_t silence_ms;
    bool voter;
    enum health health;
    bool is_needed; /* True if the cluster may stop when this member alone fails. */
    bool is_weak;   /* True for a voter whose health is too bad to count it towards a majority. */
    /* Bit i is set if this member cannot reach the voter members[i] of struct leader_view.  Voters
     * with `is_weak` are left out on both sides. */
    uint16_t cut;
    /* The highest cluster version that the member's program supports, or 0 if the leader has not
     * heard from the member. */
    uint16_t supported;
};

struct leader_view {
    raft_term term;
    raft_index commit, last;
    uint8_t may_fail; /* The cluster keeps serving if any `may_fail` more voters fail. */
    uint32_t n;
    struct info_member members[MEMBERS_MAX];
};

/* A member's answer when the leader asks for the digest (checksum) of its state at a log index. */
enum digest_status {
    DIGEST_TOO_OLD = 0, /* The member applied that entry too long ago to remember the digest. */
    DIGEST_KNOWN = 1,
    DIGEST_DIVERGED = 2, /* The member already knows that its state differs from the majority's. */
};

struct snapshot_info {
    raft_index index; /* The index and the term of the last log entry that the snapshot includes. */
    raft_term term;
    uint64_t revision, keys, digest;
    uint64_t size;     /* The size of the encoded snapshot in bytes. */
    uint64_t checksum; /* The XXH3 checksum of the whole encoded snapshot, with seed 0. */
    /* The bytes that the data takes in the sender's state file.  The receiver needs as much free
     * disk space. */
    uint64_t space;
};

/* The reasons for which a member can have the health HEALTH_SLOW. */
enum degradation { DEGRADED_DISK, DEGRADED_NETWORK, DEGRADED_CLOCK, DEGRADATIONS };
const char *degradation_name(enum degradation degradation);

/* A report encodes its `pause_ms` in one byte, as a multiple of this step. */
enum { PAUSE_STEP_MS = 100 };

/* What a member has recently measured about its disk and its links to the other members. */
struct measurements {
    /* How long a write to the member's log takes, or 0 if that is not known. */
    uint32_t log_write_us;
    uint8_t degraded; /* Bit d is set if the member is slow for the reason d of enum degradation. */
    /* The number of peers that answer the member, and so of the elements in `peer` and
     * `round_trip_us`. */
    uint8_t n;
    /* Bit i is set if the link to peer[i] is blocked: small messages get through, but large ones do
     * not. */
    uint16_t blocked;
    raft_id peer[MEMBERS_MAX];
    uint32_t round_trip_us[MEMBERS_MAX];
};
/* Returns 0 if `peer` does not answer the member that made the measurements. */
uint32_t measured_round_trip_us(const struct measurements *measured, raft_id peer);
bool measured_is_blocked(const struct measurements *measured, raft_id peer);

/* The status that a member regularly sends to the other members. */
struct member_report {
    enum health health;
    struct space_report space;
    uint32_t write_ms; /* How long the sender's latest log write took, or has taken so far. */
    /* For how long the sender may stall while it waits for pages from its disk.  The receiver adds
     * this time to its timeouts.  The maximum is 255 * PAUSE_STEP_MS. */
    uint32_t pause_ms;
    struct measurements measured;
    uint8_t priority; /* The value of the sender's flag --leader-priority. */
    /* If not 0, an operator has chosen the receiver as the leader for this term.  The receiver then
     * does not hand leadership to a member with a higher priority. */
    raft_term pinned_term;
    /* True if the sender has had a leader for longer than an election takes. */
    bool has_lasting_leader;
    /* True if the sender is a witness, a voter that stores no log.  Only a witness sets `mark` and
     * `roster_checksum`. */
    bool witness;
    /* The last log entry that the witness has acknowledged. */
    struct raft_position mark;
    /* The checksum of the witness's list of members.  If the leader's list differs, the leader
     * sends it in the reply. */
    uint64_t roster_checksum;
};

/* A traced write is forwarded with its W3C trace id (16 bytes) and the sender's span id (8
 * bytes). */
enum { FORWARD_TRACE_SIZE = 24 };

/* One decoded frame.  `type` selects the member of the second union. */
struct frame {
    enum frame_type type;
    union {
        /* A number that the sender chooses and the reply repeats.  FRAME_RAFT does not use it. */
        uint64_t request;
        /* In FRAME_ACKNOWLEDGED, the member's signature of the term and the index. */
        uint64_t proof;
    };
    union {
        struct {
            struct raft_msg msg;
            /* For an append, records[i] is the entry with the index msg.append.prev + 1 + i.
             * frame_decode has verified its checksum.  The array is part of the caller's struct
             * frame_scratch. */
            struct record *records;
            /* The same records in encoded form, which the follower writes to its log unchanged. */
            struct slice *record_bytes;
        } raft;
        struct {
            uint32_t timeout_ms;
            raft_term term; /* The term in which the sender believes that the receiver leads. */
            /* The encoded command, of 1 to COMMAND_SIZE_MAX bytes.  It may be invalid. */
            struct slice command;
            /* FORWARD_TRACE_SIZE bytes if the write is traced, otherwise empty. */
            struct slice trace;
        } forward;
        struct {
            /* If `err` is OK, `result` holds an encoded struct command_result.  An error that is
             * local to the leader, such as a disk failure, arrives as ERR_INTERNAL. */
            enum err err;
            enum outcome outcome;
            struct slice result;
        } forward_reply;
        struct {
            uint32_t timeout_ms;
            raft_term term; /* The term in which the sender believes that the receiver leads. */
            struct member_change change;
        } change;
        struct {
            enum err err;
            enum outcome outcome;
            /* After an error, a message for the operator, of at most CHANGE_WHY_MAX bytes. */
            struct slice why;
            /* After a success, the encoded configuration that resulted from the change. */
            struct slice configuration;
        } change_reply;
        struct {
            /* True if the leader may answer from its read lease, without a round of heartbeats. */
            bool lease;
        } read_index;
        struct {
            bool ok;
            raft_index index;
        } read_index_reply;
        struct leader_view info_reply;
        struct {
            /* The sender's applied index.  An older snapshot would be useless to it. */
            raft_index applied;
            /* The checksum of a snapshot that arrived damaged and must not be offered again, or
             * 0. */
            uint64_t damaged_checksum;
            /* The size of the largest snapshot that the sender can store, or 0 for no limit. */
            uint64_t max_size;
        } snapshot_open;
        struct {
            /* The number by which FRAME_SNAPSHOT_READ names this snapshot, or 0 if no snapshot is
             * available yet. */
            uint64_t file;
            uint32_t wait_ms; /* If `file` is 0, the follower should ask again after this delay. */
            struct snapshot_info info;
            /* The log indexes at which the sender's terms changed, as text.  The receiver uses them
             * to find where its own log diverges.  May be empty. */
            struct slice terms;
            /* The encoded configuration as of info.index, or empty if the sender does not know
             * it. */
            struct slice configuration;
        } snapshot_open_reply;
        struct {
            uint64_t file, offset;
            uint32_t size; /* The number of bytes to send, from 1 to SNAPSHOT_CHUNK_MAX. */
        } snapshot_read;
        struct {
            uint64_t file, offset, total;
            /* At most SNAPSHOT_CHUNK_MAX bytes from `offset` on.  If `bytes` is empty and `total`
             * is 0, the sender no longer has the snapshot. */
            struct slice bytes;
        } snapshot_chunk;
        struct {
            raft_term term;   /* The term in which the sender leads. */
            raft_index index; /* The log index for which the leader wants the digest.  Never 0. */
            /* The latest index at which a majority had the same digest, which is `agreed`.  Both
             * are 0 until the first agreement. */
            raft_index agreed_index;
            uint64_t agreed;
            /* True if the members' digests at `index` differ, and none of them has a majority. */
            bool undecided;
        } digest;
        struct {
            enum digest_status status;
            uint64_t digest; /* The digest is 0 unless `status` is DIGEST_KNOWN. */
        } digest_reply;
        struct {
            raft_term term;
            raft_index index;
        } acknowledged;
        struct member_report report;
        struct {
            uint64_t wall_ms;
            /* An encoded struct roster (the list of members) if the receiver is a witness whose
             * list is out of date.  Otherwise empty. */
            struct slice roster;
        } report_reply;
    };
};

/* The memory into which frame_decode puts the records of an append.  It is large, so callers
 * allocate it once and reuse it. */
struct frame_scratch {
    struct record records[RAFT_BATCH_MAX];
    struct slice record_bytes[RAFT_BATCH_MAX];
};

/* Returns the encoded frame in a new blob, which the caller owns.  For an append, the function
 * copies the encoded records from `raft.record_bytes`, and ignores `raft.records`. */
struct blob *frame_encode(const struct frame *frame);

/* An encoded append takes at most FRAME_OVERHEAD_MAX bytes, plus FRAME_RECORD_OVERHEAD and the
 * record's own size for each record. */
enum { FRAME_OVERHEAD_MAX = 128, FRAME_RECORD_OVERHEAD = 4 };

/* Decodes the first frame of `rest`, and removes it from `rest`.  Returns
 *
 *     ERR_NOT_FOUND  if `rest` is empty
 *     ERR_CORRUPT    if the frame or one of its records is invalid or fails its checksum
 *     ERR_FOREIGN    if the frame is intact, but its type belongs to a later frame version;
 *                    the frame is removed from `rest`, so the caller can go on with the next */
MUST_CHECK enum err frame_decode(struct slice *rest, struct frame_scratch *scratch,
                                 struct frame *out);

/* An incarnation is the random id of a data directory.  Returns the 64 bits of it that the Raft
 * core uses, which are never 0. */
raft_incarnation raft_incarnation_of(const unsigned char incarnation[INCARNATION_SIZE]);

/* Returns the Raft id of a founding member: a hash of its raft address, never 0.  So all nodes that
 * start with the same list of addresses agree on the ids. */
raft_id id_of_address(const char *raft_addr);

/* Returns the id of a new cluster: a hash of its founding members' ids, never 0.  The order of
 * `ids` does not matter. */
uint64_t cluster_id_of(const raft_id *ids, uint32_t n);

/* A lineage says which cluster's data a cluster descends from, and when it took over.  `holdfast
 * recover` and `holdfast restore` create a cluster with the same `origin` as the old one, and a
 * later `founded_ms`.  So a node can tell that a newer copy has replaced its cluster. */
struct lineage {
    uint64_t origin; /* The id of the original cluster, which began without data. */
    /* The wall-clock time of the recovery or restore, or 0 for the original cluster. */
    uint64_t founded_ms;
};
enum { LINEAGE_TEXT_MAX = 40 };

/* Returns the lineage of a cluster that is founded now, from data of the cluster `old` that was
 * last written at `written_ms`.  The result supersedes `old` even if the clock is behind. */
struct lineage lineage_next(struct lineage old, uint64_t written_ms, uint64_t now_ms);
bool lineage_supersedes(struct lineage newer, struct lineage older);
/* Formats a lineage as it appears in files and messages: "57d3a6d5f0c0a1b2/1798430400000". */
void lineage_text(struct lineage lineage, char out[LINEAGE_TEXT_MAX]);
bool lineage_parse(const char *text, struct lineage *out);

/* A valid node name has 1 to NODE_NAME_MAX bytes of UTF-8, without control characters. */
bool node_name_valid(struct slice name);

/* A valid address has the form host:port, and at most ADDRESS_MAX bytes.  The host is a name, an
 * IPv4 address, or an IPv6 address in brackets.  The port is from 0 to 65535. */
bool address_valid(struct slice address);

/* Returns the 64-bit XXH3 hash of `bytes`.  To cover several slices, pass the checksum of one as
 * the seed of the next. */
uint64_t checksum(uint64_t seed, struct slice bytes);

/* Returns the checksum that is stored with a row of the state.  The checksums of all replicated
 * rows add up to the `sum` of state_digest. */
uint64_t row_checksum(unsigned table, struct slice key, struct slice content);
/* Returns the digest by which members compare their data.  `sum` is the sum of row_checksum over
 * the replicated tables, modulo 2^64.  The other arguments are the store's revision, its compacted
 * revision and its number of keys. */
uint64_t state_digest(uint64_t sum, uint64_t revision, uint64_t compacted, uint64_t keys);

/* A checksum_stream computes checksum() with seed 0 over bytes that arrive in pieces. */
struct checksum_stream;
struct checksum_stream *checksum_stream_new(void);
void checksum_stream_add(struct checksum_stream *stream, struct slice bytes);
/* Returns the checksum, and frees the stream. */
uint64_t checksum_stream_end(struct checksum_stream *stream);

#endif
