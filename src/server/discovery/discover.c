/* discover.c - the network side of --discover, for a node that has no data directory yet.
 *
 * The rounds continue until discover_rules.c decides to bootstrap or join a cluster.  Meanwhile the
 * node runs a separate event loop, on which it answers GET /raft/whois from the other nodes. */
#include <server/discovery/discover.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/config/values.h>
#include <base/encoding/json.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/os/clock.h>
#include <base/os/random.h>
#include <base/os/text_file.h>
#include <base/panic.h>
#include <base/slice.h>
#include <http/http.h>
#include <server/bootstrap/ask_member.h>
#include <server/bootstrap/first_start.h>
#include <server/directory/directory_advice.h>
#include <server/directory/directory_handover.h>
#include <server/discovery/discover_rules.h>
#include <server/discovery/whois_round.h>
#include <server/loop.h>
#include <server/options/options.h>
#include <server/process.h>
#include <server/supervisor.h>
#include <storage/datadir/handover_request.h>

#include <errno.h>
#include <event2/event.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum {
    /* How often we check whether a DNS lookup or the GET /raft/whois requests have finished. */
    POLL_MS = 10,
    /* The pause between two rounds of discovery.  The pause grows from the minimum to the maximum
     * while the results do not change. */
    PAUSE_MIN_MS = 250,
    PAUSE_MAX_MS = 4000,
    RESTORE_POLL_MS = 100,
    LOG_AGAIN_MS = 10 * 1000,
    MARKER_ADVICE_MAX = 400,
};

struct discoverer {
    struct process *process;
    struct event_base *base;
    struct http_server *server;
    struct event *sigterm, *sigint;
    bool ending;
    struct error_text failure; /* Why the node cannot start, or "". */
    struct discovery discovery;
    struct whois_round whois;
    struct error_text logged;
    uint64_t logged_ms;
};

static void run_loop_for(struct discoverer *discoverer, uint32_t ms)
{
    struct timeval time = { ms / 1000, (ms % 1000) * 1000 };
    event_base_loopexit(discoverer->base, &time);
    event_base_dispatch(discoverer->base);
}

/* ---- answering GET /raft/whois */

static void on_request(void *arg, struct http_request *request)
{
    const struct discovery *discovery = arg;
    struct json json;
    if (http_request_method(request) != HTTP_GET ||
        !slice_equal(http_request_path(request), slice_text("/raft/whois"))) {
        ask_member_refuse(request);
        return;
    }
    json_init_object(&json);
    json_id(&json, "waits", discovery->nonce);
    json_text(&json, "raft_addr", discovery->raft_addr);
    json_u64(&json, "expect", discovery->expect);
    json_bool(&json, "restoring", discovery->is_restoring);
    json_open(&json, "ready", '[');
    for (uint32_t i = 0; i < discovery->ready.n; i++)
        json_text(&json, NULL, discovery->ready.at[i]);
    json_close(&json, ']');
    ask_member_reply(request, &json);
}

/* ---- rounds */

/* Asks all nodes.  Returns NULL if the lookup fails. */
static const struct round *run_round(struct discoverer *discoverer, struct error_text *why)
{
    struct whois_round *whois = &discoverer->whois;
    whois_round_start(whois, discoverer->base, discoverer->process, &discoverer->discovery.known);
    while (!whois_round_is_done(whois) && !discoverer->ending)
        run_loop_for(discoverer, POLL_MS);
    /* A lookup can take minutes, if it waits in vain for each of many SRV targets. */
    if (discoverer->ending)
        whois_round_cancel(whois);
    return whois_round_result(whois, why);
}

/* Locks the empty data directory.  If that fails, ends the discovery and returns false. */
static bool hold_directory(struct discoverer *discoverer)
{
    struct process *process = discoverer->process;
    struct error_text why;
    if (process->directory != NULL || process->options.storage != STORAGE_LMDB ||
        data_directory_hold_empty(process->path, &process->directory, &why) == OK)
        return true;
    error_text_set(&discoverer->failure, "%s", why.text);
    discoverer->ending = true;
    return false;
}

static bool is_restore_requested(const struct process *process)
{
    return process->directory != NULL && handover_is_requested(process->directory);
}

/* Answers `holdfast restore --running` if it has asked, and ends the discovery if this node agrees.
 * directory_handover.h explains the order of the steps. */
static void answer_restore(struct discoverer *discoverer)
{
    struct process *process = discoverer->process;
    struct discovery *discovery = &discoverer->discovery;
    struct error_text why;
    if (!is_restore_requested(process))
        return;
    if (process->options.witness) {
        directory_handover_answer(process, "a witness stores no data; restore another node");
        return;
    }
    discovery->is_restoring = true;
    const struct round *round = run_round(discoverer, &why);
    bool is_allowed =
        round != NULL &&
        discovery_allows_restore(discovery, round, (uint32_t)process->options.expect, &why);
    if (discoverer->ending)
        return;
    discovery->is_restoring = directory_handover_answer(process, is_allowed ? NULL : why.text);
    if (discovery->is_restoring) {
        process->after_stop = AFTER_STOP_RELEASE;
        discoverer->ending = true;
    }
}

