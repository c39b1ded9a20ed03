/* op.h - requests to the node, and their results.
 *
 * Each request is a `struct op` (an "operation"). The struct has a header that all requests share,
 * and a union with one member for each type of request. The submitter fills in the request fields.
 * The node sets the result fields and calls `done`:
 *
 *       struct op op = { .type = OP_GET, .get.key = key, .deadline_ms = due_ms, .done = on_done };
 *       node_submit(node, &op);
 *       ...                    // on_done has run; if op.err is OK, the value is op.get.item.value
 *       op_clear(&op);
 *
 * The rules of ownership are the same for every type:
 *
 *   - The op owns its whole result, and nothing in the result points into the node.  So the result
 *     stays valid on any thread, even after the node is gone, until the op is submitted again or
 *     cleared.
 *   - Call op_clear before discarding an op, and before changing its type.
 *   - Do not move a completed op in memory, because its result may point into the op itself.
 *   - Memory that the request fields point to is borrowed until `done` is called.  The exception is
 *     a write's command, which belongs to the op.
 *
 * From node_submit until `done`, only the node may touch the op. Other code may only set
 * `cancelled`. */
#ifndef NODE_OP_H
#define NODE_OP_H

#include <auth/auth.h>
#include <base/blob.h>
#include <base/config/when.h>
#include <base/err.h>
#include <base/os/shortage.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_reads.h>
#include <wire/command/command_lease.h>
#include <wire/command/command_quota.h>
#include <wire/command/command_result.h>
#include <wire/configuration.h>
#include <wire/entry_block.h>
#include <wire/kv.h>
#include <wire/leader_view.h>
#include <wire/log_record.h>
#include <wire/member_change.h>
#include <wire/snapshot_info.h>

#include <bsd/sys/queue.h>
#include <bsd/sys/tree.h>
#include <stdatomic.h>

/* The types of requests.  Most types have their own member of the union in `struct op`, which holds
 * the parameters and the result of the request. */
enum op_type {
    /* Applies a command through the Raft log.  A transaction that only reads bypasses the log, and
     * is served like a read.  The parameters and the result are in op->write. */
    OP_WRITE,
    /* Renews a lease at the leader.  The parameters and the result are in the op's field
     * `keepalive`. */
    OP_KEEPALIVE,

    /* The following types are reads. Each waits until this node's state is as recent as the
     * request's `read` field demands. */
    OP_BARRIER, /* Only waits for that state. */
    OP_GET,     /* Reads one key.  Uses the member `get` of struct op. */
    /* Reads a page of keys, or counts the keys.  Its parameters and result are in `op->list`. */
    OP_LIST,
    OP_HISTORY, /* Reads a page of past changes, newest first.  Uses `op->history`. */
    /* Translates `read.at` (a revision, a time or an age) into a revision.  Returns the revision in
     * `read.seen_revision`, its time in `read.seen_time_ms`, and the oldest readable revision in
     * `op->resolve`. */
    OP_RESOLVE,
    OP_ENTRIES,    /* Reads committed log entries for a continuous backup.  Uses `op->entries`. */
    OP_AUTH_LIST,  /* Lists the roles and tokens, in op->auth. */
    OP_QUOTA_LIST, /* Lists the quotas of prefixes, in op->quotas. */
    OP_LEASE_GET,  /* Reads one lease and a page of its keys.  Uses `op->lease`. */
    OP_LEASE_LIST, /* Reads a page of leases into op->leases. */

    /* Waits for changes to a range of keys, using op->watch.  If the deadline passes first, the
     * request ends with OK and no changes. */
    OP_WATCH,
    OP_LOCK_TURN, /* Waits for a lock, using op->turn (lock_turn.h). */
    OP_PAUSE,     /* Waits for its deadline, and then ends with OK. */
    /* Notifies the node that some parked requests have had their `cancelled` flag set.  The node
     * then finds and ends those within milliseconds.  This request itself completes immediately. */
    OP_SCAN_PARKED,
    /* Does no work, and completes immediately.  Like any request, it fills in the structs that
     * op->status, op->cluster and op->stats point to, unless those are NULL. */
    OP_STATUS,
    /* Gets the members' health and progress from the leader.  The result is in `op->info`. */
    OP_INFO,
    OP_CHANGE, /* Changes the cluster's membership, or transfers leadership.  Uses `op->change`. */
    OP_BACKUP_OPEN, /* Creates a snapshot of everything applied so far.  Uses `op->backup_open`. */
    /* Reads a range of bytes from the snapshot that OP_BACKUP_OPEN has created.  The parameters and
     * the result are in `op->backup_read`. */
    OP_BACKUP_READ,
    /* Releases the snapshot that OP_BACKUP_OPEN has created, and completes immediately.  Its
     * parameters are in op->backup_close. */
    OP_BACKUP_CLOSE,
    /* Replaces this node's files by copies without free pages.  This request uses the member
     * `defrag` of struct op. */
    OP_DEFRAG,
};

