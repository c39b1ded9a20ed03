/* raft_core.c - passes events to the Raft core, and carries out the update that the core returns.
 *
 * This file builds the log write and sends the messages that the update asks for.  All other
 * effects, such as a new leader or a confirmed read, go to events.c through node->on_update. */

#include <node/replication/raft_core.h>

#include <base/err.h>
#include <base/log.h>
#include <base/panic.h>
#include <node/log/log_writer.h>
#include <node/op.h>
#include <node/replication/cluster_clock.h>
#include <node/replication/lease_clock.h>
#include <node/replication/outbox.h>
#include <node/shared/configs.h>
#include <node/shared/modes.h>
#include <node/shared/peers.h>
#include <statemachine/statemachine_leases.h>
#include <storage/log_store.h>
#include <storage/mark_row.h>
#include <storage/meta_table.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct core {
    /* This node's vote for itself, if it became durable while the node must not vote.  The core
     * waits for that vote without a timeout, so it gets it once the node may vote again. */
    struct raft_msg own_vote;
    bool withholds_own_vote;
    struct raft_update update; /* The update for the last event. */
    bool is_handling;
    /* The last term in which this node, as the new leader, reported to the Raft core which peers
     * are unreachable (report_silent_peers).  That is done once per term. */
    raft_term silent_reported_term;
    raft_term appended_term; /* The last term in which this node has added entries to its log. */
};

static struct raft_position load_mark(const struct node *node)
{
    struct raft_position mark = { 0 };
    char text[META_TEXT_MAX];
    if (node->log->ops->meta_get(node->log, META_MARK, text) != OK || !meta_parse_mark(text, &mark))
        panic(EXIT_STATUS_CORRUPT, "the witness's mark is damaged; " DAMAGE_ADVICE);
    return mark;
}

void core_start(struct node *node, const struct raft_config *config, struct raft_boot *boot)
{
    if (config->witness)
        boot->mark = load_mark(node);
    node->core = node_alloc(node, sizeof *node->core);
    lease_clock_start(node);
    node->raft = node_alloc(node, raft_size());
    raft_init(node->raft, config, boot, node_now(node));
    node->term = boot->term;
    node->boot_term = boot->term;
    node->commit = boot->commit;
}

/* ---- building the log write that an update asks for */

/* Encodes one log entry for each client write in `ops`. All entries point into one shared buffer,
 * so a batch needs a single allocation. */
static void encode_proposal(const struct node *node, struct log_job *job, const struct op_list *ops,
                            struct record record)
{
    size_t size = record_header_size(&record) - RECORD_HEADER_SIZE;
    const struct op *op;
    TAILQ_FOREACH (op, ops, link)
        size += RECORD_HEADER_SIZE + origin_size(op->write.origin) + op->write.command->size;
    struct blob *blob = blob_new(size);

    unsigned char *at = blob->data;
    struct log_entry *entry = job->entries;
    TAILQ_FOREACH (op, ops, link) {
        record.payload = blob_slice(op->write.command);
        record.cost = op->write.cost;
        record.has_awaited_expiry =
            op->write.met_overdue_ms != 0 &&
            op->write.met_overdue_ms < statemachine_next_key_expiry(node->sm);
        record.origin = op->write.origin;
        record_encode_header(&record, at);
        memcpy(at + record_header_size(&record), op->write.command->data, op->write.command->size);
        entry->record = slice_of(at, record_header_size(&record) + op->write.command->size);
        entry->owner = blob_ref(blob);
        at += entry->record.size;
        record.index++;
        record.elapsed_ms = 0;
        record.stepped_from_ms = 0;
        entry++;
    }
    ASSERT(entry == job->entries + job->n);
    blob_unref(blob);
}

/* Encodes the configuration entry that the Raft core has just created.  The core knows only the
 * members' ids, so this function adds their addresses.  `wanted` is the configuration that this
 * node is proposing, or NULL.  A member's address comes from `wanted` if the member is listed
 * there, and otherwise from the current configuration. */
