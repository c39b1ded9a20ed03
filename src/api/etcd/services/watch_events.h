/* watch_events.h - a watcher's page of changes, as WatchResponses on its stream. */
#ifndef API_ETCD_SERVICES_WATCH_EVENTS_H
#define API_ETCD_SERVICES_WATCH_EVENTS_H

#include "../rpc_stream.h"

struct event_format {
    int64_t watch_id;
    bool no_puts, no_deletes;
    bool fragments; /* a response may be split into several */
};

/* The events of one response, which may come from several pages. */
struct event_batch {
    uint64_t end;      /* it has the events before this revision */
    uint64_t n, bytes; /* that are not sent yet; see event_size */

    /* private; zeros at first */
    uint64_t message_size; /* of the message that is under way; 0: none is */
};

/* The revision of the first change that passes the filters; UINT64_MAX: there is none. */
uint64_t events_first_revision(const struct event_format *format, const struct kv_page *changes);
/* Adds a page to `n` and `bytes`.  It needs no values. */
void events_measure(const struct event_format *format, const struct kv_page *changes,
                    struct event_batch *batch);
/* Sends the next page of a batch that was measured.  Until `n` is 0, nothing else may be sent on
 * the stream.  If the events are not those that were measured, the stream fails. */
void events_send(struct call *stream, const struct event_format *format,
                 const struct kv_page *changes, struct event_batch *batch);

#endif
