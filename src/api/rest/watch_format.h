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
    /* The id of the cluster's history.  The id changes when the cluster is rebuilt.  A client sends
     * it back when it resumes a watch. */
    uint64_t timeline;
};

/* A server-sent event normally has the id REVISION@TIMELINE, which a browser sends back to resume
 * the watch.  If the requested changes were compacted away, the error event has the id below
 * instead.  A browser that reconnects with this id first receives all current keys. */
#define WATCH_ID_LIST_AGAIN "0"

/* Returns the revision of the change at the byte offset `at` in `changes`, or 0 at the end of the
 * page. */
uint64_t watch_revision_at(const struct kv_page *changes, size_t at);

/* Formats `changes` as one line per revision.  Revisions before `next_revision` are complete.  If
 * `changes` ends with a part of `next_revision`, the rest follows in a later call.  Between calls,
 * *partial holds the number of the partly sent revision, or 0 if there is none. */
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
/* Returns the last line of a stream that ends with the error `err`.  `error` is the JSON error
 * object.  A browser is told to reconnect after `retry_after_s` seconds, or after one second if
 * that is 0. */
struct blob *watch_format_end(bool server_sent, struct slice error, enum err err,
                              uint64_t retry_after_s);
/* Initialises `out` with the JSON response to a long poll.  Normally the response covers the
 * revisions before `next_revision`.  The function then returns true, and the text lacks only its
 * closing brace.
 *
 * Returns false if `next_revision` is so large a revision that `changes` holds only its first part.
 * The text then stops inside that revision's array of events, and watch_format_poll_part continues
 * it. */
bool watch_format_poll(struct json *out, const struct watch_format *format,
                       const struct kv_page *changes, uint64_t next_revision);
/* Returns the text that continues a long poll's response where watch_format_poll stopped, with
 * further `changes` of `revision`.  With `is_last`, the text also closes the JSON document. */
struct blob *watch_format_poll_part(const struct watch_format *format,
                                    const struct kv_page *changes, uint64_t revision, bool is_last);
/* Writes the JSON members of one change, such as "type", "key" and "value", into an open object.
 * GET /history uses the same members. */
void watch_write_change(struct json *out, const struct kv_change *change, bool with_value);

#endif
