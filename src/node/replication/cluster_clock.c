/* cluster_clock.c - measures the clocks, and follows the majority and the steps in the log.
 *
 * A follower hears of a step twice, in either order: from the entry, and from the leader's reading
 * of the clock.  So every time comes with the sum of the steps that it includes, as do the log and
 * the state.  A time is converted from one sum to another by adding their difference.  For example,
 * after the first step, of -10 minutes:
 *
 *                                      sum of steps   the time now
 *     the leader's reading, the log    -10 min        12:00
 *     a state that lacks the step      0              12:10
 *
 * Sums are calculated modulo 2^64. */
#include <node/replication/cluster_clock.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/log.h>
#include <base/slice.h>
#include <node/log/log_writer.h>
#include <node/shared/clock_majority.h>
#include <node/shared/configs.h>
#include <node/shared/peers.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_auth.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_reads.h>
#include <storage/meta_rows.h>
#include <storage/meta_table.h>

#include <inttypes.h>
#include <stdlib.h>

enum {
    ROUNDING_MS = 1, /* The error of an offset, because both clocks count whole milliseconds. */
    READ_ATTEMPTS = 3,
};
/* Times are capped at this value, so that arithmetic on a peer's numbers cannot overflow. */
#define TIME_MAX_MS (UINT64_C(1) << 50)

static const char DOUBTED_TERM_ROW[] = "doubted_term";

struct cluster_clock {
    int64_t offset_ms;
    uint64_t steps_ms; /* The sum of the steps that the offset includes. */
    /* The offset comes from the leader of this term.  If 0, it comes only from wall clocks, which
     * do not show which steps they include, and `steps_ms` has no meaning. */
    raft_term term;
    bool is_known;          /* If false, the offset is a guess, which each check repeats. */
    int64_t wanted_step_ms; /* The leader's distance to the majority if that is a step, or 0. */
    int64_t own_ms;         /* The offset of this node's wall clock at the last check. */
    uint64_t last_stamp_ms; /* The time stamp of the last entry in the log. */
    /* The term of that entry.  If 0, the log is empty, and the stamp may be an earlier entry's. */
    raft_term last_term;
    /* The offset that a majority's wall clocks had reached at the last check, or INT64_MIN. */
    int64_t majority_low_ms;
    int64_t majority_high_ms; /* The same for an offset that it had not passed, or INT64_MAX. */
    /* The term of the last entry if its stamp may be behind the true time, and otherwise 0. */
    raft_term doubted_term, saved_doubted_term;
    uint64_t stepped_us; /* When the steps in the log last changed, on the monotonic clock. */
    /* The last steps in the log, with at least all that are not applied. */
    struct logged_step {
        raft_index index;
        uint64_t steps_ms; /* The sum up to and including this step. */
    } *logged;
    size_t n_logged;
};

static int64_t offset_of(uint64_t time_ms, uint64_t now_ms)
{
    return (int64_t)(min_u64(time_ms, TIME_MAX_MS) - now_ms);
}

/* Never returns 0, which means "no time". */
static uint64_t shifted(uint64_t time_ms, int64_t by_ms)
{
    int64_t sum_ms = (int64_t)(time_ms + (uint64_t)by_ms);
    return sum_ms > 0 ? (uint64_t)sum_ms : 1;
}

static void move(struct node *node, int64_t by_ms)
{
    struct cluster_clock *clock = node->cluster_clock;
    uint64_t now_ms = node_now(node);
    int64_t before_ms = clock->offset_ms;
    clock->offset_ms = offset_of(shifted(shifted(now_ms, before_ms), by_ms), now_ms);
    /* A backup's lag is a duration, which a step must not change. */
    if (node->backed_up_ms != 0 && llabs(clock->offset_ms - before_ms) > CLOCK_STEP_MS)
        node->backed_up_ms = shifted(node->backed_up_ms, by_ms);
}

/* Makes the offset include exactly the steps whose sum is `steps_ms`. */
static void convert(struct node *node, uint64_t steps_ms)
{
    move(node, (int64_t)(steps_ms - node->cluster_clock->steps_ms));
    node->cluster_clock->steps_ms = steps_ms;
}

