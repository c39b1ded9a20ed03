/* watch_format.h - formats changes for the clients of GET /watch, as lines of JSON or as
 * server-sent events.  Each function that returns a blob gives the caller a new reference. */
#ifndef API_REST_WATCH_FORMAT_H
#define API_REST_WATCH_FORMAT_H

#include <base/blob.h>
#include <base/encoding/json.h>
#include <base/err.h>
#include <base/slice.h>
#include <wire/kv.h>

struct watch_format {
    /* If true, each line is wrapped in a server-sent event (text/event-stream). */
    bool server_sent;
    bool previous;  /* If true, each change includes the value that it replaced. */
    bool keys_only; /* If true, changes are sent without their values. */
    /* The cluster's timeline.  A client sends it back when it resumes a watch, and is refused if
     * the timeline has changed. */
    uint64_t timeline;
};

/* The event id that a browser gets when its watch fails with ERR_COMPACTED.
 *
 * A browser reconnects automatically, and sends the id of the last event to resume the watch.  With
 * an ordinary id (REVISION@TIMELINE), the browser would get ERR_COMPACTED again.  A watch that
 * resumes with this id starts over: the server sends all current keys, and then the changes that
 * follow. */
#define WATCH_ID_LIST_AGAIN "0"

/* Returns the revision of the change at the byte offset `at` in `changes`, or 0 at the end of the
 * page. */
uint64_t watch_revision_at(const struct encoded_items *changes, size_t at);

/* Formats `changes` as one line per revision.  `next_revision` is the revision at which the watch's
 * next read will start.
 *
 * A large revision may be split over several calls.  If `changes` ends in the middle of a revision,
 * the last line is marked with "more", and *partial is set to that revision.  Otherwise *partial is
 * set to 0.  Pass the same variable to each call, starting with 0. */
struct blob *watch_format_changes(const struct watch_format *format,
                                  const struct encoded_items *changes, uint64_t next_revision,
                                  uint64_t *partial);
/* For a watch with ?initial, returns the line that lists one page of the keys that exist at
 * `revision`.  Returns NULL if the page is empty. */
struct blob *watch_format_initial(const struct watch_format *format,
                                  const struct encoded_items *page, uint64_t revision);
/* Returns a line without changes, which confirms that everything up to `revision` has been sent.
 * With `synced`, the line also says that the listing for ?initial is complete. */
struct blob *watch_format_heartbeat(const struct watch_format *format, uint64_t revision,
                                    bool synced);
/* Returns the last line of a watch stream that has failed.  The line's content is `error_json`.  If
 * `server_sent` is true, the line is a server-sent event that makes the browser reconnect after
 * `retry_after_s` seconds (at least 1).  After ERR_COMPACTED, the event's id is
 * WATCH_ID_LIST_AGAIN. */
struct blob *watch_format_end(bool server_sent, struct slice error_json, enum err err,
                              uint64_t retry_after_s);
/* Initialises `out` with the JSON response to a long poll.  `next_revision` is the first revision
 * that was not read completely, so `changes` may end with a part of it.
 *
 * Normally writes the complete revisions, leaves out that part, and returns true.  The caller must
 * add the closing brace.
 *
 * If `changes` holds nothing but that part, writes it and returns false.  The JSON is then
 * unfinished, and watch_format_poll_part supplies the rest of the revision. */
bool watch_format_poll(struct json *out, const struct watch_format *format,
                       const struct encoded_items *changes, uint64_t next_revision);
/* Returns the next piece of a long poll's response that watch_format_poll has left unfinished in
 * the middle of `revision`.  `changes` holds more changes of `revision`.  With `is_last`, the piece
 * also closes the JSON document. */
struct blob *watch_format_poll_part(const struct watch_format *format,
                                    const struct encoded_items *changes, uint64_t revision,
                                    bool is_last);
/* Writes the JSON members of one change, such as "type", "key" and "value", into an open object.
 * GET /history uses the same members. */
void watch_write_change(struct json *out, const struct kv_change *change, bool with_value);

#endif
