/* lock_once.h - holdfast lock NAME --once=DURATION: of several machines that start the same job,
 * only one runs it.
 *
 * The lock alone would let a short job run again on a machine that starts a little later.  So the
 * holder first creates a marker, the key NAME.once, and the others do nothing while it exists.  The
 * marker has its own time to live, because a lease would end with a killed holder, and stand still
 * in an outage. */
#ifndef CLI_KEYS_LOCK_ONCE_H
#define CLI_KEYS_LOCK_ONCE_H

#include <cli/session/session.h>
#include <holdfast/client.h>

/* Like holdfast_lock with a `wait_ms` of 0, unless the marker exists or cannot be read.  Then it
 * prints any error, sets *status to the exit status, and returns NULL. */
struct holdfast_result *lock_once_acquire(struct session *session, const char *name,
                                          const struct holdfast_lease_options *options,
                                          struct holdfast_lease **out, int *status);

/* Creates the marker as the holder of `lock`, and returns true if the job is to run here.
 * Otherwise it prints any error, and sets *status to the exit status.  Before it repeats a write
 * whose outcome is unknown, it calls `gives_up`, which should pause briefly. */
bool lock_once_mark(struct session *session, const char *name, struct holdfast_lease *lock,
                    bool (*gives_up)(void *arg), void *arg, int *status);

#endif
