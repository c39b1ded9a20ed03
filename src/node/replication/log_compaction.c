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
    STEP_ENTRIES = 512,    /* dropped in one write of the log */
    KEEP_PART = 4,         /* what is kept takes at most this fraction of the log's capacity */
    FETCH_KEEPS = 4,       /* multiplies the bytes kept while a snapshot is being fetched */
    GOAL_STEP_PART = 10,   /* the goal moves by a tenth of what is kept, */
    GOAL_STEP_MAX = 10000, /* at most by this many entries */
    ENTRIES_FOR_A_MEAN = 16,
};

struct compaction {
    raft_index goal;  /* entries up to here may be dropped */
    raft_index base;  /* the log's base, as reported to the Raft core */
    raft_index seen;  /* durable state for which the goal was last considered, */
    uint64_t seen_ms; /* and the time of the space check that was used */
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
        bool alive =
            m->last_contact != 0 && now < m->last_contact + 10 * raft_network_timeout(node->raft);
        if (m->id != node->config.identity.id && alive && !m->snapshot && !m->witness &&
            m->match >= floor)
            goal = min_u64(goal, m->match);
    }
    return goal;
}

static void move_goal(struct node *node)
{
    struct compaction *c = node->compaction;
    const struct space_sample *sample = space_last_sample(node);
    raft_index durable = statemachine_durable(node->sm);
    if (durable == c->seen && sample->at_ms == c->seen_ms) /* else followers have moved on, too */
        return;
    c->seen = durable;
    c->seen_ms = sample->at_ms;

    uint64_t entries = raft_last_index(node->raft) - c->base;
    uint64_t entry_bytes = entries < ENTRIES_FOR_A_MEAN ? 0 : sample->log.used_bytes / entries;
    uint64_t capacity = sample->log.used_bytes + sample->log_free_bytes;
    uint64_t keep_bytes = min_u64(node->config.log_keep_bytes, capacity / KEEP_PART);
    uint64_t keep = node->config.log_keep, step = 1;
    raft_index goal = durable;
    if (!sample->is_log_short) {
        if (entry_bytes > 0)
            keep = min_u64(keep, keep_bytes / entry_bytes);
        step = min_u64(keep / GOAL_STEP_PART + 1, GOAL_STEP_MAX);
        goal = retain_for_followers(node, excess(durable, keep),
                                    keep < UINT64_MAX / 2 ? excess(durable, 2 * keep) : 0);
        /* Keep the entries after a snapshot in transfer, or it would be stale on arrival.  The
         * bound grows with the snapshot, so that a large transfer can finish (B54). */
        uint64_t size;
        raft_index oldest = sender_oldest_index(node, &size);
        uint64_t bytes =
            keep_bytes < UINT64_MAX / FETCH_KEEPS ? FETCH_KEEPS * keep_bytes : UINT64_MAX;
        bytes = bytes < 2 * size ? 2 * size : bytes;
        if (oldest < goal && (entry_bytes == 0 || durable - oldest <= bytes / entry_bytes))
            goal = oldest;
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
    raft_index known = raft_first_index(node->raft) - 1; /* it may have forgotten old terms */
    if (last < known && known <= c->goal)
        last = known;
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
