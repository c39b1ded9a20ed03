/* statemachine.h - the replicated state: keys and their history, leases, members, roles and tokens.
 *
 * Deterministic: the same entries in the same order give the same state and the same answers on
 * every node; no clock, no randomness.  Applied changes gather in the write buffer and reach the
 * state store later, in one transaction with the applied index (docs/internals/MVCC.md).
 *
 * Work that grows with the data is done in slices.  Such a function takes a budget in *work, which
 * must not be 0, leaves the unused part there, and makes some progress however small the budget is.
 * No result depends on the budgets.  Between calls nothing refers to the store or the buffer.
 *
 * ERR_CORRUPT and ERR_IO mean that the store has failed.  Loop thread only. */
#ifndef HOLDFAST_STATEMACHINE_H
#define HOLDFAST_STATEMACHINE_H

#include <holdfast/auth.h>
#include <holdfast/blob.h>
#include <holdfast/command.h>
#include <holdfast/command_lease.h>
#include <holdfast/command_program.h>
#include <holdfast/command_result.h>
#include <holdfast/configuration.h>
#include <holdfast/err.h>
#include <holdfast/kv.h>
#include <holdfast/limits.h>
#include <holdfast/log_record.h>
#include <holdfast/raft.h>
#include <holdfast/state_store.h>
#include <holdfast/when.h>

struct statemachine;

/* A unit of work takes about as long as to count one key, 50 ns.  Waits for the disk are charged as
 * they are measured. */
enum { WORK_SLICE = 32 * 1024, WORK_PER_US = 20 };
/* A unit of applying or sweeping adds at most about this much to the write buffer. */
enum { WORK_BUFFER_BYTES = 32 };
enum { WORK_ROW_MIN = 8 }; /* to change one row */

/* The calls in between share one read of the store, which saves LMDB looking up each table again.
 * Batches may nest.  The store must not be drained during one. */
void statemachine_begin_batch(struct statemachine *sm);
void statemachine_end_batch(struct statemachine *sm);

/* Reads what is kept in memory: the counters, members, roles, tokens, leases and saved results. */
MUST_CHECK enum err statemachine_new(struct state_store *store /* borrowed */,
                                     struct statemachine **out);
/* NULL is fine.  The store borrows a batch in flight: wait for its completion, or close the store
 * (which writes it), before calling this. */
void statemachine_free(struct statemachine *sm);

/* ---- applying */

/* Applies the entry after the last applied one (ASSERT), including RAFT_NOOP entries.  Call again
 * with the same entry until *done.  `result` and its data live until the next call.
 *
 * An announcement from a non-member has the result ERR_BAD_REQUEST, once a configuration is known.
 * An announcement beyond MEMBERS_MAX has the result ERR_TOO_LARGE.
 *
 * An unfinished entry may be flushed, but reads do not see it.  If the state is loaded with such an
 * entry, the next call first rolls it back.
 *
 * ERR_FOREIGN: this program does not know the entry (record_unknown_part), and has not applied it.
 * After that, ERR_CORRUPT or ERR_IO the node must stop, and no further batch is sealed. */
MUST_CHECK enum err statemachine_apply_part(struct statemachine *sm, const struct record *entry,
                                            uint64_t *work, struct command_result *result,
                                            bool *done);

raft_index statemachine_applied(const struct statemachine *sm);
raft_term statemachine_applied_term(const struct statemachine *sm);
bool statemachine_is_applying(const struct statemachine *sm); /* an entry is unfinished */
/* The last entry that reads of keys show: normally the applied index.  If the next entry only has a
 * range or a lease's keys left to delete, reads skip those keys, and so show that entry too. */
raft_index statemachine_readable(const struct statemachine *sm);
uint64_t statemachine_revision(const struct statemachine *sm); /* at that index; 1 when empty */
/* The revision at the applied index: statemachine_changes reaches up to here. */
uint64_t statemachine_applied_revision(const struct statemachine *sm);
uint64_t statemachine_keys(const struct statemachine *sm);
uint64_t statemachine_idempotency_keys(const struct statemachine *sm); /* stored idempotency keys */

