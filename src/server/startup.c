/* startup.c - the steps of a start.  startup_open_all, at the end of this file, has their order. */
#include <server/startup.h>

#include <admission/admission.h>
#include <api/api.h>
#include <auth/stance.h>
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/os/clock.h>
#include <base/os/descriptors.h>
#include <base/os/memory_limit.h>
#include <base/os/random.h>
#include <base/panic.h>
#include <node/node.h>
#include <node/situation.h>
#include <peer/peer.h>
#include <server/bootstrap/first_start.h>
#include <server/bootstrap/former_data.h>
#include <server/bootstrap/join.h>
#include <server/bootstrap/rejoin_advice.h>
#include <server/directory/damage.h>
#include <server/directory/protections.h>
#include <server/discovery/discover.h>
#include <server/discovery/survivor_notice.h>
#include <server/host_callbacks.h>
#include <server/listen_check.h>
#include <server/loop.h>
#include <server/options/options.h>
#include <server/process.h>
#include <server/reload.h>
#include <server/stand_in.h>
#include <server/supervisor.h>
#include <server/tls_files.h>
#include <storage/datadir/data_directory.h>
#include <storage/datadir/handover_request.h>
#include <storage/directory_identity.h>
#include <storage/lmdb_stores.h>
#include <storage/log_store.h>
#include <storage/memory_stores.h>
#include <storage/meta_table.h>
#include <storage/storage.h>
#include <trace/trace.h>
#include <trace/trace_settings.h>

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum {
    /* The timeout leaves time for one retry, because the kernel resends a lost SYN after one
     * second.  founder_listens_ms in first_start.c relies on this value. */
    PEER_CONNECT_TIMEOUT_MS = 2000,
    /* A connection to a peer is given up after this long without any progress. */
    PEER_ANSWER_TIMEOUT_MS = 5000,
    /* The default of --max-connections, unless memory or file descriptors are short. */
    CONNECTIONS_DEFAULT = 64 * 1024,
};

/* Prints why the node cannot start, and returns the exit status for an error that a retry will not
 * cure. */
static int refuse_start(const char *sentence)
{
    /* Log lines are written by another thread.  Wait for them, so that the error comes last. */
    log_flush();
    return usage_error("%s", sentence);
}

/* Handles a startup failure that may be temporary, such as a port in use.  Prints the reason, and
 * returns the exit status that asks the service manager to try again.  The process does not retry
 * by itself, because the cause may also be a typo, which the operator should see at once. */
static int postpone_start(const char *sentence)
{
    refuse_start(sentence);
    return EXIT_STATUS_TEMPFAIL;
}

/* Reports a failure to open the data directory or the stores, and returns the exit status. */
static int refuse_start_for(enum err err, const char *sentence)
{
    if (err != ERR_CORRUPT && storage_failure_is_temporary())
        return postpone_start(sentence);
    int status = refuse_start(sentence);
    return err == ERR_CORRUPT ? EXIT_STATUS_CORRUPT : status;
}

int startup_find_identity(struct process *process)
{
    struct error_text why;
    /* A tool may have got the data directory from an earlier process (directory_handover.h). */
    if (handover_is_pending(process->path)) {
        process->after_stop = AFTER_STOP_RELEASE;
        return EXIT_STATUS_OK;
    }
    enum err err = server_find_identity(process, &why);
    if (err == OK)
        return EXIT_STATUS_OK;
    options_add_lines(&process->options, &why);
    return err == ERR_NOT_FOUND ? postpone_start(why.text) : refuse_start_for(err, why.text);
}

static int open_memory(struct process *process, const struct storage_options *options)
{
    struct identity *identity = &process->config.identity;
    if (!identity->incarnation_chosen)
        random_bytes(identity->incarnation, sizeof identity->incarnation);
    identity->incarnation_chosen = false;
    process->disk = memory_disk_new(identity);
    process->log = log_memory_open(process->disk, options);
    process->state = state_memory_open(process->disk, options);
    process->snapshots = snapshot_memory_open(process->disk, options);
    log_warn("storage=memory: all data is lost when this process exits, and a restarted node is "
             "refused by its cluster",
             "");
    return EXIT_STATUS_OK;
}

