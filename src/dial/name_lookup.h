/* name_lookup.h - runs a blocking name lookup on a thread of its own, and reports the result on the
 * event loop. */
#ifndef DIAL_NAME_LOOKUP_H
#define DIAL_NAME_LOOKUP_H

#include <stddef.h>

struct event_base;
struct lookup;

/* The most lookups that may run at once in the process.  A cancelled lookup counts until its thread
 * has finished. */
enum { LOOKUPS_MAX = 128 };

/* Performs the blocking lookup, on the lookup's own thread.  The caller defines the struct `query`,
 * which holds the question and has space for the answer.  That struct is copied with memcpy, so it
 * must not point to other memory. */
typedef void lookup_run_fn(void *query);
typedef void lookup_done_fn(void *arg, const void *query);

/* Copies the `size` bytes of `query`, and calls `run` on the copy in a new thread.  When `run` has
 * returned, the event loop calls `done` with the copy, and frees the lookup.  Returns NULL if the
 * process has too many lookups, threads or file descriptors. */
struct lookup *lookup_start(struct event_base *base, lookup_run_fn *run, const void *query,
                            size_t size, lookup_done_fn *done, void *arg);
/* Cancels a lookup whose `done` callback has not run yet, without waiting for its thread.  Does
 * nothing if `lookup` is NULL. */
void lookup_cancel(struct lookup *lookup);

#endif
