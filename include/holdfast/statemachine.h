/* statemachine.h - the replicated state: keys, revisions, members.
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
 * there were digests is walked.  ERR_CORRUPT, ERR_IO as they come. */
MUST_CHECK enum err statemachine_new(struct state_store *store /* borrowed */,
                                     struct statemachine **out);
/* NULL is fine.  A batch that is out is borrowed by the store: it must have come back, or the
 * store be closed (which writes it), before this is called. */
void statemachine_free(struct statemachine *sm);

/* ---- applying */

/* Applies the entry after the last applied one (ASSERT).  RAFT_NOOP entries count too.
 * A batch's operations act in order, each on what those before it left: gets, conditions and
 * versions see them.  The first that fails undoes all.  An announcement that would be one too
 * many for MEMBERS_MAX answers ERR_TOO_LARGE.
 * `result` and all it points at live until the next call that applies or reads.
 * A payload that is no command answers ERR_BAD_REQUEST on every node alike and changes nothing, as
 * does an announcement by somebody who is no member of the configuration, if there is one.
 * ERR_CORRUPT or ERR_IO: the store below failed; the node must stop, and nothing is sealed any more. */
MUST_CHECK enum err statemachine_apply(struct statemachine *sm, const struct record *entry,
                                       struct command_result *result);
/* The same in parts: about `*work` keys are changed now, and *work is what is left of it.  False in *done: to be called
 * again with the same entry.  Until it is done reads see the state before the entry, which may be flushed, too. */
MUST_CHECK enum err statemachine_apply_part(struct statemachine *sm, const struct record *entry,
                                            uint64_t *work, struct command_result *result, bool *done);

/* What the last applied entry has changed (changes.h); no parts if that is nothing.  Borrowed until the next apply; parts
 * may be kept by reference. */
const struct change_list *statemachine_changes(const struct statemachine *sm);

raft_index statemachine_applied(const struct statemachine *sm);
raft_term statemachine_applied_term(const struct statemachine *sm);
uint64_t statemachine_revision(const struct statemachine *sm); /* 1 when empty */
uint64_t statemachine_keys(const struct statemachine *sm);
uint64_t statemachine_answers(const struct statemachine *sm); /* stored idempotency keys */

/* The same on every node that has applied as much; see src/statemachine/digest.c. */
uint64_t statemachine_digest(const struct statemachine *sm);
/* The same by looking at every item, in memory and in the store: differs if the store has lost or
 * changed something.  ERR_CORRUPT, ERR_IO. */
MUST_CHECK enum err statemachine_walk_digest(struct statemachine *sm, uint64_t *out);

/* What the other nodes say of this state.  Kept beside it in the store, and so in its copies. */
enum state_doubt {
    DOUBT_NONE,
    DOUBT_UNDECIDED, /* no majority agrees in any */
    DOUBT_DIFFERS,   /* a majority agrees in another */
};
enum state_doubt statemachine_doubt(const struct statemachine *sm);
/* The entry at which it arose. */
raft_index statemachine_doubt_index(const struct statemachine *sm);
/* Durable with the next batch. */
void statemachine_set_doubt(struct statemachine *sm, enum state_doubt doubt, raft_index index);

/* ---- the pending table */

/* Bytes in the open table and in the sealed one. */
size_t statemachine_pending_bytes(const struct statemachine *sm);
/* All memory for what is not in the store yet: the same, and the history's. */
size_t statemachine_unsaved_bytes(const struct statemachine *sm);
size_t statemachine_pending_rows(const struct statemachine *sm); /* the same in rows */
/* The applied index that is durable in the store. */
raft_index statemachine_durable(const struct statemachine *sm);
bool statemachine_sealed(const struct statemachine *sm); /* a batch is out */
/* There is something to seal that is not applied entries: it should not wait. */
bool statemachine_urgent(const struct statemachine *sm);

/* Seals the open table and returns it as a batch for the state store, or NULL if nothing was
 * applied since the last and nothing is urgent.  At most one batch is out at a time (ASSERT).  The batch belongs to
 * the state machine; *applied is the index it carries. */
struct state_job *statemachine_seal(struct statemachine *sm, raft_index *applied);
/* The batch is durable: the sealed table is dropped. */
void statemachine_flushed(struct statemachine *sm, struct state_job *job);

/* ---- reading */

/* An item from the bytes that stand in TABLE_KV of a store, for tools.  ERR_CORRUPT: it is none. */
MUST_CHECK enum err statemachine_decode_item(struct slice key, struct slice bytes,
                                             struct kv_item *out);

/* Reads happen between begin and end, within one handler's call; slices live until end. */
MUST_CHECK enum err statemachine_read_begin(struct statemachine *sm);
void statemachine_read_end(struct statemachine *sm);

/* OK, ERR_KEY_NOT_FOUND, or ERR_CORRUPT / ERR_IO. */
MUST_CHECK enum err statemachine_get(struct statemachine *sm, struct slice key, struct kv_item *out);

