/* leases.c - renews leases, and ends them when their time is up.
 *
 * There are two kinds of lease.  The first is an *own lease*, which a put with a time to live
 * creates for its one key.  The lease's deadline is replicated, and the state machine checks it
 * against a replicated clock (lease_clock.h).  The leader only has to propose a COMMAND_EXPIRE at
 * the right time.
 *
 * The second is a *granted lease*, which a client requests, and renews with keepalives.  The leader
 * alone decides when such a lease expires, by its monotonic clock.  The client may rely on the
 * lease for the full time to live, counted from when it *sent* its last successful keepalive.
 * These rules keep that promise, even if the leader changes:
 *
 *   - The leader answers a keepalive only after a majority has confirmed that it still leads, as
 *     for a linearizable read.  So any later leader was elected after the keepalive was sent.
 *   - A new leader gives each lease its full time again, minus any time in which the lease
 *     certainly had no keepalive.  The log shows such times, because a lease's first keepalive in
 *     each term is logged.
 *   - Once the leader has decided to end a lease, it answers no request about that lease until the
 *     end is applied.  It cannot renew the lease, because the entry may be applied at any moment.
 *     Nor can it report the end, because the entry may be lost, and the next leader may renew.
 *   - A new leader answers keepalives only after it has applied or examined all entries of earlier
 *     terms, because one of those entries may end the lease.
 *   - A leader may lose its leadership after it has queued the expiry of a lease, but before it has
 *     proposed that expiry.  It then drops the expiry, and does not propose it in a later term,
 *     because another leader may have renewed the lease in between.
 *
 * A keepalive does not wait for another client's large write (slow_entry.h). */
#include <node/requests/leases/leases.h>

#include <auth/auth.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/err.h>
#include <node/replication/lease_clock.h>
#include <node/requests/leases/expiry_backlog.h>
#include <node/requests/leases/lock_token.h>
#include <node/requests/leases/slow_entry.h>
#include <node/requests/reads/reads.h>
#include <node/requests/writes/writes.h>
#include <node/shared/modes.h>
#include <node/shared/timeouts.h>
#include <raft/raft.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_auth.h>
#include <statemachine/statemachine_import.h>
#include <statemachine/statemachine_leases.h>
#include <wire/command/command.h>
#include <wire/command/command_lease.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>

#include <stdlib.h>

/* ---- deadlines
 *
 * Keepalives are not logged, so a new leader cannot know how much of a lease's time is left.  If it
 * simply restarted every lease, frequent elections would keep an abandoned lease alive forever.
 *
 * So a lease records the lease clock (lease_clock.h) when it is granted, and at the first entry of
 * a term after the one in which it was last renewed.  The lease is then called *timed*.  A new
 * leader subtracts the recorded value from the clock, and so knows for how long the lease has
 * certainly had no keepalive.  The first keepalive in a term is answered only after a log entry has
 * erased that value.
 *
 * docs/internals/REQUESTS.md, "Leases", shows why no lease ends early, and how late it may end. */

static uint64_t full_ttl_ms(const struct lease *lease)
{
    return lease_ttl_with_drift_ms(lease->info.ttl_ms);
}

/* Returns the time at which a granted lease expires unless it is renewed. */
static uint64_t leases_due_ms(const struct node *node, const struct lease *lease, uint64_t now_ms)
{
    if (lease->term == node->term)
        return lease->due_ms;
    if (lease->renewal != LEASE_SILENT || lease->info.granted > node->term_first_index ||
        statemachine_applied_term(node->sm) != node->term)
        return now_ms + full_ttl_ms(lease);
    uint64_t clock_ms =
        lease->silent_since_ms + full_ttl_ms(lease) + statemachine_election_ms(node->sm);
    return min_u64(lease_clock_reaches(node, clock_ms), node->led_since_ms + full_ttl_ms(lease));
}

/* ---- keepalives */

void leases_encode_keepalive(struct op *op)
{
    blob_unref(op->write.command);
    op->write.command = command_encode_keep_lease(op->keepalive.lease, op->keepalive.query_only);
}

