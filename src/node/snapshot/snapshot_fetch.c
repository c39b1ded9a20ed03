/* snapshot_fetch.c - fetches a snapshot of the leader's state, for a follower whose next entries
 * are no longer in the leader's log.
 *
 * The follower asks the leader to open a snapshot, and requests it chunk by chunk.  The snapshot
 * store writes the chunks and verifies the complete snapshot.  Only one fetch runs at a time.
 * After any failure, the fetch restarts a little later.  If the snapshot is still the same, the
 * chunks received so far are kept (pitfalls B54 and B55 in tests/raft/pitfalls.md).
 *
 * The snapshot is installed in this order, so that a crash at any point is harmless:
 *
 *   1. The Raft core accepts the snapshot.  From now on nothing is applied or flushed
 *      (node->modes.installing), because the snapshot is about to replace the state.
 *   2. One write of the log erases the entries that the snapshot covers, and records that the
 *      snapshot is to be installed.
 *   3. When that write is on disk, the state store swaps the files.  Until then, reads use the
 *      old state.
 *   4. The state machine is opened again.
 *
 * A node that has lost its state (health/repair.c) follows no leader, so it asks each of its peers
 * in turn for a snapshot.
 *
 * A follower that has no disk space for the snapshot stays behind (docs/internals/STORAGE.md, "A
 * member that is fuller than the majority"). */
#include <node/snapshot/snapshot_fetch.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/os/shortage.h>
#include <base/panic.h>
#include <base/progress_report.h>
#include <base/slice.h>
#include <node/health/member_health.h>
#include <node/identity/digest_check.h>
#include <node/replication/raft_core.h>
#include <node/shared/configs.h>
#include <node/shared/modes.h>
#include <node/shared/peers.h>
#include <node/shared/timeouts.h>
#include <node/space/space.h>
#include <peer/peer.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_checks.h>
#include <wire/configuration.h>
#include <wire/member_report.h>
#include <wire/snapshot_info.h>

#include <inttypes.h>
#include <string.h>

enum {
    /* The size of each requested chunk, unless the configuration sets another. */
    CHUNK_BYTES = 256 * 1024,
    CHUNKS_AHEAD = 8, /* At most this many chunks are requested but not yet stored. */
    /* An unanswered request for a snapshot or a chunk is repeated after this many election
     * timeouts. */
    RETRY_TIMEOUTS = 4,
    /* After this many election timeouts without progress, the fetch restarts. */
    NO_PROGRESS_TIMEOUTS = 10,
    /* Replaces NO_PROGRESS_TIMEOUTS if the snapshot's sender is no longer the leader.  The fetch
     * then restarts sooner, in order to ask the new leader. */
    OLD_LEADER_TIMEOUTS = 4,
    /* The node assumes that it no longer needs a snapshot if the leader has not asked it to fetch
     * one for this many election timeouts. */
    UNWANTED_TIMEOUTS = 10,
    /* The exponential backoff after a failure grows to at most this many election timeouts. */
    BACKOFF_MAX_TIMEOUTS = 8,
    BACKOFF_MIN_MS = 50,
    LOG_EVERY_MS = 5000,
};

