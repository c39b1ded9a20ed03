/* node.h - the driver: feeds the Raft core, the disks, the peers and the waiting clients.
 *
 * Owns no thread, socket, file or clock: it is handed stores, a network and the time, so that
 * the simulator runs this very code.  Loop thread only.
 *
 * The runner's duties: call node_run when node_deadline has come and at the end of every loop
 * turn in which wake was asked for; call node_on_storage when a store woke the loop; pass the
 * network's events (node_network_events). */
#ifndef HOLDFAST_NODE_H
#define HOLDFAST_NODE_H

#include <holdfast/auth.h>
#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/histogram.h>
#include <holdfast/raft.h>
#include <holdfast/statemachine.h>
#include <holdfast/storage.h>
#include <holdfast/peer.h>
#include <holdfast/wire.h>

#include <stdatomic.h>
#include <sys/queue.h>

struct node_peer {
    raft_id id;
    char raft_addr[ADDRESS_MAX + 1];
    bool learner;
};

enum { RECEIPT_KEY_SIZE = 16 };

struct node_config {
    struct identity identity;
    char http_addr[ADDRESS_MAX + 1]; /* announced to clients */
    /* The first configuration of the cluster; a node that joins is told it.  What the stores hold
     * goes before it; may then be empty. */
    struct node_peer members[MEMBERS_MAX];
    uint32_t n_members;
    bool begins;               /* they begin the cluster, this node among them; else it exists */
    uint32_t election_min_ms, election_max_ms, heartbeat_ms;
    uint32_t batch_entries;    /* entries in one append message */
    uint32_t linger_ms;        /* entries for followers that a commit does not need may gather so long */
    uint32_t illness_ms;       /* symptoms that last so long are an illness; 0: no probes are sent */
    uint32_t flush_ms;         /* longest time that applied state waits for the state store */
    uint64_t log_keep;         /* entries kept behind the durable state for followers that lag... */
    uint64_t log_keep_bytes;   /* ...but not more than about so many bytes */
    uint64_t snapshot_rate;    /* bytes a second that this node sends of snapshots; 0: unlimited */
    uint32_t snapshot_part;    /* bytes asked for at a time, <= SNAPSHOT_PART_MAX; 0: the default */
    uint64_t cache_bytes;      /* memory for applied state that the state store does not have yet */
    uint64_t history_bytes, history_age_ms; /* how far back this node keeps changes; 0 bytes: only the latest, in memory */
    uint64_t quota;            /* bytes of pages that the state may use; 0: what the map gives */
    uint64_t seed;
    unsigned char secret[RECEIPT_KEY_SIZE]; /* random; a new data directory keeps it (receipt.h) */
    bool pre_vote, check_quorum;
};

struct op;

/* What the node asks of its runner. */
struct node_host {
    uint64_t (*now_ms)(void *arg);      /* monotonic */
    uint64_t (*now_us)(void *arg);      /* monotonic, for statistics only */
    uint64_t (*wall_ms)(void *arg);     /* for time stamps only: of entries, of the status */
    void (*wake)(void *arg);            /* call node_run at the end of this loop turn */
    void (*read_later)(void *arg);      /* call node_read_large once, behind the sockets that the next poll finds;
                                           NULL: node_run does that work, too */
    /* The cluster refuses this node for good (wrong cluster, replaced data directory). */
    void (*refused)(void *arg, const char *why);
    /* This node was removed from the cluster, and has noted so (log meta row `removed`): it is to
     * stop, in good order.  Called once.  NULL: `refused` is called. */
    void (*removed)(void *arg, const char *why);
    /* What the stores keep cannot be read (ERR_CORRUPT, ERR_IO): nothing more may be served.  May
     * be NULL. */
    void (*damaged)(void *arg, enum err err);
    /* The root token that this WHO_ROOT has shown is still one.  May be NULL: each stays one. */
    bool (*is_root)(void *arg, const struct who *who);
    /* A write that a follower has forwarded with a trace has ended.  May be NULL. */
    void (*traced)(void *arg, const struct op *op, uint64_t took_us);
    void *arg;
};

struct node;

/* Reads the stores and begins as a follower; waits for nothing.  ERR_CORRUPT, ERR_IO,
 * ERR_NOT_FOUND (neither the stores nor config tell the members), ERR_FOREIGN with a sentence in `message` (STORAGE_MESSAGE_MAX). The stores and the network
 * are borrowed and outlive the node. */
