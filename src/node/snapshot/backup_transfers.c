/* backup_transfers.c - sends snapshots to the clients that take a backup.
 *
 * The snapshot must include everything that had been applied when the backup was requested.  A
 * client might not validate the rows that it receives, so this node does that. */
#include <base/err.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/panic.h>
#include <node/apply/apply_log.h>
#include <node/health/serving.h>
#include <node/node.h>
#include <node/op.h>
#include <node/shared/modes.h>
#include <node/shared/node_private.h>
#include <node/snapshot/sender_private.h>
#include <node/snapshot/snapshot_pool.h>
#include <node/snapshot/snapshot_send.h>
#include <node/snapshot/transfer.h>
#include <node/space/snapshot_space.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_checks.h>
#include <statemachine/statemachine_compaction.h>

#include <inttypes.h>

enum {
    /* A backup whose client has read nothing for this long counts as stalled.  A stalled backup is
     * ended if another backup needs its slot, or if writes need its disk space. */
    STALL_MS = 30 * 1000,
    /* A backup whose client has read nothing for this long is ended, even if nothing else needs its
     * resources. */
    ABANDONED_MS = 60 * 60 * 1000,
};

/* Returns the slot of the backup with this number, or NULL.  Pass 0 to find a free slot. */
static struct backup_transfer *find_backup(struct snapshot_sender *s, uint64_t number)
{
    for (int i = 0; i < BACKUPS_MAX; i++)
        if (s->backups[i].transfer.number == number)
            return &s->backups[i];
    return NULL;
}

static void end_backup(struct node *node, struct backup_transfer *backup, enum err err)
{
    struct op *op = backup->op;
    struct snapshot *snapshot = backup->transfer.snapshot;
    transfer_close(&backup->transfer);
    backup->op = NULL;
    node->sender->n_backups--;
    if (snapshot != NULL) {
        /* Drop the snapshot as soon as nothing uses it.  A chunk may still be being read.  For that
         * case, set `used_ms` to 0: the snapshot then looks long idle, and snapshot_pool_drop_idle
         * drops it at the first chance. */
        snapshot->used_ms = 0;
        snapshot_pool_drop_if_unused(node, snapshot);
    }
    if (op != NULL)
        node_complete(node, op, err);
}

static void answer_backup(struct node *node, struct backup_transfer *backup)
{
    struct op *op = backup->op;
    backup->op = NULL;
    node_complete(node, op, OK);
}

static void evict_backup(struct node *node, struct backup_transfer *backup, enum err err,
                         const char *why)
{
    log_warn("ended a backup", "why=\"%s\" bytes=%" PRIu64 " of=%" PRIu64, why,
             backup->transfer.read, backup->transfer.snapshot->info.size);
    end_backup(node, backup, err);
}

static bool is_stalled(const struct node *node, const struct backup_transfer *backup)
{
    return backup->transfer.number != 0 && backup->op == NULL &&
           node_now(node) >= backup->transfer.last_contact_ms + STALL_MS;
}

static void evict_stalled_backup(struct node *node, struct backup_transfer *backup)
{
    evict_backup(node, backup, ERR_OVERLOADED,
                 "its client has stopped reading, and another is waiting");
}

/* Returns a mask that has bit i set if some backup uses the snapshot s->pool.files[i]. */
static unsigned files_of_backups(const struct snapshot_sender *s)
{
    unsigned files = 0;
    for (int i = 0; i < BACKUPS_MAX; i++)
        if (s->backups[i].transfer.snapshot != NULL)
            files |= 1u << (s->backups[i].transfer.snapshot - s->pool.files);
    return files;
}

/* Returns true if the backups hold as many snapshots as they may. */
static bool must_share(const struct snapshot_sender *s)
{
    return __builtin_popcount(files_of_backups(s)) == BACKUP_FILES_MAX;
}

/* Makes space for a new snapshot: finds a snapshot whose backup clients have all stopped reading,
 * and ends their backups. */
