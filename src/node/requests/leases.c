/* leases.c - renews and ends leases.  The leader decides when a lease expires, by its own monotonic
 * clock.
 *
 * A client may rely on its lease for the full time to live, counted from when it *sent* its last
 * successful keepalive.  These rules ensure that a lease never ends earlier, even if the leader
 * changes:
 *
 *   - The leader answers a keepalive only after a majority has confirmed that it still leads, as
 *     for a linearizable read.  So any later leader was elected after the keepalive was sent.
 *   - A new leader gives each lease its full time again, minus the time that the lease has
 *     certainly spent without a keepalive (see "the lease clock" below).
 *   - Once the leader has proposed an entry that ends a lease, it refuses keepalives for that
 *     lease, because the entry may be applied at any moment.
 *   - A new leader answers keepalives only after it has applied all entries of earlier terms,
 *     because one of those entries may end the lease.
 *   - A leader may lose its leadership after it has queued the expiry of a lease, but before it
 *     has proposed that expiry.  It then drops the expiry, and does not propose it in a later
 *     term, because another leader may have renewed the lease in between.
 *
 * The state machine keeps the leases sorted by deadline (`due_ms`).  A deadline is valid only in
 * the term in which it was set.  Deadlines of earlier terms sort first, so a new leader recomputes
 * them all. */
#include "leases.h"

#include "../modes.h"
#include "../timeouts.h"
#include "reads.h"
#include "writes.h"

#include <holdfast/arithmetic.h>
#include <holdfast/auth.h>
#include <holdfast/blob.h>
#include <holdfast/command.h>
#include <holdfast/command_lease.h>
#include <holdfast/command_program.h>
#include <holdfast/command_result.h>
#include <holdfast/err.h>
#include <holdfast/raft.h>
#include <holdfast/statemachine.h>
#include <holdfast/statemachine_auth.h>
#include <holdfast/statemachine_import.h>
#include <holdfast/statemachine_leases.h>

#include <stdlib.h>

/* ---- the lease clock
 *
 * Keepalives are not logged, so a new leader cannot know how much of a lease's time is left. If it
 * simply restarted every lease, frequent elections would keep an abandoned lease alive forever.
 *
 * The *lease clock* is a counter of milliseconds in the replicated state. While some lease has not
 * been renewed in the current term, the leader regularly logs for how long it has led, which
 * advances the clock. Each such lease records the clock's value once, and is then called *timed*. A
 * new leader subtracts that value from the clock, and so knows for how long the lease has certainly
 * had no keepalive. The first keepalive in a term is answered only after a log entry has erased the
 * lease's recorded value.
 *
 * docs/internals/REQUESTS.md, "Leases", shows why no lease ends early, and how late it may end. */

enum {
    INTERVAL_MIN_MS = 20,
    /* The leader regularly writes the elapsed time into the Raft log.  The interval is the shortest
     * time to live of any lease, divided by this number.  A new leader does not know how much time
     * has passed since the last of these entries, so an election can delay the end of a lease by
     * that time. */
    INTERVAL_PART = 20,
};

struct lease_clock {
    /* The last term in which this node, as the leader, has applied all entries of earlier terms. */
    raft_term term;
    /* The value that the replicated lease clock had at the start of `term`.  The lease clock counts
     * the total time during which the cluster has had a leader. */
    uint64_t inherited_ms;
    /* The lease clock is the total time for which the cluster has had a leader.  The leader
     * advances it by regularly proposing a log entry with the elapsed time.  The next such entry
     * covers the time since `counted_ms`.  While no lease needs the clock, `counted_ms` advances
     * without an entry. */
    uint64_t counted_ms;
    /* True if there may be a lease that was granted in an earlier term and has had no keepalive in
     * this term. */
    bool has_inherited;
};

static bool is_running(const struct node *node)
{
    return node->role == RAFT_LEADER && node->lease_clock->term == node->term;
}

/* Returns how long, at least, the lease had already gone without a keepalive when this node became
 * leader.  Returns 0 if that is unknown. */
static uint64_t lease_clock_silence_ms(const struct node *node, const struct lease *lease)
{
    bool is_known = is_running(node) && lease->renewal == LEASE_TIMED;
    return is_known ? excess(node->lease_clock->inherited_ms, lease->silent_since_ms) : 0;
}

/* Returns when the leader must propose the next log entry that advances the lease clock, or
 * UINT64_MAX if no lease needs such an entry. */
static uint64_t lease_clock_deadline(const struct node *node)
{
    const struct lease_clock *clock = node->lease_clock;
    uint64_t span_ms = statemachine_silent_ttl_ms(node->sm, node->term);
    if (!is_running(node) || !modes_can_begin_own_work(node) || span_ms == UINT64_MAX)
        return UINT64_MAX;
    /* At intervals, the leader records in the log how much time has passed, so that the next leader
     * can continue the leases' countdowns.  The time since the last record is lost at an election.
     * If every term were shorter than the interval, nothing would be recorded, and leases from
     * earlier terms would never expire.  So while such leases may exist, also limit the interval to
     * a fraction of this term's length so far. */
    if (clock->has_inherited)
        span_ms = min_u64(span_ms, clock->counted_ms - node->led_since_ms);
    return clock->counted_ms + max_u64(span_ms / INTERVAL_PART, INTERVAL_MIN_MS);
}

