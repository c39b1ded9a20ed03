/* watch_format.h - changes as clients get them: lines of JSON, or the same as server-sent events.
 */
#ifndef API_REST_WATCH_FORMAT_H
#define API_REST_WATCH_FORMAT_H

#include <holdfast/err.h>
#include <holdfast/json.h>
#include <holdfast/kv.h>

struct watch_format {
    bool server_sent; /* text/event-stream */
    bool previous;    /* with the values that were replaced */
    bool keys_only;   /* without values */
    uint64_t timeline;
};

/* An event's id is REVISION@TIMELINE.  After this one, a reconnecting browser gets a listing. */
#define WATCH_ID_LIST_AGAIN "0"

/* The revision of the change at `at`; 0 at the end of the page. */
uint64_t watch_revision_at(const struct kv_page *changes, size_t at);

/* One line for each revision in `changes`; those before `next_revision` are complete.  *open (in
 * and out) is the revision that continues in a later line, or 0.  The caller frees the result. */
struct blob *watch_format_changes(const struct watch_format *text, const struct kv_page *changes,
                                  uint64_t next_revision, uint64_t *open);
/* The range's keys at a revision (NULL: none in this page), and the line that ends the listing. */
struct blob *watch_format_initial(const struct watch_format *text, const struct kv_page *page,
                                  uint64_t revision);
/* All up to this revision has been sent. */
struct blob *watch_format_heartbeat(const struct watch_format *text, uint64_t revision,
                                    bool synced /* the initial keys are complete */);
/* The last line: the object `error`, which describes `err`.  `retry_after_s` 0: the default. */
struct blob *watch_format_end(bool server_sent, struct slice error, enum err err,
                              uint64_t retry_after_s);
/* Begins `out` as the response to a long poll, with the revisions before `next_revision`, and
 * leaves the object open.  False: `changes` is only the beginning of `next_revision` itself; the
 * text then ends inside its events, and watch_format_poll_part continues it. */
bool watch_format_poll(struct json *out, const struct watch_format *text,
                       const struct kv_page *changes, uint64_t next_revision);
struct blob *watch_format_poll_part(const struct watch_format *text, const struct kv_page *changes,
                                    uint64_t revision, bool is_last);
/* The members that an event shares with a change in GET /history. */
void watch_write_change(struct json *out, const struct kv_change *change, bool with_value);

#endif