/* Equal on all nodes at the same applied index: a sum of the checksums of all replicated rows and
 * numbers (docs/internals/STORAGE.md, "The digest"). */
uint64_t statemachine_digest(const struct statemachine *sm);
/* Reads the whole state, in one call.  ERR_CORRUPT unless the rows add up to the digest, each key
 * has its value, no change since the compaction is missing, and all links are right. */
MUST_CHECK enum err statemachine_verify(struct statemachine *sm);
/* Whether a row of the keys or their history is well-formed; loading checks the other tables. */
bool statemachine_row_decodes(enum state_table table, struct slice key, struct slice row);

/* How this state compares with the other nodes'.  Stored with the state, so copies include it. */
enum state_divergence {
    DIVERGENCE_NONE,
    DIVERGENCE_UNDECIDED, /* no digest has a majority */
    DIVERGENCE_CONFIRMED, /* a majority agrees on a different digest */
};
enum state_divergence statemachine_divergence(const struct statemachine *sm);
/* The index at which the mismatch was found. */
raft_index statemachine_divergence_index(const struct statemachine *sm);
/* Durable with the next batch. */
void statemachine_set_divergence(struct statemachine *sm, enum state_divergence divergence,
                                 raft_index index);

/* ---- space (src/statemachine/charges.c).  A *charge* is the most that a change can add to the
 * state's file, in bytes.  A put that creates a key also pays for its delete. */

#define CHARGE_LIMIT_UNSET UINT64_MAX /* until the first COMMAND_LIMITS of a cluster */

struct charges {
    uint64_t charged; /* the total of all changes ever made */
    uint64_t prepaid; /* for the deletes of all live keys */
    /* For the stored results of deletes that have an idempotency key.  It is not part of `charged`:
     * a member subtracts it from the charge limit that it reports. */
    uint64_t result_reserve;
};
struct state_account {
    uint64_t charged;
    uint64_t charge_limit;      /* a write that would take `charged` beyond it is refused, */
    uint64_t data_bytes, quota; /* and so is one that takes the live data beyond a quota above 0 */
    struct charges durable;     /* as of the last flush */
};
struct state_account statemachine_account(const struct statemachine *sm);
/* The charge for the data in the command; 0 if it may turn out to be a delete, and for a retry
 * whose result is stored.  The actual charge may be lower, or higher, as for a revert. */
uint64_t statemachine_expected_charge(const struct statemachine *sm, const struct command *command);

/* ---- the write buffer: an open part, and a sealed one while a batch is in flight */

struct buffer_usage {
    uint64_t bytes;          /* of memory */
    uint64_t appended_bytes; /* of those: new rows of TABLE_REVISIONS */
    uint64_t charge;         /* state_row_charge of its rows */
    uint64_t segments;       /* of the keys of the rows that are not appended */
    uint64_t index_pages;    /* pages that a flush probably rewrites in the other tables */
    uint64_t swept_pages;    /* the same in TABLE_REVISIONS, for rows that are deleted */
    uint64_t freed_bytes;    /* about the size of the rows that the sweep has deleted */
};
/* The size of those pages, in a store that may have fewer. */
uint64_t buffer_rewritten_bytes(const struct buffer_usage *buffer, const struct state_stats *store);
void statemachine_buffer_usage(const struct statemachine *sm, struct buffer_usage *open,
                               struct buffer_usage *sealed);
size_t statemachine_unsaved_bytes(const struct statemachine *sm); /* `bytes` of both */
/* The applied index that is durable in the store. */
raft_index statemachine_durable(const struct statemachine *sm);
bool statemachine_sealed(const struct statemachine *sm); /* a batch is in flight */
/* Whether something other than applied entries needs an immediate flush. */
bool statemachine_urgent(const struct statemachine *sm);