static int open_lmdb(struct process *process, struct storage_options *options)
{
    const char *path = process->path;
    struct error_text why;

    options->log_map_bytes = process->options.log_map_bytes;
    options->state_map_bytes = process->options.state_map_bytes;
    process->check = server_watch_damage(process);
    if (storage_check_maps(options, &why) != OK)
        return options_refuse(&process->options, &why);
    /* A full check of the files can take a long time.  Meanwhile, a temporary thread stands in for
     * the node: it answers health probes, and pings systemd's watchdog. */
    struct stand_in *stand_in = NULL;
    if (process->check == CHECK_REQUESTED)
        stand_in = stand_in_start(&process->options, process->client_tls, PHASE_CHECKING);
    enum err err = data_directory_open(path, &process->config.identity, process->check,
                                       &process->directory, &why);
    stand_in_stop(stand_in);
    if (err == OK && process->directory->damage.text[0] != '\0' && !process->directory->discarded)
        log_error("the state is damaged", "path=%s/state why=\"it %s\"", path,
                  process->directory->damage.text);
    if (err == OK)
        err = log_lmdb_open(process->directory, options, &process->log, &why);
    if (err == OK)
        err = state_lmdb_open(process->directory, options, &process->state, &why);
    if (err == OK)
        err = snapshot_lmdb_open(process->directory, process->state, options, &process->snapshots,
                                 &why);
    if (err != OK && err != ERR_CORRUPT)
        options_add_lines(&process->options, &why);
    return err == OK ? EXIT_STATUS_OK : refuse_start_for(err, why.text);
}

static int open_stores(struct process *process)
{
    struct storage_options options = { .wake = loop_storage_wake, .wake_arg = &process->loop };
    if (process->options.storage == STORAGE_MEMORY)
        return open_memory(process, &options);
    return open_lmdb(process, &options);
}

static int refuse_move(const struct process *process)
{
    const struct options *options = &process->options;
    /* The error message below suggests a value for --join.  List all addresses from --peers in it.
     * Other members may have moved too, and the node needs an address that still works. */
    char others[MEMBERS_MAX * (ADDRESS_MAX + 1)] = "";
    for (uint32_t i = 0; i < options->peers.n; i++)
        text_append(others, sizeof others, ",", options->peers.at[i]);
    char advice[sizeof others + 100] = "";
    situation_append_advice(
        advice, sizeof advice, SITUATION_MOVED,
        (struct blanks){ .join = options->peers.n > 0 ? others : options->raft_addr });
    return usage_error(
        "the data directory %s/%s belongs to the node with the raft address %s, not %s; %s",
        options->data_dir, options->id, process->stored_raft_addr, options->raft_addr, advice);
}

/* Refuses to start a node that was removed from its cluster.  Call this after open_node, because
 * the advice for joining again needs the list of members. */
static int check_removed(struct process *process)
{
    char text[META_TEXT_MAX];
    if (process->log->ops->meta_get(process->log, "removed", text) != OK)
        return EXIT_STATUS_OK;
    /* With --rejoin, server_after_removal either restarts the process or gives the advice. */
    if (process->options.rejoin) {
        process->after_stop = AFTER_STOP_REJOIN;
        return EXIT_STATUS_REFUSED;
    }
    const struct advised_command *rejoin = &SITUATIONS[SITUATION_REMOVED].commands[0];
    char *command = server_spell_command(process, rejoin, NULL);
    log_flush();
    command_fail(EXIT_STATUS_REFUSED, "this node was removed from its cluster; %s: %s",
                 rejoin->label, command);
    free(command);
    return EXIT_STATUS_REFUSED;
}

/* Refuses to start with less protection than the data has had, and records the present one. */
static int check_protections(struct process *process)
{
    struct error_text why;
    const struct protected_data data = protections_of_node(process->node, process->log);
    if (!protections_check(&process->options, data, &why))
        return options_refuse(&process->options, &why);
    protections_record(&process->options, process->node, process->log);
    return EXIT_STATUS_OK;
}

/* If --raft-addr differs from the address in the data directory, stores the new address.  The new
 * address may just be a typing error, so the change is refused unless --join or --discover is given
 * too. */
