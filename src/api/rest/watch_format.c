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

uint64_t watch_revision_at(const struct kv_page *changes, size_t at)
{
    struct kv_change change;
    return kv_page_next_change(changes, &at, &change) ? change.item.revision : 0;
}

void watch_write_change(struct json *out, const struct kv_change *change, bool with_value)
{
    json_text(out, "type", change->deleted ? "delete" : "put");
    json_bytes(out, "key", change->item.key);
    if (!change->deleted) {
        if (with_value)
            json_bytes(out, "value", change->item.value);
        json_u64(out, "create_revision", change->item.create_revision);
        json_u64(out, "version", change->item.version);
    }
}

static void write_event(struct json *out, const struct watch_format *text,
                        const struct kv_change *change)
{
    json_open(out, NULL, '{');
    watch_write_change(out, change, !text->keys_only);
    if (change->has_previous)
        json_bytes(out, "previous", change->previous.value);
    else if (text->previous && (change->deleted || change->item.version > 1))
        json_null(out, "previous"); /* it is compacted */
    json_close(out, '}');
}

/* The members of the revision that begins at *at, which is advanced to the next one. */
static void write_revision(struct json *out, const struct watch_format *text,
                           const struct kv_page *changes, size_t *at)
{
    uint64_t revision = watch_revision_at(changes, *at);
    struct kv_change change;
    json_u64(out, "revision", revision);
    json_open(out, "events", '[');
    for (size_t next = *at;
         kv_page_next_change(changes, &next, &change) && change.item.revision == revision;
         *at = next)
        write_event(out, text, &change);
    json_close(out, ']');
}

/* ---- what is sent */

static void write_heartbeat(struct json *out, const struct watch_format *text, uint64_t revision,
                            bool synced)
{
    begin_line(out, text, revision);
    json_u64(out, "revision", revision);
    if (synced)
        json_bool(out, "synced", true);
    end_line(out, text);
}

struct blob *watch_format_changes(const struct watch_format *text, const struct kv_page *changes,
                                  uint64_t next_revision, uint64_t *open)
{
    struct json out;
    json_init(&out);
    if (*open != 0 && watch_revision_at(changes, 0) != *open)
        write_heartbeat(&out, text, *open, false);
    *open = 0;
    for (size_t at = 0; at < changes->size;) {
        uint64_t revision = watch_revision_at(changes, at);
        if (revision == next_revision)
            *open = revision;
        begin_line(&out, text, *open == 0 ? revision : 0);
        write_revision(&out, text, changes, &at);
        if (*open != 0)
            json_bool(&out, "more", true);
        end_line(&out, text);
    }
    return take(&out);
}

struct blob *watch_format_initial(const struct watch_format *text, const struct kv_page *page,
                                  uint64_t revision)
{
    struct json out;
    struct kv_item item;
    size_t at = 0;
    if (page->size == 0)
        return NULL;
    json_init(&out);
    begin_line(&out, text, 0);
    json_u64(&out, "revision", revision);
    json_bool(&out, "initial", true);
    json_open(&out, "events", '[');
    while (kv_page_next(page, &at, &item)) {
        json_open(&out, NULL, '{');
        json_text(&out, "type", "put");
        json_bytes(&out, "key", item.key);
        if (!text->keys_only)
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

struct blob *watch_format_heartbeat(const struct watch_format *text, uint64_t revision, bool synced)
{
    struct json out;
    json_init(&out);
    write_heartbeat(&out, text, revision, synced);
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
                      const struct kv_page *changes, uint64_t next_revision)
{
    for (size_t at = 0; at < changes->size && watch_revision_at(changes, at) < next_revision;) {
        json_open(out, NULL, '{');
        write_revision(out, text, changes, &at);
        json_close(out, '}');
    }
}
