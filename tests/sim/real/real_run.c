/* real_run.c - a run of tier 2: options, faults, the safety phase, then the liveness phase, and the
 * history through the linearizability checker. */
#include "tests/sim/real/real.h"
#include "tests/storage/memory_faults.h"

#include <node/log/log_writer.h>

#include <inttypes.h>
#include <stdlib.h>

enum fault {
    FAULT_CRASH,
    FAULT_CRASH_ALL,
    FAULT_PAUSE,
    FAULT_ISOLATE,
    FAULT_DEAF,
    FAULT_MUTE,
    FAULT_LINK,
    FAULT_SPLIT,
    FAULT_HEAL,
    FAULT_LINK_DELAY,
    FAULT_STALL,
    FAULT_CORRUPT_LOG,
    FAULT_CORRUPT_STATE,
    FAULT_WIPE,
    FAULT_WALL,
    FAULTS
};

enum { TIMEOUTS = 10 }; /* election timeouts within which I13 wants work done */

/* ---- options */

static void draw_election(struct real_world *w)
{
    struct sim_random *r = &w->random;
    struct real_options *o = &w->options;
    o->election_min_ms = sim_between(r, 100, 200);
    o->election_max_ms = o->election_min_ms * 2;
    o->heartbeat_ms = o->election_min_ms / sim_between(r, 3, 8);
    o->pre_vote = sim_below(r, 5) != 0;
    o->check_quorum = sim_below(r, 5) != 0;
    o->skewed_clocks = sim_below(r, 3) == 0;
    o->timeouts = sim_below(r, 3) == 0 ? sim_between(r, 2, 4) : 1;
}

/* The few milliseconds in which a lease could be wrong: clocks at both ends of what is promised,
 * a fast network, leaders cut off again and again while clients read and write. */
static void stress_leases(struct real_options *o, bool rare)
{
    o->n = 3;
    o->lease_stress = o->pre_vote = o->check_quorum = true;
    o->skewed_clocks = false;
    o->loss = o->duplicate = o->late = o->stops = 0;
    o->delay_us = 500;
    o->log_us = 300;
    o->election_max_ms = o->election_min_ms + 5;
    o->heartbeat_ms = o->election_min_ms / 5;
    o->think_us = 1500;
    o->clients = REAL_CLIENTS_MAX;
    o->keys = 2;
    o->timeout_ms = 100;
    o->safety_ms = 3000;
    o->fault_us = 120000;
    memset(o->weight, 0, sizeof o->weight);
    o->weight[FAULT_ISOLATE] = 50;
    o->weight[FAULT_LINK] = 80;
    o->weight[FAULT_CRASH] = 60;
    o->weight[FAULT_DEAF] = 40; /* and handed over just before */
    o->weight[FAULT_HEAL] = 100;
    memset(o->mix, 0, sizeof o->mix);
    o->mix[REAL_GET_LEASE] = 300;
    o->mix[REAL_SET] = rare ? 3 : 50; /* a partitioned node soon falls behind */
    o->local_only = true;
}

/* Leaders are paused while replies wait for them, followers while heartbeats do; and a restart
 * brings another election timeout, perhaps before the disk has written of the last one. */
static void stress_promises(struct real_options *o, struct sim_random *r)
{
    o->timeouts = 4;
    o->log_us = sim_below(r, 2) == 0 ? 300 : 100000;
    o->stops = 4;
    o->mix[REAL_GET_STALE] = 100;
}

/* Once others have joined and the log is dropped, only the first node's state says that it is not
 * alone. */
static bool is_founded_alone(const struct real_options *o)
{
    return o->churn > 0 && o->first == 1 && o->log_keep == 1;
}