static void encode_members(struct node *node, struct log_job *job,
                           const struct configuration *wanted, struct record record)
{
    static struct configuration configuration;
    configs_build(node, raft_members(node->raft, NULL, NULL), wanted, &configuration);
    configs_push(node, record.index, &configuration);
    struct blob *payload = configuration_encode(&configuration);
    record.payload = blob_slice(payload);
    ASSERT(record_unknown_part(&record) == NULL);
    job->entries[0].owner = record_encode(&record);
    job->entries[0].record = blob_slice(job->entries[0].owner);
    blob_unref(payload);
}

static void take_received(struct node *node, struct log_job *job, const struct source *source)
{
    static struct configuration configuration;
    uint32_t skip = node->core->update.save.skip;
    for (uint32_t i = 0; i < job->n; i++) {
        job->entries[i].record = source->bytes[skip + i];
        job->entries[i].owner = blob_ref(source->owner);
        cluster_clock_on_received(node, &source->records[skip + i]);
        if (source->records[skip + i].kind != RAFT_MEMBERS)
            continue;
        enum err err = configuration_decode(source->records[skip + i].payload, &configuration);
        ASSERT(err == OK); /* inbox.c has already decoded this payload successfully. */
        configs_push(node, job->first + i, &configuration);
    }
}

static void add_entries(struct node *node, struct log_job *job, const struct source *source)
{
    const struct raft_update *u = &node->core->update;
    struct record record = { .index = u->save.first, .term = u->term, .kind = RAFT_NOOP };
    job->first = u->save.first;
    configs_truncate(node, job->first);
    if (u->role == RAFT_LEADER) {
        uint64_t gap_ms = cluster_clock_stamp(node, &record);
        record.elapsed_ms =
            lease_clock_take_elapsed(node, u->term != node->core->appended_term, gap_ms);
    } else {
        lease_clock_on_received(node);
    }
    node->core->appended_term = u->term;
    if (u->what & RAFT_SAVE_NOOP) {
        job->entries[0].owner = record_encode(&record);
        job->entries[0].record = blob_slice(job->entries[0].owner);
    } else if (u->what & RAFT_SAVE_MEMBERS) {
        record.kind = RAFT_MEMBERS;
        encode_members(node, job, source->configuration, record);
    } else if (source->ops != NULL) {
        record.kind = RAFT_DATA;
        encode_proposal(node, job, source->ops, record);
    } else {
        take_received(node, job, source);
    }
}

/* Makes `job` erase the log entries that a snapshot covers.  The job also writes the `meta` row
 * "install", so that the node finishes installing the snapshot if it restarts after a crash. */
static void add_base(struct node *node, struct log_job *job, const struct source *source)
{
    const struct raft_update *u = &node->core->update;
    job->base = u->save.base;
    job->base_term = u->save.base_term;
    lease_clock_on_new_state(node);
    cluster_clock_on_base(node);
    snprintf(job->meta[0].key, META_KEY_MAX, "install");
    snprintf(job->meta[0].text, META_TEXT_MAX, "%" PRIu64 " %" PRIu64, job->base, job->base_term);
    if (!u->save.keep)
        job->first = u->save.base + 1;
    if (source->configuration != NULL)
        configs_install(node, u->save.base, source->configuration, u->save.keep);
}

/* Builds the log write that the last update of the Raft core has asked for.  Returns NULL if no
 * write is needed. */
static struct log_job *prepare_write(struct node *node, const struct source *source)
{
    const struct raft_update *u = &node->core->update;
    bool entries = u->what & RAFT_SAVE_ENTRIES;
    bool base = u->what & RAFT_SAVE_BASE;
    ASSERT(!entries || !base);
    if (u->ticket == 0)
        return NULL;
    uint32_t n_meta = base || (u->what & RAFT_SAVE_MARK) ? 1 : 0;
    struct log_job *job = log_job_new(entries ? u->save.n : 0, n_meta);
    job->ticket = u->ticket;
    job->save_vote = u->what & RAFT_SAVE_VOTE;
    job->term = u->term;
    job->vote = u->vote;
    if (entries)
        add_entries(node, job, source);
    if (base)
        add_base(node, job, source);
    if (u->what & RAFT_SAVE_MARK)
        meta_of_mark(raft_last_position(node->raft), &job->meta[0]);
    if (entries || base)
        cluster_clock_save(node, job);
    log_writer_accept(node, job);
    return job;
}