/* Seals the open part and returns it as a batch for the state store, or NULL if nothing has
 * changed since the last.  At most one batch is in flight at a time (ASSERT).
 * The batch belongs to the state machine; *applied is the index it carries. */
struct state_job *statemachine_seal(struct statemachine *sm, raft_index *applied);
/* The batch is durable: the sealed part is dropped. */
void statemachine_flushed(struct statemachine *sm, struct state_job *job);

/* ---- reading
 *
 * A view (kv.h) must not be beyond kv_view_at(statemachine_revision) (ASSERT).  These functions
 * return ERR_COMPACTED for a view before kv_view_at(statemachine_horizon).  It is up to the caller
 * to refuse a *new* read before statemachine_compacted, so that no answer depends on the sweep.
 * Inside the revision of an unfinished entry, only the views of its deferred reads are valid. */

/* Requests the pages for the keys of a future entry, as far as `work` lasts. */
void statemachine_prefetch(struct statemachine *sm, const struct record *entry, uint64_t *work);

/* OK or ERR_KEY_NOT_FOUND.  The item borrows `key`.  Its value is in *buffer, which the caller
 * owns, unless it is larger than `value_max`: then it is left out, and *buffer is NULL. */
MUST_CHECK enum err statemachine_get(struct statemachine *sm, struct kv_position view,
                                     struct slice key, size_t value_max, struct kv_item *out,
                                     struct blob **buffer);
/* The units that reads of rows have cost so far.  statemachine_get and statemachine_resolve cannot
 * pause, and so take no budget; their cost is the growth of this number. */
uint64_t statemachine_rows_work(const struct statemachine *sm);

/* What a list's `filter` decides for one key. */
enum list_choice {
    LIST_ADD,
    LIST_SKIP,
    LIST_STOP, /* skips the key, and completes the list without looking at another */
};
struct version;
/* Sees each key before its value is read.  *choice is LIST_ADD at first.  An error ends the list.
 */
typedef enum err list_filter_fn(const void *arg, struct slice key, struct version *version,
                                enum list_choice *choice);

struct list_query {
    struct slice start;  /* first key, included; size 0: from the beginning */
    struct slice end;    /* end, excluded; size 0: no bound */
    struct slice prefix; /* only keys with this prefix; size 0: all */
    struct slice after;  /* a cursor: continue after this key (before it, descending) */
    struct slice match;  /* only keys that match this valid pattern (pattern.h); size 0: all */
    /* Size 0: none.  A key that has it after the prefix is in a *folder*: the key up to and
     * including the first such delimiter.  One item with revision 0 stands for all keys of a
     * folder, and a cursor in a folder continues beyond it. */
    struct slice delimiter;
    const struct auth_rights *reader; /* only keys that it may read are visited; NULL: all */
    bool descending;
    bool keys_only;    /* items come without value; reads only the index */
    bool count_only;   /* no items, just the count of all; the limits below do not apply */
    bool changed_only; /* with `keys_only`: instead of the view's keys, those that have been
                        * put or deleted after it.  Only `key` is set in the items */
    bool locks_only;   /* only keys NAME/LEASE whose lease exists (lock_key.h); replaces `filter` */
    uint32_t limit;    /* of items; 0: none */
    uint32_t bytes_max;     /* of the encoded items, but there is at least one; 0: PAGE_BYTES_MAX */
    uint64_t value_max;     /* ERR_TOO_LARGE instead of reading a larger value; 0: no limit */
    list_filter_fn *filter; /* or NULL */
    const void *arg;
}; /* slices have at most KEY_SIZE_MAX bytes, `end` one more (ASSERT) */

/* The query's key range, ignoring its cursor: from `lower` to `upper`, excluded; size 0: no bound.
 * `buf` (KEY_SIZE_MAX bytes) is borrowed like the query. */
void list_query_range(const struct list_query *query, unsigned char *buf, struct slice *lower,
                      struct slice *upper);
