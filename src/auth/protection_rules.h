/* protection_rules.h - decides whether a node may start, and which peers it accepts.
 *
 * Callers only collect facts: about the occasion, the node's flags, its data, and a peer.  One
 * table in protection_rules.c has every rule. */
#ifndef AUTH_PROTECTION_RULES_H
#define AUTH_PROTECTION_RULES_H

#include <auth/stance.h>
#include <base/error_text.h>

#include <stdint.h>

/* The lowest byte of a set of facts is this node's stance, and the next one is the peer's. */
enum protection_fact {
    /* The occasion.  A join also has AT_PEER.  The other two also have AT_START. */
    AT_START = 1ULL << 16,
    AT_FOUNDING = 1ULL << 17, /* The node creates an empty cluster. */
    AT_CHECK = 1ULL << 18,    /* `holdfast server --check` */
    AT_PEER = 1ULL << 19,     /* A request has arrived on the raft port. */
    AT_JOIN = 1ULL << 20,

    /* The node's flags, whether --optional names them or not. */
    WITH_AUTH = 1ULL << 21,
    WITH_CLIENT_CERTS = 1ULL << 22, /* --tls-client-required */
    WITH_CLIENT_CA = 1ULL << 23,
    WITH_CLIENT_TLS = 1ULL << 24,
    WITH_PEER_TLS = 1ULL << 25, /* A cluster key, or certificates. */
    WITH_ROOT_TOKEN = 1ULL << 26,
    WITH_INSECURE = 1ULL << 27,
    WITH_WITNESS = 1ULL << 28,
    WITH_JOIN = 1ULL << 29, /* --join or --discover */
    OPTIONAL_AUTH = 1ULL << 30,
    OPTIONAL_CLIENT_TLS = 1ULL << 31,
    OPTIONAL_PEER_TLS = 1ULL << 32,

    /* What the flags require, in spite of --optional. */
    REQUIRES_LOGIN = 1ULL << 33, /* --auth or --tls-client-required */
    REQUIRES_CLIENT_TLS = 1ULL << 34,
    REQUIRES_PEER_TLS = 1ULL << 35,

    /* Other machines can reach the port. */
    EXPOSED_CLIENT_PORT = 1ULL << 36,
    EXPOSED_RAFT_PORT = 1ULL << 37,
    NEEDS_PEERS = 1ULL << 38, /* The node's flags or its data name other nodes. */

    /* The data has had --auth or --tls-client-required. */
    HAD_LOGIN = 1ULL << 39,
    /* The data has had this protection, and the flags neither keep it nor give it up. */
    DROPS_AUTH = 1ULL << 40,
    DROPS_CLIENT_CERTS = 1ULL << 41,
    DROPS_PEER_TLS = 1ULL << 42,
};

/* A rule applies if the facts have all bits of `all`, and no bit of `none`. */
struct protection_rule {
    uint64_t all, none;
    const char *text; /* May have the placeholders of struct protection_names. */
    /* For a warning, what to do.  For a rule about dropped protections, the missing flags. */
    const char *advice;
    bool only_warns;
};

/* Returns true if the node has a root token, but no flag requires a login or excuses its lack. */
bool protection_lacks_login_for_root_token(uint64_t facts);
/* Returns the facts about a request from a peer with the stance `theirs`. */
uint64_t protection_of_peer(uint64_t own_facts, enum auth_stance theirs);
/* Returns the first rule that refuses `facts`, or NULL. */
const struct protection_rule *protection_refusal(uint64_t facts);
/* Returns the next warning about `facts`, or NULL.  `previous` is NULL at first. */
const struct protection_rule *protection_warning(uint64_t facts,
                                                 const struct protection_rule *previous);

/* The values of {id}, {http_addr} and {raft_addr}.  {http_host} and {raft_host} are the hosts in
 * those addresses.  A rule for peers uses only {raft_addr}, so the others may then be NULL. */
struct protection_names {
    const char *id, *http_addr, *http_host, *raft_addr, *raft_host;
};

void protection_explain(const struct protection_rule *rule, const struct protection_names *names,
                        struct error_text *why);

#endif