struct fetch {
    enum {
        IDLE,
        OPENING,   /* The node waits for the sender to offer a snapshot. */
        BEGINNING, /* The snapshot store checks how much of this snapshot it already has. */
        READING,
        VERIFYING,
        /* The node waits until its log store has durably recorded that the snapshot is to be
         * installed.  Only then may the state's file be replaced.  After a crash, the node finds
         * that record and finishes the installation. */
        SAVING,
        INSTALLING, /* The state store replaces its file by the snapshot. */
    } phase;
    raft_id from;
    /* A node that has lost its state asks its peers in turn. This counter selects the peer to
     * ask. */
    uint32_t source_index;
    uint64_t request, file;
    struct snapshot_info info;
    /* When this node last sent a request to the member that provides the snapshot. */
    uint64_t asked_ms;
    uint64_t progress_ms; /* When the fetch last made progress. */
    uint64_t wanted_ms;   /* When the node last found that it needs a snapshot. */
    /* After a failure, the length of the current backoff, and the time at which it ends. */
    uint64_t backoff_ms, next_ms;
    uint64_t begun_ms, logged_ms;
    /* When the fetch entered the phase READING, and how many bytes of the snapshot this node had
     * already stored at that time. */
    uint64_t reading_ms, resumed_bytes;
    bool has_configuration;
    struct configuration configuration;
    uint64_t stored; /* How many bytes of the snapshot the store has written so far. */
    /* True if the store may hold a part of a snapshot.  The part outlives an abandoned fetch, so
     * that the next one can resume. */
    bool has_part;
    /* True if the last snapshot did not fit on the disk. The next request then states how large a
     * snapshot may be. */
    bool lacks_space;
    enum shortage shortage; /* If `lacks_space` is true, this says which resource ran out. */
    /* chunks[0] is the chunk at the offset `stored`, and the other elements are the chunks after
     * it. */
    struct chunk_slot {
        uint64_t asked_ms;  /* When the chunk was last requested, or 0 if it has not been. */
        struct blob *bytes; /* The chunk's bytes, or NULL until they have arrived. */
    } chunks[CHUNKS_AHEAD];
    struct snapshot_job job;
    bool job_in_flight;
    /* In the phase SAVING, the sequence number of the log write that records the pending
     * installation. */
    raft_ticket ticket;
};

void fetch_start(struct node *node)
{
    node->fetch = node_alloc(node, sizeof *node->fetch);
}

static uint32_t chunk_size(const struct node *node)
{
    return node->config.snapshot_chunk > 0 ? node->config.snapshot_chunk : CHUNK_BYTES;
}

static bool is_needed_for_majority(const struct node *node)
{
    const struct raft_members *members = &configs_current(node)->members;
    raft_id self = node->config.identity.id;
    uint32_t others = 0;
    for (const struct raft_member *at = members->at; at < members->at + members->n; at++)
        if (at->voter && at->id != self && health_of(node, at->id) < HEALTH_NO_SPACE)
            others++;
    return node->leader != 0 && configs_is_voter(node, self) &&
           others <= configs_voters(configs_current(node)) / 2;
}

/* Updates `node->modes.logs_only`.  The mode is on while this node is out of disk space, but the
 * other voters cannot form a majority without it.  The node then still stores entries as far as its
 * log has space, although it cannot apply them. */
static void update_logs_only_mode(struct node *node)
{
    bool is_needed = node_is_out_of_space(node) && is_needed_for_majority(node);
    if (is_needed && !node->modes.logs_only)
        log_warn("this node's disk is full, and the other voters have no majority without it; "
                 "even deletes may fail",
                 "advice=\"give it more space, or start the members that are down\"");
    else if (!is_needed && node->modes.logs_only)
        log_info("the majority no longer depends on a full node", "");
    node->modes.logs_only = is_needed;
}

/* ---- aborting and restarting */

static void clear_chunks(struct fetch *fetch)
{
    for (int i = 0; i < CHUNKS_AHEAD; i++)
        blob_unref(fetch->chunks[i].bytes);
    memset(fetch->chunks, 0, sizeof fetch->chunks);
}

static void reset(struct node *node)
{
    clear_chunks(node->fetch);
    node->fetch->phase = IDLE;
    node->fetch->request = node->fetch->file = 0;
}

static void back_off(struct node *node)
{
    struct fetch *fetch = node->fetch;
    reset(node);
    fetch->source_index++;
    fetch->backoff_ms = min_u64(2 * fetch->backoff_ms + BACKOFF_MIN_MS,
                                node_timeouts_ms(node, BACKOFF_MAX_TIMEOUTS));
    fetch->next_ms = node_now(node) + fetch->backoff_ms;
}