struct node;

/* The node's record of a request that waits (requests/parking.h). */
struct parked {
    struct op *op;
    /* Ends the wait.  `err` is OK after the deadline or a cancellation.  Unless `is_final` is set,
     * the owner may leave the request parked, and the next scan wakes it again.  An owner with
     * `on_scan` may always do so. */
    void (*wake)(struct node *node, struct op *op, enum err err, bool is_final);
    /* If not NULL, each scan calls this, and the owner checks a token's permissions there. */
    void (*on_scan)(struct node *node, struct op *op);
    /* If not 0, an exact deadline in place of op->deadline_ms.  Only waiters.c sets it, and takes
     * the request from parking_earliest when it has the capacity to end the wait. */
    uint64_t until_ms;
    bool needs_leader;    /* Wake with ERR_NO_LEADER if this node seems to be cut off. */
    bool counts_as_watch; /* In WATCHES_MAX and in the statistics. */

    /* parking.c sets the remaining fields, which must be zero at first. */
    uint64_t sequence; /* Numbers the requests in the order in which they were first parked. */
    uint64_t auth_epoch;
    TAILQ_ENTRY(parked) link;
    RB_ENTRY(parked) by_time;
};

/* ---- writes */

struct write_op {
    /* The submitter sets the following fields. */

    /* The encoded command.  The node adds the client's identity to the command's header.  NULL
     * makes the write fail with ERR_TOO_LARGE, because the command_encode functions return NULL for
     * input that is too large. */
    struct blob *command;
    /* The tracing context that a follower passes to the leader with the command. It is empty, or
     * has FORWARD_TRACE_SIZE bytes. */
    struct slice trace;
    /* If not 0, this node proposes the write as the leader of this term, or fails it with
     * ERR_NO_LEADER.  It neither forwards the write, nor keeps it for a later term. */
    raft_term only_term;
    /* True if the submitter must read this node's state after the write.  A node that cannot apply
     * entries then refuses the write, although the leader could execute it. */
    bool precedes_read;
    /* True if the command previews a revert, and must fail where that would exceed a quota. */
    bool previews_quotas;
    struct origin origin; /* Set if a follower has forwarded the write to this node. */
    /* True if the write cleans up after a request that failed halfway, for example by releasing a
     * lock that the request had already taken.  A node accepts such a write even while it is
     * shutting down. */
    bool is_cleanup;
    /* If not 0, the write waits until it can succeed, but at most until this time on the monotonic
     * clock.  For example, a pop waits until its queue has an item.  When the time is up, the write
     * runs anyway, so the pop may find nothing.  The op's `deadline_ms` does not apply during the
     * wait.
     *
     * The node may try the write several times while it waits.  The caller must mark the command
     * with command_encode_must_be_ready, so that a premature try changes nothing.
     *
     * A transaction that waits may have at most WAITING_OPS_MAX operations, not counting the jump
     * over its "else" branch. */
    uint64_t wait_until_ms;
    uint32_t attempt_ms; /* For a write that waits, the timeout of each attempt to apply it. */
    /* True if the client will repeat the write when the time is up.  The write then does not run,
     * but fails with ERR_NOT_READY. */
    bool is_poll;
    /* How long the client has waited in earlier polls, which decides its place in the queue. */
    uint64_t waited_before_ms;

    /* The node returns its result in the following fields. */

    /* The state machine's result, even if the state machine refused the command. NULL if the write
     * ended without such a result, for example after a timeout. */
    const struct command_result *result;
    uint64_t waited_us; /* For how long a write with `wait_until_ms` has waited. */
    /* How long the stages of the write took. A stage that was not completed has the value 0. */
    struct write_timing {
        /* The time that a follower has waited for a leader and its answer.  Only the leader
         * measures the other stages. */
        uint64_t forward_us;
        uint64_t queue_us; /* The time from the submission to the proposal. */
        /* The time from the proposal until the entry was committed (`replicate_us`), and until it
         * was on this node's disk (`log_us`). */
        uint64_t replicate_us, log_us;
    } timing;

    /* The remaining fields are private to the node. */