static int update_raft_address(struct process *process)
{
    struct log_store *log = process->log;
    struct identity *identity = &process->config.identity;
    if (strcmp(process->stored_raft_addr, process->options.raft_addr) == 0)
        return EXIT_STATUS_OK;
    /* `holdfast recover` leaves the stored address empty, so that the node may then start at any
     * address. */
    bool has_moved = process->stored_raft_addr[0] != '\0';
    if (has_moved && !process->may_move)
        return refuse_move(process);
    struct log_job *job = log_job_new(0, 1);
    snprintf(job->meta[0].key, META_KEY_MAX, "raft_addr");
    snprintf(job->meta[0].text, META_TEXT_MAX, "%s", process->options.raft_addr);
    log->ops->submit(log, job);
    if (has_moved)
        log_info("the raft address has changed", "from=%s to=%s", process->stored_raft_addr,
                 process->options.raft_addr);
    memcpy(identity->raft_addr, process->options.raft_addr, sizeof identity->raft_addr);
    return EXIT_STATUS_OK;
}

/* Divides the process's file descriptors between the node's files, its peers and its clients.
 * Clients get what the others do not need.  Prints an error and returns false if the limit is too
 * low. */
static bool budget_descriptors(struct process *process)
{
    uint64_t limit = descriptors_raise_limit();
    if (process->options.http_plain[0] != '\0' && limit > PROBE_CONNECTIONS_MAX)
        limit -= PROBE_CONNECTIONS_MAX;
    uint32_t wanted = (uint32_t)process->options.connections_max;
    if (wanted == 0)
        wanted = (uint32_t)MIN(process->memory_bytes / MEMORY_PER_CONNECTION, CONNECTIONS_DEFAULT);
    struct descriptors *share = &process->descriptors;
    /* Members may be added later, so reserve descriptors for a cluster of at least VOTERS_MAX
     * members.  If the descriptor limit is too low for that, the `while` loop below reduces
     * `peers`. */
    uint32_t known_peers = process->config.n_members > 0 ? process->config.n_members - 1 : 0;
    uint32_t peers = MAX(known_peers, VOTERS_MAX - 1);
    uint32_t threads = (uint32_t)process->options.http_threads;
    /* Subtract the descriptors of additional listening sockets from `limit`.  Each comma in
     * --http-listen adds an address, and every HTTP thread needs its own socket for that
     * address. */
    uint32_t sockets_per_address = MAX(threads, 1);
    for (const char *at = process->options.http_listen; *at != '\0'; at++)
        if (*at == ',')
            limit -= MIN(limit, sockets_per_address);
    while (peers > known_peers && !descriptors_share(limit, peers, threads, wanted, share))
        peers--;
    if (!descriptors_share(limit, peers, threads, wanted, share)) {
        usage_error("this process is limited to %" PRIu64 " file descriptors, but the node needs "
                    "%" PRIu64 " or more: raise the limit, as with ulimit -n 4096",
                    limit, share->needed);
        return false;
    }
    uint64_t most = share->needed + share->from_peers + share->clients;
    descriptors_reserve(MIN(most, limit - 1));
    if (share->clients < process->options.connections_max)
        log_warn("fewer client connections than max-connections: the limit on file descriptors is "
                 "too low",
                 "connections=%u max_connections=%u descriptors=%" PRIu64, share->clients, wanted,
                 limit);
    return true;
}

static enum auth_stance stance_of_data(void *arg)
{
    enum { VERSION_OF_EQUAL_ROLES = 4 };
    const struct process *process = arg;
    struct node_status status;
    if (process->node == NULL)
        return 0;
    node_status(process->node, &status);
    /* A new member and a restored cluster may have an old version too, but no links to lose. */
    bool is_upgrading = status.cluster_version < VERSION_OF_EQUAL_ROLES && status.applied > 0 &&
                        !status.bootstrapping;
    return (node_auth_enabled(process->node) ? STANCE_WAIVED : 0) |
           (is_upgrading ? STANCE_UPGRADING : 0);
}

