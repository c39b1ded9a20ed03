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
    /* Discard the result.  The call only makes the library learn all members, so that
     * holdfast_nodes lists them. */
    holdfast_result_free(holdfast_info(session->db, &call));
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
        cJSON *failure = cJSON_CreateObject();
        cJSON_AddStringToObject(failure, "node", address);
        cJSON_AddStringToObject(failure, "error", result->message);
        cJSON_AddItemToArray(nodes, failure);
        fflush(stdout);
        fprintf(stderr, "%s: ", address);
        bool bad_file = result->error == HOLDFAST_BAD_REQUEST;
        bool is_unreachable = result->error == HOLDFAST_UNREACHABLE;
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
    return status;
}