struct list_query {
    struct slice start;    /* first key, included; size 0: from the beginning */
    struct slice end;      /* end, excluded; size 0: to the end of all */
    struct slice prefix;   /* only keys that begin so; size 0: all */
    bool descending;
    bool keys_only;        /* items come without value */
    bool count_only;       /* no items, just the count of all (bounded by scan_max) */
    uint32_t limit;        /* 1..PAGE_KEYS_MAX */
    struct slice after;    /* a cursor: continue behind this key (before it, descending) */
};                         /* every slice at most KEY_SIZE_MAX bytes (ASSERT) */

/* The keys that it is about, whatever the cursor leaves out: from `lower` to `upper`, excluded; size 0: no bound.
 * `room` (KEY_SIZE_MAX bytes) is borrowed like the query. */
void list_query_range(const struct list_query *query, unsigned char *room, struct slice *lower,
                      struct slice *upper);

struct list_result {
    uint64_t count; /* items delivered; with count_only the number of keys */
    bool more;      /* there may be further keys: a list goes on behind `last` */
    size_t last_size;
    unsigned char last[KEY_SIZE_MAX];
};

typedef void list_item_fn(void *arg, const struct kv_item *item);

/* Also stops, with `more`, before an item that would pass PAGE_BYTES_MAX (but delivers at least one), and, perhaps
 * without any item, after PAGE_WORK_MAX: keys, deleted ones included that the store still has, and 4 KiB of values.
 * With count_only after LIST_COUNT_MAX keys. */
enum { LIST_COUNT_MAX = 1000 * 1000, PAGE_WORK_MAX = 16 * 1024 };
MUST_CHECK enum err statemachine_list(struct statemachine *sm, const struct list_query *query,
                                      list_item_fn *item, void *arg, struct list_result *out);

/* ---- counting in parts, between which entries may be applied (src/statemachine/count.c) */

struct kv_count {
    uint64_t keys;
    bool more;     /* counting ended at LIST_COUNT_MAX, and there are further keys */
    bool complete;
    struct bound {
        size_t size;
        unsigned char key[KEY_SIZE_MAX];
    } lower, upper, after, at; /* count.c's: the range, and how far it is counted */
};

/* What the query asks for; copies it. */
void kv_count_begin(struct kv_count *count, const struct list_query *query);
bool kv_count_same(const struct kv_count *a, const struct kv_count *b); /* the same range */
/* Counts on, about `work` keys, between read_begin and read_end.  When `complete`, the count holds for this moment,
 * if it was counted in one part or followed since its first. */
MUST_CHECK enum err statemachine_count(struct statemachine *sm, struct kv_count *count, uint64_t work);
/* Begins this count anew and corrects it from now on with each entry that is applied; in place of the one that was
 * followed until now.  NULL: none.  Borrowed. */
void statemachine_follow(struct statemachine *sm, struct kv_count *count);
struct kv_count *statemachine_followed(const struct statemachine *sm);

/* ---- the history (src/statemachine/history.c): the changes of past revisions, as far back as this node keeps them */

/* At most so many bytes of it, and nothing older; 0 bytes: only the latest, in memory.  Without this call all is kept. */
void statemachine_keep_history(struct statemachine *sm, uint64_t bytes, uint64_t age_ms);
/* All changes from this revision on are here; the state's next revision if there are none. */
uint64_t statemachine_first_change(const struct statemachine *sm);
/* The revision of the latest COMMAND_COMPACT, or 0.  Only etcd's API is bound by it. */
uint64_t statemachine_compacted(const struct statemachine *sm);
/* A part of a revision's changes.  `shared`: it stands in memory, and may be kept by reference; NULL: it does not, and the
 * bytes are valid until the call returns.  False: no more. */
typedef bool change_fn(void *arg, const struct changes_head *head, struct slice part, struct blob *shared);
/* Calls `fn` for the parts from this position on, in order.  ERR_COMPACTED: they are not all here.  ERR_CORRUPT, ERR_IO. */
MUST_CHECK enum err statemachine_read_changes(struct statemachine *sm, struct change_position from, change_fn *fn,
                                              void *arg);

/* Inside `fn` or a read: the old value of a change with `old_elsewhere`.  The search is taken off
 * *work, which counts changes.  False: the value is not kept any more. */
bool statemachine_replaced_value(struct statemachine *sm, const struct kv_change *change,
                                 struct slice *value, uint64_t *work);

/* ---- the state as of an earlier revision (src/statemachine/past.c)
 *
 * Take a place, gather until it is ready, then, before anything else is applied, read_begin, show, and read as usual. */

struct past;
/* For reads of the keys from `lower` up to `upper`, excluded (size 0: no bound); a list that is `backward` gets its pages
 * from the end.  NULL: all places are taken; try again later. */
struct past *statemachine_past_take(struct statemachine *sm, uint64_t revision, struct slice lower, struct slice upper,
                                    bool backward);
/* About `work` changes.  ERR_COMPACTED: they are not kept any more; *oldest is the first revision that can be read. */
MUST_CHECK enum err statemachine_past_gather(struct statemachine *sm, struct past *past, uint64_t work, bool *ready,
                                             uint64_t *oldest);
