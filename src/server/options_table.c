/* options_table.c - the table of the server's options, with each option's name, help text, parser,
 * limits and default.
 *
 * A row defines the flag, the environment variable and the name in the configuration file.
 * `holdfast server --help` prints the rows in this order. */
#include <holdfast/address.h>
#include <holdfast/command_line.h>
#include <holdfast/limits.h>
#include <holdfast/memory_limit.h>
#include <holdfast/options.h>
#include <holdfast/tls.h>
#include <holdfast/values.h>

#include <arpa/inet.h>
#include <string.h>

/* ---- parsers for the kinds of values that only the server has; each is a flag_read_fn */

static bool read_name(const struct flag *flag, const char *text, void *at, char *why)
{
    (void)flag;
    return value_name(text, at, why);
}

static bool read_address(const struct flag *flag, const char *text, void *at, char *why)
{
    (void)flag;
    return value_address(text, at, why);
}

/* Reads --http-addr or --raft-addr.  Other machines connect to that address, so a wildcard such as
 * 0.0.0.0 is rejected. */
static bool read_own_address(const struct flag *flag, const char *text, void *at, char *why)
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

static bool read_addresses(const struct flag *flag, const char *text, void *at, char *why)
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

static bool read_discover(const struct flag *flag, const char *text, void *at, char *why)
{
    (void)flag;
    return value_discover(text, at, why);
}

static bool read_member(const struct flag *flag, const char *text, void *at, char *why)
{
    size_t size = strlen(text);
    (void)flag;
    if (size == 0 || size > ADDRESS_MAX)
        return reject(why, "expected a member's name, id or raft address");
    memcpy(at, text, size + 1);
    return true;
}

static bool read_list(const struct flag *flag, const char *text, void *at, char *why)
{
    size_t size = strlen(text);
    if (size >= OPTION_LIST_MAX || strpbrk(text, " \t;") != NULL)
        return reject(why, "expected at most %d bytes, separated by commas without spaces: %s",
                      OPTION_LIST_MAX - 1, flag->argument);
    memcpy(at, text, size + 1);
    return true;
}

static bool read_listen_list(const struct flag *flag, const char *text, void *at, char *why)
{
    char entry[ADDRESS_ENTRY_MAX], unused[ADDRESS_MAX + 1];
    bool is_valid = read_list(flag, text, at, why);
    while (is_valid && address_next(&text, entry))
        is_valid = value_address(entry, unused, why);
    return is_valid;
}

static bool read_optional(const struct flag *flag, const char *text, void *at, char *why)
{
    struct optional_protections *out = at;
    char name[ADDRESS_ENTRY_MAX];
    (void)flag;
    *out = (struct optional_protections){ 0 };
    for (const char *list = text[0] != '\0' ? text : NULL; address_next(&list, name);) {
        if (strcmp(name, "peer-tls") == 0)
            out->peer_tls = true;
        else if (strcmp(name, "client-tls") == 0)
            out->client_tls = true;
        else if (strcmp(name, "auth") == 0)
            out->auth = true;
        else
            return reject(
                why,
                "expected some of peer-tls,client-tls,auth, separated by commas without spaces");
    }
    return true;
}

/* Reads a TLS version such as 1.3.  Also accepts etcd's spelling, TLS1.3, and that of openssl.cnf,
 * TLSv1.3. */
static bool read_tls_version(const struct flag *flag, const char *text, void *at, char *why)
{
    int *out = at;
    const char *number = text;
    if (strncmp(text, "TLSv", strlen("TLSv")) == 0)
        number += strlen("TLSv");
    else if (strncmp(text, "TLS", strlen("TLS")) == 0)
        number += strlen("TLS");
    (void)flag;
    if (strcmp(text, "system") == 0)
        *out = TLS_MIN_SYSTEM;
    else if (strcmp(number, "1.2") == 0)
        *out = TLS_MIN_1_2;
    else if (strcmp(number, "1.3") == 0)
        *out = TLS_MIN_1_3;
    else
        return reject(why, "expected 1.2, 1.3, or system for the setting in openssl.cnf");
    return true;
}