MUST_CHECK enum err node_new(const struct node_config *config, const struct node_host *host,
                             struct log_store *log, struct state_store *state,
                             struct snapshot_store *snapshots /* NULL: none are sent or fetched */,
                             struct network *network, struct node **out, char *message);
/* Every op still waiting is done with ERR_SHUTTING_DOWN and its true outcome.  The stores are
 * closed before: what was submitted to them may still point into the node. */
void node_free(struct node *node);

/* What the network shall call, once the node exists (transport_start). */
struct network_events node_network_events(struct node *node);

/* Called by readers of the state machine that got ERR_CORRUPT or ERR_IO. */
void node_damaged(struct node *node, enum err err);

/* Takes over illness_ms, linger_ms, flush_ms, log_keep, quota, snapshot_rate, cache_bytes and the history's; nothing else. */
void node_tune(struct node *node, const struct node_config *config);

void node_run(struct node *node);
void node_read_large(struct node *node);
uint64_t node_deadline(const struct node *node); /* on the host's monotonic clock, ms */
void node_on_storage(struct node *node);         /* a store has completions */

/* Stop: hand leadership over, refuse new ops, flush the state.  node_stopped turns true when
 * nothing is left to wait for or `timeout_ms` has passed. */
void node_stop(struct node *node, uint32_t timeout_ms);
bool node_stopped(const struct node *node);

/* ---- operations: submitted once, completed once
 *
 * Every request to the node is an operation.  Its results come back inside the op, or in memory that the caller
 * provided, so the caller answers without access to the node or its state machine. */

enum op_type {
    OP_WRITE,    /* a command through the log */
    OP_READ,     /* completed when the state may be read under `consistency` */
    OP_GET,      /* the same, and returns one item */
    OP_LIST,     /* the same, and returns a page of items */
    OP_WATCH,    /* completed when keys of a range have changed, or with OK and no changes at its deadline */
    OP_HURRY,    /* completed at once; watches that are `hurried` then end within milliseconds */
    OP_STATUS,   /* completed at once: for what `status`, `cluster` and `stats` return */
    OP_INFO,     /* the cluster as the leader sees it */
    OP_CHANGE,   /* change the members */
    OP_TRANSFER, /* hand leadership over; completed once another node leads, or it was given up */
    OP_COPY,     /* a copy of the state as a file; what is applied now will be in it */
    OP_COPY_READ, /* bytes of it */
    OP_COPY_DROP, /* it is not needed any more; completed at once */
};

enum consistency { CONSISTENCY_LINEARIZABLE, CONSISTENCY_LEASE, CONSISTENCY_STALE };

struct node_status; /* below, as are the next two */
struct node_cluster;
struct node_stats;

/* A page of items: the copies of their bytes stand one after the other. */
struct kv_page {
    struct list_query query; /* the submitter's; its slices live until the op is completed */
    struct list_result result;
    unsigned char *bytes;
    size_t size, capacity;
};
void kv_page_add(void *page, const struct kv_item *item); /* a list_item_fn */
/* The item at *at, which moves on; *at begins with 0.  False: there are no more. */
bool kv_page_next(const struct kv_page *page, size_t *at, struct kv_item *out);
void kv_page_free(struct kv_page *page); /* its bytes */

/* Changes of the keys in a range, from a revision on.  An op returns some of them, all of a revision that fit and concern the
 * range, or all of several; submitted again as it came back, it goes on behind them.  So nothing is lost or comes twice, and
 * a slow reader holds no memory of the node. */
struct kv_watch {
    /* set by the submitter; the slices live until the op is completed */
    struct slice lower, upper; /* from `lower` up to `upper`, excluded; size 0: no bound */
    uint64_t revision;         /* the first that is wanted, and when the op is completed, the first that was not looked at */
    uint32_t part;             /* of that revision's changes (changes.h); 0: all of them */
    bool previous;             /* the parts are to have the values that were replaced */
    bool at_once;              /* not to wait: completed also if nothing has changed */
    bool needs_leader; /* ends with ERR_NO_LEADER if the node is cut off from the cluster */
    /* set by the node */
    uint32_t n;                /* parts of which at least one change concerns the range */
    struct blob **parts;       /* the submitter's from then on: watch_clear */
    uint64_t oldest;           /* ERR_COMPACTED: the first revision that could be asked for */

