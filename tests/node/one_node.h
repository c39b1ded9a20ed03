/* one_node.h - a real node that is its whole cluster, on memory storage, in this process. */
#ifndef TESTS_SUPPORT_ONE_NODE_H
#define TESTS_SUPPORT_ONE_NODE_H

#include "tests/api/rest_fixture.h"

struct one_node;

struct one_node *one_node_new(void);
/* Takes ownership of an empty state store, such as one on LMDB.  The log is still in memory. */
struct one_node *one_node_new_with_state(struct state_store *state);
void one_node_free(struct one_node *one);
struct rest_backend one_node_backend(struct one_node *one);

struct node *one_node_node(struct one_node *one);
/* For a test that calls node_run itself: whether the node or a memory store has asked for another
 * iteration since the last call. */
bool one_node_take_wake(struct one_node *one);
void one_node_skip_time(struct one_node *one, uint64_t ms); /* moves all of the node's clocks */
/* From now on only one_node_skip_time moves the monotonic clock, so a busy machine changes nothing.
 */
void one_node_stop_clock(struct one_node *one);
/* While held, nothing written becomes durable. */
void one_node_hold_disk(struct one_node *one, bool held);
/* Flips a bit of this key's stored value; false: it is not in the store. */
bool one_node_corrupt(struct one_node *one, const char *key);

#endif