static bool read_path(const struct flag *flag, const char *text, void *at, char *why)
{
    size_t size = strlen(text);
    (void)flag;
    if (size == 0 || size >= OPTION_PATH_MAX - NODE_NAME_MAX - 1)
        return reject(why, "a path must be 1 to %d bytes", OPTION_PATH_MAX - NODE_NAME_MAX - 2);
    memcpy(at, text, size + 1);
    return true;
}

static bool read_url(const struct flag *flag, const char *text, void *at, char *why)
{
    if (strncmp(text, "http://", 7) != 0 && strncmp(text, "https://", 8) != 0)
        return reject(why, "\"%.100s\" is not a URL such as http://localhost:4318/v1/traces", text);
    return read_path(flag, text, at, why);
}

/* Reads the address of the DNS server.  It must be an IPv4 address, because a host name could not
 * be resolved without a DNS server. */
static bool read_dns_server(const struct flag *flag, const char *text, void *at, char *why)
{
    char host[256], reason[ADDRESS_WHY_MAX];
    uint16_t port;
    struct in_addr ip;
    (void)flag;
#ifndef __GLIBC__
    return reject(why, "this build's C library cannot choose a DNS server: use /etc/resolv.conf");
#endif
    if (!address_parse(text, false, host, &port, reason) || inet_pton(AF_INET, host, &ip) != 1)
        return reject(why, "\"%.100s\" is not an IPv4 address with a port, such as 10.96.0.10:53",
                      text);
    return value_address(text, at, why);
}

static bool read_range(const struct flag *flag, const char *text, void *at, char *why)
{
    struct duration_range *range = at;
    return value_duration_range(text, flag->min, flag->max, &range->min_ms, &range->max_ms, why);
}

/* ---- the table */

#define AT(member) .at = offsetof(struct options, member)
#define WORDS(...) ((const char *const[]) { __VA_ARGS__, NULL })
#define HOUR_MS (60 * 60 * 1000ULL)
#define MIB (1ULL << 20)
#define TIB (1ULL << 40)

