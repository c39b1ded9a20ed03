/* snapshot_space.c - moves a snapshot that pins too much of the state to a temporary file. */
#include "snapshot_space.h"

#include "../health/space.h"

#include <holdfast/arithmetic.h>
#include <holdfast/err.h>
#include <holdfast/log.h>

#include <inttypes.h>

enum {
    PINNED_BYTES_MIN = 1024 * 1024, /* a streamed snapshot may pin this much even on a full disk */
    SPOOL_PART = 4,                 /* it moves to a file once it pins this part of its own size */
};

static uint64_t state_replacements(const struct node *node)
{
    return node->stats.snapshots_installed + node->stats.defrags;
}

struct snapshot_space snapshot_space_begin(const struct node *node)
{
    return (struct snapshot_space){
        .replacements = state_replacements(node),
        .state_bytes = space_last_sample(node)->state.space.allocated_bytes,
    };
}

void snapshot_space_on_created(struct node *node, struct snapshot_space *space,
                               const struct snapshot_job *copy)
{
    space->size = copy->info.size;
    if (!copy->streamed)
        return;
    space->held = HELD_STREAMED;
    space->pinned_bytes = space_sample_now(node)->state.space.pinned_bytes;
    space->spool =
        (struct snapshot_job){ .type = SNAPSHOT_SPOOL, .file = copy->file, .user = copy->user };
}

void snapshot_space_run(struct node *node, struct snapshot_space *space)
{
    const struct space_sample *sample = space_last_sample(node);
    bool is_replaced = space->replacements != state_replacements(node);
    if (!is_replaced)
        space->state_bytes = max_u64(space->state_bytes, sample->state.space.allocated_bytes);
    uint64_t allowed = space->pinned_bytes + max_u64(space->size / SPOOL_PART, PINNED_BYTES_MIN);
    bool is_due = is_replaced || space_is_stalled(node) ||
                  sample->state.space.pinned_bytes > min_u64(allowed, sample->report.free_bytes);
    if (!is_due || space->held != HELD_STREAMED)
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

bool snapshot_space_pins(const struct snapshot_space *space)
{
    return space->held != HELD_COPY && space->held != HELD_SPOOLED;
}

/* It holds more than is left for writes.  A file does not grow, so it may stay until space is
 * tight. */
bool snapshot_space_is_needed(const struct node *node, const struct snapshot_space *space,
                              bool is_stalled)
{
    const struct space_sample *sample = space_last_sample(node);
    uint64_t left = sample->report.free_bytes, pinned = sample->state.space.pinned_bytes;
    if (!snapshot_space_pins(space))
        return space->size > left &&
               (is_stalled || (space->held == HELD_SPOOLED && sample->is_tight));
    if (space->held != HELD_STUCK)
        return false;
    if (space_is_stalled(node))
        return true;
    if (space->replacements != state_replacements(node))
        return space->state_bytes > left && (is_stalled || sample->is_tight);
    return pinned > left && (is_stalled || pinned > space->pinned_bytes + PINNED_BYTES_MIN);
}
