/* status_commands.c - the commands that report on a cluster: status (one line per node), info (the
 * leader and the members), stats and health. */
#include <cli/admin/status_commands.h>

#include <base/config/command_line.h>
#include <base/encoding/json_tree.h>
#include <base/limits.h>
#include <cli/admin/member_commands.h>
#include <cli/commands.h>
#include <cli/session/client_flags.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <holdfast/client.h>
#include <tools/connect.h>
#include <tools/visits.h>

#include <cjson/cJSON.h>
#include <stdio.h>
#include <string.h>

/* `status` waits at most this long for the nodes, so that a dead node delays the table only
 * briefly. */
enum { NODE_TIMEOUT_MS = 1500 };

/* ---- status: one line for each node */

struct status_table {
    bool json;
    /* The cluster's list of members.  NULL if the list is not known, or if --only-endpoints is
     * set. */
    const struct holdfast_result *info;
    /* The rows of the text table, collected until the table is printed.  Unused with --output=json,
     * which prints each node at once. */
    cJSON *rows;
    const char *seen[HOLDFAST_NODES_MAX]; /* The ids of the nodes that are already in the output. */
    size_t n_seen;
    /* The Raft addresses of the initial members that a new cluster is still waiting for, as
     * reported by one node.  NULL if the cluster has already started. */
    cJSON *waiting_for;
    /* True if a witness refused our status request, because it cannot check our token.  The table
     * then shows its state as "witness" instead of "unreachable". */
    bool witness_refused;
    bool knows_leader;
    unsigned answered, written;
    char refusal[1024]; /* Why a node that has answered gave no status, or "". */
};

/* Records that the node with this id is in the output.  Returns false if it was there already,
 * which happens when two URLs such as localhost and 127.0.0.1 lead to the same node. */
static bool mark_listed(struct status_table *status_table, const char *id)
{
    for (size_t i = 0; i < status_table->n_seen; i++) {
        if (strcmp(status_table->seen[i], id) == 0)
            return false;
    }
    if (status_table->n_seen < HOLDFAST_NODES_MAX)
        status_table->seen[status_table->n_seen++] = id;
    return true;
}

/* Prints one node's status as the next element of the "nodes" array in the JSON output. */
static void write_json(struct status_table *status_table, struct holdfast_bytes json)
{
    const char *text = json.data;
    while (json.size > 0 && text[json.size - 1] == '\n')
        json.size--;
    fputs(status_table->written == 0 ? "{\"nodes\":[" : ",", stdout);
    status_table->written++;
    fwrite(json.data, 1, json.size, stdout);
}

static void add_status(struct status_table *status_table, const char *address,
                       const struct holdfast_result *result)
{
    const struct holdfast_status *status = result->status;
    cJSON *row = cJSON_ParseWithLength(result->json.data, result->json.size);
    const cJSON *fetch = tree_get(row, "snapshot_fetch");
    const cJSON *percent = tree_get(fetch, "percent");
    char state[24];
    /* If the node is downloading a snapshot from the leader, show the progress as its state. */
    if (cJSON_IsNumber(percent)) {
        snprintf(state, sizeof state, "fetching %.0f%%", percent->valuedouble);
        tree_set_text(row, "state", state);
    }
    if (tree_is_true(row, "witness")) {
        tree_set_text(row, "state", "witness");
        cJSON_DeleteItemFromObjectCaseSensitive(row, "commit_index");
        cJSON_DeleteItemFromObjectCaseSensitive(row, "applied_index");
    }
    if (status->leader_name[0] == '\0')
        tree_set_text(row, "leader_name", status->leader);
    cJSON_AddStringToObject(row, "endpoint", address);
    cJSON_AddItemToArray(status_table->rows, row);
}

/* Returns true if `member` is running, but its new cluster has not started yet.  We cannot ask
 * `member` itself, because its HTTP address is unknown until the cluster starts.  But a node that
 * answered us has listed the members that the start is waiting for (`table->waiting_for`).  A
 * member that is not on that list must be running. */
static bool is_waiting(const struct status_table *table, const struct holdfast_member *member)
{
    const cJSON *item;
    if (member == NULL || !cJSON_IsArray(table->waiting_for))
        return false;
    cJSON_ArrayForEach(item, table->waiting_for)
    {
        if (cJSON_IsString(item) && strcmp(item->valuestring, member->raft_addr) == 0)
            return false;
    }
    return true;
}

/* Adds a line for a node that gave no status.  `member` is NULL if only the node's address is
 * known, and `visit` is NULL if that address was not asked.  A member that was never started has no
 * name yet, so the table shows its Raft address instead. */
