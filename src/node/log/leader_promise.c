/* leader_promise.c - stores the maximum duration of this node's promises to its leader.
 *
 * A follower must keep a promise across a restart, even if --election-timeout is shorter
 * afterwards.  So the node stores the duration in the log's `meta` table before it makes the
 * promise, and lowers the stored value only after the old promises have expired. */
#include <node/log/leader_promise.h>

#include <base/err.h>
#include <node/log/log_writer.h>
#include <storage/meta_table.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

static const char ROW[] = "promised_ms";

struct promise {
    uint64_t started_ms;
    /* `longest_ms` is the cap on the promises that this node makes.  The value is also on disk. */
    uint32_t longest_ms;
    bool saving;
};

void promise_start(struct node *node)
{
    char text[META_TEXT_MAX];
    node->promise = node_alloc(node, sizeof *node->promise);
    node->promise->started_ms = node_now(node);
    if (node->log->ops->meta_get(node->log, ROW, text) == OK)
        node->promise->longest_ms = (uint32_t)strtoul(text, NULL, 10);
}

uint32_t promise_longest_ms(const struct node *node)
{
    return node->promise->longest_ms;
}

static void save(struct node *node, uint32_t ms)
{
    char text[META_TEXT_MAX];
    snprintf(text, sizeof text, "%" PRIu32, ms);
    node->promise->saving = true;
    log_writer_save_row(node, ROW, text);
}

void promise_save_again(struct node *node)
{
    if (!node->promise->saving)
        save(node, node->promise->longest_ms);
}

void promise_update_longest(struct node *node, uint64_t now_ms)
{
    uint32_t wanted = node->config.election_min_ms;
    bool old_promises_ended = now_ms >= node->promise->started_ms + node->promise->longest_ms;
    bool must_grow = wanted > node->promise->longest_ms;
    bool may_shrink = wanted < node->promise->longest_ms && old_promises_ended;
    if (!node->promise->saving && (must_grow || may_shrink))
        save(node, wanted);
}

void promise_saved(struct node *node, const struct log_job *job)
{
    const char *text = log_writer_saved_row(job, ROW);
    if (text == NULL)
        return;
    node->promise->saving = false;
    node->promise->longest_ms = (uint32_t)strtoul(text, NULL, 10);
}