    /* The time of the submission. Once the write is proposed, the time of the proposal. */
    uint64_t since_us;
    struct raft_position proposed;
    struct forwarded {
        raft_id leader;
        raft_term term;
        uint64_t request;
    } forwarded;
    /* When a forwarded keepalive is sent again.  UINT64_MAX for other writes. */
    uint64_t repeat_ms;
    /* Before the leader answers a lease renewal, it asks a majority whether it still leads.  This
     * field is the term in which it asked, or 0 if it is not asking.  If the term has changed
     * meanwhile, the leader must ask again. */
    raft_term confirming_term;
    /* On the leader, the bytes of disk space that the write is expected to need. */
    uint64_t charge;
    bool is_admitted; /* True while the leader has reserved `charge` bytes for this write. */
    /* The error with which the write will fail if it waits for disk space in vain.  It is normally
     * ERR_NO_SPACE.  It is ERR_IDEMPOTENCY_FULL if the write itself would fit, but not the copy of
     * its result that is kept for retries with the same idempotency key. */
    enum err space_err;
    bool is_revert;
    /* The cost class, which limits how much data a transaction may read and how much it may return.
     * A write starts as NOT_EXPENSIVE, unless it reverts keys to an earlier revision or has very
     * many operations.  A write that exceeds a limit changes nothing, and is proposed again in a
     * class with higher limits. */
    enum write_cost cost;
    /* The lease clock at which the write first failed with ERR_OVERDUE, or 0. */
    uint64_t met_overdue_ms;
    /* The budget in which the write's size is currently counted, or NULL.  The leader has one queue
     * for each cost class above NOT_EXPENSIVE.  Each queue has a budget (budget.h), which limits
     * how many bytes a client may have queued. */
    struct budget *budget;
    /* The client in whose share of the pending writes this one counts, or 0 (write_shares.c). */
    uint64_t share;
    /* The progress of a read-only transaction, which may take several iterations of the event loop.
     * Such a transaction is submitted as an OP_WRITE, but bypasses the log.  NULL for any other
     * OP_WRITE. */
    struct program_state *program;
    struct command_result stored;
    /* Inline storage for `stored.results`, which saves an allocation in the common case: a single
     * result, without a value.  Otherwise the results and the bytes of their values share one heap
     * allocation. */
    struct kv_result stored_one;
};

/* A request to renew a lease.  Such a request uses both the `keepalive` and the `write` member of
 * struct op, because a follower forwards it to the leader in the form of a write. */
struct keepalive_op {
    /* The id of the lease.  Set by the submitter. */
    uint64_t lease;
    /* If true, the node reports the lease's remaining time, but does not renew it.  Set by the
     * submitter. */
    bool query_only;

    /* The node returns the lease's full time to live, and how much of that time is left. */
    uint64_t ttl_ms, remaining_ms;
    uint64_t lock_token; /* See lock_token_of_lease. */
};

/* ---- reads */

enum consistency {
    CONSISTENCY_LINEARIZABLE,
    /* Like a linearizable read, but the leader skips the round of heartbeats while it holds a
     * leader lease.  This is safe only if the nodes' clocks run at nearly the same speed (thesis
     * 6.4.1). */
    CONSISTENCY_LEASE,
    /* Reads this node's state without asking the leader.  After a restart, the result may even be
     * older than results that this node returned before the restart.  The node does ask the leader
     * before it refuses the read for a future revision or a missing permission. */
    CONSISTENCY_STALE,
    /* Like CONSISTENCY_STALE, but the result is never older than an earlier result from this node,
     * including that of a write while the node can reach a majority.  A restart can set the node's
     * state back.  So after a restart, the read is done as a linearizable read until the node has
     * caught up with the cluster. */
    CONSISTENCY_SERIALIZABLE,
    /* The read is linearizable while a leader is known. Without a leader, it is treated as
     * CONSISTENCY_SERIALIZABLE instead of failing. */
    CONSISTENCY_AVAILABLE,
};

/* Some requests wait until this node's state is recent enough.  This enum says what
 * src/node/requests/reads/reads.c does with the request once the wait is over. */
enum read_stage {
    READ_STATE,
    /* The wait is over, but the read is too large to do at once.  It continues in parts, over
     * several iterations of the event loop. */
    READ_LARGE,
    /* The request comes from a follower, which has asked this node, the leader, for a read index.
     * It reads no data, and completes as soon as the index is confirmed. */
    READ_INDEX_ONLY,
    /* The request, which may be a write, waits like a linearizable read until this node has applied
     * all committed entries.  The request then goes to node->on_barrier_passed.  There are two
     * uses:
     *   - To check the request's permissions against the latest roles and tokens.
     *   - To confirm that the leader still leads, before it answers a lease keepalive. */
    READ_BARRIER,
    /* The permission check has failed against this node's state, which may be out of date.  The
     * request waits until this node has caught up, and is then checked again. */
    READ_AUTH_RECHECK,
};

/* Says which revision of the store a read sees, and how up to date this node must be first.
 * Requests other than reads have this struct too, because they may also have to wait until this
 * node has caught up. */
