/* log_compaction.c - decides how much of the log is kept, and drops the rest.
 *
 * An entry may be dropped only when the state's file durably contains its effects.  Up to
 * --log-keep such entries are kept anyway, so that a follower that lags a little needs no snapshot.
 * Up to twice as many are kept if a reachable follower still needs them.  The index up to which
 * entries are dropped is the *goal*.
 *
 * Example: the state's file has the entries up to 9000, and --log-keep is 1000, so the goal is
 * 8000.  A reachable follower that has stored only 7500 lowers the goal to 7500.  A follower below
 * 7000 is too far behind, and will get a snapshot.
 *
 * The log is shortened in small batches that share a transaction with new entries (log_writer.c),
 * so no client waits for a large deletion. */
#include <node/snapshot/log_compaction.h>

#include <base/arithmetic.h>
#include <base/panic.h>
#include <node/log/log_writer.h>
#include <node/replication/raft_core.h>
#include <node/shared/modes.h>
#include <node/snapshot/snapshot_send.h>
#include <node/space/space.h>
#include <node/space/space_sample.h>
#include <statemachine/statemachine.h>

enum {
    BATCH_ENTRIES = 512, /* One write of the log drops at most this many entries. */
    /* Entries kept for lagging followers may fill 1/KEEP_DIVISOR of the log's space. */
    KEEP_DIVISOR = 4,
    /* A follower that is fetching a snapshot will next need the log entries after that snapshot.
     * To keep those entries, the log may grow to the larger of FETCH_KEEP_FACTOR * (its usual size)
     * and SNAPSHOT_SIZE_FACTOR * (the snapshot's size). */
    FETCH_KEEP_FACTOR = 4,
    SNAPSHOT_SIZE_FACTOR = 2,
    /* The log may keep this many times the usual number of entries, if a reachable follower still
     * needs them. */
    FOLLOWER_KEEP_FACTOR = 2,
    /* Compaction raises `goal` by at least the number of entries that the log normally keeps,
     * divided by GOAL_RISE_DIVISOR, and capped at GOAL_RISE_MAX. */
    GOAL_RISE_DIVISOR = 10,
    GOAL_RISE_MAX = 10000,
    /* The average size of an entry counts as unknown while the log has fewer entries than this. */
    ENTRIES_FOR_A_MEAN = 16,
    /* A follower counts as reachable if it has answered within this many network timeouts. */
    ALIVE_TIMEOUTS = 10,
};

struct compaction {
    raft_index goal; /* The entries up to this index may be dropped. */
    raft_index base; /* The entries up to this index are already dropped, or are being dropped. */
    /* The index up to which the state was flushed when `goal` was last computed. */
    raft_index checked_durable;
    /* The timestamp of the disk space measurement from which `goal` was last computed. */
    uint64_t checked_sample_ms;
};

void compact_start(struct node *node, raft_index base)
{
    if (node->compaction == NULL)
        node->compaction = node_alloc(node, sizeof *node->compaction);
    *node->compaction = (struct compaction){ .goal = base, .base = base };
}

/* Returns `goal`, lowered if necessary so that the log keeps the entries that reachable followers
 * still need.  A follower whose match index is below `floor` is too far behind, and no entries are
 * kept for it. */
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

/* The log is about to be compacted up to the index `goal`.  If a follower is fetching a snapshot,
 * returns a lower index, so that the entries after that snapshot are kept.  Otherwise the follower
 * would need another snapshot as soon as this one arrived.
 *
 * The entries are kept only up to a size limit.  The limit grows with the snapshot's size, so that
 * a long transfer can succeed. */
static raft_index retain_for_snapshots(struct node *node, raft_index goal, uint64_t keep_bytes,
                                       uint64_t entry_bytes)
{
    uint64_t snapshot_bytes;
    raft_index oldest = sender_oldest_index(node, &snapshot_bytes);
    if (oldest >= goal)
        return goal;
    uint64_t limit_bytes = max_u64(saturating_product(keep_bytes, FETCH_KEEP_FACTOR),
                                   SNAPSHOT_SIZE_FACTOR * snapshot_bytes);
    uint64_t entries = statemachine_durable_index(node->sm) - oldest;
    bool is_within_limit = entry_bytes == 0 || entries <= limit_bytes / entry_bytes;
    return is_within_limit ? oldest : goal;
}

static void move_goal(struct node *node)
{
    struct compaction *c = node->compaction;
    const struct space_sample *sample = space_last_sample(node);
    raft_index durable = statemachine_durable_index(node->sm);
    /* Recompute the goal only after a flush of the state, or after a new measurement of the disk
     * space.  The measurements are periodic, so the goal is updated even if there are no
     * flushes. */
    if (durable == c->checked_durable && sample->at_ms == c->checked_sample_ms)
        return;
    c->checked_durable = durable;
    c->checked_sample_ms = sample->at_ms;

    uint64_t entries = raft_last_index(node->raft) - c->base;
    uint64_t entry_bytes = entries < ENTRIES_FOR_A_MEAN ? 0 : sample->log.used_bytes / entries;
    uint64_t capacity = sample->log.used_bytes + sample->log_free_bytes;
    uint64_t keep_bytes = min_u64(node->config.log_keep_bytes, capacity / KEEP_DIVISOR);
    uint64_t keep = node->config.log_keep;
    uint64_t min_rise = 1;
    raft_index goal = durable;
    if (!sample->is_log_short) {
        if (entry_bytes > 0)
            keep = min_u64(keep, keep_bytes / entry_bytes);
        min_rise = min_u64(keep / GOAL_RISE_DIVISOR + 1, GOAL_RISE_MAX);
        raft_index floor = saturating_sub(durable, saturating_product(keep, FOLLOWER_KEEP_FACTOR));
        goal = retain_for_followers(node, saturating_sub(durable, keep), floor);
        goal = retain_for_snapshots(node, goal, keep_bytes, entry_bytes);
    }
    if (goal >= c->goal + min_rise)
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
    ASSERT(last <= statemachine_durable_index(node->sm));
    if (c->goal < last) {
        c->goal = last;
        node_wake(node);
    }
    return c->base >= last && !log_writer_is_dropping(node);
}

/* Drops old log entries if a compaction is due.  The Raft core is notified before the entries are
 * dropped, so that it never asks to send an entry that is gone. */
void compact_run(struct node *node)
{
    struct compaction *c = node->compaction;
    if (!modes_can_compact_log(node))
        return;
    move_goal(node);
    if (c->base >= c->goal || log_writer_is_dropping(node))
        return;
    raft_index last = min_u64(c->goal, c->base + BATCH_ENTRIES);
    /* Compacting up to `last` requires the term of that entry, but the Raft core may have forgotten
     * the terms of the log's oldest entries.  In that case, compact further, up to the first entry
     * whose term is known.  But do not pass `c->goal`, the last entry that may be dropped. */
    raft_index first_with_known_term = raft_first_index(node->raft) - 1;
    if (last < first_with_known_term && first_with_known_term <= c->goal)
        last = first_with_known_term;
    raft_term term = raft_term_at(node->raft, last);
    struct raft_event event = { .type = RAFT_COMPACTED, .compacted.last = last };
    if (term == 0)
        return; /* The term is unknown, so nothing can be dropped yet. */
    if (core_handle(node, &event, NULL) != RAFT_OK)
        return;
    c->base = last;
    log_writer_drop(node, last, term);
}