void statemachine_past_show(struct statemachine *sm, struct past *past); /* until read_end */
void statemachine_past_release(struct past *past);                       /* NULL is fine */

/* ---- roles and tokens (src/statemachine/identities.c)
 *
 * Tokens expire by the state's clock: the latest time stamp of all entries since the first role or token was made.  So
 * every node judges an entry in the same way, whatever its own clock says. */

/* 0: there is none yet. */
uint64_t statemachine_clock(const struct statemachine *sm);
/* When the next token expires by that clock; 0: none will. */
uint64_t statemachine_next_expiry(const struct statemachine *sm);

/* Becomes another whenever what somebody may do has changed, by a command or by a token's end.  Not the same on all
 * nodes. */
uint64_t statemachine_auth_version(const struct statemachine *sm);

/* Who asks, for WHO_TOKEN and WHO_CERTIFICATE, and what that identity may do.  False: there is no such token, its secret
 * is another one, or it has expired.  Borrowed until the next apply. */
struct auth_identity {
    const struct auth_token *token;
    struct auth_rights rights;
};
bool statemachine_identify(const struct statemachine *sm, const struct who *who, struct auth_identity *out);

bool statemachine_has_identities(const struct statemachine *sm); /* there are any */
bool statemachine_auth_enabled(const struct statemachine *sm);   /* by EDIT_ENABLE */
/* The command's credential is still valid, or it needs none. */
bool statemachine_admits(const struct statemachine *sm, const struct command *command);

/* Each role and token as the command that made it: role_decode, token_decode (wire.h). */
struct auth_list {
    bool own; /* set by who asks: only the asker's own token, if it has one, and the roles of that */
    struct slice user; /* with `own`, only for WHO_NODE: the token of this name instead */
    uint32_t n_roles, n_tokens;
    struct blob *roles[ROLES_MAX], *tokens[TOKENS_MAX]; /* by name; by id */
};
/* `token`: the asker's, for `own`; 0: it has none.  The references are the caller's. */
void statemachine_list_auth(const struct statemachine *sm, uint64_t token, struct auth_list *list);
void auth_list_clear(struct auth_list *list); /* drops its references */

/* ---- leases (src/statemachine/leases.c)
 *
 * The state machine knows which there are and what is bound to them.  When one ends is the leader's decision, by its own
 * clock; it keeps its notes here.  They are no part of the state: no answer to a command depends on them. */

struct lease {
    struct lease_info info;
    uint32_t n_keys;
    /* the node's: */
    uint64_t due_ms;    /* 0: not decided yet; see statemachine_lease_due */
    raft_term term;     /* in which due_ms was set */
    raft_term ending;   /* its end was proposed in this term */
};
/* Borrowed until the next apply; NULL: there is none. */
struct lease *statemachine_lease(const struct statemachine *sm, uint64_t id);
uint64_t statemachine_count_leases(const struct statemachine *sm, uint64_t *keys);
struct lease *statemachine_next_lease(const struct statemachine *sm, uint64_t id); /* the first with a greater id */
/* The one with the least due_ms, or NULL. */
struct lease *statemachine_first_due(const struct statemachine *sm);
void statemachine_lease_due(struct statemachine *sm, struct lease *lease, uint64_t due_ms);
/* Its keys in order: the first behind `after` (size 0: of all); size 0: there is none. */
struct slice statemachine_lease_key(const struct lease *lease, struct slice after);
/* This token may use it.  0: the command is not judged. */
bool statemachine_owns_lease(const struct lease *lease, uint64_t token);

/* ---- the configuration as of the applied index (meta row `configuration`, readable text)
 *
 * RAFT_MEMBERS entries replace it.  When one that is not joint is applied, the announcements of
 * those who are no members any more go, and their ids are remembered (row `removed`). */

/* False: none is known yet.  `index`: the entry that it came from; 0: it was there at the start. */
bool statemachine_configuration(const struct statemachine *sm, struct configuration *out,
                                raft_index *index);
/* What all members understand (wire.h): only this may be written to the log. */
uint32_t statemachine_level(const struct statemachine *sm);
/* What the cluster began with, the same on every node, also on one that joins later and gets the log
 * from its first entry: kept until an entry replaces it, and besides for those who join (row
 * `first`).  Goes to the store with the next batch.  ASSERT: none is known. */
void statemachine_bootstrap(struct statemachine *sm, const struct configuration *configuration);
/* What the cluster began with; false: that is not known. */
bool statemachine_first_configuration(const struct statemachine *sm, struct configuration *out);
/* This id was a member once and is none any more.  The last REMOVED_MAX are remembered. */
enum { REMOVED_MAX = 64 };
bool statemachine_was_removed(const struct statemachine *sm, raft_id id);
/* Something waits to be sealed. */
bool statemachine_unsaved(const struct statemachine *sm);

/* The members that have announced themselves; slices live until the next apply. Returns how
 * many of `out` (MEMBERS_MAX places) were filled. */
uint32_t statemachine_members(const struct statemachine *sm, struct member_info *out);

#endif
