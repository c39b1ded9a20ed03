/* doctor_clients.c - turns the figures of `holdfast top` into findings. */
#include <tools/doctor/cluster/doctor_clients.h>

#include <base/arithmetic.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>

#include <cjson/cJSON.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum {
    NAMED_MAX = 5,
    BUSY_US_PER_SECOND = 100 * 1000, /* The work for clients from which a node counts as busy. */
};

static bool is_others(const cJSON *client)
{
    return strcmp(tree_text_or_empty(client, "kind"), "others") == 0;
}

static void check_refusals(struct report *report, const cJSON *answer)
{
    const cJSON *client;
    uint64_t n = 0;
    cJSON_ArrayForEach(client, tree_get(answer, "clients"))
    {
        const char *limit = tree_text_or_empty(client, "limit");
        uint64_t refused = tree_number(client, "refused", 0);
        /* A 401 or a 403 shows that a protection works, and says nothing about the load. */
        bool is_denied = strcmp(limit, "permissions") == 0 || strcmp(limit, "authentication") == 0;
        if (refused == 0 || is_denied || is_others(client) || ++n > NAMED_MAX)
            continue;
        warning(report, "clients",
                strstr(limit, "wrong tokens") != NULL
                    ? "give it a valid token, or stop it"
                    : "let it use less, or raise the limit; to see its load: holdfast top",
                "%s was refused %s in the last minute (limit: %s)",
                tree_text_or_empty(client, "client"), COUNTED(refused, "time"),
                limit[0] != '\0' ? limit : "unknown");
    }
    if (n > NAMED_MAX)
        warning(report, "clients", "to list them: holdfast top", "limits have also refused %s",
                COUNTED(n - NAMED_MAX, "other client"));
}

/* Doctor itself and a monitoring system are clients too, but they only read, and seldom. */
static bool has_other_user(const cJSON *answer, const char *name)
{
    const cJSON *client;
    cJSON_ArrayForEach(client, tree_get(answer, "clients"))
    {
        bool is_user = tree_number(client, "writes", 0) > 0 ||
                       tree_number(client, "watches", 0) > 0 ||
                       tree_number(client, "requests", 0) >= tree_number(answer, "seconds", 0);
        if (is_user &&
            (is_others(client) || strcmp(tree_text_or_empty(client, "client"), name) != 0))
            return true;
    }
    return false;
}

static void check_share(struct report *report, const cJSON *answer, const cJSON *member)
{
    char advice[TEXT_SHELL_MAX + 64];
    const char *name = tree_text(member, "busiest_client");
    uint64_t all_us = tree_number(member, "time_us", 0);
    uint64_t own_us = min_u64(all_us, tree_number(member, "busiest_time_us", 0));
    bool is_busy = all_us / BUSY_US_PER_SECOND >= tree_number(answer, "seconds", UINT64_MAX);
    if (name == NULL || !is_busy || own_us <= all_us / 2 || !has_other_user(answer, name))
        return;
    snprintf(advice, sizeof advice, "to see its slowest requests: holdfast top --slow %s%s",
             name[0] == '-' ? "-- " : "", SHELL_WORD(name));
    warning(report, tree_text_or_empty(member, "name"), advice,
            "the client %s takes most of its time: %s of %s in the last minute", name,
            DURATION_TEXT(own_us), DURATION_TEXT(all_us));
}

void doctor_diagnose_clients(struct report *report, struct holdfast_bytes response)
{
    cJSON *answer = cJSON_ParseWithLength(response.data, response.size);
    const cJSON *member;
    check_refusals(report, answer);
    cJSON_ArrayForEach(member, tree_get(answer, "members")) check_share(report, answer, member);
    cJSON_Delete(answer);
}

void doctor_check_clients(struct report *report, struct holdfast *db, const char *url,
                          uint32_t timeout_ms)
{
    char path[64];
    snprintf(path, sizeof path, "/cluster/stats/clients?timeout=%" PRIu32 "ms", timeout_ms / 2 + 1);
    const struct holdfast_call call = { .size = sizeof call, .node = url };
    struct holdfast_result *result = holdfast_document(db, path, &call);
    if (result->error == HOLDFAST_OK)
        doctor_diagnose_clients(report, result->json);
    else if (result->error == HOLDFAST_FORBIDDEN)
        noted(report, "clients", "use a token with the permission admin:operate", "not checked");
    else
        noted(report, "clients", "", "not checked: %s", result->message);
    holdfast_result_free(result);
}
