/* event.c - creates a libevent event and sets its priority in one call. */
#include <base/panic.h>
#include <http/http.h>

#include <event2/event.h>

struct event *http_event_new(struct event_base *base, int priority, int fd, short what,
                             void (*callback)(int, short, void *), void *arg)
{
    struct event *event = event_new(base, fd, what, callback, arg);
    require_memory(event != NULL);
    event_priority_set(event, priority >= 0 ? priority : event_base_get_npriorities(base) - 1);
    return event;
}
