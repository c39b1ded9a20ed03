/* real_clock_steps.c - I31 for steps of a few seconds: no stamp and no age gains or loses a step.
 *
 * After healing, the monotonic clocks are made exact, and the wall clocks are set again and again.
 * Each time, the entries for one follower are delayed by about as long as the step, while its
 * probes are answered.  Around the step, or when it catches up, it may take over, or nodes may
 * restart. Throughout, a client writes, and asks any node for the revision of some age. */
#include "tests/sim/real/real.h"

#include <inttypes.h>
#include <stdlib.h>

enum {
    UNIT_MS = 3000, /* Any two wall clocks differ by a multiple of this. */
    TOLERANCE_MS = UNIT_MS / 2,
    SETTLE_MS = 4000, /* enough for several probes */
    TICK_MS = 100,
    ROUNDS = 3,
    WRITES_MAX = 1024,
};
enum fault { NONE, TAKE_OVER, LOSE_LEADER, SLOW_INSTALL, RESTART_FOLLOWER, RESTART_ALL, FAULTS };

static struct {
    bool is_playing;
    /* After a restart of all nodes, the time goes on from the wall clocks. */
    bool is_outage;
    uint64_t unbroken_ms; /* No outage lies after this time. */
    uint64_t tick_ms;     /* When the client next sends requests. */
    struct proposal {
        raft_term term;
        int64_t at_ms;
        int64_t wall_ms; /* the leader's, if that may be where its time comes from */
    } proposals[REAL_LOG_MAX], last;
    int64_t last_stamp_ms;
    uint32_t n_writes;
    struct write {
        uint64_t sent_ms, done_ms, revision;
    } writes[WRITES_MAX];
} steps;

struct ask {
    struct op op;
    uint32_t node;
    uint64_t sent_ms;
};

static uint64_t now_ms(void)
{
    return real_world()->now_us / 1000;
}

static bool is_near(int64_t a_ms, int64_t b_ms)
{
    return llabs(a_ms - b_ms) < TOLERANCE_MS;
}

/* ---- stamps */

void real_clock_steps_reset(void)
{
    steps.is_playing = false;
}

void real_clock_steps_turn(const struct real_node *m)
{
    const struct node *node = m->node;
    if (!steps.is_playing || node->role != RAFT_LEADER)
        return;
    const struct proposal now = { node->term, (int64_t)now_ms(),
                                  steps.is_outage ? (int64_t)real_wall_ms(m) : 0 };
    for (raft_index i = raft_last_index(node->raft);
         i < REAL_LOG_MAX && raft_term_at(node->raft, i) == node->term &&
         steps.proposals[i].term < node->term && i > real_world()->committed;
         i--)
        steps.proposals[i] = now;
}

void real_clock_steps_committed(const struct record *record)
{
    if (!steps.is_playing)
        return;
    const struct proposal last = steps.last, this = steps.proposals[record->index];
    int64_t stamp_ms = (int64_t)record->time_ms;
    int64_t gained_ms =
        stamp_ms - record_step_ms(record) - steps.last_stamp_ms - (this.at_ms - last.at_ms);
    steps.last = this.term == record->term ? this : (struct proposal){ 0 };
    steps.last_stamp_ms = stamp_ms;
    if (last.term == 0 || this.term != record->term)
        return;
    MUST(is_near(gained_ms, 0) || (this.wall_ms != 0 && is_near(stamp_ms, this.wall_ms)),
         "I31: the time of entry %" PRIu64 " is off by %" PRId64 " ms", record->index, gained_ms);
}

/* ---- ages */