static raft_id choose_sender(const struct node *node)
{
    return node->modes.stateless ? node->peers[node->fetch->source_index % node->n_peers].id
                                 : node->leader;
}

/* Returns the lowest log index that a snapshot must have to be of use to this node. */
static raft_index min_useful_index(const struct node *node)
{
    /* A node that has lost its state needs a snapshot that leaves no gap before its log. */
    if (node->modes.stateless)
        return max_u64(raft_first_index(node->raft), 2) - 1;
    /* This node's disk is full, so the node may have to delete its state to make space for the
     * snapshot.  is_state_dispensable allows that only for a snapshot beyond this node's last log
     * index, because such a snapshot covers every entry that this node has acknowledged. */
    if (node->modes.space_stalled)
        return raft_last_index(node->raft) + 1;
    return statemachine_applied(node->sm) + 1;
}

static void send_open(struct node *node)
{
    struct fetch *fetch = node->fetch;
    raft_id sender = choose_sender(node);
    if (sender != 0 && sender != node->config.identity.id)
        fetch->from = sender;
    fetch->request = ++node->next_request;
    fetch->asked_ms = node_now(node);
    struct frame frame = { .type = FRAME_SNAPSHOT_OPEN, .request = fetch->request };
    frame.snapshot_open.applied = min_useful_index(node) - 1;
    const struct peer *peer = peers_find(node, fetch->from);
    frame.snapshot_open.damaged_checksum = peer != NULL ? peer->damaged_snapshot : 0;
    if (fetch->lacks_space)
        /* A `max_size` of 0 would mean "no limit".  The `| 1` keeps the value from being 0. */
        frame.snapshot_open.max_size = space_last_sample(node)->state.space.snapshot_bytes | 1;
    peers_send(node, fetch->from, LANE_CONTROL, &frame);
}

static void reopen(struct node *node)
{
    struct fetch *fetch = node->fetch;
    reset(node);
    fetch->phase = OPENING;
    fetch->progress_ms = node_now(node);
    send_open(node);
}

void fetch_wanted(struct node *node)
{
    struct fetch *fetch = node->fetch;
    uint64_t now = node_now(node);
    if (node->snapshots == NULL || node->leader == 0 || node->leader == node->config.identity.id)
        return;
    /* No majority has shown that this node's data is the wrong one, and it may be the only copy of
     * acknowledged writes.  A snapshot would overwrite the data, and end the alarm. */
    if (statemachine_divergence(node->sm) == DIVERGENCE_UNDECIDED)
        return;
    fetch->wanted_ms = now;
    if (fetch->phase != IDLE || fetch->job_in_flight || now < fetch->next_ms ||
        !modes_can_begin_fetch(node))
        return;
    fetch->from = node->leader;
    fetch->begun_ms = now;
    log_info("needs a snapshot", "leader=%016" PRIx64 " applied=%" PRIu64, node->leader,
             statemachine_applied(node->sm));
    reopen(node);
}

/* ---- jobs for the snapshot store's thread */

static void submit(struct node *node, struct snapshot_job job)
{
    struct fetch *fetch = node->fetch;
    ASSERT(!fetch->job_in_flight);
    fetch->job = job;
    fetch->job_in_flight = true;
    node->snapshots->ops->submit(node->snapshots, &fetch->job);
}

static void store_next(struct node *node)
{
    struct fetch *fetch = node->fetch;
    if (fetch->phase != READING || fetch->job_in_flight)
        return;
    if (fetch->stored == fetch->info.size) {
        fetch->phase = VERIFYING;
        fetch->asked_ms = node_now(node);
        submit(node, (struct snapshot_job){ .type = SNAPSHOT_VERIFY,
                                            .info = fetch->info,
                                            .checks = &statemachine_checks });
        return;
    }
    struct blob *next = fetch->chunks[0].bytes;
    if (next != NULL)
        submit(node, (struct snapshot_job){ .type = SNAPSHOT_WRITE,
                                            .info = fetch->info,
                                            .offset = fetch->stored,
                                            .size = next->size,
                                            .bytes = blob_ref(next) });
}