static void draw_options(struct real_world *w)
{
    struct sim_random *r = &w->random;
    struct real_options *o = &w->options;
    static const uint32_t sizes[] = { 3, 3, 3, 3, 3, 5, 5, 1, 4 };
    o->n = sizes[sim_below(r, 9)];
    o->keys = sim_between(r, 2, REAL_KEYS_MAX);
    o->clients = sim_between(r, 2, REAL_CLIENTS_MAX);
    o->loss = sim_swarm(r, 300);
    o->duplicate = sim_swarm(r, 500);
    o->late = sim_swarm(r, 100);
    o->unreachable = sim_swarm(r, 1000);
    o->stops = sim_swarm(r, 4);
    o->delay_us = 100 + sim_swarm(r, 40000);
    o->late_us = 1000 * sim_between(r, 50, 2000);
    o->log_us = sim_swarm(r, 100000);
    o->state_us = sim_swarm(r, 500000);
    o->fault_us = 1000 * sim_between(r, 30, 500);
    o->think_us = 1000 * sim_between(r, 2, 60);
    o->timeout_ms = sim_between(r, 50, 1000);
    for (int i = 0; i < FAULTS; i++)
        o->weight[i] = sim_swarm(r, 100);
    o->weight[FAULT_HEAL] += 10;
    for (int i = 0; i <= REAL_BATCH; i++)
        o->mix[i] = sim_swarm(r, 100);
    o->mix[REAL_SET] += 20;
    o->mix[REAL_GET] += 10;
    if (sim_below(r, 2) == 0)
        o->mix[REAL_BATCH] = 0; /* so that keys can be searched one by one */
    o->safety_ms = sim_between(r, 800, 3000);
    o->batch_entries = sim_between(r, 1, 64);
    o->flush_ms = sim_between(r, 20, 1000);
    o->write_buffer_bytes = sim_below(r, 4) == 0 ? sim_between(r, 500, 4000) : 1u << 20;
    o->keep_writes = sim_below(r, 2) == 0;
    o->local_only = sim_below(r, 5) == 0;
    real_snapshot_options(w);
    draw_election(w);
    if (sim_below(r, 12) == 0)
        stress_leases(o, sim_below(r, 2) == 0);
    if (o->lease_stress && sim_below(r, 2) == 0)
        stress_promises(o, r);
    real_members_options(w);
    if (w->seed >= SIM_WITNESS_SEED && (w->seed < SIM_UPGRADE_SEED || w->seed % 2 == 1))
        real_witness_options(w);
    real_store_options(w);
    o->txns = w->seed % 3 == 2;    /* not drawn: the other runs stay what they were */
    o->watches = w->seed % 5 == 3; /* the same */
    /* Random programs would delete the keys for which these clients wait. */
    o->waiters = w->seed % 7 == 2 && !o->programs && !o->lease_stress;
    if (o->churn > 0) /* a member that is lost for good would have to be removed for good */
        o->weight[FAULT_CORRUPT_LOG] = 0;
    if (is_founded_alone(o))
        o->weight[FAULT_CORRUPT_STATE] += 200;
    if (o->skewed_clocks || !o->check_quorum)
        o->mix[REAL_GET_LEASE] =
            0; /* a lease is promised for clocks within a tenth of each other */
}

static void draw_machine(struct real_world *w)
{
    struct real_options *o = &w->options;
    w->machine = machine_draw(w->seed, o->lease_stress);
    uint32_t slowness = machine_slowness(&w->machine);
    w->coverage[REAL_SLOW_MACHINES] += slowness > 1;
    o->pre_vote |= machine_needs_pre_vote(&w->machine);
    o->fault_us *= slowness;
    o->think_us *= slowness;
    o->timeout_ms *= slowness;
    o->safety_ms *= slowness;
}

static uint32_t clock_rate(struct real_world *w, bool wild)
{
    if (w->options.lease_stress)
        return sim_below(&w->random, 2) == 0 ? 955 : 1045;
    return wild ? sim_between(&w->random, 500, 2000) : sim_between(&w->random, 955, 1045);
}

static void begin(struct real_world *w)
{
    const struct real_options *o = &w->options;
    for (uint32_t i = 0; i < o->n; i++) {
        struct sim_clock *clock = &w->node[i].clock;
        clock->real_us = w->now_us;
        clock->local_us = 1000000 + sim_below(&w->random, 5000000);
        clock->rate = clock_rate(w, o->skewed_clocks);
    }
    w->coverage[REAL_SINGLE] += o->n == 1;
    w->coverage[REAL_SKEWED_CLOCKS] += o->skewed_clocks;
    w->coverage[REAL_NO_PRE_VOTE] += !o->pre_vote;
    w->coverage[REAL_NO_CHECK_QUORUM] += !o->check_quorum;
    TRACE(
        "seed=%" PRIu64
        " n=%u clients=%u keys=%u loss=%u duplicate=%u late=%u delay_us=%u log_us=%u "
        "state_us=%u election_ms=%u-%u heartbeat_ms=%u pre_vote=%d check_quorum=%d wild_clocks=%d "
        "safety_ms=%u flush_ms=%u lease_hunt=%d timeouts=%u",
        w->seed, o->n, o->clients, o->keys, o->loss, o->duplicate, o->late, o->delay_us, o->log_us,
        o->state_us, o->election_min_ms, o->election_max_ms, o->heartbeat_ms, o->pre_vote,
        o->check_quorum, o->skewed_clocks, o->safety_ms, o->flush_ms, o->lease_stress, o->timeouts);
    real_store_begin(w);
    real_versions_begin(w);
    real_clocks_begin(w);
    real_nodes_start(w);
    real_clients_start(w);
    sim_heap_add(&w->heap, w->now_us + sim_below(&w->random, 600000), REAL_FAULT, 0, 0, 0);
    real_members_begin(w);
    real_auth_begin(w);
    real_leases_begin(w);
    real_watches_begin(w);
    real_retries_begin(w);
    real_waiters_begin(w);
}