static void add_unreachable(struct status_table *status_table, const struct holdfast_member *member,
                            const struct visit *visit)
{
    const char *address = member != NULL ? member->http_addr : visit_address(visit);
    cJSON *row = cJSON_CreateObject();
    if (member != NULL && status_table->json)
        cJSON_AddStringToObject(row, "id", member->id);
    if (member != NULL) {
        bool shows_address = member->name[0] == '\0' && !status_table->json;
        cJSON_AddStringToObject(row, "name", shows_address ? member->raft_addr : member->name);
        cJSON_AddStringToObject(row, "raft_addr", member->raft_addr);
    }
    cJSON_AddStringToObject(row, status_table->json ? "http_addr" : "endpoint", address);
    bool is_witness = member != NULL
                          ? status_table->witness_refused && strcmp(member->role, "witness") == 0
                          : visit->outcome == VISIT_WITNESS;
    const char *state = "unreachable";
    if (is_witness)
        state = "witness";
    else if (visit != NULL && visit->outcome >= VISIT_STAND_IN)
        state = "refusing";
    else if (is_waiting(status_table, member))
        state = "waiting";
    cJSON_AddStringToObject(row, "state", state);
    if (!status_table->json) {
        cJSON_AddItemToArray(status_table->rows, row);
        return;
    }
    char *text = cJSON_PrintUnformatted(row);
    write_json(status_table, holdfast_text(text == NULL ? "{}" : text));
    cJSON_free(text);
    cJSON_Delete(row);
}

static void add_visit(struct session *session, const struct visit *visit,
                      const struct holdfast_result *info, struct status_table *status_table)
{
    const char *address = visit_address(visit);
    const struct holdfast_result *result = visit->status;
    if (result->error != HOLDFAST_OK) {
        if (visit->outcome >= VISIT_STAND_IN)
            snprintf(status_table->refusal, sizeof status_table->refusal, "%s: %s; %s", address,
                     result->message, result->hint);
        status_table->witness_refused |= visit->outcome == VISIT_WITNESS;
        /* If the member list is known, do nothing here: client_status later adds a row for each
         * unreachable member, and an endpoint that is not a member needs no row.  Without the list,
         * add a row for this unreachable endpoint now. */
        if (status_table->info == NULL)
            add_unreachable(status_table, NULL, visit);
    } else if (visit_is_trusted(visit, info) && mark_listed(status_table, result->status->id)) {
        cJSON *json = cJSON_ParseWithLength(result->json.data, result->json.size);
        if (status_table->waiting_for == NULL)
            status_table->waiting_for = cJSON_DetachItemFromObject(json, "waiting_for");
        cJSON_Delete(json);
        status_table->answered++;
        status_table->knows_leader |= result->status->leader[0] != '\0';
        client_update_prompt(session, result);
        if (status_table->json)
            write_json(status_table, result->json);
        else
            add_status(status_table, address, result);
    }
}

void client_progress_text(const cJSON *status, const cJSON *task, char out[PROGRESS_TEXT_MAX])
{
    snprintf(out, PROGRESS_TEXT_MAX, "%.*s: %.300s", NODE_NAME_MAX, CELL(status, "name"),
             CELL(task, "text"));
}

static void print_progress(const cJSON *rows)
{
    char text[PROGRESS_TEXT_MAX];
    const cJSON *row, *task;
    cJSON_ArrayForEach(row, rows)
    {
        const cJSON *tasks = tree_get(row, "progress");
        cJSON_ArrayForEach(task, tasks)
        {
            client_progress_text(row, task, text);
            puts(text);
        }
    }
}

int client_status(struct session *session, int argc, char **argv)
{
    const struct client_flags *flags = &session->flags;
    static const char *const headings[] = { "NODE",   "ENDPOINT", "STATE",    "LEADER", "TERM",
                                            "COMMIT", "APPLIED",  "REVISION", "KEYS",   "DIGEST",
                                            "UP",     "VERSION",  "ALARMS" };
    static const char *const names[] = { "name",  "endpoint",     "state",         "leader_name",
                                         "term",  "commit_index", "applied_index", "revision",
                                         "keys",  "digest",       "uptime_ms",     "version",
                                         "alarms" };
    struct visits visits;
    struct status_table status_table = { .json = flags->json };
    (void)argc, (void)argv;
    if (session->call.timeout_ms == 0 || session->call.timeout_ms > NODE_TIMEOUT_MS)
        session->call.timeout_ms = NODE_TIMEOUT_MS;
    struct holdfast_result *info = holdfast_info(session->db, &session->call);
    if (connect_is_refusal(info) || connect_is_foreign(info))
        return client_fail(session, info);
    /* With --only-endpoints, ignore the member list.  Otherwise the members that we never ask would
     * be shown as unreachable. */
    if (info->error == HOLDFAST_OK && info->n_members > 0 && !session->connect.only_endpoints)
        status_table.info = info;
    status_table.rows = cJSON_CreateArray();
    client_visit_nodes(session, info, &visits);
    for (size_t i = 0; i < visits.n; i++)
        add_visit(session, &visits.at[i], info, &status_table);
    for (size_t i = 0; status_table.info != NULL && i < info->n_members; i++) {
        const struct holdfast_member *member = &info->members[i];
        if (mark_listed(&status_table, member->id))
            add_unreachable(&status_table, member, visits_at(&visits, member->http_addr));
    }
    visits_fini(&visits);
    if (flags->json)
        puts(status_table.written == 0 ? "{\"nodes\":[]}" : "]}");
    else
        client_print_rows(status_table.rows, sizeof names / sizeof names[0], headings, names);
    print_progress(status_table.rows);
    cJSON_Delete(status_table.rows);
    cJSON_Delete(status_table.waiting_for);
    holdfast_result_free(info);
    fflush(stdout);
    if (status_table.answered == 0 && status_table.refusal[0] != '\0')
        return command_fail(COMMAND_NO_CLUSTER, "%s", status_table.refusal);
    if (status_table.answered == 0)
        return command_fail(COMMAND_NO_CLUSTER, "no node answered; start the nodes, or name others "
                                                "with --endpoints or HOLDFAST_ENDPOINTS");
    if (!status_table.knows_leader)
        return command_fail(COMMAND_NO_CLUSTER, "these nodes have no leader, so they cannot take "
                                                "writes; see: holdfast doctor");
    return COMMAND_OK;
}

