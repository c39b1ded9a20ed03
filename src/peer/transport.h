/* transport.h - defines struct transport, for transport.c and the tests.  peer.h declares
 * its functions. */
#ifndef PEER_TRANSPORT_H
#define PEER_TRANSPORT_H

#include <http/http.h>
#include <peer/frame_body.h>
#include <peer/peer.h>
#include <peer/peer_table.h>

struct transport {
    /* This must be the first member, because transport_of casts a pointer to it back to the
     * transport. */
    struct network network;
    struct endpoint endpoint;
    struct peer_table peers;
    struct http_server *server;
    /* Handles the HTTP requests on the raft port that do not carry peer messages.  It may be
     * NULL. */
    http_handler_fn *handler;
    void *handler_arg;
};

#endif