static void discoverer_pause(struct discoverer *discoverer, uint32_t ms)
{
    uint64_t until_ms = clock_monotonic_ms() + ms;
    while (!discoverer->ending && clock_monotonic_ms() < until_ms) {
        uint64_t left_ms = saturating_sub(until_ms, clock_monotonic_ms());
        run_loop_for(discoverer, (uint32_t)MIN(left_ms, RESTORE_POLL_MS));
        answer_restore(discoverer);
    }
}

/* Returns true if the marker file `path` (--bootstrap-marker) exists.  The file means that the
 * cluster has existed before, so this node must not create an empty one.  To be safe, also returns
 * true if an error leaves the file's existence unknown.
 *
 * The file's first line, if there is one, is copied to `advice`. */
static bool read_marker(const char *path, char advice[MARKER_ADVICE_MAX])
{
    struct error_text why;
    if (path[0] == '\0')
        return false;
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return errno != ENOENT;
    struct text_file text = text_file_of_stream(file, path, ERROR_TEXT_MAX);
    if (text_file_next(&text, &why) && text_file_trim(&text)[0] != '\0')
        text_copy(advice, MARKER_ADVICE_MAX, slice_text(text.line));
    text_file_fini(&text);
    fclose(file);
    return true;
}

static void advise_restore(const struct process *process, const char *marker_advice,
                           struct error_text *why)
{
    static const char fact[] = "the cluster has existed before, but no node with data answers";
    char *command = server_tool_command("restore --running FILE", process->path);
    if (marker_advice[0] != '\0')
        error_text_set(why, "%s: %s", fact, marker_advice);
    else if (process->options.witness)
        error_text_set(why, "%s: see the log of a node that is not a witness", fact);
    else
        error_text_set(
            why,
            "%s: to begin with an empty cluster, delete the file in --bootstrap-marker; to "
            "restore a backup, run this for one node: %s",
            fact, command);
    free(command);
}

/* Runs one round of discovery.  Then decides whether this node bootstraps a cluster, joins one, or
 * waits. */
static enum discovery_verdict ask_and_decide(struct discoverer *discoverer, struct error_text *why)
{
    const struct options *options = &discoverer->process->options;
    char advice[MARKER_ADVICE_MAX] = "";
    /* Check for the --bootstrap-marker in every round, so that the operator can delete the file
     * without restarting the node. */
    bool has_marker = read_marker(options->bootstrap_marker, advice);
    /* `expect` is the number of nodes with which to create a new cluster.  0 means never create
     * one. */
    discoverer->discovery.expect = has_marker ? 0 : (uint32_t)options->expect;
    if (has_marker && !hold_directory(discoverer))
        return DISCOVERY_WAIT;
    const struct round *round = run_round(discoverer, why);
    if (round == NULL)
        return DISCOVERY_WAIT;
    enum discovery_verdict verdict = discovery_decide(&discoverer->discovery, round, why);
    if (verdict == DISCOVERY_WAIT && has_marker && !discovery_found_member(round))
        advise_restore(discoverer->process, advice, why);
    return verdict;
}

/* Logs why the node is still waiting: at once if the reason is new, and otherwise every ten
 * seconds.  Returns true if the reason is new. */
static bool log_reason(struct discoverer *discoverer, const char *why)
{
    uint64_t now_ms = clock_monotonic_ms();
    bool fresh = strcmp(why, discoverer->logged.text) != 0;
    if (fresh || now_ms - discoverer->logged_ms >= LOG_AGAIN_MS) {
        log_info("looking for the other nodes", "at=%s why=\"%s\"",
                 discoverer->process->options.discover.name, why);
        snprintf(discoverer->logged.text, sizeof discoverer->logged, "%s", why);
        discoverer->logged_ms = now_ms;
    }
    return fresh;
}

/* Returns true if this node is waiting for other nodes in order to create a new cluster with them.
 * That is the case if --expect is set, and no member of an existing cluster has answered. */
static bool awaits_first_members(const struct discoverer *discoverer)
{
    return discoverer->discovery.expect > 0 && !discovery_found_member(&discoverer->whois.round);
}

