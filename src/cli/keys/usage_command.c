/* usage_command.c - holdfast usage: prints the prefixes with the most bytes and the most keys.  The
 * node does the counting (GET /usage), and this file formats the two rankings, or with --depth one
 * row for each prefix. */
#include <base/config/command_line.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>
#include <base/slice.h>
#include <base/text_stream.h>
#include <cli/admin/quota_command.h>
#include <cli/commands.h>
#include <cli/keys/kv_commands.h>
#include <cli/session/client_flags.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <cli/session/split_words.h>
#include <holdfast/client.h>
#include <tools/quota_row.h>

#include <cjson/cJSON.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { USAGE_TIMEOUT_MS = 60 * 1000 };

static void print_ranking(const cJSON *usage, const char *name, const char *measure, bool percent)
{
    const cJSON *rows = tree_get(usage, name), *object;
    struct quota_row row;
    if (cJSON_GetArraySize(rows) > 0)
        printf("\nmost %s:\n%10s  %8s  %5s  %s\n", measure, "SIZE", "KEYS", "SHARE",
               "PREFIX OR KEY");
    cJSON_ArrayForEach(object, rows)
    {
        quota_row_read(object, tree_number(object, "keys", 0) == 1 ? "key" : "prefix", &row);
        printf("%10s  %8" PRIu64 "  %4.0f%%  ", SIZE_TEXT(row.bytes), row.keys,
               100 * (double)tree_number(object, measure, 0) /
                   (double)tree_number(usage, measure, 0));
        client_print_key(holdfast_bytes(row.name, row.name_size), percent);
        putchar('\n');
    }
}

/* The last row sums the keys that have too few levels, so that the rows add up to the total. */
static void print_prefixes(const cJSON *usage, bool percent)
{
    const cJSON *row;
    uint64_t bytes = tree_number(usage, "bytes", 0), keys = tree_number(usage, "keys", 0);
    putchar('\n');
    quota_print_heading();
    cJSON_ArrayForEach(row, tree_get(usage, "by_prefix"))
    {
        quota_print_row(row, percent);
        bytes -= tree_number(row, "bytes", 0);
        keys -= tree_number(row, "keys", 0);
    }
    cJSON *others = cJSON_CreateObject();
    cJSON_AddNumberToObject(others, "bytes", (double)bytes);
    cJSON_AddNumberToObject(others, "keys", (double)keys);
    if (keys > 0)
        quota_print_row(others, percent);
    cJSON_Delete(others);
}

static void print_usage(const struct client_flags *flags, cJSON *usage)
{
    struct quota_row next;
    printf("%s in %s%s\n", SIZE_TEXT(tree_number(usage, "bytes", 0)),
           COUNTED(tree_number(usage, "keys", 0), "key"),
           tree_is_true(usage, "restricted") ? " that you may read" : "");
    if (flags->depth > 0) {
        print_prefixes(usage, flags->percent);
    } else {
        print_ranking(usage, "by_bytes", "bytes", flags->percent);
        print_ranking(usage, "by_keys", "keys", flags->percent);
    }
    quota_row_read(usage, "next", &next);
    if (next.name_size > 0) {
        bool percent = flags->percent || !word_is_plain(quota_row_name(&next));
        printf("\nthere are more keys; to count them, add:%s", percent ? " --percent" : "");
        text_shell_word(stdout, " --start=", quota_row_name(&next), percent);
        putchar('\n');
    }
}

/* ---- --depth */

/* Sends a GET with the command's consistency.  `path` ends in "?" or "&". */
static struct holdfast_result *read_document(struct session *session, const char *path)
{
    static const char *const consistencies[] = { [HOLDFAST_LINEARIZABLE] = "linearizable",
                                                 [HOLDFAST_LEASE] = "lease",
                                                 [HOLDFAST_STALE] = "stale" };
    const struct holdfast_call *call = &session->call;
    struct text_stream stream;
    FILE *out = text_stream_open(&stream);
    fprintf(out, "%sconsistency=%s", path, consistencies[call->consistency]);
    if (call->max_stale_ms > 0)
        fprintf(out, "&max_stale=%" PRIu64 "ms", (uint64_t)call->max_stale_ms);
    if (call->min_revision > 0)
        fprintf(out, "&min_revision=%" PRIu64, call->min_revision);
    char *target = text_stream_close(&stream);
    struct holdfast_result *result = holdfast_document(session->db, target, call);
    free(target);
    return result;
}

