/* options_table.c - the table of the server's options, with each option's name, help text, parser,
 * limits and default.
 *
 * A row defines the flag, the environment variable and the name in the configuration file.
 * `holdfast server --help` prints the rows in this order, and tests/lint/generated_pages.py copies
 * their help texts, defaults and limits to holdfast-server(8). */
#include <base/config/flags.h>
#include <base/config/paths.h>
#include <base/config/values.h>
#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/os/address.h>
#include <base/os/memory_limit.h>
#include <base/slice.h>
#include <server/options/options.h>
#include <tls/tls.h>

#include <arpa/inet.h>
#include <string.h>
#include <strings.h>

#define HOST_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-"

/* ---- parsers for the kinds of values that only the server has; each is a flag_read_fn */

static bool read_name(const struct flag *flag, const char *text, void *at, struct error_text *why)
{
    (void)flag;
    return value_name(text, at, why);
}

static bool read_address(const struct flag *flag, const char *text, void *at,
                         struct error_text *why)
{
    (void)flag;
    return value_address(text, at, why);
}

/* Reads --http-addr or --raft-addr.  Other machines connect to that address, so a wildcard such as
 * 0.0.0.0 is rejected. */
static bool read_own_address(const struct flag *flag, const char *text, void *at,
                             struct error_text *why)
{
    const char *address = at;
    if (!value_address(text, at, why))
        return false;
    if (!address_is_any(address))
        return true;
    const char *port = strrchr(address, ':');
    return reject(
        why,
        "%s is a wildcard address that others cannot connect to; to listen there, use "
        "--%.4s-listen=%s --%.4s-addr=HOST%s with the name or address of this machine as HOST",
        address, flag->name, address, flag->name, port);
}

static bool read_addresses(const struct flag *flag, const char *text, void *at,
                           struct error_text *why)
{
    const struct address_list *list = at;
    (void)flag;
    if (!value_addresses(text, at, why))
        return false;
    for (uint32_t i = 0; i < list->n; i++)
        if (address_is_any(list->at[i]))
            return reject(why, "%s does not identify a machine: use the other node's raft-addr",
                          list->at[i]);
    return true;
}

static bool read_discover(const struct flag *flag, const char *text, void *at,
                          struct error_text *why)
{
    (void)flag;
    return value_discover(text, at, why);
}

static bool read_member(const struct flag *flag, const char *text, void *at, struct error_text *why)
{
    size_t size = strlen(text);
    (void)flag;
    if (size == 0 || size > ADDRESS_MAX || strspn(text, HOST_CHARACTERS ":[]%") != size)
        return reject(why, "expected a member's name, id or raft address");
    memcpy(at, text, size + 1);
    return true;
}

typedef bool check_entry_fn(const char *entry, struct error_text *why);

/* Checks each entry of the list `text`, and stores the list in `out` without blanks. */
static bool read_list(const char *text, check_entry_fn *check, char out[OPTION_LIST_MAX],
                      struct error_text *why)
{
    char word[OPTION_LIST_MAX];
    struct slice entry;
    if (strlen(text) >= OPTION_LIST_MAX)
        return reject(why, "the list may have at most %d bytes", OPTION_LIST_MAX - 1);
    memset(out, 0, OPTION_LIST_MAX);
    for (const char *rest = text; value_next_entry(&rest, &entry);) {
        text_copy(word, sizeof word, entry);
        if (entry.size == 0 && rest == NULL)
            break;
        if (entry.size == 0 || strpbrk(word, " \t;") != NULL)
            return reject(why, "\"%.100s\" is not a list: put one comma between its entries", text);
        if (!check(word, why))
            return false;
        text_append(out, OPTION_LIST_MAX, ",", word);
    }
    return true;
}

static bool check_address(const char *entry, struct error_text *why)
{
    char unused[ADDRESS_MAX + 1];
    return value_address(entry, unused, why);
}