/* ---- faults */

static void crash(struct real_world *w, uint32_t i)
{
    struct real_node *m = &w->node[i];
    if (!real_is_up(w, i))
        return;
    size_t log = memory_disk_unwritten(m->disk, false),
           state = memory_disk_unwritten(m->disk, true);
    bool keep = w->options.keep_writes;
    size_t kept_log = keep ? sim_below(&w->random, (uint32_t)log + 1) : 0;
    size_t kept_state = keep ? sim_below(&w->random, (uint32_t)state + 1) : 0;
    real_crash(w, i, kept_log, kept_state);
    uint32_t away_ms = sim_below(&w->random, w->options.lease_stress ? 20 : 600);
    sim_heap_add(&w->heap, w->now_us + 1000 * away_ms, REAL_RESTART, i, m->boot_id, 0);
}

void real_pause(struct real_world *w, uint32_t i)
{
    struct real_node *m = &w->node[i];
    if (!real_is_up(w, i) || m->paused)
        return;
    m->paused = true;
    w->coverage[REAL_PAUSES]++;
    uint32_t timeouts = sim_between(&w->random, 1, 10), part = sim_between(&w->random, 1, 10);
    uint32_t ms = timeouts * w->options.election_max_ms / part;
    TRACE("%10" PRIu64 "  n%u is paused for %u ms", w->now_us, i + 1, ms);
    sim_heap_add(&w->heap, w->now_us + 1000 * ms, REAL_RESUME, i, m->boot_id, 0);
}

static void cut_links(struct real_world *w, enum fault how, uint32_t victim)
{
    uint32_t n = w->options.n, other = sim_below(&w->random, n),
             half = (uint32_t)sim_draw(&w->random);
    TRACE("%10" PRIu64 "  network: fault %d on n%u n%u", w->now_us, (int)how, victim + 1,
          other + 1);
    for (uint32_t i = 0; i < n; i++) {
        if (how == FAULT_ISOLATE || how == FAULT_MUTE)
            w->cut[victim][i] = true;
        if (how == FAULT_ISOLATE || how == FAULT_DEAF)
            w->cut[i][victim] = true;
        for (uint32_t k = 0; k < n && how == FAULT_SPLIT; k++)
            w->cut[i][k] = (half >> i & 1) != (half >> k & 1);
    }
    if (how == FAULT_LINK)
        w->cut[victim][other] = w->cut[other][victim] = true;
    if (how == FAULT_HEAL)
        memset(w->cut, 0, sizeof w->cut);
    w->coverage[REAL_PARTITIONS] += how == FAULT_ISOLATE || how == FAULT_SPLIT;
    w->coverage[REAL_ONE_WAY] += how == FAULT_DEAF || how == FAULT_MUTE;
    w->coverage[REAL_LINK_CUTS] += how == FAULT_LINK;
}

/* Never enough of them to lose the data. */
static bool may_corrupt(const struct real_world *w, uint32_t i)
{
    uint32_t corrupted = 1;
    for (uint32_t k = 0; k < w->options.n; k++)
        corrupted += k != i && w->node[k].corrupted;
    return w->options.churn > 0 ? corrupted == 1 : corrupted <= (w->options.n - 1) / 2;
}