void leases_decode_keepalive(struct op *op)
{
    const struct command_result *result = op->write.result;
    /* A successful keepalive has exactly one result. Only a faulty leader sends anything else. */
    if (op->err == OK && (result == NULL || result->n != 1)) {
        op_clear_result(op);
        op->err = ERR_INTERNAL;
        op->outcome = OUTCOME_UNKNOWN;
    }
    if (op->err == ERR_FORBIDDEN)
        op_set_why(op, "write on all keys of the lease");
    op->keepalive.ttl_ms = op->err == OK ? result->results->ttl_ms : 0;
    op->keepalive.remaining_ms = op->err == OK ? result->results->remaining_ms : 0;
    op->keepalive.lock_token = op->err == OK ? result->results->create_revision : 0;
}

/* Checks a keepalive for an own lease.  The lease must exist, and unless the keepalive is
 * `readonly`, the client must be allowed to renew it.  Fills `result` with the answer for the
 * client, but does not renew the lease: that takes a log entry.  Fails like `renew`. */
static enum err check_own_lease(struct node *node, const struct command *command,
                                struct kv_result *result)
{
    struct lease lease;
    enum err err = statemachine_read_lease(node->sm, command->lease.id, &lease);
    if (err == OK && !command->readonly)
        err = statemachine_authorize_lease(node->sm, lease.info.id, command->as, ACCESS_WRITE,
                                           &(uint64_t){ 0 });
    if (err != OK)
        return err;
    uint64_t passed_ms =
        saturating_sub(lease_clock_at(node, node_now(node)), lease.silent_since_ms);
    if (lease.n_keys == 0 || passed_ms >= full_ttl_ms(&lease))
        return ERR_OVERDUE;
    result->type = KV_SET;
    result->ttl_ms = lease.info.ttl_ms;
    result->remaining_ms =
        max_u64(saturating_sub(lease.info.ttl_ms, command->readonly ? passed_ms : 0), 1);
    return OK;
}

/* Returns ERR_OVERDUE if the lease is about to end, so that the answer must wait.  A lease that
 * exists has at least 1 ms left, because 0 would report it as ended. */
static enum err renew(struct node *node, const struct command *command, struct kv_result *result)
{
    uint64_t now_ms = node_now(node);
    struct lease *lease = statemachine_lease(node->sm, command->lease.id);
    if (node->role != RAFT_LEADER)
        return ERR_NO_LEADER;
    if (!statemachine_token_is_valid(node->sm, command))
        return ERR_UNAUTHENTICATED;
    bool ends = lease != NULL && lease->ending == node->term;
    if (slow_entry_may_end_lease(node, command->lease.id))
        return ERR_OVERDUE;
    if (lease == NULL)
        return check_own_lease(node, command, result);
    if (ends)
        return ERR_OVERDUE;
    /* An import from etcd gives a key a placeholder lease if the key's real lease is unknown.  A
     * placeholder cannot be renewed.  `is_implicit` is set on placeholders and on own
     * leases.  Own leases were handled above, so here the flag means a placeholder. */
    bool is_placeholder = lease->info.is_implicit;
    if (!command->readonly && is_placeholder)
        return ERR_NO_LEASE;
    if (!command->readonly) {
        enum err err = statemachine_authorize_lease(node->sm, lease->info.id, command->as,
                                                    ACCESS_WRITE, &(uint64_t){ 0 });
        if (err != OK)
            return err;
        statemachine_set_lease_due(node->sm, lease, node->term, now_ms + full_ttl_ms(lease));
        node_wake(node);
    }
    uint64_t due = leases_due_ms(node, lease, now_ms);
    result->type = KV_SET;
    result->ttl_ms = lease->info.ttl_ms;
    result->remaining_ms = due > now_ms ? min_u64(due - now_ms, lease->info.ttl_ms) : 1;
    return OK;
}

/* Extends the lease, and then asks a majority to confirm that this node is still the leader.  The
 * extension comes first, so that the lease cannot expire while the confirmation is pending.
 * Extending a lease is always safe; only the answer to the client must wait for the
 * confirmation. */
static void submit_keepalive(struct node *node, struct op *op)
{
    struct command command;
    if (command_decode(blob_slice(op->write.command), NULL, &command) == OK &&
        command.type == COMMAND_KEEP_LEASE)
        renew(node, &command, &(struct kv_result){ 0 });
    op->write.confirming_term = node->term;
    op->outcome = OUTCOME_NOT_APPLIED;
    reads_submit_barrier(node, op);
}

