/* options.h - the options of `holdfast server`.
 *
 * An option can be set in three ways, which all use the same table (options_table.c):
 *
 *     a flag                       --election-timeout=150-300ms
 *     an environment variable      HOLDFAST_ELECTION_TIMEOUT=150-300ms
 *     the configuration file       election-timeout = 150-300ms
 *
 * A flag overrides the environment, which overrides the file, which overrides the default. */
#ifndef SERVER_OPTIONS_OPTIONS_H
#define SERVER_OPTIONS_OPTIONS_H

#include <base/config/command_line.h>
#include <base/config/flags.h>
#include <base/config/values.h>
#include <base/error_text.h>
#include <base/limits.h>

enum storage_kind { STORAGE_LMDB, STORAGE_MEMORY };

enum { OPTION_PATH_MAX = 3072, OPTION_LIST_MAX = 1024, OPTIONS_MAX = 128 };

/* The smallest allowed value of --remove-dead-after, except for 0, which means "never".  A healthy
 * member can be silent for a second between two status reports, so a shorter silence does not show
 * that the member is dead. */
enum { REMOVE_DEAD_AFTER_MIN_MS = 1000 };

struct duration_range {
    uint64_t min_ms, max_ms;
};

/* The security features that --optional names.  The node offers each of them, but also accepts
 * clients or peers that do not use it.  That lets an operator turn on TLS or authentication in a
 * running cluster, one node at a time. */
struct optional_protections {
    bool peer_tls, client_tls, auth;
};

/* The values of all options.  holdfast-server(8) describes each option in full.  A text field is ""
 * if its option is not set. */
struct options {
    /* For each row of options_table, the line of the configuration file that its value comes from,
     * or 0.  It stands first, so that option_size counts it towards no option. */
    uint32_t lines[OPTIONS_MAX];
    char config[OPTION_PATH_MAX]; /* The path of the configuration file that was read. */
    bool check;                   /* True if the options are only checked, and no node starts. */
    char id[NODE_NAME_MAX + 1];
    /* Clients reach this node at `http_addr`, and the other nodes reach it at `raft_addr`. */
    char http_addr[ADDRESS_MAX + 1];
    char raft_addr[ADDRESS_MAX + 1];
    /* The addresses on which this node listens, by default `http_addr` and `raft_addr`.
     * `http_listen` may be a list with commas. */
    char http_listen[OPTION_LIST_MAX];
    char raft_listen[ADDRESS_MAX + 1];
    struct address_list peers;
    /* The raft addresses of members of an existing cluster.  This node asks those members to let it
     * join. */
    struct address_list join;
    struct discover_source discover; /* The DNS name under which the nodes find each other. */
    /* With --discover, how many nodes create a new cluster together.  With 0, the node only joins
     * an existing cluster. */
    uint64_t expect;
    char dns_server[ADDRESS_MAX + 1]; /* The DNS server for --discover, as IP:port. */
    /* While this file exists, the node does not create a new cluster, in spite of `expect`. */
    char bootstrap_marker[OPTION_PATH_MAX];
    /* True if --peers contained this node's own address, which options_load removes from
     * `peers`. */
    bool is_in_peers;
    /* True if the node joins as a learner, and is not promoted automatically. */
    bool learner;
    /* The name, id or raft address of the member that this node replaces. */
    char replace[ADDRESS_MAX + 1];
    /* True if the node joins again as a new member after it was removed or has lost its data. */
    bool rejoin;
    bool witness; /* True if the node is a witness. */
    /* The value of --data-dir.  The node keeps its files in a subdirectory that is named after the
     * node (--id), such as ./data/node1. */
    char data_dir[OPTION_PATH_MAX];
    size_t storage; /* A value of enum storage_kind. */
    uint64_t auth_token_ttl_ms;
    bool open_discovery;
    bool redirect;
    /* Host names that the node accepts in a request's Host header, separated by commas.  The node
     * also accepts its own name, any IP address, and names outside public DNS, such as "localhost"
     * or "db.internal". */
    char allow_hosts[OPTION_LIST_MAX];
    /* The origins of web pages that may send requests to this node, separated by commas. */
    char allow_origins[OPTION_LIST_MAX];
    /* The address of a second client port, which serves only health probes and metrics, without
     * TLS. */
    char http_plain[ADDRESS_MAX + 1];
    /* The certificate, key, CA and CRL fields below hold the paths of PEM files. */
    char tls_cert[OPTION_PATH_MAX], tls_key[OPTION_PATH_MAX];
    char tls_client_ca[OPTION_PATH_MAX], tls_client_crl[OPTION_PATH_MAX];
    bool tls_client_required;
    int tls_min_version; /* A value of enum tls_min_version. */
    char peer_cert[OPTION_PATH_MAX], peer_key[OPTION_PATH_MAX];
    char peer_ca[OPTION_PATH_MAX], peer_crl[OPTION_PATH_MAX];
    /* The file with a secret key that all nodes share.  It is an alternative to `peer_cert`,
     * `peer_key` and `peer_ca`. */
    char cluster_key_file[OPTION_PATH_MAX], cluster_key_scope[NODE_NAME_MAX + 1];
    /* True if the operator lets the node start with settings that it would otherwise refuse as
     * unsafe (--insecure).  Examples are an exposed raft port without TLS, and clients that send
     * their tokens without TLS. */
    bool insecure;
    bool auth; /* True if clients must present a token or a client certificate. */
    struct optional_protections optional;
    char root_token_file[OPTION_PATH_MAX]; /* The file that lists the tokens with full access. */
    char audit_log[OPTION_PATH_MAX];
    char audit_reads[OPTION_LIST_MAX]; /* The prefixes whose reads are logged, with commas. */
    /* The most requests and bytes per second for all clients together.  0 means no limit. */
    uint64_t request_rate, request_bytes;
    /* The most requests and bytes per second for a single client identity.  0 means no limit. */
    uint64_t identity_rate, identity_bytes;
    struct duration_range election;
    uint64_t heartbeat_ms;
    uint64_t leader_priority;
    uint64_t batch_entries;
    uint64_t flush_ms, scrub_ms;
    /* The limits on the size and the age of the past revisions that are kept.  An age of 0 means no
     * limit. */
    uint64_t history_bytes, history_age_ms;
    /* The memory for changes that are not yet in the state file (--write-buffer).  With 0, the size
     * is derived from the node's memory. */
    uint64_t write_buffer_bytes;
    uint64_t log_keep; /* How many old log entries are kept for followers that lag. */
    uint64_t quota;    /* The limit on the bytes of current keys and values.  0 means no limit. */
    /* The most snapshot bytes that the node sends per second.  0 means no limit. */
    uint64_t snapshot_rate;
    /* The default timeout of a client's request, and the longest timeout that a client may ask
     * for. */
    uint64_t timeout_ms, timeout_max_ms;
    uint64_t idempotency_window_ms, watch_progress_ms;
    uint64_t stop_timeout_ms;
    /* The URL of the OpenTelemetry collector that receives traces. */
    char trace_url[OPTION_PATH_MAX];
    /* The sampling rate for requests that arrive without a trace context: this many in a million
     * start a new trace.  TRACE_RATE_UNSET leaves the choice to OTEL_TRACES_SAMPLER. */
    uint64_t trace_per_million;
    uint64_t degraded_after_ms;
    uint64_t remove_dead_after_ms; /* With 0, dead members are never removed. */
    uint64_t min_voters;
    uint64_t slow_ms; /* Requests that take at least this long are logged.  With 0, none are. */
    /* The amount of memory that the node assumes when it sizes its buffers.  If it is 0, the node
     * detects how much memory is available. */
    uint64_t memory_bytes;
    /* The maximum number of client connections.  With 0, the node derives it from the available
     * memory and file descriptors. */
    uint64_t connections_max;
    uint64_t request_size_max;
    uint64_t http_threads;
    /* The maximum sizes of the two LMDB files.  0 selects the default size. */
    uint64_t log_map_bytes, state_map_bytes;
    size_t log_level;  /* A value of enum log_level. */
    size_t log_format; /* A value of enum log_format. */
};

