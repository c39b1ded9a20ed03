/* process.c - `holdfast server`: starts a node, runs it until a signal arrives, and shuts it down.
 *
 * server_command, at the end of this file, reads the options and works out the node's identity.
 * open_all then opens the modules from the bottom up: the stores, the peer transport, the node, and
 * the client API.  `run` enters the event loop, and close_all frees everything afterwards.
 *
 * On SIGTERM, a leader first hands its leadership to another member.  The node then refuses new
 * requests, and a timer ends the event loop once the pending requests have been answered.
 * docs/internals/PROCESS.md describes these steps. */
#include <admission/admission.h>
#include <api/api.h>
#include <auth/auth.h>
#include <auth/protection_rules.h>
#include <auth/stance.h>
#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/config/paths.h>
#include <base/config/values.h>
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
#include <http/http.h>
#include <node/node.h>
#include <node/op.h>
#include <node/situation.h>
#include <peer/peer.h>
#include <peer/refusal.h>
#include <raft/raft.h>
#include <server/bootstrap/first_start.h>
#include <server/bootstrap/former_data.h>
#include <server/bootstrap/join.h>
#include <server/bootstrap/rejoin.h>
#include <server/bootstrap/rejoin_advice.h>
#include <server/cluster_log.h>
#include <server/directory/damage.h>
#include <server/directory/directory_advice.h>
#include <server/directory/directory_handover.h>
#include <server/directory/protections.h>
#include <server/discovery/discover.h>
#include <server/discovery/locate_members.h>
#include <server/discovery/survivor_notice.h>
#include <server/discovery/whois_round.h>
#include <server/listen_check.h>
#include <server/loop.h>
#include <server/options/etcd_settings.h>
#include <server/options/options.h>
#include <server/process.h>
#include <server/reload.h>
#include <server/server.h>
#include <server/stand_in.h>
#include <server/supervisor.h>
#include <server/tls_files.h>
#include <storage/datadir/data_directory.h>
#include <storage/datadir/fence_file.h>
#include <storage/datadir/handover_request.h>
#include <storage/directory_identity.h>
#include <storage/lmdb_stores.h>
#include <storage/log_store.h>
#include <storage/memory_stores.h>
#include <storage/meta_table.h>
#include <storage/storage.h>
#include <tls/tls.h>
#include <trace/trace.h>
#include <trace/trace_settings.h>
#include <wire/member_change.h>

#include <errno.h>
#include <event2/event.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