/* ---- requests and replies */

static void request_chunk(struct node *node, uint64_t offset, uint64_t size)
{
    struct fetch *fetch = node->fetch;
    struct frame frame = { .type = FRAME_SNAPSHOT_READ, .request = ++node->next_request };
    frame.snapshot_read.file = fetch->file;
    frame.snapshot_read.offset = offset;
    frame.snapshot_read.size = (uint32_t)size;
    fetch->asked_ms = node_now(node);
    peers_send(node, fetch->from, LANE_BULK, &frame);
}

/* Returns the time at which the chunk in `slot` counts as lost, and is requested again.  On a slow
 * link, a chunk may merely be queued behind earlier chunks.  So the timeout restarts whenever
 * another chunk arrives. */
static uint64_t retry_deadline(const struct node *node, const struct chunk_slot *slot)
{
    return max_u64(slot->asked_ms, node->fetch->progress_ms) +
           node_timeouts_ms(node, RETRY_TIMEOUTS);
}

static void request_chunks(struct node *node)
{
    struct fetch *fetch = node->fetch;
    uint64_t now = node_now(node), offset = fetch->stored;
    for (int i = 0; i < CHUNKS_AHEAD && offset < fetch->info.size;
         i++, offset += chunk_size(node)) {
        struct chunk_slot *slot = &fetch->chunks[i];
        bool asked = slot->asked_ms != 0;
        if (slot->bytes != NULL || (asked && now < retry_deadline(node, slot)))
            continue;
        if (asked)
            node->stats.snapshot_chunks_repeated++;
        slot->asked_ms = now;
        request_chunk(node, offset, min_u64(chunk_size(node), fetch->info.size - offset));
    }
}

/* Returns true if this node may delete its current state, to free disk space for the snapshot that
 * it is fetching. */
static bool is_state_dispensable(const struct node *node)
{
    if (node->modes.stateless)
        return false;
    /* Deleting the state loses this node's copy of the older writes, which the log has dropped.
     * That is safe only if the sender durably holds everything that this node has acknowledged.
     * This node has acknowledged nothing beyond its last log index, so require a snapshot from
     * beyond that index. */
    return node->fetch->info.index > raft_last_index(node->raft);
}

void fetch_on_open_reply(struct node *node, raft_id from, const struct frame *frame)
{
    struct fetch *fetch = node->fetch;
    if (fetch->phase != OPENING || fetch->from != from || frame->request != fetch->request ||
        fetch->job_in_flight)
        return;
    uint64_t now = node_now(node);
    if (frame->snapshot_open_reply.file == 0) {
        /* The sender has no snapshot yet, and says how long to wait before asking again. */
        uint64_t retry_ms = node_timeouts_ms(node, RETRY_TIMEOUTS);
        uint64_t delay_ms = min_u64(frame->snapshot_open_reply.wait_ms, retry_ms);
        if (frame->snapshot_open_reply.wait_ms >= SNAPSHOT_RETRY_MS)
            fetch->source_index++;
        /* fetch_run starts the fetch over if too much time has passed since `progress_ms`.  The
         * delay that the sender asked for must not count toward that timeout, so set `progress_ms`
         * to the end of the delay. */
        fetch->progress_ms = now + delay_ms;
        /* fetch_run repeats a request once it is `retry_ms` old.  Backdate this request, so that it
         * reaches that age at the end of the delay. */
        fetch->asked_ms = now - (retry_ms - delay_ms);
        return;
    }
    struct slice bytes = frame->snapshot_open_reply.configuration;
    if (frame->snapshot_open_reply.info.index < min_useful_index(node) ||
        (node->modes.stateless && bytes.size == 0) ||
        (bytes.size > 0 && configuration_decode(bytes, &fetch->configuration) != OK)) {
        back_off(node);
        return;
    }
    fetch->has_configuration = bytes.size > 0;
    fetch->file = frame->snapshot_open_reply.file;
    fetch->info = frame->snapshot_open_reply.info;
    fetch->phase = BEGINNING;
    fetch->progress_ms = now;
    submit(node, (struct snapshot_job){ .type = SNAPSHOT_BEGIN,
                                        .info = fetch->info,
                                        .checks = &statemachine_checks,
                                        .may_discard_state = is_state_dispensable(node) });
}