void leases_take_keepalives(struct node *node)
{
    for (struct op *op; node->role == RAFT_LEADER && (op = writes_take_keepalive(node)) != NULL;)
        submit_keepalive(node, op);
}

static void answer_keepalive(struct node *node, struct op *op, struct kv_result *renewed)
{
    const struct command_result result = { .revision = statemachine_revision(node->sm),
                                           .n = 1,
                                           .results = renewed };
    if (op->err == OK) {
        op->outcome = OUTCOME_APPLIED;
        op_set_write_result(op, &result);
    }
    node->complete(node, op);
}

static void finish_keepalive(struct node *node, struct op *op, bool is_logged);

/* A keepalive whose answer waits for its log entry, a COMMAND_RENEW_LEASE. */
struct logged_keepalive {
    struct node *node;
    struct op *op;
    uint64_t id;
    bool is_own;
};

static void on_renewal_logged(struct op *logged)
{
    const struct logged_keepalive waiting = *(struct logged_keepalive *)logged->user;
    struct node *node = waiting.node;
    free(logged->user);
    /* Another write may have changed the time to live while the keepalive's entry was pending. */
    const struct command query = { .lease.id = waiting.id, .readonly = true };
    struct kv_result renewed = { 0 };
    enum err err =
        logged->err == OK && waiting.is_own ? check_own_lease(node, &query, &renewed) : ERR_OVERDUE;
    if (err != ERR_OVERDUE) {
        waiting.op->err = err;
        answer_keepalive(node, waiting.op, &renewed);
    } else if (logged->err == OK || logged->err == ERR_NO_LEASE) {
        /* The commit shows that a majority has followed this node in the entry's term. */
        waiting.op->write.confirming_term = logged->write.only_term;
        finish_keepalive(node, waiting.op, logged->err == OK && !waiting.is_own);
    } else if (logged->err == ERR_NO_LEADER) {
        writes_submit(node, waiting.op);
    } else if (waiting.is_own) {
        /* An own lease is renewed by the log entry itself, so the keepalive has the same outcome
         * as that entry.  After a timeout, for example, the outcome can be unknown: the entry may
         * still commit. */
        waiting.op->outcome = logged->outcome;
        node_complete(node, waiting.op, logged->err);
    } else {
        node_complete(node, waiting.op, logged->err);
    }
    internal_op_done(logged);
}

/* Proposes a log entry for the keepalive `op` of the lease `id`, if one is needed.  Returns true if
 * it has proposed one.  In that case on_renewal_logged takes over `op`, and the caller must not
 * answer it. */
static bool log_renewal(struct node *node, struct op *op, uint64_t id)
{
    const struct lease *granted = statemachine_lease(node->sm, id);
    /* statemachine_lease returns NULL for an own lease.  NULL cannot mean a missing lease here,
     * because the caller has checked that the lease exists. */
    bool is_own = granted == NULL;
    /* The deadline of an own lease is part of the replicated state, so each keepalive needs a
     * log entry.
     *
     * For any other lease, only the first keepalive of each term is logged.  From that entry,
     * the next leader knows that the lease is in use, and grants it a full time to live again. */
    if (!is_own && granted->renewal == node->term)
        return false;
    struct logged_keepalive *waiting = memory_new(sizeof *waiting);
    *waiting = (struct logged_keepalive){ node, op, id, is_own };
    writes_submit_own(node, command_encode_renew_lease(id), op->deadline_ms, on_renewal_logged,
                      waiting);
    return true;
}

