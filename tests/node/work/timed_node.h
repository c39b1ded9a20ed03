/* timed_node.h - a real node in this process, with a stopwatch on its loop.
 *
 * The state is in LMDB, because the cost of a long key or a large value depends on the store.
 * Flushes run on the store's own thread, as in a server, and so are not timed. */
#ifndef TESTS_WORK_TIMED_NODE_H
#define TESTS_WORK_TIMED_NODE_H

#include <node/node.h>
#include <storage/datadir/data_directory.h>

/* Processor time, and the units of work that stand for that time. */
struct cost {
    uint64_t time_ns, units;
};

struct timed_node {
    struct node *node;
    struct cluster *cluster;
    struct data_directory *directory;
    char path[64];
};

void timed_node_start(struct timed_node *timed);
void timed_node_stop(struct timed_node *timed); /* also removes its files */

/* Gives the op a distant deadline, and submits it.  Returns the processor time that this took. */
uint64_t timed_node_submit(struct timed_node *timed, struct op *op);
bool op_is_done(const struct op *op); /* for an op that was submitted by the function above */
/* Runs one iteration of the loop.  *is_idle: the node has nothing more to do until time passes. */
struct cost timed_node_iterate(struct timed_node *timed, bool *is_idle);
/* Lets a few milliseconds pass on the node's clock, or waits for the flush that is under way. */
void timed_node_wait(struct timed_node *timed);

/* ---- for preparing a measurement */

void timed_node_await(struct timed_node *timed, const struct op *op); /* until it is done */
/* Takes the command, applies it, and returns the units of that.  Fails the test if it is refused.
 */
uint64_t timed_node_write(struct timed_node *timed, struct blob *command);
void timed_node_flush(struct timed_node *timed);
uint64_t timed_node_revision(const struct timed_node *timed);

#endif