static uint64_t log_steps_ms(const struct node *node)
{
    const struct cluster_clock *clock = node->cluster_clock;
    return clock->n_logged > 0 ? clock->logged[clock->n_logged - 1].steps_ms
                               : statemachine_clock_steps_ms(node->sm);
}

/* ---- measuring */

/* Reads again if the process was interrupted between reading the two clocks. */
static int64_t measure_own(const struct node *node)
{
    for (int attempt = 1;; attempt++) {
        uint64_t now_ms = node_now(node);
        uint64_t wall_ms = node->host.wall_ms(node->host.arg);
        if (node_now(node) == now_ms || attempt == READ_ATTEMPTS)
            return offset_of(wall_ms, now_ms);
    }
}

static struct clock_bounds measure_peer(uint64_t time_ms, uint64_t sent_ms, uint64_t now_ms)
{
    return (struct clock_bounds){ true, offset_of(time_ms, now_ms) - ROUNDING_MS,
                                  offset_of(time_ms, sent_ms) + ROUNDING_MS };
}

/* A probe that was sent before a step may show the old time, and would undo that step. */
static bool has_current_probe(const struct node *node, const struct peer *peer)
{
    return peer->probe.answered_us >= node->cluster_clock->stepped_us &&
           node_now(node) < peer->probe.valid_until_ms;
}

/* Fills in the members' clocks, and after them this node's, which need not be a member. */
static void collect_clocks(struct node *node, const struct raft_members *members,
                           struct clock_bounds *clocks)
{
    int64_t own_ms = node->cluster_clock->own_ms;
    clocks[members->n] = (struct clock_bounds){ true, own_ms - ROUNDING_MS, own_ms + ROUNDING_MS };
    for (uint32_t i = 0; i < members->n; i++) {
        const struct peer *peer = peers_find(node, members->at[i].id);
        if (members->at[i].id == node->config.identity.id)
            clocks[i] = clocks[members->n];
        else if (peer != NULL && has_current_probe(node, peer))
            clocks[i] = peer->probe.clock;
    }
}

static void correct_by_majority(struct node *node, struct clock_bounds majority)
{
    struct cluster_clock *clock = node->cluster_clock;
    int64_t offset_ms = clock_majority_correct(majority, clock->own_ms, clock->offset_ms);
    /* Several small corrections backward add up, because the stamps stand still meanwhile. */
    bool is_far_behind_log =
        offset_ms + CLOCK_STEP_MS < offset_of(clock->last_stamp_ms, node_now(node));
    if (is_far_behind_log || llabs(offset_ms - clock->offset_ms) > CLOCK_STEP_MS)
        clock->wanted_step_ms = offset_ms - clock->offset_ms;
    else
        clock->offset_ms = offset_ms;
}

/* Only a leader corrects a clock that has a term.  A follower could mistake a step that it has not
 * heard of for a series of small corrections. */
static void check(struct node *node, bool is_leader)
{
    struct cluster_clock *clock = node->cluster_clock;
    const struct raft_members *members = &configs_current(node)->members;
    struct clock_bounds clocks[RAFT_MEMBERS_MAX + 1] = { 0 };
    clock->own_ms = measure_own(node);
    collect_clocks(node, members, clocks);
    struct clock_bounds majority = clock_majority(members, clocks);
    clock->majority_low_ms = majority.low_ms;
    clock->majority_high_ms = majority.high_ms;
    clock->wanted_step_ms = 0;
    if (clock->term != 0) {
        if (is_leader && majority.is_known)
            correct_by_majority(node, majority);
    } else if (majority.is_known) {
        clock->offset_ms = clock_majority_pick(majority, clock->own_ms);
        clock->is_known = true;
    } else if (!clock->is_known) {
        int64_t log_ms = offset_of(clock->last_stamp_ms, node_now(node));
        clock->offset_ms = clock_majority_guess(clocks, members->n + 1, clock->own_ms, log_ms);
    }
}

void cluster_clock_check(struct node *node)
{
    check(node, node->role == RAFT_LEADER);
}

/* ---- readings of other nodes */

