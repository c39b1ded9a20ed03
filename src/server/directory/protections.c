/* protections.c - keeps a restored or recovered node from serving protected data to everyone.
 *
 * Client authentication (--auth) and TLS between nodes are options of a node, not part of the data.
 * So they are easily forgotten when a backup is restored on another machine.  Each node therefore
 * records in its state which of these two protections it requires, and backups include that record.
 * The first start after a restore or recovery must enable the recorded protections, or pass
 * --insecure. */
#include <server/directory/protections.h>

#include <statemachine/statemachine_auth.h>

uint64_t server_protections(const struct options *options)
{
    bool has_peer_tls = options->cluster_key_file[0] != '\0' || options->peer_cert[0] != '\0';
    uint64_t required = 0;
    if (options->auth && !options->optional.auth)
        required |= PROTECTED_BY_AUTH;
    if (has_peer_tls && !options->optional.peer_tls)
        required |= PROTECTED_BY_PEER_TLS;
    return required;
}

uint64_t server_lacking_protections(uint64_t given, const struct statemachine *sm)
{
    uint64_t recorded = statemachine_protections(sm);
    uint64_t missing = recorded & ~given;
    bool had_auth_flag = (recorded & PROTECTED_BY_AUTH) != 0;
    /* After `etcdctl auth enable`, the replicated state itself requires authentication, so the data
     * is protected without the --auth flag. */
    bool state_requires_auth = statemachine_auth_enabled(sm);
    bool lacks_auth = (missing & PROTECTED_BY_AUTH) != 0 && !state_requires_auth;
    /* Without peer TLS, anyone who can reach the raft port can fetch the whole state, and so bypass
     * authentication.  If the data requires authentication, a node must therefore not drop the peer
     * TLS that its cluster has used so far. */
    bool lacks_peer_tls =
        (had_auth_flag || state_requires_auth) && (missing & PROTECTED_BY_PEER_TLS) != 0;
    return (lacks_auth ? PROTECTED_BY_AUTH : 0U) | (lacks_peer_tls ? PROTECTED_BY_PEER_TLS : 0U);
}

bool server_check_protections(const struct options *options, const struct statemachine *sm,
                              struct error_text *why)
{
    uint64_t lacking = server_lacking_protections(server_protections(options), sm);
    bool lacks_auth = (lacking & PROTECTED_BY_AUTH) != 0;
    bool lacks_peer_tls = (lacking & PROTECTED_BY_PEER_TLS) != 0;
    if (options->insecure || lacking == 0)
        return true;
    bool is_optional =
        (lacks_auth && options->optional.auth) || (lacks_peer_tls && options->optional.peer_tls);
    return reject(
        why,
        "this data comes from a cluster that requires authentication, and with these "
        "flags any user of this machine could read it: start the node with%s%s%s%s; or add "
        "--insecure to serve the data unprotected",
        lacks_auth ? " --auth --root-token-file=root.token (for a new token: umask 077; holdfast "
                     "keygen > root.token)"
                   : "",
        lacks_auth && lacks_peer_tls ? " and" : "",
        lacks_peer_tls ? " --cluster-key-file=cluster.key (for a new key: holdfast keygen "
                         "cluster.key)"
                       : "",
        is_optional ? ", and without --optional" : "");
}
