/* upgrade_command.c - holdfast upgrade: shows how far an upgrade is, and finalizes it. */
#include "session.h"

#include <cjson/cJSON.h>
#include <string.h>

/* Only each node itself knows its release. */
static void add_programs(struct session *session, cJSON *members)
{
    char urls[HOLDFAST_NODES_MAX][HOLDFAST_URL_MAX], id[TABLE_CELL_MAX], version[TABLE_CELL_MAX];
    struct holdfast_call call = session->call;
    size_t n = holdfast_nodes(session->db, urls, HOLDFAST_NODES_MAX);
    for (size_t i = 0; i < n && i < HOLDFAST_NODES_MAX; i++) {
        call.node = urls[i];
        struct holdfast_result *result = holdfast_status(session->db, &call);
        cJSON *status = cJSON_ParseWithLength(result->json.data, result->json.size), *member;
        client_cell(status, "version", version);
        cJSON_ArrayForEach(member, members)
        {
            client_cell(member, "id", id);
            if (result->error == HOLDFAST_OK && strcmp(id, result->status->id) == 0)
                cJSON_AddStringToObject(member, "program", version);
        }
        cJSON_Delete(status);
        holdfast_result_free(result);
    }
}

static void print_status(const cJSON *info)
{
    static const char *const headings[] = { "NAME", "ROLE", "HEALTH", "PROGRAM", "SUPPORTS UP TO" };
    static const char *const names[] = { "name", "role", "health", "program", "supported_version" };
    char version[TABLE_CELL_MAX], next[TABLE_CELL_MAX], waits_for[TABLE_CELL_MAX];
    client_cell(info, "cluster_version", version);
    client_cell(info, "upgrade_to", next);
    client_cell(info, "upgrade_waits_for", waits_for);
    printf("cluster version %s\n", version);
    client_print_rows(cJSON_GetObjectItemCaseSensitive(info, "members"),
                      sizeof names / sizeof names[0], headings, names);
    if (!cJSON_IsTrue(cJSON_GetObjectItemCaseSensitive(info, "from_leader")))
        puts("No leader answered, so what the members support is unknown; see: holdfast doctor");
    else if (next[0] == '\0')
        puts("No upgrade is pending.");
    else if (waits_for[0] != '\0')
        printf("The upgrade to version %s waits for %s.  Every node can still go back.\n", next,
               waits_for);
    else
        printf("All members support version %s, and every node can still go back.  To finish: "
               "holdfast upgrade finalize\n",
               next);
}

static void print_finalized(cJSON *json)
{
    char version[TABLE_CELL_MAX];
    client_cell(json, "cluster_version", version);
    printf("the cluster version is %s\n", version);
}

/* The leader decides what the request does; the preview is only for the confirmation. */
static int finalize(struct session *session, const struct client_flags *flags,
                    const struct holdfast_result *preview, const cJSON *info)
{
    char next[TABLE_CELL_MAX], waits_for[TABLE_CELL_MAX], text[2 * TABLE_CELL_MAX + 160];
    bool is_known = cJSON_IsTrue(cJSON_GetObjectItemCaseSensitive(info, "from_leader"));
    client_cell(info, "upgrade_to", next);
    client_cell(info, "upgrade_waits_for", waits_for);
    if (is_known && next[0] == '\0' && !client_is_confirmed(flags)) {
        if (flags->json)
            client_print_json(preview);
        else
            puts("nothing to do: no upgrade is pending");
        return COMMAND_OK;
    }
    snprintf(text, sizeof text,
             "This raises the cluster version%s%s.  After that, no node can go back to the old "
             "program.%s%s",
             next[0] != '\0' ? " to " : "", next, waits_for[0] != '\0' ? "\nNot ready: " : "",
             waits_for);
    int status = client_is_confirmed(flags) ? COMMAND_CONTINUE
                                            : client_confirm(session, flags, preview, text);
    if (status != COMMAND_CONTINUE)
        return status;
    return client_show_parsed(session, flags,
                              client_request(session, "POST", "/cluster/finalize", NULL),
                              print_finalized);
}

static int show_status(struct session *session, const struct client_flags *flags, cJSON *info)
{
    add_programs(session, cJSON_GetObjectItemCaseSensitive(info, "members"));
    char *text = flags->json ? cJSON_PrintUnformatted(info) : NULL;
    if (text != NULL)
        puts(text);
    else
        print_status(info);
    cJSON_free(text);
    return COMMAND_OK;
}

int client_upgrade(struct session *session, const struct client_flags *flags, int argc, char **argv)
{
    bool finalizes = argc > 0 && strcmp(argv[0], "finalize") == 0;
    if (argc > 0 && !finalizes && strcmp(argv[0], "status") != 0)
        return usage_error("upgrade takes: status | finalize");
    struct holdfast_result *result = holdfast_info(session->db, &session->call);
    if (result->error != HOLDFAST_OK)
        return client_fail(session, flags, result);
    cJSON *info = cJSON_ParseWithLength(result->json.data, result->json.size);
    int status =
        finalizes ? finalize(session, flags, result, info) : show_status(session, flags, info);
    cJSON_Delete(info);
    holdfast_result_free(result);
    return status;
}
