/* listen_check.c - checks the addresses of this node, before the data directory is created: a
 * mistyped address must not be stored in it. */
#include "process.h"

#include <holdfast/address.h>

#include <string.h>

static bool can_listen(const char *kind, const char *address, const char *listen, char *why)
{
    char message[HTTP_MESSAGE_MAX];
    bool same = strcmp(address, listen) == 0;
    enum err err = http_check_address(listen, message);
    if (err == ERR_NOT_FOUND && same)
        snprintf(why, WHY_MAX,
                 "--%s-addr: %.400s; if others reach this machine by that address, as in a "
                 "container or behind NAT, add --%s-listen=0.0.0.0%s",
                 kind, message, kind, strrchr(address, ':'));
    else if (err != OK)
        snprintf(why, WHY_MAX, "--%s-%s: %.500s", kind, same ? "addr" : "listen", message);
    return err == OK;
}

/* Another node is on another machine, according to the flags. */
static bool has_others_elsewhere(const struct options *options)
{
    const struct address_list *lists[] = { &options->peers, &options->join };
    for (int i = 0; i < 2; i++)
        for (uint32_t j = 0; j < lists[i]->n; j++)
            if (!address_is_loopback(lists[i]->at[j], false))
                return true;
    return false;
}

/* Debian maps a machine's own name to 127.0.1.1 in /etc/hosts.  A listen flag with a loopback
 * address is intended, for a proxy in front of the node. */
static void warn_of_loopback(const char *users, const char *kind, const char *address,
                             const char *listen)
{
    const char *port = strrchr(address, ':');
    if (strcmp(address, listen) != 0 || !address_is_loopback(address, true))
        return;
    if (address_is_loopback(address, false))
        log_warn("listening on loopback only; other machines cannot connect",
                 "address=%s for=%s advice=\"use --%s-addr=HOST%s with the name or address of this "
                 "machine as HOST\"",
                 address, users, kind, port);
    else
        log_warn("listening on loopback only; other machines cannot connect",
                 "address=%s for=%s advice=\"add --%s-listen=0.0.0.0%s\"", address, users, kind,
                 port);
}

bool server_check_addresses(struct process *process, char *why)
{
    const struct options *options = &process->options;
    if (!can_listen("raft", options->raft_addr, options->raft_listen, why) ||
        !can_listen("http", options->http_addr, options->http_listen, why))
        return false;
    if (!address_is_loopback(options->raft_addr, false) || has_others_elsewhere(options))
        warn_of_loopback("nodes", "raft", options->raft_addr, options->raft_listen);
    if (!address_is_loopback(options->http_addr, false))
        warn_of_loopback("clients", "http", options->http_addr, options->http_listen);
    return true;
}
