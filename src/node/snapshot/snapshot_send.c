/* snapshot_send.c - makes copies of the state and hands them out part by part.
 *
 * A copy has receivers: followers and backups.  A follower needs a state that the leader's log
 * continues from; a backup needs all that was applied when it was asked for.  One copy can serve
 * several. The snapshot store's thread does the work on files.  Transfers to followers are
 * rate-limited, so that clients hardly notice, and a follower that is silent for too long loses its
 * slot. */
#include "snapshots.h"

#include "../membership/configs.h"
#include "../replication/raft_core.h"
#include "../peers.h"

#include <inttypes.h>
#include <stdlib.h>

enum {
    FOLLOWERS_MAX = SNAPSHOT_FILES_MAX - BACKUPS_MAX, /* at a time; others must retry later */
    RECEIVERS_MAX = FOLLOWERS_MAX + BACKUPS_MAX,      /* followers' slots come first */
    FOLLOWER_PARTS_MAX = 16, /* outstanding per follower; more are ignored and must be retried */
    PARTS_MAX = FOLLOWERS_MAX * FOLLOWER_PARTS_MAX + 2 * BACKUPS_MAX,
    BURST_US = 125 * 1000, /* burst window of the rate limit */
    IDLE_TIMEOUTS = 20,    /* election timeouts without a request: the follower is gone */
    SLOW_BYTES_PER_MS = 1024 * 1024 / 1000, /* a backup that is read at a lower rate, on average, */
    SLOW_AFTER_MS = 10 * 1000,              /* for this long gives way to another */
    COPY_PAUSE = 3, /* pause between copies for followers, as a multiple of the last one's time */
};

struct copy {
    enum { COPY_NONE, COPY_MAKING, COPY_READY, COPY_DROPPING } state;
    bool damaged;             /* a follower found it so, or cannot use it: not offered again */
    uint64_t file, used_ms;
    struct snapshot_info info; /* MAKING: it will hold info.index, or more */
    struct blob *configuration; /* as of info.index; NULL: none is known */
    struct snapshot_job job;  /* COPY or DROP */
};

struct receiver {
    uint64_t number; /* 0: free slot.  Never reused, so late parts cannot reach the next receiver */
    raft_id follower;         /* 0: it is a backup */
    struct op *op;            /* a backup's, until it is completed */
    struct copy *copy; /* NULL: a backup waiting for a flush or a copy slot */
    bool opening;             /* waits for its copy */
    raft_index applied;       /* by the follower; or that must be in the backup */
    uint64_t request, heard_ms, begun_ms;
    bool whole;               /* the last part was sent */
    uint64_t read;            /* by the backup's client, in bytes */
};

/* Of a copy, asked for by a receiver. */
struct part {
    enum { PART_NONE, PART_WAITING, PART_READING } state;
    struct receiver *receiver; /* if it still has... */
    uint64_t number;          /* ...this number */
    uint64_t request;
    struct snapshot_job job;
};

struct server {
    struct copy copies[SNAPSHOT_FILES_MAX];
    struct receiver receivers[RECEIVERS_MAX];
    struct part parts[PARTS_MAX];
    uint32_t turn;            /* the part that is looked at first */
    uint64_t next_us; /* earliest time to read a follower's next part; up to BURST_US in the past */
    uint64_t sweep_ms;
    uint64_t next_copy_ms; /* a follower that rejects every copy must not keep the disk busy */
    uint64_t no_room_ms; /* when the last copy failed for lack of disk space; 0: it did not */
};

void serve_start(struct node *node)
{
    node->server = memory_new(sizeof *node->server);
}

static uint64_t idle_ms(const struct node *node)
{
    return IDLE_TIMEOUTS * (uint64_t)node->config.election_max_ms;
}

/* ---- answers to followers */

static void say_later(struct node *node, raft_id to, uint64_t request, uint32_t wait_ms)
{
    struct frame frame = { .type = FRAME_SNAPSHOT_OPEN_REPLY, .request = request };
    frame.snapshot_open_reply.wait_ms = wait_ms;
    peers_send(node, to, LANE_CONTROL, true, &frame);
}