static void corrupt(struct real_world *w, uint32_t i, bool state)
{
    struct real_node *m = &w->node[i];
    size_t bit = sim_below(&w->random, 4096);
    bool done;
    /* All first members bootstrap a cluster: until then each of them is needed. */
    if (m->corrupted || !may_corrupt(w, i) || w->committed == 0 || m->disk->log.last == 0)
        return;
    if (w->options.churn > 0 && m->node == NULL) /* `members` would be unknown */
        return;
    if (state) {
        uint32_t key = sim_below(&w->random, w->options.keys);
        done = memory_disk_corrupt_state(m->disk, TABLE_KEYS, slice_text(w->key[key]), bit);
    } else {
        m->flipped_entry = 1 + sim_below(&w->random, (uint32_t)m->disk->log.last);
        m->flipped_bit = bit;
        done = memory_disk_corrupt_log(m->disk, m->flipped_entry, bit);
    }
    if (!done)
        return;
    TRACE("%10" PRIu64 "  a bit of the %s of n%u flips", w->now_us, state ? "state" : "log", i + 1);
    m->corrupted = true;
    m->repairable = state;
    if (m->node != NULL)
        m->members = configs_current(m->node)->members;
    w->coverage[state ? REAL_CORRUPTED_STATE : REAL_CORRUPTED_LOG]++;
}

static void corrupt_founder(struct real_world *w)
{
    if (!real_is_up(w, 0) || configs_is_sole_voter(w->node[0].node))
        return;
    corrupt(w, 0, true);
    if (w->node[0].corrupted)
        crash(w, 0);
}

static void stall(struct real_world *w, uint32_t i)
{
    w->node[i].stalled_until_us =
        w->now_us + 1000 * sim_below(&w->random, 4 * w->options.election_max_ms);
    w->coverage[REAL_STALLS]++;
}

static enum fault pick_fault(struct real_world *w)
{
    uint32_t sum = 0, fault = 0;
    for (int i = 0; i < FAULTS; i++)
        sum += w->options.weight[i];
    uint32_t at = sim_below(&w->random, sum);
    while (at >= w->options.weight[fault])
        at -= w->options.weight[fault++];
    return (enum fault)fault;
}

static void inject_fault(struct real_world *w, enum fault fault, uint32_t i)
{
    uint32_t other = sim_below(&w->random, w->options.n);
    switch (fault) {
    case FAULT_CRASH:
        crash(w, i);
        break;
    case FAULT_CRASH_ALL:
        w->coverage[REAL_CRASHES_OF_ALL]++;
        for (uint32_t k = 0; k < w->options.n; k++)
            crash(w, k);
        break;
    case FAULT_PAUSE:
        real_pause(w, i);
        break;
    case FAULT_LINK_DELAY:
        w->delayed_until[i][other] = w->now_us + 1000 * sim_below(&w->random, 1000);
        w->coverage[REAL_LINK_DELAYS]++;
        break;
    case FAULT_STALL:
        stall(w, i);
        break;
    case FAULT_CORRUPT_LOG:
        corrupt(w, i, false);
        break;
    case FAULT_CORRUPT_STATE:
        if (is_founded_alone(&w->options))
            corrupt_founder(w);
        else
            corrupt(w, i, true);
        break;
    case FAULT_WIPE:
        if (real_may_wipe(w, i))
            real_wipe(w, i);
        break;
    case FAULT_WALL:
        real_clocks_set(w, i);
        break;
    case FAULT_DEAF:
        if (w->options.lease_stress)
            real_members_hand_over(w, i, other);
        cut_links(w, fault, i);
        break;
    case FAULT_ISOLATE:
        for (uint32_t k = 0; k < w->options.n && w->options.lease_stress && w->options.timeouts > 1;
             k++)
            if (k != i && sim_below(&w->random, 2) == 0)
                crash(w, k); /* it must remember what it promised */
        cut_links(w, fault, i);
        break;
    default:
        cut_links(w, fault, i);
    }
}

static void inject_random_fault(struct real_world *w)
{
    enum fault fault = pick_fault(w);
    int leader = real_leader(w);
    uint32_t i = sim_below(&w->random, w->options.n);
    if (leader >= 0 &&
        (sim_below(&w->random, 2) == 0 || (w->options.lease_stress && fault != FAULT_CRASH)))
        i = (uint32_t)leader;
    inject_fault(w, fault, i);
    if (w->options.log_keep != UINT64_MAX)
        real_snapshot_fault(w, crash);
    sim_heap_add(&w->heap, w->now_us + sim_below(&w->random, 2 * w->options.fault_us), REAL_FAULT,
                 0, 0, 0);
}

/* ---- one thing happens */

static void on_timer(struct real_world *w, const struct sim_event *event)
{
    struct real_node *m = &w->node[event->a];
    if (event->at_us != m->timer_us)
        return; /* an earlier one has been set since */
    m->timer_us = UINT64_MAX;
    if (m->paused) {
        m->timer_us = w->now_us + 5000;
        sim_heap_add(&w->heap, m->timer_us, REAL_TIMER, event->a, event->b, 0);
        return;
    }
    real_turn(w, event->a);
}

