/* peer_table.h - the table of peers. */
#ifndef PEER_PEER_TABLE_H
#define PEER_PEER_TABLE_H

#include "frame_body.h"
#include "outbound_link.h"

#include <holdfast/limits.h>
#include <holdfast/peer.h>
#include <holdfast/raft.h>

/* This node calls a peer back (inbound.c). */
struct peer_call {
    struct http_client *greeting; /* NULL: no call is under way */
    struct link *link;            /* this node's own, on the same lane */
    const struct peer_table *peers;
    uint64_t ticket;
    unsigned key, tls_generation;
};

struct peer_links {
    struct address address;
    struct link links[LANES];
    struct peer_call calls[LANES];
    uint64_t partial_read_ms; /* when a part of a body last arrived from it; 0: never */
    struct peer_links *next_gone;
};

/* Members, and as many that were members until lately or are not in the configuration yet. */
enum { PEER_TABLE_MAX = 2 * MEMBERS_MAX };

struct peer_table {
    uint32_t n;
    struct peer_links *at[PEER_TABLE_MAX];
    struct peer_links *gone; /* forgotten, to be freed at the end of the loop iteration */
};

struct peer_links *peer_table_find(const struct peer_table *peers, raft_id id); /* NULL: unknown */
/* Adds a peer or changes its address (host:port). */
void peer_table_set(struct peer_table *peers, struct endpoint *endpoint, raft_id id,
                    const char *address);
/* The peer's links stay valid until peer_table_free_gone, because a link may be the caller. */
void peer_table_forget(struct peer_table *peers, raft_id id);
void peer_table_free_gone(struct peer_table *peers);
void peer_table_fini(struct peer_table *peers);

#endif
