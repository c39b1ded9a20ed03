/* call_back.h - connects a pair of nodes of which only one can dial the other.
 *
 * Say that B is behind NAT, and A's dial gets no response:
 *
 *     B -> A   greeting                          B's own stream, as always
 *     B <- A   "call back", a lane, a ticket     among the answers on that stream
 *     B -> A   greeting with the ticket          on a new connection
 *     B <- A   101, and then A's bodies          A's link uses it like a connection of its own
 *
 * The ticket is random and valid once, so a replayed greeting receives nothing.  A keeps probing
 * B's address, and prefers whatever answers there: a second process that only claims the address
 * cannot keep the link.  Refusals reach a node only on connections that it has dialled for its own
 * links. */
#ifndef PEER_CALL_BACK_H
#define PEER_CALL_BACK_H

#include "peer_table.h"

/* Sends the requests for calls that the links need, and starts the calls that peers have asked for.
 */
void call_back_run(struct endpoint *endpoint, struct peer_table *peers);

#endif
