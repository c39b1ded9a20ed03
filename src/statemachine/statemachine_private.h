/* statemachine_private.h - what the files of src/statemachine share.
 *
 * A key is looked for in four layers, the newest first: the stage (what the batch that is being
 * applied has changed so far; only `apply` sees it), the open table, the sealed table, the state
 * store. */
#ifndef STATEMACHINE_STATEMACHINE_PRIVATE_H
#define STATEMACHINE_STATEMACHINE_PRIVATE_H

#include "kv/history.h"
#include "kv/pending.h"
#include "kv/row.h"

#include <holdfast/panic.h>
#include <holdfast/statemachine.h>

struct member {
    raft_id id;
    struct blob *announcement;
    struct member_info info; /* slices of the announcement */
};

struct range;

/* The command that is being applied, perhaps in several parts. */
struct batch {
    struct pending *target; /* the stage or the open table; NULL until the comparisons are done */
    uint64_t revision;      /* of what this batch changes */
    bool paused;            /* the next call resumes it */
    uint32_t next;          /* comparison or operation */
    uint32_t first, end;    /* the operations that are applied: those of `then`, or, */
    bool otherwise;         /* if a comparison does not hold, those of `else` */
    size_t passed_size;     /* not 0: within a prefix, after sm->passed */
    bool changed;
    uint64_t as;            /* the token that asks for it; 0: none */
    uint64_t keys_created, keys_deleted;
    uint64_t sum; /* what is added to the state's, modulo 2^64 */
    uint64_t prefixes, prefix_keys; /* operations and comparisons on prefixes, and keys that they
                                     * deleted or compared */
    size_t value_bytes;             /* returned by gets and lists */
    uint64_t listed;                /* keys, by the list that is being made */
    uint64_t failed_revision;
    uint64_t work;                  /* left for this part */
};

struct statemachine {
    struct state_store *store;

    /* replicated: equal on all nodes at the same applied index */
    raft_index applied;
    raft_term applied_term;
    uint64_t revision; /* >= 1 */
    uint64_t compacted; /* by the latest COMMAND_COMPACT; 0: none */
    uint64_t keys;
    uint64_t sum; /* of digest_item over all items */
    uint32_t n_members;
    struct member members[MEMBERS_MAX]; /* by id */
    struct identities *identities;
    struct leases *leases;
    struct saved_results *saved_results;
    bool configured;
    raft_index configuration_index;
    struct configuration configuration;
    bool first_known;
    struct configuration first;
    uint32_t n_removed;
    raft_id removed[REMOVED_MAX]; /* the latest last */

    /* local to this node: no result may depend on it */
    struct pending stage, open, sealed;
    bool sealed_out;           /* the sealed table's batch is in flight */
    raft_index sealed_applied; /* that it carries */
    raft_index durable;
    bool bootstrapped; /* the initial configuration has not been sealed yet */
    struct state_job job;
    enum state_divergence divergence;
    raft_index divergence_index; /* at which it arose */
    bool divergence_unsaved;
    bool failed;        /* the store failed, perhaps mid-entry: no more batches are sealed */
    bool reading;       /* between read_begin and read_end */
    bool urgent;        /* the open table is to be flushed immediately */
    bool applying;      /* within a call of apply: the stage is seen */
    struct kv_count *followed; /* or NULL */
    struct past *past;  /* is read, or NULL */
    struct pending *past_rows; /* its table */
    struct past *pasts;
    uint64_t pasts_taken, pasts_sealed; /* numbers, until now and until the last batch */
    bool store_reading; /* the store's read is open: for a reader, or within apply */

    /* buffers for one command and its result */
    struct batch batch;
    struct idempotency idempotency; /* borrowed from the entry */
    uint64_t idempotency_owner;
    struct change_list changes; /* complete once the entry is applied */
    struct history history;
    unsigned char passed[STATE_KEY_MAX];
    struct kv_op ops[BATCH_OPS_MAX];
    struct kv_result results[BATCH_OPS_MAX];
    struct blob *result_blobs[BATCH_OPS_MAX]; /* values that results point at */
    uint32_t n_result_blobs;
};

/* ---- historical_read.c */

/* Narrows the range to what the table covers.  True: it ends earlier than it should, with the key
 * *last. */
bool past_limit(struct past *past, struct range *range, struct slice *last);
void past_forget(struct statemachine *sm); /* before each batch: frees unused tables */
void past_fini(struct statemachine *sm);

/* The layers in memory, the newest first.  The first is the stage, or a historical read's
 * overlay. */
enum { LAYERS = 3 };
static inline int first_layer(const struct statemachine *sm)
{
    return sm->applying || sm->past != NULL ? 0 : 1;
}
static inline struct pending *layer(struct statemachine *sm, int i)
{
    if (i == 0)
        return sm->past != NULL ? sm->past_rows : &sm->stage;
    return i == 1 ? &sm->open : &sm->sealed;
}