void fetch_on_chunk(struct node *node, raft_id from, const struct frame *frame)
{
    struct fetch *fetch = node->fetch;
    if (fetch->phase != READING || fetch->from != from || frame->snapshot_chunk.file != fetch->file)
        return;
    struct slice bytes = frame->snapshot_chunk.bytes;
    /* An empty chunk means that the sender no longer has this snapshot, for example after a
     * restart. */
    if (bytes.size == 0) {
        reopen(node);
        return;
    }
    uint64_t offset = frame->snapshot_chunk.offset;
    if (offset < fetch->stored)
        return;
    uint64_t ahead = offset - fetch->stored;
    uint64_t slot = ahead / chunk_size(node);
    bool is_awaited =
        ahead % chunk_size(node) == 0 && slot < CHUNKS_AHEAD && fetch->chunks[slot].bytes == NULL;
    uint64_t expected_size = min_u64(chunk_size(node), fetch->info.size - offset);
    if (!is_awaited || frame->snapshot_chunk.total != fetch->info.size ||
        bytes.size != expected_size)
        return;
    fetch->chunks[slot].bytes = blob_copy(bytes);
    fetch->progress_ms = node_now(node);
    node->stats.snapshot_chunks_in++;
    node->stats.snapshot_bytes_in += bytes.size;
    store_next(node);
}

/* ---- jobs that the snapshot store has finished */

/* Offers the verified snapshot to the Raft core.  Returns true if it is to be installed. */
static bool core_accepts(struct node *node)
{
    struct fetch *fetch = node->fetch;
    const struct configuration *configuration =
        fetch->has_configuration ? &fetch->configuration : NULL;
    const struct raft_members members =
        configuration != NULL ? configuration->members : *raft_members(node->raft, NULL, NULL);
    struct raft_event event = { .type = RAFT_INSTALLED };
    event.installed.last = fetch->info.index;
    event.installed.last_term = fetch->info.term;
    event.installed.members = &members;
    const struct source source = { .configuration = configuration };
    /* This node may have caught up through the log during the fetch. */
    if (fetch->info.index <= statemachine_applied(node->sm))
        return false;
    /* Revisions never fall, so the sender's log lacks writes that this node has applied. */
    if (fetch->info.revision < statemachine_revision(node->sm)) {
        digest_contradicted(node, fetch->info.index);
        return false;
    }
    return core_handle(node, &event, &source) == RAFT_OK && core_last_ticket(node) != 0;
}

static void on_begun(struct node *node, const struct snapshot_job *job)
{
    struct fetch *fetch = node->fetch;
    fetch->lacks_space = job->err == ERR_NO_SPACE;
    fetch->shortage = job->shortage;
    if (job->err != OK || job->offset > fetch->info.size) {
        log_warn("a snapshot cannot be stored", "why=\"%s\" bytes=%" PRIu64 " space=%" PRIu64,
                 snapshot_job_failure(job), fetch->info.space,
                 space_last_sample(node)->state.space.snapshot_bytes);
        back_off(node);
        return;
    }
    if (job->offset > 0)
        node->stats.snapshots_resumed++;
    log_info("fetching a snapshot",
             "from=%016" PRIx64 " index=%" PRIu64 " bytes=%" PRIu64 " already_here=%" PRIu64,
             fetch->from, fetch->info.index, fetch->info.size, job->offset);
    fetch->phase = READING;
    fetch->has_part = true;
    fetch->stored = fetch->resumed_bytes = job->offset;
    fetch->reading_ms = fetch->logged_ms = fetch->progress_ms = node_now(node);
    request_chunks(node);
    store_next(node);
}

