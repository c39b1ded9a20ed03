/* nodes.h - the endpoints of a client handle, which of them leads, and which to ask next.
 *
 * Hold the handle's lock when calling a function that takes `struct nodes`.  The URLs and their
 * number never change, so nodes_init, nodes_may_send and nodes_find_endpoint need no lock. */
#ifndef CLIENT_NODES_H
#define CLIENT_NODES_H

#include <base/error_text.h>
#include <holdfast/client.h>

enum {
    /* After a node has served a request, the client assumes for this long that the node is ready,
     * and does not check with GET /readyz before sending it requests. */
    READY_MS = 2000,
};

struct known_node {
    char url[HOLDFAST_URL_MAX];
    /* The node has failed, so other nodes are tried first until this time (clock_boot_ms). */
    uint64_t avoid_until_ms;
    /* Until this time, the node gets requests without a readiness check first. */
    uint64_t ready_until_ms;
};

struct nodes {
    struct known_node slots[HOLDFAST_ENDPOINTS_MAX];
    uint32_t n_endpoints;
    uint32_t preferred;            /* The slot of the node that answered most recently. */
    char leader[HOLDFAST_URL_MAX]; /* The leader's base URL, or "" if the leader is not known. */
    /* True if requests carry a token that must not cross the network in plain text.  Plain HTTP is
     * then allowed only to this machine. */
    bool protect_token;
};

/* Parses one entry of a list of endpoints, and writes it to `out` as "scheme://host:port".
 * `before` is the parsed previous entry, or "" for the first entry.  A missing scheme, host
 * or port is that of `before`.  Returns false, with a message in `why`, if the entry is invalid. */
bool url_parse(const char *text, size_t size, const char *before, char out[HOLDFAST_URL_MAX],
               struct error_text *why);
bool url_is_https(const char *url);
/* Fills `nodes` from the list of endpoints.  If `tls` is true, the default scheme is https.  The
 * caller must already have set nodes->protect_token.  On failure, returns
 * false with a message in `why`. */
bool nodes_init(struct nodes *nodes, const char *endpoints, bool tls, struct error_text *why);
/* Returns false, with a message in `why`, if a request to `url` would send the token to another
 * machine in plain text. */
bool nodes_may_send(const struct nodes *nodes, const char *url, struct error_text *why);
/* Returns true if `text`, a URL in a response from the node `from`, is one of the endpoints, and
 * then writes it to `out` as "scheme://host:port". */
bool nodes_find_endpoint(const struct nodes *nodes, const char *from, const char *text,
                         char out[HOLDFAST_URL_MAX]);
void nodes_set_leader(struct nodes *nodes, const char *url);
/* Records that the node has answered, so that it is preferred from now on.  `ready` is true if the
 * response also shows that the node can serve requests. */
void nodes_on_response(struct nodes *nodes, const char *url, bool ready, uint64_t now_ms);
/* Records that the node failed or was not ready.  It is then tried last for a while, and no longer
 * counts as the leader. */
void nodes_on_failure(struct nodes *nodes, const char *url, uint64_t now_ms);

/* A call tries the known nodes one after another, and one pass over all of them is a round.  This
 * struct lists the nodes that were asked in the current round, so that none is asked twice. */
struct round {
    char asked[HOLDFAST_ENDPOINTS_MAX][HOLDFAST_URL_MAX];
    uint32_t n_asked;
};
void round_add(struct round *round, const char *url);
/* Writes to `out` the URL of the next node to ask, skipping the nodes that are already in `round`.
 * Returns false if no node is left.  The leader comes first if `leader_first` is true, then the
 * node that answered most recently.  Nodes that failed recently come last. */
bool nodes_pick(const struct nodes *nodes, const struct round *round, bool leader_first,
                uint64_t now_ms, char out[HOLDFAST_URL_MAX]);
/* Returns true if the node has served a request so recently that it needs no readiness check before
 * the next one. */
bool nodes_is_ready(const struct nodes *nodes, const char *url, uint64_t now_ms);

#endif
