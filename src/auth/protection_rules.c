/* protection_rules.c - the table of all rules for protections.
 *
 * Protections are flags of a node, but one node that lacks them opens the whole cluster.  So a node
 * does not start with a protection that is half set up, or with less than its data has had.  A new
 * member has no data yet, so its peers refuse it instead.  Both sides of a link apply the same
 * rules, because data flows over a link as soon as its receiver accepts it.
 *
 * --insecure says that the network and the machine's users are trusted.  It gives up no protection
 * that the data has had, because many nodes always need it, such as those behind a proxy for TLS.
 * Only --optional does that. */
#include <auth/protection_rules.h>

#include <stddef.h>
#include <string.h>

#define OWN(stance) ((uint64_t)(stance))
#define PEER(stance) ((uint64_t)(stance) << 8)
#define BOTH_UPGRADING (1ULL << 63)

#define NEW_CLIENT_CERTIFICATE                                                                     \
    "a certificate (holdfast cert init; holdfast cert issue {id} {http_host}) and add "            \
    "--tls-cert={id}.crt --tls-key={id}.key"
#define OPEN_CLIENT_PORT                                                                           \
    "other machines can reach the client port at {http_addr}, and could use it without a "         \
    "credential: create a token (holdfast keygen > root.token) and add --auth "                    \
    "--root-token-file=root.token"
#define OR_INSECURE "; or, if only trusted clients can reach it, add --insecure"
#define OPEN_RAFT_PORT                                                                             \
    "other machines can reach the raft port of {raft_addr}, and could read and change all data: "
#define ANY_USER "any user of this machine could pose as a node and read all data without a login: "
#define ADD_KEY                                                                                    \
    "create a key (holdfast keygen cluster.key), and give all nodes "                              \
    "--cluster-key-file=cluster.key; in a running cluster, first restart each node with the key "  \
    "and --optional=peer-tls --insecure, then each without these two flags; or, if all users are " \
    "trusted, add --insecure"
#define SAME_LOGIN                                                                                 \
    ": give --auth to all nodes or to none, or else --tls-client-required; in a running cluster, " \
    "begin with --optional=auth or --optional=client-tls"
#define SAME_ROLES                                                                                 \
    ": give --auth to all nodes or to none; in a running cluster, begin with --auth "              \
    "--optional=auth"

#define AUTH_FLAGS                                                                                 \
    "--auth --root-token-file=root.token (for a new token: umask 077; holdfast keygen > "          \
    "root.token)"
#define CERTS_FLAGS "--tls-client-required and its TLS files, or with --auth"
#define KEY_FLAGS "--cluster-key-file=cluster.key (for a new key: holdfast keygen cluster.key)"
#define AUTH_OPTIONAL "--auth --optional=auth"
#define CERTS_OPTIONAL "--tls-client-required --optional=client-tls"
#define KEY_OPTIONAL "that key and --optional=peer-tls"
#define DROPPED(flags, to_give_up)                                                                 \
    "this data comes from a cluster that requires authentication, and with these flags anyone "    \
    "who reaches this node could read it: start the node with " flags "; or, to give up that "     \
    "protection, start it once with " to_give_up,                                                  \
        flags

/* A witness has no state, so it does not know of `etcdctl auth enable`. */
#define EXCUSES_ROOT_TOKEN (WITH_AUTH | WITH_CLIENT_CERTS | WITH_INSECURE | WITH_WITNESS)

