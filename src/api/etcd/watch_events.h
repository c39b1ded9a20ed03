/* watch_events.h - encodes pages of changes as the events of etcd's WatchResponse, and sends them.
 *
 * The events of one response are sent as one message, page by page.  If the client accepts
 * fragments, they are sent as several messages instead. */
#ifndef API_ETCD_WATCH_EVENTS_H
#define API_ETCD_WATCH_EVENTS_H

#include <api/call.h>
#include <node/change_page.h>

struct event_format {
    int64_t watch_id;
    bool no_puts, no_deletes;
    /* True if the client allows a large response to be split into several messages. */
    bool fragments;
};

/* The events of one WatchResponse.  Fetching them from the node may take several reads. */
struct event_batch {
    uint64_t end;      /* The response has only events with a revision below `end`. */
    uint64_t term;     /* The Raft term for the response's header. */
    uint64_t n, bytes; /* The number of events that are not sent yet, and their size in protobuf. */
    /* The total size of the message that is partly sent, or 0 between messages. */
    uint64_t message_size;
};

/* Returns UINT64_MAX if `changes` has no event that passes the filters of `format`. */
uint64_t watch_events_first_revision(const struct event_format *format,
                                     struct change_page *changes);
/* Adds the number of events in `changes` to `batch->n`, and their encoded size to `batch->bytes`.
 * The values need not be loaded, because each change records the size of its value. */
void watch_events_measure(const struct event_format *format, struct change_page *changes,
                          struct event_batch *batch);
/* Sends the watch events in `changes` to the client, as all or part of one response.
 * watch_events_measure must already have counted all events of that response in `batch`.
 *
 * batch->n and batch->bytes say how much of the response is still unsent, and this function counts
 * them down.  If batch->n is still above 0 afterwards, call again with the next page of changes,
 * and send nothing else on the stream in between. */
void watch_events_send(struct call *stream, const struct event_format *format,
                       struct change_page *changes, struct event_batch *batch);

#endif
