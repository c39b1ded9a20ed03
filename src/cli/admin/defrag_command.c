/* defrag_command.c - holdfast defrag: makes the nodes shrink their files, one node after the other.
 *
 * The leader goes last, because it may hand over its leadership while it is defragmenting.  Its
 * successor has then been defragmented already, and need not hand over again. */
#include <base/config/command_line.h>
#include <base/encoding/json.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>
#include <base/os/thread.h>
#include <base/progress_report.h>
#include <cli/admin/status_commands.h>
#include <cli/commands.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <holdfast/client.h>
#include <tools/visits.h>

#include <cjson/cJSON.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { STATUS_TIMEOUT_MS = 1500 };

struct target {
    char url[HOLDFAST_URL_MAX], id[20];
    bool leads;
};

struct defrag_session {
    struct session *session;
    bool json;
    struct target targets[HOLDFAST_NODES_MAX];
    size_t n;
    struct json report;
    int status; /* The exit status of the last failure, or COMMAND_OK if no node has failed. */
};

/* Adds a node's failure to the JSON report, which is printed at the end as one document for all
 * nodes. */
static void record_failure(struct defrag_session *defrag, const char *url, const char *message)
{
    json_open(&defrag->report, NULL, '{');
    json_text(&defrag->report, "node", url);
    json_text(&defrag->report, "error", message);
    json_close(&defrag->report, '}');
}

static void skip(struct defrag_session *defrag, const char *url, const char *why)
{
    record_failure(defrag, url, why);
    fprintf(stderr, "%s: skipped, because %s; see: holdfast doctor\n", url, why);
    defrag->status = COMMAND_NO_CLUSTER;
}

static bool is_hung(const struct holdfast_result *info, const char *id)
{
    cJSON *json = cJSON_ParseWithLength(info->json.data, info->json.size), *member;
    bool hung = false;
    cJSON_ArrayForEach(member, tree_get(json, "members"))
    {
        hung |= strcmp(CELL(member, "id"), id) == 0 && strcmp(CELL(member, "health"), "hung") == 0;
    }
    cJSON_Delete(json);
    return hung;
}

/* Adds the visited node to the nodes to defragment, unless it has not answered: a defrag request to
 * an unresponsive node would wait for an hour. */
static void add_target(struct defrag_session *defrag, const struct holdfast_result *info,
                       const struct visit *visit)
{
    const struct holdfast_result *result = visit->status;
    const char *url = visit->url;
    if (result->error != HOLDFAST_OK) {
        char why[HOLDFAST_MESSAGE_MAX + 32];
        snprintf(why, sizeof why, "it does not answer (%s)", result->message);
        skip(defrag, url, why);
        defrag->status = (int)client_status_of(result);
        return;
    }
    bool is_new = true; /* Two URLs can lead to the same node, so compare the ids. */
    for (size_t i = 0; i < defrag->n; i++)
        is_new = is_new && strcmp(defrag->targets[i].id, result->status->id) != 0;
    if (is_hung(info, result->status->id)) {
        skip(defrag, url, "its disk does not answer");
    } else if (is_new) {
        struct target *target = &defrag->targets[defrag->n++];
        snprintf(target->url, sizeof target->url, "%.*s", HOLDFAST_URL_MAX - 1, url);
        snprintf(target->id, sizeof target->id, "%s", result->status->id);
        target->leads = strcmp(result->status->state, "leader") == 0;
    }
}

static void report(struct defrag_session *defrag, const char *url, const cJSON *response)
{
    const char *name = CELL(response, "name");
    uint64_t before = tree_number(response, "bytes_before", 0);
    uint64_t after = tree_number(response, "bytes_after", 0);
    json_open(&defrag->report, NULL, '{');
    json_text(&defrag->report, "node", url);
    json_text(&defrag->report, "name", name);
    json_u64(&defrag->report, "bytes_before", before);
    json_u64(&defrag->report, "bytes_after", after);
    json_close(&defrag->report, '}');
    if (!defrag->json)
        printf("%s: from %s to %s\n", name, SIZE_TEXT(before), SIZE_TEXT(after));
    fflush(stdout);
}

struct monitor {
    struct holdfast *db;
    struct holdfast_call call;
    atomic_bool stop;
};

/* This thread polls the node's status and prints the progress.  The defrag request itself returns
 * nothing until it has finished. */