static bool read_listen_list(const struct flag *flag, const char *text, void *at,
                             struct error_text *why)
{
    (void)flag;
    return read_list(text, check_address, at, why);
}

/* A pattern, or a prefix in quotes or brackets, would silently match no key. */
static bool check_prefix(const char *entry, struct error_text *why)
{
    static const char *const openers[] = { "\"", "'",      "`",      "[",      "(",     "{",
                                           "<",  "\u2018", "\u201c", "\u201e", "\u00ab" };
    for (size_t i = 0; i < sizeof openers / sizeof openers[0]; i++)
        if (strncmp(entry, openers[i], strlen(openers[i])) == 0)
            return reject(why, "%.100s begins with a quote or bracket: write the prefix alone",
                          entry);
    return strchr(entry, '*') == NULL ||
           reject(why, "\"%.100s\" is a pattern: write how the keys begin, such as secrets/",
                  entry);
}

static bool read_prefixes(const struct flag *, const char *text, void *at, struct error_text *why)
{
    return read_list(text, check_prefix, at, why);
}

/* Returns the size of the host name, or the IPv6 address in brackets, that `text` begins with. */
static size_t host_size(const char *text)
{
    if (text[0] != '[')
        return strspn(text, HOST_CHARACTERS);
    size_t size = 1 + strspn(text + 1, "0123456789abcdefABCDEF:.");
    return text[size] == ']' ? size + 1 : 0;
}

/* A request's host is compared without its port and its final dot. */
static bool check_host(const char *entry, struct error_text *why)
{
    size_t size = strlen(entry);
    return (host_size(entry) == size && entry[size - 1] != '.') ||
           reject(why,
                  "\"%.100s\" matches no request: write a name without scheme, port or final "
                  "dot, such as db.example.com, or .example.com for all names that end so",
                  entry);
}

static bool read_hosts(const struct flag *flag, const char *text, void *at, struct error_text *why)
{
    (void)flag;
    return read_list(text, check_host, at, why);
}

/* An origin is compared as browsers send it (RFC 6454, 6.2): without a path or a default port.
 * They send "null" for a local file. */
static bool check_origin(const char *entry, struct error_text *why)
{
    const char *host = entry + strspn(entry, HOST_CHARACTERS "+");
    if (strcmp(entry, "null") == 0)
        return true;
    if (host == entry || strncmp(host, "://", 3) != 0 || host[3] == '.' || host_size(host + 3) == 0)
        return reject(why,
                      "\"%.100s\" is not an origin: write scheme and host, without wildcards, "
                      "such as https://app.example.com",
                      entry);
    const char *port = host + 3 + host_size(host + 3);
    size_t digits = *port == ':' ? strspn(port + 1, "0123456789") : 0;
    const char *end = digits > 0 ? port + 1 + digits : port;
    struct slice scheme = slice_of(entry, (size_t)(host - entry));
    const char *usual = value_is(scheme, "https") ? ":443" : value_is(scheme, "http") ? ":80" : "";
    if (value_is(slice_of(port, (size_t)(end - port)), usual))
        end = port;
    return *end == '\0' || reject(why, "\"%.100s\" matches no request: browsers send it as %.*s",
                                  entry, (int)(end - entry), entry);
}

static bool read_origins(const struct flag *flag, const char *text, void *at,
                         struct error_text *why)
{
    (void)flag;
    return read_list(text, check_origin, at, why);
}

static bool read_optional(const struct flag *flag, const char *text, void *at,
                          struct error_text *why)
{
    struct optional_protections *out = at;
    struct slice name;
    (void)flag;
    *out = (struct optional_protections){ 0 };
    while (value_next_entry(&text, &name)) {
        if (value_is(name, "peer-tls"))
            out->peer_tls = true;
        else if (value_is(name, "client-tls"))
            out->client_tls = true;
        else if (value_is(name, "auth"))
            out->auth = true;
        else if (name.size > 0 || text != NULL)
            return reject(why, "expected some of peer-tls,client-tls,auth, separated by commas");
    }
    return true;
}