static void on_refused(struct node *node, const struct snapshot_job *job)
{
    struct fetch *fetch = node->fetch;
    if (job->err != ERR_CORRUPT) {
        log_warn("a part of a snapshot cannot be stored", "why=\"%s\"", snapshot_job_failure(job));
        back_off(node);
        return;
    }
    log_error("a fetched snapshot is damaged and was dropped",
              "from=%016" PRIx64 " index=%" PRIu64 " err=%s", fetch->from, fetch->info.index,
              err_name(job->err));
    node->stats.snapshots_damaged++;
    struct peer *sender = peers_find(node, fetch->from);
    if (sender != NULL)
        sender->damaged_snapshot = fetch->info.checksum;
    back_off(node);
}

bool fetch_transfer(const struct node *node, struct node_transfer *out)
{
    const struct fetch *fetch = node->fetch;
    *out = (struct node_transfer){ .kind = TRANSFER_FETCH };
    if (fetch->phase >= READING)
        out->progress = (struct task_progress){ PROGRESS_BYTES, fetch->stored, fetch->info.size,
                                                fetch->stored - fetch->resumed_bytes,
                                                node_now(node) - fetch->reading_ms };
    return fetch->phase != IDLE;
}

static void log_progress(struct node *node)
{
    struct node_transfer transfer;
    char text[PROGRESS_TEXT_MAX];
    if (node_now(node) < node->fetch->logged_ms + LOG_EVERY_MS || !fetch_transfer(node, &transfer))
        return;
    node->fetch->logged_ms = node_now(node);
    progress_text("stored", &transfer.progress, text);
    log_info("still fetching the snapshot", "progress=\"%s\"", text);
}

static void on_written(struct node *node, const struct snapshot_job *job)
{
    struct fetch *fetch = node->fetch;
    if (job->err != OK) {
        on_refused(node, job);
        return;
    }
    fetch->stored += job->size;
    log_progress(node);
    fetch->progress_ms = node_now(node);
    blob_unref(fetch->chunks[0].bytes);
    memmove(fetch->chunks, fetch->chunks + 1, sizeof fetch->chunks - sizeof fetch->chunks[0]);
    fetch->chunks[CHUNKS_AHEAD - 1] = (struct chunk_slot){ 0 };
    request_chunks(node);
    store_next(node);
}

static void offer_to_core(struct node *node)
{
    struct fetch *fetch = node->fetch;
    fetch->has_part = false;
    if (core_accepts(node)) {
        fetch->ticket = core_last_ticket(node);
        fetch->phase = SAVING;
        fetch->asked_ms = node_now(node);
        node->modes.installing = true;
        return;
    }
    log_info("discarding a fetched snapshot that is outdated or contradicts this node",
             "index=%" PRIu64, fetch->info.index);
    back_off(node);
    submit(node, (struct snapshot_job){ .type = SNAPSHOT_ABORT });
}

/* Deletes a partly received snapshot if this node has meanwhile caught up from the log. Otherwise
 * that part, which can be as large as the whole state, would stay on the disk until the next
 * fetch. */
static void drop_if_outdated(struct node *node)
{
    struct fetch *fetch = node->fetch;
    if (!fetch->has_part || node->modes.stateless || fetch->info.index > node->commit)
        return;
    /* During a defragmentation, SNAPSHOT_ABORT would delete the new copy of the state. */
    if (!fetch_is_idle(node) || node->modes.rewriting || !modes_can_begin_background_work(node))
        return;
    fetch->has_part = false;
    submit(node, (struct snapshot_job){ .type = SNAPSHOT_ABORT });
}