struct read_point {
    /* The submitter sets the following fields. */
    enum consistency consistency;
    uint64_t min_revision; /* If not 0, the read waits until the store has this revision. */
    /* If this field is not 0, the node starts sweeping at once, and the read waits until the sweep
     * has reached this revision. */
    uint64_t min_swept_revision;
    /* A read that accepts stale data fails with ERR_TOO_STALE if the node's state may be more than
     * this many milliseconds out of date.  UINT64_MAX accepts any age. */
    uint64_t max_stale_ms;
    /* OP_GET and OP_LIST wait until this revision exists, and read the keys as of that revision.  0
     * selects the latest revision. */
    uint64_t revision;
    /* A point in the past, such as a date or an age.  An age waits for the cluster's clock.
     * OP_RESOLVE converts this point to a revision.  OP_GET and OP_LIST read the keys as of this
     * point, unless `revision` is set.  OP_BARRIER only checks that a revision is not in the
     * future. */
    struct when at;
    /* A transaction makes several changes under one revision.  If `sub` is not 0, OP_GET and
     * OP_LIST see everything up to `revision`, plus the first `sub` changes of the next
     * revision. */
    uint32_t sub;
    /* True if this OP_GET or OP_LIST continues an earlier read, for example to get the next page.
     * The request then succeeds even if `revision` has been compacted meanwhile, as long as this
     * node has not yet erased the compacted data from its disk.  The request also asks the node to
     * delay that erasure a little.  It needs no read index, because the earlier read has chosen the
     * revision, and the data at a revision never changes. */
    bool resumed;

    /* The node returns the result of a read in the following fields.  Other requests leave them
     * unchanged. */

    /* An upper bound on how stale the returned data is.  It is 0 for a linearizable read. */
    uint64_t staleness_ms;
    /* The revision that OP_GET or OP_LIST has read, with two exceptions:
     *   - After ERR_COMPACTED, it is the oldest revision that can still be read.
     *   - After ERR_OUT_OF_RANGE, it is the latest revision.  That error means that the request's
     *     field `at` named a future revision. */
    uint64_t seen_revision;
    /* The time stamp of `seen_revision`. It is set for OP_RESOLVE, and after ERR_COMPACTED or
     * ERR_OUT_OF_RANGE.  An OP_BARRIER with an age in `at` returns the cluster's time here. */
    uint64_t seen_time_ms;
    struct when_choices choices; /* Set if `at` was refused with ERR_BAD_REQUEST. */
    /* Where the time went, summed over all submissions of this op. */
    struct read_timing {
        uint64_t catch_up_us; /* Waiting for a read index, and for the state to be recent enough. */
        uint64_t disk_us;     /* Waiting for pages that are fetched in the background. */
        uint64_t turn_us, scan_us; /* A large read's wait for its slices, and those slices. */
    } timing;

    /* The remaining fields are private to the node. */
    uint64_t *timed; /* The field of `timing` that has been running since `timed_us`, or NULL. */
    uint64_t timed_us;
    enum read_stage stage;
    /* On the leader, the question with which a follower has passed the request on, or zeros. */
    struct raft_question question;
    raft_index index; /* The read index: the read waits until this log entry is applied. */
    /* OP_GET and OP_LIST read the state as it was at this position in the history.  The position is
     * chosen when the read begins.  Until then, `view.revision` is 0. */
    struct kv_position view;
    /* The lease clock when the read first ran, or 0.  The read waits for the keys that were overdue
     * then, but not for later ones, which could keep it waiting for ever. */
    uint64_t lease_clock_ms;
    /* `lease_clock_ms` while any key is overdue by that clock, and otherwise 0. */
    uint64_t overdue_ms;
    /* A read that does not visit all keys of its range first searches the overdue keys for one in
     * that range.  `due` is the progress of that search. */
    bool searches_overdue;
    struct due_cursor due;
    /* The request's original deadline, saved while `stage` is READ_AUTH_RECHECK.  That stage has a
     * shorter deadline. */
    uint64_t saved_deadline_ms;
    /* If not 0, an OP_GET needs disk pages that are being read in the background. It tries again
     * when the state store's counter `pages_fetched` has reached this value. */
    uint64_t awaited_pages;
    uint32_t page_waits; /* How many times the OP_GET has waited for disk pages. */
};

struct get_op {
    /* The key to read.  This is the only input; the node sets the other fields. */
    struct slice key;
    struct kv_item item;    /* The key's value and metadata. item.key is left empty. */
    struct key_lease lease; /* Describes the lease that the key is bound to, if any. */
    struct blob *buffer;    /* Owns the bytes of item.value. Private to the node. */
};

/* A request for one page of keys.  The node fills the page up to the query's `limit` or
 * `bytes_max`, unless the range of keys ends first.  That may take several iterations of the event
 * loop. */