static enum discovery_verdict run_rounds(struct discoverer *discoverer)
{
    uint32_t pause_ms = PAUSE_MIN_MS;
    while (!discoverer->ending) {
        struct error_text why;
        enum discovery_verdict verdict = ask_and_decide(discoverer, &why);
        /* A node that asks in vain to join never pauses below, but must answer too. */
        if (verdict == DISCOVERY_JOIN && is_restore_requested(discoverer->process))
            directory_handover_answer(discoverer->process,
                                      "another node has data, and this node joins it");
        if (verdict != DISCOVERY_WAIT || discoverer->ending)
            return verdict;
        /* Notify systemd that this node is ready, although it is still waiting for the other
         * members.  A script that starts the nodes one after another might otherwise never start
         * those members. */
        if (awaits_first_members(discoverer))
            systemd_ready();
        bool is_new_reason = log_reason(discoverer, why.text);
        uint32_t longer_pause_ms = MIN(pause_ms + pause_ms / 2, PAUSE_MAX_MS);
        pause_ms = is_new_reason ? PAUSE_MIN_MS : longer_pause_ms;
        discoverer_pause(discoverer, pause_ms);
    }
    return DISCOVERY_WAIT;
}

static void on_signal(int number, short what, void *arg)
{
    (void)number, (void)what;
    struct discoverer *discoverer = arg;
    discoverer->ending = true;
    event_base_loopbreak(discoverer->base);
}

static void discoverer_close(struct discoverer *discoverer)
{
    http_server_free(discoverer->server);
    event_free(discoverer->sigterm);
    event_free(discoverer->sigint);
    event_base_free(discoverer->base);
    free(discoverer);
}

static struct discoverer *discoverer_open(struct process *process, struct error_text *why)
{
    struct discoverer *discoverer = memory_new(sizeof *discoverer);
    discoverer->process = process;
    discoverer->discovery.raft_addr = process->options.raft_addr;
    random_bytes(&discoverer->discovery.nonce, sizeof discoverer->discovery.nonce);
    discoverer->base = event_base_new();
    if (discoverer->base == NULL)
        panic(EXIT_STATUS_IO, "cannot create the event loop");
    discoverer->sigterm = evsignal_new(discoverer->base, SIGTERM, on_signal, discoverer);
    discoverer->sigint = evsignal_new(discoverer->base, SIGINT, on_signal, discoverer);
    if (discoverer->sigterm == NULL || discoverer->sigint == NULL ||
        event_add(discoverer->sigterm, NULL) != 0 || event_add(discoverer->sigint, NULL) != 0)
        panic(EXIT_STATUS_IO, "cannot set up signal handlers");
    if (ask_member_listen(discoverer->base, &process->options, process->peer_tls, on_request,
                          &discoverer->discovery, &discoverer->server, why) == OK)
        return discoverer;
    error_text_set(why, "--raft-listen: %s", why->text);
    discoverer_close(discoverer);
    return NULL;
}

/* Fills `peers` with the other nodes that have agreed to form the cluster, as if they had been
 * given in --peers. */
static void list_peers(const struct discovery *discovery, struct address_list *peers)
{
    for (uint32_t i = 0; i < discovery->ready.n; i++) {
        if (strcmp(discovery->ready.at[i], discovery->raft_addr) == 0)
            continue;
        memcpy(peers->at[peers->n], discovery->ready.at[i], sizeof peers->at[0]);
        peers->n++;
    }
}

/* Fills `join` with the members that answered in the last round, as if --join had named them. */
static void list_members_to_join(const struct discoverer *discoverer, struct address_list *join)
{
    for (uint32_t i = 0; i < discoverer->whois.round.n && join->n < VOTERS_MAX; i++) {
        const struct whois_reply *reply = &discoverer->whois.round.replies[i];
        if (reply->kind != WHOIS_MEMBER)
            continue;
        /* With TLS, use the raft address that the member reported.  The member's certificate may
         * not be valid for the IP address that DNS returned (`contact`). */
        const char *address =
            discoverer->process->peer_tls != NULL ? reply->raft_addr : reply->contact;
        memcpy(join->at[join->n], address, sizeof join->at[0]);
        join->n++;
    }
}

bool server_discover(struct process *process, struct error_text *why)
{
    struct options *options = &process->options;
    struct discoverer *discoverer = discoverer_open(process, why);
    if (discoverer == NULL)
        return false;
    enum discovery_verdict verdict = run_rounds(discoverer);
    process->stopped_early = verdict == DISCOVERY_WAIT;
    options->join.n = 0;
    options->peers.n = 0;
    if (verdict == DISCOVERY_BOOTSTRAP)
        list_peers(&discoverer->discovery, &options->peers);
    else if (verdict == DISCOVERY_JOIN)
        list_members_to_join(discoverer, &options->join);
    bool is_usable =
        discoverer->failure.text[0] == '\0' || reject(why, "%s", discoverer->failure.text);
    discoverer_close(discoverer);
    if (verdict == DISCOVERY_BOOTSTRAP)
        log_info("all nodes are ready: creating the cluster", "nodes=%u", options->peers.n + 1);
    else if (verdict == DISCOVERY_JOIN)
        log_info("found a cluster to join", "at=%s", options->join.at[0]);
    process->must_join = verdict == DISCOVERY_JOIN;
    return verdict == DISCOVERY_BOOTSTRAP ? server_bootstrap(process, why) : is_usable;
}