void fetch_done(struct node *node, struct snapshot_job *job)
{
    struct fetch *fetch = node->fetch;
    ASSERT(job == &fetch->job && fetch->job_in_flight);
    fetch->job_in_flight = false;
    node_wake(node);
    /* The fetch may have been abandoned or restarted while the store was working. So a job's result
     * counts only if the fetch is still in the matching phase. */
    if (job->type == SNAPSHOT_BEGIN && fetch->phase == BEGINNING)
        on_begun(node, job);
    else if (job->type == SNAPSHOT_WRITE && fetch->phase == READING && job->offset == fetch->stored)
        on_written(node, job);
    else if (job->type == SNAPSHOT_VERIFY && fetch->phase == VERIFYING && job->err == OK)
        offer_to_core(node);
    else if (job->type == SNAPSHOT_VERIFY && fetch->phase == VERIFYING)
        on_refused(node, job);
}

/* ---- work per loop iteration */

/* Requests one byte of the snapshot from time to time, to show the sender that this node is still
 * using it.  The sender then keeps the log entries that follow the snapshot. */
static void send_keepalive(struct node *node, uint64_t now)
{
    if (now >= node->fetch->asked_ms + node_timeouts_ms(node, RETRY_TIMEOUTS))
        request_chunk(node, 0, 1);
}

static bool is_obsolete(const struct node *node, uint64_t now)
{
    const struct fetch *fetch = node->fetch;
    if (node->modes.stateless)
        return false;
    return node->role == RAFT_LEADER ||
           (fetch->phase == READING && fetch->info.index <= node->commit) ||
           (fetch->phase == OPENING &&
            now >= fetch->wanted_ms + node_timeouts_ms(node, UNWANTED_TIMEOUTS));
}

static uint64_t progress_timeout_ms(const struct node *node)
{
    /* A node that has lost its state does not repeat an unanswered request, but asks the next peer.
     * The silent one may be down, or a witness. */
    if (node->modes.stateless && node->fetch->phase == OPENING)
        return node_timeouts_ms(node, RETRY_TIMEOUTS);
    bool is_old_leader = node->leader != 0 && node->leader != node->fetch->from;
    return node_timeouts_ms(node, is_old_leader ? OLD_LEADER_TIMEOUTS : NO_PROGRESS_TIMEOUTS);
}

/* Returns the time at which this node should start a snapshot fetch on its own, or UINT64_MAX for
 * never.  Normally a message from the leader triggers a fetch.  But a node that has lost its state
 * file ignores all Raft messages, so it uses a timer and asks the other members in turn. */
static uint64_t next_attempt_ms(const struct node *node)
{
    const struct fetch *fetch = node->fetch;
    bool idle =
        fetch->phase == IDLE && !fetch->job_in_flight && modes_can_begin_background_work(node);
    return node->modes.stateless && idle ? fetch->next_ms : UINT64_MAX;
}

void fetch_run(struct node *node)
{
    struct fetch *fetch = node->fetch;
    uint64_t now = node_now(node);
    node->modes.snapshot_too_large =
        fetch->lacks_space && (node->modes.stateless ||
                               now < fetch->wanted_ms + node_timeouts_ms(node, UNWANTED_TIMEOUTS));
    update_logs_only_mode(node);
    drop_if_outdated(node);
    if (now >= next_attempt_ms(node)) {
        fetch->begun_ms = now;
        reopen(node);
    }
    if (fetch->phase == BEGINNING || fetch->phase >= VERIFYING) {
        send_keepalive(node, now);
        return;
    }
    if ((fetch->phase != OPENING && fetch->phase != READING) || node->modes.stopping)
        return;
    /* On a slow link, receiving one chunk can take longer than the fetch's timeout.  So restart the
     * timeout while any message from the snapshot's sender is still arriving. */
    if (fetch->phase == READING && peers_link_status(node, fetch->from).receiving) {
        fetch->progress_ms = now;
        send_keepalive(node, now);
    }
    if (is_obsolete(node, now)) {
        log_info("no longer needs a snapshot", "applied=%" PRIu64, statemachine_applied(node->sm));
        reset(node);
    } else if (now >= fetch->progress_ms + progress_timeout_ms(node)) {
        if (fetch->phase == OPENING)
            fetch->source_index++;
        reopen(node);
    } else if (fetch->phase == READING) {
        request_chunks(node);
    } else if (now >= fetch->asked_ms + node_timeouts_ms(node, RETRY_TIMEOUTS)) {
        send_open(node);
    }
}