struct list_op {
    struct list_query query; /* The submitter sets only this field and the next. */
    bool with_leases;        /* If true, the node also fills in `leases`. */
    /* The keys that were found. If page.more is true, op_next_page prepares the request for the
     * next page. */
    struct list_result page;
    /* An array with one lease for each item of `page`, or NULL if none of the items has a lease. */
    struct key_lease *leases;
    /* The node may pause while it fills in `leases`, and these fields say where to continue.
     * `n_leases` is the number of items done, and `leases_at` is the byte offset of the next item
     * in `page`.  Private to the node. */
    uint32_t n_leases;
    size_t leases_at;
    /* op_next_page stores the key at which to continue here, and points query.after at it.
     * Private to the node. */
    struct blob *after;
};

/* A request for one page of the history of changes.
 *
 * Like other reads, it also uses the `read` member of struct op.  For the first page, set
 * read.revision to 0.  The node then returns the store's current revision in read.seen_revision.
 * For each later page, pass that number in read.revision, and the node returns it unchanged. */
struct history_op {
    struct history_query query;
    struct history_result page;
};

struct resolve_op {
    /* The oldest revision that can still be read, and its time stamp.  The node sets `oldest` even
     * if the request fails with ERR_COMPACTED.
     *
     * The main result of OP_RESOLVE, the revision for a given time or age, is in
     * op->read.seen_revision. */
    struct moment oldest;
};

struct auth_list_op {
    /* The submitter sets `own` and `user`, and the node sets `list`. */
    /* If true, the result lists only the token that the caller used, if any, and that token's
     * roles. */
    bool own;
    /* The name of a user whose token and roles to list in place of the caller's, or empty.  Ignored
     * unless `own` is true.  A login uses this to look up the user whose password it must check. */
    struct slice user;

    struct auth_list *list; /* The node returns the roles and tokens here. */
};

/* The result of OP_QUOTA_LIST, sorted by prefix.  A client without AREA_OPERATE gets only the
 * quotas under whose prefixes it may read every key. */
struct quota_list_op {
    uint32_t n;
    struct quota_info *at; /* The bytes of the prefixes are in the same allocation. */
};

struct lease_entry {
    struct lease_info info;
    uint64_t n_keys;
};

/* A request for one lease and a page of its keys.  Each page is read from the latest state, so keys
 * may appear or disappear between two pages. */
struct lease_get_op {
    /* The lease to read.  The submitter sets this field and `after`. */
    uint64_t id;
    /* The page begins after this key, or at the first key if this is NULL. op_clear releases the
     * reference. */
    struct blob *after;

    /* The node returns its result in the following fields. */
    bool found;
    struct lease_entry entry;
    /* The names of the lease's keys, without values. If keys.more is true, op_next_page prepares
     * the request for the next page. */
    struct list_result keys;
};

/* Lists leases, except those that were created implicitly for one key with a time to live.  Submit
 * the same request again to get the next page.
 *
 * A client that may read all keys sees every lease.  Any other client sees a lease only if the
 * client has created it, or if the lease has keys and the client may read each of them. */
struct lease_list_op {
    /* The submitter sets `after` and `limit`. */

    /* Only leases with a higher id than this are listed.  The node then advances this field past
     * the leases of this page, so that the same request can fetch the next page. */
    uint64_t after;
    uint32_t limit; /* The most leases to return, from 1 to PAGE_KEYS_MAX. */

    /* The node returns `n` leases in the array `at`, and sets `more` if further leases exist. */
    uint32_t n;
    struct lease_entry *at;
    bool more;
};

/* ---- watches */

/* The state of one client's watch: a range of keys, and a position in the history of changes.
 *
 * A watch is a series of OP_WATCH requests with the same cursor.  Each request returns about
 * WATCH_BYTES of the next changes, and advances the position.  So no change is lost or repeated,
 * and a slow client holds no memory in the node. */
struct watch_cursor {
    /* The watch covers keys with lower <= key < upper. An empty `upper` means no upper bound. */
    struct slice lower, upper;
    /* If not empty, only keys that match this pattern (pattern.h) are reported. */
    struct slice match;
    /* The position in the history at which the next request starts reading.  Between two requests,
     * the caller may rewind `next` in order to receive changes again.
     *
     * A new watch fails with ERR_COMPACTED if `next` has been compacted.  But compacted changes
     * stay on disk for a while, and a running watch may keep reading them.  It gets ERR_COMPACTED
     * once the node may have deleted them. */
    struct kv_position next;
    bool previous;  /* If true, each change includes the key's previous value and metadata. */
    bool keys_only; /* If true, the changes come without values. */
    /* If true, the request completes even if nothing has changed, instead of waiting for a
     * change. */
    bool no_wait;
    /* If true, the request fails with ERR_NO_LEADER when this node has had no leader for several
     * seconds. */
    bool needs_leader;

