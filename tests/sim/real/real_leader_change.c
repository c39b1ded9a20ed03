/* real_leader_change.c - a change of leader fails no write (I32).
 *
 * After healing, each node gets one write without an idempotency key.  At a random moment of those
 * writes, the leader crashes, pauses or hands over.  Each write at a node that stays up must then
 * succeed, and its key must have the version 1. */
#include "tests/sim/real/real.h"

#include <inttypes.h>

enum { CRASH, PAUSE, HAND_OVER, WAYS };
/* About as many events as the writes need, so that the fault can meet each of their steps. */
enum { EVENTS_BEFORE_FAULT_MAX = 60 };

static struct write {
    struct op op;
    char key[16];
    bool is_open, is_applied;
    uint64_t installs; /* of its node, when it was submitted */
} writes[SIM_NODES_MAX];
static raft_term first_term;

static void done(struct op *op)
{
    struct real_world *w = real_world();
    struct write *write = op->user;
    const struct real_node *m = &w->node[write - writes];
    write->is_open = false;
    write->is_applied = op->outcome == OUTCOME_APPLIED;
    MUST(m->dying || op->write.result != NULL ||
             m->node->stats.snapshots_installed != write->installs,
         "I32: a change of leader fails the write at n%u with %s", m->self + 1, err_name(op->err));
    w->coverage[REAL_RESENT] += write->is_applied && op->write.forwarded.term > first_term;
    op_clear(op);
}

static void submit(struct real_world *w, uint32_t i, uint64_t timeout_us)
{
    struct write *write = &writes[i];
    snprintf(write->key, sizeof write->key, "once/%u", i);
    const struct kv_op set = { .type = KV_SET, .key = slice_text(write->key) };
    write->is_open = true;
    write->installs = w->node[i].node->stats.snapshots_installed;
    write->op = (struct op){ .type = OP_WRITE,
                             .deadline_ms = real_local_ms(&w->node[i]) + timeout_us / 1000,
                             .write.command = command_encode_program(&set, 1),
                             .done = done,
                             .user = write };
    real_submit_op(w, i, &write->op);
}

static bool has_open_write(const struct real_world *w)
{
    for (uint32_t i = 0; i < w->options.n; i++)
        if (writes[i].is_open)
            return true;
    return false;
}

void real_must_hide_leader_change(struct real_world *w, uint64_t patience_us)
{
    memset(writes, 0, sizeof writes);
    if (!real_is_whole(w))
        return;
    uint32_t leader = (uint32_t)real_leader(w), way = sim_below(&w->random, WAYS);
    /* A pause reorders the bodies in the socket, so a waiter's attempt could overtake a write. */
    if (way == PAUSE && w->options.waiters)
        way = HAND_OVER;
    first_term = w->led;
    w->keeps_order = true; /* A leader drops a forwarded write that a later one has overtaken. */
    for (uint32_t i = 0; i < w->options.n; i++)
        submit(w, i, patience_us);
    for (uint32_t n = sim_below(&w->random, EVENTS_BEFORE_FAULT_MAX); n > 0; n--)
        real_run_event(w);
    if (way == CRASH)
        real_crash(w, leader, 0, 0);
    else if (way == PAUSE)
        real_pause(w, leader);
    else
        real_members_hand_over(w, leader, (leader + 1) % w->options.n);
    while (has_open_write(w) || w->node[leader].paused)
        real_run_event(w);
    w->keeps_order = false;
    real_restart(w, leader);
}

void real_check_written_once(struct real_world *w, struct statemachine *sm)
{
    for (uint32_t i = 0; i < w->options.n; i++) {
        struct linear_step step = { .key = writes[i].key };
        char text[32];
        MUST(!writes[i].is_applied || (real_get(sm, &step, text) == OK && step.version == 1),
             "I32: the write at n%u is applied %" PRIu64 " times", i + 1, step.version);
    }
}
