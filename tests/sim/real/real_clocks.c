/* real_clocks.c - wrong wall clocks, and I31: what they may do to the time stamps of entries.
 *
 * In half of the runs only one node's clock is ever wrong.  In the others, one clock or all are
 * set. A clock is wrong by days, which the drift of the monotonic clocks cannot reach within a run.
 * real_clock_steps.c checks small steps. */
#include "real.h"

#include <node/replication/cluster_clock.h>
#include <node/shared/configs.h>
#include <wire/log_record.h>

#include <inttypes.h>
#include <stdlib.h>

#define START_MS INT64_C(1700000000000)
#define DAY_MS INT64_C(86400000)

static struct clocks {
    struct sim_random dice;
    bool is_one_wrong;
    uint32_t wrong_node;
    bool is_excused; /* a leader had no majority's time to go by */
    bool knew_time[SIM_NODES_MAX];
    struct record last;
} clocks;

static uint64_t true_ms(void)
{
    return START_MS + real_world()->now_us / 1000;
}

static bool is_near(uint64_t a_ms, uint64_t b_ms)
{
    return llabs((int64_t)(a_ms - b_ms)) < DAY_MS / 2;
}

uint64_t real_wall_ms(const struct real_node *m)
{
    return true_ms() + m->wall_skew_ms;
}

void real_clocks_set(struct real_world *w, uint32_t i)
{
    static const int64_t skews_ms[] = { 0, 0, DAY_MS, -DAY_MS, 365 * DAY_MS, -START_MS };
    int64_t skew_ms = skews_ms[sim_below(&clocks.dice, sizeof skews_ms / sizeof *skews_ms)];
    bool sets_all = !clocks.is_one_wrong && sim_below(&clocks.dice, 2) == 0;
    for (uint32_t k = 0; k < w->options.n; k++)
        if (sets_all || k == (clocks.is_one_wrong ? clocks.wrong_node : i))
            w->node[k].wall_skew_ms = (uint64_t)skew_ms;
}

void real_clocks_reset(void)
{
    clocks = (struct clocks){ 0 };
}

void real_clocks_begin(struct real_world *w)
{
    clocks.dice = (struct sim_random){ .state = w->seed ^ 0xc10c };
    clocks.is_one_wrong = sim_below(&clocks.dice, 2) == 0;
    clocks.wrong_node = sim_below(&clocks.dice, w->options.n);
    real_clocks_set(w, clocks.wrong_node);
}

void real_clocks_excuse(void)
{
    clocks.is_excused = true;
}

bool real_clocks_mistook_outage(const struct record *record)
{
    return (!clocks.is_one_wrong || clocks.is_excused) && record->elapsed_ms >= DAY_MS / 2;
}

uint64_t real_clocks_lag_us(const struct record *record, uint64_t proposed_us)
{
    uint64_t proposed_ms = START_MS + proposed_us / 1000;
    return proposed_ms > record->time_ms ? (proposed_ms - record->time_ms) * 1000 : 0;
}

void real_clocks_turn(const struct real_node *m)
{
    const struct node *node = m->node;
    bool is_alone = m->self == clocks.wrong_node && configs_voters(configs_current(node)) == 1;
    bool has_guessed = node->role == RAFT_LEADER && !clocks.knew_time[m->self];
    if (is_alone || (has_guessed && !is_near(cluster_clock_now(node), true_ms())))
        clocks.is_excused = true;
    clocks.knew_time[m->self] = cluster_clock_is_known(node);
}

void real_clocks_committed(struct real_world *w, const struct record *record)
{
    const struct record last = clocks.last;
    uint64_t before_ms = record_is_step(record) ? record->stepped_from_ms : record->time_ms;
    clocks.last = *record;
    w->coverage[REAL_CLOCK_STEPS] += record_is_step(record);
    MUST(!clocks.is_one_wrong || clocks.is_excused || is_near(record->time_ms, true_ms()),
         "I31: one wrong clock has moved the time of entry %" PRIu64, record->index);
    /* Clocks that are set forward during an outage look like a longer outage. */
    bool rises = before_ms >= last.time_ms, stays = is_near(before_ms, last.time_ms);
    MUST(record->term == last.term ? rises && stays : rises || stays,
         "I31: the time of entry %" PRIu64 " jumps without a recorded step", record->index);
}