static int open_transport(struct process *process)
{
    const struct identity *identity = &process->config.identity;
    struct transport_config config = {
        .listen = process->options.raft_listen,
        .cluster = identity->cluster,
        .self = identity->id,
        .connect_timeout_ms = PEER_CONNECT_TIMEOUT_MS,
        .response_timeout_ms = PEER_ANSWER_TIMEOUT_MS,
        .connections_max = process->descriptors.from_peers,
        .tls = process->peer_tls,
        .protections = protections_of_flags(&process->options),
        .stance_of_data = stance_of_data,
        .arg = process,
    };
    memcpy(config.incarnation, identity->incarnation, sizeof config.incarnation);
    struct error_text why;
    enum err err =
        transport_new(process->loop.base, &config, identity->raft_addr, &process->transport, &why);
    /* Earlier in the startup, server_check_addresses bound the same address successfully.  So a
     * failure now is probably temporary. */
    return err == OK ? EXIT_STATUS_OK : postpone_start(why.text);
}

static int open_node(struct process *process)
{
    struct error_text message;
    const struct node_host host = host_callbacks(process);
    process->config.bootstraps = !server_has_joined(&process->config.identity);
    enum err err =
        node_new(&process->config, &host, process->log, process->state, process->snapshots,
                 transport_network(process->transport), &process->node, &message);
    struct error_text why;
    /* ERR_NOT_FOUND means that the stores list no members.  That happens if the node joined a
     * cluster, but crashed before it stored the member list.  Ask the cluster for the list
     * again. */
    if (err == ERR_NOT_FOUND && process->options.join.n > 0) {
        if (!server_join(process, &why))
            return refuse_start(why.text);
        err = node_new(&process->config, &host, process->log, process->state, process->snapshots,
                       transport_network(process->transport), &process->node, &message);
    }
    if (err == ERR_IO)
        return postpone_start(message.text);
    return err == OK ? EXIT_STATUS_OK : refuse_start_for(err, message.text);
}

static uint64_t cpu_us(void *)
{
    return clock_thread_cpu_us();
}

static void network_statistics(void *arg, struct network_stats *out)
{
    struct process *process = arg;
    transport_stats(process->transport, out);
}

static int open_admission(struct process *process)
{
    const struct admission_config config = server_admission_config(&process->options);
    struct error_text why;
    return admission_open(&config, &process->admission, &why)
               ? EXIT_STATUS_OK
               : options_refuse(&process->options, &why);
}

/* Handles a request on the raft port that is not Raft traffic, such as a new node's request to
 * join. */
static void on_raft_port_request(void *arg, struct http_request *request)
{
    struct process *process = arg;
    if (!survivor_notice_receive(process->node, request))
        api_handle(process->api, request);
}

static int open_api(struct process *process)
{
    const struct options *options = &process->options;
    process->trace_settings = trace_settings_new(options->trace_url, options->trace_per_million);
    if (process->trace_settings != NULL)
        process->tracer = tracer_new(process->trace_settings, options->id);
    const struct node_host clocks = loop_host(&process->loop);
    struct api_config config = {
        .listen = options->http_listen,
        .http_addr = options->http_addr,
        .tls = process->client_tls,
        .peer_tls = process->peer_tls,
        .probes_listen = options->http_plain[0] != '\0' ? options->http_plain : NULL,
        .allow_hosts = options->allow_hosts,
        .allow_origins = options->allow_origins,
        .admission = process->admission,
        .auth_is_optional = options->optional.auth,
        .protections = protections_of_flags(options),
        .open_discovery = options->open_discovery,
        .redirect = options->redirect,
        .connections_max = process->descriptors.clients,
        .request_size_max = (uint32_t)options->request_size_max,
        .now_ms = clocks.now_ms,
        .now_us = clocks.now_us,
        .wall_ms = clocks.wall_ms,
        .cpu_us = cpu_us,
        .http_threads = (uint32_t)options->http_threads,
        .network_stats = network_statistics,
        .reload = server_reload,
        .tracer = process->tracer,
        .arg = process,
        .lmdb_version = storage_version(),
        .storage = options->storage == STORAGE_MEMORY ? "memory" : "lmdb",
    };
    struct error_text why;
    server_live_api_settings(options, &config);
    if (api_new(process->loop.base, &config, process->node, &process->api, &why) != OK)
        return postpone_start(why.text);
    transport_set_handler(process->transport, on_raft_port_request, process);
    return EXIT_STATUS_OK;
}