/* The bits for the `groups` field of a row in options_table.  They mark options that need special
 * treatment.  The server itself accepts every option, whatever its groups. */
enum option_group {
    /* The option says how a node without data creates or joins a cluster. */
    OPTION_BOOTSTRAP = 1 << 0,
    /* `holdfast restore` lists the option in its help. */
    OPTION_RESTORE = 1 << 1,
    /* `holdfast recover` and `holdfast resume` list the option in their help. */
    OPTION_RECOVER = 1 << 2,
    /* A new value takes effect without a restart, when the node reloads its options. */
    OPTION_LIVE = 1 << 3,
};

/* The table has one row for each option.  A row's `at` is the offset of the option's value in
 * struct options. */
extern const struct flag options_table[];

/* Returns how many bytes the value of `flag` occupies in struct options, including any padding
 * before the next option's value. */
size_t option_size(const struct flag *flag);

/* Fills `out` from the defaults, the configuration file, the environment and the flags, and checks
 * that the options fit together.  argv[0] is the command's name.  The arguments that are not flags
 * are moved to the front of `argv`, and *argc is set to their number.
 *
 * If the result is FLAGS_INVALID, `why` has a message that names the faulty flag,
 * variable, or line of the file. */
enum flags_end options_load(int *argc, char **argv, struct options *out, struct error_text *why);

/* Calls options_load for a subcommand, and prints the help or an error message if one is due.
 * Returns COMMAND_CONTINUE if the subcommand should run, and otherwise its exit status.  The help
 * lists only the options in `usage->groups`, or all options if that is 0. */
int options_read(const struct usage *usage, int *argc, char **argv, struct options *out);

/* `why` refuses options that were valid one by one.  Puts the lines of the configuration file in
 * front of it, for the options whose name or file it mentions. */
void options_add_lines(const struct options *options, struct error_text *why);
/* Prints `why` with those lines, after any pending log lines.  Returns the exit status. */
int options_refuse(const struct options *options, struct error_text *why);

/* Returns the value of the option log-format (an enum log_format), even if other options are
 * invalid.  The server needs the format first, in order to report errors in the other options.
 * Does not change `argv`. */
int options_find_log_format(int argc, char **argv);

/* Reads the configuration file `path`, and sets the options that it names in `out`.  On failure,
 * returns false with a message in `why`. */
bool options_load_file(const char *path, struct options *out, struct error_text *why);

/* Returns the default of --http-threads for a process that may use this many processors. */
uint64_t options_default_http_threads(uint64_t processors);

#endif
