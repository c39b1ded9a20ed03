/* disk_full.c - refuses client writes before the storage fills up.
 *
 * There are two thresholds.  At the first, client writes are refused; deletes, votes and writes in
 * flight continue.  At the second, no more data enters the log, or its writer would block and no
 * vote could be stored. */
#include "disk_full.h"

#include "../membership/configs.h"
#include "../peers.h"
#include "../replication/log_writer.h"
#include "../replication/raft_core.h"

#include <inttypes.h>

enum {
    CHECK_MS = 1000,
    CHECK_BYTES = 256 * 1024,
    ALARM_HOLD_MS = 5000, /* the alarm clears after this long with enough space */
    PAGE_BYTES = 4096,
    FLUSH_BYTES_MIN = 4 * 1024 * 1024,
    HISTORY_FLUSH_BYTES = 8 * 1024 * 1024,
    HISTORY_PART = 8,                      /* the history uses at most 1/HISTORY_PART of capacity */
    HISTORY_CAPACITY_MIN = 512 * 1024 * 1024, /* below this capacity no history is stored */
    /* LMDB writes a transaction of more pages in several pieces. */
    FLUSH_BYTES_MAX = 400 * 1024 * 1024,
    /* Pages that a small write takes while those that it replaces are kept. */
    PINNED_WRITE_BYTES = 32 * 1024,
};

struct space {
    bool full;                /* client writes are refused, all but deletes */
    bool members_full;        /* on the leader: too few members could store a client's write */
    bool at_quota;
    raft_id transfer_to;  /* a member with free space to transfer leadership to; 0: none */
    uint64_t next_transfer_ms; /* a full leader does not transfer before this */
    bool alarm;           /* shown to operators; does not flap with each flush */
    uint64_t alarm_until_ms;
    bool pinned;              /* a process reads a state whose pages would be free otherwise */
    long pinned_by;           /* ...and was the reason when it was full last */
    long logged;              /* the pinned_by that was last logged */
    uint64_t unchecked_bytes; /* accepted since the last check */
    uint64_t data_bytes;      /* pages in use in the state store, without the history */
    uint64_t flush_bytes;     /* the state is flushed before that needs more */
    struct space_sample sample;
};

/* Counts pages in use, not the file size, which never shrinks; so deletes free up quota. */
static void check_quota(struct node *node, uint64_t used)
{
    uint64_t quota = node->config.quota;
    bool reached = quota > 0 && used >= quota;
    if (reached && !node->space->at_quota)
        log_error("the quota is used up, writes are refused", "quota=%" PRIu64 " used=%" PRIu64,
                  quota, used);
    if (!reached && node->space->at_quota)
        log_info("the data is below the quota again", "quota=%" PRIu64 " used=%" PRIu64, quota,
                 used);
    node->space->at_quota = reached;
}

/* The process whose long read pins the space that is missing; 0: none. */
static long pinned_by(const struct store_space *store, uint64_t need)
{
    return store->bytes <= need && store->bytes + store->pinned_bytes > need ? store->pinned_by : 0;
}

static void raise_alarm(struct node *node, const struct log_stats *log,
                        const struct state_stats *state, uint64_t need)
{
    struct space *space = node->space;
    uint64_t now_ms = node_now(node);
    bool lack = space->full || space->members_full;
    bool alarm = lack || now_ms < space->alarm_until_ms;
    if (lack)
        space->alarm_until_ms = now_ms + ALARM_HOLD_MS;
    if (alarm && space->pinned_by != 0 && space->pinned_by != space->logged)
        log_error("a process reading the data directory is pinning free pages; writes are "
                  "refused until it exits or finishes its read",
                  "pid=%ld log_pinned=%" PRIu64 " state_pinned=%" PRIu64 " todo=\"kill -9 %ld\"",
                  space->pinned_by, log->space.pinned_bytes, state->space.pinned_bytes,
                  space->pinned_by);
    else if (alarm && !space->alarm && !space->full)
        log_error("a majority of the members is nearly out of space; writes are refused",
                  "see=\"holdfast doctor\"");
    else if (alarm && !space->alarm)
        log_error("the storage is nearly full, writes are refused",
                  "log_free=%" PRIu64 " log_map=%" PRIu64 " state_free=%" PRIu64
                  " state_map=%" PRIu64 " needed=%" PRIu64,
                  log->space.bytes, log->map_bytes, state->space.bytes, state->map_bytes, need);
    if (!alarm && space->alarm)
        log_info("storage space is available again", "log_free=%" PRIu64 " state_free=%" PRIu64,
                 log->space.bytes, state->space.bytes);
    space->alarm = alarm;
    if (!alarm)
        space->pinned_by = 0;
    space->logged = space->pinned_by;
}

