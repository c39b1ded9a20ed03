/* options.h - the options of `holdfast server`.
 *
 * One table names every option; flags (--election-timeout=150-300ms), environment variables
 * (HOLDFAST_ELECTION_TIMEOUT) and the configuration file (election-timeout = 150-300ms) share it.
 * Precedence, highest first: flags, environment, file, defaults. */
#ifndef HOLDFAST_OPTIONS_H
#define HOLDFAST_OPTIONS_H

#include <holdfast/command_line.h>
#include <holdfast/limits.h>
#include <holdfast/values.h>

enum storage_kind { STORAGE_LMDB, STORAGE_MEMORY };

enum { OPTION_PATH_MAX = 3072, OPTION_LIST_MAX = 1024 };

struct duration_range {
    uint64_t min_ms, max_ms;
};

/* The protections that a node offers, but does not require yet. */
struct optional_protections {
    bool peer_tls, client_tls, auth;
};

struct options {
    char config[OPTION_PATH_MAX]; /* the file that was read, or "" */
    char id[NODE_NAME_MAX + 1];
    char http_addr[ADDRESS_MAX + 1]; /* what clients and other nodes use */
    char raft_addr[ADDRESS_MAX + 1];
    char http_listen[OPTION_LIST_MAX]; /* where this node listens for them; a list with commas */
    char raft_listen[ADDRESS_MAX + 1];
    struct address_list peers;
    struct address_list join;         /* members of an existing cluster */
    struct discover_source discover;  /* where to look for them */
    uint64_t expect;                  /* nodes that bootstrap together; 0: no bootstrap */
    char dns_server[ADDRESS_MAX + 1]; /* IP:port, or "" */
    bool is_in_peers;                 /* --peers named this node, too */
    bool learner;                     /* joins as a permanent learner */
    char replace[ADDRESS_MAX + 1];    /* the member that this node replaces, or "" */
    bool rejoin;                      /* returns as a new member after a loss or a removal */
    bool witness;                     /* votes, and stores no data */
    char data_dir[OPTION_PATH_MAX];   /* the node's own directory is data_dir/id */
    size_t storage;                   /* enum storage_kind */
    uint64_t auth_token_ttl_ms;
    bool open_discovery;
    bool redirect;
    char allow_hosts[OPTION_LIST_MAX];   /* names in Host that lead to this node, besides its own */
    char allow_origins[OPTION_LIST_MAX]; /* of web pages that may use this node */
    char http_plain[ADDRESS_MAX + 1];    /* a second port without TLS, for probes; or "" */
    /* Paths of PEM files, or "" */
    char tls_cert[OPTION_PATH_MAX], tls_key[OPTION_PATH_MAX];
    char tls_client_ca[OPTION_PATH_MAX], tls_client_crl[OPTION_PATH_MAX];
    bool tls_client_required;
    int tls_min_version; /* an enum tls_min_version */
    char peer_cert[OPTION_PATH_MAX], peer_key[OPTION_PATH_MAX];
    char peer_ca[OPTION_PATH_MAX], peer_crl[OPTION_PATH_MAX];
    char cluster_key_file[OPTION_PATH_MAX]; /* instead of the four above */
    bool insecure;                          /* allows an unprotected raft port */
    bool auth;                              /* clients need a token or a certificate */
    struct optional_protections optional;
    char root_token_file[OPTION_PATH_MAX];  /* "": none */
    char audit_log[OPTION_PATH_MAX];        /* the same */
    uint64_t request_rate, request_bytes;   /* per second, for all clients; 0: unlimited */
    uint64_t identity_rate, identity_bytes; /* per identity */
    struct duration_range election;
    uint64_t heartbeat_ms;
    uint64_t leader_priority;
    uint64_t batch_entries;
    uint64_t linger_ms;
    uint64_t flush_ms, scrub_ms;
    uint64_t history_bytes, history_age_ms; /* of past changes */
    uint64_t cache_bytes;                /* for changes not yet in the state file; 0: by memory */
    uint64_t log_keep;                   /* entries */
    uint64_t quota;                      /* bytes of the state; 0: none */
    uint64_t snapshot_rate;              /* bytes a second; 0: unlimited */
    uint64_t timeout_ms, timeout_max_ms; /* of a client's request */
    uint64_t idempotency_window_ms, watch_progress_ms;
    uint64_t stop_timeout_ms;
    char trace_url[OPTION_PATH_MAX]; /* of a collector, or "" */
    uint64_t trace_per_million;      /* requests that begin a trace */
    uint64_t degraded_after_ms;
    uint64_t slow_ms;         /* requests that take this long are logged */
    uint64_t memory_bytes;    /* the node's memory limit; 0: detect it */
    uint64_t connections_max; /* 0: as many as memory and descriptors allow */
    uint64_t request_size_max;
    uint64_t http_threads;
    uint64_t log_map_bytes, state_map_bytes; /* 0: storage's default */
    size_t log_level;                        /* enum log_level */
    size_t log_format;                       /* enum log_format */
};

/* Options with a special use.  The server accepts all options. */
enum option_group {
    OPTION_BOOTSTRAP = 1 << 0, /* how a node joins a cluster */
    OPTION_RESTORE = 1 << 1,
    OPTION_RECOVER = 1 << 2,
    OPTION_LIVE = 1 << 3, /* takes effect when the options are reloaded */
};

extern const struct flag options_table[]; /* into struct options */

/* Bytes of an option's value: up to the next one in the struct. */
size_t option_size(const struct flag *flag);

/* Reads all four sources.  argv[0] is the command's name; arguments that are not flags move to the
 * front of argv, *argc of them.  FLAGS_INVALID: one sentence in `why` (WHY_MAX bytes) names the
 * flag, the variable or file:line. */
enum flags_end options_load(int *argc, char **argv, struct options *out, char *why);

/* The same for a command of its own, as command_read does: COMMAND_CONTINUE or its exit status. The
 * groups of `usage` are what --help shows. */
int options_read(const struct usage *usage, int *argc, char **argv, struct options *out);

/* The value of log-format (enum log_format), even if other options are invalid.  Changes nothing.
 */
int options_find_log_format(int argc, char **argv);

/* Reads a configuration file into `out`. */
bool options_load_file(const char *path, struct options *out, char *why);

uint64_t options_default_http_threads(uint64_t processors);

#endif