/* The first rule that applies gives the message, so a special case precedes its general one. */
static const struct protection_rule rules[] = {
    /* A flag that lacks its partner. */
    { AT_START | OPTIONAL_PEER_TLS, WITH_PEER_TLS,
      .text = "optional names peer-tls: add cluster-key-file or peer-cert, or remove it" },
    { AT_START | OPTIONAL_CLIENT_TLS, WITH_CLIENT_TLS,
      .text = "optional names client-tls: add tls-cert and tls-key, or remove it" },
    { AT_START | OPTIONAL_AUTH, WITH_AUTH,
      .text = "optional names auth: add the option auth, or remove it" },
    { AT_START | WITH_CLIENT_CA, WITH_AUTH | WITH_CLIENT_CERTS,
      .text = "tls-client-ca alone refuses nobody: add tls-client-required to admit only clients "
              "with a certificate, or auth to give each its own roles" },
    /* Later starts cannot be refused: `etcdctl auth disable` would keep every node down.  A witness
     * needs the token for `holdfast reload`. */
    { AT_FOUNDING | WITH_ROOT_TOKEN, EXCUSES_ROOT_TOKEN,
      .text = "--root-token-file alone refuses nobody: add --auth; or, if clients need no token "
              "until etcdctl auth enable, add --auth --optional=auth, or --insecure" },

    /* Tokens that cross the network in plain text. */
    { AT_START | EXPOSED_CLIENT_PORT | WITH_AUTH | OPTIONAL_CLIENT_TLS, WITH_INSECURE,
      .text = "while client-tls is optional, clients can send their tokens in plain text: add "
              "--insecure until it is required" },
    { AT_START | EXPOSED_CLIENT_PORT | WITH_AUTH, REQUIRES_CLIENT_TLS | WITH_INSECURE,
      .text = "clients would send their tokens to {http_addr} in plain text: "
              "create " NEW_CLIENT_CERTIFICATE "; or, behind a load balancer that terminates TLS "
              "for this node, add --insecure" },

    /* A raft port that is open to other machines. */
    { AT_START | EXPOSED_RAFT_PORT | OPTIONAL_PEER_TLS, WITH_INSECURE,
      .text = "while peer-tls is optional, other machines can read and change all data through "
              "the raft port: add --insecure until it is required" },
    { AT_START | EXPOSED_RAFT_PORT | WITH_JOIN, REQUIRES_PEER_TLS | WITH_INSECURE,
      .text = OPEN_RAFT_PORT "start this node with the members' configuration; copy their key and "
                             "add --cluster-key-file=cluster.key, or their CA certificate and add "
                             "--peer-ca, --peer-cert and --peer-key; if they run with --insecure, "
                             "add that" },
    { AT_START | EXPOSED_RAFT_PORT, REQUIRES_PEER_TLS | WITH_INSECURE,
      .text = OPEN_RAFT_PORT "create a key (holdfast keygen cluster.key), copy it to all nodes, "
                             "and add --cluster-key-file=cluster.key; or use certificates "
                             "(holdfast cert init; holdfast cert issue {id} {raft_host}) and add "
                             "--peer-cert={id}.crt --peer-key={id}.key --peer-ca=ca.crt; or, on a "
                             "fully trusted network, add --insecure" },

    /* A client port that is open to other machines. */
    { AT_START | EXPOSED_CLIENT_PORT | WITH_AUTH, REQUIRES_LOGIN | WITH_INSECURE,
      .text = "while auth is optional, other machines can use the client port without a "
              "credential: add --insecure until it is required" },
    { AT_START | EXPOSED_CLIENT_PORT | WITH_CLIENT_CERTS, REQUIRES_LOGIN | WITH_INSECURE,
      .text = "while client-tls is optional, other machines can use the client port without a "
              "credential: add --insecure until it is required" },
    { AT_START | EXPOSED_CLIENT_PORT | WITH_CLIENT_TLS, REQUIRES_LOGIN | WITH_INSECURE,
      .text = OPEN_CLIENT_PORT OR_INSECURE },
    { AT_START | EXPOSED_CLIENT_PORT, REQUIRES_LOGIN | WITH_INSECURE,
      .text = OPEN_CLIENT_PORT ", and " NEW_CLIENT_CERTIFICATE OR_INSECURE },

    /* Less protection than the data has had: at a start, and for a restore.  After `etcdctl auth
     * enable`, clients must log in without any flag.  Peer TLS matters only for data that is closed
     * to some clients. */
    { DROPS_AUTH | DROPS_PEER_TLS, STANCE_WAIVED,
      DROPPED(AUTH_FLAGS " and " KEY_FLAGS, AUTH_OPTIONAL), false },
    { DROPS_AUTH, STANCE_WAIVED, DROPPED(AUTH_FLAGS, AUTH_OPTIONAL), false },
    { DROPS_CLIENT_CERTS | DROPS_PEER_TLS, STANCE_WAIVED,
      DROPPED(CERTS_FLAGS " and " KEY_FLAGS, CERTS_OPTIONAL), false },
    { DROPS_CLIENT_CERTS, STANCE_WAIVED, DROPPED(CERTS_FLAGS, CERTS_OPTIONAL), false },
    { DROPS_PEER_TLS | HAD_LOGIN, 0, DROPPED(KEY_FLAGS, KEY_OPTIONAL), false },
    { DROPS_PEER_TLS | OWN(STANCE_WAIVED), 0, DROPPED(KEY_FLAGS, KEY_OPTIONAL), false },

    /* Clients must log in, but peers need not, and a peer gets all data. */
    { AT_START | NEEDS_PEERS | REQUIRES_LOGIN | OPTIONAL_PEER_TLS, WITH_INSECURE,
      .text = ANY_USER "add --insecure while peer-tls is optional; when all nodes have the key, "
                       "restart each without --optional=peer-tls and --insecure" },
    { AT_START | NEEDS_PEERS | REQUIRES_LOGIN, REQUIRES_PEER_TLS | WITH_INSECURE,
      .text = ANY_USER ADD_KEY },
    { AT_PEER | REQUIRES_LOGIN, REQUIRES_PEER_TLS | WITH_INSECURE,
      .text = "the node at {raft_addr} requires a login of its clients, and cannot authenticate "
              "other nodes: restart it with --cluster-key-file=FILE, and give all nodes that key" },
    /* `etcdctl auth enable` needs no restart, so it cuts no link between the members. */
    { AT_JOIN | OWN(STANCE_WAIVED), REQUIRES_PEER_TLS | WITH_INSECURE,
      .text = "after etcdctl auth enable, a member admits new nodes only if it can authenticate "
              "them: create a key (holdfast keygen cluster.key), and give all nodes "
              "--cluster-key-file=cluster.key, at first with --optional=peer-tls --insecure; or, "
              "if all users are trusted, give the members --insecure" },

    /* One of two peers would serve the other's data to clients that the other refuses. */
    { AT_PEER | OWN(STANCE_LOGIN) | PEER(STANCE_OPEN), OWN(STANCE_WAIVED) | PEER(STANCE_WAIVED),
      .text = "the node at {raft_addr} requires authentication of clients" SAME_LOGIN },
    { AT_PEER | OWN(STANCE_OPEN) | PEER(STANCE_LOGIN), OWN(STANCE_WAIVED) | PEER(STANCE_WAIVED),
      .text = "the node at {raft_addr} serves clients without authentication" SAME_LOGIN },
    /* Release 0.3.0 has let such members work together.  `holdfast upgrade finalize` is refused
     * until they agree. */
    { AT_PEER | OWN(STANCE_ROLES) | PEER(STANCE_NO_ROLES),
      OWN(STANCE_WAIVED) | PEER(STANCE_WAIVED) | BOTH_UPGRADING,
      .text = "the node at {raft_addr} limits each client to its roles" SAME_ROLES },
    { AT_PEER | OWN(STANCE_NO_ROLES) | PEER(STANCE_ROLES),
      OWN(STANCE_WAIVED) | PEER(STANCE_WAIVED) | BOTH_UPGRADING,
      .text = "the node at {raft_addr} enforces no roles" SAME_ROLES },

#define WARN true
#define SOME_OPTIONAL                                                                              \
    "some protections are optional, because of --optional",                                        \
        "remove that option when holdfast doctor shows that nothing needs it", WARN
    { AT_START | OPTIONAL_AUTH, 0, SOME_OPTIONAL },
    { AT_START | OPTIONAL_CLIENT_TLS, OPTIONAL_AUTH, SOME_OPTIONAL },
    { AT_START | OPTIONAL_PEER_TLS, OPTIONAL_AUTH | OPTIONAL_CLIENT_TLS, SOME_OPTIONAL },
    { AT_START | WITH_AUTH, WITH_ROOT_TOKEN,
      "without --root-token-file this node has no administrator to create tokens",
      "holdfast keygen > root.token, and add --root-token-file=root.token", WARN },
    { AT_START | WITH_ROOT_TOKEN, WITH_AUTH | OWN(STANCE_WAIVED) | WITH_WITNESS,
      "--root-token-file has no effect without --auth or etcdctl auth enable", "add --auth", WARN },
    { AT_START | OWN(STANCE_WAIVED), REQUIRES_PEER_TLS | WITH_INSECURE,
      "after etcdctl auth enable, no node can join through a member without a cluster key", ADD_KEY,
      WARN },
    /* A node's data does not have the flags of the other members. */
    { AT_CHECK | NEEDS_PEERS | OWN(STANCE_LOGIN) | OWN(STANCE_NO_ROLES), OWN(STANCE_WAIVED),
      "this node gives full access to each client with a certificate",
      "if another member has --auth, add it here too, or that member will refuse this node", WARN },
};