/* Faults are injected at each step of a snapshot transfer. */
static void disk_done(struct real_world *w, uint32_t i, uint32_t queue)
{
    real_disk_done(w, i, queue);
    bool step = queue == 2 || (real_is_up(w, i) && w->node[i].node->modes.installing);
    if (step && !w->healed)
        real_snapshot_fault(w, crash);
    if (queue == 1 && !w->healed && real_store_wants_crash(w, i))
        crash(w, i);
}

static void on_node_event(struct real_world *w, const struct sim_event *event)
{
    struct real_node *m = &w->node[event->a];
    if (event->b != m->boot_id)
        return; /* from before a restart */
    switch ((enum real_event)event->kind) {
    case REAL_RESTART:
        if (!m->gone && !(w->minority >> event->a & 1))
            real_restart(w, event->a);
        break;
    case REAL_RESUME:
        m->paused = false;
        real_turn(w, event->a);
        break;
    case REAL_DISK:
        if (real_is_up(w, event->a))
            disk_done(w, event->a, event->c);
        break;
    default:
        on_timer(w, event);
    }
}

static void deliver(struct real_world *w, uint32_t packet)
{
    if (!w->healed && sim_chance(&w->random, w->options.stops))
        real_pause(w, w->packets[packet].to);
    real_arrive(w, packet);
}

void real_run_event(struct real_world *w)
{
    struct sim_event event;
    MUST(sim_heap_next(&w->heap, &event), "nothing is left to happen");
    w->now_us = event.at_us;
    sim_count_event();
    switch ((enum real_event)event.kind) {
    case REAL_DELIVER:
        if (event.order < w->old_order && w->now_us > w->healed_us + 50000)
            real_drop_packet(w, event.a); /* old connections do not live for ever */
        else
            deliver(w, event.a);
        break;
    case REAL_CLIENT:
        real_client_next(w, event.a);
        break;
    case REAL_GIVE_UP:
        real_client_gives_up(w, event.a, event.b);
        break;
    case REAL_FAULT:
        if (!w->healed)
            inject_random_fault(w);
        break;
    case REAL_CHANGE:
        if (!w->healed)
            real_members_change(w);
        break;
    case REAL_AUTH:
        if (!w->healed)
            real_auth_next(w);
        break;
    case REAL_LEASE:
        if (!w->healed)
            real_leases_next(w);
        break;
    case REAL_PROGRAM:
        if (!w->healed)
            real_programs_next(w, event.a);
        break;
    case REAL_RETRY:
        if (!w->healed)
            real_retries_next(w);
        break;
    case REAL_WAITER:
        if (!w->healed)
            real_waiters_next(w);
        break;
    case REAL_SPACE:
        if (!w->healed)
            real_space_next(w);
        break;
    case REAL_VERSIONS:
        if (!w->healed)
            real_versions_next(w);
        break;
    case REAL_WATCH:
        if (!w->healed)
            real_watches_next(w, event.a);
        break;
    case REAL_TIMER:
    case REAL_DISK:
    case REAL_RESTART:
    case REAL_RESUME:
        on_node_event(w, &event);
        break;
    }
}

/* ---- liveness */

static void take_minority_down(struct real_world *w)
{
    uint32_t n = w->options.n, spare = (n - 1) / 2;
    for (uint32_t i = 0; i < n; i++) {
        struct real_node *m = &w->node[i];
        /* A first entry can get a node refused and then be lost: the operator starts it again. */
        if (m->replaced && (!m->gone || w->committed == 0) && !real_lost_disk_is_recorded(w, i))
            m->corrupted = m->gone = false; /* nothing had recorded the disk that it lost */
        if (!m->corrupted)
            continue;
        spare -= spare > 0; /* whose disk is damaged is replaced, some day */
        /* While members change, those that it knows may all have left. */
        m->gone = m->gone || !m->repairable || w->options.churn > 0;
        m->must_check = m->repairable; /* as after a scrub */
        real_crash(w, i, 0, 0);
    }
    /* Before the first commit each of the first members may be needed. */
    if (spare == 0 || w->options.churn > 0 || sim_below(&w->random, 3) != 0 || w->committed == 0)
        return;
    w->coverage[REAL_MINORITY_DOWN]++;
    while (spare-- > 0) {
        uint32_t i = sim_below(&w->random, n);
        if (w->node[i].gone || w->node[i].repairable)
            continue;
        w->minority |= 1u << i;
        real_crash(w, i, 0, 0);
    }
}

