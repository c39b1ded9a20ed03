/* statemachine.h - the replicated state: keys, history, leases, members, roles and tokens.
 *
 * Deterministic: the same entries in the same order give the same state and the same answers
 * on every node; no clock, no randomness.  Applied changes gather in the pending table and
 * reach the state store later, in one transaction with the applied index (docs/ARCHITECTURE.md).
 * A read looks in the open table, then the sealed one, then the store.  Loop thread only. */
#ifndef HOLDFAST_STATEMACHINE_H
#define HOLDFAST_STATEMACHINE_H

#include <holdfast/blob.h>
#include <holdfast/changes.h>
#include <holdfast/err.h>
#include <holdfast/storage.h>
#include <holdfast/wire.h>

struct statemachine;

/* Reads applied index, revision, digest and members from the store; a store that was written before
 * there were digests is walked.  ERR_CORRUPT, ERR_IO are passed on. */
MUST_CHECK enum err statemachine_new(struct state_store *store /* borrowed */,
                                     struct statemachine **out);
/* NULL is fine.  The store borrows a batch in flight: wait for its completion, or close the store
 * (which writes it), before calling this. */
void statemachine_free(struct statemachine *sm);

/* ---- applying */

/* Applies the entry after the last applied one (ASSERT), including RAFT_NOOP entries.  A batch's
 * operations run in order, and each sees the effects of the earlier ones.  The first failure rolls
 * back the batch.  `result` and its data live until the next apply or read.
 *
 * An invalid command changes nothing and has the result ERR_BAD_REQUEST on every node.  So does an
 * announcement from a non-member, once a configuration is known.  An announcement beyond
 * MEMBERS_MAX has the result ERR_TOO_LARGE.
 *
 * Returns ERR_CORRUPT or ERR_IO if the store failed: the node must stop, and no further batch is
 * sealed.
 *
 * It works in increments: changes about *work keys and leaves the unused budget in *work.  Call
 * again with the same entry until *done.  Until then, reads and flushes see the state before the
 * entry. */
MUST_CHECK enum err statemachine_apply_part(struct statemachine *sm, const struct record *entry,
                                            uint64_t *work, struct command_result *result,
                                            bool *done);

/* What the last applied entry has changed (changes.h); no parts if that is nothing.  Borrowed until
 * the next apply; parts may be kept by reference. */
const struct change_list *statemachine_changes(const struct statemachine *sm);

raft_index statemachine_applied(const struct statemachine *sm);
uint64_t statemachine_revision(const struct statemachine *sm); /* 1 when empty */
uint64_t statemachine_keys(const struct statemachine *sm);
uint64_t statemachine_idempotency_keys(const struct statemachine *sm); /* stored idempotency keys */

/* Equal on all nodes at the same applied index; see src/statemachine/digest.c. */
uint64_t statemachine_digest(const struct statemachine *sm);
/* Recomputes the digest from every item, in memory and in the store: differs if the store has lost
 * or changed something.  ERR_CORRUPT, ERR_IO. */
MUST_CHECK enum err statemachine_walk_digest(struct statemachine *sm, uint64_t *out);

/* How this state compares with the other nodes'.  Stored with the state, so copies include it. */
enum state_divergence {
    DIVERGENCE_NONE,
    DIVERGENCE_UNDECIDED, /* no digest has a majority */
    DIVERGENCE_CONFIRMED,   /* a majority agrees on a different digest */
};
enum state_divergence statemachine_divergence(const struct statemachine *sm);
/* The index at which the mismatch was found. */
raft_index statemachine_divergence_index(const struct statemachine *sm);
/* Durable with the next batch. */
void statemachine_set_divergence(struct statemachine *sm, enum state_divergence divergence,
                                 raft_index index);

/* ---- the pending table */

