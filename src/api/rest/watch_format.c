/* watch_format.c - formats the output of GET /watch.
 *
 * The stream has one line of JSON for each revision.  A large revision is split into several lines,
 * all but the last with "more":true.  For a browser's EventSource, each line is wrapped in a
 * server-sent event.  A long poll gets the same objects in one JSON document. */
#include <api/rest/watch_format.h>

#include <inttypes.h>
#include <stdio.h>

/* ---- The beginning and the end of a line */

/* Appends `text` literally, without the quotes and commas that the JSON writer would add. */
static void add_text(struct json *out, const char *text)
{
    out->comma = false;
    json_digits(out, NULL, slice_text(text));
    out->comma = false;
}

/* Opens the JSON object of one line.  For server-sent events, `revision` becomes the event's id,
 * and a browser that reconnects resumes after that revision.  Pass 0 if this line is not a safe
 * point from which to resume. */
static void begin_line(struct json *out, const struct watch_format *format, uint64_t revision)
{
    if (format->server_sent && revision > 0) {
        char id[48];
        snprintf(id, sizeof id, "id: %" PRIu64 "@%016" PRIx64 "\n", revision, format->timeline);
        add_text(out, id);
    }
    if (format->server_sent)
        add_text(out, "data: ");
    json_open(out, NULL, '{');
}

static void end_line(struct json *out, const struct watch_format *format)
{
    json_close(out, '}');
    json_end(out);
    if (format->server_sent)
        add_text(out, "\n");
}

static struct blob *take(struct json *out)
{
    struct blob *blob = blob_copy(json_slice(out));
    json_fini(out);
    return blob;
}

/* ---- Changes */

uint64_t watch_revision_at(const struct encoded_items *changes, size_t at)
{
    struct kv_change change;
    return encoded_items_next_change(changes, &at, &change) ? change.item.revision : 0;
}

void watch_write_change(struct json *out, const struct kv_change *change, bool with_value)
{
    json_text(out, "type", change->deleted ? "delete" : "put");
    json_bytes(out, "key", change->item.key);
    if (change->expired)
        json_bool(out, "expired", true);
    if (!change->deleted) {
        if (with_value)
            json_bytes(out, "value", change->item.value);
        json_u64(out, "create_revision", change->item.create_revision);
        json_u64(out, "version", change->item.version);
        if (change->item.lease != 0)
            json_id(out, "lease", change->item.lease);
    }
}

static void write_event(struct json *out, const struct watch_format *format,
                        const struct kv_change *change)
{
    json_open(out, NULL, '{');
    watch_write_change(out, change, !format->keys_only);
    if (change->has_previous)
        json_bytes(out, "previous", change->previous.value);
    else if (format->previous && (change->deleted || change->item.version > 1))
        /* The key had an earlier value, but compaction has dropped it. */
        json_null(out, "previous");
    json_close(out, '}');
}

/* Writes one event for each entry of `changes`, starting at the byte offset *at.  Stops at the
 * first entry that does not belong to `revision`, and leaves *at there. */
static void write_events(struct json *out, const struct watch_format *format,
                         const struct encoded_items *changes, uint64_t revision, size_t *at)
{
    struct kv_change change;
    for (size_t next = *at;
         encoded_items_next_change(changes, &next, &change) && change.item.revision == revision;
         *at = next)
        write_event(out, format, &change);
}

/* Writes the JSON members "revision" and "events" for one revision.  Its changes begin at the
 * offset *at in `changes`, and *at is advanced past them.  The caller must close the array
 * "events". */
static void open_revision(struct json *out, const struct watch_format *format,
                          const struct encoded_items *changes, size_t *at)
{
    uint64_t revision = watch_revision_at(changes, *at);
    json_u64(out, "revision", revision);
    json_open(out, "events", '[');
    write_events(out, format, changes, revision, at);
}

/* ---- The lines of a stream */

static void write_position(struct json *out, const struct watch_format *format, uint64_t revision)
{
    json_u64(out, "revision", revision);
    if (format->timeline != 0)
        json_id(out, "timeline", format->timeline);
}

