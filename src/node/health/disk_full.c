/* disk_full.c - refuses client writes before the storage fills up.
 *
 * There are two thresholds.  At the first, client writes are refused; deletes, votes and writes in
 * flight continue.  At the second, no more data enters the log, or its writer would block and no
 * vote could be stored.  A follower in that state cannot reach the deletes that would free its
 * space, because puts precede them in the log.  It skips both with a snapshot, once one fits. */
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
    STUCK_MS = 3000,      /* entries are refused this long before a snapshot is requested */
    PAGE_BYTES = 4096,
    FLUSH_BYTES_MIN = 4 * 1024 * 1024,
    /* The store asks for twice a flush's pages, and counts on only half of the free ones.  The rest
     * is for the flush before it, whose pages are not free yet. */
    SPACE_PER_FLUSH_BYTE = 8,
    SPACE_PER_WRITTEN_BYTE = 4, /* a write is admitted if three times its size are free */
    SPACE_PER_TOMBSTONE_BYTE = 4, /* it is in two tables, whose pages may be half full */
    APPENDED_FLUSH_BYTES = 4 * 1024 * 1024,
    WORK_FLUSH_BYTES = 4 * WORK_BUFFER_BYTES, /* what a unit of work may add to a flush */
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
    raft_index stuck_at;      /* the end of the log when entries were last refused, */
    uint64_t stuck_ms;        /* and since when nothing has been able to free space */
    uint64_t refused_bytes;   /* enough for the writes that were refused, until more is free */
    uint64_t unchecked_bytes; /* accepted since the last check */
    uint64_t index_bytes, revisions_bytes; /* pages in use in the state store */
    uint64_t flush_bytes;     /* the state is flushed before its pages take more */
    struct space_sample sample;
};

/* The tombstones of the latest revision are swept only after another write, so they must not block
 * that write.  They may take as much space as the deleted keys did. */
static uint64_t freed_by_next_write(struct node *node)
{
    uint64_t bytes = 0;
    if (!node->installing)
        node_damaged(node, statemachine_kept_delete_bytes(node->sm, &bytes));
    return SPACE_PER_TOMBSTONE_BYTE * bytes;
}