/* On the leader, proposes an entry that advances the lease clock, if such an entry is due.  The
 * lease clock is a replicated counter of elapsed time, from which a new leader learns how long a
 * lease has gone without a keepalive.  Returns false if the leader has not yet applied all entries
 * of earlier terms. */
static bool lease_clock_run(struct node *node)
{
    struct lease_clock *clock = node->lease_clock;
    raft_index last = raft_last_index(node->raft);
    /* Read `last` first and the time second.  The command below starts the countdown of all leases
     * that were granted up to entry `last`.  In this order, all of them were requested before
     * `now_ms`, so no countdown starts too early. */
    uint64_t now_ms = node_now(node);
    if (node->led_term != node->term) {
        node->led_term = node->term;
        node->led_since_ms = now_ms;
        node->led_index = last;
    }
    if (statemachine_applied_term(node->sm) != node->term)
        return false;
    if (clock->term != node->term)
        *clock = (struct lease_clock){ .term = node->term,
                                       .inherited_ms = statemachine_lease_clock(node->sm),
                                       .counted_ms = node->led_since_ms,
                                       .has_inherited = true };
    uint64_t deadline_ms = lease_clock_deadline(node);
    if (deadline_ms == UINT64_MAX) {
        clock->has_inherited = false;
        clock->counted_ms = now_ms;
    } else if (now_ms >= deadline_ms) {
        struct blob *command = command_encode_lease_time(now_ms - clock->counted_ms, last);
        clock->counted_ms = now_ms;
        writes_submit_own(node, command, now_ms + node_retry_ms(node), NULL, NULL);
    }
    return true;
}

/* ---- deadlines */

/* The clocks of the leader and a client may differ in speed by up to 1/DRIFT.  So each lease's time
 * to live is extended by that fraction. */
enum { DRIFT = 1000 };

static uint64_t full_ms(const struct lease *lease)
{
    return lease->info.ttl_ms + lease->info.ttl_ms / DRIFT + 1;
}

/* Returns the time at which the lease expires unless it is renewed. */
static uint64_t leases_due_ms(const struct node *node, const struct lease *lease, uint64_t now_ms)
{
    if (lease->term == node->term)
        return lease->due_ms;
    if (lease->renewal == node->term || node->led_term != node->term ||
        lease->info.granted > node->led_index)
        /* The lease was granted or renewed in this term, or this node has not yet started the lease
         * timers for this term.  So the lease gets its full time to live from now. */
        return now_ms + full_ms(lease);
    return node->led_since_ms + excess(full_ms(lease), lease_clock_silence_ms(node, lease));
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
}

