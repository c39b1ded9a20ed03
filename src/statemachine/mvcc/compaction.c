/* compaction.c - the compaction revision, and the sweep that deletes what it has made unreadable.
 *
 * A sweep to revision C reads the changes up to C.  Each of them has replaced the key's previous
 * change, which therefore goes; so does a tombstone itself.  All changes *of* C stay, because a
 * watch may start there.  That is why the next sweep begins with C again.
 *
 * Previous changes lie all over the table, so they are queued and deleted in the order of their
 * positions: then a page is rewritten once, not by every flush.  That order also deletes a change
 * only after the one that it links to.  So after a crash a sweep simply starts over. */
#include "mvcc.h"
#include "rows.h"
#include "tables.h"
#include "write_buffer.h"

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/kv.h>
#include <holdfast/panic.h>
#include <holdfast/state_store.h>
#include <holdfast/statemachine.h>
#include <holdfast/storage.h>

#include <stdlib.h>

enum {
    WORK_SWEEP = WORK_ROW_MIN,    /* to queue one change, or to delete one */
    SWEEP_QUEUE_MAX = 256 * 1024, /* 4 MiB; beyond that, the oldest are deleted early */
};

/* ---- the queue: a binary min-heap.  Unlike sorting, it spreads the work evenly over the sweep. */

static bool is_older(const struct obsolete_change *a, const struct obsolete_change *b)
{
    return a->revision != b->revision ? a->revision < b->revision : a->sub < b->sub;
}

static void sweep_queue_push(struct sweep_queue *queue, struct obsolete_change change)
{
    if (queue->n == queue->capacity) {
        queue->capacity = queue->capacity > 0 ? 2 * queue->capacity : 256;
        queue->heap = memory_grow(queue->heap, queue->capacity, sizeof *queue->heap);
    }
    size_t at = queue->n++;
    for (; at > 0 && is_older(&change, &queue->heap[(at - 1) / 2]); at = (at - 1) / 2)
        queue->heap[at] = queue->heap[(at - 1) / 2];
    queue->heap[at] = change;
}

static struct obsolete_change sweep_queue_pop(struct sweep_queue *queue)
{
    ASSERT(queue->n > 0);
    struct obsolete_change *heap = queue->heap, oldest = heap[0], last = heap[--queue->n];
    size_t at = 0;
    for (size_t child = 1; child < queue->n; at = child, child = 2 * at + 1) {
        child += child + 1 < queue->n && is_older(&heap[child + 1], &heap[child]);
        if (!is_older(&heap[child], &last))
            break;
        heap[at] = heap[child];
    }
    heap[at] = last;
    return oldest;
}

static void sweep_queue_clear(struct sweep_queue *queue)
{
    free(queue->heap);
    *queue = (struct sweep_queue){ 0 };
}

/* ---- compacting */

/* The first change between two positions, in this direction.  ERR_NOT_FOUND. */
static enum err read_first(struct mvcc *mvcc, struct kv_position from, struct kv_position to,
                           bool backward, struct change_row *out)
{
    unsigned char lower[POSITION_SIZE], upper[POSITION_SIZE];
    const struct walk_range range = {
        .lower = position_encode(from, lower),
        .upper = position_encode(to, upper),
        .backward = backward,
    };
    struct walk walk;
    enum err err = walk_open(&walk, &mvcc->tables, TABLE_REVISIONS, &range);
    if (err == OK)
        err = walk_skip_tombstones(&walk);
    if (err == OK && walk.ended)
        err = ERR_NOT_FOUND;
    if (err == OK && !change_row_decode(walk.key, walk.row, out))
        err = ERR_CORRUPT;
    walk_close(&walk);
    return err;
}

/* The first change of this revision or a later one.  ERR_NOT_FOUND. */
static enum err first_change_from(struct mvcc *mvcc, uint64_t revision, struct change_row *out)
{
    return read_first(mvcc, (struct kv_position){ revision, 0 }, mvcc_end(mvcc), false, out);
}

static enum err offset_after(struct mvcc *mvcc, uint64_t revision, uint64_t *offset)
{
    struct change_row change;
    enum err err = first_change_from(mvcc, revision + 1, &change);
    *offset = err == OK ? change.offset : mvcc->offset;
    return err == ERR_NOT_FOUND ? OK : err;
}

