/* frame_body.h - bodies between nodes, and what all connections to and from peers share.
 *
 * A body is an envelope and frames (docs/internals/PROTOCOL.md). */
#ifndef PEER_FRAME_BODY_H
#define PEER_FRAME_BODY_H

#include "claim.h"
#include "frame_queue.h"
#include "own_claim.h"

#include <holdfast/blob.h>
#include <holdfast/http.h>
#include <holdfast/limits.h>
#include <holdfast/peer.h>
#include <holdfast/raft.h>

#include <bsd/sys/queue.h>
#include <event2/buffer.h>
#include <event2/event.h>

#define STREAM_PROTOCOL "holdfast" /* in the Upgrade header of greetings */
#define PROCESS_HEADER "Holdfast-Process" /* tells apart processes that have one identity */
#define CLAIM_HEADER "Holdfast-Claim" /* the sender's claim against a copy of itself (claim.h) */
#define RIVAL_HEADER "Holdfast-Rival" /* the claim of a copy of the receiver, passed on */

/* The code of the error 503 for a greeting that must wait for the incumbent (incumbent.h). */
#define CONTESTED_CODE "contested"

/* The bytes that the receiver of a stream sends. */
enum answer {
    ANSWER_PROGRESS,
    ANSWER_RENEW, /* its certificates or keys have changed since it called back */
    ANSWER_CALL,  /* plus a lane, and followed by a ticket: it asks for a call back */
    ANSWER_PADDING = ANSWER_CALL + LANES, /* the whole padding has arrived */
    ANSWER_CHALLENGE, /* followed by a rival's claim; it wants the sender's claim as a body */
};
enum { TICKET_ANSWER_SIZE = 1 + sizeof(uint64_t), CHALLENGE_ANSWER_SIZE = 1 + CLAIM_SIZE };

enum { LENGTH_PREFIX_SIZE = 4 }; /* of the length before each body of a stream */
/* In place of a length, it announces PADDING_BYTES that the receiver confirms and drops. */
#define PADDING_PREFIX UINT32_C(0x80000000)
enum { PADDING_BYTES = 9216 }; /* the largest packet of common networks */

struct stream;
TAILQ_HEAD(streams, stream);

/* This node's end of all its peer connections. */
struct endpoint {
    struct transport_config config;
    char raft_addr[ADDRESS_MAX + 1]; /* where peers reach this node */
    struct own_claim own;
    struct event_base *base;
    struct network_events events;
    bool started; /* `events` is valid, and links may connect */
    uint64_t started_ms;
    struct event *iteration_end; /* activated manually */
    uint64_t refusal_logged_ms;
    struct streams streams; /* from other nodes (inbound.c) */
    struct network_stats stats;
};

/* Runs the end of the loop iteration, which sends queued frames and reports losses. */
void endpoint_wake(struct endpoint *endpoint);
/* Changes with the certificates or keys. */
unsigned endpoint_tls_generation(const struct endpoint *endpoint);
/* Limits a log line to one in ten seconds. */
bool log_due(uint64_t *last_ms);

/* The headers with which this process describes itself in a greeting, or in its acceptance. */
struct process_headers {
    struct http_header at[2];
    size_t n;
    char process[2 * sizeof(uint64_t) + 1], claim[CLAIM_TEXT_SIZE];
};
void endpoint_describe_process(const struct endpoint *endpoint, struct process_headers *out);

/* Accepts the greeting of the peer `from`, and takes its connection over; as http_reply_tunnel. */
struct http_tunnel *endpoint_upgrade(struct endpoint *endpoint, raft_id from,
                                     struct http_request *request,
                                     const struct http_tunnel_events *events);

/* The sender of a body, as far as its envelope does not say it. */
struct sender {
    raft_id expected;                /* 0: any node */
    char raft_addr[ADDRESS_MAX + 1]; /* "": unknown */
    uint64_t process;                /* 0: unknown */
};

/* The size of the next body from the queue, and the number of its frames: at least one. */
size_t body_size(const struct frame_queue *queue, uint32_t *n_frames);
/* Writes ENVELOPE_SIZE bytes. */
void body_envelope(struct endpoint *endpoint, raft_id to, uint32_t n_frames, unsigned char *out);
/* Appends an envelope to `to` and the first n_frames of the queue, which leave it. */
void body_write(struct endpoint *endpoint, raft_id to, struct frame_queue *queue, uint32_t n_frames,
                struct evbuffer *out);
/* Hands a body to the node, and takes its reference.  `from` is valid if it was not refused, `why`
 * (REFUSAL_MAX bytes) if it was. */
enum verdict body_deliver(struct endpoint *endpoint, struct blob *body, const struct sender *sender,
                          raft_id *from, char *why);

#endif
