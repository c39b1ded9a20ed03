/* quota_command.c - `holdfast quota` lists, sets and deletes the quotas of prefixes. */
#include <cli/admin/quota_command.h>

#include <base/config/command_line.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>
#include <cli/admin/put_limits.h>
#include <cli/commands.h>
#include <cli/session/client_flags.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <holdfast/client.h>
#include <tools/quota_row.h>

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { PROGRESS_EVERY_MS = 1000 };

#define COLUMNS "%10s  %10s  %8s  %8s  %8s  "
#define EXAMPLE "holdfast quota set search/ --bytes=1GiB --keys=100000"

void quota_print_heading(void)
{
    printf(COLUMNS "PREFIX\n", "SIZE", "MAX SIZE", "KEYS", "MAX KEYS", "USED");
}

void quota_print_row(const cJSON *object, bool percent)
{
    struct quota_row row;
    char used[TEXT_NUMBER_MAX + 1] = "-";
    quota_row_read(object, "prefix", &row);
    if (row.is_counting)
        snprintf(used, sizeof used, "counting");
    else if (row.max_bytes > 0 || row.max_keys > 0)
        snprintf(used, sizeof used, "%" PRIu64 "%%", quota_row_percent(&row));
    printf(COLUMNS, SIZE_TEXT(row.bytes), row.max_bytes > 0 ? SIZE_TEXT(row.max_bytes) : "-",
           CELL(object, "keys"), row.max_keys > 0 ? CELL(object, "max_keys") : "-", used);
    if (row.name_size > 0)
        client_print_key(holdfast_bytes(row.name, row.name_size), percent);
    else
        fputs("(other keys)", stdout);
    putchar('\n');
}

static void print_list(const struct client_flags *flags, cJSON *json)
{
    cJSON *quotas = tree_get(json, "quotas"), *quota;
    if (cJSON_GetArraySize(quotas) > 0)
        quota_print_heading();
    else
        puts("there are no quotas on the keys that you may read; set one with: " EXAMPLE);
    cJSON_ArrayForEach(quota, quotas) quota_print_row(quota, flags->percent);
}

static void print_one(const struct client_flags *flags, cJSON *json)
{
    quota_print_heading();
    quota_print_row(json, flags->percent);
}

/* Returns true, and reports the progress, if the quota in `result` is still being counted. */
static bool report_counting(const struct holdfast_result *result)
{
    struct quota_row row;
    if (result->error != HOLDFAST_OK)
        return false;
    cJSON *json = cJSON_ParseWithLength(result->json.data, result->json.size);
    quota_row_read(json, "prefix", &row);
    cJSON_Delete(json);
    if (row.is_counting)
        fprintf(stderr, "the quota is set; counting: %s and %s so far\n", COUNTED(row.keys, "key"),
                SIZE_TEXT(row.bytes));
    return row.is_counting;
}

static int set_quota(struct session *session, struct holdfast_bytes prefix)
{
    const struct given_limit limits[] = { { "max_bytes", session->flags.max_bytes },
                                          { "max_keys", session->flags.max_keys },
                                          { 0 } };
    char *path = client_key_path("/quotas/", prefix, "?poll=1s");
    struct holdfast_result *result = client_put_limits(session, path, cJSON_CreateObject(), limits);
    *strchr(path, '?') = '\0';
    while (report_counting(result)) {
        holdfast_result_free(result);
        poll(NULL, 0, PROGRESS_EVERY_MS);
        result = holdfast_document(session->db, path, &session->call);
    }
    free(path);
    bool lifts = limits[0].value == LIMIT_LIFTED || limits[1].value == LIMIT_LIFTED;
    if (lifts && strcmp(result->code, "bad_request") == 0)
        return client_fail_with(session, result,
                                "to lift a quota's last limit: holdfast quota delete PREFIX");
    return client_show_parsed(session, result, print_one);
}

static int delete_quota(struct session *session, struct holdfast_bytes prefix)
{
    char *path = client_key_path("/quotas/", prefix, "");
    int status = client_show(session, client_request(session, "DELETE", path, NULL), NULL);
    free(path);
    if (status == COMMAND_OK && !session->flags.json)
        puts("the quota is deleted; its keys remain");
    return status;
}

int client_quota(struct session *session, int argc, char **argv)
{
    const struct client_flags *flags = &session->flags;
    const char *what = argc > 0 ? argv[0] : "list";
    bool sets = strcmp(what, "set") == 0, has_limit = flags->max_bytes > 0 || flags->max_keys > 0;
    struct holdfast_bytes prefix;
    if (has_limit && !sets)
        return usage_error("--bytes and --keys are only for: holdfast quota set PREFIX");
    if (strcmp(what, "list") == 0 && argc <= 1)
        return client_get_and_show(session, "/quotas", print_list);
    if (argc != 2 || (!sets && strcmp(what, "delete") != 0))
        return usage_error("quota takes: list | set PREFIX | delete PREFIX, as in: " EXAMPLE);
    if (sets && !has_limit)
        return usage_error("a quota needs --bytes, --keys or both, as in: " EXAMPLE);
    if (!client_key(flags, argv[1], &prefix))
        return COMMAND_USAGE;
    return sets ? set_quota(session, prefix) : delete_quota(session, prefix);
}