    /* Changes from this revision on can be reported together with the value that they replaced.
     * For a change before this revision, compaction may have deleted that value before the watch
     * began.  The submitter leaves this field at 0, and the node sets it in the first OP_WATCH with
     * this cursor. */
    uint64_t previous_from;
    uint64_t search_debt; /* The submitter leaves it at 0.  See struct changes_query. */
};

struct watch_op {
    /* The submitter sets `cursor` and `connection`. */
    struct watch_cursor *cursor;
    /* A small number that identifies the client's connection, or 0.  The node tries to complete the
     * watches of one connection together, so that their events can be sent with one write. */
    uint32_t connection;

    /* The node returns the changes to the watched keys here, oldest first.  Read them with
     * encoded_items_next_change.  The bytes belong to the shared change_page in the next field, so
     * do not change or free them.
     *
     * All changes of one revision are returned together, unless they exceed WATCH_REVISION_BYTES.
     * The next OP_WATCH then continues with the rest. */
    struct encoded_items changes;
    /* A counted reference to the memory that holds `changes`, which other watches may share
     * (change_page.h).  NULL if there are no changes. */
    struct change_page *page;
    uint64_t oldest; /* After ERR_COMPACTED, the oldest revision at which a watch can begin. */
    raft_term term;  /* The node's current Raft term, which etcd's watch responses include. */

    /* The remaining fields are private to the node (src/node/requests/watches/watches.c). */
    struct topic *topic;
    /* True until the node has made its first search for changes that match this request. */
    bool is_new;
    struct parked parked;
};

/* ---- the cluster */

struct info_op {
    struct leader_view *view; /* The node returns the leader's description of the cluster here. */
    /* On a follower, the id of the message that asks the leader for `view`.  The submitter must not
     * touch this field. */
    uint64_t request;
};

enum change_stage {
    /* The request waits to be started by the leader, or to be forwarded to the leader. */
    CHANGE_WAITING,
    /* The leader is checking that enough members are alive, by waiting for them to store a new log
     * entry.  The wait began at change_op.asked_ms, and change_op.index is the log's last index at
     * that time, plus 1.  A request is also in this stage while a new leader holds it back to apply
     * the entries of earlier terms first. */
    CHANGE_CHECKING_QUORUM,
    /* The leader waits until the configuration in the log entry `index` is applied. */
    CHANGE_PROPOSED,
    /* This follower has sent the request to the leader, and waits for the reply. */
    CHANGE_FORWARDED,
    /* The request waits for a leadership transfer, until a node other than `old_leader` is the
     * leader.  If `old_leader` still leads at `transfer_until_ms`, the request fails with
     * ERR_TIMEOUT. */
    CHANGE_TRANSFERRING,
};

/* A request to change the members or the leader. It is safe to retry after an unknown outcome. A
 * transfer of leadership (MEMBER_TRANSFER_LEADER) completes when the new leader is known. */
struct change_op {
    const struct member_change *request;
    /* True if a follower has forwarded the request.  If this node loses the leadership, it fails
     * the request with ERR_NO_LEADER, and the follower asks the next leader. */
    bool is_from_follower;
    /* The result: the cluster's configuration after the change, and its leader at that moment. */
    struct configuration *configuration;
    raft_id leader;
    raft_id unhealthy; /* With ERR_QUORUM_AT_RISK, the voter that is least healthy, or 0. */

    /* The remaining fields are private to the node. */
    enum change_stage stage;
    uint64_t asked_ms, transfer_until_ms;
    raft_index index;
    raft_id old_leader;
    struct forwarded forwarded;
    bool may_be_in_log; /* An earlier leader got the request, and may have proposed it. */
};

/* ---- backups
 *
 * A client opens a backup, reads its bytes, and closes it. The backup contains no version of a key
 * that was already compacted when the backup was opened. If BACKUPS_MAX backups are open, opening
 * another fails with ERR_OVERLOADED.
 *
 * The node itself may close a backup if its client has stopped reading, or if writes need the disk
 * space that the backup holds. Further reads then fail. Backup requests ignore their deadline, but
 * a request that waits to open a backup can be cancelled. */

/* The result of OP_BACKUP_OPEN.  The node sets both fields.  Pass `id` to OP_BACKUP_READ and
 * OP_BACKUP_CLOSE. */
struct backup_open_op {
    uint64_t id;
    struct snapshot_info info;
};

/* A request to read part of an open backup.  Only one read may be pending for each backup. */
struct backup_read_op {
    /* The submitter sets `id`, `offset` and `size`. */
    uint64_t id, offset;
    /* The number of bytes to read, at most SNAPSHOT_CHUNK_MAX.  The read must not go beyond the end
     * of the backup. */
    size_t size;