uint64_t fetch_deadline(const struct node *node)
{
    const struct fetch *fetch = node->fetch;
    uint64_t retry_ms = node_timeouts_ms(node, RETRY_TIMEOUTS);
    if (fetch->phase == IDLE || node->modes.stopping)
        return next_attempt_ms(node);
    if (fetch->phase != READING)
        return fetch->asked_ms + retry_ms;
    uint64_t due = fetch->progress_ms + progress_timeout_ms(node);
    for (int i = 0; i < CHUNKS_AHEAD; i++) {
        const struct chunk_slot *slot = &fetch->chunks[i];
        if (slot->asked_ms != 0 && slot->bytes == NULL)
            due = min_u64(due, retry_deadline(node, slot));
    }
    return due;
}

bool fetch_begins_install(struct node *node)
{
    struct fetch *fetch = node->fetch;
    if (fetch->phase != SAVING || fetch->ticket > node->durable_ticket)
        return false;
    fetch->phase = INSTALLING;
    return true;
}

void fetch_installed(struct node *node)
{
    struct fetch *fetch = node->fetch;
    uint64_t revision = statemachine_revision(node->sm);
    statemachine_free(node->sm);
    node->sm = NULL;
    enum err err = statemachine_new(node->state, &node->sm);
    if (err != OK || statemachine_applied(node->sm) != fetch->info.index ||
        statemachine_revision(node->sm) < revision)
        panic(err == ERR_IO ? EXIT_STATUS_IO : EXIT_STATUS_CORRUPT,
              "the installed snapshot cannot be read: %s; stopping and leaving the data "
              "untouched; " DAMAGE_ADVICE,
              err != OK ? err_text(err) : "it differs from what was verified");
    uint64_t ms = node_now(node) - fetch->begun_ms;
    node->stats.snapshots_installed++;
    node->stats.snapshot_ms += ms;
    log_info("installed a snapshot",
             "from=%016" PRIx64 " index=%" PRIu64 " bytes=%" PRIu64 " ms=%" PRIu64
             " revision=%" PRIu64,
             fetch->from, fetch->info.index, fetch->info.size, ms, statemachine_revision(node->sm));
    node->modes.installing = node->modes.stateless = false;
    fetch->backoff_ms = fetch->next_ms = 0;
    reset(node);
}

void fetch_status(const struct node *node, struct node_status *out)
{
    const struct fetch *fetch = node->fetch;
    out->fetching = fetch->phase != IDLE;
    out->snapshot_too_large = node->modes.snapshot_too_large;
    out->largest_snapshot_bytes = space_last_sample(node)->state.space.snapshot_bytes;
    if (node->modes.snapshot_too_large)
        out->shortage = fetch->shortage;
    if (fetch->phase < READING)
        return;
    out->fetch_bytes = fetch->stored;
    out->fetch_size = fetch->info.size;
}

bool fetch_is_idle(const struct node *node)
{
    return node->fetch->phase == IDLE && !node->fetch->job_in_flight;
}

raft_id fetch_sender(const struct node *node)
{
    return node->fetch->phase != IDLE ? node->fetch->from : 0;
}

void fetch_fini(struct node *node)
{
    /* This is safe even while a SNAPSHOT_WRITE job is pending, because the job has its own
     * reference to its chunk. */
    clear_chunks(node->fetch);
}