/* ---- layered_get.c: a key through all layers */

/* Opens the store's read unless it is open; closes it unless a reader has it. */
MUST_CHECK enum err view_open_store(struct statemachine *sm);
void view_close_store(struct statemachine *sm);

/* OK, ERR_KEY_NOT_FOUND, or ERR_CORRUPT / ERR_IO. */
MUST_CHECK enum err view_get(struct statemachine *sm, struct slice key, struct row *out);
/* The same; *here: the key's node in `target`, which no layer above it has, or NULL. */
MUST_CHECK enum err view_lookup(struct statemachine *sm, const struct pending_node *probe,
                                const struct pending *target, struct pending_node **here,
                                struct row *out);

/* ---- merged_walk.c: many keys through all layers, in order, tombstones left out */

enum { WORK_BYTES = 4096 }; /* a row of this many bytes is as much work as a key */

/* Counts the work of looking at one key; `row` is NULL if it is absent. */
static inline void spend_on(struct batch *batch, const struct row *row)
{
    uint64_t work = row != NULL ? 1 + row->value.size / WORK_BYTES : 1;
    batch->work -= work < batch->work ? work : batch->work;
}

struct range {
    struct slice lower; /* included; size 0: none */
    struct slice upper; /* excluded; size 0: none */
    struct slice after; /* start after this key, in walk direction; size 0: no cursor */
    bool backward;
    bool only_keys;     /* no rows are read */
    uint64_t work;      /* pause after this many keys, deleted ones included; see WORK_BYTES */
};

struct walk {
    struct statemachine *sm;
    struct range range;
    struct pending_node *at[LAYERS];     /* NULL: this layer has no more */
    struct state_cursor *cursor;
    bool store_has;                      /* store_key and store_row are the store's next */
    struct slice store_key, store_row;
    uint64_t store_bytes;                /* read so far, also hidden rows and one past the end */
    bool ended;
    bool paused;                         /* out of budget; another walk can resume after `passed` */
    struct slice key;                    /* the current one, unless ended */
    struct row row;
    size_t passed_size;
    unsigned char passed[STATE_KEY_MAX];
};

/* The keys of TABLE_KV in the range.  Its slices are borrowed until walk_close, which is due even
 * when this fails.  Keys that the walk has not yet come to must not change meanwhile. */
MUST_CHECK enum err walk_open(struct walk *walk, struct statemachine *sm,
                              const struct range *range);
MUST_CHECK enum err walk_next(struct walk *walk);
void walk_close(struct walk *walk);
/* Closes a walk of the command that is being applied, which resumes after sm->passed if the walk
 * has paused. */
void walk_close_part(struct walk *walk);

/* What the query asks for; all its work in one call.  `buf` (KEY_SIZE_MAX bytes) is borrowed like
 * the query. */
struct range range_of(const struct list_query *query, unsigned char *buf);

/* ---- count.c */

/* A key was created (+1) or deleted (-1). */
void count_correct(struct kv_count *count, struct slice key, int by);
/* The stage is about to be visible. */
void count_correct_staged(struct statemachine *sm);

/* ---- txn.c: what transactions have besides the operations of batches */

/* Evaluates the comparisons from batch.next on, until one does not hold (*hold), or batch.work is
 * used up (batch.paused).  ERR_TOO_LARGE, or a store error. */
MUST_CHECK enum err txn_compare(struct statemachine *sm, const struct command *command, bool *hold);
/* Continues a list into sm->result_blobs; call again while batch.passed_size is not 0. */
MUST_CHECK enum err txn_list(struct statemachine *sm, const struct kv_op *op,
                             struct kv_result *result);
/* The same for KV_RANGE, and for KV_GUARD and KV_SKIP, which may move batch.next. */
MUST_CHECK enum err txn_range(struct statemachine *sm, const struct kv_op *op,
                              struct kv_result *result);
MUST_CHECK enum err txn_guard(struct statemachine *sm, const struct kv_op *op,
                              struct kv_result *result);
/* What is left of the range of a program's operation.  ERR_TOO_LARGE: it has too many of them. */
MUST_CHECK enum err txn_range_of(struct statemachine *sm, const struct kv_op *op,
                                 struct range *out);
/* The sum of a value (NULL: the key is absent) and `by` as text.  ERR_NO_INTEGER,
 * ERR_OUT_OF_RANGE. */
enum { INTEGER_TEXT_MAX = 20 };
enum err txn_add(const struct slice *value, int64_t by, char out[INTEGER_TEXT_MAX + 1]);

/* ---- apply.c */

void apply_fini(struct statemachine *sm);