/* ---- passing one event to the Raft core */

/* Queues the messages of the Raft core's last update, which leave at the end of the event loop's
 * iteration.  If there are entries among them, all leave at once, so that the followers' flushes
 * overlap with the rest of this iteration. */
static void send_messages(struct node *node)
{
    const struct raft_update *u = &node->core->update;
    bool has_entries = false;
    for (uint32_t i = 0; i < u->n_msgs; i++) {
        const struct raft_msg *msg = &u->msgs[i];
        has_entries = has_entries || (msg->type == RAFT_APPEND && msg->append.n > 0);
        outbox_send(node, msg);
    }
    if (has_entries)
        node->network->ops->flush(node->network);
}

static void log_role(struct node *node, enum raft_role role_before, raft_id leader_before)
{
    if (node->role == RAFT_LEADER && role_before != RAFT_LEADER) {
        node->stats.terms_led++;
        log_info("became leader", "term=%" PRIu64 " index=%" PRIu64, node->term,
                 raft_last_index(node->raft));
    } else if (node->role != RAFT_LEADER && role_before == RAFT_LEADER) {
        node->stats.step_downs++;
        log_info("stepped down", "term=%" PRIu64, node->term);
    }
    if (node->role == RAFT_CANDIDATE && role_before != RAFT_CANDIDATE) {
        node->stats.elections_started++;
        log_info("starting an election", "term=%" PRIu64, node->term);
    }
    if (node->leader == leader_before)
        return;
    node->stats.leader_changes++;
    if (node->leader != 0)
        node->stats.leaders_seen++;
    else
        log_info("lost the leader", "term=%" PRIu64, node->term);
}

static void update_redundancy_status(struct node *node, const struct raft_update *u)
{
    node->modes.bypassed = u->bypassed;
    if (u->fewer_copies == (node->fewer_copies_since_ms != 0))
        return;
    node->fewer_copies_since_ms = u->fewer_copies ? node_now(node) : 0;
    if (u->fewer_copies)
        log_warn("a node is missing: new writes need the witness, and have fewer copies",
                 "see=\"holdfast doctor\"");
    else
        log_info("writes have all their copies again", "");
}

/* Called when this node has lost its leader.  If the old leader's heartbeats have stopped, marks
 * that peer as presumed down (`silent`).  A leader that hangs or loses power does not close its
 * connections, so the missing heartbeats are the only sign. */
static void note_lost_leader(struct node *node, uint64_t now_ms)
{
    struct peer *leader = peers_find(node, node->leader);
    node->leader_lost_ms = now_ms;
    if (leader != NULL && now_ms > leader->last_contact_ms + node->config.heartbeat_ms)
        leader->silent = true;
}

static bool is_part_of_election(const struct raft_event *event)
{
    return event->type == RAFT_RECV &&
           (event->recv.msg->type == RAFT_VOTE || event->recv.msg->type == RAFT_VOTE_REPLY ||
            event->recv.msg->type == RAFT_TIMEOUT_NOW);
}