/* Bytes in the open table and in the sealed one. */
size_t statemachine_pending_bytes(const struct statemachine *sm);
/* All memory for unflushed data: the pending bytes plus unflushed history. */
size_t statemachine_unsaved_bytes(const struct statemachine *sm);
size_t statemachine_pending_rows(const struct statemachine *sm); /* the same in rows */
/* The applied index that is durable in the store. */
raft_index statemachine_durable(const struct statemachine *sm);
bool statemachine_sealed(const struct statemachine *sm); /* a batch is in flight */
/* Whether something other than applied entries needs an immediate flush. */
bool statemachine_urgent(const struct statemachine *sm);

/* Seals the open table and returns it as a batch for the state store, or NULL if nothing was
 * applied since the last and nothing is urgent.  At most one batch is in flight at a time (ASSERT).
 * The batch belongs to the state machine; *applied is the index it carries. */
struct state_job *statemachine_seal(struct statemachine *sm, raft_index *applied);
/* The batch is durable: the sealed table is dropped. */
void statemachine_flushed(struct statemachine *sm, struct state_job *job);

/* ---- reading */

/* Decodes a TABLE_KV row, for tools.  ERR_CORRUPT if invalid. */
MUST_CHECK enum err statemachine_decode_item(struct slice key, struct slice bytes,
                                             struct kv_item *out);

/* Reads happen between begin and end, within one handler's call; slices live until end. */
MUST_CHECK enum err statemachine_read_begin(struct statemachine *sm);
void statemachine_read_end(struct statemachine *sm);

/* OK, ERR_KEY_NOT_FOUND, or ERR_CORRUPT / ERR_IO. */
MUST_CHECK enum err statemachine_get(struct statemachine *sm, struct slice key,
                                     struct kv_item *out);

struct list_query {
    struct slice start;    /* first key, included; size 0: from the beginning */
    struct slice end;      /* end, excluded; size 0: no bound */
    struct slice prefix;   /* only keys with this prefix; size 0: all */
    bool descending;
    bool keys_only;        /* items come without value */
    bool count_only;       /* no items, just the count of all */
    uint32_t limit;        /* 1..PAGE_KEYS_MAX */
    struct slice after;    /* a cursor: continue after this key (before it, descending) */
};                         /* every slice at most KEY_SIZE_MAX bytes (ASSERT) */

/* The query's key range, ignoring its cursor: from `lower` to `upper`, excluded; size 0: no bound.
 * `buf` (KEY_SIZE_MAX bytes) is borrowed like the query. */
void list_query_range(const struct list_query *query, unsigned char *buf, struct slice *lower,
                      struct slice *upper);

struct list_result {
    uint64_t count; /* items delivered; with count_only the number of keys */
    bool more;      /* there may be further keys: continue after `last` */
    size_t last_size;
    unsigned char last[KEY_SIZE_MAX];
};

typedef void list_item_fn(void *arg, const struct kv_item *item);

/* A list also stops, with `more`, before it exceeds PAGE_BYTES_MAX (but delivers at least one
 * item), and after PAGE_WORK_MAX units of work (perhaps with no item).  A unit is one key,
 * including deleted keys still in the store, or 4 KiB of values.  With count_only it stops after
 * LIST_COUNT_MAX keys. */
enum { LIST_COUNT_MAX = 1000 * 1000, PAGE_WORK_MAX = 16 * 1024 };
MUST_CHECK enum err statemachine_list(struct statemachine *sm, const struct list_query *query,
                                      list_item_fn *item, void *arg, struct list_result *out);

/* ---- counting in parts, between which entries may be applied (src/statemachine/kv/count.c) */

struct kv_count {
    uint64_t keys;
    bool more;     /* counting ended at LIST_COUNT_MAX, and there are further keys */
    bool complete;
    struct bound {
        size_t size;
        unsigned char key[KEY_SIZE_MAX];
    } lower, upper, after, at; /* private to count.c: the range and the position */
};

/* Starts a count of the query's range, which is copied. */
void kv_count_begin(struct kv_count *count, const struct list_query *query);
bool kv_count_same(const struct kv_count *a, const struct kv_count *b); /* the same range */
/* Counts about `work` more keys, between read_begin and read_end.  A `complete` count is exact for
 * the current state if it took one call, or was followed from the start. */
MUST_CHECK enum err statemachine_count(struct statemachine *sm, struct kv_count *count,
                                       uint64_t work);
