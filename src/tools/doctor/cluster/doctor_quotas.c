/* doctor_quotas.c - reports the prefixes whose quotas are full, or nearly full.  That is a warning
 * and not a problem, because the cluster works as it was told to. */
#include <tools/doctor/cluster/doctor_quotas.h>

#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>
#include <base/text_stream.h>
#include <tools/quota_row.h>

#include <cjson/cJSON.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { NEARLY_FULL_PERCENT = 90 }; /* The alert HoldfastQuotaFilling has the same threshold. */

static void print_prefix(FILE *out, const struct quota_row *row)
{
    bool percent = !text_is_printable(quota_row_name(row));
    fputs(percent ? " --percent" : "", out);
    text_shell_word(out, " -- ", quota_row_name(row), percent);
}

static void warn(struct report *report, const struct quota_row *row)
{
    struct text_stream stream;
    FILE *out = text_stream_open(&stream);
    fputs("delete keys, or raise it with holdfast quota set; to see what takes the space: "
          "holdfast usage",
          out);
    print_prefix(out, row);
    char *advice = text_stream_close(&stream);

    out = text_stream_open(&stream);
    text_quote(out, quota_row_name(row), row->name_size);
    fprintf(out, " has used %" PRIu64 "%% of its quota: %s", quota_row_percent(row),
            SIZE_TEXT(row->bytes));
    if (row->max_bytes > 0)
        fprintf(out, " of %s", SIZE_TEXT(row->max_bytes));
    fprintf(out, ", %s", COUNTED(row->keys, "key"));
    if (row->max_keys > 0)
        fprintf(out, " of %" PRIu64, row->max_keys);
    warning(report, "quota", advice, "%s", text_stream_close(&stream));
    free(stream.text);
    free(advice);
}

void doctor_check_quotas(struct report *report, struct holdfast *db)
{
    struct quota_row row;
    struct holdfast_result *result = holdfast_document(db, "/quotas?consistency=stale", NULL);
    cJSON *json = cJSON_ParseWithLength(result->json.data, result->json.size);
    const cJSON *quota;
    if (result->error != HOLDFAST_OK)
        noted(report, "quota", "", "not checked: %s", result->message);
    cJSON_ArrayForEach(quota, tree_get(json, "quotas"))
    {
        quota_row_read(quota, "prefix", &row);
        if (quota_row_percent(&row) >= NEARLY_FULL_PERCENT)
            warn(report, &row);
    }
    cJSON_Delete(json);
    holdfast_result_free(result);
}