bool cluster_clock_wants_reading(const struct node *node)
{
    raft_term newest = node->leader != 0 ? node->term : raft_last_position(node->raft).term;
    return node->cluster_clock->term < max_u64(newest, 1);
}

struct clock_reading cluster_clock_read(const struct node *node)
{
    const struct cluster_clock *clock = node->cluster_clock;
    return (struct clock_reading){ cluster_clock_now(node), clock->steps_ms, clock->term };
}

static bool is_better(const struct node *node, raft_id from, const struct clock_reading *reading)
{
    /* The term of a candidate has no leader yet, unless the candidate has lost. */
    raft_term latest = node->role == RAFT_CANDIDATE ? node->term - 1 : node->term;
    if (reading->term == 0 || reading->term > latest)
        return false;
    return reading->term > node->cluster_clock->term ||
           (reading->term == node->cluster_clock->term && from == node->leader);
}

static void follow(struct node *node, const struct clock_reading *reading, uint64_t sent_ms)
{
    struct cluster_clock *clock = node->cluster_clock;
    struct clock_bounds theirs = measure_peer(reading->time_ms, sent_ms, node_now(node));
    clock->own_ms = measure_own(node);
    if (clock->term == 0) {
        clock->offset_ms = clock_majority_pick(theirs, clock->own_ms);
        clock->steps_ms = reading->steps_ms;
    }
    convert(node, reading->steps_ms);
    move(node, clock_majority_correct(theirs, clock->own_ms, clock->offset_ms) - clock->offset_ms);
    clock->term = reading->term;
    clock->is_known = true;
}

void cluster_clock_on_reply(struct node *node, raft_id from, const struct frame *reply,
                            uint64_t sent_ms)
{
    struct peer *peer = peers_find(node, from);
    peer->probe.clock = measure_peer(reply->report_reply.wall_ms, sent_ms, node_now(node));
    if (has_current_probe(node, peer) && is_better(node, from, &reply->report_reply.cluster))
        follow(node, &reply->report_reply.cluster, sent_ms);
    cluster_clock_check(node);
    if (cluster_clock_wants_step(node))
        node_wake(node);
}

/* ---- telling the time */

/* Returns the wall clock's reading where only rounding separates it from the cluster's clock. */
static uint64_t time_at(const struct cluster_clock *clock, uint64_t now_ms, uint64_t wall_ms)
{
    int64_t own_ms = offset_of(wall_ms, now_ms);
    bool is_own_right = llabs(own_ms - clock->offset_ms) <= 2 * ROUNDING_MS;
    return shifted(now_ms, is_own_right ? own_ms : clock->offset_ms);
}

uint64_t cluster_clock_now(const struct node *node)
{
    uint64_t now_ms = node_now(node);
    return time_at(node->cluster_clock, now_ms, node->host.wall_ms(node->host.arg));
}

static bool is_applying_step(const struct node *node)
{
    const struct cluster_clock *clock = node->cluster_clock;
    for (size_t i = 0; i < clock->n_logged && statemachine_is_applying(node->sm); i++)
        if (clock->logged[i].index == statemachine_applied(node->sm) + 1)
            return true;
    return false;
}

/* After an outage, a new leader may start from the wall clocks, without a step.  So the offset of
 * an earlier term may not fit its entries. */
bool cluster_clock_fits_state(const struct node *node)
{
    return node->cluster_clock->term >= max_u64(statemachine_applied_term(node->sm), 1) &&
           !is_applying_step(node);
}

uint64_t cluster_clock_applied(const struct node *node)
{
    uint64_t by_ms = statemachine_clock_steps_ms(node->sm) - node->cluster_clock->steps_ms;
    return shifted(cluster_clock_now(node), (int64_t)by_ms);
}

bool cluster_clock_is_known(const struct node *node)
{
    return node->cluster_clock->is_known;
}

bool cluster_clock_wants_step(const struct node *node)
{
    return node->cluster_clock->wanted_step_ms != 0;
}

/* ---- the log */

static void note_stamp(struct cluster_clock *clock, const struct record *record)
{
    clock->last_stamp_ms = min_u64(record->time_ms, TIME_MAX_MS);
    clock->last_term = record->term;
}