/* Without the quorum check, which only tests turn off, a deposed leader whose followers have all
 * left never steps down, and refuses pre-votes for ever. */
static void restart_stale_leaders(struct real_world *w)
{
    if (w->options.check_quorum || !w->options.pre_vote || w->options.churn == 0)
        return;
    for (uint32_t i = 0; i < w->options.n; i++)
        if (real_is_up(w, i) && w->node[i].node->role == RAFT_LEADER &&
            w->node[i].node->term < w->led)
            real_crash(w, i, 0, 0);
}

/* Without PreVote, which only tests turn off, a voter that does not know a candidate never asks it
 * for a vote, and can keep its own term ahead of the candidate's for ever (thesis 9.6). */
static bool may_outrun_candidate(const struct real_world *w)
{
    for (uint32_t i = 0; i < w->options.n && !w->options.pre_vote; i++) {
        for (uint32_t k = 0; k < w->options.n; k++) {
            const struct node *voter = w->node[i].node, *candidate = w->node[k].node;
            if (voter != NULL && candidate != NULL && configs_is_voter(candidate, w->peers[i].id) &&
                configs_is_voter(candidate, w->peers[k].id) &&
                !configs_is_voter(voter, w->peers[k].id))
                return true;
        }
    }
    return false;
}

static void heal(struct real_world *w)
{
    w->healed = true;
    w->healed_us = w->now_us;
    w->old_order = w->heap.order;
    memset(w->cut, 0, sizeof w->cut);
    memset(w->delayed_until, 0, sizeof w->delayed_until);
    TRACE("%10" PRIu64 "  healed", w->now_us);
    real_versions_heal(w);
    for (uint32_t i = 0; i < w->options.n; i++)
        if (!w->node[i].gone)
            real_restart(w, i);
    take_minority_down(w);
    if (real_waits_for_marked_entry(w))
        w->minority = 0;
    if (real_leader(w) < 0 && may_outrun_candidate(w)) {
        w->options.pre_vote = true; /* from each node's next start */
        for (uint32_t i = 0; i < w->options.n; i++)
            real_crash(w, i, 0, 0);
    }
    restart_stale_leaders(w);
    real_snapshot_heal(w);
    real_store_heal(w);
    real_space_heal(w);
    for (uint32_t i = 0; i < w->options.n; i++) {
        struct real_node *m = &w->node[i];
        m->stalled_until_us = 0;
        sim_clock_set(&m->clock, w->now_us, clock_rate(w, false));
        m->timer_us = UINT64_MAX;
        if (m->gone || (w->minority >> i & 1))
            continue;
        m->paused = false;
        real_restart(w, i);
        real_turn(w, i);
    }
}

static bool is_healthy(const struct real_world *w, uint32_t i)
{
    return real_is_up(w, i) && !w->node[i].corrupted && !real_is_witness(w, i);
}

static bool converged(const struct real_world *w)
{
    for (uint32_t i = 0; i < w->options.n; i++)
        if (is_healthy(w, i) && real_is_member(w, i) && w->node[i].applied != w->committed)
            return false;
    for (uint32_t i = 0; i < w->options.n; i++)
        if (w->node[i].repairable && !w->node[i].gone)
            return false;
    if (!real_members_settled(w))
        return false;
    for (uint32_t i = 0; i < w->options.clients; i++)
        if (w->client[i].current != NULL)
            return false;
    return true;
}

static uint64_t deadline_us(const struct real_world *w)
{
    uint64_t configured_us = 1000 * (uint64_t)w->options.election_max_ms * w->options.timeouts;
    return TIMEOUTS * (configured_us + 4 * (uint64_t)machine_commit_us(&w->machine));
}

/* Of the snapshot that the node is fetching, if a rate limits that. */
static uint64_t transfer_us(const struct real_world *w, uint32_t i)
{
    struct node_status status = { 0 };
    if (!real_is_up(w, i) || w->options.snapshot_rate == 0)
        return 0;
    fetch_status(w->node[i].node, &status);
    return 1000000 * status.fetch_size / w->options.snapshot_rate;
}

/* Timers that were set just after the last fault are as long as that made them.  A majority may
 * have to wait for a snapshot. */