/* `is_logged` says that the keepalive's own COMMAND_RENEW_LEASE is committed. */
static void finish_keepalive(struct node *node, struct op *op, bool is_logged)
{
    struct kv_result renewed = { 0 };
    struct command command;
    if (op->write.confirming_term != node->term && node->role == RAFT_LEADER) {
        /* This keepalive has waited for a majority to confirm this node's leadership, but the
         * confirmation was requested in an earlier term.  Since then, another leader may have
         * appended an entry that ends the lease, and this node may not have applied that entry yet.
         * So request a new confirmation. */
        submit_keepalive(node, op);
        return;
    }
    op->write.confirming_term = 0;
    if (node->role != RAFT_LEADER) {
        writes_submit(node, op); /* The keepalive goes on to the next leader. */
        return;
    }
    bool is_valid = command_decode(blob_slice(op->write.command), NULL, &command) == OK &&
                    command.type == COMMAND_KEEP_LEASE;
    enum err err = is_valid ? renew(node, &command, &renewed) : ERR_BAD_REQUEST;
    if (err == ERR_OVERDUE) {
        op->write.confirming_term = node->term;
        reads_await_next_entry(node, op);
        return;
    }
    op->err = err;
    if (op->err == OK && !command.readonly) {
        if (!is_logged && log_renewal(node, op, command.lease.id))
            return;
        renewed.create_revision = lock_token_of_lease(node, command.lease.id);
    }
    answer_keepalive(node, op, &renewed);
}

void leases_confirmed(struct node *node, struct op *op)
{
    finish_keepalive(node, op, false);
}

/* ---- expiry: the leader proposes the revocation of expired leases */

enum {
    /* Estimates of processor time, in units of work.  WORK_CHECK is for recomputing one lease's
     * deadline, and WORK_EXPIRY is for proposing one lease's revocation. */
    WORK_CHECK = 8,
    WORK_EXPIRY = 128,
    /* Some renewals wait for a slow entry: those of own leases, of a lock's waiters, and at a new
     * leader that finds other writes behind it.  So a grace period, in which no lease expires,
     * follows each entry that takes at least LONG_ENTRY_MS.  The period lasts as long as the entry
     * took, but at most GRACE_MAX_MS. */
    LONG_ENTRY_MS = 100,
    GRACE_MAX_MS = 1000,
};

struct expiry {
    /* The log entry that is being applied, if applying it takes several iterations of the event
     * loop.  Otherwise 0. */
    raft_index entry;
    uint64_t since_ms;  /* When this node began to apply `entry`. */
    uint64_t resume_ms; /* No lease expires before this time. */

    /* The last term in which this leader saw no lease at all counting down.  If that is not the
     * current term, a lease from an earlier leader may still be counting down.  The leader then
     * records the passing time in the log more often, so that such a lease expires even if leaders
     * keep failing (idle_deadline). */
    raft_term no_inherited_leases_term;
    /* The earliest time at which the leader may propose the next COMMAND_EXPIRE.  It is UINT64_MAX
     * while the previous COMMAND_EXPIRE is still in progress. */
    uint64_t next_command_ms;
    /* True if the latest successful COMMAND_EXPIRE has left leases behind that are due. */
    bool has_backlog;
    struct expiry_backlog backlog;
};

void leases_start(struct node *node)
{
    node->expiry = node_alloc(node, sizeof *node->expiry);
}

void leases_stop(struct node *node)
{
    expiry_backlog_clear(&node->expiry->backlog);
}

/* Returns true if lease expiry is suspended, because this node is applying a slow entry or has just
 * finished one.
 *
 * A client that is waiting for an answer sends no further keepalives, so its lease could run out
 * although the client is healthy.  The suspension gives the client time to get its answer and renew
 * the lease. */
static bool is_suspended(struct node *node, uint64_t now_ms)
{
    struct expiry *expiry = node->expiry;
    raft_index entry = statemachine_applied(node->sm) + 1;
    if (expiry->entry != 0 && now_ms - expiry->since_ms >= LONG_ENTRY_MS)
        expiry->resume_ms = now_ms + min_u64(now_ms - expiry->since_ms, GRACE_MAX_MS);
    if (expiry->entry != entry)
        expiry->since_ms = now_ms;
    expiry->entry = statemachine_is_applying(node->sm) ? entry : 0;
    return now_ms < expiry->resume_ms;
}

static void propose_expiry(struct node *node, struct lease *lease, uint64_t now_ms)
{
    struct lease_info info = lease->info;
    info.granted = lease_grant_index(lease);
    if (lease->ending != node->term)
        node->stats.leases_expired++;
    lease->ending = node->term;
    statemachine_set_lease_due(node->sm, lease, node->term, now_ms + node_retry_ms(node));
    writes_submit_own(node, command_encode_expiry(&info), now_ms + node_retry_ms(node), NULL, NULL);
}