static void check_age(const struct ask *ask, uint64_t node_revision)
{
    uint64_t age_ms = ask->op.read.at.value, found = ask->op.read.seen_revision;
    uint64_t earliest_ms = saturating_sub(ask->sent_ms, age_ms + TOLERANCE_MS);
    uint64_t latest_ms = now_ms() - age_ms + TOLERANCE_MS;
    if (steps.is_outage || earliest_ms < steps.unbroken_ms)
        return;
    for (const struct write *write = steps.writes; write < steps.writes + steps.n_writes; write++) {
        bool is_older = write->done_ms < earliest_ms && write->revision <= node_revision;
        MUST(is_older ? found >= write->revision
                      : write->sent_ms <= latest_ms || found < write->revision,
             "I31: n%u resolves the age %" PRIu64 " ms to revision %" PRIu64 ", but %" PRIu64
             " is %" PRIu64 " ms old",
             ask->node + 1, age_ms, found, write->revision, now_ms() - write->sent_ms);
    }
    real_world()->coverage[REAL_AGES]++;
}

static void done(struct op *op)
{
    struct ask *ask = op->user;
    const struct real_node *m = &real_world()->node[ask->node];
    if (!m->dying && op->err == OK && op->type == OP_RESOLVE)
        check_age(ask, statemachine_revision(m->node->sm));
    else if (!m->dying && op->err == OK && steps.n_writes < WRITES_MAX)
        steps.writes[steps.n_writes++] =
            (struct write){ ask->sent_ms, now_ms(), op->write.result->revision };
    op_clear(op);
    free(ask);
}

static void submit(struct real_world *w, uint32_t i, enum op_type type)
{
    static const struct kv_op set = { .type = KV_SET, .key = { "tick", 4 } };
    if (!real_is_up(w, i))
        return;
    struct ask *ask = memory_new(sizeof *ask);
    *ask = (struct ask){ .node = i, .sent_ms = now_ms() };
    ask->op = (struct op){
        .type = type, .deadline_ms = real_local_ms(&w->node[i]) + 1000, .done = done, .user = ask
    };
    if (type == OP_WRITE) {
        ask->op.write.command = command_encode_program(&set, 1);
    } else {
        ask->op.read.at = (struct when){ WHEN_AGE, sim_below(&w->random, 2 * UNIT_MS) };
        ask->op.read.consistency = CONSISTENCY_STALE;
        ask->op.read.max_stale_ms = UINT64_MAX;
    }
    real_submit_op(w, i, &ask->op);
}

/* ---- the rounds */

static void run(struct real_world *w, uint64_t ms)
{
    for (uint64_t end_ms = now_ms() + ms; now_ms() < end_ms; real_run_event(w)) {
        if (now_ms() < steps.tick_ms)
            continue;
        steps.tick_ms = now_ms() + TICK_MS;
        if (real_leader(w) >= 0 && sim_below(&w->random, 4) == 0)
            submit(w, (uint32_t)real_leader(w), OP_WRITE);
        for (uint32_t i = 0; i < w->options.n; i++)
            submit(w, i, OP_RESOLVE);
    }
}

static void set_clocks(struct real_world *w, uint64_t skew_ms)
{
    TRACE("%10" PRIu64 "  the wall clocks are off by %" PRId64 " ms", w->now_us, (int64_t)skew_ms);
    for (uint32_t i = 0; i < w->options.n; i++)
        w->node[i].wall_skew_ms = skew_ms;
}

/* The follower is down.  If it then needs a snapshot, the leader is lost during the installation.
 */
static void lose_leader_during_install(struct real_world *w, uint32_t follower)
{
    struct real_node *m = &w->node[follower];
    real_crash(w, follower, 0, 0);
    run(w, saturating_sub(m->lags_until_us, w->now_us) / 1000 + TICK_MS);
    real_restart(w, follower);
    while (!m->node->modes.installing && w->now_us < m->lags_until_us + 2000000)
        real_run_event(w);
    int leader = real_leader(w);
    if (!m->node->modes.installing || leader < 0)
        return;
    m->held_queues = 1 << 1;         /* the state */
    steps.tick_ms = now_ms() + 1000; /* Without new writes, the follower has an equal chance. */
    run(w, 800);
    real_crash(w, (uint32_t)leader, 0, 0);
    run(w, 2000);
    m->held_queues = 0;
    real_turn(w, follower);
}