const struct flag options_table[] = {
    { "id", "NAME", "name of this node; its data is in DIR/NAME", read_name, AT(id),
      .fallback = "node1", .groups = OPTION_RESTORE | OPTION_RECOVER },
    { "http-addr", "HOST:PORT", "address for clients", read_own_address, AT(http_addr),
      .fallback = "localhost:8001", .groups = OPTION_RESTORE },
    { "raft-addr", "HOST:PORT", "address for other nodes; spelled the same on all nodes",
      read_own_address, AT(raft_addr), .fallback = "localhost:9001", .groups = OPTION_RESTORE },
    { "http-listen", "ADDRESS,...", "where to listen for clients (default: http-addr)",
      read_listen_list, AT(http_listen) },
    { "raft-listen", "HOST:PORT", "where to listen for other nodes (default: raft-addr)",
      read_address, AT(raft_listen) },
    { "peers", "ADDRESS,...", "raft addresses of the other initial members", read_addresses,
      AT(peers), .fallback = "", .groups = OPTION_BOOTSTRAP | OPTION_RESTORE },
    { "join", "ADDRESS,...", "join the cluster of these nodes, given by raft addresses",
      read_addresses, AT(join), .fallback = "", .groups = OPTION_BOOTSTRAP },
    { "discover", "PLACE", "find the other nodes by dns:NAME:PORT or dns-srv:NAME", read_discover,
      AT(discover), .fallback = "", .groups = OPTION_BOOTSTRAP },
    { "expect", "N", "with discover: create a cluster of N nodes (default: only join)", flag_count,
      AT(expect), .min = 1, .max = VOTERS_MAX, .groups = OPTION_BOOTSTRAP },
    { "dns-server", "IP:PORT", "with discover: use this DNS server, not those in resolv.conf",
      read_dns_server, AT(dns_server), .groups = OPTION_BOOTSTRAP },
    { "learner", NULL, "join as a learner and stay one, without a vote", flag_true, AT(learner),
      .fallback = "false", .groups = OPTION_BOOTSTRAP },
    { "replace", "MEMBER", "join and replace this member (name, id or raft address)", read_member,
      AT(replace), .groups = OPTION_BOOTSTRAP },
    { "rejoin", NULL, "return as a new member after a removal or the loss of the data", flag_true,
      AT(rejoin), .fallback = "false", .groups = OPTION_BOOTSTRAP },
    { "witness", NULL, "vote, but store no data: two nodes and a witness survive one failure",
      flag_true, AT(witness), .fallback = "false" },
    { "data-dir", "DIR", "parent of the nodes' data directories", read_path, AT(data_dir),
      .fallback = "./data", .groups = OPTION_RESTORE | OPTION_RECOVER },
    { "config", "FILE", "read options from this file, as name = value lines", read_path, AT(config),
      .groups = OPTION_RESTORE | OPTION_RECOVER },
    { "storage", "KIND", "lmdb, or memory: all data is lost at exit", flag_choice, AT(storage),
      .fallback = "lmdb", .words = WORDS("lmdb", "memory"), .is_hidden = true },
    { "allow-host", "NAME,...", "other host names for this node, such as a load balancer's",
      read_list, AT(allow_hosts), .fallback = "" },
    { "allow-origin", "ORIGIN,...", "allowed web origins, such as https://app.example.com",
      read_list, AT(allow_origins), .fallback = "" },
    { "tls-cert", "FILE", "certificate for clients (PEM, with intermediates): serve only https",
      read_path, AT(tls_cert) },
    { "tls-key", "FILE", "private key for that certificate", read_path, AT(tls_key) },
    { "tls-client-ca", "FILE", "accept client certificates issued by this CA", read_path,
      AT(tls_client_ca) },
    { "tls-client-crl", "FILE", "revocation list for client certificates", read_path,
      AT(tls_client_crl) },
    { "tls-client-required", NULL, "refuse clients without a certificate", flag_true,
      AT(tls_client_required), .fallback = "false" },
    { "tls-min-version", "VERSION", "lowest TLS version for clients: 1.2, 1.3, or the system's",
      read_tls_version, AT(tls_min_version), .fallback = "system" },
    { "http-plain", "HOST:PORT", "also answer probes and metrics here, without TLS or a token",
      read_address, AT(http_plain) },
    { "cluster-key-file", "FILE", "shared key that authenticates nodes to each other", read_path,
      AT(cluster_key_file) },
    { "peer-cert", "FILE", "instead of a cluster key: certificate for other nodes", read_path,
      AT(peer_cert) },
    { "peer-key", "FILE", "private key for that certificate", read_path, AT(peer_key) },
    { "peer-ca", "FILE", "CA that issued the certificates of all nodes", read_path, AT(peer_ca) },
    { "peer-crl", "FILE", "revocation list for node certificates", read_path, AT(peer_crl) },
    { "insecure", NULL,
      "let other machines use the raft port without a key, and send tokens without TLS", flag_true,
      AT(insecure), .fallback = "false" },
    { "auth", NULL, "serve only clients with a token or a client certificate", flag_true, AT(auth),
      .fallback = "false" },
    { "optional", "NAME,...", "offer, but do not require yet: peer-tls, client-tls, auth",
      read_optional, AT(optional), .fallback = "" },
    { "open-discovery", NULL, "serve /version and etcd's member list without an identity",
      flag_true, AT(open_discovery), .fallback = "false" },
    { "auth-token-ttl", "DURATION", "how long an unused login token of etcd's API stays valid",
      flag_duration, AT(auth_token_ttl_ms), .fallback = "5m", .min = 1000,
      .max = 365 * 24 * 3600 * 1000ULL },
    { "root-token-file", "FILE", "tokens with full access, one per line", read_path,
      AT(root_token_file) },
    { "audit-log", "FILE", "log writes, admin requests and refusals as lines of JSON", read_path,
      AT(audit_log) },
    { "request-rate", "N", "maximum requests per second across all clients; 0: unlimited",
      flag_count, AT(request_rate), .fallback = "0", .max = 1000ULL * 1000 * 1000,
      .groups = OPTION_LIVE },
    { "request-bytes", "SIZE", "maximum bytes per second to and from all clients; 0: unlimited",
      flag_size, AT(request_bytes), .fallback = "0", .max = TIB, .groups = OPTION_LIVE },
    { "identity-rate", "N", "maximum requests per second for one identity or address", flag_count,
      AT(identity_rate), .fallback = "0", .max = 1000ULL * 1000 * 1000, .groups = OPTION_LIVE },
    { "identity-bytes", "SIZE", "maximum bytes per second to and from one identity or address",
      flag_size, AT(identity_bytes), .fallback = "0", .max = TIB, .groups = OPTION_LIVE },
    { "redirect", NULL, "answer 307 to the leader instead of forwarding", flag_true, AT(redirect),
      .fallback = "false" },
    { "election-timeout", "RANGE", "minimum time without a leader before an election", read_range,
      AT(election), .fallback = "150-300ms", .min = 10, .max = 5 * 60 * 1000 },
    { "heartbeat-interval", "DURATION", "interval of heartbeats from an idle leader", flag_duration,
      AT(heartbeat_ms), .fallback = "50ms", .min = 1, .max = 60 * 1000 },
    { "leader-priority", "N", "a healthy voter with a higher number takes over as leader",
      flag_count, AT(leader_priority), .fallback = "1", .max = 100, .groups = OPTION_LIVE },
    { "max-entries-per-message", "N", "maximum number of log entries in one message", flag_count,
      AT(batch_entries), .fallback = "100", .min = 1, .max = 1024, .is_hidden = true },
    { "linger", "DURATION", "delay for followers that are not needed for a commit", flag_duration,
      AT(linger_ms), .fallback = "5ms", .max = 1000, .groups = OPTION_LIVE, .is_hidden = true },
    { "degraded-after", "DURATION", "how long a bad disk, network or clock is tolerated; 0: never",
      flag_duration, AT(degraded_after_ms), .fallback = "60s", .max = HOUR_MS,
      .groups = OPTION_LIVE },
    { "flush-interval", "DURATION", "maximum time before changes are written to the state file",
      flag_duration, AT(flush_ms), .fallback = "20s", .min = 1, .max = 60 * 1000,
      .groups = OPTION_LIVE },
    { "scrub-interval", "DURATION", "time between checks of the state file for damage; 0: none",
      flag_duration, AT(scrub_ms), .fallback = "24h", .max = 365ULL * 24 * HOUR_MS,
      .groups = OPTION_LIVE },
    { "write-buffer", "SIZE", "memory for changes not yet in the state file (default: by --memory)",
      flag_size, AT(cache_bytes), .min = 8 * MIB, .max = WRITE_BUFFER_BYTES_MAX,
      .groups = OPTION_LIVE, .former_name = "cache-size" },
    { "history-size", "SIZE", "size of the past changes kept for watches and reads", flag_size,
      AT(history_bytes), .fallback = "256MiB", .max = TIB, .groups = OPTION_LIVE },
    { "history-age", "DURATION", "also compact changes older than this; 0: never", flag_duration,
      AT(history_age_ms), .fallback = "0", .max = 10ULL * 365 * 24 * HOUR_MS,
      .groups = OPTION_LIVE },
    { "idempotency-window", "DURATION", "how long a write with an Idempotency-Key can be retried",
      flag_duration, AT(idempotency_window_ms), .fallback = "1h", .min = 1000,
      .max = IDEMPOTENCY_WINDOW_MAX_MS, .groups = OPTION_LIVE },
    { "watch-progress-interval", "DURATION", "how often idle watchers of etcd's API get progress",
      flag_duration, AT(watch_progress_ms), .fallback = "5s", .min = WATCH_HEARTBEAT_MIN_MS,
      .max = WATCH_WAIT_MAX_MS, .groups = OPTION_LIVE },
    { "log-keep", "N", "log entries kept for slow followers, at most 256MiB", flag_count,
      AT(log_keep), .fallback = "100000", .max = 1000ULL * 1000 * 1000, .groups = OPTION_LIVE,
      .is_hidden = true },
    { "quota", "SIZE", "maximum size of the live data; 0: no quota", flag_size, AT(quota),
      .fallback = "0", .max = 64 * TIB, .groups = OPTION_LIVE },
    { "snapshot-rate", "SIZE", "maximum snapshot bytes sent per second; 0: unlimited", flag_size,
      AT(snapshot_rate), .fallback = "0", .max = TIB, .groups = OPTION_LIVE },
    { "timeout", "DURATION", "default deadline of client requests", flag_duration, AT(timeout_ms),
      .fallback = "5s", .min = 10, .max = HOUR_MS, .groups = OPTION_LIVE },
    { "max-timeout", "DURATION", "maximum deadline of client requests", flag_duration,
      AT(timeout_max_ms), .fallback = "60s", .min = 10, .max = HOUR_MS, .groups = OPTION_LIVE },
    { "stop-timeout", "DURATION", "time limit for a graceful shutdown", flag_duration,
      AT(stop_timeout_ms), .fallback = "5s", .max = HOUR_MS, .groups = OPTION_LIVE },
    { "trace-collector", "URL", "send traces to this URL, such as http://localhost:4318/v1/traces",
      read_url, AT(trace_url) },
    { "trace-rate", "N", "start a trace for N per million untraced requests", flag_count,
      AT(trace_per_million), .fallback = "0", .max = 1000000 },
    { "slow-request", "DURATION", "log requests that take at least this long; 0: none",
      flag_duration, AT(slow_ms), .fallback = "1s", .max = HOUR_MS, .groups = OPTION_LIVE },
    { "memory", "SIZE", "memory that buffers are sized for (default: what is available)", flag_size,
      AT(memory_bytes), .min = MEMORY_MIN, .max = 64 * TIB },
    { "max-connections", "N", "maximum number of client connections (default: by --memory)",
      flag_count, AT(connections_max), .min = 1, .max = 1000000 },
    { "max-request-size", "SIZE", "maximum size of a request's keys and values", flag_size,
      AT(request_size_max), .fallback = "1536KiB", .min = REQUEST_SIZE_DEFAULT,
      .max = REQUEST_SIZE_MAX },
    { "http-threads", "N", "threads for client HTTP, or 0 (default: by the processors)", flag_count,
      AT(http_threads), .max = HTTP_THREADS_MAX },
    { "log-map-size", "SIZE", "maximum size of the log file (default: 64GiB)", flag_size,
      AT(log_map_bytes), .min = 64 * MIB, .max = 64 * TIB, .is_hidden = true },
    { "state-map-size", "SIZE", "maximum size of the state file (default: 64GiB)", flag_size,
      AT(state_map_bytes), .min = 64 * MIB, .max = 64 * TIB, .is_hidden = true },
    { "log-level", "LEVEL", "error, warn, info or debug", flag_choice, AT(log_level),
      .fallback = "info", .words = WORDS("error", "warn", "info", "debug"), .groups = OPTION_LIVE },
    { "log-format", "FORMAT", "text or json, on standard error", flag_choice, AT(log_format),
      .fallback = "text", .words = WORDS("text", "json") },
    { .name = NULL },
};

size_t option_size(const struct flag *flag)
{
    size_t end = sizeof(struct options);
    for (const struct flag *other = options_table; other->name != NULL; other++)
        if (other->at > flag->at && other->at < end)
            end = other->at;
    return end - flag->at;
}