static void free_stalled_snapshot(struct node *node)
{
    struct snapshot_sender *s = node->sender;
    unsigned stalled = files_of_backups(s);
    for (int i = 0; i < BACKUPS_MAX; i++)
        if (s->backups[i].transfer.snapshot != NULL && !is_stalled(node, &s->backups[i]))
            stalled &= ~(1u << (s->backups[i].transfer.snapshot - s->pool.files));
    for (int i = 0; i < BACKUPS_MAX && stalled != 0; i++)
        if (s->backups[i].transfer.snapshot == &s->pool.files[__builtin_ctz(stalled)])
            evict_stalled_backup(node, &s->backups[i]);
}

/* Notifies the client that its snapshot is ready to be read. */
static void open_snapshot(struct node *node, struct backup_transfer *backup)
{
    transfer_open(node, &backup->transfer);
    backup->op->backup_open =
        (struct backup_open_op){ backup->transfer.number, backup->transfer.snapshot->info };
    node->stats.backups++;
    answer_backup(node, backup);
}

static bool is_usable(const struct node *node, const struct snapshot *snapshot, const void *arg)
{
    const struct snapshot_sender *s = node->sender;
    const struct backup_transfer *backup = arg;
    bool are_rows_validated = snapshot->job.checks != NULL;
    bool is_recent_enough = snapshot->info.index >= backup->applied;
    bool are_compacted_values_gone = snapshot->compacted_revision >= backup->compacted;
    return are_rows_validated && is_recent_enough && are_compacted_values_gone &&
           (!must_share(s) || (files_of_backups(s) & 1u << (snapshot - s->pool.files)) != 0);
}

/* A snapshot contains only flushed changes.  So everything that this node had applied when the
 * client asked must be flushed.  Key versions that were compacted by then must also be gone from
 * the flushed state, because they may hold a secret that the compaction was meant to erase. */
static bool is_flushed_for(const struct node *node, const struct backup_transfer *backup)
{
    return apply_has_flushed(node, backup->applied, backup->compacted) &&
           (statemachine_durable_index(node->sm) > 0 || !statemachine_has_unflushed(node->sm));
}

/* Finds a snapshot for the backup, or starts a new one.  If neither is possible now, the backup
 * keeps waiting. */
static void choose_snapshot(struct node *node, struct backup_transfer *backup)
{
    struct snapshot_sender *s = node->sender;
    struct snapshot *chosen = snapshot_pool_find(node, &s->pool, is_usable, backup);
    if (chosen == NULL && must_share(s)) {
        if (!backup->wait_logged)
            log_warn("a backup waits, because earlier ones hold all snapshots; end a slow client, "
                     "or back up another node",
                     "snapshots=%d backups=%" PRIu32, BACKUP_FILES_MAX, s->n_backups);
        backup->wait_logged = true;
        free_stalled_snapshot(node);
        return;
    }
    if (chosen == NULL) {
        chosen = snapshot_pool_make_space(node, &s->pool);
        if (chosen == NULL || !modes_can_create_snapshot(node) || !is_flushed_for(node, backup))
            return;
        snapshot_pool_create(node, chosen, &statemachine_checks);
    }
    if (backup->wait_logged)
        log_info("a backup no longer waits", "");
    transfer_attach(&backup->transfer, chosen);
    if (chosen->state == FILE_READY)
        open_snapshot(node, backup);
}

void backup_transfers_on_created(struct node *node, const struct snapshot *snapshot, enum err err)
{
    for (int i = 0; i < BACKUPS_MAX; i++) {
        struct backup_transfer *backup = &node->sender->backups[i];
        if (backup->transfer.snapshot == snapshot && err == OK)
            open_snapshot(node, backup);
        else if (backup->transfer.snapshot == snapshot)
            end_backup(node, backup, err);
    }
}

static void deliver_chunk(struct node *node, const struct chunk *chunk)
{
    struct backup_transfer *backup = (struct backup_transfer *)chunk->transfer;
    size_t size = chunk->job.bytes != NULL ? chunk->job.bytes->size : 0;
    node->stats.backup_bytes += size;
    backup->transfer.read += size;
    backup->transfer.furthest_offset = backup->transfer.read;
    backup->transfer.last_contact_ms = node_now(node);
    backup->op->backup_read.bytes = chunk->job.bytes;
    if (chunk->job.err == OK)
        answer_backup(node, backup);
    else
        end_backup(node, backup, chunk->job.err);
}