    /* the node's while it owns the op */
    struct op *op;
    void *topic;
    TAILQ_ENTRY(kv_watch) link;
};
TAILQ_HEAD(watch_list, kv_watch);
bool watch_holds(const struct kv_watch *watch, struct slice key); /* in its range */
void watch_add(struct kv_watch *watch, struct blob *part);        /* takes a reference of its own */
void watch_clear(struct kv_watch *watch);                         /* drops the parts */

/* Leases, without those of single keys.  Identities see their own, administrators and an open gate all. */
struct lease_page {
    uint64_t id;     /* set by the submitter: only this lease, with its keys; 0: those behind `after`, */
    uint64_t after;
    uint32_t limit;  /* so many, 1..PAGE_KEYS_MAX */
    uint32_t n;
    bool more;
    struct { struct lease_info info; uint32_t n_keys; } at[PAGE_KEYS_MAX];
    struct kv_page keys; /* items with nothing but a key; to be freed */
};

struct op {
    /* set by the submitter */
    enum op_type type;
    uint64_t deadline_ms;          /* on the host's monotonic clock; COPY* and STATUS have none */
    bool at_leader;                /* if another node leads and clients can reach it, nothing is done: see `elsewhere` */
    struct blob *command;          /* WRITE: an encoded command; the reference is the op's.  Once an identity was found it
                                      carries that, too: command_unwrap */
    struct slice trace;            /* WRITE: empty, or FORWARD_TRACE_SIZE bytes for the leader */
    raft_term only_term;           /* WRITE: dropped unless proposed in this term; 0: any */
    bool local_only;               /* WRITE: do not forward; ERR_NO_LEADER on a follower */
    enum consistency consistency;  /* READ, GET, LIST, as are the next two */
    uint64_t min_revision;         /* wait until the store has it; 0: none */
    uint64_t max_stale_ms;         /* stale: UINT64_MAX: any age */
    uint64_t revision;             /* GET, LIST: the state as of this one, which is waited for; 0: the latest */
    struct kv_count *count;        /* READ: to be complete when the op is, for that moment; or NULL */
    struct slice key;              /* GET: lives until the op is completed */
    struct kv_page *page;          /* LIST */
    struct kv_watch *watch;        /* WATCH */
    const struct member_change *change; /* CHANGE: lives until the op is completed */
    uint64_t copy;                 /* COPY_READ, COPY_DROP: as OP_COPY returned it */
    uint64_t offset;               /* COPY_READ, as is the next: within the file, one at a time */
    size_t size;                   /* at most SNAPSHOT_PART_MAX */
    raft_id target;                /* TRANSFER: to whom; 0: the most advanced voter */
    atomic_bool hurried;           /* reads, WRITE: may be set at any time, by any thread: to end soon with
                                      ERR_OVERLOADED or ERR_NO_LEADER, unless it may have been applied */
    struct who who;                /* who asks for it (auth.h); see "who may do what" below */
    struct auth_need need;         /* besides what the operation itself needs */
    struct auth_list *auth;        /* READ: room for roles and tokens as of that moment; or NULL */
    struct lease_page *leases;     /* READ: room for leases; or NULL */
    /* Room for what the submitter also wants to know, as of the moment when the op is completed; NULL: it does not. */
    struct node_status *status;
    struct node_cluster *cluster;
    struct node_stats *stats;
    void (*done)(struct op *op);   /* called once, on the loop thread, perhaps within submit.
                                      The op is the submitter's again and may be freed */
    void *user;

    /* set by the node before done */
    enum err err;                  /* OK: applied, or read.  ERR_CORRUPT, ERR_IO: the state could not be read */
    bool elsewhere;                /* with ERR_NO_LEADER: the leader's address is in `status` */
    enum outcome outcome;          /* WRITE, CHANGE, TRANSFER.  A change that is asked for once more
                                      after an unknown end does no harm */
    const struct command_result *result; /* WRITE, applied: lives until done returns */
    uint64_t queue_us, replicate_us; /* WRITE on the leader: until it was proposed; from there until
                                        it was committed */
    uint64_t log_us;               /* from the proposal until it was durable here; 0: not yet */
    struct kv_item item;           /* GET, OK; without the key */
    uint64_t seen_revision;        /* GET, LIST, OK: of the state that was read; ERR_COMPACTED: the first that can be */
    struct blob *bytes;            /* GET, OK: its value stands here.  COPY_READ, OK.  The reference is the submitter's */
    struct snapshot_info snapshot; /* COPY, OK; and `copy`.  There are BACKUPS_MAX at a time: another one is
                                      ERR_OVERLOADED, but then one that is read slowly may end, and reading it, too */
    uint64_t staleness_ms;         /* reads: age bound of what is read; 0 if linearizable */
    /* These live until done returns, or as long as `cluster`, if that is given. */
    const struct frame *info;      /* INFO, OK: info_reply */
    const char *why;               /* CHANGE, TRANSFER, not OK: a sentence, or NULL.  ERR_FORBIDDEN: the missing
                                      permission, as auth.h names it; ERR_OLDER_MEMBER: a sentence that names the
                                      member.  These two stand in the op and live as long */
    const char *who_name;          /* the identity's: of the token, or "root"; "" if none is known.  As long as the op */
    const struct configuration *configuration; /* CHANGE, OK: what it led to */