/* Reads a TLS version such as 1.3.  Also accepts etcd's spelling, TLS1.3, and that of openssl.cnf,
 * TLSv1.3. */
static bool read_tls_version(const struct flag *flag, const char *text, void *at,
                             struct error_text *why)
{
    int *out = at;
    const char *number = text;
    if (strncasecmp(text, "TLSv", strlen("TLSv")) == 0)
        number += strlen("TLSv");
    else if (strncasecmp(text, "TLS", strlen("TLS")) == 0)
        number += strlen("TLS");
    (void)flag;
    if (value_is(slice_text(text), "system"))
        *out = TLS_MIN_SYSTEM;
    else if (strcmp(number, "1.2") == 0)
        *out = TLS_MIN_1_2;
    else if (strcmp(number, "1.3") == 0)
        *out = TLS_MIN_1_3;
    else
        return reject(why, "expected 1.2, 1.3, or system for the setting in openssl.cnf");
    return true;
}

/* Copies a path or a URL.  The limit leaves room for the node's own directory. */
static bool copy_path(const char *text, char out[OPTION_PATH_MAX], struct error_text *why)
{
    size_t size = strlen(text);
    if (size == 0 || size >= OPTION_PATH_MAX - NODE_NAME_MAX - 1)
        return reject(why, "a path must be 1 to %d bytes", OPTION_PATH_MAX - NODE_NAME_MAX - 2);
    memcpy(out, text, size + 1);
    return true;
}

/* Unlike flag_path, refuses a mistaken name even if it exists: an earlier start may have made it.
 */
static bool read_path(const struct flag *flag, const char *text, void *at, struct error_text *why)
{
    (void)flag;
    if (path_check_syntax(text, why))
        return copy_path(text, at, why);
    path_mention_existing(text, why);
    return false;
}

/* A URL can hold a password, so no message repeats it. */
static bool read_url(const struct flag *flag, const char *text, void *at, struct error_text *why)
{
    if (strncmp(text, "http://", 7) != 0 && strncmp(text, "https://", 8) != 0)
        return reject(why, "this is not a URL such as http://localhost:4318/v1/traces");
    (void)flag;
    if (strpbrk(text, " \t\r\"") != NULL)
        return reject(why, "a URL has no spaces or quotes: write it alone");
    return copy_path(text, at, why);
}

/* Reads the address of the DNS server, such as 10.96.0.10:53.  Only IPv4 is supported.  A host name
 * is refused, because resolving it would itself need a DNS server. */
static bool read_dns_server(const struct flag *flag, const char *text, void *at,
                            struct error_text *why)
{
    char host[256];
    uint16_t port;
    struct in_addr ip;
    (void)flag;
#ifndef __GLIBC__
    return reject(why, "this build's C library cannot choose a DNS server: use /etc/resolv.conf");
#endif
    if (!address_parse(text, false, host, &port, why) || inet_pton(AF_INET, host, &ip) != 1)
        return reject(why, "\"%.100s\" is not an IPv4 address with a port, such as 10.96.0.10:53",
                      text);
    return value_address(text, at, why);
}

static bool read_range(const struct flag *flag, const char *text, void *at, struct error_text *why)
{
    struct duration_range *range = at;
    return value_duration_range(text, flag->min, flag->max, &range->min_ms, &range->max_ms, why);
}

/* ---- the table */

#define AT(member) .at = offsetof(struct options, member)
#define WORDS(...) ((const char *const[]){ __VA_ARGS__, NULL })
#define HOUR_MS (60 * 60 * 1000ULL)
#define MIB (1ULL << 20)
#define TIB (1ULL << 40)

