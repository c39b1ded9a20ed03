/* discover_rules.h - decides whether a node with --discover bootstraps a cluster, joins one, or
 * keeps waiting.  The node decides after each round, in which it has looked up the other nodes in
 * DNS and asked each for its state (discover.h).  The decision does no I/O, so tests can simulate
 * many nodes. */
#ifndef SERVER_BOOTSTRAP_DISCOVER_RULES_H
#define SERVER_BOOTSTRAP_DISCOVER_RULES_H

#include "discover_dns.h"

#include <holdfast/limits.h>
#include <holdfast/values.h>

#include <stdbool.h>

/* What kind of node has answered GET /raft/whois. */
enum whois_kind {
    WHOIS_NONE, /* No valid answer has come from a Holdfast node. */
    /* A node that is still looking for a cluster.  That may be the asking node itself. */
    WHOIS_WAITING,
    WHOIS_MEMBER, /* A node that belongs to a cluster, and has a data directory. */
};

struct whois_reply {
    enum whois_kind kind;
    char contact[ADDRESS_MAX + 1];   /* The address to which the request was sent. */
    char raft_addr[ADDRESS_MAX + 1]; /* The --raft-addr of the node that answered. */
    /* Only for WHOIS_WAITING: a random number that identifies the answering process.  It lets a
     * node recognize its own answer. */
    uint64_t nonce;
    uint64_t cluster; /* Only for WHOIS_MEMBER: the id of the answering node's cluster. */
    /* Only for WHOIS_WAITING: the value of the answering node's --expect flag, or 0 if the flag was
     * not given. */
    uint32_t expect;
    /* The raft addresses of a cluster's initial members.  For WHOIS_MEMBER, the answering node's
     * cluster began with these members.  For WHOIS_WAITING, the answering node offers to form a new
     * cluster with these members, and an empty list means that it makes no offer. */
    struct address_list set;
    /* Only for WHOIS_MEMBER: true if the asking node is one of the cluster's initial members, and
     * the cluster is still waiting for that node to start for the first time. */
    bool vacant;
};

enum { REPLIES_MAX = 2 * CONTACTS_MAX };

/* The results of one round of discovery: the addresses that DNS returned (`seen`), and the `n`
 * replies to GET /raft/whois.
 *
 * Rounds must not overlap: send this round's requests only after discovery_decide has returned for
 * the previous round.  Acting on an older reply could create two clusters. */
struct round {
    struct contacts seen;
    uint32_t n;
    struct whois_reply replies[REPLIES_MAX];
};

/* What a node that is looking for its cluster remembers from one round of discovery to the next. */
struct discovery {
    const char *raft_addr;
    uint64_t nonce;
    uint32_t expect; /* The value of --expect.  With 0, the node only joins an existing cluster. */
    /* The nodes with which this node is ready to form a new cluster, or an empty list.  This node
     * announces the list in its replies to GET /raft/whois. */
    struct address_list ready;
    /* An earlier value of `ready`, which this node announced and then withdrew.  The other nodes in
     * this list may still act on the old announcement. */
    struct address_list withdrawn;
    /* The addresses that DNS returned in the previous round, if `has_previous` is set. */
    struct contacts before;
    bool has_previous;
    /* The addresses to query in the next round even if DNS no longer returns them, so that this
     * node keeps hearing from the nodes in `ready` and `withdrawn`. */
    struct contacts known;
};

enum discovery_verdict {
    DISCOVERY_WAIT, /* Run another round.  `why` says what is missing. */
    /* Create a cluster whose initial members are the nodes in `discovery->ready`. */
    DISCOVERY_BOOTSTRAP,
    DISCOVERY_JOIN, /* Join the existing cluster that some of the answering nodes belong to. */
};

/* Returns true if any reply in `round` comes from a member of an existing cluster. */
bool discovery_found_member(const struct round *round);

/* Returns true if `round` shows that a cluster of `n_nodes` nodes has lost all its data, and can
 * only wait for a restored backup.  All of these must hold:
 *
 *   - Every address that the DNS lookup returned has answered.
 *   - At least `n_nodes` different nodes have answered.
 *   - No node has data.
 *   - Every node reports that it will only join a cluster, and not create one. */
bool discovery_found_all_empty(const struct round *round, uint32_t n_nodes);

/* Returns 0 unless discovery_found_all_empty is true.  Otherwise returns a number that identifies
 * this loss of all data, and is computed from the nonces of the empty nodes.
 *
 * A node gets data only by restarting, which changes its nonce, or by ending its search for a
 * cluster.  So if two rounds give the same id, no cluster has run on these nodes in between. */
uint64_t discovery_loss_id(const struct round *round, uint32_t n_nodes);

/* Returns true if this node may join the cluster of a donor, an extra node that serves a restored
 * backup (donor.h).  `donor` points to the donor's reply in `round`.  `n_nodes` is the value of
 * --expect.
 *
 * Joining is allowed if another node has already joined the donor, or if only the donor has data.
 * It is never allowed if a member of another cluster has replied. */
bool discovery_may_join_donor(const struct round *round, const struct whois_reply *donor,
                              uint32_t n_nodes);

/* Decides from the results of `round` what this node does next, and updates `discovery`.  If the
 * verdict is DISCOVERY_WAIT, `why` (WHY_MAX bytes) receives the reason, for the log. */
enum discovery_verdict discovery_decide(struct discovery *discovery, const struct round *round,
                                        char *why);

#endif
