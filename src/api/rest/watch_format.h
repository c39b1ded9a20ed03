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

/* The id of the server-sent event which reports that a watch's changes were compacted away.
 *
 * A browser reconnects automatically, and sends the id of the last event to resume the watch.  With
 * an ordinary id (REVISION@TIMELINE), the browser would run into the same error again.  With this
 * id, it gets all current keys and watches from there. */
#define WATCH_ID_LIST_AGAIN "0"

/* Returns the revision of the change at the byte offset `at` in `changes`, or 0 at the end of the
 * page. */
uint64_t watch_revision_at(const struct kv_page *changes, size_t at);

/* Formats `changes` as one line per revision.
 *
 * A large revision may be spread over several calls, and then gets a line in each.  `next_revision`
 * is the first revision that may still have changes to come, so a line for that revision is marked
 * with "more".
 *
 * *partial carries state from one call to the next, and starts as 0.  It holds the revision whose
 * line was marked with "more", or 0 if no line was.  If the next call has no further changes of
 * that revision, it first writes a line without changes, to tell the client that the revision is
 * complete. */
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
/* Initialises `out` with the JSON response to a long poll.  `next_revision` is the first revision
 * that has not been read completely.
 *
 * Normally the function writes the complete revisions in `changes`, and returns true.  The caller
 * must add the closing brace.
 *
 * If `changes` begins with `next_revision`, it holds only the first part of one very large
 * revision.  The function then writes that part, leaves the array of events open, and returns
 * false.  The caller gets the rest of the response from watch_format_poll_part. */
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