bool protection_lacks_login_for_root_token(uint64_t facts)
{
    return (facts & (WITH_ROOT_TOKEN | EXCUSES_ROOT_TOKEN)) == WITH_ROOT_TOKEN;
}

uint64_t protection_of_peer(uint64_t own_facts, enum auth_stance theirs)
{
    bool are_both_upgrading = (own_facts & theirs & STANCE_UPGRADING) != 0;
    return own_facts | AT_PEER | PEER(theirs) | (are_both_upgrading ? BOTH_UPGRADING : 0);
}

static const struct protection_rule *find(const struct protection_rule *rule, uint64_t facts,
                                          bool only_warns)
{
    for (; rule < rules + sizeof rules / sizeof rules[0]; rule++)
        if (rule->only_warns == only_warns && (facts & (rule->all | rule->none)) == rule->all)
            return rule;
    return NULL;
}

const struct protection_rule *protection_refusal(uint64_t facts)
{
    return find(rules, facts, false);
}

const struct protection_rule *protection_warning(uint64_t facts,
                                                 const struct protection_rule *previous)
{
    return find(previous != NULL ? previous + 1 : rules, facts, true);
}

void protection_explain(const struct protection_rule *rule, const struct protection_names *names,
                        struct error_text *why)
{
    const struct {
        const char *placeholder, *value;
    } values[] = {
        { "{id}", names->id },
        { "{http_addr}", names->http_addr },
        { "{http_host}", names->http_host },
        { "{raft_addr}", names->raft_addr },
        { "{raft_host}", names->raft_host },
    };
    why->text[0] = '\0';
    for (const char *at = rule->text; *at != '\0';) {
        size_t size = *at == '{' ? strcspn(at, "}") + 1 : strcspn(at, "{");
        if (*at != '{')
            error_text_append(why, "%.*s", (int)size, at);
        for (size_t i = 0; *at == '{' && i < sizeof values / sizeof values[0]; i++)
            if (strncmp(at, values[i].placeholder, size) == 0)
                error_text_append(why, "%s", values[i].value);
        at += size;
    }
}
