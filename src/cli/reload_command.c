/* reload_command.c - holdfast reload: every node reads its options, certificates and keys again. */
#include "session.h"

#include <cjson/cJSON.h>
#include <string.h>

static void print_names(const char *what, const cJSON *names)
{
    const cJSON *name;
    cJSON_ArrayForEach(name, names)
        printf("%s%s", name == names->child ? what : ", ", cJSON_GetStringValue(name));
}

static void print_response(const char *address, const cJSON *response)
{
    const struct {
        const char *member, *what;
    } lists[] = { { "changed", " changed " },
                  { "files", " read " },
                  { "needs_restart", " needs a restart: " } };
    const char *refused =
        cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(response, "refused"));
    const char *separator = "";
    printf("%s:", address);
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        const cJSON *names = cJSON_GetObjectItemCaseSensitive(response, lists[i].member);
        if (cJSON_GetArraySize(names) == 0)
            continue;
        fputs(separator, stdout);
        print_names(lists[i].what, names);
        separator = ";";
    }
    if (refused != NULL)
        printf("%s refused %s", separator, refused);
    puts(*separator == '\0' && refused == NULL ? " nothing has changed" : "");
}

/* One document for all nodes. */
static bool show(const struct client_flags *flags, cJSON *nodes, const char *address,
                 struct holdfast_bytes json)
{
    cJSON *response = cJSON_ParseWithLength(json.data, json.size);
    bool refused = cJSON_IsString(cJSON_GetObjectItemCaseSensitive(response, "refused"));
    if (!flags->json) {
        print_response(address, response);
        cJSON_Delete(response);
        return refused;
    }
    cJSON_AddStringToObject(response, "node", address);
    cJSON_AddItemToArray(nodes, response);
    return refused;
}

int client_reload(struct session *session, const struct client_flags *flags, int argc, char **argv)
{
    char urls[HOLDFAST_NODES_MAX][HOLDFAST_URL_MAX];
    struct holdfast_call call = client_call(flags);
    cJSON *nodes = cJSON_CreateArray();
    int status = COMMAND_OK;
    (void)argc, (void)argv;
    holdfast_result_free(holdfast_info(session->db, &call)); /* the library learns the members */
    size_t n = holdfast_nodes(session->db, urls, HOLDFAST_NODES_MAX);
    for (size_t i = 0; i < n && i < HOLDFAST_NODES_MAX; i++) {
        const char *address = strstr(urls[i], "://") + 3;
        call.node = urls[i];
        struct holdfast_result *result =
            holdfast_request(session->db, "POST", "/admin/reload", holdfast_bytes(NULL, 0), &call);
        if (result->error == HOLDFAST_OK) {
            if (show(flags, nodes, address, result->json))
                status = COMMAND_NOT_FOUND;
            holdfast_result_free(result);
            continue;
        }
        fflush(stdout);
        fprintf(stderr, "%s: ", address);
        bool bad_file = result->error == HOLDFAST_BAD_REQUEST;
        bool is_unreachable = result->error == HOLDFAST_UNREACHABLE;
        status = client_fail(session, flags, result);
        if (bad_file)
            status = COMMAND_NOT_FOUND;
        if (is_unreachable && !flags->json)
            fprintf(stderr, "%s: if it runs behind NAT or a firewall, send it SIGHUP\n", address);
    }
    char *text = flags->json ? cJSON_PrintUnformatted(nodes) : NULL;
    if (text != NULL)
        printf("{\"nodes\":%s}\n", text);
    cJSON_free(text);
    cJSON_Delete(nodes);
    return status;
}
