/* inspect_idempotency.c - idempotency keys: in the log, and with their stored results in the
 * state. */
#include "inspect.h"

#include <inttypes.h>

void inspect_write_idempotency_key(FILE *out, struct json *json,
                                   const struct idempotency *idempotency)
{
    if (json != NULL && idempotency->done.size > 0)
        json_string(json, "idempotency_done", idempotency->done);
    if (idempotency->key.size == 0)
        return;
    if (json != NULL)
        json_string(json, "idempotency_key", idempotency->key);
    else
        fprintf(out, "  idempotency key %.*s", (int)idempotency->key.size,
                (const char *)idempotency->key.data);
}

bool inspect_is_idempotency_row(const struct readonly_item *item)
{
    if (item->table != TABLE_IDEMPOTENCY || item->key.size == 0 ||
        *(const char *)item->key.data != IDEMPOTENCY_ROW)
        return false;
    if (item->key.size == 1)
        return idempotency_clock_decode(item->content, &(struct idempotency_clock){ 0 });
    return idempotency_row_decode(item->key, item->content, &(struct idempotency_row){ 0 });
}

static void write_clock(FILE *out, struct json *json, struct slice value)
{
    struct idempotency_clock clock;
    idempotency_clock_decode(value, &clock);
    if (json != NULL)
        json_u64(json, "idempotency_clock_ms", clock.elapsed_ms);
    else
        fprintf(out, "idempotency clock at %" PRIu64 " ms", clock.elapsed_ms);
}

void inspect_write_idempotency_row(FILE *out, struct json *json, const struct readonly_item *item)
{
    static struct kv_result results[PROGRAM_OPS_MAX];
    struct command_result result;
    struct idempotency_row row;
    if (!idempotency_row_decode(item->key, item->content, &row)) {
        write_clock(out, json, item->content);
        return;
    }
    if (result_decode(row.result, results, &result) != OK)
        result = (struct command_result){ .err = ERR_CORRUPT };
    if (json == NULL) {
        fprintf(out, "idempotency key %.*s: %s at revision %" PRIu64 ", until %" PRIu64 " ms",
                (int)row.key.size, (const char *)row.key.data, err_name(result.err),
                result.revision, row.since_ms + row.window_ms);
        if (row.owner != 0)
            fprintf(out, ", token %016" PRIx64, row.owner);
        return;
    }
    json_string(json, "idempotency_key", row.key);
    json_text(json, "answer", err_name(result.err));
    json_u64(json, "revision", result.revision);
    json_u64(json, "until_ms", row.since_ms + row.window_ms);
    if (row.owner != 0)
        json_id(json, "token", row.owner);
}