/* The query for the keys in the scope of an operation that has SCOPE_PREFIX or SCOPE_RANGE. */
struct list_query list_query_of(const struct kv_op *op);

struct list_result { /* zeros: not begun */
    struct kv_page items;
    uint64_t n;         /* of items; with count_only the number of keys */
    uint64_t unchanged; /* keys that `changed_only` has left out; depends on the sweep */
    bool complete;      /* else the work ran out: call again with the same view and query */
    bool more;          /* if complete: the range has another key, */
    struct blob *last;  /* after this one */
    struct blob *bound; /* private: where the rest of the range begins, after a leap */
};
void list_result_clear(struct list_result *result); /* frees what it holds, and zeroes it */

/* The range engine: every list, count, comparison and delete of more than one key reads here. */
MUST_CHECK enum err statemachine_list(struct statemachine *sm, struct kv_position view,
                                      const struct list_query *query, struct list_result *result,
                                      uint64_t *work);

struct changes_query {
    struct slice lower, upper; /* see kv_range_contains */
    uint64_t previous_from;    /* changes of this revision and later ones come with the version that
                                * they replaced, if they are above the horizon; 0: none do */
    bool keys_only;
    size_t bytes_max;          /* stops between two revisions once `out` has this size, */
    size_t revision_bytes_max; /* and inside one after examining this much of it */
    struct slice match;        /* as in list_query */
    /* Also stops between two revisions once it has spent this much; 0: no limit.  A smaller budget
     * would do the same, but would not show by how much the last revision has exceeded it. */
    uint64_t work_max;
};
/* Appends the changes in the range from *at on, and advances *at, at most to
 * kv_view_at(statemachine_applied_revision).  The budget is checked only between revisions.
 * ERR_COMPACTED: *at is in a revision before the horizon, or in one that an import has loaded. */
MUST_CHECK enum err statemachine_changes(struct statemachine *sm, const struct changes_query *query,
                                         struct kv_position *at, struct kv_page *out,
                                         uint64_t *work);

/* The history is what reads can still see: the changes after the compaction revision, and the
 * versions that were current at it. */
struct history_query {
    struct slice key;          /* of this key; or with size 0, */
    struct slice prefix;       /* of all keys with this prefix */
    struct kv_position before; /* a cursor: only earlier changes; revision 0: all */
    bool keys_only;
    uint32_t limit;        /* of changes, at least 1; PAGE_BYTES_MAX applies as in a list */
    uint64_t examined_max; /* a prefix: the page ends after this many bytes of any keys' changes */
};

struct history_result {     /* zeros: not begun */
    struct kv_page changes; /* newest first: kv_page_next_change */
    uint64_t *times_ms;     /* of each; 0: unknown */
    uint32_t n;
    bool complete;             /* else the work ran out: call again with the same query */
    bool more;                 /* if complete: there may be other changes, */
    struct kv_position before; /* before this */
    struct moment oldest;      /* no change after this is missing */
    uint64_t examined_bytes;
};
void history_result_clear(struct history_result *result); /* frees what it holds, and zeroes it */

/* Begins at statemachine_applied_revision at the latest.  A compaction meanwhile is no error. */
MUST_CHECK enum err statemachine_history(struct statemachine *sm, const struct history_query *query,
                                         struct history_result *result, uint64_t *work);

/* A read-only program (command_is_readonly) runs outside the log, at the revision that was the
 * latest when it began.  It may continue on the state machine that has replaced this one. */
struct program_run;
struct program_run *program_run_new(void);
void program_run_free(struct program_run *run); /* NULL is fine */
/* Call again with the same command until *done.  The result is that of applying the command, and
 * lives as long as `run`.  Returns ERR_COMPACTED if the horizon has passed program_run_oldest. */
MUST_CHECK enum err statemachine_query(struct statemachine *sm, struct program_run *run,
                                       struct slice command, uint64_t *work,
                                       struct command_result *result, bool *done);