static void *show_progress(void *arg)
{
    struct monitor *monitor = arg;
    while (!monitor->stop) {
        char text[PROGRESS_TEXT_MAX];
        struct holdfast_result *result = holdfast_status(monitor->db, &monitor->call);
        cJSON *status = cJSON_ParseWithLength(result->json.data, result->json.size);
        const cJSON *tasks = tree_get(status, "progress"), *task;
        cJSON_ArrayForEach(task, tasks)
        {
            client_progress_text(status, task, text);
            if (strcmp(CELL(task, "kind"), "defrag") == 0)
                progress_line_print(text);
        }
        cJSON_Delete(status);
        holdfast_result_free(result);
        usleep(1000 * PROGRESS_LINE_EVERY_MS);
    }
    progress_line_clear();
    return NULL;
}

/* Defragments one node, and reports the result.  Returns false if the node may still be
 * defragmenting, in which case the next node must not begin. */
static bool defragment(struct defrag_session *defrag, const char *url)
{
    struct holdfast_call call = defrag->session->call;
    call.node = url;
    struct monitor monitor = { .db = defrag->session->db, .call = call };
    monitor.call.timeout_ms = STATUS_TIMEOUT_MS;
    pthread_t thread;
    bool shows =
        isatty(STDERR_FILENO) && thread_start(&thread, "progress", show_progress, &monitor);
    struct holdfast_result *result = holdfast_defrag(defrag->session->db, &call);
    monitor.stop = true;
    if (shows)
        pthread_join(thread, NULL);
    if (result->error != HOLDFAST_OK) {
        bool refused = result->http_status != 0 && result->error != HOLDFAST_OVERLOADED;
        record_failure(defrag, url, result->message);
        fprintf(stderr, "%s: failed\n", url);
        defrag->status = client_fail(defrag->session, result);
        return refused;
    }
    cJSON *response = cJSON_ParseWithLength(result->json.data, result->json.size);
    report(defrag, url, response);
    cJSON_Delete(response);
    holdfast_result_free(result);
    return true;
}

/* Defragments the leader if `leader` is true, and otherwise all other nodes, one at a time.
 * Returns false if a node may still be defragmenting after an error, in which case no other node
 * may start. */
static bool defragment_group(struct defrag_session *defrag, bool leader)
{
    for (size_t i = 0; i < defrag->n; i++)
        if (defrag->targets[i].leads == leader && !defragment(defrag, defrag->targets[i].url))
            return false;
    return true;
}

static void add_member(struct defrag_session *defrag, const struct holdfast_result *info,
                       const struct visits *visits, const struct holdfast_member *member)
{
    const struct visit *found = visits_find(visits, info, member);
    const struct visit *advertised = visits_at(visits, member->http_addr);
    if (found != NULL)
        add_target(defrag, info, found);
    else if (member->http_addr[0] == '\0') /* A member announces it only when it has joined. */
        skip(defrag, member->raft_addr, "it has not joined the cluster yet");
    else if (advertised == NULL)
        skip(defrag, member->raft_addr,
             "it advertises a loopback address; run this on its machine");
    else if (advertised->status->error == HOLDFAST_OK)
        skip(defrag, advertised->url, VISIT_STRANGER);
    else
        add_target(defrag, info, advertised);
}

/* Chooses the nodes to defragment.  Normally these are the members that the cluster lists in
 * `info`, except witnesses.  The client's own list of endpoints would be a poor default, because it
 * may include addresses where no node runs.  --only-endpoints selects that list anyway. */
static void find_targets(struct defrag_session *defrag, const struct holdfast_result *info)
{
    struct visits visits;
    client_visit_nodes(defrag->session, info, &visits);
    if (defrag->session->connect.only_endpoints) {
        for (size_t i = 0; i < visits.n; i++)
            add_target(defrag, info, &visits.at[i]);
    } else {
        for (size_t i = 0; i < info->n_members; i++)
            if (strcmp(info->members[i].role, "witness") != 0)
                add_member(defrag, info, &visits, &info->members[i]);
    }
    visits_fini(&visits);
}

int client_defrag(struct session *session, int argc, char **argv)
{
    (void)argc, (void)argv;
    struct holdfast_result *info = holdfast_info(session->db, &session->call);
    if (info->error != HOLDFAST_OK)
        return client_fail(session, info);
    struct defrag_session defrag = { .session = session,
                                     .json = session->flags.json,
                                     .status = COMMAND_OK };
    /* With --output=json, client_fail would print a separate JSON document for each failed node.
     * Prevent that, because the failures go into the single document `defrag.report`. */
    session->flags.json = false;
    json_init_object(&defrag.report);
    json_open(&defrag.report, "nodes", '[');
    find_targets(&defrag, info);
    holdfast_result_free(info);
    if (defragment_group(&defrag, false))
        defragment_group(&defrag, true);
    json_close(&defrag.report, ']');
    if (defrag.json)
        json_print_object(&defrag.report, stdout);
    else
        json_fini(&defrag.report);
    return defrag.status;
}
