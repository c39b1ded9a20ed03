/* one_node.h - a cluster of one node in this process (cluster.h), for tests of the layers above the
 * node.  The node has index 0, elects itself within 40 ms, and has a disk without delay. */
#ifndef TESTS_NODE_ONE_NODE_H
#define TESTS_NODE_ONE_NODE_H

#include "cluster.h"
#include "tests/api/rest_fixture.h"

/* The options of such a cluster.  Its clocks start at the real time. */
struct cluster_options one_node_options(void);
/* Starts a cluster with those options, and logs only errors from now on.  `state` is NULL, or as in
 * struct cluster_options. */
struct cluster *one_node_new(struct state_store *state);
/* Serves the node by HTTP.  Each turn of the server's loop runs the cluster up to the real time. */
struct rest_backend one_node_backend(struct cluster *cluster);

#endif