static void write_heartbeat(struct json *out, const struct watch_format *format, uint64_t revision,
                            bool synced)
{
    begin_line(out, format, revision);
    write_position(out, format, revision);
    if (synced)
        json_bool(out, "synced", true);
    end_line(out, format);
}

struct blob *watch_format_changes(const struct watch_format *format,
                                  const struct encoded_items *changes, uint64_t next_revision,
                                  uint64_t *partial)
{
    struct json out;
    json_init(&out);
    /* If `*partial` is not 0, the previous JSON line stopped where a read ended, possibly inside
     * revision `*partial`, and said "more": true.  If that revision turns out to have no further
     * changes, send a heartbeat to confirm that the revision is complete. */
    bool client_expects_more = *partial != 0;
    if (client_expects_more && watch_revision_at(changes, 0) != *partial)
        write_heartbeat(&out, format, *partial, false);
    *partial = 0;
    for (size_t at = 0; at < changes->size;) {
        uint64_t revision = watch_revision_at(changes, at);
        if (revision == next_revision)
            *partial = revision;
        begin_line(&out, format, *partial == 0 ? revision : 0);
        open_revision(&out, format, changes, &at);
        json_close(&out, ']');
        if (*partial != 0)
            json_bool(&out, "more", true);
        end_line(&out, format);
    }
    return take(&out);
}

struct blob *watch_format_initial(const struct watch_format *format,
                                  const struct encoded_items *page, uint64_t revision)
{
    struct json out;
    struct kv_item item;
    size_t at = 0;
    if (page->size == 0)
        return NULL;
    json_init(&out);
    begin_line(&out, format, 0);
    json_u64(&out, "revision", revision);
    json_bool(&out, "initial", true);
    json_open(&out, "events", '[');
    while (encoded_items_next(page, &at, &item)) {
        json_open(&out, NULL, '{');
        watch_write_change(&out, &(struct kv_change){ .item = item }, !format->keys_only);
        json_u64(&out, "revision", item.revision);
        json_close(&out, '}');
    }
    json_close(&out, ']');
    end_line(&out, format);
    return take(&out);
}

struct blob *watch_format_heartbeat(const struct watch_format *format, uint64_t revision,
                                    bool synced)
{
    struct json out;
    json_init(&out);
    write_heartbeat(&out, format, revision, synced);
    return take(&out);
}

struct blob *watch_format_end(bool server_sent, struct slice error_json, enum err err,
                              uint64_t retry_after_s)
{
    struct json out;
    char fields[80];
    json_init(&out);
    snprintf(fields, sizeof fields, "%sretry: %" PRIu64 "\nevent: end\ndata: ",
             err == ERR_COMPACTED ? "id: " WATCH_ID_LIST_AGAIN "\n" : "",
             (retry_after_s > 0 ? retry_after_s : 1) * 1000);
    if (server_sent)
        add_text(&out, fields);
    json_digits(&out, NULL, error_json);
    json_end(&out);
    if (server_sent)
        add_text(&out, "\n");
    return take(&out);
}

/* ---- The response to a long poll */

bool watch_format_poll(struct json *out, const struct watch_format *format,
                       const struct encoded_items *changes, uint64_t next_revision)
{
    bool is_whole = watch_revision_at(changes, 0) != next_revision;
    uint64_t last = is_whole ? next_revision - 1 : next_revision;
    json_init_object(out);
    write_position(out, format, last);
    json_open(out, "changes", '[');
    for (size_t at = 0; at < changes->size && watch_revision_at(changes, at) <= last;) {
        json_open(out, NULL, '{');
        open_revision(out, format, changes, &at);
        if (!is_whole)
            return false;
        json_close(out, ']');
        json_close(out, '}');
    }
    json_close(out, ']');
    return true;
}

struct blob *watch_format_poll_part(const struct watch_format *format,
                                    const struct encoded_items *changes, uint64_t revision,
                                    bool is_last)
{
    struct json out;
    size_t at = 0;
    json_init(&out);
    out.comma = true;
    write_events(&out, format, changes, revision, &at);
    if (is_last)
        add_text(&out, "]}]}\n");
    return take(&out);
}
