/* frame_body.h - the code that incoming and outgoing peer connections share: the protocol's
 * constants, this node's own settings and state (struct endpoint), and the functions that write and
 * deliver batches of messages.
 *
 * A connection begins with an HTTP upgrade request.  After that, one node sends batches of
 * messages, each prefixed with its length.  The other node sends back only short answers (enum
 * answer).  docs/internals/PROTOCOL.md has the details.  The code uses these terms:
 *
 *   greeting   the HTTP upgrade request
 *   frame      one encoded message
 *   envelope   the header of a batch, which names its sender and receiver
 *   body       one batch: an envelope, followed by frames */
#ifndef PEER_FRAME_BODY_H
#define PEER_FRAME_BODY_H

#include <base/blob.h>
#include <base/limits.h>
#include <http/http.h>
#include <peer/frame_queue.h>
#include <peer/peer.h>
#include <peer/refusal.h>
#include <raft/raft.h>

#include <bsd/sys/queue.h>
#include <event2/buffer.h>
#include <event2/event.h>

/* The value of the Upgrade header in the HTTP request that opens a peer connection. */
#define STREAM_PROTOCOL "holdfast"
/* This header holds a random number that the sending process chose at startup.  If two processes
 * run as the same member, the number tells them apart. */
#define PROCESS_HEADER "Holdfast-Process"

/* A peer connection carries Raft and other messages from a sender to a receiver.  The opposite
 * direction carries only short control codes, called answers.  This is the first byte of an
 * answer. */
enum answer {
    /* The receiver is alive and is reading the sender's messages. */
    ANSWER_PROGRESS,
    /* Asks the sender to switch to a new connection, because the receiver's TLS certificates or
     * keys have changed.  Simply closing the connection could lose messages in flight. */
    ANSWER_RENEW,
    /* Asks the other node to open a connection (to "call back").  Node A sends messages to node B
     * on this connection, but B cannot connect to A to send its own.  So B asks A to open a second
     * connection, on which B will send.
     *
     * The answer's first byte is `ANSWER_CALL + lane`, where `lane` is the kind of connection that
     * B needs: LANE_CONTROL or LANE_BULK.  A random 8-byte number follows, which A must present on
     * the new connection. */
    ANSWER_CALL,
};
enum { NONCE_ANSWER_SIZE = 1 + sizeof(uint64_t) };

/* On a peer connection, each batch of messages is preceded by its length, in this many bytes. */
enum { LENGTH_PREFIX_SIZE = 4 };

struct stream;
TAILQ_HEAD(streams, stream);

/* The state that all of this node's peer connections share. */
struct endpoint {
    struct transport_config config;
    char raft_addr[ADDRESS_MAX + 1]; /* The address that this node advertises to its peers. */
    char process[2 * sizeof(uint64_t) + 1]; /* The value of PROCESS_HEADER. */
    struct event_base *base;
    struct network_events events;
    /* True after transport_start.  Until then `events` is not set, and no connection is opened. */
    bool started;
    /* Runs on_iteration_end in transport.c, which sends the queued messages.  endpoint_wake
     * activates it. */
    struct event *iteration_end;
    uint64_t refusal_logged_ms;
    struct streams streams; /* The connections on which this node receives messages (inbound.c). */
    struct network_stats stats;
};

/* Schedules on_iteration_end (transport.c) for the end of the event loop's current iteration.  That
 * callback sends the queued messages, and reports failed connections to the node. */
void endpoint_wake(struct endpoint *endpoint);
/* Returns a counter that changes whenever this node's TLS certificates or shared TLS keys change.
 * Returns 0 without TLS. */
unsigned endpoint_tls_generation(const struct endpoint *endpoint);
/* Limits a recurring log line to one in ten seconds.  Returns true if the line may be logged now,
 * and then stores the current time in `*last_ms`. */
bool log_due(uint64_t *last_ms);

/* Accepts the peer's HTTP upgrade request, and replies with status 101.  The reply's body is an
 * envelope.  Returns the upgraded connection, or NULL if the peer has already closed it. */
struct http_tunnel *endpoint_upgrade(struct endpoint *endpoint, raft_id from,
                                     struct http_request *request,
                                     const struct http_tunnel_events *events);

/* Describes the peer that sends messages on a connection, as far as the connection and its HTTP
 * headers identify that peer. */
struct sender {
    /* The node id that each batch of messages on the connection must name as its sender, or 0 to
     * accept any node. */
    raft_id expected;
    /* The Raft address at which the sender says that it can be reached, or "" if it is unknown. */
    char raft_addr[ADDRESS_MAX + 1];
    uint64_t process; /* The random id of the sender's process, or 0 if it is unknown. */
};

/* Works out how many frames of `queue` fit into the next batch, and sets `*n_frames` to that
 * number, which is at least 1.  Returns the batch's size in bytes, including its header (the
 * envelope).  `queue` must not be empty. */
size_t body_size(const struct frame_queue *queue, uint32_t *n_frames);
/* Writes the envelope for `n_frames` frames from this node to the peer `to`.  `out` must have space
 * for ENVELOPE_SIZE bytes. */
void body_envelope(struct endpoint *endpoint, raft_id to, uint32_t n_frames, unsigned char *out);
/* Appends one batch of messages to `out`: an envelope for the peer `to`, and the first `n_frames`
 * frames of `queue`.  Those frames are removed from the queue. */
void body_write(struct endpoint *endpoint, raft_id to, struct frame_queue *queue, uint32_t n_frames,
                struct evbuffer *out);
/* Checks the envelope of a received batch of messages, and passes the messages to the node.  Takes
 * over the caller's reference to `body`.  If the result is VERDICT_REFUSED, `refusal` holds the
 * reason.  Otherwise `*from` is the sender's id. */
enum verdict body_deliver(struct endpoint *endpoint, struct blob *body, const struct sender *sender,
                          raft_id *from, struct refusal *refusal);

#endif
