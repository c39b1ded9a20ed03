/* demo_network.h - the network between the demo's nodes, which can cut the link between any two.
 *
 * A thread listens on the raft address of each node, and relays connections to the port on which
 * the node really listens.  The nodes are ordinary servers, and know nothing of it. */
#ifndef CLI_DEMO_DEMO_NETWORK_H
#define CLI_DEMO_DEMO_NETWORK_H

#include "demo.h"

struct demo_network;

/* Needs `listen_port` of each node, and obeys its `cut`.  NULL: it has printed why. */
struct demo_network *demo_network_new(const struct demo *demo);
void demo_network_free(struct demo_network *network); /* NULL is fine */

#endif