static raft_term last_stamp_term(const struct node *node)
{
    return max_u64(node->cluster_clock->last_term, statemachine_applied_term(node->sm));
}

/* A leader may stamp with a guess, and its entries do not say so.  So each node doubts the stamps
 * of a term until one is not behind a majority's wall clocks.  The later ones continue from it. */
static void note_new_stamp(struct node *node, const struct record *record)
{
    struct cluster_clock *clock = node->cluster_clock;
    if (record->term != last_stamp_term(node))
        clock->doubted_term = record->term;
    note_stamp(clock, record);
    if (offset_of(record->time_ms, node_now(node)) + CLOCK_STEP_MS >= clock->majority_high_ms)
        clock->doubted_term = 0;
}

void cluster_clock_on_base(struct node *node)
{
    raft_term term = raft_last_position(node->raft).term;
    if (term != last_stamp_term(node))
        node->cluster_clock->doubted_term = term;
}

void cluster_clock_save(struct node *node, struct log_job *job)
{
    struct cluster_clock *clock = node->cluster_clock;
    if (clock->doubted_term == clock->saved_doubted_term)
        return;
    clock->saved_doubted_term = clock->doubted_term;
    job->meta = memory_grow(job->meta, job->n_meta + 1, sizeof *job->meta);
    meta_put_number(&job->meta[job->n_meta++], DOUBTED_TERM_ROW, clock->doubted_term);
}

static void add_logged_step(struct node *node, const struct record *record)
{
    struct cluster_clock *clock = node->cluster_clock;
    uint64_t steps_ms = log_steps_ms(node) + (uint64_t)record_step_ms(record);
    if (clock->n_logged > 0 &&
        clock->logged[clock->n_logged - 1].index <= statemachine_applied(node->sm))
        clock->n_logged = 0;
    clock->logged = memory_grow(clock->logged, clock->n_logged + 1, sizeof *clock->logged);
    clock->logged[clock->n_logged++] = (struct logged_step){ record->index, steps_ms };
}

/* What was measured of the wall clocks may be from the other side of a step. */
static void forget_wall_clocks(struct node *node)
{
    struct cluster_clock *clock = node->cluster_clock;
    clock->stepped_us = node_now_us(node);
    clock->is_known = clock->term != 0;
}

/* A new leader continues from its offset, or else from the wall clocks, even if it must guess. */
static void begin_term(struct node *node, raft_term term)
{
    struct cluster_clock *clock = node->cluster_clock;
    if (clock->term != 0)
        convert(node, log_steps_ms(node));
    check(node, true);
    clock->steps_ms = log_steps_ms(node);
    clock->term = term;
    clock->is_known = true;
}

/* Returns the time that has certainly passed from the stamp `since_ms` to `record`, the first entry
 * of a term.  Before that term, this node's clock had the term `clock_term`. */
static uint64_t certain_gap_ms(const struct node *node, const struct record *record,
                               raft_term clock_term, uint64_t since_ms)
{
    const struct cluster_clock *clock = node->cluster_clock;
    uint64_t until_ms = record_is_step(record) ? record->stepped_from_ms : record->time_ms;
    raft_term since_term = last_stamp_term(node);
    /* From a stamp that is behind, only the clock that made it can measure.  Any other would add an
     * earlier outage, also for the keys that were put after that outage. */
    if (since_ms == 0 || (clock->doubted_term == since_term && clock_term != since_term))
        return 0;
    /* The clock has kept running on some node.  It may have been corrected without a step, and does
     * not fit the entries of a later term at all (cluster_clock_fits_state). */
    if (clock_term != 0)
        return clock_term < since_term ? 0 : saturating_sub(until_ms, since_ms + CLOCK_STEP_MS);
    /* The new stamp may be a guess.  If a majority of the clocks is right, any majority has one. */
    if (clock->majority_low_ms == INT64_MIN)
        return 0;
    until_ms = min_u64(until_ms, shifted(node_now(node), clock->majority_low_ms));
    return saturating_sub(until_ms, since_ms);
}

