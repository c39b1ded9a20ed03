/* watch_format.h - formats changes for the clients of GET /watch, as lines of JSON or as
 * server-sent events.  Each function that returns a blob gives the caller a new reference. */
#ifndef API_REST_WATCH_FORMAT_H
#define API_REST_WATCH_FORMAT_H

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/json.h>
#include <holdfast/kv.h>
#include <holdfast/slice.h>

struct watch_format {
    /* If true, each line is wrapped in a server-sent event (text/event-stream). */
    bool server_sent;
    bool previous;  /* If true, each change includes the value that it replaced. */
    bool keys_only; /* If true, changes are sent without their values. */
    /* The id of the cluster's sequence of revisions.  A cluster that is rebuilt from scratch reuses
     * the revision numbers, but has a new id.  A client sends the id back when it resumes a
     * watch. */
    uint64_t timeline;
};

/* Each server-sent event carries an id, normally REVISION@TIMELINE.  A browser sends the last id
 * back when it reconnects, to resume the watch.  A watch cannot be resumed if its changes were
 * compacted away, so the event that reports this error has the id WATCH_ID_LIST_AGAIN.  A browser
 * that reconnects with WATCH_ID_LIST_AGAIN first receives all current keys. */
#define WATCH_ID_LIST_AGAIN "0"

/* Returns the revision of the change at the byte offset `at` in `changes`, or 0 at the end of the
 * page. */
uint64_t watch_revision_at(const struct kv_page *changes, size_t at);

/* Formats `changes` as one line per revision.
 *
 * A large revision may be spread over several calls, and then gets a line in each.  `next_revision`
 * is the first revision that may still have changes to come.  If `changes` includes changes of
 * `next_revision`, their line is marked with "more", and *partial is set to `next_revision`.
 * Otherwise *partial is set to 0.  Pass *partial unchanged to the next call. */
struct blob *watch_format_changes(const struct watch_format *format, const struct kv_page *changes,
                                  uint64_t next_revision, uint64_t *partial);
/* For a watch with ?initial, returns the line that lists one page of the keys that exist at
 * `revision`.  Returns NULL if the page is empty. */
struct blob *watch_format_initial(const struct watch_format *format, const struct kv_page *page,
                                  uint64_t revision);
/* Returns a line without changes, which tells the client that everything up to `revision` has been
 * sent.  With `synced`, the line also says that the listing for ?initial is complete. */
struct blob *watch_format_heartbeat(const struct watch_format *format, uint64_t revision,
                                    bool synced);
/* Returns the last line of a watch stream that ends with the error `err`.  `error` is the JSON
 * error object.  The line tells a browser to reconnect after `retry_after_s` seconds.  A
 * `retry_after_s` of 0 means one second. */
struct blob *watch_format_end(bool server_sent, struct slice error, enum err err,
                              uint64_t retry_after_s);
/* Initialises `out` with the JSON response to a long poll.
 *
 * Normally the function writes all revisions in `changes` that are below `next_revision`, and
 * returns true.  The caller must add the closing brace.
 *
 * A very large revision is sent in parts.  `changes` then begins with the revision `next_revision`
 * itself, and holds only its first changes.  The function writes those changes, leaves the array of
 * events open, and returns false.  The caller gets the rest of the text from
 * watch_format_poll_part. */
bool watch_format_poll(struct json *out, const struct watch_format *format,
                       const struct kv_page *changes, uint64_t next_revision);
/* Returns the next piece of a long poll's response, after watch_format_poll has stopped in the
 * middle of the large revision `revision`.  `changes` holds that revision's next changes.  With
 * `is_last`, the text also closes the JSON document. */
struct blob *watch_format_poll_part(const struct watch_format *format,
                                    const struct kv_page *changes, uint64_t revision, bool is_last);
/* Writes the JSON members of one change, such as "type", "key" and "value", into an open object.
 * GET /history uses the same members. */
void watch_write_change(struct json *out, const struct kv_change *change, bool with_value);

#endif
