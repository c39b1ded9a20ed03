/* backup_entries.c - answers a backup client's request for applied log entries.  The reply is a
 * block: a header and a sequence of consecutive entries (entry_block.h).
 *
 * Each request gets a fixed amount of processor time.  The block ends when that time is spent, or
 * when the block is full, and the client then asks for the rest. */
#include <node/snapshot/backup_entries.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/slice.h>
#include <node/health/backup_lag.h>
#include <node/log/log_writer.h>
#include <node/replication/cluster_clock.h>
#include <raft/raft.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_members.h>
#include <wire/entry_block.h>
#include <wire/log_record.h>

enum {
    BLOCK_BYTES = 2 * 1024 * 1024, /* A block ends with the entry that takes it to this size. */
    /* Reading, verifying and copying an entry costs WORK_PER_ENTRY units of processor time, and one
     * more unit for each BYTES_PER_WORK of its bytes. */
    WORK_PER_ENTRY = 4,
    BYTES_PER_WORK = 64,
};

struct reading {
    struct node *node;
    struct entries_op *op;
    size_t capacity; /* The allocated size of op->buffer. */
    uint64_t work;   /* The request's remaining processor budget, in units of work. */
    /* The client has already saved every write made before this time.  The value is the
     * time stamp of the first entry that the client lacks, or the current time if it lacks none. */
    uint64_t complete_ms;
};

static void append(struct reading *reading, struct slice record)
{
    struct entries_op *op = reading->op;
    size_t size = op->block.records.size + ENTRY_SIZE_BYTES + record.size;
    if (size > reading->capacity) {
        reading->capacity = max_u64(size, 2 * reading->capacity);
        op->buffer = memory_grow(op->buffer, reading->capacity, 1);
    }
    entry_block_put(op->buffer + op->block.records.size, record);
    op->block.records = slice_of(op->buffer, size);
    op->block.n++;
}

static bool take_entry(void *arg, raft_index index, struct slice record)
{
    struct reading *reading = arg;
    struct entry_block *block = &reading->op->block;
    if (index == block->begin.index) {
        block->begin.fingerprint = entry_fingerprint(record);
        return index < block->applied;
    }
    if (block->n == 0)
        reading->complete_ms = min_u64(record_parse(index, record).time_ms, block->time_ms);
    append(reading, record);
    reading->work = saturating_sub(reading->work, WORK_PER_ENTRY + record.size / BYTES_PER_WORK);
    return index < block->applied && reading->work > 0 && block->records.size < BLOCK_BYTES &&
           !log_writer_should_yield(reading->node, index + 1);
}

/* Returns the header of a reply (struct entry_block) that will carry the log entries after
 * `after_index`.  The header also records how far this node has applied the log.  The caller
 * appends the entries, and fills in `begin.fingerprint`, which is 0 here. */
static struct entry_block block_header(const struct node *node, raft_index after_index)
{
    const struct statemachine *sm = node->sm;
    return (struct entry_block){
        .begin = { node->config.identity.cluster, statemachine_timeline(sm), after_index, 0 },
        .time_ms = cluster_clock_applied(node),
        .applied = statemachine_applied(sm),
        .latest = statemachine_applied_moment(sm),
        .digest = statemachine_is_applying(sm) ? 0 : statemachine_digest(sm),
        .cluster_version = statemachine_version(sm),
        .protections = node->config.protections,
    };
}

enum err backup_entries_read(struct node *node, struct entries_op *op, uint64_t *work)
{
    raft_index applied = statemachine_applied(node->sm), first = raft_first_index(node->raft);
    raft_index after = op->has_after ? op->after : applied;
    op->block = block_header(node, after);
    if (op->is_stored && after == 0) { /* The operator has switched the backup off. */
        backup_lag_note(node, cluster_clock_now(node), (struct raft_position){ 0 });
        return cluster_clock_is_known(node) ? OK : ERR_NO_LEADER;
    }
    if (after > applied)
        return OK;
    if (after + 1 < first)
        return ERR_COMPACTED;
    struct reading reading = { node, op, .work = WORK_SLICE, .complete_ms = op->block.time_ms };
    /* Also read the last entry that the client has saved (index `after`), if the log still has it.
     * The reply carries that entry's checksum, so that the client can verify that the new entries
     * continue its backup. */
    raft_index from = max_u64(after, first);
    if (from <= applied)
        log_writer_read(node, from, take_entry, &reading);
    if (op->is_stored)
        backup_lag_note(node, reading.complete_ms,
                        (struct raft_position){ after, raft_term_at(node->raft, after) });
    *work = saturating_sub(*work, WORK_SLICE - reading.work);
    return OK;
}