    /* the node's while it owns the op */
    char why_room[AUTH_WHY_MAX + 1];
    TAILQ_ENTRY(op) link;
    uint64_t node_a, node_b, node_us;
    uint32_t node_state;
    struct past *past;
    raft_term node_keeps; /* it waits in leases_keep since this term; 0: it does not */
    bool node_resent; /* an earlier copy of this write may have been applied */
    uint32_t node_answer_bytes; /* reserved for storing its result */
    void *node_p;
};

/* Who may do what.  With WHO_ANYONE nothing is judged, WHO_ROOT may do everything as long as its token is one.  Any other op ends with
 * ERR_UNAUTHENTICATED (no such token, a wrong secret, expired) or ERR_FORBIDDEN unless the identity may do, by the
 * roles and tokens of the state that the op meets:
 *
 *   GET                     read on the key
 *   LIST, READ with count   read on the whole range that the query names
 *   WATCH                   the same; judged when it is completed, and while it waits whenever roles or tokens change
 *   READ with `auth`        the area AREA_AUTH; with auth->own any valid identity
 *   WRITE                   what each operation of its batch needs, judged when it is applied: also a get needs read, a
 *                           delete by prefix write on the prefix; of a transaction also what its comparisons and the
 *                           operations that are not applied need; AREA_AUTH if it changes roles or tokens
 *   CHANGE, TRANSFER        AREA_MEMBERS
 *   COPY, COPY_READ         AREA_BACKUP
 *   any                     `need` as well
 *
 * It is judged when it is submitted, before it waits for anything, and by what it reads once more.  Who has no permission
 * by what this node has applied is judged again by the latest state, within a few elections' time, and at most DOUBTS_MAX
 * of them at once; then only does the answer tell that it lacks.
 *
 * A linearizable read, a write, CHANGE and TRANSFER see every change of roles and tokens that was acknowledged before
 * they were submitted.  COPY, COPY_READ, INFO and STATUS are judged by what this node has applied, at once; to judge
 * them by the latest, submit an OP_READ with that `need` first.
 *
 * Roles and tokens are changed by an OP_WRITE with a command of wire.h (command_encode_role, ...), also with an open
 * gate.  Until all members support it that ends with ERR_OLDER_MEMBER. */

/* Auth is enabled in the applied state: WHO_ANYONE counts as WHO_NOBODY.  Any thread may ask. */
bool node_auth_enabled(const struct node *node);

/* Takes the op until done. */
void node_submit(struct node *node, struct op *op);

/* The state, for OP_READ's done callback: reads happen between begin and end there. */
struct statemachine *node_statemachine(struct node *node);

/* ---- what people may see */