enum raft_status core_handle(struct node *node, struct raft_event *event,
                             const struct source *source)
{
    static const struct source nothing;
    struct core *core = node->core;
    const struct raft_update *u = &core->update;
    enum raft_role role = node->role;
    raft_id leader = node->leader;
    raft_term term = node->term;
    ASSERT(!core->is_handling);
    /* A node that must not vote must not be elected either.  So drop the votes that it receives, as
     * well as the requests for its vote.  That includes its own vote, which the outbox loops back
     * to it as a message. */
    if (!modes_can_vote(node) && is_part_of_election(event))
        return RAFT_INVALID;
    core->is_handling = true;
    event->now = node_now(node);
    event->first_version = configs_first_version(node);
    enum raft_status status = raft_handle(node->raft, event, &core->update);
    if (status != RAFT_OK) {
        core->is_handling = false;
        return status;
    }
    node->term = u->term;
    if (node->leader != 0 && u->leader == 0)
        note_lost_leader(node, event->now);
    node->leader = u->leader;
    node->role = u->role;
    node->commit = u->commit;
    update_redundancy_status(node, u);

    struct log_job *job = prepare_write(node, source != NULL ? source : &nothing);
    /* "The leader can write to its disk in parallel with replicating to the followers" (Raft
     * thesis, 10.2.1).  The followers take longer than the leader, because they need a network trip
     * as well as a disk write.  So first send the new entries, and then start the local write. */
    send_messages(node);
    if (job != NULL)
        log_writer_submit(node, job);
    log_role(node, role, leader);
    if (u->what & RAFT_NEW_MEMBERS)
        configs_log(node);
    node->on_update(node, u, u->leader != leader || u->term != term);
    if (u->what & (RAFT_COMMITTED | RAFT_NEW_ROLE))
        node_wake(node);
    core->is_handling = false;
    return status;
}

bool core_is_handling(const struct node *node)
{
    return node->core->is_handling;
}

raft_ticket core_last_ticket(const struct node *node)
{
    return node->core->update.ticket;
}

bool core_progress(const struct node *node, raft_id id, struct raft_progress *out)
{
    struct raft_progress all[RAFT_MEMBERS_MAX];
    uint32_t n = raft_progress(node->raft, all);
    for (uint32_t i = 0; i < n; i++) {
        if (all[i].id == id) {
            *out = all[i];
            return true;
        }
    }
    return false;
}

/* ---- work per loop iteration */

uint64_t core_deadline(const struct node *node)
{
    return node->modes.listening ? UINT64_MAX : node->core->update.deadline;
}

static void handle(struct node *node, struct raft_event event)
{
    enum raft_status status = core_handle(node, &event, NULL);
    ASSERT(status != RAFT_INVALID || event.type == RAFT_RECV);
}

/* Call when this node has become the leader.  Reports to the Raft core which peers are presumed
 * down.  If the cluster has a witness, the core can then commit with the witness's help at once,
 * instead of waiting for those peers to time out. */
static void report_silent_peers(struct node *node)
{
    node->core->silent_reported_term = node->term;
    for (uint32_t i = 0; i < node->n_peers; i++) {
        struct raft_event event = { .type = RAFT_UNREACHABLE };
        event.unreachable.peer = node->peers[i].id;
        if (node->peers[i].silent)
            handle(node, event);
    }
}

void core_run(struct node *node)
{
    struct raft_msg loopback;
    if (node_now(node) >= core_deadline(node))
        handle(node, (struct raft_event){ .type = RAFT_TICK });
    struct core *core = node->core;
    if (core->withholds_own_vote && modes_can_vote(node)) {
        core->withholds_own_vote = false;
        handle(node, (struct raft_event){ .type = RAFT_RECV, .recv.msg = &core->own_vote });
    }
    while (outbox_take_loopback(node, &loopback)) {
        if (loopback.type == RAFT_VOTE_REPLY && !modes_can_vote(node)) {
            core->own_vote = loopback;
            core->withholds_own_vote = true;
        }
        handle(node, (struct raft_event){ .type = RAFT_RECV, .recv.msg = &loopback });
    }
    if (node->role == RAFT_LEADER && node->core->silent_reported_term != node->term)
        report_silent_peers(node);
    for (uint32_t i = 0; i < node->n_peers; i++) {
        struct peer *peer = &node->peers[i];
        raft_index last = peer->resend_after;
        peer->resend_after = 0;
        if (last != 0)
            handle(node, (struct raft_event){ .type = RAFT_SENT, .sent = { peer->id, last } });
    }
}