    struct blob *bytes;
};

struct backup_close_op {
    uint64_t id;
};

/* A request for the applied log entries that follow a given entry. */
struct entries_op {
    /* The submitter sets the following fields. */

    /* True if `after` is set: the result then has the entries that follow that index.  If false,
     * the result has no entries, and reports only where the applied log ends. */
    bool has_after;
    raft_index after;
    /* Set by a client that makes a continuous backup, if it has stored everything up to `after`.
     * The node then uses `after` to measure how far that backup lags behind. */
    bool is_stored;

    struct entry_block block; /* The node returns the result here. */
    unsigned char *buffer;    /* Owns the bytes of block.records.  Private to the node. */
};

/* ---- defragmentation
 *
 * Requests that arrive during a defragmentation wait, and all share the next one. They ignore their
 * deadline. After a success, the node's files contain no version of a key that was already
 * compacted when the request was submitted. After a failure, the request's `why` may have a
 * message. */

struct defrag_op {
    /* The total size of the node's log file and state file, before and after the defragmentation.
     * The node sets both fields. */
    uint64_t bytes_before, bytes_after;
    enum shortage shortage; /* After ERR_NO_SPACE, this says which resource ran out. */
};

/* ---- the fields that all requests share */

struct op {
    /* The submitter sets the fields from `type` to `user`. */
    enum op_type type;
    /* If true, only the leader should serve this request.  If another node leads and its HTTP
     * address is known, the request fails at once with `elsewhere` set.  The caller can then
     * redirect its client to the leader. */
    bool at_leader;
    /* Any thread may set this flag at any time to cancel the request:
     *   - A watch, a wait for a lock and a pause end as if their deadline had passed.
     *   - A write that may already have been applied ignores the flag.
     *   - Other writes, and reads, soon fail.  Cancellation has no error code of its own, so they
     *     report ERR_OVERLOADED or ERR_NO_LEADER. */
    atomic_bool cancelled;
    uint64_t deadline_ms; /* The time at which the request times out, on the monotonic clock. */
    /* Any number that identifies the client.  The node serves the large reads and expensive writes
     * of different clients in turn, so that one client cannot starve the others. */
    uint64_t client;
    uint64_t team; /* Set by the node before such a turn (statemachine_team).  0 means alone. */
    /* The client's credential, which the node checks.  The comment titled "Authorization", below
     * this struct, describes the checks. */
    struct credential credential;
    /* Permissions that the request requires in addition to those that its type implies. */
    struct auth_need need;
    struct read_point read;
    /* When the request completes, the node fills these structs (node.h) with its status, its view
     * of the cluster and its statistics.  Each pointer may be NULL. */
    struct node_status *status;
    struct node_cluster *cluster;
    struct node_stats *stats;
    /* The node calls this once when the request has ended, on the event loop's thread. The call may
     * happen before node_submit returns. */
    void (*done)(struct op *op);
    void *user;

    /* The node sets the fields from `err` to `work`. The result in the union is valid only if
     * `err` is OK, unless a field's comment says otherwise. */
    enum err err; /* ERR_CORRUPT and ERR_IO mean that the node could not read its state. */
    /* Says whether a write, a keepalive or a membership change took effect. */
    enum outcome outcome;
    /* True if the request failed with ERR_NO_LEADER because the submitter set `at_leader` and
     * another node is the leader.  The leader's address is then in op->status->leader_http. */
    bool elsewhere;
    /* True if this node does not know the credential, and could not catch up.  `why` says why. */
    bool is_unverified;
    /* After ERR_FORBIDDEN, this names the missing permission. After other errors, it is a message
     * for the client, or NULL. */
    char *why;
    /* The name of the client's token, or "root", or "" if the client was not identified. */
    const char *identity;
    /* The node adds its work for the request here, in the units of WORK_PER_US.  It leaves out the
     * read of a single key.  Only the submitter resets the sum. */
    uint64_t work;

    TAILQ_ENTRY(op) link; /* The node links pending requests into its queues with this field. */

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
        struct quota_list_op quotas;
        struct lease_get_op lease;
        struct lease_list_op leases;
        struct watch_op watch;
        struct lock_turn *turn;
        struct parked pause;
        struct info_op info;
        struct change_op change;
        struct backup_open_op backup_open;
        struct backup_read_op backup_read;
        struct backup_close_op backup_close;
        struct entries_op entries;
        struct defrag_op defrag;
    };
};