/* A read_begin for estimates: values are not verified, and only their sizes may be used. */
MUST_CHECK enum err statemachine_estimate_begin(struct statemachine *sm);
/* Takes what a walk over the query's range reads off these budgets, down to 0.  *keys > 0. */
void statemachine_estimate(struct statemachine *sm, const struct list_query *query, uint64_t *keys,
                           uint64_t *bytes);
/* Restarts this count and adjusts it for each entry applied from now on.  Replaces the previously
 * followed count.  NULL: follow none.  Borrowed. */
void statemachine_follow(struct statemachine *sm, struct kv_count *count);
struct kv_count *statemachine_followed(const struct statemachine *sm);

/* ---- the history (src/statemachine/kv/history.c): the retained changes of past revisions */

/* Limits the history by size and age; 0 bytes keeps only the latest changes, in memory.  The
 * default is to keep everything. */
void statemachine_keep_history(struct statemachine *sm, uint64_t bytes, uint64_t age_ms);
/* All changes from this revision on are here; the state's next revision if there are none. */
uint64_t statemachine_first_change(const struct statemachine *sm);
/* The revision of the latest COMMAND_COMPACT, or 0.  Only etcd's API is bound by it. */
uint64_t statemachine_compacted(const struct statemachine *sm);
/* Receives one part of a revision's changes.  If `shared` is not NULL, the part is in memory and
 * may be kept by reference; otherwise it is valid only during the call.  Return false to stop. */
typedef bool change_fn(void *arg, const struct changes_head *head, struct slice part,
                       struct blob *shared);
/* Calls `fn` for the parts from this position on, in order.  ERR_COMPACTED: some are no longer
 * retained.  ERR_CORRUPT, ERR_IO. */
MUST_CHECK enum err statemachine_read_changes(struct statemachine *sm, struct change_position from,
                                              change_fn *fn, void *arg);

/* Inside `fn` or a read: the old value of a change with `old_elsewhere`.  The search is taken off
 * *work, which counts changes.  False: the value is not kept any more. */
bool statemachine_replaced_value(struct statemachine *sm, const struct kv_change *change,
                                 struct slice *value, uint64_t *work);

/* ---- the state as of an earlier revision (src/statemachine/kv/historical_read.c)
 *
 * Take a slot, gather until it is ready, then, before anything else is applied, read_begin, show,
 * and read as usual. */

struct past;
/* For reads of the keys from `lower` up to `upper`, excluded (size 0: no bound); a list that is
 * `backward` gets its pages from the end.  NULL: all slots are taken; try again later. */
struct past *statemachine_past_take(struct statemachine *sm, uint64_t revision, struct slice lower,
                                    struct slice upper, bool backward);
/* Processes about `work` changes.  ERR_COMPACTED: they are no longer retained; *oldest is the
 * oldest readable revision. */
MUST_CHECK enum err statemachine_past_gather(struct statemachine *sm, struct past *past,
                                             uint64_t work, bool *ready, uint64_t *oldest);
void statemachine_past_show(struct statemachine *sm, struct past *past); /* until read_end */
void statemachine_past_release(struct past *past);                       /* NULL is fine */

/* ---- roles and tokens (src/statemachine/auth_store.c)
 *
 * Tokens expire by the state's clock: the latest time stamp of all entries since the first role or
 * token was made.  So every node authorizes an entry in the same way, whatever its own clock
 * says. */

/* 0: not started yet. */
uint64_t statemachine_clock(const struct statemachine *sm);
/* When the next token expires by that clock; 0: none will. */
uint64_t statemachine_next_expiry(const struct statemachine *sm);

/* Changes whenever permissions change, by a command or a token's expiry.  Local to this node. */
uint64_t statemachine_auth_version(const struct statemachine *sm);

/* The identity and rights of a CREDENTIAL_TOKEN or CREDENTIAL_CERTIFICATE.  False: the token is
 * unknown or expired, or the secret is wrong.  Borrowed until the next apply. */
