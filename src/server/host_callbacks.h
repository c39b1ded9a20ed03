/* host_callbacks.h - what the server does when its node reports an event or needs a service. */
#ifndef SERVER_HOST_CALLBACKS_H
#define SERVER_HOST_CALLBACKS_H

#include <node/node.h>

struct process;

/* Returns the host to pass to node_new. */
struct node_host host_callbacks(struct process *process);

#endif