enum err mvcc_compact(struct mvcc *mvcc, uint64_t revision)
{
    uint64_t offset, time_ms = 0;
    if (revision > mvcc->revision)
        return ERR_OUT_OF_RANGE;
    if (mvcc->compacted > 0 && revision <= mvcc->compacted)
        return ERR_COMPACTED;
    enum err err = offset_after(mvcc, revision, &offset);
    if (err == OK && revision > 0)
        err = mvcc_revision_time(mvcc, revision, &time_ms);
    if (err != OK)
        return err;
    mvcc->unswept_bytes += offset - mvcc->compacted_offset;
    mvcc->compacted = revision;
    mvcc->compacted_offset = offset;
    mvcc->compacted_ms = time_ms;
    return OK;
}

static void restart_sweep(struct mvcc *mvcc)
{
    mvcc->sweep_at = (struct kv_position){ mvcc->swept, 0 };
    sweep_queue_clear(&mvcc->obsolete);
}

void mvcc_jump(struct mvcc *mvcc, uint64_t revision, uint64_t time_ms)
{
    ASSERT(mvcc->unfinished_changes == 0 && revision >= mvcc->revision);
    if (revision != mvcc->horizon)
        restart_sweep(mvcc);
    mvcc->revision = mvcc->compacted = mvcc->horizon = revision;
    mvcc->compacted_offset = mvcc->offset;
    mvcc->revision_ms = mvcc->compacted_ms = time_ms;
    mvcc->unswept_bytes = 0;
}

enum err mvcc_latest_change(struct mvcc *mvcc, struct change_row *out)
{
    return read_first(mvcc, (struct kv_position){ mvcc->revision, 0 }, kv_view_at(mvcc->revision),
                      true, out);
}

static enum err is_expendable(struct mvcc *mvcc, uint64_t revision, uint64_t bytes,
                              uint64_t time_ms, bool *expendable)
{
    struct change_row change;
    uint64_t offset;
    enum err err = offset_after(mvcc, revision, &offset);
    *expendable = mvcc->offset - offset >= bytes;
    if (err != OK || *expendable || time_ms == 0)
        return err;
    err = first_change_from(mvcc, revision, &change);
    *expendable = err == OK && change.time_ms < time_ms;
    return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
}