const struct flag options_table[] = {
    { "id", "NAME", "name of this node, and of its own directory in --data-dir", read_name, AT(id),
      .fallback = "node1", .groups = OPTION_RESTORE | OPTION_RECOVER, .heading = "this node" },
    { "data-dir", "DIR", "directory in which each node has a subdirectory for its data", read_path,
      AT(data_dir), .fallback = "./data", .groups = OPTION_RESTORE | OPTION_RECOVER },
    { "config", "FILE", "read options from this file, as lines of name = value", read_path,
      AT(config), .groups = OPTION_RESTORE | OPTION_RECOVER },
    { "check", NULL, "only check the options, keys and certificates; start no node", flag_true,
      AT(check) },
    { "http-addr", "HOST:PORT", "address at which clients reach this node", read_own_address,
      AT(http_addr), .fallback = "localhost:8001", .groups = OPTION_RESTORE },
    { "raft-addr", "HOST:PORT",
      "address at which other nodes reach this node; all nodes must spell it the same way",
      read_own_address, AT(raft_addr), .fallback = "localhost:9001", .groups = OPTION_RESTORE },
    { "http-listen", "ADDRESS,...", "addresses to listen on for clients (default: --http-addr)",
      read_listen_list, AT(http_listen) },
    { "raft-listen", "HOST:PORT", "address to listen on for other nodes (default: --raft-addr)",
      read_address, AT(raft_listen) },

    { "peers", "ADDRESS,...", "create a new cluster with the nodes at these raft addresses",
      read_addresses, AT(peers), .fallback = "", .groups = OPTION_BOOTSTRAP | OPTION_RESTORE,
      .heading = "creating or joining a cluster" },
    { "join", "ADDRESS,...", "join the existing cluster of the nodes at these raft addresses",
      read_addresses, AT(join), .fallback = "", .groups = OPTION_BOOTSTRAP },
    { "discover", "PLACE", "find the other nodes in DNS: dns:NAME:PORT or dns-srv:NAME",
      read_discover, AT(discover), .fallback = "", .groups = OPTION_BOOTSTRAP },
    { "expect", "N",
      "with --discover: create a new cluster once N nodes have found each other (default: only "
      "join an existing cluster)",
      flag_count, AT(expect), .min = 1, .max = VOTERS_MAX, .groups = OPTION_BOOTSTRAP },
    { "dns-server", "IP:PORT",
      "with --discover: ask this DNS server instead of those in /etc/resolv.conf", read_dns_server,
      AT(dns_server), .groups = OPTION_BOOTSTRAP },
    { "learner", NULL, "join as a member that has all data, but no vote", flag_true, AT(learner),
      .fallback = "false", .groups = OPTION_BOOTSTRAP },
    { "witness", NULL,
      "vote, but store no data, so that two nodes and this witness survive one failure", flag_true,
      AT(witness), .fallback = "false" },
    { "replace", "MEMBER", "join in place of this member, given by name, id or raft address",
      read_member, AT(replace), .groups = OPTION_BOOTSTRAP },
    { "rejoin", NULL, "join again as a new member after an automatic removal or a loss of the data",
      flag_true, AT(rejoin), .fallback = "false", .groups = OPTION_BOOTSTRAP },
    { "bootstrap-marker", "FILE",
      "with --discover: never create an empty cluster while this file exists", read_path,
      AT(bootstrap_marker), .groups = OPTION_BOOTSTRAP },

    { "tls-cert", "FILE",
      "serve HTTPS with this certificate (PEM, followed by its intermediate certificates)",
      read_path, AT(tls_cert), .heading = "TLS for clients" },
    { "tls-key", "FILE", "private key of --tls-cert", read_path, AT(tls_key) },
    { "tls-client-ca", "FILE",
      "with --auth or --tls-client-required: accept client certificates issued by this CA",
      read_path, AT(tls_client_ca) },
    { "tls-client-crl", "FILE", "refuse client certificates on this revocation list", read_path,
      AT(tls_client_crl) },
    { "tls-client-required", NULL, "refuse clients without a certificate", flag_true,
      AT(tls_client_required), .fallback = "false" },
    { "tls-min-version", "VERSION",
      "lowest TLS version for clients: 1.2, 1.3, or system for the setting in openssl.cnf",
      read_tls_version, AT(tls_min_version), .fallback = "system" },

    { "auth", NULL, "serve only clients with a token or a client certificate", flag_true, AT(auth),
      .fallback = "false", .heading = "access by clients" },
    { "root-token-file", "FILE", "file of tokens with full access, one per line", read_path,
      AT(root_token_file) },
    { "auth-token-ttl", "DURATION", "how long an unused login token of etcd's API stays valid",
      flag_duration, AT(auth_token_ttl_ms), .fallback = "5m", .min = 1000,
      .max = 365 * 24 * 3600 * 1000ULL },
    { "open-discovery", NULL, "serve /version and etcd's member list without authentication",
      flag_true, AT(open_discovery), .fallback = "false" },
    { "allow-host", "NAME,...",
      "further host names by which clients may address this node, such as a load balancer's",
      read_hosts, AT(allow_hosts), .fallback = "" },
    { "allow-origin", "ORIGIN,...",
      "accept requests from web pages of these origins, such as https://app.example.com",
      read_origins, AT(allow_origins), .fallback = "" },
    { "audit-log", "FILE",
      "append a line of JSON to this file for each write, administrative request and refusal",
      read_path, AT(audit_log) },
    { "audit-reads", "PREFIX,...",
      "with --audit-log: also log each read of keys with these prefixes", read_prefixes,
      AT(audit_reads), .fallback = "", .groups = OPTION_LIVE },

    { "cluster-key-file", "FILE", "key that all nodes share; holdfast keygen creates one",
      read_path, AT(cluster_key_file),
      .heading = "TLS between nodes (a shared key, or certificates)" },
    { "cluster-key-scope", "NAME", "only nodes with the same key and scope accept each other",
      read_name, AT(cluster_key_scope) },
    { "peer-cert", "FILE", "certificate that this node presents to other nodes", read_path,
      AT(peer_cert) },
    { "peer-key", "FILE", "private key of --peer-cert", read_path, AT(peer_key) },
    { "peer-ca", "FILE", "CA that issued the certificates of all nodes", read_path, AT(peer_ca) },
    { "peer-crl", "FILE", "refuse node certificates on this revocation list", read_path,
      AT(peer_crl) },

    { "insecure", NULL,
      "allow unsafe settings: open ports without authentication, tokens without TLS, a root token "
      "that protects nothing, and unauthenticated nodes in a cluster whose clients must log in",
      flag_true, AT(insecure), .fallback = "false", .heading = "relaxing security" },
    { "optional", "NAME,...",
      "offer these protections without requiring them, while they are turned on node by node: "
      "peer-tls, client-tls, auth",
      read_optional, AT(optional), .fallback = "" },

    { "election-timeout", "RANGE",
      "how long a follower waits for the leader before it starts an election; slow links and disks "
      "extend it",
      read_range, AT(election), .fallback = "150-300ms", .min = 10, .max = 5 * 60 * 1000,
      .heading = "elections and replication" },
    { "heartbeat-interval", "DURATION", "interval of heartbeats from an idle leader", flag_duration,
      AT(heartbeat_ms), .fallback = "50ms", .min = 1, .max = 60 * 1000 },
    { "leader-priority", "N", "a healthy voter with a higher number takes over as leader",
      flag_count, AT(leader_priority), .fallback = "1", .max = 100, .groups = OPTION_LIVE },
    { "degraded-after", "DURATION",
      "how long this node's disk, network or clock must be bad before the node counts as degraded; "
      "0 is never",
      flag_duration, AT(degraded_after_ms), .fallback = "60s", .max = HOUR_MS,
      .groups = OPTION_LIVE },
    { "remove-dead-after", "DURATION",
      "as leader, replace or remove a member that has been down for this long; 0 is never",
      flag_duration, AT(remove_dead_after_ms), .fallback = "0", .max = 365ULL * 24 * HOUR_MS,
      .groups = OPTION_LIVE },
    { "min-voters", "N", "--remove-dead-after leaves at least this many voters; a witness counts",
      flag_count, AT(min_voters), .fallback = "3", .min = 1, .max = VOTERS_MAX,
      .groups = OPTION_LIVE },
    { "snapshot-rate", "SIZE", "maximum bytes per second for sending snapshots; 0 is unlimited",
      flag_size, AT(snapshot_rate), .fallback = "0", .max = TIB, .groups = OPTION_LIVE },
    { "max-entries-per-message", "N", "maximum number of log entries in one message to a follower",
      flag_count, AT(batch_entries), .fallback = "100", .min = 1, .max = 1024, .is_hidden = true },
    { "log-keep", "N", "old log entries to keep for followers that lag, up to 256MiB", flag_count,
      AT(log_keep), .fallback = "100000", .max = 1000ULL * 1000 * 1000, .groups = OPTION_LIVE,
      .is_hidden = true },

    { "quota", "SIZE", "maximum size of the current keys and values; 0 is unlimited", flag_size,
      AT(quota), .fallback = "0", .max = 64 * TIB, .groups = OPTION_LIVE, .heading = "storage" },
    { "history-size", "SIZE",
      "size of the past changes to keep for watches and reads of earlier revisions", flag_size,
      AT(history_bytes), .fallback = "256MiB", .max = TIB, .groups = OPTION_LIVE },
    { "history-age", "DURATION",
      "also discard past changes that are older than this; 0 is no limit", flag_duration,
      AT(history_age_ms), .fallback = "0", .max = 10ULL * 365 * 24 * HOUR_MS,
      .groups = OPTION_LIVE },
    { "flush-interval", "DURATION",
      "longest time until changes, which are already durable in the log, are written to the state "
      "file",
      flag_duration, AT(flush_ms), .fallback = "20s", .min = 1, .max = 60 * 1000,
      .groups = OPTION_LIVE },
    { "scrub-interval", "DURATION",
      "interval of background checks of the state file for damage; 0 turns them off", flag_duration,
      AT(scrub_ms), .fallback = "24h", .max = 365ULL * 24 * HOUR_MS, .groups = OPTION_LIVE },
    { "storage", "KIND", "keep the data on disk (lmdb), or lose it at exit (memory)", flag_choice,
      AT(storage), .fallback = "lmdb", .words = WORDS("lmdb", "memory"), .is_hidden = true },
    { "log-map-size", "SIZE", "maximum size of the Raft log's file (default: 64GiB)", flag_size,
      AT(log_map_bytes), .min = 64 * MIB, .max = 64 * TIB, .is_hidden = true },
    { "state-map-size", "SIZE", "maximum size of the state file (default: 64GiB)", flag_size,
      AT(state_map_bytes), .min = 64 * MIB, .max = 64 * TIB, .is_hidden = true },

    { "request-rate", "N", "maximum requests per second of all clients together; 0 is unlimited",
      flag_count, AT(request_rate), .fallback = "0", .max = 1000ULL * 1000 * 1000,
      .groups = OPTION_LIVE, .heading = "requests of clients" },
    { "request-bytes", "SIZE",
      "maximum bytes per second to and from all clients together; 0 is unlimited", flag_size,
      AT(request_bytes), .fallback = "0", .max = TIB, .groups = OPTION_LIVE },
    { "identity-rate", "N",
      "maximum requests per second of one client identity, or of one address without an identity; "
      "0 is unlimited",
      flag_count, AT(identity_rate), .fallback = "0", .max = 1000ULL * 1000 * 1000,
      .groups = OPTION_LIVE },
    { "identity-bytes", "SIZE",
      "maximum bytes per second to and from one client identity or address; 0 is unlimited",
      flag_size, AT(identity_bytes), .fallback = "0", .max = TIB, .groups = OPTION_LIVE },
    { "max-connections", "N", "maximum number of client connections (default: depends on --memory)",
      flag_count, AT(connections_max), .min = 1, .max = 1000000 },
    { "max-request-size", "SIZE", "maximum size of a request's keys and values", flag_size,
      AT(request_size_max), .fallback = "1536KiB", .min = REQUEST_SIZE_DEFAULT,
      .max = REQUEST_SIZE_MAX },
    { "timeout", "DURATION", "timeout of a request that does not set its own", flag_duration,
      AT(timeout_ms), .fallback = "5s", .min = 10, .max = HOUR_MS, .groups = OPTION_LIVE },
    { "max-timeout", "DURATION", "longest timeout that a request may ask for", flag_duration,
      AT(timeout_max_ms), .fallback = "60s", .min = 10, .max = HOUR_MS, .groups = OPTION_LIVE },
    { "idempotency-window", "DURATION",
      "how long a write with an Idempotency-Key can be safely retried", flag_duration,
      AT(idempotency_window_ms), .fallback = "1h", .min = 1000, .max = IDEMPOTENCY_WINDOW_MAX_MS,
      .groups = OPTION_LIVE },
    { "watch-progress-interval", "DURATION",
      "interval of progress notifications to idle watchers of etcd's API", flag_duration,
      AT(watch_progress_ms), .fallback = "5s", .min = WATCH_HEARTBEAT_MIN_MS,
      .max = WATCH_WAIT_MAX_MS, .groups = OPTION_LIVE },
    { "redirect", NULL,
      "redirect clients to the leader with status 307, instead of forwarding their requests",
      flag_true, AT(redirect), .fallback = "false" },

    { "memory", "SIZE",
      "memory that the node sizes its buffers for (default: what is available to the process)",
      flag_size, AT(memory_bytes), .min = MEMORY_MIN, .max = 64 * TIB,
      .heading = "memory, threads and shutdown" },
    { "write-buffer", "SIZE",
      "memory for changes that are not yet in the state file (default: an eighth of --memory, at "
      "most 64MiB)",
      flag_size, AT(write_buffer_bytes), .min = 8 * MIB, .max = WRITE_BUFFER_BYTES_MAX,
      .groups = OPTION_LIVE },
    { "http-threads", "N",
      "threads that handle the HTTP of clients; with 0, the main thread does (default: depends on "
      "the processors)",
      flag_count, AT(http_threads), .max = HTTP_THREADS_MAX },
    { "stop-timeout", "DURATION", "time limit for a graceful shutdown", flag_duration,
      AT(stop_timeout_ms), .fallback = "5s", .max = HOUR_MS, .groups = OPTION_LIVE },

    { "log-level", "LEVEL", "which messages to log: error, warn, info or debug", flag_choice,
      AT(log_level), .fallback = "info", .words = WORDS("error", "warn", "info", "debug"),
      .groups = OPTION_LIVE, .heading = "logging and monitoring" },
    { "log-format", "FORMAT", "format of the messages on standard error: text or json", flag_choice,
      AT(log_format), .fallback = "text", .words = WORDS("text", "json") },
    { "slow-request", "DURATION", "log requests that take at least this long; 0 logs none",
      flag_duration, AT(slow_ms), .fallback = "1s", .max = HOUR_MS, .groups = OPTION_LIVE },
    { "http-plain", "HOST:PORT",
      "also serve health probes and metrics at this address, without TLS or authentication",
      read_address, AT(http_plain) },
    { "trace-collector", "URL",
      "send OpenTelemetry traces to this URL, such as http://localhost:4318/v1/traces", read_url,
      AT(trace_url) },
    { "trace-rate", "N", "start a trace for N of each million requests that arrive without one",
      flag_count, AT(trace_per_million), .fallback = "0", .max = 1000000 },
    { .name = NULL },
};

static_assert(sizeof options_table / sizeof options_table[0] <= OPTIONS_MAX, "raise OPTIONS_MAX");

size_t option_size(const struct flag *flag)
{
    size_t end = sizeof(struct options);
    for (const struct flag *other = options_table; other->name != NULL; other++)
        if (other->at > flag->at && other->at < end)
            end = other->at;
    return end - flag->at;
}
