/* process.c - `holdfast server`: the life of the process, from its options to its exit status.
 *
 * server_command, at the end of this file, reads the options, and startup.c opens the modules.
 * `run` enters the event loop, which shutdown.c ends, and close_all frees everything afterwards.
 * docs/internals/PROCESS.md describes these steps. */
#include <admission/admission.h>
#include <api/api.h>
#include <auth/protection_rules.h>
#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/config/paths.h>
#include <base/error_text.h>
#include <base/log.h>
#include <base/os/memory_limit.h>
#include <base/panic.h>
#include <http/http.h>
#include <node/node.h>
#include <peer/peer.h>
#include <server/bootstrap/join.h>
#include <server/bootstrap/rejoin.h>
#include <server/bootstrap/rejoin_advice.h>
#include <server/check_only.h>
#include <server/cluster_log.h>
#include <server/directory/damage.h>
#include <server/directory/directory_advice.h>
#include <server/directory/directory_handover.h>
#include <server/directory/protections.h>
#include <server/discovery/locate_members.h>
#include <server/discovery/whois_round.h>
#include <server/loop.h>
#include <server/options/etcd_settings.h>
#include <server/options/options.h>
#include <server/process.h>
#include <server/reload.h>
#include <server/server.h>
#include <server/shutdown.h>
#include <server/startup.h>
#include <server/tls_files.h>
#include <storage/datadir/data_directory.h>
#include <storage/directory_identity.h>
#include <storage/memory_stores.h>
#include <tls/tls.h>
#include <trace/trace.h>
#include <trace/trace_settings.h>

#include <event2/event.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { UPKEEP_MS = 1000 };

static void on_stop_signal(int number, short, void *arg)
{
    struct process *process = arg;
    if (process->shutdown != NULL) {
        log_warn("stopped at once by a second signal", "");
        log_flush();
        /* Exiting now is as safe as a crash: every acknowledged write is already on disk. */
        _exit(EXIT_STATUS_OK);
    }
    uint64_t timeout_ms = process->options.stop_timeout_ms;
    log_info("stopping", "signal=%s at_most_ms=%" PRIu64, number == SIGINT ? "INT" : "TERM",
             timeout_ms);
    shutdown_begin(process, timeout_ms);
}

static void on_reload_signal(int, short, void *arg)
{
    struct reloaded reloaded;
    struct error_text why;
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
}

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

static void on_upkeep_timer(int, short, void *arg)
{
    struct process *process = arg;
    struct node_status status;
    if (process->shutdown != NULL)
        return;
    loop_event_add_ms(process->upkeep_timer, UPKEEP_MS);
    node_status(process->node, &status);
    if (process->options.rejoin)
        server_sweep_old_directories(process, &status);
    if (directory_handover_run(process, &status)) {
        process->after_stop = AFTER_STOP_RELEASE;
        shutdown_begin(process, process->options.stop_timeout_ms);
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
    shutdown_free(process->shutdown);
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
    struct event *events[] = { process->sigterm, process->sigint, process->sighup,
                               process->tls_watch.timer, process->upkeep_timer };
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

/* Starts the node, runs it until it has stopped, and returns the exit status. */
static int serve(struct process *process)
{
    uint64_t asked_bytes = process->options.memory_bytes;
    process->memory_bytes = asked_bytes > 0 ? asked_bytes : memory_detect();
    memory_set_limit(process->memory_bytes);
    log_setup((enum log_level)process->options.log_level,
              (enum log_format)process->options.log_format, process->options.id);
    etcd_settings_warn_of_variables();
    process->next_options = process->options;
    server_data_path(&process->options, process->path, sizeof process->path);
    server_prepare_restart(process);
    int status = startup_find_identity(process);
    if (status != EXIT_STATUS_OK)
        return status;
    log_start_thread();
    status = startup_open_all(process);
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
    return status;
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
    process->argc = argc;
    process->argv = argv;
    log_setup(LOG_LEVEL_INFO, (enum log_format)options_find_log_format(argc, argv), "");
    http_capture_libevent_log();
    int status = options_read(&usage, &argc, argv, &process->options);
    if (status == COMMAND_CONTINUE)
        status = process->options.check ? check_only(&process->options) : serve(process);
    if (status == EXIT_STATUS_CORRUPT)
        server_advise_on_damage(process);
    free(process);
    return status;
}