static void say_opened(struct node *node, const struct receiver *receiver)
{
    const struct copy *copy = receiver->copy;
    struct frame frame = { .type = FRAME_SNAPSHOT_OPEN_REPLY, .request = receiver->request };
    frame.snapshot_open_reply.file = copy->file;
    frame.snapshot_open_reply.info = copy->info;
    if (copy->configuration != NULL)
        frame.snapshot_open_reply.configuration = blob_slice(copy->configuration);
    peers_send(node, receiver->follower, LANE_CONTROL, true, &frame);
    log_info("sending a snapshot", "to=%016" PRIx64 " index=%" PRIu64 " bytes=%" PRIu64,
             receiver->follower, copy->info.index, copy->info.size);
}

static void say_gone(struct node *node, raft_id to, uint64_t request, uint64_t file)
{
    struct frame frame = { .type = FRAME_SNAPSHOT_PART, .request = request };
    frame.snapshot_part.file = file;
    peers_send(node, to, LANE_BULK, false, &frame);
}

/* ---- receivers */

/* follower 0: a free slot. */
static struct receiver *find_follower(struct server *s, raft_id follower)
{
    for (int i = 0; i < FOLLOWERS_MAX; i++)
        if (s->receivers[i].follower == follower)
            return &s->receivers[i];
    return NULL;
}

/* number 0: a free slot. */
static struct receiver *find_backup(struct server *s, uint64_t number)
{
    for (int i = FOLLOWERS_MAX; i < RECEIVERS_MAX; i++)
        if (s->receivers[i].number == number)
            return &s->receivers[i];
    return NULL;
}

/* ---- copies */

static bool is_used(const struct server *s, const struct copy *copy)
{
    for (int i = 0; i < RECEIVERS_MAX; i++)
        if (s->receivers[i].number != 0 && s->receivers[i].copy == copy)
            return true;
    for (int i = 0; i < PARTS_MAX; i++)
        if (s->parts[i].state != PART_NONE && s->parts[i].job.file == copy->file)
            return true;
    return false;
}

static void drop_if_unused(struct node *node, struct copy *copy)
{
    if (copy->state != COPY_READY || is_used(node->server, copy))
        return;
    copy->state = COPY_DROPPING;
    copy->job = (struct snapshot_job){ .type = SNAPSHOT_DROP, .file = copy->file, .user = copy };
    node->snapshots->ops->submit(node->snapshots, &copy->job);
}

static void drop_backup(struct node *node, struct receiver *receiver)
{
    struct copy *copy = receiver->copy;
    *receiver = (struct receiver){ 0 };
    if (copy == NULL)
        return;
    copy->used_ms = 0; /* if a part is still being read, the next sweep drops the copy */
    drop_if_unused(node, copy);
}

static void complete(struct node *node, struct op *op, enum err err)
{
    op->err = err;
    node->complete(node, op);
}

/* Completes the backup's op.  An error also ends the backup. */
static void end_backup(struct node *node, struct receiver *receiver, enum err err)
{
    struct op *op = receiver->op;
    receiver->op = NULL;
    if (err != OK)
        drop_backup(node, receiver);
    if (op != NULL)
        complete(node, op, err);
}

/* Its copy is ready. */
static void open_copy(struct node *node, struct receiver *receiver)
{
    receiver->opening = false;
    receiver->copy->used_ms = receiver->heard_ms = receiver->begun_ms = node_now(node);
    if (receiver->follower != 0) {
        say_opened(node, receiver);
        return;
    }
    receiver->op->backup_open = (struct backup_open_op) { receiver->number, receiver->copy->info };
    node->stats.backups++;
    end_backup(node, receiver, OK);
}

static void make(struct node *node, struct copy *copy)
{
    *copy = (struct copy){ .state = COPY_MAKING, .info.index = statemachine_durable(node->sm),
                           .used_ms = node_now(node) };
    copy->job = (struct snapshot_job){ .type = SNAPSHOT_COPY, .user = copy };
    node->snapshots->ops->submit(node->snapshots, &copy->job);
}

