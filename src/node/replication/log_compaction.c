/* log_compaction.c - decides how much of the log is retained, and drops the rest.
 *
 * Only what the state store holds durably may be dropped.  Some entries before that stay for
 * followers that lag a little, so that they need no snapshot.  The log is shortened in steps of
 * STEP_ENTRIES, which piggyback on regular log writes (log_writer.c), so no client's write waits
 * for it. */
#include "log_compaction.h"

#include "../health/space.h"
#include "../modes.h"
#include "../snapshot/snapshot_send.h"
#include "log_writer.h"
#include "raft_core.h"
#include "term_history.h"

#include <holdfast/arithmetic.h>
#include <holdfast/blob.h>
#include <holdfast/panic.h>
#include <holdfast/statemachine.h>

enum {
    STEP_ENTRIES = 512, /* dropped in one write of the log */
    KEEP_PART = 4,      /* what is kept takes at most this fraction of the log's capacity */
    FETCH_KEEPS = 4,    /* multiplies the bytes kept while a snapshot is being fetched */
    SNAPSHOT_KEEPS = 2,
    FOLLOWER_KEEPS = 2,
    GOAL_STEP_PART = 10,   /* the goal moves by a tenth of what is kept, */
    GOAL_STEP_MAX = 10000, /* at most by this many entries */
    ENTRIES_FOR_A_MEAN = 16,
    ALIVE_TIMEOUTS = 10,
};

struct compaction {
    raft_index goal;            /* entries up to here may be dropped */
    raft_index base;            /* the log's base, as reported to the Raft core */
    raft_index checked_durable; /* durable state for which the goal was last considered, */
    uint64_t checked_sample_ms; /* and the time of the space check that was used */
};

void compact_start(struct node *node, raft_index base)
{
    if (node->compaction == NULL)
        node->compaction = memory_new(sizeof *node->compaction);
    *node->compaction = (struct compaction){ .goal = base, .base = base };
}

/* Keeps the entries for a live follower that lags by at most twice the normal retention. */
static raft_index retain_for_followers(struct node *node, raft_index goal, raft_index floor)
{
    struct raft_progress members[RAFT_MEMBERS_MAX];
    uint32_t n = raft_progress(node->raft, members);
    uint64_t now = node_now(node);
    for (uint32_t i = 0; i < n; i++) {
        const struct raft_progress *m = &members[i];
        bool alive = m->last_contact != 0 &&
                     now < m->last_contact + ALIVE_TIMEOUTS * raft_network_timeout(node->raft);
        bool reads_log = m->id != node->config.identity.id && !m->snapshot && !m->witness;
        if (alive && reads_log && m->match >= floor)
            goal = min_u64(goal, m->match);
    }
    return goal;
}

static uint64_t saturating_product(uint64_t value, uint64_t factor)
{
    return value < UINT64_MAX / factor ? value * factor : UINT64_MAX;
}

/* Keep. */
static raft_index retain_for_snapshots(struct node *node, raft_index goal, uint64_t keep_bytes,
                                       uint64_t entry_bytes)
{
    uint64_t snapshot_bytes;
    raft_index oldest = sender_oldest_index(node, &snapshot_bytes);
    if (oldest >= goal)
        return goal;
    uint64_t limit_bytes =
        max_u64(saturating_product(keep_bytes, FETCH_KEEPS), SNAPSHOT_KEEPS * snapshot_bytes);
    uint64_t entries = statemachine_durable(node->sm) - oldest;
    bool is_within_limit = entry_bytes == 0 || entries <= limit_bytes / entry_bytes;
    return is_within_limit ? oldest : goal;
}

static void move_goal(struct node *node)
{
    struct compaction *c = node->compaction;
    const struct space_sample *sample = space_last_sample(node);
    raft_index durable = statemachine_durable(node->sm);
    if (durable == c->checked_durable &&
        sample->at_ms == c->checked_sample_ms) /* else followers have moved on, too */
        return;
    c->checked_durable = durable;
    c->checked_sample_ms = sample->at_ms;

    uint64_t entries = raft_last_index(node->raft) - c->base;
    uint64_t entry_bytes = entries < ENTRIES_FOR_A_MEAN ? 0 : sample->log.used_bytes / entries;
    uint64_t capacity = sample->log.used_bytes + sample->log_free_bytes;
    uint64_t keep_bytes = min_u64(node->config.log_keep_bytes, capacity / KEEP_PART);
    uint64_t keep = node->config.log_keep;
    uint64_t step = 1;
    raft_index goal = durable;
    if (!sample->is_log_short) {
        if (entry_bytes > 0)
            keep = min_u64(keep, keep_bytes / entry_bytes);
        step = min_u64(keep / GOAL_STEP_PART + 1, GOAL_STEP_MAX);
        raft_index floor = excess(durable, saturating_product(keep, FOLLOWER_KEEPS));
        goal = retain_for_followers(node, excess(durable, keep), floor);
        goal = retain_for_snapshots(node, goal, keep_bytes, entry_bytes);
    }
    if (goal >= c->goal + step)
        c->goal = goal;
}

bool compact_is_needed_by_followers(struct node *node, raft_index last)
{
    uint64_t size;
    return retain_for_followers(node, last, 0) < last || sender_oldest_index(node, &size) < last;
}

bool compact_through(struct node *node, raft_index last)
{
    struct compaction *c = node->compaction;
    ASSERT(last <= statemachine_durable(node->sm));
    if (c->goal < last) {
        c->goal = last;
        node_wake(node);
    }
    return c->base >= last && !log_writer_is_dropping(node);
}

/* The Raft core learns how far the next step goes before anything is dropped. */
void compact_run(struct node *node)
{
    struct compaction *c = node->compaction;
    if (!modes_can_compact_log(node))
        return;
    move_goal(node);
    if (c->base >= c->goal || log_writer_is_dropping(node))
        return;
    raft_index last = min_u64(c->goal, c->base + STEP_ENTRIES);
    raft_index core_base = raft_first_index(node->raft) - 1; /* it may have forgotten old terms */
    if (last < core_base && core_base <= c->goal)
        last = core_base;
    raft_term term = raft_term_at(node->raft, last);
    struct raft_event event = { .type = RAFT_COMPACTED, .compacted.last = last };
    if (term == 0)
        return;
    term_history_save(node, last);
    if (core_step(node, &event, NULL) != RAFT_OK)
        return;
    c->base = last;
    log_writer_drop(node, last, term);
}
