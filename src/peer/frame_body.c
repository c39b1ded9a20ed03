/* frame_body.c - builds and receives bodies, the units in which nodes exchange messages.  A body is
 * an envelope that names sender and receiver, followed by frames.
 *
 * For sending, this file packs as many queued frames as fit into one body.  On receipt, it checks
 * the envelope and passes the frames to the node. */
#include <peer/frame_body.h>

#include <base/err.h>
#include <base/log.h>
#include <base/os/clock.h>
#include <base/panic.h>
#include <base/slice.h>
#include <tls/tls.h>
#include <wire/cluster_version.h>
#include <wire/frame/envelope.h>
#include <wire/node_identity.h>

#include <inttypes.h>
#include <string.h>

enum {
    LOG_INTERVAL_MS = 10 * 1000,
    /* The size limit for a body, unless a single message is larger.  The receiver handles a body
     * only when all of it has arrived.  So on a slow link, a large body would delay the messages at
     * its start. */
    BODY_BYTES = 1024 * 1024,
};

void endpoint_wake(struct endpoint *endpoint)
{
    event_active(endpoint->iteration_end, EV_TIMEOUT, 0);
}

unsigned endpoint_tls_generation(const struct endpoint *endpoint)
{
    return endpoint->config.tls != NULL ? tls_generation(endpoint->config.tls) : 0;
}

bool log_due(uint64_t *last_ms)
{
    uint64_t now_ms = clock_monotonic_ms();
    if (*last_ms != 0 && now_ms - *last_ms < LOG_INTERVAL_MS)
        return false;
    *last_ms = now_ms;
    return true;
}

/* ---- Sending */

size_t body_size(const struct frame_queue *queue, uint32_t *n_frames)
{
    size_t size = ENVELOPE_SIZE;
    uint32_t n = 0;
    for (; n < queue->n; n++) {
        size_t frame_size = frame_queue_at(queue, n)->size;
        if (n > 0 && size + frame_size > BODY_BYTES)
            break;
        size += frame_size;
    }
    *n_frames = n;
    return size;
}

void body_envelope(struct endpoint *endpoint, raft_id to, uint32_t n_frames, unsigned char *out)
{
    struct envelope envelope = { .cluster = endpoint->config.cluster,
                                 .from = endpoint->config.self,
                                 .to = to,
                                 .n_frames = n_frames,
                                 .cluster_version = cluster_version_supported() };
    memcpy(envelope.incarnation, endpoint->config.incarnation, INCARNATION_SIZE);
    envelope_encode(&envelope, out);
    endpoint->stats.bytes_out += ENVELOPE_SIZE;
}

void body_write(struct endpoint *endpoint, raft_id to, struct frame_queue *queue, uint32_t n_frames,
                struct evbuffer *out)
{
    unsigned char head[ENVELOPE_SIZE];
    body_envelope(endpoint, to, n_frames, head);
    require_memory(evbuffer_add(out, head, sizeof head) == 0);
    size_t before = evbuffer_get_length(out);
    for (uint32_t i = 0; i < n_frames; i++)
        http_add_blob(out, frame_queue_pop(queue));
    if (n_frames > 0)
        endpoint->stats.bodies_out++;
    endpoint->stats.frames_out += n_frames;
    endpoint->stats.bytes_out += evbuffer_get_length(out) - before;
}

/* ---- Receiving */

struct http_tunnel *endpoint_upgrade(struct endpoint *endpoint, raft_id from,
                                     struct http_request *request,
                                     const struct http_tunnel_events *events)
{
    const struct http_header headers[] = { { "Upgrade", STREAM_PROTOCOL },
                                           { "Connection", "Upgrade" },
                                           { PROCESS_HEADER, endpoint->process } };
    unsigned char envelope[ENVELOPE_SIZE];
    body_envelope(endpoint, from, 0, envelope);
    return http_reply_tunnel(request, headers, 3, slice_of(envelope, sizeof envelope), events);
}

static enum verdict decode_and_deliver(struct endpoint *endpoint, struct blob *body,
                                       const struct sender *sender, struct envelope *envelope,
                                       struct refusal *refusal)
{
    const char *error;
    if (envelope_decode(blob_slice(body), envelope, &error) != OK) {
        refusal_set(refusal, REFUSED_OTHER, "%s", error);
        return VERDICT_REFUSED;
    }
    if (sender->expected != 0 && envelope->from != sender->expected) {
        refusal_set(refusal, REFUSED_OTHER, "the sender is not the expected node");
        return VERDICT_REFUSED;
    }
    envelope->raft_addr = sender->raft_addr[0] != '\0' ? sender->raft_addr : NULL;
    if (envelope->n_frames > 0)
        endpoint->stats.bodies_in++;
    endpoint->stats.frames_in += envelope->n_frames;
    endpoint->stats.bytes_in += body->size;
    struct slice frames = slice_of(body->data + ENVELOPE_SIZE, body->size - ENVELOPE_SIZE);
    return endpoint->events.on_body(endpoint->events.arg, envelope, body, frames, refusal);
}

enum verdict body_deliver(struct endpoint *endpoint, struct blob *body, const struct sender *sender,
                          raft_id *from, struct refusal *refusal)
{
    struct envelope envelope = { 0 };
    enum verdict verdict = decode_and_deliver(endpoint, body, sender, &envelope, refusal);
    blob_unref(body);
    *from = envelope.from;
    if (verdict == VERDICT_REFUSED) {
        endpoint->stats.refused_in++;
        if (log_due(&endpoint->refusal_logged_ms))
            log_recurring(LOG_LEVEL_WARN, "refused a peer", "peer=%016" PRIx64 " why=\"%s\"",
                          envelope.from, refusal->why.text);
    }
    return verdict;
}