/* ---- the members: a write needs space at a majority */

static bool is_responsive(const struct node *node, const struct raft_progress *member)
{
    return member->last_contact != 0 &&
           node_now(node) < member->last_contact + raft_network_timeout(node->raft);
}

/* What was sent after its report may take its size twice there.  A member that has not reported
 * yet counts as one that has space. */
static bool has_space(struct node *node, raft_id id)
{
    const struct peer *peer = peers_find(node, id);
    if (peer == NULL || !peer->space.known)
        return true;
    return peer->space.bytes >
           node->writes_bytes + 2 * (node->space->unchecked_bytes +
                                     log_writer_bytes_behind(node, peer->space.index));
}

/* Counts the other voters with space for a write; `best` has the longest log.  Too few responding
 * members does not count as a lack of space. */
static void check_members(struct node *node)
{
    struct space *space = node->space;
    struct raft_progress members[RAFT_MEMBERS_MAX];
    uint32_t n = raft_progress(node->raft, members), voters = 0, responsive = 0, with_space = 0;
    const struct raft_progress *best = NULL;
    for (uint32_t i = 0; i < n; i++) {
        bool self = members[i].id == node->config.identity.id;
        voters += members[i].voter;
        if (!members[i].voter || self || !is_responsive(node, &members[i]))
            continue;
        responsive++;
        if (!has_space(node, members[i].id))
            continue;
        with_space++;
        if (best == NULL || members[i].match > best->match)
            best = &members[i];
    }
    uint32_t majority = voters / 2 + 1;
    space->members_full = responsive + 1 >= majority && with_space + 1 < majority;
    uint64_t now_ms = node_now(node);
    if (!space->full || with_space < majority || now_ms < space->next_transfer_ms || node->stopping)
        return;
    space->next_transfer_ms = now_ms + 10 * raft_commit_timeout(node->raft);
    log_warn("out of disk space, handing over leadership", "to=%016" PRIx64, best->id);
    space->transfer_to = best->id;
}

/* ---- space checks */

/* What a flush of the applied state needs, in memory as well as in the map: a page for each row, or
 * all pages that there are, and twice the rows themselves; the history takes new pages only. */
static uint64_t flush_bytes(const struct node *node)
{
    uint64_t pages = statemachine_pending_rows(node->sm) * (uint64_t)PAGE_BYTES;
    return (uint64_t)statemachine_pending_bytes(node->sm) + statemachine_unsaved_bytes(node->sm) +
           min_u64(pages, node->space->data_bytes);
}

/* The history never takes space that the data needs. */
static void limit_history(struct node *node, const struct state_stats *state)
{
    uint64_t capacity = state->used_bytes + state->space.bytes, bytes = node->config.history_bytes;
    if (node->config.quota > 0)
        capacity = min_u64(capacity, node->config.quota);
    bool lack = node->space->full || node->space->at_quota;
    if (capacity < HISTORY_CAPACITY_MIN)
        bytes = 0;
    if (bytes > 0)
        bytes = lack ? 1 : min_u64(bytes, capacity / HISTORY_PART + 1);
    statemachine_keep_history(node->sm, bytes, node->config.history_age_ms);
}

/* Data in flight to the stores must fit too.  Pending data counts twice, because the pages that a
 * flush replaces are freed only after the next one.  So does the write being checked. */
static void check(struct node *node)
{
    struct space *space = node->space;
    struct log_stats log;
    struct state_stats state;
    node->log->ops->stats(node->log, &log);
    node->state->ops->stats(node->state, &state);
    uint64_t need = node->writes_bytes +
                    2 * (space->unchecked_bytes + statemachine_pending_bytes(node->sm));
    space->data_bytes = state.used_bytes - min_u64(state.history_bytes, state.used_bytes);
    uint64_t flush = node->writes_bytes + 2 * space->unchecked_bytes + flush_bytes(node);
    flush += min_u64(node->idempotency_bytes, IDEMPOTENCY_BYTES_MAX);
    check_quota(node, state.used_bytes + need);
    /* Zero free bytes means full, even with nothing in flight. */
    space->full = log.space.bytes <= need || state.space.bytes <= flush;
    if (space->full) {
        long by_log = pinned_by(&log.space, need);
        space->pinned_by = by_log != 0 ? by_log : pinned_by(&state.space, flush);
    }
    space->pinned = log.space.pinned_bytes != 0 || state.space.pinned_bytes != 0;
    uint64_t memory = min_u64(node->config.cache_bytes, FLUSH_BYTES_MAX);
    uint64_t most = min_u64(memory, min_u64(log.space.bytes, state.space.bytes) / 2);
    space->flush_bytes = most < FLUSH_BYTES_MIN ? FLUSH_BYTES_MIN : most;
    space->members_full = false;
    if (node->role == RAFT_LEADER)
        check_members(node);
    raise_alarm(node, &log, &state, need);
    limit_history(node, &state);
    bool changed = space->unchecked_bytes >= CHECK_BYTES ||
                   space->full != (space->sample.free_bytes == 0);
    space->unchecked_bytes = 0;
    space->sample = (struct space_sample){
        .at_ms = node_now(node),
        .exhausted = log.space.emergency_bytes <= need || state.space.emergency_bytes <= flush,
        .log_used_bytes = log.used_bytes,
        .log_free_bytes = log.space.bytes + log.space.pinned_bytes,
        .needed_bytes = need,
        .free_bytes = space->full ? 0 : min_u64(log.space.bytes - need, state.space.bytes - flush),
        .last = raft_last_index(node->raft),
        .changes = space->sample.changes + changed,
    };
}

