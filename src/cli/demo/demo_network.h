/* demo_network.h - a TCP relay between the demo's nodes, which can cut the link between any two. */
#ifndef CLI_DEMO_DEMO_NETWORK_H
#define CLI_DEMO_DEMO_NETWORK_H

struct demo;

/* Starts the thread that relays connections from each node's `raft_port` to its `listen_port`.  The
 * caller must have set `listen_port`.  The thread drops a connection from node i to node j while
 * `demo->nodes[i].cut[j]` is set.  Prints an error and returns NULL on failure. */
struct demo_network *demo_network_new(const struct demo *demo);
/* Stops the relay thread and closes its connections.  Does nothing if `network` is NULL. */
void demo_network_free(struct demo_network *network);

#endif