/* A follower can use a copy as long as the log continues from its index. */
static bool suits(const struct node *node, const struct copy *copy, const struct receiver *receiver)
{
    bool ready = copy->state == COPY_READY;
    if (copy->damaged || (!ready && copy->state != COPY_MAKING))
        return false;
    if (receiver->follower == 0)
        return copy->info.index >= receiver->applied;
    return !ready || (copy->info.index + 1 >= raft_first_index(node->raft) &&
                      copy->info.index > receiver->applied);
}

/* The state store holds what the receiver needs. */
static bool is_written(const struct node *node, const struct receiver *receiver)
{
    raft_index durable = statemachine_durable(node->sm);
    if (receiver->follower != 0)
        return durable > 0; /* else it holds the first configuration alone */
    return durable >= receiver->applied && (durable > 0 || !statemachine_unsaved(node->sm));
}

/* Picks a ready copy or one in progress, or starts a new one.  False: not possible now. */
static bool choose_copy(struct node *node, struct receiver *receiver)
{
    struct copy *copies = node->server->copies, *chosen = NULL, *place = NULL;
    for (int i = 0; i < SNAPSHOT_FILES_MAX; i++) {
        if (suits(node, &copies[i], receiver) && (chosen == NULL || copies[i].state == COPY_READY))
            chosen = &copies[i];
        if (copies[i].state == COPY_NONE)
            place = &copies[i];
    }
    if (chosen == NULL) {
        for (int i = 0; i < SNAPSHOT_FILES_MAX; i++)
            drop_if_unused(node, &copies[i]); /* frees a slot for the next request */
        bool paused = receiver->follower != 0 && node_now(node) < node->server->next_copy_ms;
        if (place == NULL || paused || !is_written(node, receiver) || node->installing)
            return false;
        make(node, place);
        chosen = place;
    }
    receiver->copy = chosen;
    if (chosen->state == COPY_READY)
        open_copy(node, receiver);
    return true;
}

/* ---- requests */

void serve_on_open(struct node *node, raft_id from, const struct frame *frame)
{
    struct server *s = node->server;
    if (node->snapshots == NULL || node->stopping || node_is_doubted(node))
        return;
    struct receiver *receiver = find_follower(s, from);
    if (receiver != NULL && receiver->opening) { /* asks again while its copy is being made */
        receiver->request = frame->request;
        return;
    }
    for (int i = 0; i < SNAPSHOT_FILES_MAX; i++)
        if (s->copies[i].state == COPY_READY && frame->snapshot_open.damaged != 0 &&
            s->copies[i].info.checksum == frame->snapshot_open.damaged)
            s->copies[i].damaged = true;
    if (receiver == NULL)
        receiver = find_follower(s, 0);
    if (receiver != NULL) {
        *receiver = (struct receiver){ .number = ++node->next_request,
                                       .follower = from,
                                       .opening = true,
                                       .request = frame->request,
                                       .applied = frame->snapshot_open.applied };
        if (choose_copy(node, receiver))
            return;
        *receiver = (struct receiver){ 0 };
    }
    say_later(node, from, frame->request, SNAPSHOT_RETRY_MS);
}

static struct part *free_part(struct server *s)
{
    for (int i = 0; i < PARTS_MAX; i++)
        if (s->parts[i].state == PART_NONE)
            return &s->parts[i];
    return NULL;
}

static void ask(struct part *part, struct receiver *receiver, uint64_t request, uint64_t offset,
                size_t size)
{
    uint64_t left = receiver->copy->info.size - offset;
    *part = (struct part){
        .state = PART_WAITING, .receiver = receiver, .number = receiver->number, .request = request
    };
    part->job = (struct snapshot_job){ .type = SNAPSHOT_READ,
                                       .file = receiver->copy->file,
                                       .offset = offset,
                                       .size = least(size, left),
                                       .user = part };
}