/* Returns a free slot for a new backup. If all slots are in use, ends a backup whose client has
 * stopped reading, and returns its slot. Returns NULL if there is no such backup either. */
static struct backup_transfer *take_backup_slot(struct node *node)
{
    struct snapshot_sender *s = node->sender;
    for (int i = 0; i < BACKUPS_MAX && s->n_backups == BACKUPS_MAX; i++)
        if (is_stalled(node, &s->backups[i]))
            evict_stalled_backup(node, &s->backups[i]);
    return find_backup(s, 0);
}

static void begin_backup(struct node *node, struct op *op)
{
    enum err refusal = serving_refusal(node, GATE_DATA);
    if (refusal != OK) {
        node_complete(node, op, refusal);
        return;
    }
    struct backup_transfer *slot = node->snapshots != NULL ? take_backup_slot(node) : NULL;
    if (slot == NULL) {
        node_complete(node, op, ERR_OVERLOADED);
    } else {
        *slot = (struct backup_transfer){ .transfer = { .number = ++node->next_request,
                                                        .on_chunk = deliver_chunk },
                                          .op = op,
                                          .applied = statemachine_readable_index(node->sm),
                                          .compacted = statemachine_compacted(node->sm) };
        node->sender->n_backups++;
        apply_demand_flush(node, slot->applied, slot->compacted);
    }
}

void sender_submit_backup(struct node *node, struct op *op)
{
    if (op->type == OP_BACKUP_OPEN) {
        begin_backup(node, op);
        return;
    }
    uint64_t id = op->type == OP_BACKUP_READ ? op->backup_read.id : op->backup_close.id;
    ASSERT(id != 0);
    struct backup_transfer *backup = find_backup(node->sender, id);
    struct chunk_queue *queue = &node->sender->queue;
    if (op->type == OP_BACKUP_CLOSE) {
        /* If a read of this backup is still pending, it fails with ERR_SHUTTING_DOWN. */
        if (backup != NULL)
            end_backup(node, backup, ERR_SHUTTING_DOWN);
        node_complete(node, op, OK);
    } else if (backup == NULL ||
               !transfer_request_chunk(queue, &backup->transfer, 0, op->backup_read.offset,
                                       op->backup_read.size)) {
        node_complete(node, op, node->modes.stopping ? ERR_SHUTTING_DOWN : ERR_OVERLOADED);
    } else {
        ASSERT(backup->op == NULL);
        backup->op = op;
        transfer_read_chunks(node, queue);
    }
}

static void run_backup(struct node *node, struct backup_transfer *backup)
{
    const struct transfer *transfer = &backup->transfer;
    bool waits = transfer->number != 0 && transfer->snapshot == NULL;
    if (waits && backup->op->cancelled)
        end_backup(node, backup, ERR_OVERLOADED);
    else if (waits)
        choose_snapshot(node, backup);
    if (!transfer_is_open(transfer))
        return;
    if (snapshot_space_must_be_freed(node, &transfer->snapshot->space, is_stalled(node, backup)))
        evict_backup(node, backup, ERR_NO_SPACE,
                     "writes need the space that it holds; free some, or back up another node");
    else if (backup->op == NULL && node_now(node) >= transfer->last_contact_ms + ABANDONED_MS)
        evict_backup(node, backup, ERR_OVERLOADED, "its client has read nothing for an hour");
}

void backup_transfers_run(struct node *node)
{
    for (int i = 0; i < BACKUPS_MAX && node->sender->n_backups > 0; i++)
        run_backup(node, &node->sender->backups[i]);
}

uint32_t backup_transfers_list(const struct node *node, struct node_transfer *out, uint32_t max)
{
    uint32_t n = 0;
    for (int i = 0; i < BACKUPS_MAX && n < max; i++) {
        const struct transfer *transfer = &node->sender->backups[i].transfer;
        if (transfer->number != 0)
            out[n++] =
                (struct node_transfer){ TRANSFER_BACKUP, 0, transfer_progress(node, transfer) };
    }
    return n;
}

void sender_refuse_waiting(struct node *node)
{
    for (int i = 0; i < BACKUPS_MAX; i++)
        if (node->sender->backups[i].op != NULL)
            end_backup(node, &node->sender->backups[i], ERR_SHUTTING_DOWN);
}
