/* peer_table.h - maps the id of each known peer to its address and its outgoing connections. */
#ifndef PEER_PEER_TABLE_H
#define PEER_PEER_TABLE_H

#include <auth/stance.h>
#include <base/limits.h>
#include <peer/frame_body.h>
#include <peer/outbound_link.h>
#include <peer/peer.h>
#include <raft/raft.h>

/* A call-back to a peer that cannot connect to this node (inbound.h, "Calling back"). */
struct peer_call {
    struct http_client *greeting; /* The HTTP request under way, or NULL if there is no attempt. */
    /* This node's ordinary link to the peer for the same kind of traffic (control or bulk).  The
     * call-back takes the peer's address and the connection settings from that link. */
    struct link *link;
    const struct peer_table *peers;
    uint64_t nonce;
    unsigned key, tls_generation;
};

struct peer_links {
    struct address address;
    struct link links[LANES];
    struct peer_call calls[LANES];
    /* The last time (clock_monotonic_ms) at which a read from this peer ended in the middle of a
     * batch of messages, or 0 if none has.  A recent time means that a large message is
     * arriving. */
    uint64_t partial_read_ms;
    bool has_greeted;
    enum auth_stance auth_stance; /* As stated in the peer's last accepted greeting. */
    struct peer_links *next_gone;
};

/* The table has space for MEMBERS_MAX members, plus the same number of nodes that were recently
 * removed or are about to join. */
enum { PEER_TABLE_MAX = 2 * MEMBERS_MAX };

struct peer_table {
    uint32_t n;
    struct peer_links *at[PEER_TABLE_MAX];
    /* A list of removed peers, which peer_table_free_gone frees at the end of the loop
     * iteration. */
    struct peer_links *gone;
};

/* Returns the peer with this id, or NULL if the peer is unknown. */
struct peer_links *peer_table_find(const struct peer_table *peers, raft_id id);
/* Adds a peer, or changes its address (host:port).  A change closes the outgoing connections.  An
 * invalid address is logged and ignored. */
void peer_table_set(struct peer_table *peers, struct endpoint *endpoint, raft_id id,
                    const char *address);
/* Removes a peer from the table.  Its memory stays valid until peer_table_free_gone, because the
 * caller may be running inside a callback of one of the peer's connections. */
void peer_table_forget(struct peer_table *peers, raft_id id);
void peer_table_free_gone(struct peer_table *peers);
void peer_table_fini(struct peer_table *peers);

#endif