void serve_on_read(struct node *node, raft_id from, const struct frame *frame)
{
    struct server *s = node->server;
    struct receiver *receiver = find_follower(s, from);
    uint64_t file = frame->snapshot_read.file, offset = frame->snapshot_read.offset;
    if (receiver == NULL || receiver->number == 0 || receiver->opening ||
        receiver->copy->file != file || offset >= receiver->copy->info.size) {
        if (node->snapshots != NULL)
            say_gone(node, from, frame->request, file);
        return;
    }
    receiver->heard_ms = receiver->copy->used_ms = node_now(node);
    uint32_t n = 0;
    for (int i = 0; i < PARTS_MAX; i++) {
        const struct part *part = &s->parts[i];
        if (part->state == PART_NONE || part->number != receiver->number)
            continue;
        if (part->state == PART_WAITING && part->job.offset == offset)
            return;
        n++;
    }
    struct part *part = free_part(s);
    if (n == FOLLOWER_PARTS_MAX || part == NULL)
        return;
    ask(part, receiver, frame->request, offset, frame->snapshot_read.size);
    node_wake(node);
}

/* Evicts a slow backup, because another client needs its slot. */
static void end_slow_backup(struct node *node)
{
    for (int i = FOLLOWERS_MAX; i < RECEIVERS_MAX; i++) {
        struct receiver *receiver = &node->server->receivers[i];
        uint64_t ms = node_now(node) - receiver->begun_ms;
        if (receiver->number == 0 || receiver->opening || ms < SLOW_AFTER_MS ||
            receiver->read / ms >= SLOW_BYTES_PER_MS)
            continue;
        log_warn("dropped a slow backup client to make room for another",
                 "bytes=%" PRIu64 " of=%" PRIu64 " ms=%" PRIu64, receiver->read,
                 receiver->copy->info.size, ms);
        end_backup(node, receiver, ERR_OVERLOADED);
        return;
    }
}

static void begin_backup(struct node *node, struct op *op)
{
    struct receiver *place = find_backup(node->server, 0);
    if (node->stopping) {
        complete(node, op, ERR_SHUTTING_DOWN);
    } else if (node_is_doubted(node)) {
        complete(node, op, ERR_STATE_DIFFERS);
    } else if (place == NULL || node->snapshots == NULL) {
        end_slow_backup(node);
        complete(node, op, ERR_OVERLOADED);
    } else {
        *place = (struct receiver){ .number = ++node->next_request,
                                    .op = op,
                                    .opening = true,
                                    .applied = statemachine_applied(node->sm) };
        node_wake(node);
    }
}

/* ---- parts */

/* Round-robin; a backup does not count against the rate. */
static void read_parts(struct node *node)
{
    struct server *s = node->server;
    uint64_t rate = node->config.snapshot_rate, now_us = 1000 * node_now(node);
    for (uint32_t i = 0, first = s->turn; i < PARTS_MAX; i++) {
        struct part *part = &s->parts[(first + i) % PARTS_MAX];
        bool limited = rate > 0 && part->state == PART_WAITING && part->receiver->follower != 0;
        if (part->state != PART_WAITING || (limited && s->next_us > now_us))
            continue;
        if (part->receiver->number != part->number) { /* it is gone */
            part->state = PART_NONE;
            continue;
        }
        if (limited) {
            uint64_t burst = now_us > BURST_US ? now_us - BURST_US : 0;
            s->next_us =
                (s->next_us > burst ? s->next_us : burst) + part->job.size * 1000000 / rate;
            s->turn = (first + i + 1) % PARTS_MAX;
        }
        part->state = PART_READING;
        node->snapshots->ops->submit(node->snapshots, &part->job);
    }
}

void serve_backup(struct node *node, struct op *op)
{
    if (op->type == OP_BACKUP_OPEN) {
        begin_backup(node, op);
        return;
    }
    uint64_t id = op->type == OP_BACKUP_READ ? op->backup_read.id : op->backup_close.id;
    ASSERT(id != 0);
    struct receiver *receiver = find_backup(node->server, id);
    struct part *part = free_part(node->server);
    if (op->type == OP_BACKUP_CLOSE) {
        if (receiver != NULL) /* a read in flight ends with this error */
            end_backup(node, receiver, ERR_SHUTTING_DOWN);
        complete(node, op, OK);
    } else if (receiver == NULL || part == NULL) {
        complete(node, op, node->stopping ? ERR_SHUTTING_DOWN : ERR_OVERLOADED);
    } else {
        ASSERT(receiver->op == NULL);
        receiver->op = op;
        ask(part, receiver, 0, op->backup_read.offset, op->backup_read.size);
        read_parts(node);
    }
}

