/* listen_check.c - checks that the node can listen on its addresses.
 *
 * The check runs before the data directory is created, so that a mistyped address is never stored
 * there.
 *
 * At boot, the network or DNS may come up later than the node.  So if the node has run before with
 * its current Raft address, it waits for an unavailable address instead of failing. */
#include <server/listen_check.h>

#include <base/config/values.h>
#include <base/log.h>
#include <base/os/address.h>
#include <http/http.h>
#include <server/options/options.h>
#include <server/process.h>
#include <server/supervisor.h>

#include <stdio.h>
#include <string.h>

static enum err can_listen(const char *kind, const char *address, const char *listen,
                           struct error_text *why)
{
    bool same = strcmp(address, listen) == 0;
    enum err err = http_check_address(listen, why);
    if (err == ERR_NOT_FOUND && same)
        error_text_set(why,
                       "--%s-addr: %.400s; if others reach this machine by that address, as in a "
                       "container or behind NAT, add --%s-listen=0.0.0.0%s",
                       kind, why->text, kind, strrchr(address, ':'));
    else if (err != OK)
        error_text_set(why, "--%s-%s: %.500s", kind, same ? "addr" : "listen", why->text);
    return err;
}

static enum err can_listen_on_all(const struct options *options, struct error_text *why)
{
    enum err err = can_listen("raft", options->raft_addr, options->raft_listen, why);
    if (err == OK)
        err = can_listen("http", options->http_addr, options->http_listen, why);
    if (err != OK || options->http_plain[0] == '\0')
        return err;
    err = http_check_address(options->http_plain, why);
    if (err != OK)
        error_text_set(why, "--http-plain: %.500s", why->text);
    return err;
}

bool server_await_addresses(const struct process *process)
{
    char status[ERROR_TEXT_MAX + 64];
    struct error_text why, logged = { "" };
    while (process->has_same_raft_addr &&
           can_listen_on_all(&process->options, &why) == ERR_NOT_FOUND) {
        if (strcmp(why.text, logged.text) != 0) {
            waiting_begin();
            log_warn("waiting for an address of this node", "why=\"%s\"", why.text);
            snprintf(status, sizeof status, "waiting for an address: %s", why.text);
            systemd_status(status);
            memcpy(logged.text, why.text, sizeof logged.text);
        }
        if (waiting_sleep_or_stop())
            return false;
    }
    if (logged.text[0] != '\0') {
        log_info("the addresses of this node are available", "");
        waiting_end();
        systemd_status("");
    }
    return true;
}

/* Returns true if --peers or --join names a node on another machine. */
static bool has_others_elsewhere(const struct options *options)
{
    const struct address_list *lists[] = { &options->peers, &options->join };
    for (int i = 0; i < 2; i++)
        for (uint32_t j = 0; j < lists[i]->n; j++)
            if (!address_is_loopback(lists[i]->at[j], false))
                return true;
    return false;
}

/* Warns if other machines cannot connect because the node listens only on loopback.  That happens
 * easily on Debian, whose /etc/hosts maps the machine's own name to 127.0.1.1.
 *
 * `address` is the advertised address, and `listen` is the address to listen on.  If the two
 * differ, the operator has chosen `listen` on purpose, for example behind a proxy, so there is no
 * warning.  `users` ("nodes" or "clients") and `kind` ("raft" or "http") go into the message. */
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

enum err server_check_addresses(struct process *process, struct error_text *why)
{
    const struct options *options = &process->options;
    enum err err = can_listen_on_all(options, why);
    if (err != OK)
        return err;
    if (!address_is_loopback(options->raft_addr, false) || has_others_elsewhere(options))
        warn_of_loopback("nodes", "raft", options->raft_addr, options->raft_listen);
    if (!address_is_loopback(options->http_addr, false))
        warn_of_loopback("clients", "http", options->http_addr, options->http_listen);
    return OK;
}
