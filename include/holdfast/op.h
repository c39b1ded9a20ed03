/* op.h - requests to the node, and their results.
 *
 * An op is a header that all requests share, and a union with one member for each type.  The
 * submitter sets the request; the node sets the result and calls `done`:
 *
 *     struct op op = { .type = OP_GET, .get.key = key, .deadline_ms = due_ms, .done = on_done };
 *     node_submit(node, &op);
 *     ...                    // on_done has run; if op.err is OK, the value is op.get.item.value
 *     op_clear(&op);
 *
 * Ownership is the same for every type:
 *
 * - The op owns its whole result.  The result stays valid, on any thread and even after the node is
 *   gone, until the op is submitted again or cleared.  Nothing in it points into the node.
 * - Every op is cleared in the end, and before its type changes.  A completed op must not be moved.
 * - What a request points to is borrowed until `done`; only a write's command belongs to the op.
 *
 * From node_submit until `done` the op is the node's: others may only set `cancelled`. */
#ifndef HOLDFAST_OP_H
#define HOLDFAST_OP_H

#include <holdfast/auth.h>
#include <holdfast/blob.h>
#include <holdfast/command_lease.h>
#include <holdfast/command_result.h>
#include <holdfast/configuration.h>
#include <holdfast/err.h>
#include <holdfast/kv.h>
#include <holdfast/leader_view.h>
#include <holdfast/log_record.h>
#include <holdfast/member_change.h>
#include <holdfast/raft.h>
#include <holdfast/shortage.h>
#include <holdfast/snapshot_info.h>
#include <holdfast/statemachine.h>
#include <holdfast/when.h>

#include <bsd/sys/queue.h>
#include <stdatomic.h>

/* The member of the union is in parentheses. */
enum op_type {
    OP_WRITE,     /* (write) a command through the log; a read-only program runs like a read */
    OP_KEEPALIVE, /* (keepalive) renews a lease at the leader */

    /* Reads wait until the state is as fresh as `read` demands. */
    OP_BARRIER,    /* only waits */
    OP_GET,        /* (get) one key */
    OP_LIST,       /* (list) a page of keys, or their number */
    OP_HISTORY,    /* (history) a page of changes, newest first */
    OP_RESOLVE,    /* (resolve) the revision and the time that `read.at` means */
    OP_AUTH_LIST,  /* (auth) roles and tokens */
    OP_LEASE_GET,  /* (lease) one lease and a page of its keys */
    OP_LEASE_LIST, /* (leases) a page of leases */

    OP_WATCH,        /* (watch) waits for changes; at its deadline it ends with OK and none */
    OP_SCAN_WATCHES, /* completes immediately; cancelled watches then end within milliseconds */
    OP_STATUS,       /* completes immediately: for `status`, `cluster` and `stats` */
    OP_INFO,         /* (info) the cluster as the leader sees it */
    OP_CHANGE,       /* (change) changes the members, or transfers leadership */
    OP_BACKUP_OPEN,  /* (backup_open) makes a snapshot of all applied state */
    OP_BACKUP_READ,  /* (backup_read) a part of it */
    OP_BACKUP_CLOSE, /* (backup_close) releases it; completes immediately */
    OP_DEFRAG,       /* (defrag) replaces this node's files by copies without free pages */
};

/* ---- writes */

struct write_op {
    /* request */
    struct blob *command; /* encoded; the node adds the identity to its header.  NULL, from an
                           * encoder that rejected its input: ERR_TOO_LARGE */
    struct slice trace;   /* empty, or FORWARD_TRACE_SIZE bytes for the leader */
    raft_term only_term;  /* dropped unless proposed in this term; 0: any */
    bool local_only;      /* do not forward; ERR_NO_LEADER on a follower */
    bool is_cleanup;      /* for a request that has failed: accepted while the node is stopping */

    /* result */
    const struct command_result *result; /* the state machine's, also of a refusal; or NULL */
    struct write_timing {                /* on the leader; 0: not reached */
        uint64_t queue_us;               /* until it was proposed */
        uint64_t replicate_us, log_us;   /* from then until it was committed; durable here */
    } timing;