uint64_t program_run_revision(const struct program_run *run); /* 0: not under way */
uint64_t program_run_oldest(const struct program_run *run);   /* revision that it reads */
size_t program_run_bytes(const struct program_run *run);      /* of its results so far */

/* ---- times (src/statemachine/mvcc/times.c)
 *
 * A revision has the time stamp of its entry, or that of the revision before it if that is later
 * and not compacted.  These functions cover statemachine_oldest to statemachine_revision. */

struct moment statemachine_oldest(const struct statemachine *sm); /* that a new read can see */
/* The revision that `when` means: for a time the last one at or before it.  An age counts back from
 * `now_ms`.  ERR_COMPACTED: *out is the oldest instead.  ERR_OUT_OF_RANGE: `when` is a future
 * revision, and *out is the latest. */
MUST_CHECK enum err statemachine_resolve(struct statemachine *sm, struct when when, uint64_t now_ms,
                                         struct moment *out);

/* ---- compaction (src/statemachine/mvcc/compaction.c)
 *
 * COMMAND_COMPACT moves the compaction revision on all nodes.  Each node later *sweeps* the
 * versions that were replaced up to then:
 *
 *     horizon <= compacted <= revision */

/* New reads and watches may begin at this revision or later; 0: nothing is compacted. */
uint64_t statemachine_compacted(const struct statemachine *sm);
/* The same for reads in progress: the revision of this node's latest sweep. */
uint64_t statemachine_horizon(const struct statemachine *sm);
/* Bytes of the changes after the compaction revision, and of those compacted since the latest sweep
 * began. */
uint64_t statemachine_history_bytes(const struct statemachine *sm);
uint64_t statemachine_unswept_bytes(const struct statemachine *sm);
/* The later of two revisions to compact at: the latest that keeps `bytes` of changes, and the last
 * before `time_ms`.  At least statemachine_compacted. */
MUST_CHECK enum err statemachine_find_compaction(struct statemachine *sm, uint64_t bytes,
                                                 uint64_t time_ms, uint64_t *revision);
/* Moves the horizon, at most to the compaction revision.  No sweep may be under way (ASSERT). */
void statemachine_begin_sweep(struct statemachine *sm, uint64_t revision);
bool statemachine_is_sweeping(const struct statemachine *sm); /* also after a restart */
MUST_CHECK enum err statemachine_sweep(struct statemachine *sm, uint64_t *work);
/* The revision of the last sweep that has finished, and of the last one that is in the store. */
uint64_t statemachine_swept(const struct statemachine *sm);
uint64_t statemachine_durable_swept(const struct statemachine *sm);

/* The time stamp of the last COMMAND_BACKUP_VERIFIED; 0: there was none. */
uint64_t statemachine_last_backup_ms(const struct statemachine *sm);

/* The cluster version as of the applied index.  It decides how the next entry is applied. */
uint16_t statemachine_version(const struct statemachine *sm);

/* Names the sequence of revisions that began with an empty store: a cluster that is rebuilt issues
 * the same revisions again, on another timeline.  0 until the first entry is applied. */
uint64_t statemachine_timeline(const struct statemachine *sm);

/* ---- a new cluster from an old state (src/statemachine/revision_jump.c)
 *
 * Its revision jumps above all that the old cluster can have issued, and is compacted there. */

struct jump {
    struct moment latest; /* of the old state */
    uint64_t now_ms;
    uint64_t min_revision; /* from the operator; 0: none */
};
enum jump_fault { JUMP_SAFE, JUMP_CLOCK_BEHIND, JUMP_TOO_HIGH };
/* The revision to jump to.  After a fault, the result does not depend on the clock. */
uint64_t jump_target(const struct jump *jump, enum jump_fault *fault);

/* Offline, for a restore: takes back all revisions after `revision`, and makes the next entry
 * jump.  Call again, after a flush if need be, until *done.  ERR_OUT_OF_RANGE: it is not there. */
