/* connect.h - how the commands reach a cluster, and with which credentials.
 *
 * Each setting comes from a flag, else from the environment, else from the user's profile
 * (~/.config/holdfast).  The profile describes one cluster: it is used only if the nodes are named
 * nowhere else, so that its token never goes to another cluster. */
#ifndef HOLDFAST_CONNECT_H
#define HOLDFAST_CONNECT_H

#include <holdfast/client.h>
#include <holdfast/command_line.h>

struct connect {
    const char *endpoints, *cacert, *cert, *key, *token_file;
    const char *token; /* from the environment, or read from the file */
    bool insecure, only_endpoints;
};

/* Rows of a table of flags for `member`, a struct connect in `type`. */
#define CONNECT_TEXT(type, member, set, name, argument, help)                                      \
    {                                                                                              \
        name, argument, help, flag_text, .at = offsetof(type, member), .groups = set               \
    }
#define CONNECT_FLAGS(type, member, set)                                                           \
    CONNECT_TEXT(type, member.endpoints, set, "endpoints", "LIST",                                 \
                 "nodes to connect to (default: $HOLDFAST_ENDPOINTS, else "                        \
                 "localhost:8001,8002,8003)"),                                                     \
        CONNECT_TEXT(type, member.token_file, set, "token-file", "FILE",                           \
                     "file with the authentication token (default: $HOLDFAST_TOKEN)"),             \
        CONNECT_TEXT(type, member.cacert, set, "cacert", "FILE",                                   \
                     "certificate of the authority that signed the nodes' certificates"),          \
        CONNECT_TEXT(type, member.cert, set, "cert", "FILE", "this client's own certificate"),     \
        CONNECT_TEXT(type, member.key, set, "key", "FILE", "private key for --cert"),              \
    {                                                                                              \
        "insecure", NULL, "allow sending the token to remote hosts without TLS", flag_true,        \
            .at = offsetof(type, member.insecure), .groups = set                                   \
    }

/* Opens a handle.  Fills in settings not given by flags; these strings live until the process
 * exits.  COMMAND_OK, or the exit status after an error message. */
int connect_open(struct connect *connect, struct holdfast_options *options, struct holdfast **out);

/* Whether another kind of server has answered: it has neither our paths nor our errors. */
bool connect_is_foreign(const struct holdfast_result *result);
#define CONNECT_FOREIGN_HINT                                                                       \
    "check --endpoints; if that is etcd, use etcdctl, or copy its data with holdfast etcd-import"

#endif
