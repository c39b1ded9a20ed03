/* transport.h - the state of the peer links; its functions are in holdfast/peer.h. */
#ifndef PEER_TRANSPORT_H
#define PEER_TRANSPORT_H

#include "frame_body.h"
#include "peer_table.h"

#include <holdfast/http.h>
#include <holdfast/peer.h>

struct transport {
    struct network network; /* the first member */
    struct endpoint endpoint;
    struct peer_table peers;
    struct http_server *server;
    http_handler_fn *handler; /* of requests that are not for the peer links; or NULL */
    void *handler_arg;
};

#endif