struct restore_point {
    uint64_t revision;
    struct moment latest; /* of the state, before the first call */
    uint64_t min_revision;
};
MUST_CHECK enum err statemachine_restore(struct statemachine *sm, const struct restore_point *point,
                                         uint64_t *work, bool *done);
/* The state was restored and has applied no entry since, so clients must not see it. */
bool statemachine_awaits_jump(const struct statemachine *sm);

/* What the node that last flushed this state required of its clients and peers, as bits.  It is not
 * replicated and not part of the digest, but backups have it (src/server/protections.c). */
enum recorded_protection { PROTECTED_BY_AUTH = 1, PROTECTED_BY_PEER_TLS = 2 };
uint64_t statemachine_protections(const struct statemachine *sm);
/* The next batch stores the value, but the change alone does not cause a batch. */
void statemachine_set_protections(struct statemachine *sm, uint64_t protections);

/* ---- imports (src/statemachine/import_steps.c) */

/* Until it is finished, clients must not see keys or leases, and no lease may expire. */
bool statemachine_is_importing(const struct statemachine *sm);
/* The oldest revision at which a new watch may begin.  That is the compaction revision, unless an
 * import has loaded it: then its deletes are not known. */
uint64_t statemachine_oldest_changes(const struct statemachine *sm);

/* ---- roles and tokens (src/statemachine/auth/auth_store.c)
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
/* Valid until the next entry is applied; NULL: there is no such token. */
const struct auth_token *statemachine_token(const struct statemachine *sm, uint64_t id);

bool statemachine_has_identities(const struct statemachine *sm); /* there are any */
bool statemachine_auth_enabled(const struct statemachine *sm);   /* by EDIT_ENABLE */
/* The command's credential is still valid, or it needs none. */
bool statemachine_admits(const struct statemachine *sm, const struct command *command);
/* The same, and its roles allow every operation of this program.  Reads no keys. */
bool statemachine_permits(const struct statemachine *sm, const struct command *command);

/* Each role and token as the command that made it: role_decode, token_decode (command_auth.h). */
struct auth_list {
    bool own;          /* input: only the caller's own token, if any, and its roles */
    struct slice user; /* with `own`, only for CREDENTIAL_NODE: the token of this name instead */
    uint32_t n_roles, n_tokens;
    struct blob *roles[ROLES_MAX], *tokens[TOKENS_MAX]; /* by name; by id */
};
/* `token`: the requester's, for `own`; 0: none.  The caller owns the references. */
void statemachine_list_auth(const struct statemachine *sm, uint64_t token, struct auth_list *list);
void auth_list_clear(struct auth_list *list); /* drops its references */

/* ---- leases (src/statemachine/lease/lease_store.c)
 *
 * The state machine stores the leases and their keys.  The leader expires leases by its own clock
 * and keeps their deadlines here.  Deadlines are not replicated state: no command's result depends
 * on them. */

/* A lease's row has one number for its `renewal`, by which the leases are also sorted:
 *
 *   LEASE_TIMED   it has had no keepalive since `silent_since_ms` on the lease clock
 *   a term        that term's leader may have answered keepalives, but no later one has
 *   LEASE_NEW     it has had no keepalive since its grant, and is not timed yet */
#define LEASE_TIMED 0
#define LEASE_NEW UINT64_MAX