/* Returns the time at which the leader must next check `lease`.  0 means immediately. */
static uint64_t next_check_ms(const struct node *node, const struct lease *lease)
{
    /* A deadline that was set in an earlier term is invalid, and must be recomputed. */
    return lease->term == node->term ? lease->due_ms : 0;
}

/* ---- COMMAND_EXPIRE, which deletes the keys that are due, and records the time in an idle log
 *
 * The time between a leader's last entry and the next election can be lost.  It does not count
 * against granted leases, and if no majority knows the time, it may not be on the lease clock at
 * all.  Leases then end later by as much.  To bound that loss, the leader does not let the log stay
 * idle for long while a lease is counting down. */

enum {
    /* The pause between COMMAND_EXPIRE entries, unless there is a backlog.  Keys that expire during
     * the pause share one entry, instead of costing one entry each. */
    COMMAND_INTERVAL_MIN_MS = 20,
    /* To limit the time that is lost if the leader fails, the log may stay idle for only
     * 1/IDLE_TTL_DIVISOR of the time until the next expiry: for example, 10 s if a lease has 80 s
     * left. */
    IDLE_TTL_DIVISOR = 8,
    /* The leader normally waits at least this long after the last log entry before it appends an
     * entry just to record the passing time.  A client that writes every second thus causes no
     * extra entries. */
    IDLE_MIN_MS = 2000,
    /* A leader that was elected a time T ago lets the log stay idle for at most T /
     * IDLE_TERM_DIVISOR, even if that is less than IDLE_MIN_MS.  Otherwise a series of short-lived
     * leaders might append no entry, so the leases' clock would stand still and no lease would
     * expire. */
    IDLE_TERM_DIVISOR = 20,
};

/* Estimates the time from the last applied log entry until the next expiry that a change of leader
 * could delay.  Returns UINT64_MAX if there is none.  The estimate covers:
 *   - keys that were put with a time to live;
 *   - leases that have had no keepalive in this term.
 *
 * The other leases are left out, because the next leader gives them a full time to live anyway. */
static uint64_t shortest_countdown_ms(const struct node *node)
{
    uint64_t next_ms = statemachine_next_key_expiry(node->sm);
    uint64_t key_expiry_ms = next_ms != UINT64_MAX
                                 ? saturating_sub(next_ms, statemachine_lease_clock(node->sm))
                                 : UINT64_MAX;
    /* The shortest time to live among the leases that have had no keepalive in this term.  Such a
     * lease may have less time left than that, but a rough estimate is enough here. */
    uint64_t unrenewed_ttl_ms = statemachine_silent_ttl_ms(node->sm);
    return min_u64(key_expiry_ms, unrenewed_ttl_ms);
}

/* Returns the time by which the leader must append an entry to an idle log, or UINT64_MAX if no
 * entry is needed. */
static uint64_t idle_deadline(const struct node *node)
{
    uint64_t countdown_ms = shortest_countdown_ms(node);
    uint64_t last_entry_ms = lease_clock_last_entry_ms(node);
    uint64_t max_idle_ms = max_u64(countdown_ms / IDLE_TTL_DIVISOR, IDLE_MIN_MS);
    if (countdown_ms == UINT64_MAX)
        return UINT64_MAX;
    bool may_have_inherited_leases = node->expiry->no_inherited_leases_term != node->term;
    /* If every leader failed within `max_idle_ms`, no time would be recorded, and no lease would
     * expire.  So a newly elected leader lets the log idle only for a fraction of its time in
     * office. */
    if (may_have_inherited_leases)
        max_idle_ms =
            min_u64(max_idle_ms, (last_entry_ms - node->led_since_ms) / IDLE_TERM_DIVISOR);
    return last_entry_ms + max_u64(max_idle_ms, COMMAND_INTERVAL_MIN_MS);
}

/* Returns the earliest time at which a key that was put with a time to live may expire, or
 * UINT64_MAX if there is no such key. */