/* Also checks by volume: a fast disk can write hundreds of MiB between two timed checks. */
static void account(struct node *node, uint64_t bytes)
{
    node->space->unchecked_bytes += bytes + (node->space->pinned ? PINNED_WRITE_BYTES : 0);
    if (node->space->unchecked_bytes >= CHECK_BYTES)
        check(node);
}

enum space_for space_for_write(struct node *node, uint64_t bytes)
{
    const struct space *space = node->space;
    if (node->role != RAFT_LEADER)
        return SPACE_FOR_ALL;
    account(node, bytes);
    if (space->sample.exhausted)
        return SPACE_FOR_NONE;
    bool lack = space->full || space->members_full || space->at_quota;
    return lack ? SPACE_FOR_DELETES : SPACE_FOR_ALL;
}

/* As for a follower that is far behind: what does not fit is sent again later.  A new leader's
 * first entry and changes of the members are small, and needed for all else. */
bool space_accepts_entries(struct node *node, const struct record *records,
                           const struct slice *bytes, uint32_t n)
{
    uint64_t size = 0;
    bool data = false;
    for (uint32_t i = 0; i < n; i++) {
        size += bytes[i].size;
        data = data || records[i].kind == RAFT_DATA;
    }
    if (n > 0)
        account(node, size);
    return !data || !node->space->sample.exhausted;
}

void space_on_report(struct node *node, raft_id from, const struct frame *frame)
{
    struct peer *peer = peers_find(node, from);
    bool lacked = peer->space.known && peer->space.bytes == 0;
    peer->space.known = true;
    peer->space.bytes = frame->report.free_bytes;
    peer->space.index = frame->report.last;
    if (node->role == RAFT_LEADER && lacked != (peer->space.bytes == 0))
        check(node);
}

void space_start(struct node *node)
{
    node->space = memory_new(sizeof *node->space);
    check(node);
}

uint64_t space_deadline(const struct node *node)
{
    return node->space->sample.at_ms + CHECK_MS;
}

void space_run(struct node *node)
{
    if (node_now(node) >= space_deadline(node))
        check(node);
    raft_id to = node->space->transfer_to;
    node->space->transfer_to = 0;
    if (to != 0 && node->role == RAFT_LEADER)
        core_transfer_leadership(node, to);
}

const struct space_sample *space_last_sample(const struct node *node)
{
    return &node->space->sample;
}

/* Waiting helps with keys, which may be written again, but not for the history: once that is most
 * of a flush, waiting only makes the flush longer.  Half of the cache stays free for the writes
 * that arrive during the flush. */
bool space_wants_flush(const struct node *node)
{
    uint64_t flush = flush_bytes(node), unsaved = statemachine_unsaved_bytes(node->sm);
    uint64_t history = unsaved - statemachine_pending_bytes(node->sm);
    /* Differs between nodes, so that a majority is rarely flushing concurrently. */
    uint64_t jitter = node->config.identity.id % HISTORY_FLUSH_BYTES;
    return flush >= node->space->flush_bytes || unsaved >= node->config.cache_bytes / 2 ||
           (history >= HISTORY_FLUSH_BYTES + jitter && history >= flush / 2 + jitter / 2);
}

void space_status(const struct node *node, struct node_status *out)
{
    out->no_space = node->space->alarm || node->space->at_quota;
    out->at_quota = node->space->at_quota;
    out->quota = node->config.quota;
    out->pinned_by = node->space->pinned_by;
}