static void inject(struct real_world *w, enum fault fault, uint32_t follower)
{
    int leader = real_leader(w);
    steps.is_outage = fault == RESTART_ALL;
    if (fault == TAKE_OVER && leader >= 0)
        real_members_hand_over(w, (uint32_t)leader, follower);
    if (fault == LOSE_LEADER && leader >= 0)
        real_crash(w, (uint32_t)leader, 0, 0);
    for (uint32_t i = 0; i < w->options.n; i++)
        if (fault == RESTART_ALL || (fault == RESTART_FOLLOWER && i == follower))
            real_crash(w, i, 0, 0);
    if (fault == SLOW_INSTALL)
        lose_leader_during_install(w, follower);
    if (fault == LOSE_LEADER)
        run(w, 1000);
    for (uint32_t i = 0; i < w->options.n; i++)
        real_restart(w, i);
}

/* Whether all nodes have applied an entry of the current leader. */
static bool has_caught_up(const struct real_world *w)
{
    for (uint32_t i = 0; i < w->options.n; i++)
        if (statemachine_applied_term(w->node[i].node->sm) != w->led)
            return false;
    return real_leader(w) >= 0;
}

/* Returns the new skew of the wall clocks. */
static uint64_t play_round(struct real_world *w, uint64_t old_skew_ms)
{
    struct sim_random *r = &w->random;
    uint32_t size_ms = UNIT_MS * sim_between(r, 1, 2), follower = sim_below(r, w->options.n);
    uint32_t lag_ms = sim_between(r, size_ms / 2, 2 * size_ms);
    uint64_t skew_ms = sim_below(r, 2) == 0 ? old_skew_ms + size_ms : old_skew_ms - size_ms;
    enum fault fault = (enum fault)sim_below(r, FAULTS);
    if (w->options.log_keep == 1 && sim_below(r, 2) == 0)
        fault = SLOW_INSTALL;
    if ((int)follower == real_leader(w))
        follower = (follower + 1) % w->options.n;
    set_clocks(w, skew_ms);
    /* If one clock is left behind, then the loss of another node may leave no majority. */
    if (fault != RESTART_ALL && fault != SLOW_INSTALL && sim_below(r, 2) == 0)
        w->node[sim_below(r, w->options.n)].wall_skew_ms = old_skew_ms;
    w->node[follower].lags_until_us = w->now_us + 1000 * lag_ms;
    bool is_early = fault == SLOW_INSTALL || sim_below(r, 2) == 0;
    run(w, is_early ? sim_below(r, 1200) : lag_ms + sim_below(r, 300));
    inject(w, fault, follower);
    while (w->now_us < w->node[follower].lags_until_us || !has_caught_up(w))
        run(w, TICK_MS);
    if (steps.is_outage)
        steps.unbroken_ms = now_ms();
    steps.is_outage = false;
    run(w, SETTLE_MS);
    w->coverage[REAL_SMALL_STEPS]++;
    return skew_ms;
}

void real_clock_steps_play(struct real_world *w)
{
    /* On a slow machine, a node measures a clock less exactly than the tolerance. */
    if (!real_is_whole(w) || machine_slowness(&w->machine) > 1)
        return;
    memset(&steps, 0, sizeof steps);
    steps.unbroken_ms = UINT64_MAX;
    real_clocks_excuse();
    set_clocks(w, 0);
    for (uint32_t i = 0; i < w->options.n; i++) {
        sim_clock_set(&w->node[i].clock, w->now_us, 1000);
        w->node[i].timer_us = UINT64_MAX;
        real_turn(w, i);
    }
    w->keeps_order = true; /* The replies to a candidate's probes precede its votes. */
    run(w, SETTLE_MS);
    steps.is_playing = true;
    steps.unbroken_ms = now_ms();
    run(w, SETTLE_MS);
    for (uint64_t round = 0, skew_ms = 0; round < ROUNDS; round++)
        skew_ms = play_round(w, skew_ms);
    steps.is_playing = w->keeps_order = false;
    steps.unbroken_ms = UINT64_MAX;
}