static void send_part(struct node *node, struct receiver *receiver, uint64_t request,
                      const struct snapshot_job *job)
{
    const struct snapshot_info *info = &receiver->copy->info;
    if (job->err != OK) {
        log_warn("a snapshot cannot be read", "err=%s", err_name(job->err));
        receiver->copy->damaged = true;
        say_gone(node, receiver->follower, request, job->file);
        return;
    }
    struct frame frame = { .type = FRAME_SNAPSHOT_PART, .request = request };
    frame.snapshot_part.file = job->file;
    frame.snapshot_part.offset = job->offset;
    frame.snapshot_part.total = info->size;
    frame.snapshot_part.bytes = blob_slice(job->bytes);
    peers_send(node, receiver->follower, LANE_BULK, false, &frame);
    node->stats.snapshot_parts_out++;
    node->stats.snapshot_bytes_out += job->size;
    if (job->offset + job->size < info->size || receiver->whole)
        return;
    receiver->whole = true;
    node->stats.snapshots_sent++;
    log_info("sent a snapshot", "to=%016" PRIx64 " index=%" PRIu64 " bytes=%" PRIu64 " ms=%" PRIu64,
             receiver->follower, info->index, info->size, node_now(node) - receiver->begun_ms);
}

static void on_read(struct node *node, struct part *part)
{
    struct receiver *receiver = part->receiver;
    struct blob *bytes = part->job.bytes;
    part->state = PART_NONE;
    if (receiver->number != part->number) { /* it is gone */
        blob_unref(bytes);
    } else if (receiver->follower == 0) {
        node->stats.backup_bytes += bytes != NULL ? bytes->size : 0;
        receiver->read += bytes != NULL ? bytes->size : 0;
        receiver->op->backup_read.bytes = bytes;
        end_backup(node, receiver, part->job.err);
    } else {
        send_part(node, receiver, part->request, &part->job);
        blob_unref(bytes);
    }
}

/* ---- completions */

/* The configuration as of the copy's index.  False: it has changed since. */
static bool take_configuration(struct node *node, struct copy *copy)
{
    struct configuration configuration;
    raft_index index;
    if (!statemachine_configuration(node->sm, &configuration, &index) || index == 0)
        return true;
    if (index > copy->info.index)
        return false;
    copy->configuration = configuration_encode(&configuration);
    return true;
}

bool serve_lacks_room(const struct node *node)
{
    uint64_t since_ms = node->server->no_room_ms;
    return since_ms != 0 && node_now(node) < since_ms + idle_ms(node);
}

static void note_for_follower(struct node *node, enum err err)
{
    if (err == ERR_NO_SPACE && !serve_lacks_room(node))
        log_error("not enough disk space for a snapshot that a follower needs; free at least the "
                  "size of the data",
                  "see=\"holdfast doctor\"");
    node->server->no_room_ms = err == ERR_NO_SPACE ? node_now(node) : 0;
}

static void on_copied(struct node *node, struct copy *copy)
{
    enum err err = copy->job.err;
    node->server->next_copy_ms = node_now(node) + COPY_PAUSE * (node_now(node) - copy->used_ms);
    copy->state = err == OK ? COPY_READY : COPY_NONE;
    copy->file = copy->job.file;
    copy->info = copy->job.info;
    copy->used_ms = node_now(node);
    copy->damaged = err == OK && !take_configuration(node, copy);
    node->stats.snapshot_copies += err == OK;
    if (err != OK && err != ERR_NO_SPACE)
        log_warn("the state could not be copied", "err=%s", err_name(err));
    for (int i = 0; i < RECEIVERS_MAX; i++) {
        struct receiver *receiver = &node->server->receivers[i];
        if (receiver->number == 0 || receiver->copy != copy)
            continue;
        if (receiver->follower != 0)
            note_for_follower(node, err);
        if (err == OK && (receiver->follower == 0 || !copy->damaged)) {
            open_copy(node, receiver);
        } else if (receiver->follower == 0) {
            end_backup(node, receiver, err);
        } else {
            say_later(node, receiver->follower, receiver->request,
                      err == ERR_NO_SPACE ? SNAPSHOT_NO_SPACE_MS : SNAPSHOT_RETRY_MS);
            *receiver = (struct receiver){ 0 };
        }
    }
}