struct lease {
    struct lease_info info;
    uint64_t n_keys; /* includes the changes of an unfinished entry */
    uint64_t renewal, silent_since_ms;
    /* the node's: */
    uint64_t due_ms;  /* see statemachine_lease_due */
    raft_term term;   /* in which due_ms was set; 0: it was not */
    raft_term ending; /* its end was proposed in this term */
};
/* Borrowed until the next apply; NULL if not found. */
struct lease *statemachine_lease(const struct statemachine *sm, uint64_t id);
/* How a key with this lease expires, also a key of the past, whose lease may have ended. */
struct key_lease {
    uint64_t ttl_ms; /* as granted; 0: it has no lease */
    bool single;     /* the lease is for this key alone */
};
struct key_lease statemachine_key_lease(const struct statemachine *sm, uint64_t id);
uint64_t statemachine_count_leases(const struct statemachine *sm, uint64_t *keys);
struct lease *statemachine_next_lease(const struct statemachine *sm, uint64_t id); /* next by id */
/* The lease clock: the time that leaders have counted (src/node/requests/leases.c). */
uint64_t statemachine_lease_clock(const struct statemachine *sm);
/* The shortest time to live of the leases that were not renewed in this term; UINT64_MAX: there are
 * none.  0: many wait to be timed, and each COMMAND_LEASE_TIME does that for some thousand. */
uint64_t statemachine_silent_ttl_ms(const struct statemachine *sm, raft_term term);
/* Returns the value for `granted` in a command that expires this lease.  The result is never 0,
 * because an expiry with 0 would end the lease even after a touch has restarted it. */
raft_index lease_grant_index(const struct lease *lease);
/* The one with the least `term` and then `due_ms`, or NULL. */
struct lease *statemachine_first_due(const struct statemachine *sm);
void statemachine_lease_due(struct statemachine *sm, struct lease *lease, raft_term term,
                            uint64_t due_ms);
/* A page of the lease's keys after `after` (size 0: from the first), as statemachine_list returns
 * it, but with nothing in the items except the keys.  While statemachine_is_applying, this shows
 * the unfinished entry. */
MUST_CHECK enum err statemachine_lease_keys(struct statemachine *sm, uint64_t id,
                                            struct slice after, struct list_result *result,
                                            uint64_t *work);
/* OK if the token has this access to every key of the lease, else ERR_FORBIDDEN or the store's
 * error.  Token 0 is not checked.  Spends from *work, but always completes. */
MUST_CHECK enum err statemachine_authorize_lease(struct statemachine *sm, uint64_t id,
                                                 uint64_t token, enum auth_access access,
                                                 uint64_t *work);

/* ---- the configuration as of the applied index (meta row `configuration`, readable text)
 *
 * RAFT_MEMBERS entries replace it.  When one that is not joint is applied, the announcements of
 * former members are deleted, and their ids are remembered (row `removed`). */

/* False: no configuration is known yet.  `index` is that of its entry; 0: loaded at startup. */
bool statemachine_configuration(const struct statemachine *sm, struct configuration *out,
                                raft_index *index);
/* Sets the initial configuration, which is the same on every node, including one that joins later
 * and replays the whole log.  It applies until an entry replaces it, and is kept for joining nodes
 * (row `initial_configuration`).  Stored with the next batch.  ASSERT: no configuration is known
 * yet. */
void statemachine_bootstrap(struct statemachine *sm, const struct configuration *configuration);
/* The members as an encoded `struct roster`, which the caller owns.  NULL before the first
 * configuration entry, and during a change. */
struct blob *statemachine_roster(const struct statemachine *sm);
/* For a witness, which applies no entries.  False: it is invalid or outdated. */
bool statemachine_adopt_roster(struct statemachine *sm, struct slice roster);
/* The cluster's initial configuration.  False if unknown. */
bool statemachine_first_configuration(const struct statemachine *sm, struct configuration *out);
/* Whether this id is a former member.  The last REMOVED_MAX are remembered. */
enum { REMOVED_MAX = 64 };
bool statemachine_was_removed(const struct statemachine *sm, raft_id id);
/* Something waits to be sealed. */
bool statemachine_unsaved(const struct statemachine *sm);

/* What a member has announced, or NULL.  Borrowed until the next apply. */
const struct member_info *statemachine_member(const struct statemachine *sm, raft_id id);
/* The same for all members.  Returns how many of `out` (MEMBERS_MAX elements) were filled. */
uint32_t statemachine_members(const struct statemachine *sm, struct member_info *out);

#endif
