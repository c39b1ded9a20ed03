/* trigger.h - tells a command when to act on the changes of some keys.
 *
 * A run is due at the start, and after each burst of changes.  A burst ends when no key has changed
 * for --quiet, or when it has lasted four times as long.  If changes were lost to a compaction or a
 * restore, that counts as a change.  So the last run always begins after the last change.
 *
 * A thread watches the keys, and wakes the main thread with SIGCHLD, as subprocess_wait expects.
 * Other signals have their usual effect, except between subprocess_start and the next
 * trigger_await. */
#ifndef CLI_WATCH_TRIGGER_H
#define CLI_WATCH_TRIGGER_H

#include <cli/session/session.h>
#include <cli/watch/lasting_watch.h>
#include <holdfast/client.h>

#include <pthread.h>
#include <stdint.h>

/* All members are private. */
struct trigger {
    struct session *session;
    struct holdfast_watch watch;
    enum lasting_until until;
    uint64_t quiet_ms, retry_delay_ms;
    uint64_t retry_ms;       /* UINT64_MAX unless the last run has failed. */
    bool has_begun, has_gap; /* Only the watching thread uses these. */

    pthread_mutex_t mutex;         /* Guards the members below. */
    uint64_t due_ms, burst_end_ms; /* UINT64_MAX if there is no burst. */
    struct holdfast_result *failure;
};

/* Watches the keys that `watch` selects.  From now on, the process must end with trigger_exit. */
void trigger_start(struct trigger *trigger, struct session *session,
                   const struct holdfast_watch *watch, enum lasting_until until);

/* Returns how long the main thread may sleep, unless SIGCHLD wakes it. */
uint64_t trigger_sleep_ms(struct trigger *trigger);
/* Returns true if a run is due.  The caller then reports its outcome. */
bool trigger_take(struct trigger *trigger);
/* Sleeps until trigger_take is true, while no command runs.  Exits if the watch fails. */
void trigger_await(struct trigger *trigger);
void trigger_succeeded(struct trigger *trigger);
/* Makes another run due after a delay, which grows with each failure in a row, and returns it. */
uint64_t trigger_failed(struct trigger *trigger);

/* Returns true if the watch has ended with an error that will not pass by itself. */
bool trigger_is_broken(struct trigger *trigger);
/* Prints that error, and exits. */
[[noreturn]] void trigger_exit_broken(struct trigger *trigger);
/* Exits without closing the session, since nothing can interrupt the thread that uses it. */
[[noreturn]] void trigger_exit(int status);

#endif