enum {
    /* The timeout leaves time for one retry, because the kernel resends a lost SYN after one
     * second.  founder_listens_ms in first_start.c relies on this value. */
    PEER_CONNECT_TIMEOUT_MS = 2000,
    /* A connection to a peer is given up after this long without any progress. */
    PEER_ANSWER_TIMEOUT_MS = 5000,
    /* The default of --max-connections, unless memory or file descriptors are short. */
    CONNECTIONS_DEFAULT = 64 * 1024,
    STOP_POLL_MS = 10,
    UPKEEP_MS = 1000,
    /* A shutdown ends once this many checks in a row have found the node idle.  One check is not
     * enough, because the last responses may still be on their way to the clients. */
    IDLE_CHECKS = 3,
    /* The time limit for the shutdown of a node that was removed from its cluster. */
    REMOVED_STOP_MS = 1000,
    /* A shutdown may take this much longer than --stop-timeout, to send the last responses. */
    STOP_GRACE_MS = 500,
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

/* ---- signals and shutdown */

/* Makes the node refuse new requests, and gives pending requests time to finish.  The last
 * STOP_GRACE_MS before the shutdown's deadline are reserved for sending the responses. */
static void stop_serving(struct process *process)
{
    uint64_t now_ms = clock_monotonic_ms();
    uint64_t until_ms = process->stop_deadline_ms - STOP_GRACE_MS;
    process->handover_deadline_ms = 0;
    api_stop(process->api);
    node_stop(process->node, until_ms > now_ms ? (uint32_t)(until_ms - now_ms) : 0);
}

/* Called when the leadership transfer has succeeded or failed.  Moves the transfer's deadline to
 * now, so that the next call of on_stop_timer continues the shutdown. */
static void on_handed_over(struct op *op)
{
    struct process *process = op->user;
    op_clear(op);
    if (process->handover_deadline_ms != 0)
        process->handover_deadline_ms = clock_monotonic_ms();
}

/* Starts a leadership transfer, as the first step of a leader's shutdown.  The node keeps serving
 * during the transfer, so that a new leader already exists when this node begins to reject clients.
 * After at most one election timeout, the node stops serving even if the transfer has not
 * finished. */
static void hand_over(struct process *process, uint64_t timeout_ms)
{
    static const struct member_change to_any = { .type = MEMBER_TRANSFER_LEADER };
    /* Leave at least half of the shutdown's time for finishing the pending requests. */
    uint64_t transfer_ms = MIN(timeout_ms / 2, process->options.election.max_ms);
    process->handover_deadline_ms = clock_monotonic_ms() + transfer_ms;
    process->handover = (struct op){ .type = OP_CHANGE,
                                     .deadline_ms = process->handover_deadline_ms,
                                     .credential.kind = CREDENTIAL_NODE,
                                     .change.request = &to_any,
                                     .done = on_handed_over,
                                     .user = process };
    node_submit(process->node, &process->handover);
}

static void on_stop_timer(int fd, short what, void *arg)
{
    (void)fd, (void)what;
    struct process *process = arg;
    if (process->handover_deadline_ms != 0 && clock_monotonic_ms() >= process->handover_deadline_ms)
        stop_serving(process);
    bool idle = node_stopped(process->node) && api_idle(process->api);
    process->idle_checks = idle ? process->idle_checks + 1 : 0;
    if (process->idle_checks == IDLE_CHECKS || clock_monotonic_ms() >= process->stop_deadline_ms)
        event_base_loopbreak(process->loop.base);
    else
        loop_event_add_ms(process->stop_timer, STOP_POLL_MS);
}

static bool has_possible_successor(const struct process *process)
{
    struct node_member members[MEMBERS_MAX];
    uint32_t n = node_members(process->node, members);
    for (uint32_t i = 0; i < n; i++)
        if (members[i].voter && !members[i].witness && members[i].id != process->config.identity.id)
            return true;
    return false;
}

static void begin_stop(struct process *process, uint64_t timeout_ms)
{
    struct node_status status;
    process->stop_deadline_ms = clock_monotonic_ms() + timeout_ms + STOP_GRACE_MS;
    server_forbid_restart();
    if (process->after_stop == AFTER_STOP_EXIT)
        systemd_stopping(timeout_ms + STOP_GRACE_MS);
    node_status(process->node, &status);
    if (status.role == RAFT_LEADER && has_possible_successor(process))
        hand_over(process, timeout_ms);
    else
        stop_serving(process);
    loop_event_add_ms(process->stop_timer, STOP_POLL_MS);
}

static void on_stop_signal(int number, short what, void *arg)
{
    (void)what;
    struct process *process = arg;
    if (process->stop_deadline_ms != 0) {
        log_warn("stopped at once by a second signal", "");
        log_flush();
        /* Exiting now is as safe as a crash: every acknowledged write is already on disk. */
        _exit(EXIT_STATUS_OK);
    }
    uint64_t timeout_ms = process->options.stop_timeout_ms;
    log_info("stopping", "signal=%s at_most_ms=%" PRIu64, number == SIGINT ? "INT" : "TERM",
             timeout_ms);
    begin_stop(process, timeout_ms);
}

static void on_reload_signal(int number, short what, void *arg)
{
    struct reloaded reloaded;
    struct error_text why;
    (void)number, (void)what;
    (void)server_reload(arg, &reloaded, &why); /* server_reload logs any failure itself. */
}

static void watch_signals(struct process *process)
{
    struct event_base *base = process->loop.base;
    process->sigterm = evsignal_new(base, SIGTERM, on_stop_signal, process);
    process->sigint = evsignal_new(base, SIGINT, on_stop_signal, process);
    process->sighup = evsignal_new(base, SIGHUP, on_reload_signal, process);
    struct event *all[] = { process->sigterm, process->sigint, process->sighup };
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        if (all[i] == NULL || event_priority_set(all[i], LOOP_PRIORITY_PEERS) != 0 ||
            event_add(all[i], NULL) != 0)
            panic(EXIT_STATUS_IO, "cannot set up signal handlers");
    process->stop_timer =
        loop_event_new(&process->loop, -1, 0, LOOP_PRIORITY_PEERS, on_stop_timer, process);
}

/* ---- opening the modules, from the stores up to the client API */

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
    if (storage_check_maps(options, &why) != OK) {
        options_add_lines(&process->options, &why);
        return refuse_start(why.text);
    }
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

static int refuse_options(const struct options *options, struct error_text *why)
{
    options_add_lines(options, why);
    return refuse_start(why->text);
}

/* Refuses to start with less protection than the data has had, and records the present one. */
static int check_protections(struct process *process)
{
    struct error_text why;
    const struct protected_data data = protections_of_node(process->node, process->log);
    if (!protections_check(&process->options, data, &why))
        return refuse_options(&process->options, &why);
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

/* Returns the process that contains `arg`.  `arg` is the argument of a node_host callback, and
 * points to `process->loop`. */
static struct process *process_of(void *arg)
{
    return (struct process *)(void *)((char *)arg - offsetof(struct process, loop));
}

static void on_refused(void *arg, const struct refusal *refusal)
{
    const struct process *process = process_of(arg);
    const char *by =
        process->node != NULL ? node_address(process->node, process->refused_by) : NULL;
    /* For a duplicate, --replace would remove the other process from the cluster. */
    if (refusal->kind != REFUSED_DUPLICATE)
        server_advise(process, SITUATION_REFUSED, by);
    panic(EXIT_STATUS_REFUSED, "the cluster refuses this node: %s", refusal->why.text);
}

static void on_fenced(void *arg, const char *raft_addr)
{
    struct process *process = process_of(arg);
    struct error_text why;
    if (process->directory != NULL && fence_file_write(process->path, raft_addr, &why) != OK)
        log_warn("the fence is recorded only in the log", "why=\"%s\"", why.text);
    server_advise(process, SITUATION_FENCED, raft_addr);
}

static void on_unfenced(void *arg)
{
    struct process *process = process_of(arg);
    struct error_text why;
    if (process->directory != NULL && fence_file_remove(process->path, &why) != OK)
        log_warn("holdfast recover will take this node for a fenced one", "why=\"%s\"", why.text);
}

/* Called when the node learns that it was removed from its cluster.  Begins a graceful shutdown. */
static void on_removed(void *arg, const char *why)
{
    struct process *process = process_of(arg);
    if (process->options.rejoin && process->stop_deadline_ms == 0) {
        server_note_removal(process);
        begin_stop(process, REMOVED_STOP_MS);
        return;
    }
    log_warn("this node was removed from the cluster and is stopping; keep its data directory "
             "until holdfast doctor finds the cluster healthy",
             "why=\"%s\"", why);
    server_advise(process, SITUATION_REMOVED, NULL);
    if (process->stop_deadline_ms == 0)
        begin_stop(process, REMOVED_STOP_MS);
}

static void on_damaged(void *arg, enum err err)
{
    (void)arg;
    panic(err == ERR_IO ? EXIT_STATUS_IO : EXIT_STATUS_CORRUPT,
          "the state cannot be read: %s; the next start checks it, and repairs it from another "
          "member; if that fails, " DAMAGE_ADVICE,
          err_text(err));
}

static bool is_root(void *arg, const struct credential *credential)
{
    return admission_is_root(process_of(arg)->admission, credential, clock_monotonic_ms());
}

static void unseal(void *arg, struct credential *credential, const struct auth_token *stored)
{
    admission_unseal(process_of(arg)->admission, credential, stored, clock_wall_ms());
}

static void forget_identities(void *arg)
{
    admission_forget_identities(process_of(arg)->admission);
}

static void on_identity_changed(void *arg, const struct auth_limits *identity)
{
    admission_set_identity(process_of(arg)->admission, identity);
}

static void on_traced(void *arg, const struct op *op, uint64_t took_us)
{
    if (process_of(arg)->tracer != NULL)
        api_trace_forwarded(process_of(arg)->tracer, op, took_us);
}

static int open_node(struct process *process)
{
    struct error_text message;
    struct node_host host = loop_host(&process->loop);
    host.refused = on_refused;
    host.removed = on_removed;
    host.fenced = on_fenced;
    host.unfenced = on_unfenced;
    host.damaged = on_damaged;
    host.is_root = is_root;
    host.unseal = unseal;
    host.forget_identities = forget_identities;
    host.identity_changed = on_identity_changed;
    host.traced = on_traced;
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

static uint64_t cpu_us(void *arg)
{
    (void)arg;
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
               : refuse_options(&process->options, &why);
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
               : refuse_options(&process->options, &why);
}

static int open_all(struct process *process)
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
        return refuse_options(&process->options, &why);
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

/* ---- running the node, and closing the modules */

/* Warns about security settings that are valid but probably unintended. */
static void warn_of_insecure_settings(const struct process *process)
{
    const struct options *options = &process->options;
    char host[256];
    uint64_t facts =
        protections_at_start(options, protections_of_node(process->node, process->log));
    for (const struct protection_rule *rule = NULL;
         (rule = protection_warning(facts, rule)) != NULL;)
        log_warn(rule->text, "advice=\"%s\"", rule->advice);
    if (process->client_tls != NULL &&
        !tls_own_matches_host(process->client_tls, server_host_of(options->http_addr, host)))
        log_warn("clients will refuse this node: its certificate does not name its --http-addr",
                 "host=%s certificate=%s", host, options->tls_cert);
}

/* If a file is already larger than the requested map size, LMDB enlarges the map to fit.  This
 * function warns if the map therefore exceeds the limit that the operator set with `option`. */
static void warn_if_map_is_larger(const char *option, uint64_t asked_bytes, uint64_t map_bytes)
{
    if (asked_bytes > 0 && map_bytes > asked_bytes)
        log_warn("a file is already larger than its limit, so its present size is the limit",
                 "option=%s asked_bytes=%" PRIu64 " limit_bytes=%" PRIu64
                 " advice=\"raise the option: this node may have no space for writes\"",
                 option, asked_bytes, map_bytes);
}

static void on_upkeep_timer(int fd, short what, void *arg)
{
    (void)fd, (void)what;
    struct process *process = arg;
    struct node_status status;
    if (process->stop_deadline_ms != 0)
        return;
    loop_event_add_ms(process->upkeep_timer, UPKEEP_MS);
    node_status(process->node, &status);
    if (process->options.rejoin)
        server_sweep_old_directories(process, &status);
    if (directory_handover_run(process, &status)) {
        process->after_stop = AFTER_STOP_RELEASE;
        begin_stop(process, process->options.stop_timeout_ms);
    }
}

static void run(struct process *process)
{
    const struct identity *identity = &process->config.identity;
    char absolute[PATH_MAX];
    if (process->options.storage == STORAGE_LMDB)
        log_info("using the data directory", "path=\"%s\"", path_absolute(process->path, absolute));
    log_info("serving clients", "http=%s://%s listen=%s redirect=%s",
             process->client_tls != NULL ? "https" : "http", process->options.http_addr,
             process->options.http_listen, process->options.redirect ? "yes" : "no");
    log_info("listening for peers", "raft=%s listen=%s cluster=%016" PRIx64 " first_members=%s",
             identity->raft_addr, process->options.raft_listen, identity->cluster,
             server_has_joined(identity) ? strchr(identity->members, ' ') + 1 : identity->members);
    log_info("resources",
             "memory=%" PRIu64 " write_buffer=%" PRIu64 " max_connections=%u http_threads=%" PRIu64,
             process->memory_bytes, process->config.write_buffer_bytes,
             process->descriptors.clients, process->options.http_threads);
    if (process->config.write_buffer_bytes > process->memory_bytes)
        log_warn("--write-buffer is above the available memory: the node may be killed under load",
                 "advice=\"make it smaller, or leave it out\"");
    struct node_stats stats;
    node_stats(process->node, &stats);
    warn_if_map_is_larger("log-map-size", process->options.log_map_bytes, stats.log.map_bytes);
    warn_if_map_is_larger("state-map-size", process->options.state_map_bytes,
                          stats.state.map_bytes);
    server_warn_if_alone(process);
    warn_of_insecure_settings(process);
    watch_signals(process);
    server_allow_restart(process);
    server_watch_tls(process);
    process->cluster_log = cluster_log_start(process);
    struct network_events events = cluster_log_events(process->cluster_log);
    transport_start(process->transport, &events);
    loop_start(&process->loop, process->node);
    server_locator_start(process);
    process->upkeep_timer =
        loop_event_new(&process->loop, -1, 0, LOOP_PRIORITY_PEERS, on_upkeep_timer, process);
    loop_event_add_ms(process->upkeep_timer, UPKEEP_MS);
    if (event_base_dispatch(process->loop.base) < 0)
        panic(EXIT_STATUS_IO, "the event loop failed");
}

/* Frees all components of the server.  Any of them may be missing, because the startup may have
 * failed half-way. */
static void close_all(struct process *process)
{
    server_locator_free(process->locator);
    whois_round_free(process->recovery_round);
    loop_stop(&process->loop);
    /* Detach the API first, because its pending requests use the node and the stores. */
    if (process->api != NULL)
        api_detach(process->api);
    /* Close the snapshot store before the state, because its thread reads from the state. */
    if (process->snapshots != NULL)
        process->snapshots->ops->close(process->snapshots);
    /* Close the log and the state before freeing the node, because a write in progress points into
     * the node. */
    if (process->log != NULL)
        process->log->ops->close(process->log);
    if (process->state != NULL)
        process->state->ops->close(process->state);
    node_free(process->node);
    api_free(process->api);
    tracer_free(process->tracer);
    trace_settings_free(process->trace_settings);
    admission_close(process->admission);
    if (process->transport != NULL)
        transport_set_handler(process->transport, NULL, NULL);
    transport_free(process->transport);
    cluster_log_free(process->cluster_log);
    memory_disk_free(process->disk);
    data_directory_close(process->directory);
    struct event *events[] = {
        process->sigterm,    process->sigint,          process->sighup,
        process->stop_timer, process->tls_watch.timer, process->upkeep_timer
    };
    for (size_t i = 0; i < sizeof events / sizeof events[0]; i++)
        if (events[i] != NULL)
            event_free(events[i]);
    loop_fini(&process->loop);
}

/* Carries out process->after_stop, and returns the exit status.  Does not return if the action
 * restarts the process.  Call this after close_all. */
static int run_after_stop_action(const struct process *process, int status)
{
    switch (process->after_stop) {
    case AFTER_STOP_REJOIN:
        return server_after_removal(process);
    case AFTER_STOP_RELEASE:
        return status == EXIT_STATUS_OK ? directory_handover_and_restart(process) : status;
    case AFTER_STOP_EXIT:
        break;
    }
    return status;
}

/* Makes the checks of a start that does not find the node's directory, `path`. */
static bool check_first_start(const struct options *options, const char *path,
                              struct error_text *why)
{
    int error = access(path, F_OK) == 0 ? 0 : errno;
    if (error == ENOTDIR && options->storage == STORAGE_LMDB)
        return reject(
            why, "%.300s is not a directory: it or a parent is a file; choose another --data-dir",
            path);
    if (error != ENOENT || options->discover.kind != DISCOVER_NONE)
        return true;
    return options->join.n > 0 ? server_can_join(options, why) : server_can_bootstrap(options, why);
}

/* `holdfast server --check`.  Returns the exit status. */
static int check_only(const struct options *options)
{
    char path[DATA_PATH_MAX];
    struct protected_data data = { .is_new = options->storage == STORAGE_MEMORY };
    struct error_text why, unread;
    bool is_root_user = geteuid() == 0;
    const char *expired;
    if (!server_check_files(options, &expired, &why))
        return refuse_options(options, &why);
    server_data_path(options, path, sizeof path);
    /* Reading may create LMDB's lock file, which must belong to the node's user. */
    bool is_read =
        options->storage != STORAGE_LMDB || (data_directory_act_as_owner(path, &unread) == OK &&
                                             protections_of_directory(path, &data, &unread));
    /* With --discover, only the other nodes can say whether this one founds a cluster. */
    data.is_new = data.is_new && options->join.n == 0 && options->discover.kind == DISCOVER_NONE;
    if (!check_first_start(options, path, &why) || !protections_check(options, data, &why))
        return refuse_options(options, &why);
    uint64_t facts = protections_at_start(options, data) | AT_CHECK;
    for (const struct protection_rule *rule = NULL;
         (rule = protection_warning(facts, rule)) != NULL;)
        printf("warning: %s: %s\n", rule->text, rule->advice);
    /* This logs what the node would make of OpenTelemetry's variables. */
    trace_settings_free(trace_settings_new(options->trace_url, options->trace_per_million));
    if (expired != NULL)
        printf("warning: the certificate in %s has expired, or one of its authorities has, so "
               "connections will fail: holdfast cert issue --renew NAME\n",
               expired);
    puts(expired != NULL ? "the options and keys are valid"
                         : "the options, keys and certificates are valid");
    if (!is_read)
        printf("they were not compared with the node's data: %s\n", unread.text);
    if (is_root_user)
        puts("root can read every file; if the node runs as another user, check as that user");
    return EXIT_STATUS_OK;
}

int server_command(int argc, char **argv)
{
    static const struct usage usage = {
        .arguments = "",
        .summary = "runs a node until SIGTERM or SIGINT; without flags it is a cluster of one\n\n"
                   "Flags can also be set in the file given by --config, or in the environment as\n"
                   "HOLDFAST_ID, HOLDFAST_RAFT_ADDR and so on.  See holdfast-server(8).",
        .flags = options_table,
    };
    struct process *process = memory_new(sizeof *process);
    struct error_text why;
    process->argc = argc;
    process->argv = argv;
    log_setup(LOG_LEVEL_INFO, (enum log_format)options_find_log_format(argc, argv), "");
    http_capture_libevent_log();
    int status = options_read(&usage, &argc, argv, &process->options);
    if (status == COMMAND_CONTINUE && process->options.check)
        status = check_only(&process->options);
    uint64_t asked_bytes = process->options.memory_bytes;
    process->memory_bytes = asked_bytes > 0 ? asked_bytes : memory_detect();
    memory_set_limit(process->memory_bytes);
    if (status == COMMAND_CONTINUE) {
        log_setup((enum log_level)process->options.log_level,
                  (enum log_format)process->options.log_format, process->options.id);
        etcd_settings_warn_of_variables();
        process->next_options = process->options;
        server_data_path(&process->options, process->path, sizeof process->path);
        server_prepare_restart(process);
        enum err err = OK;
        /* A tool may have got the data directory from an earlier process (directory_handover.h). */
        if (handover_is_pending(process->path))
            process->after_stop = AFTER_STOP_RELEASE;
        else
            err = server_find_identity(process, &why);
        if (err != OK) {
            options_add_lines(&process->options, &why);
            status =
                err == ERR_NOT_FOUND ? postpone_start(why.text) : refuse_start_for(err, why.text);
        }
    }
    if (status == COMMAND_CONTINUE) {
        log_start_thread();
        status = open_all(process);
        if (status == EXIT_STATUS_OK && !process->stopped_early)
            run(process);
        close_all(process);
        status = run_after_stop_action(process, status);
        tls_free(process->client_tls);
        tls_free(process->peer_tls);
        if (status == EXIT_STATUS_CORRUPT)
            server_damage_at_start();
        if (status == EXIT_STATUS_OK)
            log_info("stopped", "");
        log_stop_thread();
    }
    if (status == EXIT_STATUS_CORRUPT)
        server_advise_on_damage(process);
    free(process);
    return status;
}