struct node_status {
    raft_id id, leader, vote;
    enum raft_role role;
    raft_term term;
    raft_index commit, applied, first, last, durable; /* durable: applied and in the state store */
    uint64_t revision, keys;
    uint64_t compacted; /* statemachine_compacted */
    uint64_t digest; /* of the state after the applied entry */
    enum state_doubt doubt;
    bool has_identities;        /* roles or tokens */
    bool auth_enabled;
    uint64_t wall_ms;           /* this node's wall clock */
    uint64_t clock_ms;          /* what a token's `expires_ms` is to be counted from: wall_ms, or the state's clock if
                                   that is ahead */
    uint32_t heartbeat_ms;      /* how often an idle leader is heard of */
    uint64_t leader_silence_ms; /* since the leader was last heard of; 0 on the leader */
    uint64_t log_write_us; /* how long entries take to be durable here, smoothed; 0: none lately */
    uint8_t ill;                /* bits by enum illness */
    uint64_t majority_round_trip_us; /* 0: not known */
    int64_t clock_ahead_ms;     /* of the clocks of a majority */
    bool disk_stalled, stopping, no_space;
    bool no_copy_space;         /* for a copy of the state, which a follower needs */
    long pinned_by;             /* the process that keeps free pages, if that is why; else 0 */
    bool at_quota;              /* that is why there is no space, or would be; */
    uint64_t quota;             /* 0: there is none */
    bool fetching;              /* a snapshot, and so many of its bytes are here */
    uint64_t fetch_bytes, fetch_size;
    uint32_t level;             /* what every member must understand (wire.h) */
    bool unborn;                /* the cluster begins once all of its first members have started */
    bool voter, learner;        /* by the configuration in use; neither: no member (yet) */
    raft_index leader_commit;   /* as the leader last told it; 0: never */
    char leader_http[ADDRESS_MAX + 1]; /* "" if not known */
};
void node_status(const struct node *node, struct node_status *out);

struct node_stats {
    uint64_t elections_started, terms_led, step_downs, leader_changes;
    uint64_t msgs_in[RAFT_MSG_TYPES], msgs_out[RAFT_MSG_TYPES];
    uint64_t proposals, proposal_batches, reads, read_rounds, forwarded_out, forwarded_in;
    uint64_t applied_entries, flushes, digests_agreed;
    uint64_t compactions; /* writes that dropped entries */
    uint64_t snapshot_copies, snapshots_sent, snapshot_parts_out, snapshot_bytes_out;
    uint64_t snapshots_installed, snapshots_resumed, snapshots_damaged;
    uint64_t snapshot_parts_in, snapshot_parts_repeated, snapshot_bytes_in;
    uint64_t snapshot_ms; /* from the wish to the end of the install, of all installed */
    uint64_t backups, backup_bytes; /* copies made for clients, and read from them */
    /* Where the time of a write goes, in microseconds.  On the leader: until it is proposed,
     * from there until it is committed, and until it is answered */
    struct histogram queue_us, replicate_us, answer_us;
    struct histogram batch_entries; /* in one proposal */
    struct histogram log_us;        /* on each node: entries handed to the log until they are durable */
    struct histogram flush_us, round_trip_us; /* of the state; of probes */
    uint64_t ill_handovers, watches, leases, leased_keys, leases_expired, history_revisions;
    uint64_t proposals_waiting, proposals_waiting_bytes, reads_waiting, pending_bytes;
    uint64_t idempotency_keys;
    struct log_stats log;
    struct state_stats state;
};
void node_stats(struct node *node, struct node_stats *out);

/* Members with what is known of each: the announced name and addresses (empty before). */
struct node_member {
    raft_id id;
    bool voter;
    bool leaving;     /* goes with the change under way */
    bool stays;       /* a learner that is not made a voter */
    raft_id replaces; /* who leaves when this learner becomes a voter; 0: nobody */
    uint64_t silence_ms; /* since it was last heard of here; UINT64_MAX: never; 0: this node */
    uint64_t acknowledge_us; /* on the leader: how long it takes to acknowledge entries, smoothed;
                                0: not known */
    bool has_vitals;         /* it answers probes, or is this node; else these are 0: */
    uint32_t round_trip_us;  /* from this node */
    int64_t clock_ahead_ms;  /* of this node's clock */
    struct vitals vitals;
    char name[NODE_NAME_MAX + 1];
    char raft_addr[ADDRESS_MAX + 1], http_addr[ADDRESS_MAX + 1];
};
uint32_t node_members(const struct node *node, struct node_member *out /* MEMBERS_MAX */);

/* The cluster, as an op returns it. */
struct node_cluster {
    uint32_t n;
    struct node_member at[MEMBERS_MAX];
    bool knows_first;           /* what the cluster began with: */
    struct configuration first;
    /* what op.info, op.configuration and op.why point at */
    struct frame info;
    struct configuration configuration;
    char why[CHANGE_WHY_MAX + 1];
};
/* What the cluster began with, as who joins must know it; false: that is not known here. */
bool node_first_members(const struct node *node, struct configuration *out);
/* Where a node is reached that is known here, member or not; NULL: it is not known. */
const char *node_address(const struct node *node, raft_id id);

const struct identity *node_identity(const struct node *node);

#endif