    /* private */
    uint64_t since_us; /* when it was submitted, later when it was proposed */
    struct {
        raft_index index;
        raft_term term;
    } proposed;
    struct forwarded {
        raft_id leader;
        uint64_t request;
    } forwarded;
    raft_term confirming_term; /* a keepalive waits for a quorum since this term; else 0 */
    uint64_t charge;           /* on the leader: the charge that it is known to have */
    bool is_admitted;          /* that part is set aside for it */
    /* On the leader: the answer if no space can be found.  ERR_NO_SPACE, or ERR_KEYS_FULL if only
     * the result for the write's idempotency key did not fit. */
    enum err space_err;
    bool is_revert;
    enum write_cost cost;    /* that its next entry allows */
    struct budget *budget;   /* that counts it, if it is admitted and expensive */
    struct program_run *run; /* of a read-only program */
    bool resent;             /* an earlier copy may have been applied */
    struct command_result stored;
    struct kv_result stored_one; /* a single result without a value needs no allocation */
};

/* It travels to the leader as a command, so the op's `write` is valid too. */
struct keepalive_op {
    /* request */
    uint64_t lease;
    bool query_only; /* do not renew */

    /* result */
    uint64_t ttl_ms, remaining_ms;
};

/* ---- reads */

enum consistency {
    CONSISTENCY_LINEARIZABLE,
    CONSISTENCY_LEASE,
    CONSISTENCY_STALE,        /* the local state, even one older than before a restart */
    CONSISTENCY_SERIALIZABLE, /* stale, but linearizable while the node is `catching_up` */
    CONSISTENCY_AVAILABLE,    /* linearizable, but serializable as soon as there is no leader */
};

enum read_stage {
    READ_STATE,
    READ_LARGE,        /* the same, in slices, each in a loop iteration of its own */
    READ_INDEX_ONLY,   /* for a follower: completes once the index is known */
    READ_ADMISSION,    /* an op of any type waits for the latest state, then starts */
    READ_AUTH_RECHECK, /* the same, after the local state has denied it */
};

/* Which state an op reads.  This is in the header because any op may have to wait like a read. */
struct read_point {
    /* request */
    enum consistency consistency;
    uint64_t min_revision; /* wait until the store has it; 0: none */
    uint64_t min_swept;    /* sweep up to this compaction, and wait until that is flushed; 0: no */
    uint64_t max_stale_ms; /* if stale; UINT64_MAX: any age */
    /* GET, LIST: */
    uint64_t revision; /* wait for this revision and read at it; 0: the latest */
    struct when at;    /* without `revision`; also RESOLVE.  Ages are by this node's clock */
    uint32_t sub;      /* also see this many changes of the next one (op_read_at) */
    bool resumed;      /* part of a request that is under way.  It may read a revision that was
                        * compacted meanwhile, and holds back this node's sweep for a while */

    /* result; an op of another type leaves it unchanged */
    uint64_t staleness_ms;  /* age bound of what was read; 0 if linearizable */
    uint64_t seen_revision; /* GET, LIST: the revision read; ERR_COMPACTED: the oldest readable;
                             * ERR_OUT_OF_RANGE, from a future revision in `at`: the latest */
    uint64_t seen_time_ms;  /* of that revision: after these errors, and for RESOLVE */

    /* private */
    enum read_stage stage;
    raft_index index;           /* to be applied first */
    struct kv_position view;    /* GET, LIST: chosen when the read begins; until then revision 0 */
    uint64_t saved_deadline_ms; /* the op's own, during a recheck */
    uint64_t awaited_pages;     /* GET: it waits until pages_fetched has reached this; 0: no */
    uint32_t page_waits;        /* how often it has done so */
};

struct get_op {
    struct slice key;       /* request */
    struct kv_item item;    /* result; without the key */
    struct key_lease lease; /* result: the item's */
    struct blob *buffer;    /* private */
};

/* The page is full unless the range ends; the node takes as many loop iterations as that needs. */
struct list_op {
    struct list_query query;  /* request */
    struct list_result page;  /* result; complete.  If it has `more`, see op_next_page */
    struct key_lease *leases; /* result: of each item; NULL if none of them has a lease */
    struct blob *after;       /* private: holds query.after */
};

/* `read.revision` is that of the first page, or 0. */
struct history_op {
    struct history_query query; /* request */
    struct history_result page; /* result; complete */
};

struct resolve_op { /* result, also after ERR_COMPACTED */
    struct moment oldest;
};

struct auth_list_op {
    /* request */
    bool own;          /* only the caller's own token, if any, and its roles */
    struct slice user; /* with `own`, only for CREDENTIAL_NODE: the token of this name instead */

    struct auth_list *list; /* result */
};

struct lease_entry {
    struct lease_info info;
    uint64_t n_keys;
};

/* The pages do not show one revision: keys may come and go between them. */
struct lease_get_op {
    /* request */
    uint64_t id;
    struct blob *after; /* the op's reference; the page begins after this key.  NULL: the first */