/* ---- info: the cluster, and one line for each member */

static void print_info(cJSON *json)
{
    static const char *const headings[] = { "NAME",  "ID",  "ROLE",   "HTTP",        "RAFT",
                                            "MATCH", "LAG", "HEALTH", "LAST CONTACT" };
    static const char *const names[] = { "name",      "id",        "role",
                                         "http_addr", "raft_addr", "match_index",
                                         "lag",       "health",    "last_contact_ms" };
    static const char *const shown[][2] = {
        { "cluster", "cluster_id" }, { "leader", "leader_name" },  { "leader at", "leader_url" },
        { "term", "term" },          { "commit", "commit_index" }, { "revision", "revision" }
    };
    for (size_t i = 0; i < sizeof shown / sizeof shown[0]; i++) {
        const char *cell = CELL(json, shown[i][1]);
        if (cell[0] != '\0')
            printf("%-10s %s\n", shown[i][0], cell);
    }
    putchar('\n');
    client_print_rows(tree_get(json, "members"), sizeof names / sizeof names[0], headings, names);
}

int client_info(struct session *session, int argc, char **argv)
{
    (void)argc, (void)argv;
    struct holdfast_result *result = holdfast_info(session->db, &session->call);
    return client_show_members(session, result, print_info);
}

/* ---- stats and health */

static void print_indented(const struct client_flags *, cJSON *json)
{
    char *text = cJSON_Print(json);
    if (text != NULL)
        puts(text);
    cJSON_free(text);
}

int client_stats(struct session *session, int argc, char **argv)
{
    (void)argc, (void)argv;
    return client_get_and_show(session, "/stats", print_indented);
}

static void print_health(const char *node, const cJSON *json)
{
    const char *why = CELL(json, "why"), *alarms = CELL(json, "alarms");
    printf("%s is %s%s", node, why[0] == '\0' ? "healthy" : "unhealthy: ", why);
    if (alarms[0] != '\0')
        printf("; alarms: %s", alarms);
    puts(why[0] != '\0' || alarms[0] != '\0' ? "; see: holdfast doctor" : "");
}

/* Returns true if `result` is the health of a node that is fenced, or is not, as `is_fenced` says.
 */
static bool is_health(const struct holdfast_result *result, bool is_fenced)
{
    cJSON *json = cJSON_ParseWithLength(result->json.data, result->json.size);
    bool matches = tree_get(json, "healthy") != NULL &&
                   (strcmp(tree_text_or_empty(json, "code"), "fenced") == 0) == is_fenced;
    cJSON_Delete(json);
    return matches;
}

/* A fenced node says nothing about the cluster that has replaced its own, and clients skip it. */
static struct holdfast_result *ask_health(struct session *session)
{
    char urls[HOLDFAST_ENDPOINTS_MAX][HOLDFAST_URL_MAX];
    struct holdfast_call call = session->call;
    struct holdfast_result *first = holdfast_document(session->db, "/health", &call);
    const size_t n =
        is_health(first, true) ? holdfast_nodes(session->db, urls, HOLDFAST_ENDPOINTS_MAX) : 0;
    for (size_t i = 0; i < n; i++) {
        call.node = urls[i];
        struct holdfast_result *next = holdfast_document(session->db, "/health", &call);
        if (is_health(next, false)) {
            holdfast_result_free(first);
            return next;
        }
        holdfast_result_free(next);
    }
    return first;
}

int client_health(struct session *session, int argc, char **argv)
{
    (void)argc, (void)argv;
    struct holdfast_result *result = ask_health(session);
    if (result->http_status == 0 || result->code[0] != '\0')
        return client_fail(session, result);
    cJSON *json = cJSON_ParseWithLength(result->json.data, result->json.size);
    const cJSON *healthy = tree_get(json, "healthy");
    int status = cJSON_IsTrue(healthy) ? COMMAND_OK : COMMAND_NO_CLUSTER;
    /* A response without the member "healthy" does not come from Holdfast.  For example, etcd also
     * serves /health. */
    if (healthy == NULL)
        fprintf(stderr, "holdfast: %s answered %d with something that is not Holdfast's; %s\n",
                result->node, result->http_status, CONNECT_FOREIGN_HINT);
    else if (session->flags.json)
        client_print_json(result);
    else
        print_health(result->node, json);
    client_update_prompt(session, result);
    cJSON_Delete(json);
    holdfast_result_free(result);
    return status;
}
