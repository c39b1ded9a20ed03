/* watch_format.h - changes as clients get them: lines of JSON, or the same as server-sent events.
 */
#ifndef API_REST_WATCH_FORMAT_H
#define API_REST_WATCH_FORMAT_H

#include <holdfast/json.h>
#include <holdfast/kv.h>

struct watch_format {
    bool server_sent; /* text/event-stream */
    bool previous;    /* with the values that were replaced */
    bool keys_only;   /* without values */
};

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
/* The last line: an object that says why the stream ends. */
struct blob *watch_format_end(const struct watch_format *text, struct slice error);
/* Adds the revisions before `next_revision` to an array. */
void watch_format_add(struct json *out, const struct watch_format *text,
                      const struct kv_page *changes, uint64_t next_revision);
/* The members that an event shares with a change in GET /history. */
void watch_write_change(struct json *out, const struct kv_change *change, bool with_value);

#endif
