/* usage_command.c - holdfast usage: the prefixes with the most bytes and keys. */
#include "session.h"

#include <holdfast/base64.h>
#include <holdfast/text.h>

#include <cjson/cJSON.h>

enum { USAGE_TIMEOUT_MS = 60 * 1000 };

static double number_of(const cJSON *object, const char *name)
{
    const cJSON *item = cJSON_GetObjectItemCaseSensitive(object, name);
    return cJSON_IsNumber(item) ? item->valuedouble : 0;
}

/* The member `name`, or `name`_b64, which is decoded in place.  Size 0: it has neither. */
static struct holdfast_bytes take_bytes(cJSON *object, const char *name)
{
    char encoded[16];
    size_t size;
    char *text = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(object, name));
    if (text != NULL)
        return holdfast_text(text);
    snprintf(encoded, sizeof encoded, "%s_b64", name);
    text = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(object, encoded));
    if (text == NULL ||
        !base64_decode(BASE64_STANDARD, slice_text(text), (unsigned char *)text, &size))
        size = 0;
    return holdfast_bytes(text, size);
}

static void print_ranking(cJSON *usage, const char *name, const char *measure, bool percent)
{
    cJSON *rows = cJSON_GetObjectItemCaseSensitive(usage, name), *row;
    char size[TEXT_SIZE_MAX];
    if (cJSON_GetArraySize(rows) > 0)
        printf("\nmost %s:\n%10s  %8s  %5s  %s\n", measure, "SIZE", "KEYS", "SHARE",
               "PREFIX OR KEY");
    cJSON_ArrayForEach(row, rows)
    {
        struct holdfast_bytes prefix = take_bytes(row, "prefix");
        text_size((uint64_t)number_of(row, "bytes"), size);
        printf("%10s  %8.0f  %4.0f%%  ", size, number_of(row, "keys"),
               100 * number_of(row, measure) / number_of(usage, measure));
        client_print_bytes(prefix.size > 0 ? prefix : take_bytes(row, "key"), percent);
        putchar('\n');
    }
}

static void print_usage(const struct client_flags *flags, const struct holdfast_result *result)
{
    cJSON *usage = cJSON_ParseWithLength(result->json.data, result->json.size);
    struct holdfast_bytes next = take_bytes(usage, "next");
    bool restricted = cJSON_IsTrue(cJSON_GetObjectItemCaseSensitive(usage, "restricted"));
    double keys = number_of(usage, "keys");
    char size[TEXT_SIZE_MAX];
    text_size((uint64_t)number_of(usage, "bytes"), size);
    printf("%s in %s%s\n", size, COUNTED((uint64_t)keys, "key"),
           restricted ? " that you may read" : "");
    print_ranking(usage, "by_bytes", "bytes", flags->percent);
    print_ranking(usage, "by_keys", "keys", flags->percent);
    if (next.size > 0) {
        fputs("\nthere are more keys; to count them, pass this key as --start: ", stdout);
        client_print_bytes(next, flags->percent);
        putchar('\n');
    }
    cJSON_Delete(usage);
}

int client_usage(struct session *session, const struct client_flags *flags, int argc, char **argv)
{
    struct holdfast_range range = HOLDFAST_RANGE_INIT;
    if (!client_range(flags, argc, argv, &range))
        return COMMAND_USAGE;
    /* The long timeout is for counting, not for finding a cluster. */
    struct holdfast_result *result = client_first_key(session, range.prefix);
    if (client_status_of(result) == COMMAND_NO_CLUSTER)
        return client_fail(session, flags, result);
    holdfast_result_free(result);
    struct holdfast_call call = session->call;
    if (call.timeout_ms == 0)
        call.timeout_ms = USAGE_TIMEOUT_MS;
    result = holdfast_usage(session->db, range.prefix, range.start, &call);
    return client_show(session, flags, result, print_usage);
}