static int ask_for_cluster(struct process *process)
{
    struct error_text why;
    if (process->must_ask_cluster_id)
        server_ask_cluster_id(process);
    do {
        if (process->must_discover && !server_discover(process, &why))
            return refuse_start(why.text);
        if (process->must_join && !server_join(process, &why))
            return refuse_start(why.text);
    } while (process->must_join);
    return EXIT_STATUS_OK;
}

/* Blocks until a new node has learned from other nodes which cluster it belongs to.  Returns at
 * once if the node need not ask.  During the wait, a temporary thread answers health probes. */
static int find_cluster(struct process *process)
{
    if (!process->must_ask_cluster_id && !process->must_discover && !process->must_join)
        return EXIT_STATUS_OK;
    exit_on_signal_begin();
    struct stand_in *stand_in =
        stand_in_start(&process->options, process->client_tls, PHASE_JOINING);
    int status = ask_for_cluster(process);
    data_directory_close(process->directory);
    process->directory = NULL;
    stand_in_stop(stand_in);
    exit_on_signal_end();
    return status;
}

/* Keeps this node from creating a new, empty cluster if the disk has traces of existing data that
 * the node was probably meant to use, for example after a mistake in --data-dir.  A witness skips
 * the check, because it never stores data. */
static int check_former_data(struct process *process)
{
    const struct options *options = &process->options;
    char *give_up;
    struct error_text why;
    if (!process->is_founder || options->witness)
        return EXIT_STATUS_OK;
    enum err err = former_data_check(options, &process->config, &why, &give_up);
    if (err == OK)
        return EXIT_STATUS_OK;
    /* The order of the log messages matters, because an operator in a hurry will paste the first
     * shell command that they suggest.  So log the reason, then the safe command that fetches the
     * data from the cluster, and last the shell command in `give_up`, which discards the data. */
    int status = err == ERR_LOCKED ? postpone_start(why.text) : refuse_start(why.text);
    /* Without peers there is no cluster to fetch data from, and --discover has found none. */
    if (err != ERR_LOCKED && options->peers.n > 0 && !process->must_discover)
        server_advise(process, SITUATION_LOST_DIRECTORY, NULL);
    if (give_up != NULL)
        log_error(SITUATIONS[SITUATION_FORMER_DATA].sentence, "command=\"%s\"", give_up);
    free(give_up);
    return status;
}

static int check_founder_protections(struct process *process)
{
    struct error_text why;
    const struct protected_data none = { .is_new = process->is_founder };
    return protections_check(&process->options, none, &why)
               ? EXIT_STATUS_OK
               : options_refuse(&process->options, &why);
}

int startup_open_all(struct process *process)
{
    if (!budget_descriptors(process))
        return EXIT_STATUS_USAGE;
    struct error_text why;
    if (!loop_init(&process->loop)) {
        error_text_set(&why, "cannot create the event loop: %s", strerror(errno));
        return postpone_start(why.text);
    }
    process->stopped_early = !server_await_addresses(process);
    if (process->stopped_early)
        return EXIT_STATUS_OK;
    /* What the options alone get wrong is refused before the node joins or founds a cluster. */
    if (!protections_check_flags(&process->options, &why) ||
        !server_open_tls(&process->options, &process->client_tls, &process->peer_tls, &why))
        return options_refuse(&process->options, &why);
    process->stopped_early = process->after_stop == AFTER_STOP_RELEASE;
    if (process->stopped_early)
        return EXIT_STATUS_OK;
    enum err err = server_check_addresses(process, &why);
    if (err != OK) {
        options_add_lines(&process->options, &why);
        return err == ERR_IO ? refuse_start(why.text) : postpone_start(why.text);
    }
    static int (*const steps[])(struct process *) = {
        find_cluster,
        check_former_data,
        check_founder_protections,
        open_stores,
        update_raft_address,
        open_transport,
        open_admission,
        open_node,
        check_removed,
        check_protections,
        open_api,
    };
    int status = EXIT_STATUS_OK;
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++)
        if (status == EXIT_STATUS_OK && !process->stopped_early)
            status = steps[i](process);
    return status;
}
