/* scrub_schedule.c - decides when the state is scrubbed.
 *
 * The first scrub comes soon after the node starts, so that even a node that restarts every day
 * gets scrubbed.  The exact time is random, so that the members do not all scrub at once. */
#include <node/health/scrub_schedule.h>

#include <base/arithmetic.h>
#include <base/err.h>
#include <base/log.h>
#include <node/shared/modes.h>
#include <node/space/space.h>
#include <node/space/space_sample.h>

#include <inttypes.h>

enum {
    /* The first scrub begins at a random time after the node's start, between FIRST_AFTER_MS and
     * twice that. */
    FIRST_AFTER_MS = 10 * 60 * 1000,
    /* The delay before a cancelled scrub is retried.  A scrub is cancelled when a snapshot is
     * needed, or when writes need disk space. */
    RETRY_MS = 60 * 1000,
};

struct scrub {
    struct snapshot_job job, end_job;
    bool running, ending;
    /* The time at which a scrub last started or ended.  Before the first scrub, this is the time at
     * which the node started. */
    uint64_t since_ms;
    /* The next scrub begins at most this long after `since_ms`, even if the configured interval is
     * longer. */
    uint64_t wait_max_ms;
    uint64_t ended_wall_ms;
};

void scrub_start(struct node *node)
{
    node->scrub = node_alloc(node, sizeof *node->scrub);
    node->scrub->since_ms = node_now(node);
    node->scrub->wait_max_ms = FIRST_AFTER_MS + node->config.seed % FIRST_AFTER_MS;
}

uint64_t scrub_deadline(const struct node *node)
{
    const struct scrub *scrub = node->scrub;
    if (node->config.scrub_ms == 0 || node->snapshots == NULL || scrub->running ||
        !modes_can_maintain_state(node))
        return UINT64_MAX;
    return scrub->since_ms + min_u64(node->config.scrub_ms, scrub->wait_max_ms);
}

void scrub_run(struct node *node)
{
    struct scrub *scrub = node->scrub;
    const struct space_sample *space = space_last_sample(node);
    bool writes_need_space =
        space->state.space.pinned_bytes > space->report.free_bytes + space->granule_bytes;
    if (scrub->running && !scrub->ending && writes_need_space) {
        scrub->ending = true;
        scrub->end_job = (struct snapshot_job){ .type = SNAPSHOT_END_SCRUB };
        node->snapshots->ops->submit(node->snapshots, &scrub->end_job);
    }
    if (node->now_ms < scrub_deadline(node))
        return;
    scrub->running = true;
    scrub->since_ms = node->now_ms;
    scrub->job = (struct snapshot_job){ .type = SNAPSHOT_SCRUB };
    node->snapshots->ops->submit(node->snapshots, &scrub->job);
}

void scrub_done(struct node *node, const struct snapshot_job *job)
{
    struct scrub *scrub = node->scrub;
    uint64_t ms = node_now(node) - scrub->since_ms;
    if (job->type == SNAPSHOT_END_SCRUB) {
        scrub->ending = false;
        return;
    }
    scrub->running = false;
    scrub->since_ms = node_now(node);
    scrub->wait_max_ms = job->err == OK ? UINT64_MAX : RETRY_MS;
    if (job->err != OK) {
        node_damaged(node, job->err);
        return;
    }
    scrub->ended_wall_ms = node->host.wall_ms(node->host.arg);
    node->stats.scrubs++;
    log_debug("scrubbed the state and found no damage", "ms=%" PRIu64, ms);
}

void scrub_status(const struct node *node, struct node_status *out)
{
    out->scrubbing = node->scrub->running;
    out->scrubbed_ms = node->scrub->ended_wall_ms;
}
