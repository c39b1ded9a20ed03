/* snapshot_space.c - tracks how much disk space an outgoing snapshot occupies.
 *
 * space_decide.c decides when a snapshot's read transaction costs too much space.  This module then
 * asks the snapshot store to spool the snapshot. */
#include <node/space/snapshot_space.h>

#include <base/arithmetic.h>
#include <base/err.h>
#include <base/log.h>
#include <node/space/space.h>
#include <node/space/space_sample.h>

#include <inttypes.h>

static uint64_t state_replacements(const struct node *node)
{
    return node->stats.snapshots_installed + node->stats.defrags;
}

static struct snapshot_facts snapshot_facts(const struct node *node,
                                            const struct snapshot_space *space)
{
    const struct space_sample *sample = space_last_sample(node);
    return (struct snapshot_facts){
        .held = space->held,
        .size = space->size,
        .pinned_bytes = sample->state.space.pinned_bytes,
        .pinned_at_start_bytes = space->pinned_at_start_bytes,
        .is_file_replaced = space->file_generation != state_replacements(node),
        .file_bytes = space->file_bytes,
        .free_bytes = sample->report.free_bytes,
        .is_tight = sample->is_tight,
        .is_node_stalled = node->modes.space_stalled,
    };
}

struct snapshot_space snapshot_space_begin(const struct node *node)
{
    return (struct snapshot_space){
        .file_generation = state_replacements(node),
        .file_bytes = space_last_sample(node)->state.space.allocated_bytes,
    };
}

void snapshot_space_on_created(struct node *node, struct snapshot_space *space,
                               const struct snapshot_job *copy)
{
    space->size = copy->info.size;
    if (!copy->streamed)
        return;
    space->held = HELD_STREAMED;
    space->pinned_at_start_bytes = space_sample_now(node)->state.space.pinned_bytes;
    space->spool =
        (struct snapshot_job){ .type = SNAPSHOT_SPOOL, .file = copy->file, .user = copy->user };
}

void snapshot_space_run(struct node *node, struct snapshot_space *space)
{
    struct snapshot_facts facts = snapshot_facts(node, space);
    /* Keep `space->file_bytes` up to date: it is the size of the state file that the outgoing
     * snapshot has open.  If that file is replaced, for example by a defragmentation, the size
     * shows how much space aborting the transfer would free.  Stop updating it then, because the
     * node's measurements describe the new file. */
    if (!facts.is_file_replaced) {
        uint64_t allocated_bytes = space_last_sample(node)->state.space.allocated_bytes;
        space->file_bytes = max_u64(space->file_bytes, allocated_bytes);
    }
    if (!space_decide_spool(&facts))
        return;
    space->held = HELD_SPOOLING;
    node->snapshots->ops->submit(node->snapshots, &space->spool);
}

void snapshot_space_on_spooled(struct snapshot_space *space)
{
    space->held = space->spool.err == OK ? HELD_SPOOLED : HELD_STUCK;
    if (space->held == HELD_SPOOLED)
        log_info("moved a snapshot to a temporary file", "bytes=%" PRIu64, space->size);
    else
        log_warn("cannot move a snapshot to a temporary file; its transfer ends if writes need "
                 "the space that it holds",
                 "why=\"%s\" bytes=%" PRIu64, snapshot_job_failure(&space->spool), space->size);
}

bool snapshot_space_has_read_txn(const struct snapshot_space *space)
{
    return space->held != HELD_COPY && space->held != HELD_SPOOLED;
}

bool snapshot_space_must_be_freed(const struct node *node, const struct snapshot_space *space,
                                  bool is_receiver_stalled)
{
    struct snapshot_facts facts = snapshot_facts(node, space);
    facts.is_receiver_stalled = is_receiver_stalled;
    return space_decide_abort_transfer(&facts);
}
