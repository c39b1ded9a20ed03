/* watch_format.c - formats changes for GET /watch: one JSON line per revision, or the same as
 * server-sent events.  A large revision is split into lines marked "more". */
#include "watch_format.h"

/* ---- the frame of a line */

/* Appends raw text, not a JSON value. */
static void add_text(struct json *out, const char *text)
{
    out->comma = false;
    json_digits(out, NULL, slice_text(text));
    out->comma = false;
}

/* `revision`: a reconnecting client may resume after it; 0: not a resume point. */
static void begin_line(struct json *out, const struct watch_format *text, uint64_t revision)
{
    if (text->server_sent && revision > 0) {
        add_text(out, "id: ");
        json_u64(out, NULL, revision);
        add_text(out, "\n");
    }
    if (text->server_sent)
        add_text(out, "data: ");
    json_open(out, NULL, '{');
}

static void end_line(struct json *out, const struct watch_format *text)
{
    json_close(out, '}');
    json_end(out);
    if (text->server_sent)
        add_text(out, "\n");
}

static struct blob *take(struct json *out)
{
    struct blob *blob = blob_copy(json_slice(out));
    json_fini(out);
    return blob;
}

/* ---- changes */

uint64_t watch_part_revision(const struct blob *part)
{
    struct changes_head head;
    return changes_read_head(blob_slice(part), &head) ? head.at.revision : 0;
}

static void write_change(struct json *out, const struct watch_format *text,
                         const struct kv_change *change)
{
    json_open(out, NULL, '{');
    json_text(out, "type", change->exists ? "put" : "delete");
    json_bytes(out, "key", change->key);
    if (change->exists) {
        json_bytes(out, "value", change->after.value);
        json_u64(out, "create_revision", change->after.create_revision);
        json_u64(out, "version", change->after.version);
    }
    if (text->previous && change->old_omitted)
        json_null(out, "previous");
    else if (text->previous && change->existed)
        json_bytes(out, "previous", change->before.value);
    json_close(out, '}');
}

/* The members of the revision to which part `first` belongs.  Returns the first part after it. */
static uint32_t write_revision(struct json *out, const struct watch_format *text,
                               const struct watch_cursor *watch, const struct watch_parts *parts,
                               uint32_t first)
{
    uint64_t revision = watch_part_revision(parts->at[first]);
    json_u64(out, "revision", revision);
    json_open(out, "events", '[');
    uint32_t i = first;
    for (; i < parts->n && watch_part_revision(parts->at[i]) == revision; i++) {
        struct kv_change change;
        for (size_t at = 0; changes_next(blob_slice(parts->at[i]), &at, &change);)
            if (watch_contains(watch, change.key))
                write_change(out, text, &change);
    }
    json_close(out, ']');
    return i;
}

/* ---- what is sent */

static void write_heartbeat(struct json *out, const struct watch_format *text, uint64_t revision)
{
    begin_line(out, text, revision);
    json_u64(out, "revision", revision);
    end_line(out, text);
}

struct blob *watch_format_changes(const struct watch_format *text, const struct watch_cursor *watch,
                                  const struct watch_parts *parts, uint64_t *open)
{
    struct json out;
    json_init(&out);
    if (*open != 0 && (parts->n == 0 || watch_part_revision(parts->at[0]) != *open))
        write_heartbeat(&out, text, *open);
    *open = 0;
    for (uint32_t i = 0; i < parts->n;) {
        uint64_t revision = watch_part_revision(parts->at[i]);
        if (revision == watch->revision)
            *open = revision;
        begin_line(&out, text, *open == 0 ? revision : 0);
        i = write_revision(&out, text, watch, parts, i);
        if (*open != 0)
            json_bool(&out, "more", true);
        end_line(&out, text);
    }
    return take(&out);
}

struct blob *watch_format_initial(const struct watch_format *text, const struct watch_cursor *watch,
                                  const struct kv_page *page, uint64_t revision)
{
    struct json out;
    struct kv_item item;
    size_t at = 0;
    if (!kv_page_next(page, &at, &item) || !watch_contains(watch, item.key))
        return NULL;
    at = 0;
    json_init(&out);
    begin_line(&out, text, 0);
    json_u64(&out, "revision", revision);
    json_bool(&out, "initial", true);
    json_open(&out, "events", '[');
    while (kv_page_next(page, &at, &item)) {
        json_open(&out, NULL, '{');
        json_text(&out, "type", "put");
        json_bytes(&out, "key", item.key);
        json_bytes(&out, "value", item.value);
        json_u64(&out, "revision", item.revision);
        json_u64(&out, "create_revision", item.create_revision);
        json_u64(&out, "version", item.version);
        json_close(&out, '}');
    }
    json_close(&out, ']');
    end_line(&out, text);
    return take(&out);
}

struct blob *watch_format_synced(const struct watch_format *text, uint64_t revision)
{
    struct json out;
    json_init(&out);
    begin_line(&out, text, revision);
    json_u64(&out, "revision", revision);
    json_bool(&out, "synced", true);
    end_line(&out, text);
    return take(&out);
}

struct blob *watch_format_heartbeat(const struct watch_format *text, uint64_t revision)
{
    struct json out;
    json_init(&out);
    write_heartbeat(&out, text, revision);
    return take(&out);
}

struct blob *watch_format_end(const struct watch_format *text, struct slice error)
{
    struct json out;
    json_init(&out);
    if (text->server_sent)
        add_text(&out, "event: end\ndata: ");
    json_digits(&out, NULL, error);
    json_end(&out);
    if (text->server_sent)
        add_text(&out, "\n");
    return take(&out);
}

void watch_format_add(struct json *out, const struct watch_format *text,
                      const struct watch_cursor *watch, const struct watch_parts *parts)
{
    for (uint32_t i = 0; i < parts->n;) {
        json_open(out, NULL, '{');
        i = write_revision(out, text, watch, parts, i);
        json_close(out, '}');
    }
}