static bool is_in_time(struct real_world *w, uint64_t end)
{
    for (uint32_t i = 0; i < w->options.n; i++)
        w->longest_transfer_us = max_u64(w->longest_transfer_us, transfer_us(w, i));
    for (uint32_t i = 0; i < w->options.n; i++)
        if (real_is_up(w, i) && w->now_us < w->healed_us + deadline_us(w))
            w->longest_timeout_us =
                max_u64(w->longest_timeout_us, 1000 * raft_commit_timeout(w->node[i].node->raft));
    return w->now_us < end + 2 * w->longest_timeout_us + w->longest_transfer_us;
}

/* Some write goes through within the bound, whichever node gets it. */
static void must_write(struct real_world *w)
{
    uint64_t first = w->last_write_sent + 1; /* the late answer to an earlier one proves nothing */
    uint64_t retry_us = 150000 * machine_slowness(&w->machine);
    uint64_t end = w->now_us + deadline_us(w), next = w->now_us;
    while (w->last_write_applied < first) {
        MUST(is_in_time(w, end), "I13: no write within ten election timeouts after healing");
        if (w->now_us >= next) {
            uint32_t i = sim_below(&w->random, w->options.n);
            if (!real_is_member(w, i)) {
                next = w->now_us + 10000;
                real_run_event(w);
                continue;
            }
            next = real_write_one(w, i) ? w->now_us + retry_us : w->now_us;
        }
        real_run_event(w);
    }
}

/* Repeats a write of real_space.c until it is applied, or gets `tolerated`. */
static enum err must_fill(struct real_world *w, uint32_t bytes, enum err tolerated)
{
    raft_index members = w->configured;
    for (uint64_t end = w->now_us + deadline_us(w) + 6000000;;) {
        MUST(is_in_time(w, end), "I25: %s",
             bytes == 0 ? "no delete works" : "writes do not resume");
        const struct real_filler *filler = real_space_write(w, bytes);
        while (filler->is_waiting || (filler->err != OK && w->now_us < filler->asked_us + 20000))
            real_run_event(w);
        if (bytes == REAL_FILL_BYTES && w->configured != members)
            tolerated = ERR_NO_SPACE; /* The new voters may have smaller disks. */
        if (filler->err == OK || filler->err == tolerated)
            return filler->err;
    }
}

static void must_empty(struct real_world *w)
{
    while (w->now_us < w->healed_us + 2500 * (uint64_t)w->options.timeout_ms)
        real_run_event(w); /* earlier puts may still arrive */
    must_fill(w, 0, OK);
    must_fill(w, 1, OK);
}

static uint32_t must_fill_up(struct real_world *w, uint32_t bytes)
{
    uint32_t n = 0;
    while (must_fill(w, bytes, ERR_NO_SPACE) == OK)
        MUST(++n < 500, "I25: the disks never fill up");
    return n;
}

/* The disks fill up, and after a delete they hold as much again, less its tombstones. */
static void must_refill(struct real_world *w)
{
    uint64_t expired_us = w->now_us + 4000000; /* the last report of a node that is down */
    for (uint32_t i = 0; i < w->options.n; i++)
        while (!real_is_up(w, i) && w->now_us < expired_us)
            real_run_event(w);
    raft_index members = w->configured;
    uint32_t n = must_fill_up(w, REAL_FILL_BYTES);
    raft_term term = w->led;
    must_fill_up(w, 500);
    must_fill_up(w, 1);
    must_empty(w);
    /* A leader with a smaller disk may take over, or return as the preferred one.  It does not
     * yield again for the last 8 KiB (space_decide.c). */
    for (uint32_t i = 0; w->configured == members; i++) { /* other voters, other disks */
        uint32_t missing = real_has_preference(w) || w->led != term ? 3 : 1;
        if (i + missing >= n)
            break;
        must_fill(w, REAL_FILL_BYTES, OK);
    }
    w->coverage[REAL_REFILLS] += n > 1;
}

static void must_converge(struct real_world *w, const char *when)
{
    /* requests may wait for their deadlines; an announcement is tried each second; a lagging node
     * gets an entry for each round trip, at worst */
    raft_index least = w->committed;
    for (uint32_t i = 0; i < w->options.n; i++)
        if (is_healthy(w, i) && w->node[i].applied < least)
            least = w->node[i].applied;
    uint64_t end = w->now_us + deadline_us(w) + 2500 * (uint64_t)w->options.timeout_ms + 1000000 +
                   (10000 + machine_commit_us(&w->machine)) * (w->committed - least);
    if (w->options.log_keep != UINT64_MAX) /* and a snapshot may have to be fetched anew */
        end += 2 * deadline_us(w);
    for (uint32_t i = 0; i < w->options.n; i++)
        if (w->node[i].repairable) /* it may first ask the members that are down */
            end += w->options.n * deadline_us(w) + 10000 * w->committed;
    while (!converged(w)) {
        MUST(is_in_time(w, end), "I13: not converged %s", when);
        real_run_event(w);
        /* A leader may record a learner's disk after that was lost, and then rightly refuses it. */
        for (uint32_t i = 0; i < w->options.n; i++)
            if (w->node[i].replaced && is_healthy(w, i) && real_lost_disk_is_recorded(w, i)) {
                w->node[i].corrupted = w->node[i].gone = true;
                real_crash(w, i, 0, 0);
            }
    }
}