struct auth_identity {
    const struct auth_token *token;
    struct auth_rights rights;
};
bool statemachine_identify(const struct statemachine *sm, const struct credential *credential,
                           struct auth_identity *out);

bool statemachine_has_identities(const struct statemachine *sm); /* there are any */
bool statemachine_auth_enabled(const struct statemachine *sm);   /* by EDIT_ENABLE */
/* The command's credential is still valid, or it needs none. */
bool statemachine_admits(const struct statemachine *sm, const struct command *command);
/* The same, and its roles allow every operation of this batch.  Reads no keys. */
bool statemachine_permits(const struct statemachine *sm, const struct command *command);

/* Each role and token as the command that made it: role_decode, token_decode (wire.h). */
struct auth_list {
    bool own; /* input: only the caller's own token, if any, and its roles */
    struct slice user; /* with `own`, only for CREDENTIAL_NODE: the token of this name instead */
    uint32_t n_roles, n_tokens;
    struct blob *roles[ROLES_MAX], *tokens[TOKENS_MAX]; /* by name; by id */
};
/* `token`: the requester's, for `own`; 0: none.  The caller owns the references. */
void statemachine_list_auth(const struct statemachine *sm, uint64_t token, struct auth_list *list);
void auth_list_clear(struct auth_list *list); /* drops its references */

/* ---- leases (src/statemachine/leases.c)
 *
 * The state machine stores the leases and their keys.  The leader expires leases by its own clock
 * and keeps their deadlines here.  Deadlines are not replicated state: no command's result depends
 * on them. */

struct lease {
    struct lease_info info;
    uint32_t n_keys;
    /* the node's: */
    uint64_t due_ms;    /* 0: not decided yet; see statemachine_lease_due */
    raft_term term;     /* in which due_ms was set */
    raft_term ending;   /* its end was proposed in this term */
};
/* Borrowed until the next apply; NULL if not found. */
struct lease *statemachine_lease(const struct statemachine *sm, uint64_t id);
uint64_t statemachine_count_leases(const struct statemachine *sm, uint64_t *keys);
struct lease *statemachine_next_lease(const struct statemachine *sm, uint64_t id); /* next by id */
/* The one with the least due_ms, or NULL. */
struct lease *statemachine_first_due(const struct statemachine *sm);
void statemachine_lease_due(struct statemachine *sm, struct lease *lease, uint64_t due_ms);
/* The lease's next key after `after` (size 0: its first key).  Size 0 at the end. */
struct slice statemachine_lease_key(const struct lease *lease, struct slice after);
/* Whether this token may use the lease.  Token 0 is not checked. */
bool statemachine_owns_lease(const struct lease *lease, uint64_t token);

/* ---- the configuration as of the applied index (meta row `configuration`, readable text)
 *
 * RAFT_MEMBERS entries replace it.  When one that is not joint is applied, the announcements of
 * former members are deleted, and their ids are remembered (row `removed`). */

/* False: none is known yet.  `index`: the entry that it came from; 0: it was there at the start. */
bool statemachine_configuration(const struct statemachine *sm, struct configuration *out,
                                raft_index *index);
/* Sets the initial configuration, which is the same on every node, including one that joins later
 * and replays the whole log.  It applies until an entry replaces it, and is kept for joining nodes
 * (row `initial_configuration`).  Stored with the next batch.  ASSERT: no configuration is known
 * yet. */
void statemachine_bootstrap(struct statemachine *sm, const struct configuration *configuration);
/* The cluster's initial configuration.  False if unknown. */
bool statemachine_first_configuration(const struct statemachine *sm, struct configuration *out);
/* Whether this id is a former member.  The last REMOVED_MAX are remembered. */
enum { REMOVED_MAX = 64 };
bool statemachine_was_removed(const struct statemachine *sm, raft_id id);
/* Something waits to be sealed. */
bool statemachine_unsaved(const struct statemachine *sm);

/* The members that have announced themselves; slices live until the next apply. Returns how many of
 * `out` (MEMBERS_MAX elements) were filled. */
uint32_t statemachine_members(const struct statemachine *sm, struct member_info *out);

#endif
