/* command_result.h - the result of applying a command.  Results are encoded for the follower
 * that forwarded the command, and to be stored for retries with an idempotency key.
 *
 * Decoders accept hostile bytes and never read past the end.  The slices that they return point
 * into their input. */
#ifndef HOLDFAST_COMMAND_RESULT_H
#define HOLDFAST_COMMAND_RESULT_H

#include <holdfast/blob.h>
#include <holdfast/command_program.h>
#include <holdfast/err.h>
#include <holdfast/kv.h>
#include <holdfast/log_record.h>
#include <holdfast/raft.h>
#include <holdfast/slice.h>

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

/* Whether a write has taken effect.  A client needs this to decide whether a retry is safe. */
enum outcome {
    OUTCOME_APPLIED = 1,
    OUTCOME_NOT_APPLIED = 2, /* The write was not applied, and never will be. */
    OUTCOME_UNKNOWN = 3,
};

#endif