void serve_done(struct node *node, struct snapshot_job *job)
{
    struct copy *copy = job->user;
    if (job->type == SNAPSHOT_READ) {
        on_read(node, job->user);
    } else if (job->type == SNAPSHOT_COPY) {
        on_copied(node, copy);
    } else {
        blob_unref(copy->configuration);
        *copy = (struct copy){ 0 };
    }
    node_wake(node);
}

/* ---- turns */

/* It has caught up, was removed (then it must not keep a slot for the whole timeout), or is
 * silent. */
static bool is_gone(const struct node *node, const struct receiver *receiver, uint64_t now)
{
    struct raft_progress progress;
    return now >= receiver->heard_ms + idle_ms(node) ||
           (core_progress(node, receiver->follower, &progress) &&
            progress.match >= receiver->copy->info.index) ||
           configuration_slot(configs_current(node), receiver->follower) < 0;
}

static void sweep(struct node *node, uint64_t now)
{
    struct server *s = node->server;
    for (int i = 0; i < FOLLOWERS_MAX; i++)
        if (s->receivers[i].number != 0 && !s->receivers[i].opening &&
            is_gone(node, &s->receivers[i], now))
            s->receivers[i] = (struct receiver){ 0 };
    for (int i = 0; i < SNAPSHOT_FILES_MAX; i++)
        if (s->copies[i].damaged || now >= s->copies[i].used_ms + idle_ms(node))
            drop_if_unused(node, &s->copies[i]);
}

static bool has_copies(const struct server *s)
{
    for (int i = 0; i < SNAPSHOT_FILES_MAX; i++)
        if (s->copies[i].state != COPY_NONE)
            return true;
    return false;
}

void serve_run(struct node *node)
{
    struct server *s = node->server;
    uint64_t now = node_now(node);
    for (int i = FOLLOWERS_MAX; i < RECEIVERS_MAX; i++)
        if (s->receivers[i].opening && s->receivers[i].copy == NULL)
            choose_copy(node, &s->receivers[i]);
    if (!has_copies(s))
        return;
    if (now >= s->sweep_ms) {
        s->sweep_ms = now + idle_ms(node) / 8;
        sweep(node, now);
    }
    read_parts(node);
}

uint64_t serve_deadline(const struct node *node)
{
    struct server *s = node->server;
    if (!has_copies(s))
        return UINT64_MAX;
    for (int i = 0; i < PARTS_MAX; i++)
        if (s->parts[i].state == PART_WAITING)
            return least(s->sweep_ms, s->next_us / 1000 + 1);
    return s->sweep_ms;
}

bool serve_waits_for_flush(const struct node *node)
{
    for (int i = FOLLOWERS_MAX; i < RECEIVERS_MAX; i++) {
        const struct receiver *receiver = &node->server->receivers[i];
        if (receiver->opening && receiver->copy == NULL && !is_written(node, receiver))
            return true;
    }
    return false;
}

raft_index serve_oldest(const struct node *node, uint64_t *size)
{
    raft_index oldest = UINT64_MAX;
    *size = 0;
    for (int i = 0; i < FOLLOWERS_MAX; i++) {
        const struct receiver *receiver = &node->server->receivers[i];
        if (receiver->number == 0 || receiver->copy->info.index >= oldest)
            continue;
        oldest = receiver->copy->info.index;
        *size = receiver->copy->info.size;
    }
    return oldest;
}

/* ---- shutdown */

void serve_refuse_waiting(struct node *node)
{
    for (int i = FOLLOWERS_MAX; i < RECEIVERS_MAX; i++)
        if (node->server->receivers[i].op != NULL)
            end_backup(node, &node->server->receivers[i], ERR_SHUTTING_DOWN);
}

void serve_end(struct node *node)
{
    for (int i = 0; i < SNAPSHOT_FILES_MAX; i++) {
        blob_unref(node->server->copies[i].configuration);
        node->server->copies[i] =
            (struct copy){ 0 }; /* the store is already closed */
    }
    serve_refuse_waiting(node);
    free(node->server);
}