static enum err renew(struct node *node, const struct command *command, struct kv_result *result)
{
    uint64_t now_ms = node_now(node);
    struct lease *lease = statemachine_lease(node->sm, command->lease.id);
    if (node->role != RAFT_LEADER)
        return ERR_NO_LEADER;
    if (!statemachine_admits(node->sm, command))
        return ERR_UNAUTHENTICATED;
    bool ends = lease != NULL && lease->ending == node->term;
    if (lease == NULL)
        return ERR_NO_LEASE;
    /* A keepalive cannot renew a lease once the leader has proposed to end that lease.  Nor can it
     * renew a `single` lease, which a put with a time to live has created for one key.  Only a
     * write to that key renews a `single` lease. */
    if (!command->readonly && (ends || lease->info.single))
        return ERR_NO_LEASE;
    if (!command->readonly) {
        enum err err = statemachine_authorize_lease(node->sm, lease->info.id, command->as,
                                                    ACCESS_WRITE, &(uint64_t){ 0 });
        if (err != OK)
            return err;
        statemachine_lease_due(node->sm, lease, node->term, now_ms + full_ms(lease));
        node_wake(node);
    }
    uint64_t due = leases_due_ms(node, lease, now_ms);
    result->type = KV_SET;
    result->ttl_ms = lease->info.ttl_ms;
    result->remaining_ms = due > now_ms && !ends ? min_u64(due - now_ms, lease->info.ttl_ms) : 0;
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

/* Holds the first keepalive that a lease gets in a term.  The leader answers that keepalive only
 * after it has recorded the renewal in the log with a COMMAND_RENEW_LEASE. */
struct first_keepalive {
    struct node *node;
    struct op *op;
};

static void on_renewal_logged(struct op *logged)
{
    const struct first_keepalive *waiting = logged->user;
    struct node *node = waiting->node;
    struct op *op = waiting->op;
    free(logged->user);
    if (logged->err == OK || logged->err == ERR_NO_LEASE)
        submit_keepalive(node, op);
    else
        node_complete(node, op, logged->err);
    internal_op_done(logged);
}

/* If `op` is the first keepalive for the lease `id` in this Raft term, proposes a log entry that
 * records the renewal, and returns true.  `op` is submitted again once that entry is applied.
 * Returns false if this term has already recorded a renewal of the lease. */
static bool log_renewal(struct node *node, struct op *op, uint64_t id)
{
    if (statemachine_lease(node->sm, id)->renewal == node->term)
        return false;
    struct first_keepalive *waiting = memory_new(sizeof *waiting);
    *waiting = (struct first_keepalive){ node, op };
    writes_submit_own(node, command_encode_renew_lease(id), op->deadline_ms, on_renewal_logged,
                      waiting);
    return true;
}

bool leases_confirmed(struct node *node, struct op *op)
{
    struct kv_result renewed = { 0 };
    struct command command;
    struct command_result result = { .revision = statemachine_revision(node->sm),
                                     .n = 1,
                                     .results = &renewed };
    if (!op_is_write(op) || op->write.confirming_term == 0)
        return false;
    if (op->write.confirming_term != node->term && node->role == RAFT_LEADER) {
        /* Before it answers a keepalive, the leader asks a majority to confirm that it still leads.
         * For this keepalive, it asked in an earlier term.  Since then, another leader may have
         * logged the end of the lease, and this node may not have applied that entry yet.  So ask
         * for a new confirmation. */
        submit_keepalive(node, op);
        return true;
    }
    op->write.confirming_term = 0;
    bool is_valid = command_decode(blob_slice(op->write.command), NULL, &command) == OK &&
                    command.type == COMMAND_KEEP_LEASE;
    op->err = is_valid ? renew(node, &command, &renewed) : ERR_BAD_REQUEST;
    if (op->err == OK && !command.readonly && log_renewal(node, op, command.lease.id))
        return true;
    if (op->err == OK) {
        op->outcome = OUTCOME_APPLIED;
        op_set_write_result(op, &result);
    }
    node->complete(node, op);
    return true;
}

/* ---- expiry: the leader proposes the revocation of expired leases */

enum {
    /* The estimated processor time, in units of about 50 ns, of recomputing one lease's deadline
     * (WORK_CHECK) and of proposing one lease's revocation (WORK_EXPIRY). */
    WORK_CHECK = 8,
    WORK_EXPIRY = 128,
    /* No keepalives are answered while an entry is being applied.  So if applying one entry takes
     * at least this long, lease expiry is suspended afterwards.  The suspension lasts as long as
     * the entry took, up to GRACE_MAX_MS. */
    LONG_ENTRY_MS = 100,
    GRACE_MAX_MS = 1000,
};

struct expiry {
    /* The log entry that is being applied, if applying it takes several iterations of the event
     * loop.  Otherwise 0. */
    raft_index entry;
    uint64_t since_ms;  /* When this node began to apply `entry`. */
    uint64_t resume_ms; /* No lease expires before this time. */
};

void leases_start(struct node *node)
{
    node->lease_clock = memory_new(sizeof *node->lease_clock);
    node->expiry = memory_new(sizeof *node->expiry);
}

/* Returns true if lease expiry is suspended, because this node is applying a slow entry or has just
 * finished one.
 *
 * The node answers no keepalives while it applies the entry, and a client sends its next keepalive
 * only after the previous one was answered.  Without the suspension, a healthy client could thus
 * lose its lease. */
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
    statemachine_lease_due(node->sm, lease, node->term, now_ms + node_retry_ms(node));
    writes_submit_own(node, command_encode_expiry(&info), now_ms + node_retry_ms(node), NULL, NULL);
}

static uint64_t visit_ms(const struct node *node, const struct lease *lease)
{
    return lease->term == node->term ? lease->due_ms : 0;
}

void leases_run(struct node *node)
{
    uint64_t now_ms = node->now_ms;
    struct lease *lease = statemachine_first_due(node->sm);
    bool suspended = is_suspended(node, now_ms);
    if (node->role != RAFT_LEADER || !modes_can_begin_own_work(node) ||
        statemachine_is_importing(node->sm) || !lease_clock_run(node) || suspended)
        return;
    for (; lease != NULL && visit_ms(node, lease) <= now_ms;
         lease = statemachine_first_due(node->sm)) {
        uint64_t due = leases_due_ms(node, lease, now_ms);
        if (!node_spend(node, due > now_ms ? WORK_CHECK : WORK_EXPIRY))
            return;
        if (due > now_ms)
            statemachine_lease_due(node->sm, lease, node->term, due);
        else
            propose_expiry(node, lease, now_ms);
    }
}

uint64_t leases_deadline(const struct node *node)
{
    const struct lease *first = statemachine_first_due(node->sm);
    if (first == NULL || node->role != RAFT_LEADER || !modes_can_begin_own_work(node) ||
        statemachine_applied_term(node->sm) != node->term || statemachine_is_importing(node->sm))
        return UINT64_MAX;
    return min_u64(max_u64(visit_ms(node, first), node->expiry->resume_ms),
                   lease_clock_deadline(node));
}