/* Counts pages in use, not the file size; so deletes free up quota. */
static void check_quota(struct node *node, uint64_t used)
{
    uint64_t quota = node->config.quota;
    bool reached = quota > 0 && used >= quota && used - quota >= freed_by_next_write(node);
    if (reached && !node->space->at_quota)
        log_error("the quota is used up, writes are refused", "quota=%" PRIu64 " used=%" PRIu64,
                  quota, used);
    if (!reached && node->space->at_quota)
        log_info("the quota allows writes again", "quota=%" PRIu64 " used=%" PRIu64, quota, used);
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

/* The pages that a flush rewrites for rows that are not appended. */
static uint64_t rewritten_bytes(const struct space *space, const struct buffer_usage *buffer)
{
    return min_u64(buffer->index_pages * PAGE_BYTES, space->index_bytes) +
           min_u64(buffer->swept_pages * PAGE_BYTES, space->revisions_bytes);
}

/* All pages of a flush.  They take this much memory, and as much in the map.  A value that is just
 * larger than a page takes two. */
static uint64_t dirty_bytes(const struct space *space, const struct buffer_usage *buffer)
{
    return buffer->bytes + buffer->appended_bytes + rewritten_bytes(space, buffer);
}

static uint64_t subtract_or_zero(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

/* Data in flight to the stores must fit too.  Values count twice, for the unused part of their
 * pages.  A delete frees nothing at first, and needs space for its tombstones: that is reserved. */
static void check(struct node *node)
{
    struct space *space = node->space;
    struct log_stats log;
    struct state_stats state;
    node->log->ops->stats(node->log, &log);
    node->state->ops->stats(node->state, &state);
    struct buffer_usage open, sealed;
    statemachine_buffer_usage(node->sm, &open, &sealed);
    uint64_t incoming = node->writes_bytes + 2 * space->unchecked_bytes;
    uint64_t need = incoming + 2 * (open.appended_bytes + sealed.appended_bytes);
    space->revisions_bytes = state.revisions_bytes > 0 ? state.revisions_bytes : state.used_bytes;
    space->index_bytes = subtract_or_zero(state.used_bytes, state.revisions_bytes);
    uint64_t flush = incoming + dirty_bytes(space, &open) + dirty_bytes(space, &sealed);
    flush += min_u64(node->idempotency_bytes, IDEMPOTENCY_BYTES_MAX);
    uint64_t reserved = flush + statemachine_tombstone_bytes(node->sm);
    check_quota(node, state.used_bytes + need);
    /* Zero free bytes means full, even with nothing in flight. */
    space->full = log.space.bytes <= need || state.space.bytes <= reserved;
    if (space->full) {
        long by_log = pinned_by(&log.space, need);
        space->pinned_by = by_log != 0 ? by_log : pinned_by(&state.space, reserved);
    }
    space->pinned = log.space.pinned_bytes != 0 || state.space.pinned_bytes != 0;
    uint64_t most = min_u64(FLUSH_BYTES_MAX, min_u64(log.space.bytes / 2,
                                                     state.space.bytes / SPACE_PER_FLUSH_BYTE));
    space->flush_bytes = most < FLUSH_BYTES_MIN ? FLUSH_BYTES_MIN : most;
    space->members_full = false;
    if (node->role == RAFT_LEADER)
        check_members(node);
    raise_alarm(node, &log, &state, need);
    bool changed = space->unchecked_bytes >= CHECK_BYTES ||
                   space->full != (space->sample.free_bytes == 0);
    uint64_t free_bytes =
        space->full ? 0 : min_u64(log.space.bytes - need, state.space.bytes - reserved);
    uint64_t quota = node->config.quota > 0 ? node->config.quota : UINT64_MAX;
    space->unchecked_bytes = 0;
    space->sample = (struct space_sample){
        .at_ms = node_now(node),
        .exhausted = log.space.emergency_bytes <= need || state.space.emergency_bytes <= flush,
        .log_used_bytes = log.used_bytes,
        .log_free_bytes = log.space.spare_bytes + log.space.pinned_bytes,
        .needed_bytes = need,
        .free_bytes = free_bytes,
        .spare_bytes = min_u64(free_bytes, subtract_or_zero(quota, state.used_bytes + need)),
        .state_used_bytes = state.used_bytes,
        .state_pinned_bytes = state.space.pinned_bytes,
        .file_bytes = log.space.file_bytes + state.space.file_bytes,
        .snapshot_bytes = state.space.snapshot_bytes,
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
    struct space *space = node->space;
    if (node->role != RAFT_LEADER)
        return SPACE_FOR_ALL;
    account(node, bytes);
    if (!space->sample.exhausted && !space->full && !space->members_full && !space->at_quota)
        return SPACE_FOR_ALL;
    if (space->refused_bytes < SPACE_PER_WRITTEN_BYTE * bytes)
        space->refused_bytes = SPACE_PER_WRITTEN_BYTE * bytes;
    return space->sample.exhausted ? SPACE_FOR_NONE : SPACE_FOR_DELETES;
}

/* As for a follower that is far behind: what does not fit is sent again later.  A new leader's
 * first entry, changes of the members and compactions are small, and needed for all else. */
bool space_accepts_entries(struct node *node, const struct record *records,
                           const struct slice *bytes, uint32_t n)
{
    uint64_t size = 0;
    bool data = false;
    for (uint32_t i = 0; i < n; i++) {
        size += bytes[i].size;
        bool compacts = command_has_type(records[i].payload, COMMAND_COMPACT);
        data = data || (records[i].kind == RAFT_DATA && !compacts);
    }
    if (n > 0)
        account(node, size);
    return !data || !node->space->sample.exhausted;
}

/* Flushes and sweeps may still free space.  A snapshot does not help against another process that
 * pins pages. */
bool space_needs_snapshot(struct node *node)
{
    struct space *space = node->space;
    raft_index last = raft_last_index(node->raft);
    if (last != space->stuck_at || space->pinned || statemachine_unsaved(node->sm) ||
        statemachine_is_sweeping(node->sm)) {
        space->stuck_at = last;
        space->stuck_ms = node_now(node);
    }
    return node_now(node) >= space->stuck_ms + STUCK_MS;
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

void space_recheck(struct node *node)
{
    node->space->unchecked_bytes += CHECK_BYTES; /* so the leader gets the result immediately */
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

const struct space_sample *space_sample_now(struct node *node)
{
    check(node);
    return &node->space->sample;
}

uint64_t space_least_free(struct node *node)
{
    struct raft_progress members[RAFT_MEMBERS_MAX];
    uint32_t n = raft_progress(node->raft, members);
    uint64_t least = node->space->sample.spare_bytes;
    for (uint32_t i = 0; i < n; i++) {
        const struct peer *peer = peers_find(node, members[i].id);
        if (peer != NULL && peer->space.known && is_responsive(node, &members[i]))
            least = min_u64(least, peer->space.bytes);
    }
    return least;
}

uint64_t space_for_history(struct node *node)
{
    uint64_t least = space_least_free(node);
    if (least > 2 * node->space->refused_bytes)
        node->space->refused_bytes = 0;
    return subtract_or_zero(least, node->space->refused_bytes);
}

bool space_is_tight(const struct node *node)
{
    return node->space->sample.spare_bytes <= (uint64_t)SPACE_PER_WRITTEN_BYTE * COMMAND_SIZE_MAX;
}

/* ---- the write buffer.  --cache-size covers both of its parts, and the pages of the flush. */

/* The open part, with its pages, may take 3/4.  The rest is for writes during its flush. */
uint64_t space_buffer_work(const struct node *node, uint64_t work)
{
    const struct space *space = node->space;
    uint64_t cache = node->config.cache_bytes;
    struct buffer_usage open, sealed;
    statemachine_buffer_usage(node->sm, &open, &sealed);
    uint64_t dirty = dirty_bytes(space, &open);
    uint64_t left = min_u64(subtract_or_zero(cache - cache / 4, open.bytes + dirty),
                            subtract_or_zero(cache, open.bytes + sealed.bytes +
                                                        dirty_bytes(space, &sealed)));
    left = min_u64(left, subtract_or_zero(space->flush_bytes + space->flush_bytes / 2, dirty));
    return left == 0 ? 0 : min_u64(work, 1 + left / WORK_FLUSH_BYTES);
}

/* Waiting helps with pages that are rewritten, which may change again, but not with appended ones:
 * once those are most of a flush, waiting only makes the flush longer. */
bool space_wants_flush(const struct node *node)
{
    const struct space *space = node->space;
    struct buffer_usage open, sealed;
    statemachine_buffer_usage(node->sm, &open, &sealed);
    uint64_t dirty = dirty_bytes(space, &open), cache = node->config.cache_bytes;
    /* Differs between nodes, so that a majority is rarely flushing concurrently. */
    uint64_t jitter = node->config.identity.id % APPENDED_FLUSH_BYTES;
    /* Only a flush frees what a sweep has deleted. */
    bool frees = open.swept_pages > 0 && !statemachine_is_sweeping(node->sm) &&
                 (space_is_tight(node) ||
                  space->sample.spare_bytes <= 4 * statemachine_history_bytes(node->sm));
    return frees || dirty >= space->flush_bytes || open.bytes + dirty >= cache / 8 * 5 ||
           (open.appended_bytes >= APPENDED_FLUSH_BYTES + jitter &&
            open.appended_bytes >= rewritten_bytes(space, &open) + jitter);
}

void space_status(const struct node *node, struct node_status *out)
{
    const struct space_sample *sample = &node->space->sample;
    out->file_bytes = sample->file_bytes;
    out->unused_bytes =
        subtract_or_zero(sample->file_bytes, sample->log_used_bytes + sample->state_used_bytes);
    out->no_space = node->space->alarm || node->space->at_quota;
    out->at_quota = node->space->at_quota;
    out->quota = node->config.quota;
    out->pinned_by = node->space->pinned_by;
}