enum err mvcc_find_compaction(struct mvcc *mvcc, uint64_t bytes, uint64_t time_ms,
                              uint64_t *revision)
{
    uint64_t low = mvcc->compacted > 0 ? mvcc->compacted + 1 : 2, high = mvcc->revision + 1;
    *revision = mvcc->compacted;
    /* The oldest revision usually has to stay, so it is tried first. */
    for (uint64_t middle = low; low < high; middle = low + (high - low) / 2) {
        bool expendable;
        size_t mark = tables_mark(&mvcc->tables);
        enum err err = is_expendable(mvcc, middle, bytes, time_ms, &expendable);
        tables_release(&mvcc->tables, mark);
        if (err != OK)
            return err;
        if (expendable) {
            *revision = middle;
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return OK;
}

/* ---- sweeping */

void mvcc_begin_sweep(struct mvcc *mvcc, uint64_t revision)
{
    ASSERT(mvcc->swept == mvcc->horizon);
    revision = revision < mvcc->compacted ? revision : mvcc->compacted;
    if (revision <= mvcc->horizon)
        return;
    mvcc->horizon = revision;
    restart_sweep(mvcc);
    mvcc->unswept_bytes = 0;
}

void mvcc_extend_sweep(struct mvcc *mvcc, struct kv_position added)
{
    ASSERT(added.revision == mvcc->horizon && mvcc->horizon > 0);
    if (mvcc->swept < mvcc->horizon) /* the sweep under way will get there */
        return;
    mvcc->swept--;
    mvcc->sweep_at = added;
}

/* Unless the key has been created since. */
static enum err forget_deleted(struct mvcc *mvcc, struct slice position, uint64_t *work)
{
    struct change_row tombstone;
    struct slice row;
    enum err err = tables_get(&mvcc->tables, TABLE_REVISIONS, position, &row);
    if (err != OK || !change_row_decode(position, row, &tombstone))
        return err == OK || err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
    work_spend(work, WORK_LOOKUP + key_extra_work(tombstone.key) +
                         tombstone.key.size / WORK_BUFFER_BYTES);
    err = tables_get(&mvcc->tables, TABLE_DELETED, tombstone.key, &row);
    /* Many tombstones in one revision indicate a range delete. */
    mvcc->tables.open.writes_adjacent_keys = tombstone.at.sub > 0;
    if (err == OK && slice_equal(row, position))
        buffer_delete(&mvcc->tables.open, TABLE_DELETED, tombstone.key);
    mvcc->tables.open.writes_adjacent_keys = false;
    return err == ERR_NOT_FOUND ? OK : err;
}

static enum err delete_oldest(struct mvcc *mvcc, uint64_t *work)
{
    unsigned char buf[POSITION_SIZE];
    struct obsolete_change change = sweep_queue_pop(&mvcc->obsolete);
    struct slice position =
        position_encode((struct kv_position){ change.revision, change.sub }, buf);
    /* The flush reads each page that it frees. */
    uint64_t pages = mvcc->tables.store->exceeds_memory ? (uint64_t)change.size / PAGE_BYTES : 0;
    mvcc_spend(mvcc, work, WORK_SWEEP * (1 + pages));
    enum err err = change.is_tombstone ? forget_deleted(mvcc, position, work) : OK;
    mvcc->tables.open.swept_bytes = change.size;
    mvcc->tables.open.freed_bytes += change.size;
    if (err == OK)
        buffer_delete(&mvcc->tables.open, TABLE_REVISIONS, position);
    else
        sweep_queue_push(&mvcc->obsolete, change);
    return err;
}

static void queue(struct mvcc *mvcc, struct kv_position at, size_t size, bool is_tombstone)
{
    sweep_queue_push(&mvcc->obsolete, (struct obsolete_change){ at.revision, at.sub,
                                                                size & INT32_MAX, is_tombstone });
}

/* Queues what the walk's current change has made obsolete. */
static enum err sweep_change(struct mvcc *mvcc, const struct walk *walk, uint64_t *work)
{
    unsigned char buf[VERSION_KEY_MAX];
    struct change_row change;
    if (!change_row_decode(walk->key, walk->row, &change))
        return ERR_CORRUPT;
    work_spend(work, WORK_SWEEP + walk->row.size / WORK_READ_BYTES);
    if (change.replaces && change.previous.revision < mvcc->horizon)
        queue(mvcc, change.previous, walk->row.size, false); /* versions of a key are similar */
    bool goes_itself = change.version == 0 && change.at.revision < mvcc->horizon;
    if (goes_itself)
        queue(mvcc, change.at, walk->row.size, true);
    if (change_row_is_indexed(&change)) {
        work_spend(work, WORK_SWEEP + change.key.size / WORK_BUFFER_BYTES);
        buffer_delete(&mvcc->tables.open, TABLE_VERSIONS, version_key(change.key, change.at, buf));
    }
    return OK;
}

static enum err step(struct mvcc *mvcc, struct walk *walk, uint64_t *work)
{
    mvcc_spend(mvcc, work, 1);
    enum err err = walk->is_tombstone ? OK : sweep_change(mvcc, walk, work);
    if (err != OK || !position_decode(walk->key, &mvcc->sweep_at))
        return err != OK ? err : ERR_CORRUPT;
    mvcc->sweep_at.sub++;
    return walk_next(walk);
}

enum err mvcc_sweep(struct mvcc *mvcc, uint64_t *work)
{
    unsigned char lower[POSITION_SIZE], upper[POSITION_SIZE];
    const struct walk_range range = { .lower = position_encode(mvcc->sweep_at, lower),
                                      .upper = position_encode(kv_view_at(mvcc->horizon), upper) };
    struct walk walk;
    if (mvcc->swept == mvcc->horizon)
        return OK;
    enum err err = walk_open(&walk, &mvcc->tables, TABLE_REVISIONS, &range);
    while (err == OK && *work > 0 && (!walk.ended || mvcc->obsolete.n > 0))
        err = walk.ended || mvcc->obsolete.n >= SWEEP_QUEUE_MAX - 1 ? delete_oldest(mvcc, work)
                                                                    : step(mvcc, &walk, work);
    if (err == OK && walk.ended && mvcc->obsolete.n == 0) {
        mvcc->swept = mvcc->horizon;
        sweep_queue_clear(&mvcc->obsolete);
    }
    walk_close(&walk);
    return err;
}
