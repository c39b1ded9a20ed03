/* cluster_clock.c - measures the clocks, and follows the majority and the steps in the log. */
#include <node/replication/cluster_clock.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/log.h>
#include <base/slice.h>
#include <node/log/log_writer.h>
#include <node/shared/clock_majority.h>
#include <node/shared/configs.h>
#include <node/shared/peers.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_auth.h>

#include <inttypes.h>
#include <stdlib.h>

enum {
    ROUNDING_MS = 1, /* The error of an offset, because both clocks count whole milliseconds. */
    READ_ATTEMPTS = 3,
};
/* Times are capped at this value, so that arithmetic on a peer's numbers cannot overflow. */
#define TIME_MAX_MS (UINT64_C(1) << 50)

struct cluster_clock {
    int64_t offset_ms;
    /* An offset is unconfirmed if it comes from a follower, or may have missed a step.  Unless it
     * is known, a majority replaces it without a step. */
    enum { GUESSED, UNCONFIRMED, KNOWN } trust;
    bool has_majority;
    int64_t wanted_step_ms; /* The distance to the majority's clock if that is a step, or 0. */
    int64_t own_ms;         /* The offset of this node's wall clock at the last check. */
    uint64_t last_stamp_ms; /* The time stamp of the last entry in the log. */
    /* The last step that this process has appended, and the monotonic time at which it did. */
    struct logged_step {
        raft_index index;
        int64_t size_ms;
        uint64_t at_us;
    } step;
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
    node->cluster_clock->offset_ms += by_ms;
    /* A backup's lag is a duration, which a step must not change. */
    if (node->backed_up_ms != 0 && llabs(by_ms) > CLOCK_STEP_MS)
        node->backed_up_ms = shifted(node->backed_up_ms, by_ms);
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
    return peer->probe.answered_us >= node->cluster_clock->step.at_us &&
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

void cluster_clock_check(struct node *node)
{
    struct cluster_clock *clock = node->cluster_clock;
    const struct raft_members *members = &configs_current(node)->members;
    struct clock_bounds clocks[RAFT_MEMBERS_MAX + 1] = { 0 };
    clock->own_ms = measure_own(node);
    collect_clocks(node, members, clocks);
    struct clock_bounds majority = clock_majority(members, clocks);
    clock->has_majority = majority.is_known;
    clock->wanted_step_ms = 0;
    if (majority.is_known && clock->trust == KNOWN) {
        int64_t offset_ms = clock_majority_correct(majority, clock->own_ms, clock->offset_ms);
        if (llabs(offset_ms - clock->offset_ms) > CLOCK_STEP_MS)
            clock->wanted_step_ms = offset_ms - clock->offset_ms;
        else
            clock->offset_ms = offset_ms;
    } else if (majority.is_known) {
        clock->offset_ms = clock_majority_pick(majority, clock->own_ms);
        clock->trust = KNOWN;
    } else if (clock->trust == GUESSED) {
        int64_t log_ms = offset_of(clock->last_stamp_ms, node_now(node));
        clock->offset_ms = clock_majority_guess(clocks, members->n + 1, clock->own_ms, log_ms);
    }
}

/* Takes a peer's reading of the cluster's clock. */
static void follow(struct node *node, struct clock_bounds theirs, bool is_leader)
{
    struct cluster_clock *clock = node->cluster_clock;
    if (clock->trust != KNOWN) {
        clock->offset_ms = clock_majority_pick(theirs, clock->own_ms);
        clock->trust = is_leader ? KNOWN : UNCONFIRMED;
        return;
    }
    int64_t by_ms =
        clock_majority_correct(theirs, clock->own_ms, clock->offset_ms) - clock->offset_ms;
    if (is_leader && (!clock->has_majority || llabs(by_ms) > CLOCK_STEP_MS))
        move(node, by_ms);
}

void cluster_clock_on_reply(struct node *node, raft_id from, const struct frame *reply,
                            uint64_t sent_ms)
{
    uint64_t now_ms = node_now(node), cluster_ms = reply->report_reply.cluster_ms;
    struct peer *peer = peers_find(node, from);
    peer->probe.clock = measure_peer(reply->report_reply.wall_ms, sent_ms, now_ms);
    if (cluster_ms != 0 && has_current_probe(node, peer))
        follow(node, measure_peer(cluster_ms, sent_ms, now_ms), from == node->leader);
    cluster_clock_check(node);
    if (node->role == RAFT_LEADER && cluster_clock_wants_step(node))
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

uint64_t cluster_clock_applied(const struct node *node)
{
    const struct logged_step *step = &node->cluster_clock->step;
    bool is_applied = step->index <= statemachine_applied(node->sm);
    return shifted(cluster_clock_now(node), is_applied ? 0 : -step->size_ms);
}

int64_t cluster_clock_offset_ms(const struct node *node)
{
    return node->cluster_clock->offset_ms;
}

bool cluster_clock_is_known(const struct node *node)
{
    return node->cluster_clock->trust == KNOWN;
}

bool cluster_clock_wants_step(const struct node *node)
{
    return node->cluster_clock->wanted_step_ms != 0;
}

/* ---- the log */

static void note_appended(struct node *node, const struct record *record)
{
    struct cluster_clock *clock = node->cluster_clock;
    clock->last_stamp_ms = min_u64(record->time_ms, TIME_MAX_MS);
    if (!record_is_step(record))
        return;
    int64_t size_ms = offset_of(record->time_ms, min_u64(record->stepped_from_ms, TIME_MAX_MS));
    clock->step = (struct logged_step){ record->index, size_ms, node_now_us(node) };
    clock->wanted_step_ms = 0;
}

void cluster_clock_stamp(struct node *node, struct record *record)
{
    struct cluster_clock *clock = node->cluster_clock;
    uint64_t now_ms = node_now(node), wall_ms = node->host.wall_ms(node->host.arg);
    bool was_own_set = llabs(offset_of(wall_ms, now_ms) - clock->own_ms) > ROUNDING_MS;
    if (was_own_set || clock->trust != KNOWN || clock->wanted_step_ms != 0)
        cluster_clock_check(node);
    clock->trust = KNOWN; /* Even a guess is now the time of the log. */
    uint64_t before_ms = max_u64(time_at(clock, now_ms, wall_ms), clock->last_stamp_ms);
    move(node, clock->wanted_step_ms);
    clock->wanted_step_ms = 0;
    record->time_ms = time_at(clock, now_ms, wall_ms);
    if (llabs(offset_of(record->time_ms, before_ms)) > CLOCK_STEP_MS) {
        record->stepped_from_ms = before_ms;
        log_recurring(LOG_LEVEL_WARN, "the cluster's clock was set",
                      "by_ms=%" PRId64 " index=%" PRIu64, record_step_ms(record), record->index);
    } else {
        record->time_ms = max_u64(record->time_ms, clock->last_stamp_ms);
    }
    note_appended(node, record);
}

/* The clock runs on, until the reply to a new probe replaces its offset. */
static void doubt_offset(struct cluster_clock *clock)
{
    if (clock->trust == KNOWN)
        clock->trust = UNCONFIRMED;
}

void cluster_clock_on_received(struct node *node, const struct record *record)
{
    struct cluster_clock *clock = node->cluster_clock;
    if (record->index <= clock->step.index) { /* The new leader's log lacks that step. */
        move(node, -clock->step.size_ms);
        clock->step.index = 0;
        clock->trust = UNCONFIRMED;
    }
    note_appended(node, record);
    if (!record_is_step(record))
        return;
    uint64_t time_ms = cluster_clock_now(node);
    int64_t from_old_ms = llabs(offset_of(record->stepped_from_ms, time_ms));
    int64_t from_new_ms = llabs(offset_of(record->time_ms, time_ms));
    if (from_old_ms > CLOCK_STEP_MS && from_new_ms > CLOCK_STEP_MS)
        doubt_offset(clock); /* The step is old, and this node may already have followed it. */
    bool shows_old_time = from_old_ms < from_new_ms && from_old_ms < llabs(clock->step.size_ms);
    if (shows_old_time)
        move(node, clock->step.size_ms);
}

static bool take_stamp(void *arg, raft_index index, struct slice record)
{
    *(uint64_t *)arg = record_parse(index, record).time_ms;
    return false;
}

static uint64_t read_last_stamp(struct node *node)
{
    raft_index last = raft_last_index(node->raft);
    uint64_t stamp_ms =
        max_u64(statemachine_applied_moment(node->sm).time_ms, statemachine_token_clock(node->sm));
    if (!node_is_witness(node) && last >= raft_first_index(node->raft))
        log_writer_read(node, last, take_stamp, &stamp_ms);
    return min_u64(stamp_ms, TIME_MAX_MS);
}

void cluster_clock_start(struct node *node)
{
    node->cluster_clock = memory_new(sizeof *node->cluster_clock);
    node->cluster_clock->last_stamp_ms = read_last_stamp(node);
    cluster_clock_check(node);
}

void cluster_clock_on_snapshot(struct node *node)
{
    struct cluster_clock *clock = node->cluster_clock;
    clock->last_stamp_ms = read_last_stamp(node);
    /* The entries that the snapshot replaces may include a step. */
    clock->step = (struct logged_step){ .at_us = node_now_us(node) };
    doubt_offset(clock);
    cluster_clock_check(node);
}
