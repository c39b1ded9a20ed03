/* reload_command.c - holdfast reload: makes every node read its options, certificates and keys
 * again.  The command asks the nodes one by one, and continues after a failure. */
#include <base/config/command_line.h>
#include <base/encoding/json_tree.h>
#include <cli/commands.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <holdfast/client.h>
#include <tools/visits.h>

#include <cjson/cJSON.h>
#include <stdio.h>
#include <string.h>

static void print_response(const char *address, const cJSON *response)
{
    const struct {
        const char *member, *what;
    } lists[] = { { "changed", " changed " },
                  { "files", " read " },
                  { "needs_restart", " needs a restart: " } };
    const char *refused = tree_text(response, "refused");
    const char *separator = "";
    printf("%s:", address);
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        const cJSON *names = tree_get(response, lists[i].member), *name;
        if (cJSON_GetArraySize(names) == 0)
            continue;
        fputs(separator, stdout);
        cJSON_ArrayForEach(name, names)
            printf("%s%s", name == names->child ? lists[i].what : ", ", cJSON_GetStringValue(name));
        separator = ";";
    }
    if (refused != NULL)
        printf("%s refused %s", separator, refused);
    puts(*separator == '\0' && refused == NULL ? " nothing has changed" : "");
}

/* Returns false if `info` shows that no member has this client address.  The default endpoints, for
 * example, name three ports, and a single node has only the first. */
static bool may_be_member(const struct holdfast_result *info, const char *address)
{
    for (size_t i = 0; i < info->n_members; i++) {
        const char *http_addr = info->members[i].http_addr;
        if (http_addr[0] == '\0' || strcmp(http_addr, address) == 0)
            return true;
    }
    return info->n_members == 0;
}

static void record_failure(cJSON *nodes, const char *address, const char *why)
{
    cJSON *failure = cJSON_CreateObject();
    cJSON_AddStringToObject(failure, "node", address);
    cJSON_AddStringToObject(failure, "error", why);
    cJSON_AddItemToArray(nodes, failure);
    fflush(stdout);
    fprintf(stderr, "%s: ", address);
}

/* Takes ownership of `result`, and returns the exit status. */
static int fail(struct session *session, cJSON *nodes, const char *address,
                struct holdfast_result *result)
{
    enum holdfast_error error = result->error;
    record_failure(nodes, address, result->message);
    int status = client_fail(session, result);
    if (error == HOLDFAST_UNREACHABLE)
        fprintf(stderr, "%s: if it runs behind NAT or a firewall, send it SIGHUP\n", address);
    bool is_bad_file = error == HOLDFAST_BAD_REQUEST;
    return is_bad_file ? COMMAND_FAILED : status;
}

/* Reports an advertised address at which no member has answered, and returns the exit status. */
static int skip(struct session *session, cJSON *nodes, struct visit *visit)
{
    struct holdfast_result *status = visit->status;
    if (status->error != HOLDFAST_OK) {
        visit->status = NULL;
        return fail(session, nodes, visit_address(visit), status);
    }
    record_failure(nodes, visit_address(visit), VISIT_STRANGER);
    return command_fail(COMMAND_NO_CLUSTER, "skipped, because " VISIT_STRANGER);
}

/* Adds the node's response to `nodes`, and returns the exit status. */
static int reload(struct session *session, const struct holdfast_result *info, struct visit *visit,
                  bool is_json, cJSON *nodes)
{
    const char *address = visit_address(visit);
    struct holdfast_call call = session->call;
    call.node = visit->url;
    struct holdfast_result *result = visit->status;
    if (visit->outcome == VISIT_SILENT) /* Do not wait for it a second time. */
        visit->status = NULL;
    else
        result =
            holdfast_request(session->db, "POST", "/admin/reload", holdfast_bytes(NULL, 0), &call);
    /* With --only-endpoints, a member may have no other address here than this one. */
    if (result->error == HOLDFAST_UNREACHABLE && !session->connect.only_endpoints &&
        !may_be_member(info, address)) {
        holdfast_result_free(result);
        return COMMAND_OK;
    }
    if (result->error != HOLDFAST_OK)
        return fail(session, nodes, address, result);
    cJSON *response = cJSON_ParseWithLength(result->json.data, result->json.size);
    holdfast_result_free(result);
    if (!is_json)
        print_response(address, response);
    cJSON_AddStringToObject(response, "node", address);
    cJSON_AddItemToArray(nodes, response);
    return tree_text(response, "refused") != NULL ? COMMAND_FAILED : COMMAND_OK;
}

/* Reports the members that had no address at which we could ask them.  Returns the exit status. */
static int report_unasked(const struct holdfast_result *info, const struct visits *visits,
                          cJSON *nodes)
{
    int status = COMMAND_OK;
    if (info->error != HOLDFAST_OK)
        return command_fail(
            COMMAND_NO_CLUSTER,
            "only the endpoints are asked to reload, because the members are unknown: "
            "%s; if that is enough, add --only-endpoints",
            info->message);
    for (size_t i = 0; i < info->n_members; i++) {
        const struct holdfast_member *member = &info->members[i];
        if (visits_find(visits, info, member) != NULL ||
            visits_at(visits, member->http_addr) != NULL)
            continue;
        const char *why = member->http_addr[0] == '\0' ? "it has not joined the cluster yet"
                                                       : "it advertises a loopback address";
        record_failure(nodes, member->raft_addr, why);
        status = command_fail(COMMAND_NO_CLUSTER, "skipped, because %s; if it runs, send it SIGHUP",
                              why);
    }
    return status;
}

int client_reload(struct session *session, int argc, char **argv)
{
    bool is_json = session->flags.json;
    struct visits visits;
    /* Collects the nodes' responses, so that --output=json can print them as one document. */
    cJSON *nodes = cJSON_CreateArray();
    int status = COMMAND_OK;
    (void)argc, (void)argv;
    /* Keep client_fail from printing JSON of its own.  Failures go into `nodes` instead. */
    session->flags.json = false;
    struct holdfast_result *info = holdfast_info(session->db, &session->call);
    client_visit_nodes(session, info, &visits);
    if (!session->connect.only_endpoints)
        status = report_unasked(info, &visits, nodes);
    for (struct visit *visit = visits.at; visit < visits.at + visits.n; visit++) {
        int own = visit_is_trusted(visit, info) ? reload(session, info, visit, is_json, nodes)
                                                : skip(session, nodes, visit);
        if (own != COMMAND_OK)
            status = own;
    }
    char *text = is_json ? cJSON_PrintUnformatted(nodes) : NULL;
    if (text != NULL)
        printf("{\"nodes\":%s}\n", text);
    cJSON_free(text);
    cJSON_Delete(nodes);
    visits_fini(&visits);
    holdfast_result_free(info);
    return status;
}
