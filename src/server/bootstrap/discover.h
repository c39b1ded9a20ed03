/* discover.h - finding the other nodes by a name, and agreeing on the set that bootstraps a
 * cluster.
 *
 * What a node does is decided by one function without I/O, discovery_decide, once a round.  In a
 * round the name is looked up, and every address found is sent GET /raft/whois on the raft port.
 * discover_rules.c has the rules, and the proof that they cannot lead to two clusters.
 *
 * Example with --expect=3 and DNS returning A, B and C, as seen by A:
 *
 *   round 1  B and C are waiting             wait: the lookup must be confirmed
 *   round 2  the same addresses              wait: A is now ready for {A, B, C}
 *   round 3  B and C are ready for that set  bootstrap */
#ifndef SERVER_BOOTSTRAP_DISCOVER_H
#define SERVER_BOOTSTRAP_DISCOVER_H

#include <holdfast/limits.h>
#include <holdfast/lookup.h>
#include <holdfast/options.h>
#include <holdfast/values.h>

enum { CONTACTS_MAX = 32 };

/* Addresses of possible nodes: IP:port, sorted, without duplicates. */
struct contacts {
    uint32_t n;
    uint32_t total; /* found; more than n only where that is CONTACTS_MAX */
    char at[CONTACTS_MAX][ADDRESS_MAX + 1];
};

/* A name that is not there, or not yet, is found at no address. */
struct discover_query {
    struct discover_source source;
    char server[ADDRESS_MAX + 1]; /* IP:port, or "" for those of resolv.conf */
    bool good;                    /* else DNS could not be asked: see `why` */
    struct contacts found;
    char why[WHY_MAX];
};
/* Asks DNS, off the event loop; `done` gets a struct discover_query.  Returns as lookup_start. */
struct lookup *discover_lookup(struct event_base *base, const struct options *options,
                               lookup_done_fn *done, void *arg);

enum whois_kind {
    WHOIS_NONE,    /* none, or not that of a Holdfast node */
    WHOIS_WAITING, /* a node that belongs to no cluster yet; also this node itself */
    WHOIS_MEMBER,  /* a node with a data directory */
};

struct whois_reply {
    enum whois_kind kind;
    char contact[ADDRESS_MAX + 1];   /* the address that was asked */
    char raft_addr[ADDRESS_MAX + 1]; /* its --raft-addr */
    uint64_t nonce;                  /* of a waiting node: random, per process */
    uint64_t cluster;                /* a member's */
    uint32_t expect;                 /* of a waiting node: its --expect, or 0 */
    struct address_list set; /* the first members: proposed by a waiting node, or recorded by a
                              * member */
    bool vacant; /* of a member: this node is one of the first members and has never started */
};

enum { REPLIES_MAX = 2 * CONTACTS_MAX };

/* One round.  All its requests were sent after the previous round's decision. */
struct round {
    struct contacts seen;
    uint32_t n;
    struct whois_reply replies[REPLIES_MAX];
};

/* The state that a waiting node keeps between rounds. */
struct discovery {
    const char *raft_addr;
    uint64_t nonce;
    uint32_t expect;           /* 0: joins only */
    struct address_list ready; /* announced to all that ask; n = 0: none */
    struct address_list left;  /* announced before; others may still rely on it */
    struct contacts before;    /* of the last round */
    bool has_previous;
    struct contacts known; /* where the nodes of `ready` and `left` were met */
};

enum discovery_verdict {
    DISCOVERY_WAIT,      /* for what `why` says */
    DISCOVERY_BOOTSTRAP, /* with discovery->ready as the first members */
    DISCOVERY_JOIN,      /* the cluster of any node that answered as a member */
};

/* `why` has WHY_MAX bytes, and is always set. */
enum discovery_verdict discovery_decide(struct discovery *discovery, const struct round *round,
                                        char *why);

#endif