    /* result */
    bool found;
    struct lease_entry entry;
    struct list_result keys; /* only keys.  If it has `more`, see op_next_page */
};

/* Omits single-key leases.  An identity that cannot read all keys sees the leases that it granted,
 * and those with keys that it may all read.  Submitted again, it returns the next page. */
struct lease_list_op {
    /* request */
    uint64_t after; /* the leases with higher ids; the node advances it */
    uint32_t limit; /* 1..PAGE_KEYS_MAX */

    /* result */
    uint32_t n;
    struct lease_entry *at;
    bool more;
};

/* ---- watches */

/* A range of keys, and a position in their history that the node advances.  An op returns whole
 * revisions, about WATCH_BYTES of them; only a revision above WATCH_REVISION_BYTES comes in pieces.
 * The next op continues after them, so no change is lost or repeated, and a slow reader pins no
 * memory in the node.  Between ops the submitter may move `next` back to a change that it has seen.
 *
 * The first op fails with ERR_COMPACTED if `next` is before the compaction revision, and changes of
 * that revision itself lack their previous versions.  Later ops go on until this node has swept. */
struct watch_cursor {
    struct slice lower, upper; /* see kv_range_contains */
    struct slice match;        /* as in list_query */
    struct kv_position next;   /* the first change that was not examined yet */
    bool previous;             /* include the replaced versions */
    bool keys_only;            /* leave out all values */
    bool no_wait;              /* complete without waiting, even if nothing has changed */
    bool needs_leader;         /* end with ERR_NO_LEADER if the node is cut off from the cluster */

    uint64_t previous_from; /* private; 0: before the first op */
};

struct watch_op {
    struct watch_cursor *cursor; /* request */

    /* result */
    struct kv_page changes; /* in the range, in order: kv_page_next_change */
    uint64_t oldest;        /* ERR_COMPACTED: the oldest available revision */

    /* private */
    struct topic *topic;
    bool is_new; /* it has not had a turn yet */
    TAILQ_ENTRY(op) link;
};

/* ---- the cluster */

struct info_op {
    struct leader_view *view; /* result */
    uint64_t request;         /* private: sent to the leader */
};

enum change_stage {
    CHANGE_WAITING,      /* for a leader, or for earlier changes */
    CHANGE_ASKING,       /* for members to store entry `index`, since `asked_ms` */
    CHANGE_PROPOSED,     /* as entry `index` */
    CHANGE_FORWARDED,    /* see `forwarded` */
    CHANGE_TRANSFERRING, /* leadership, from `old_leader`, until `transfer_until_ms` */
};

/* Safe to retry after an unknown outcome.  MEMBER_LEAD completes when another node leads. */
struct change_op {
    const struct member_change *request;
    struct configuration *configuration; /* result: after the change */

    /* private */
    enum change_stage stage;
    uint64_t asked_ms, transfer_until_ms;
    raft_index index;
    raft_id old_leader;
    struct forwarded forwarded;
};

/* ---- backups.  Beyond BACKUPS_MAX: ERR_OVERLOADED.  One that is no longer read may be closed,
 * which fails its reads; so is one that holds space which writes need.  A backup has nothing that
 * was compacted when it was opened.  These ops have no deadline, but a wait can be cancelled. */

struct backup_open_op { /* result */
    uint64_t id;
    struct snapshot_info info;
};

/* One at a time for each backup. */
struct backup_read_op {
    /* request */
    uint64_t id, offset;
    size_t size; /* within the file; at most SNAPSHOT_CHUNK_MAX */

    struct blob *bytes; /* result */
};

struct backup_close_op { /* request */
    uint64_t id;
};

/* ---- defragmentation.  Ops that wait share the next run; no deadline.  Afterwards the files
 * have nothing that was compacted when it was submitted.  A refusal may have a `why`. */

struct defrag_op { /* result: the sizes of log and state together */
    uint64_t bytes_before, bytes_after;
    enum shortage shortage; /* the cause of ERR_NO_SPACE */
};

/* ---- the op */

struct op {
    /* request */
    enum op_type type;
    bool at_leader;        /* do nothing if another node leads and clients can reach it */
    atomic_bool cancelled; /* any thread may set it at any time.  A read or write then fails soon
                            * with ERR_OVERLOADED or ERR_NO_LEADER, unless it may have been applied;
                            * a watch ends as at its deadline */
    uint64_t deadline_ms;  /* on the host's monotonic clock */
    uint64_t client;       /* any number.  Clients take turns at large reads and expensive writes */
    struct credential credential; /* see "Authorization" below */
    struct auth_need need;        /* in addition to what the type needs */
    struct read_point read;
    /* Where to store the node's view at completion (node.h); each may be NULL. */
    struct node_status *status;
    struct node_cluster *cluster;
    struct node_stats *stats;
    void (*done)(struct op *op); /* called once, on the loop thread, perhaps within node_submit */
    void *user;

