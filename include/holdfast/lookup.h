/* lookup.h - runs a blocking name lookup on a thread of its own, and reports on the event loop. */
#ifndef HOLDFAST_LOOKUP_H
#define HOLDFAST_LOOKUP_H

#include <stddef.h>

struct event_base;
struct lookup;

enum { LOOKUPS_MAX = 128 }; /* in the process, including cancelled ones that have not returned */

/* `query` is plain data that holds the question and has space for the answer. */
typedef void lookup_run_fn(void *query);
typedef void lookup_done_fn(void *arg, const void *query);

/* Copies the `size` bytes of `query`, calls `run` with the copy on a new thread, and then `done`
 * from the loop; the lookup is freed then.  NULL: there are too many lookups, threads or
 * descriptors. */
struct lookup *lookup_start(struct event_base *base, lookup_run_fn *run, const void *query,
                            size_t size, lookup_done_fn *done, void *arg);
/* For a lookup that has not called back yet.  Does not wait for the thread.  NULL is fine. */
void lookup_cancel(struct lookup *lookup);

#endif