static void return_minority(struct real_world *w)
{
    if (w->minority == 0)
        return;
    uint32_t back = w->minority;
    w->minority = 0;
    for (uint32_t i = 0; i < w->options.n; i++)
        if (back >> i & 1)
            real_restart(w, i);
    must_converge(w, "after the minority came back");
}

/* No client renews a lease after healing. */
static void must_end_leases(struct real_world *w)
{
    uint64_t end = w->now_us + deadline_us(w) + 3000 * LEASE_TTL_MIN_MS;
    while (real_leases_remain(w)) {
        MUST(is_in_time(w, end), "I13: a lease that is not renewed does not end");
        real_run_event(w);
    }
}

/* A deletion that never begins would let the log grow until the node restarts. */
static void must_shorten_logs(struct real_world *w)
{
    uint64_t end = w->now_us + deadline_us(w);
    for (uint32_t i = 0; i < w->options.n; i++)
        while (is_healthy(w, i) && log_writer_is_dropping(w->node[i].node)) {
            MUST(is_in_time(w, end), "I13: n%u no longer shortens its log", i);
            real_run_event(w);
        }
}

/* The term stops growing: soon one leader stays for several writes and an election timeout. */
static void must_keep_leader(struct real_world *w)
{
    enum { WRITES = 3 };
    for (uint64_t end = w->now_us + deadline_us(w);;) {
        MUST(is_in_time(w, end), "I13: leaders keep changing after healing");
        raft_term term = w->led;
        uint64_t until = w->now_us + 1000 * w->options.election_max_ms;
        for (int i = 0; i < WRITES; i++)
            must_write(w);
        while (w->now_us < until)
            real_run_event(w);
        int leader = real_leader(w);
        if (leader >= 0 && w->node[leader].node->term == term)
            return;
    }
}

/* A lost attempt takes its whole timeout.  A removed node may not know of its removal, and sends
 * its waiters away only when it has had no leader for some seconds. */
static uint64_t waiter_patience_us(const struct real_world *w)
{
    return 2 * deadline_us(w) + 2500 * (uint64_t)w->options.timeout_ms + 5000000;
}

void real_run_seed(uint64_t seed, uint64_t *coverage)
{
    struct real_world *w = real_world();
    real_begin(w, seed, coverage);
    draw_options(w);
    draw_machine(w);
    real_space_begin(w);
    real_space_options(w);
    begin(w);
    sim_begin_variation(&w->random);
    for (uint64_t end = w->now_us + 1000 * (uint64_t)w->options.safety_ms; w->now_us < end;)
        real_run_event(w);
    heal(w);
    if (real_can_do_without(w) && !real_waits_for_marked_entry(w)) {
        if (w->options.small_disks)
            must_empty(w);
        must_write(w);
        must_converge(w, "after healing");
        return_minority(w);
        must_end_leases(w);
        must_keep_leader(w);
        must_shorten_logs(w);
        real_must_wake_waiters(w, waiter_patience_us(w));
        real_must_hide_leader_change(w, 3 * deadline_us(w));
        real_must_fail_over(w, deadline_us(w) + 3000000, must_write);
        real_must_serve_all_nodes(w, waiter_patience_us(w));
        if (seed % 4 == 2)
            real_clock_steps_play(w);
        if (w->options.small_disks)
            must_refill(w);
        must_converge(w, "in the end");
        real_check_converged(w);
        real_clients_read_all(w);
        if (seed % 4 == 1)
            real_split_play(w, must_write);
    } else { /* a change or a witness needs the lost disk: no node leads, and no old state is served
              */
        for (uint64_t end = w->now_us + 5 * deadline_us(w) + 2500 * (uint64_t)w->options.timeout_ms;
             w->now_us < end && w->heap.n > 0;) /* all members may be lost */
            real_run_event(w);
    }
    real_clients_check(w);
    real_end(w);
}
