/* reload_command.c - holdfast reload: makes every node read its options, certificates and keys
 * again.  The command asks the nodes one by one, and continues after a failure. */
#include <base/config/command_line.h>
#include <base/encoding/json_tree.h>
#include <cli/commands.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <holdfast/client.h>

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

int client_reload(struct session *session, int argc, char **argv)
{
    bool is_json = session->flags.json;
    char urls[HOLDFAST_NODES_MAX][HOLDFAST_URL_MAX];
    struct holdfast_call call = session->call;
    /* Collects the nodes' responses, so that --output=json can print them as one document. */
    cJSON *nodes = cJSON_CreateArray();
    int status = COMMAND_OK;
    (void)argc, (void)argv;
    /* Keep client_fail from printing JSON of its own.  Failures go into `nodes` instead. */
    session->flags.json = false;
    /* This call also makes the library learn all members, so that holdfast_nodes lists them. */
    struct holdfast_result *info = holdfast_info(session->db, &call);
    size_t n = holdfast_nodes(session->db, urls, HOLDFAST_NODES_MAX);
    for (size_t i = 0; i < n && i < HOLDFAST_NODES_MAX; i++) {
        const char *address = strstr(urls[i], "://") + 3;
        call.node = urls[i];
        struct holdfast_result *result =
            holdfast_request(session->db, "POST", "/admin/reload", holdfast_bytes(NULL, 0), &call);
        if (result->error == HOLDFAST_OK) {
            cJSON *response = cJSON_ParseWithLength(result->json.data, result->json.size);
            if (tree_text(response, "refused") != NULL)
                status = COMMAND_FAILED;
            if (!is_json)
                print_response(address, response);
            cJSON_AddStringToObject(response, "node", address);
            cJSON_AddItemToArray(nodes, response);
            holdfast_result_free(result);
            continue;
        }
        bool is_unreachable = result->error == HOLDFAST_UNREACHABLE;
        /* With --only-endpoints, a member may have no other address here than this one. */
        if (is_unreachable && !session->connect.only_endpoints && !may_be_member(info, address)) {
            holdfast_result_free(result);
            continue;
        }
        cJSON *failure = cJSON_CreateObject();
        cJSON_AddStringToObject(failure, "node", address);
        cJSON_AddStringToObject(failure, "error", result->message);
        cJSON_AddItemToArray(nodes, failure);
        fflush(stdout);
        fprintf(stderr, "%s: ", address);
        bool bad_file = result->error == HOLDFAST_BAD_REQUEST;
        status = client_fail(session, result);
        if (bad_file)
            status = COMMAND_FAILED;
        if (is_unreachable)
            fprintf(stderr, "%s: if it runs behind NAT or a firewall, send it SIGHUP\n", address);
    }
    char *text = is_json ? cJSON_PrintUnformatted(nodes) : NULL;
    if (text != NULL)
        printf("{\"nodes\":%s}\n", text);
    cJSON_free(text);
    cJSON_Delete(nodes);
    holdfast_result_free(info);
    return status;
}