/* ---- members.c */

MUST_CHECK enum err members_load(struct statemachine *sm);
void members_fini(struct statemachine *sm);
/* ERR_TOO_LARGE: MEMBERS_MAX others are known already. */
enum err members_announce(struct statemachine *sm, const struct member_info *member,
                          struct slice command);
uint64_t members_sum(const struct statemachine *sm); /* of digest_item over their rows */

void members_forget(struct statemachine *sm, raft_id id);

/* ---- auth_store.c */

MUST_CHECK enum err identities_load(struct statemachine *sm);
void identities_fini(struct statemachine *sm);
uint64_t identities_sum(const struct statemachine *sm); /* of digest_item over their rows */
/* A command about roles or tokens, or COMMAND_TIME. */
void identities_apply(struct statemachine *sm, const struct record *entry,
                      const struct command *command, struct command_result *result);
/* May the identity do what the command asks for?  ERR_UNAUTHENTICATED: it is gone.  ERR_FORBIDDEN:
 * not this operation. */
enum err identities_authorize(const struct statemachine *sm, const struct record *entry,
                              const struct command *command, uint32_t *failed_op);
/* Moves the clock, once the entry has been applied. */
void identities_applied(struct statemachine *sm, const struct record *entry);
void identities_save_clock(struct statemachine *sm); /* with the next batch */

/* ---- leases.c */

void leases_init(struct statemachine *sm);
void leases_fini(struct statemachine *sm);
/* A row of TABLE_AUTH whose key begins with LEASE_ROW.  False: it is invalid. */
enum { LEASE_ROW = 'l' };
bool leases_load(struct statemachine *sm, struct slice key, struct slice value);
uint64_t leases_sum(const struct statemachine *sm); /* of digest_item over their rows */

/* May the operation bind its key to its lease?  ERR_NO_LEASE, ERR_TOO_LARGE. */
enum err leases_check(struct statemachine *sm, const struct kv_op *op, bool is_bound /* already */);
/* A batch binds keys and frees them; that counts once all of it has succeeded. */
void leases_begin(struct statemachine *sm);
void leases_move(struct statemachine *sm, struct slice key, uint64_t from, uint64_t to,
                 uint64_t ttl_ms);
void leases_commit(struct statemachine *sm);

void leases_grant(struct statemachine *sm, const struct command *command,
                  struct command_result *result);
/* Expands a COMMAND_END_LEASE into deletes of its keys; leases_drop follows.  ERR_NO_LEASE. */
enum err leases_end(struct statemachine *sm, struct command *command, uint64_t *id);
void leases_drop(struct statemachine *sm, uint64_t id); /* fine if it is gone */

/* ---- idempotency.c */

void idempotency_init(struct statemachine *sm);
void idempotency_fini(struct statemachine *sm);
/* A row of TABLE_AUTH whose key begins with IDEMPOTENCY_ROW.  False: it is invalid. */
bool idempotency_load(struct statemachine *sm, struct slice key, struct slice value);
uint64_t idempotency_sum(const struct statemachine *sm); /* of digest_item over their rows */
/* Before each part of a command with an idempotency key.  True: skip it; `result` is set. */
bool idempotency_find(struct statemachine *sm, const struct record *entry,
                      const struct command *command, struct command_result *result);
/* After each entry: stores its result, and drops results that are acknowledged or too old. */
void idempotency_applied(struct statemachine *sm, const struct record *entry,
                         const struct command_result *result);

/* ---- configuration.c */

MUST_CHECK enum err configuration_load(struct statemachine *sm);
/* ERR_BAD_REQUEST: the payload is invalid. */
enum err configuration_apply(struct statemachine *sm, raft_index index, struct slice payload);
/* Updates a member's address.  ERR_BAD_REQUEST: not a member. */
enum err configuration_move(struct statemachine *sm, raft_id id, struct slice raft_addr);

/* ---- history.c */

/* ERR_IO and the like; an inconsistent history is discarded. */
MUST_CHECK enum err history_load(struct statemachine *sm);
/* Applies a COMMAND_COMPACT.  ERR_COMPACTED: not above the last one; ERR_OUT_OF_RANGE: a future
 * one. */
enum err history_compact(struct statemachine *sm, uint64_t revision);
MUST_CHECK enum err history_load_compacted(struct statemachine *sm);
/* Before each batch: forgets what is too old, and puts the row that says what is left. */
void history_prepare(struct statemachine *sm);

/* ---- digest.c */

/* The contribution of the revision and key count to the digest. */
uint64_t digest_counts(uint64_t revision, uint64_t keys);
/* By looking at every item; counts the keys. */
MUST_CHECK enum err digest_walk(struct statemachine *sm, uint64_t *sum, uint64_t *keys);

#endif