    /* result.  Unless it says otherwise, the union has its result only if `err` is OK. */
    enum err err;         /* ERR_CORRUPT, ERR_IO: the state could not be read */
    enum outcome outcome; /* of a write, a keepalive or a change */
    bool elsewhere;       /* `at_leader`, ERR_NO_LEADER: the leader's address is in `status` */
    char *why;            /* ERR_FORBIDDEN: the missing permission, as auth.h names it.  Other
                           * errors: a message, or NULL */
    const char *identity; /* the token's name, "root", or "" if unknown */

    TAILQ_ENTRY(op) link; /* private */

    union {
        struct {
            struct write_op write;
            struct keepalive_op keepalive;
        };
        struct get_op get;
        struct list_op list;
        struct history_op history;
        struct resolve_op resolve;
        struct auth_list_op auth;
        struct lease_get_op lease;
        struct lease_list_op leases;
        struct watch_op watch;
        struct info_op info;
        struct change_op change;
        struct backup_open_op backup_open;
        struct backup_read_op backup_read;
        struct backup_close_op backup_close;
        struct defrag_op defrag;
    };
};

/* Authorization.  CREDENTIAL_UNCHECKED is not checked.  CREDENTIAL_ROOT may do everything while its
 * token is valid. Any other op fails with ERR_UNAUTHENTICATED (unknown or expired token, wrong
 * secret) or ERR_FORBIDDEN unless its identity has these permissions in the state that the op sees:
 *
 *   GET                     read on the key
 *   LIST                    read on the query's whole range
 *   HISTORY                 read on the key or the prefix
 *   LEASE_GET               read on each key of the page
 *   KEEPALIVE               write on all keys of the lease, unless `query_only`
 *   WATCH                   read on its range; checked on completion and when roles change
 *   AUTH_LIST               AREA_AUTH; with `own`, any valid identity
 *   WRITE                   those of each operation, checked at apply time: a get needs read, a
 *                           prefix delete needs write on the prefix.  A transaction also needs
 *                           those of its comparisons and of the branch not taken.  AREA_AUTH if it
 *                           changes roles or tokens.  To end a lease or to bind a key to it, write
 *                           on all its keys
 *   CHANGE                  AREA_MEMBERS
 *   BACKUP_OPEN and _READ   AREA_BACKUP
 *   DEFRAG                  AREA_OPERATE
 *   any                     `need` as well
 *
 * An op is checked on submission, before it waits, and again against the state it reads.  If the
 * local state denies it, it is rechecked against the latest state before the denial is reported.
 * That takes at most a few election timeouts, for up to AUTH_RECHECKS_MAX concurrent ops.
 *
 * A linearizable read, a write and a CHANGE see every change to roles and tokens that was
 * acknowledged before their submission.  Backups, INFO and STATUS are checked immediately
 * against the local state; to check against the latest, submit a BARRIER with that `need` first.
 *
 * An OP_WRITE with a command from command_auth.h (command_encode_role, ...) changes roles and
 * tokens, even if auth is off. */

/* Frees all that the op owns, and zeroes the union.  The rest of the header stays. */
void op_clear(struct op *op);
/* Frees only the result, as node_submit does: for a submitter that pauses before it resubmits. */
void op_clear_result(struct op *op);
/* Turns an OP_LIST or OP_LEASE_GET that has `more` into the request for the next page, a list in
 * the same view; clears the result. */
void op_next_page(struct op *op);
/* Makes a GET or LIST a resumed read in this view: that of an earlier op, or of a kv_result. */
static inline void op_read_at(struct op *op, struct kv_position view)
{
    op->read.revision = view.revision - 1;
    op->read.sub = view.sub;
    op->read.resumed = true;
}

/* Both copy their argument into the op.  `why` may be NULL. */
void op_set_write_result(struct op *op, const struct command_result *result);
void op_set_why(struct op *op, const char *why);

static inline bool op_is_write(const struct op *op)
{
    return op->type == OP_WRITE || op->type == OP_KEEPALIVE;
}

static inline bool op_is_read(const struct op *op)
{
    return op->type >= OP_BARRIER && op->type <= OP_LEASE_LIST;
}

/* NULL also if the op is not a write. */
static inline const struct command_result *op_write_result(const struct op *op)
{
    return op_is_write(op) ? op->write.result : NULL;
}

#endif