uint64_t cluster_clock_stamp(struct node *node, struct record *record)
{
    struct cluster_clock *clock = node->cluster_clock;
    const raft_term clock_term = clock->term;
    uint64_t now_ms = node_now(node), wall_ms = node->host.wall_ms(node->host.arg);
    bool was_own_set = llabs(offset_of(wall_ms, now_ms) - clock->own_ms) > ROUNDING_MS;
    if (clock->term != record->term)
        begin_term(node, record->term);
    else if (was_own_set || clock->wanted_step_ms != 0)
        check(node, true);
    uint64_t before_ms = max_u64(time_at(clock, now_ms, wall_ms), clock->last_stamp_ms);
    if (clock->wanted_step_ms != 0)
        move(node, clock->wanted_step_ms);
    clock->wanted_step_ms = 0;
    record->time_ms = time_at(clock, now_ms, wall_ms);
    if (llabs(offset_of(record->time_ms, before_ms)) > CLOCK_STEP_MS) {
        record->stepped_from_ms = before_ms;
        log_recurring(LOG_LEVEL_WARN, "the cluster's clock was set",
                      "by_ms=%" PRId64 " index=%" PRIu64, record_step_ms(record), record->index);
        add_logged_step(node, record);
        clock->steps_ms = log_steps_ms(node);
        forget_wall_clocks(node);
    } else {
        record->time_ms = max_u64(record->time_ms, clock->last_stamp_ms);
    }
    uint64_t since_ms =
        clock->last_term != 0 ? clock->last_stamp_ms : statemachine_applied_time_ms(node->sm);
    uint64_t gap_ms =
        clock_term != record->term ? certain_gap_ms(node, record, clock_term, since_ms) : 0;
    note_new_stamp(node, record);
    return gap_ms;
}

void cluster_clock_on_received(struct node *node, const struct record *record)
{
    struct cluster_clock *clock = node->cluster_clock;
    uint64_t before_ms = log_steps_ms(node);
    note_new_stamp(node, record);
    while (clock->n_logged > 0 && clock->logged[clock->n_logged - 1].index >= record->index)
        clock->n_logged--; /* The new leader's log lacks that step. */
    if (record_is_step(record))
        add_logged_step(node, record);
    if (log_steps_ms(node) == before_ms)
        return;
    forget_wall_clocks(node);
    /* An offset that was ahead of the log stays there, while the node catches up. */
    if (clock->term != 0 && clock->steps_ms == before_ms)
        convert(node, log_steps_ms(node));
}

static bool note_entry(void *arg, raft_index index, struct slice bytes)
{
    struct node *node = arg;
    const struct record record = record_parse(index, bytes);
    note_stamp(node->cluster_clock, &record);
    if (record_is_step(&record) && index > statemachine_applied(node->sm))
        add_logged_step(node, &record);
    return true;
}

/* Returns the first entry that is not applied, or else the last one, for its stamp. */
static raft_index first_of_interest(const struct node *node)
{
    raft_index next = max_u64(statemachine_applied(node->sm) + 1, raft_first_index(node->raft));
    return min_u64(next, raft_last_index(node->raft));
}

void cluster_clock_on_new_state(struct node *node)
{
    struct cluster_clock *clock = node->cluster_clock;
    uint64_t state_ms =
        max_u64(statemachine_applied_moment(node->sm).time_ms, statemachine_token_clock(node->sm));
    raft_index last = raft_last_index(node->raft);
    clock->last_stamp_ms = min_u64(state_ms, TIME_MAX_MS);
    clock->last_term = 0;
    clock->n_logged = 0;
    if (!node_is_witness(node) && last >= raft_first_index(node->raft))
        log_writer_read(node, first_of_interest(node), note_entry, node);
    forget_wall_clocks(node);
    cluster_clock_check(node);
}

void cluster_clock_start(struct node *node)
{
    char text[META_TEXT_MAX];
    struct cluster_clock *clock = node->cluster_clock = node_alloc(node, sizeof *clock);
    if (node->log->ops->meta_get(node->log, DOUBTED_TERM_ROW, text) == OK)
        clock->doubted_term = clock->saved_doubted_term = strtoull(text, NULL, 10);
    cluster_clock_on_new_state(node);
}

void cluster_clock_stop(struct node *node)
{
    free(node->cluster_clock->logged);
}