/* Authorization
 *
 * The kind of a request's credential (auth.h) decides how the request is checked:
 *   - CREDENTIAL_UNCHECKED (the node runs without --auth) may do everything.  But such a request is
 *     refused once a client has enabled authentication through etcd's API.
 *   - CREDENTIAL_ROOT may do everything while its token is valid.
 *   - Any other request fails with ERR_UNAUTHENTICATED if its token is unknown, expired or wrong.
 *     It fails with ERR_FORBIDDEN unless the client has the permission in this table.
 *     The AREA_* constants (auth.h) are permissions for administrative tasks.
 *
 *   request type            required permission
 *   OP_GET                  read on the key
 *   OP_LIST                 read on the query's whole range
 *   OP_HISTORY              read on the key or the prefix
 *   OP_LEASE_GET            read on each of the lease's keys that it returns
 *   OP_KEEPALIVE            write on all keys of the lease, unless `query_only` is set
 *   OP_WATCH                read on its range, rechecked on completion and when roles change
 *   OP_LOCK_TURN            the same, on the lock's prefix
 *   OP_AUTH_LIST            AREA_AUTH, unless it lists only the client's own token and roles
 *   OP_WRITE                see below
 *   OP_CHANGE (of members)  AREA_MEMBERS
 *   OP_BACKUP_OPEN, _READ   AREA_BACKUP
 *   OP_ENTRIES              AREA_BACKUP
 *   OP_DEFRAG               AREA_OPERATE
 *   any type                also the permissions in the request's `need` field
 *
 * An OP_WRITE is checked when it is applied, and needs the permission for each of its operations.
 * For example, a get needs read, and a prefix delete needs write on the prefix.  A transaction also
 * needs the permissions for its comparisons, and for the branch that is not taken.  Ending a lease,
 * or binding a key to it, needs write on all keys of the lease.  Changing roles or tokens needs
 * AREA_AUTH, and changing quotas needs AREA_OPERATE.
 *
 * A request is checked at submission, and again when the node reads the state for it.  The local
 * state may be outdated.  So before the node reports a denial, it catches up with the leader and
 * checks once more.  Catching up takes at most a few election timeouts, and at most
 * AUTH_RECHECKS_MAX requests can wait for it at a time.
 *
 * A linearizable read, a write and an OP_CHANGE see every change to roles and tokens that was
 * acknowledged before their submission.  Backups, OP_INFO and OP_STATUS are checked only against
 * the local state.  To check them against the latest state, first submit an OP_BARRIER with the
 * same `need`.
 *
 * To change roles and tokens, submit an OP_WRITE with a command such as command_encode_role.  That
 * works even if auth is off. */

/* Frees everything that the request owns, and zeroes its union. Shared fields such as `type` and
 * `done` keep their values. */
void op_clear(struct op *op);
/* Frees only the request's result.  The next node_submit of this request would free it anyway.  So
 * call this only to release the memory early, if the request will not be submitted again soon. */
void op_clear_result(struct op *op);
/* Turns a completed OP_LIST or OP_LEASE_GET into the request for its next page, and frees the
 * current page. Call only if the page has `more` set. An OP_LIST continues at the same revision. */
void op_next_page(struct op *op);
/* Makes an OP_GET or OP_LIST see exactly the changes before the position `view` (kv.h).  For
 * example, { .revision = 8, .sub = 3 } shows everything up to revision 7, plus the first three
 * changes of revision 8.  Use this to let a further read see the same data as an earlier one. */
static inline void op_read_at(struct op *op, struct kv_position view)
{
    op->read.revision = view.revision - 1;
    op->read.sub = view.sub;
    op->read.resumed = true;
}

/* These two functions store a copy of `result` or of the error message `why` in the request.  `why`
 * may be NULL. */
void op_set_write_result(struct op *op, const struct command_result *result);
void op_set_why(struct op *op, const char *why);

static inline bool op_is_write(const struct op *op)
{
    return op->type == OP_WRITE || op->type == OP_KEEPALIVE;
}

/* Returns true if the request is a write that the node may delay until it can succeed. */
static inline bool op_waits_for_condition(const struct op *op)
{
    return op->type == OP_WRITE && op->write.wait_until_ms != 0;
}

static inline bool op_waits_for_change(const struct op *op)
{
    return op->type == OP_WATCH || op->type == OP_LOCK_TURN;
}

/* Returns true for a keepalive that waits for a majority to confirm the leader. */
static inline bool op_is_confirming_keepalive(const struct op *op)
{
    return op_is_write(op) && op->write.confirming_term != 0;
}

static inline bool op_is_read(const struct op *op)
{
    return op->type >= OP_BARRIER && op->type <= OP_LEASE_LIST;
}

/* Returns the state machine's result, or NULL if there is none or the request is not a write. */
static inline const struct command_result *op_write_result(const struct op *op)
{
    return op_is_write(op) ? op->write.result : NULL;
}

#endif
