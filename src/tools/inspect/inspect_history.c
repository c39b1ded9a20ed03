/* inspect_history.c - past changes: `holdfast inspect state --table=history`. */
#include "inspect.h"

#include <holdfast/kv.h>

#include <inttypes.h>

enum { KEYS_SHOWN_MAX = 8, KEY_SHOWN_MAX = 64 };

static const char *type_of(const struct kv_change *change)
{
    return change->exists ? "put" : "delete";
}

void inspect_write_changes(FILE *out, struct slice part)
{
    struct changes_head head = { 0 };
    struct kv_change change;
    char time[TEXT_TIME_MAX];
    uint64_t n = 0;
    changes_read_head(part, &head);
    text_time(head.time_ms, time);
    fprintf(out, "revision %" PRIu64 "  %s ", head.at.revision, time);
    for (size_t at = 0; changes_next(part, &at, &change); n++) {
        if (n >= KEYS_SHOWN_MAX)
            continue;
        fprintf(out, " %s ", type_of(&change));
        text_quote(out, change.key, KEY_SHOWN_MAX);
    }
    if (n > KEYS_SHOWN_MAX)
        fprintf(out, "  and %" PRIu64 " more", n - KEYS_SHOWN_MAX);
    if (!head.last)
        fprintf(out, "  ...");
}

void inspect_write_changes_json(struct json *json, struct slice part)
{
    struct changes_head head = { 0 };
    struct kv_change change;
    changes_read_head(part, &head);
    json_u64(json, "revision", head.at.revision);
    json_u64(json, "part", head.at.part);
    json_bool(json, "last", head.last);
    json_u64(json, "time_ms", head.time_ms);
    json_open(json, "events", '[');
    for (size_t at = 0; changes_next(part, &at, &change);) {
        json_open(json, NULL, '{');
        json_text(json, "type", type_of(&change));
        json_bytes(json, "key", change.key);
        if (change.exists)
            json_bytes(json, "value", change.after.value);
        if (change.existed && !change.old_omitted && !change.old_elsewhere)
            json_bytes(json, "previous", change.before.value);
        json_close(json, '}');
    }
    json_close(json, ']');
}