/* Copies each quota's limits to the row of the same prefix.  Both arrays are in the keys' order. */
static void add_limits(cJSON *rows, const cJSON *quotas)
{
    static const char *const names[] = { "max_bytes", "max_keys" };
    struct quota_row a, b;
    cJSON *row = cJSON_GetArrayItem(rows, 0);
    const cJSON *quota = cJSON_GetArrayItem(quotas, 0);
    while (row != NULL && quota != NULL) {
        quota_row_read(row, "prefix", &a);
        quota_row_read(quota, "prefix", &b);
        int order = slice_compare(quota_row_name(&a), quota_row_name(&b));
        for (size_t i = 0; order == 0 && i < sizeof names / sizeof names[0]; i++)
            cJSON_AddItemToObject(row, names[i], cJSON_Duplicate(tree_get(quota, names[i]), false));
        if (order <= 0)
            row = row->next;
        else
            quota = quota->next;
    }
}

static int show_with_quotas(struct session *session, struct holdfast_result *result)
{
    struct holdfast_result *listed = read_document(session, "/quotas?");
    if (listed->error != HOLDFAST_OK) {
        holdfast_result_free(result);
        return client_fail(session, listed);
    }
    cJSON *usage = cJSON_ParseWithLength(result->json.data, result->json.size);
    cJSON *quotas = cJSON_ParseWithLength(listed->json.data, listed->json.size);
    add_limits(tree_get(usage, "by_prefix"), tree_get(quotas, "quotas"));
    char *text = session->flags.json ? cJSON_PrintUnformatted(usage) : NULL;
    if (text != NULL)
        puts(text);
    else
        print_usage(&session->flags, usage);
    cJSON_free(text);
    cJSON_Delete(quotas);
    cJSON_Delete(usage);
    holdfast_result_free(listed);
    holdfast_result_free(result);
    return COMMAND_OK;
}

static int show_by_depth(struct session *session, const struct holdfast_range *range)
{
    char depth[sizeof "&depth=&timeout=ms&" + TEXT_NUMBER_MAX + TEXT_NUMBER_MAX];
    snprintf(depth, sizeof depth, "&depth=%" PRIu64 "&timeout=%" PRIu64 "ms&", session->flags.depth,
             (uint64_t)session->call.timeout_ms);
    char *start = client_key_path("&start=", range->start, depth);
    char *path = client_key_path("/usage?prefix=", range->prefix, start);
    struct holdfast_result *result = read_document(session, path);
    free(path);
    free(start);
    return result->error == HOLDFAST_OK ? show_with_quotas(session, result)
                                        : client_fail(session, result);
}

int client_usage(struct session *session, int argc, char **argv)
{
    struct holdfast_range range = HOLDFAST_RANGE_INIT;
    if (!client_range(&session->flags, argc, argv, &range))
        return COMMAND_USAGE;
    /* Counting needs a long timeout.  So first check with a quick read that the cluster answers, or
     * a dead cluster would keep the user waiting for a minute. */
    struct holdfast_result *result = client_first_key(session, range.prefix);
    if (client_status_of(result) == COMMAND_NO_CLUSTER)
        return client_fail(session, result);
    holdfast_result_free(result);
    if (session->call.timeout_ms == 0)
        session->call.timeout_ms = USAGE_TIMEOUT_MS;
    if (session->flags.depth > 0)
        return show_by_depth(session, &range);
    result = holdfast_usage(session->db, range.prefix, range.start, &session->call);
    return client_show_parsed(session, result, print_usage);
}
