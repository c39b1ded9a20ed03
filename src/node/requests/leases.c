/* leases.c - renews and ends leases.  The leader decides when a lease expires, by its own monotonic
 * clock.
 *
 * A client may count on its lease from the moment when it *sent* the last keepalive that was
 * answered.  So a lease must never end earlier, under any leader:
 *
 * - A keepalive is answered once a majority has confirmed that this node still leads, as for a
 *   linearizable read.  Any later leader was elected after that moment, and gives each lease its
 *   full time again, less what it has certainly spent without a keepalive (the lease clock).
 * - Once the end was proposed it is irreversible in this term: the entry may be applied whatever
 *   this node answers.  A later leader has applied it, or its log does not have it, before it
 *   answers a keepalive.
 * - An end that still waits to be proposed is dropped with its term, even if this node leads again.
 *
 * The state machine keeps the leases sorted by `due_ms`.  A deadline holds only for the term that
 * set it, so those of earlier terms come first, and a new leader revisits them. */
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

#include <stdlib.h>

/* ---- the lease clock lets a new leader continue a lease's time, instead of starting it again.
 *
 * Keepalives are not logged, so a new leader cannot know how much of a lease is left.  But it can
 * know for how long a lease has certainly had none.  While there are leases that were not renewed
 * in its term, a leader adds the time for which it has led to the *lease clock* in the replicated
 * state, and each such lease is *timed*: it records the clock's value once.  The first keepalive in
 * a term is answered only after the log has taken that record back.
 *
 * docs/internals/REQUESTS.md, "Leases", shows why no lease ends early, and how late it may end. */

enum {
    INTERVAL_MIN_MS = 20,
    INTERVAL_PART = 20, /* of the shortest time to live, and of the term so far */
};

struct lease_clock {
    raft_term term;        /* led by this node, with all earlier entries applied */
    uint64_t inherited_ms; /* the clock's value then */
    uint64_t counted_ms;   /* up to here its time has been proposed, or was not needed */
    bool has_inherited;    /* leases of earlier terms may still be silent */
};

static bool is_running(const struct node *node)
{
    return node->role == RAFT_LEADER && node->lease_clock->term == node->term;
}

/* For how long the lease had certainly been without a keepalive when this node was elected. */
static uint64_t lease_clock_silence_ms(const struct node *node, const struct lease *lease)
{
    bool is_known = is_running(node) && lease->renewal == LEASE_TIMED;
    return is_known ? excess(node->lease_clock->inherited_ms, lease->silent_since_ms) : 0;
}

static uint64_t lease_clock_deadline(const struct node *node)
{
    const struct lease_clock *clock = node->lease_clock;
    uint64_t span_ms = statemachine_silent_ttl_ms(node->sm, node->term);
    if (!is_running(node) || !modes_can_begin_own_work(node) || span_ms == UINT64_MAX)
        return UINT64_MAX;
    if (clock->has_inherited) /* they lose an interval at each election, however many follow */
        span_ms = min_u64(span_ms, clock->counted_ms - node->led_since_ms);
    return clock->counted_ms + max_u64(span_ms / INTERVAL_PART, INTERVAL_MIN_MS);
}

/* On the leader.  False: it has not applied all earlier entries yet. */
static bool lease_clock_run(struct node *node)
{
    struct lease_clock *clock = node->lease_clock;
    raft_index last = raft_last_index(node->raft);
    uint64_t now_ms = node_now(node); /* after every entry up to `last` was requested */
    if (node->led_term != node->term) {
        node->led_term = node->term;
        node->led_since_ms = now_ms;
        node->led_index = last;
    }
    if (statemachine_applied_term(node->sm) != node->term)
        return false;
    if (clock->term != node->term)
        *clock = (struct lease_clock){ node->term, statemachine_lease_clock(node->sm),
                                       node->led_since_ms, true };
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

enum { DRIFT = 1000 }; /* clocks may differ by one part in this many */

static uint64_t full_ms(const struct lease *lease)
{
    return lease->info.ttl_ms + lease->info.ttl_ms / DRIFT + 1;
}

/* When the lease ends, as far as is known now. */
static uint64_t leases_due_ms(const struct node *node, const struct lease *lease, uint64_t now_ms)
{
    if (lease->term == node->term)
        return lease->due_ms;
    if (lease->renewal == node->term || node->led_term != node->term ||
        lease->info.granted > node->led_index)
        return now_ms + full_ms(lease); /* it is not inherited */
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
    if (op->err == OK && (result == NULL || result->n != 1)) { /* from a faulty leader */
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
    if (!command->readonly && (ends || lease->info.single)) /* only a PUT renews a key's TTL */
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

/* Extending a lease is always safe, so that happens at once: the confirmation may take a while.
 * Only the answer has to wait for it. */
static void submit_keepalive(struct node *node, struct op *op)
{
    struct command command;
    if (command_decode(blob_slice(op->write.command), NULL, &command) == OK &&
        command.type == COMMAND_KEEP_LEASE)
        renew(node, &command, &(struct kv_result){ 0 });
    op->write.confirming_term = node->term;
    op->outcome = OUTCOME_NOT_APPLIED;
    reads_submit_admission(node, op);
}

void leases_take_keepalives(struct node *node)
{
    for (struct op *op; node->role == RAFT_LEADER && (op = writes_take_keepalive(node)) != NULL;)
        submit_keepalive(node, op);
}

/* A keepalive that waits for its COMMAND_RENEW_LEASE. */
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

/* False: the log already says that the lease is being renewed in this term. */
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
        /* an end may be in the log after an earlier term's read index */
        submit_keepalive(node, op);
        return true;
    }
    op->write.confirming_term = 0;
    op->err = command_decode(blob_slice(op->write.command), NULL, &command) != OK ||
                      command.type != COMMAND_KEEP_LEASE
                  ? ERR_BAD_REQUEST
                  : renew(node, &command, &renewed);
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
    WORK_CHECK = 8,
    WORK_EXPIRY = 128,
    LONG_ENTRY_MS = 100,
    GRACE_MAX_MS = 1000,
};

struct expiry {
    raft_index entry;   /* the one that is being applied in parts, */
    uint64_t since_ms;  /* since then */
    uint64_t resume_ms; /* no lease expires before this */
};

void leases_start(struct node *node)
{
    node->lease_clock = memory_new(sizeof *node->lease_clock);
    node->expiry = memory_new(sizeof *node->expiry);
}

/* No keepalives are answered while a long entry is applied, and clients wait for each answer.  That
 * delay must not expire their leases. */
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
    node->stats.leases_expired += lease->ending != node->term;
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
