/* envelope.h - the envelope, a header that identifies the sender and the receiver of messages
 * between nodes.
 *
 * A node opens a connection to a peer with an HTTP upgrade, and then sends batches of messages on
 * it.  Each batch, called a body, is an envelope followed by one frame per message (frame.h).  For
 * example, a body from node 1 to node 2:
 *
 *   envelope (1 -> 2) | FRAME_RAFT: append, 2 records | FRAME_RAFT: heartbeat */
#ifndef WIRE_FRAME_ENVELOPE_H
#define WIRE_FRAME_ENVELOPE_H

#include <base/err.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <wire/node_identity.h>

enum { ENVELOPE_SIZE = 64 };

struct envelope {
    uint64_t cluster; /* The id of the sender's cluster. */
    raft_id from, to;
    /* The random id of the sender's data directory.  It changes if the sender loses its disk. */
    unsigned char incarnation[INCARNATION_SIZE];
    uint32_t n_frames;
    uint16_t cluster_version; /* The highest cluster version that the sender's program supports. */
    /* envelope_decode sets this if the sender knows a later frame version than this program.  The
     * receiver then skips frames of unknown types. */
    bool has_newer_frames;
    /* The sender's advertised address, or NULL.  The address is not part of the encoded envelope,
     * but travels in an HTTP header. */
    const char *raft_addr;
};

void envelope_encode(const struct envelope *envelope, unsigned char out[ENVELOPE_SIZE]);
/* Returns ERR_BAD_REQUEST if the bytes are not a valid envelope, or if the sender and this program
 * have no version of the frame format in common.  `why` then points to a static string that says
 * what is wrong. */
MUST_CHECK enum err envelope_decode(struct slice bytes, struct envelope *out, const char **why);
/* Returns true if `bytes` begin like the envelope of any release. */
bool envelope_has_magic(struct slice bytes);

#endif
