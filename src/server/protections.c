/* protections.c - keeps a restored or recovered node from serving protected data to everyone.
 *
 * --auth and the cluster key are options of a node, not part of the data, so they are easily
 * forgotten when a backup is started on another machine.  Each node therefore records in its state
 * which of them it requires, and the record travels with backups.  The first start after a restore
 * or recovery must have the same protections, or --insecure. */
#include <holdfast/server.h>
#include <holdfast/statemachine.h>
#include <holdfast/values.h>

static bool has_peer_tls(const struct options *options)
{
    return options->cluster_key_file[0] != '\0' || options->peer_cert[0] != '\0';
}

uint64_t server_protections(const struct options *options)
{
    return (options->auth && !options->optional.auth ? PROTECTED_BY_AUTH : 0U) |
           (has_peer_tls(options) && !options->optional.peer_tls ? PROTECTED_BY_PEER_TLS : 0U);
}

bool server_check_protections(const struct options *options, const struct statemachine *sm,
                              char *why)
{
    uint64_t recorded = statemachine_protections(sm);
    bool had_auth_flag = (recorded & PROTECTED_BY_AUTH) != 0;
    bool state_requires_auth = statemachine_auth_enabled(sm); /* by etcdctl auth enable */
    bool lacks_auth = had_auth_flag && !options->auth && !state_requires_auth;
    /* An open raft port hands out the whole state, so it would undo the authentication. */
    bool lacks_peer_tls = (had_auth_flag || state_requires_auth) &&
                          (recorded & PROTECTED_BY_PEER_TLS) != 0 && !has_peer_tls(options);
    if (options->insecure || !(lacks_auth || lacks_peer_tls))
        return true;
    return reject(
        why,
        "this data comes from a cluster that requires authentication, and with these "
        "flags any user of this machine could read it: start the node with%s%s%s; or add "
        "--insecure to serve the data unprotected",
        lacks_auth ? " --auth --root-token-file=root.token (for a new token: umask 077; holdfast "
                     "keygen > root.token)"
                   : "",
        lacks_auth && lacks_peer_tls ? " and" : "",
        lacks_peer_tls ? " --cluster-key-file=cluster.key (for a new key: holdfast keygen "
                         "cluster.key)"
                       : "");
}