static uint64_t first_key_deadline(const struct node *node)
{
    uint64_t next_ms = statemachine_next_key_expiry(node->sm);
    return next_ms != UINT64_MAX ? lease_clock_reaches(node, next_ms) : UINT64_MAX;
}

static uint64_t command_deadline(const struct node *node)
{
    uint64_t due_ms = node->expiry->has_backlog || statemachine_leases_need_entry(node->sm)
                          ? 0
                          : min_u64(first_key_deadline(node), idle_deadline(node));
    return max_u64(due_ms, node->expiry->next_command_ms);
}

static void on_expire_done(struct op *op)
{
    struct node *node = op->user;
    struct expiry *expiry = node->expiry;
    /* `has_backlog` says that expired keys remain.  Update it only if this COMMAND_EXPIRE
     * succeeded.  After a failure, such as a timeout, the flag must stay set if it was: otherwise
     * leases_run would free `expiry->backlog`, a sorted list of those keys that is expensive to
     * rebuild. */
    if (op->err == OK)
        expiry->has_backlog =
            statemachine_next_key_expiry(node->sm) <= statemachine_lease_clock(node->sm);
    bool has_more =
        op->err == OK && (expiry->has_backlog || statemachine_leases_need_entry(node->sm));
    expiry->next_command_ms = has_more ? 0 : node_now(node) + COMMAND_INTERVAL_MIN_MS;
    if (op->err == OK)
        node->stats.leases_expired += op->write.result->results[0].deleted;
    internal_op_done(op);
}

static void propose_command_if_due(struct node *node, uint64_t now_ms)
{
    if (shortest_countdown_ms(node) == UINT64_MAX)
        node->expiry->no_inherited_leases_term = node->term;
    if (now_ms < command_deadline(node))
        return;
    /* The time of the next key expiry is cached, and is too early if that key has since been
     * deleted or renewed.  So recompute it with statemachine_find_next_key_expiry, and return if
     * COMMAND_EXPIRE is not due after all.  A read error can be ignored here, because applying the
     * command reports a damaged state. */
    if (now_ms >= first_key_deadline(node) &&
        statemachine_find_next_key_expiry(node->sm, &node->work) == OK &&
        now_ms < command_deadline(node))
        return;
    struct blob *command = node->expiry->has_backlog
                               ? expiry_backlog_next_command(node, &node->expiry->backlog)
                               : command_encode_expire();
    if (command == NULL)
        return;
    node->expiry->next_command_ms = UINT64_MAX;
    writes_submit_own(node, command, now_ms + node_retry_ms(node), on_expire_done, node);
}

/* ---- work per loop iteration */

/* Returns true if this node may now propose the expiry of leases and keys.  Only the leader does
 * that, and only once it has applied all entries of earlier terms.  Nothing expires during a
 * shutdown or an import from etcd. */
static bool may_expire(const struct node *node)
{
    return node->role == RAFT_LEADER && modes_can_begin_background_work(node) &&
           statemachine_applied_term(node->sm) == node->term &&
           !statemachine_is_importing(node->sm);
}

void leases_run(struct node *node)
{
    uint64_t now_ms = node->now_ms;
    if (!node->expiry->has_backlog || !may_expire(node))
        expiry_backlog_clear(&node->expiry->backlog);
    if (is_suspended(node, now_ms) || !may_expire(node))
        return;
    propose_command_if_due(node, now_ms);
    for (struct lease *lease = statemachine_first_due(node->sm);
         lease != NULL && next_check_ms(node, lease) <= now_ms;
         lease = statemachine_first_due(node->sm)) {
        uint64_t due = leases_due_ms(node, lease, node_now(node));
        if (!node_spend(node, due > now_ms ? WORK_CHECK : WORK_EXPIRY))
            return;
        if (due > now_ms)
            statemachine_set_lease_due(node->sm, lease, node->term, due);
        else
            propose_expiry(node, lease, now_ms);
    }
}

uint64_t leases_deadline(const struct node *node)
{
    if (!may_expire(node))
        return UINT64_MAX;
    const struct lease *first = statemachine_first_due(node->sm);
    uint64_t due_ms =
        min_u64(first != NULL ? next_check_ms(node, first) : UINT64_MAX, command_deadline(node));
    return max_u64(due_ms, node->expiry->resume_ms);
}
