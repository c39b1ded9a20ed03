/* timed_node.c - drives the loop of a single node by hand, and skips the time that it would sleep.
 */
#include "timed_node.h"
#include "reference_loop.h"
#include "tests/node/one_node.h"
#include "tests/storage/harness.h"

#include <base/error_text.h>
#include <node/apply/apply_log.h>
#include <node/shared/node_private.h>
#include <storage/lmdb_stores.h>

#include <unistd.h>

enum { SKIPPED_MS = 10, FLUSH_POLL_US = 200 };

static void ignore_wake(void *arg)
{
    (void)arg; /* timed_node_wait polls */
}

void timed_node_start(struct timed_node *timed)
{
    const struct storage_options options = { .wake = ignore_wake };
    struct identity identity = identity_example();
    struct state_store *state;
    struct error_text message;
    make_temporary(timed->path);
    enum err err =
        data_directory_open(timed->path, &identity, CHECK_NONE, &timed->directory, &message);
    if (err == OK)
        err = state_lmdb_open(timed->directory, &options, &state, &message);
    ck_assert_msg(err == OK, "%s", message.text);
    timed->cluster = one_node_new(state);
    timed->node = cluster_node(timed->cluster, 0);
    timed->node->config.history_bytes = timed->node->config.flush_ms = INT32_MAX;
}

void timed_node_stop(struct timed_node *timed)
{
    cluster_free(timed->cluster);
    data_directory_close(timed->directory);
    remove_tree(timed->path);
}

static void mark_done(struct op *op)
{
    op->done = NULL;
}

bool op_is_done(const struct op *op)
{
    return op->done == NULL;
}

uint64_t timed_node_submit(struct timed_node *timed, struct op *op)
{
    op->deadline_ms = node_now(timed->node) + INT32_MAX;
    op->done = mark_done;
    uint64_t begun_ns = thread_time_ns();
    node_submit(timed->node, op);
    return thread_time_ns() - begun_ns;
}

static uint64_t sealed_bytes(const struct node *node)
{
    struct buffer_usage open, sealed;
    statemachine_buffer_usage(node->sm, &open, &sealed);
    return sealed.bytes;
}

/* A node seals the write buffer for a flush, and frees it afterwards, outside its budget.  Both
 * take a fraction of the time that filling the buffer took, and are counted here at that rate. */
struct cost timed_node_iterate(struct timed_node *timed, bool *is_idle)
{
    enum { SEALED_BYTES_PER_UNIT = 4 * WORK_BUFFER_BYTES };
    struct node *node = timed->node;
    uint64_t sealed_before = sealed_bytes(node);
    uint64_t units_before = node->work_done, begun_ns = thread_time_ns();
    node_on_storage(node);
    cluster_take_wake(timed->cluster,
                      0); /* node_on_storage asks for the iteration that follows here */
    node_run(node);
    struct cost cost = { thread_time_ns() - begun_ns, node->work_done - units_before };
    if (sealed_bytes(node) != sealed_before)
        cost.units += (sealed_before + sealed_bytes(node)) / SEALED_BYTES_PER_UNIT;
    *is_idle = !cluster_take_wake(timed->cluster, 0);
    return cost;
}

void timed_node_wait(struct timed_node *timed)
{
    if (statemachine_is_flushing(timed->node->sm))
        usleep(FLUSH_POLL_US);
    else
        cluster_skip_time(timed->cluster, SKIPPED_MS);
}

static void iterate_or_wait(struct timed_node *timed)
{
    bool is_idle;
    timed_node_iterate(timed, &is_idle);
    if (is_idle)
        timed_node_wait(timed);
}

void timed_node_await(struct timed_node *timed, const struct op *op)
{
    while (!op_is_done(op))
        iterate_or_wait(timed);
}

uint64_t timed_node_write(struct timed_node *timed, struct blob *command)
{
    uint64_t units_before = timed->node->work_done;
    struct op op = { .type = OP_WRITE, .write.command = command };
    timed_node_submit(timed, &op);
    timed_node_await(timed, &op);
    ck_assert_msg(op.err == OK, "a preparing write has failed: %s", err_text(op.err));
    op_clear(&op);
    return timed->node->work_done - units_before;
}

void timed_node_flush(struct timed_node *timed)
{
    struct statemachine *sm = timed->node->sm;
    while (statemachine_has_unflushed(sm) || statemachine_is_flushing(sm)) {
        apply_demand_flush(timed->node, statemachine_applied(sm), 0);
        iterate_or_wait(timed);
    }
}

uint64_t timed_node_revision(const struct timed_node *timed)
{
    return statemachine_revision(timed->node->sm);
}
