/* trigger.c - turns the changes that a thread watches into the time of the next run. */
#include <cli/watch/trigger.h>

#include <base/arithmetic.h>
#include <base/config/command_line.h>
#include <base/os/clock.h>
#include <base/os/thread.h>
#include <cli/session/output.h>
#include <cli/subprocess/subprocess.h>
#include <tools/connect.h>

#include <signal.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
    QUIET_DEFAULT_MS = 500,
    BURST_MAX_QUIETS = 4,
    RETRY_MIN_MS = 1000,
    RETRY_MAX_MS = 60 * 1000,
};

/* ---- the watching thread */

static void record_change(struct trigger *trigger, uint64_t quiet_ms)
{
    uint64_t now_ms = clock_boot_ms();
    pthread_mutex_lock(&trigger->mutex);
    bool begins_burst = trigger->due_ms == UINT64_MAX;
    if (begins_burst)
        trigger->burst_end_ms = now_ms + BURST_MAX_QUIETS * quiet_ms;
    trigger->due_ms = min_u64(now_ms + quiet_ms, trigger->burst_end_ms);
    pthread_mutex_unlock(&trigger->mutex);
    if (begins_burst)
        kill(getpid(), SIGCHLD);
}

/* A watch begins with a heartbeat, and misses nothing after it. */
static bool on_change(void *arg, const struct holdfast_change *change)
{
    struct trigger *trigger = arg;
    if (!trigger->has_begun)
        record_change(trigger, 0);
    else if (trigger->has_gap || change->n_events > 0)
        record_change(trigger, trigger->quiet_ms);
    trigger->has_begun = true;
    trigger->has_gap = false;
    return true;
}

static void *watch_keys(void *arg)
{
    struct trigger *trigger = arg;
    struct connect_retry retry = { 0 };
    struct holdfast_result *result = NULL;
    do {
        holdfast_result_free(result);
        trigger->has_gap = true;
        result = lasting_watch(trigger->session, &trigger->watch, trigger->until, &retry);
    } while (result->error == HOLDFAST_COMPACTED);
    pthread_mutex_lock(&trigger->mutex);
    trigger->failure = result;
    pthread_mutex_unlock(&trigger->mutex);
    kill(getpid(), SIGCHLD);
    return NULL;
}

/* ---- the main thread */

void trigger_start(struct trigger *trigger, struct session *session,
                   const struct holdfast_watch *watch, enum lasting_until until)
{
    *trigger = (struct trigger){
        .session = session,
        .watch = *watch,
        .until = until,
        .quiet_ms = session->flags.quiet.given ? session->flags.quiet.ms : QUIET_DEFAULT_MS,
        .mutex = PTHREAD_MUTEX_INITIALIZER,
        .due_ms = UINT64_MAX,
        .burst_end_ms = UINT64_MAX,
        .retry_ms = UINT64_MAX,
    };
    trigger->watch.changed = on_change;
    trigger->watch.arg = trigger;
    pthread_t thread;
    if (!thread_start(&thread, "watch", watch_keys, trigger))
        trigger_exit(command_fail(SUBPROCESS_CANNOT_RUN, "cannot start a thread"));
}

/* A retry that falls into a burst waits for its end. */
static uint64_t next_run_ms(const struct trigger *trigger)
{
    return trigger->due_ms != UINT64_MAX ? trigger->due_ms : trigger->retry_ms;
}

uint64_t trigger_sleep_ms(struct trigger *trigger)
{
    pthread_mutex_lock(&trigger->mutex);
    uint64_t left_ms = saturating_sub(next_run_ms(trigger), clock_boot_ms());
    pthread_mutex_unlock(&trigger->mutex);
    return min_u64(left_ms, RETRY_MAX_MS);
}

bool trigger_take(struct trigger *trigger)
{
    pthread_mutex_lock(&trigger->mutex);
    bool is_due = next_run_ms(trigger) <= clock_boot_ms();
    if (is_due)
        trigger->due_ms = trigger->burst_end_ms = trigger->retry_ms = UINT64_MAX;
    pthread_mutex_unlock(&trigger->mutex);
    return is_due;
}

void trigger_await(struct trigger *trigger)
{
    sigset_t wakeup;
    sigemptyset(&wakeup);
    sigaddset(&wakeup, SIGCHLD);
    pthread_sigmask(SIG_SETMASK, &wakeup, NULL);
    while (!trigger_take(trigger)) {
        if (trigger_is_broken(trigger))
            trigger_exit_broken(trigger);
        uint64_t ms = trigger_sleep_ms(trigger);
        sigtimedwait(&wakeup, NULL,
                     &(struct timespec){ (time_t)(ms / 1000), (long)(ms % 1000) * 1000000 });
        while (waitpid(-1, NULL, WNOHANG) > 0) /* We adopt what a command leaves behind. */
            ;
    }
}

void trigger_succeeded(struct trigger *trigger)
{
    trigger->retry_delay_ms = 0;
}

uint64_t trigger_failed(struct trigger *trigger)
{
    trigger->retry_delay_ms =
        min_u64(max_u64(2 * trigger->retry_delay_ms, RETRY_MIN_MS), RETRY_MAX_MS);
    trigger->retry_ms = clock_boot_ms() + trigger->retry_delay_ms;
    return trigger->retry_delay_ms;
}

bool trigger_is_broken(struct trigger *trigger)
{
    pthread_mutex_lock(&trigger->mutex);
    bool is_broken = trigger->failure != NULL;
    pthread_mutex_unlock(&trigger->mutex);
    return is_broken;
}

void trigger_exit_broken(struct trigger *trigger)
{
    trigger_exit(client_fail(trigger->session, trigger->failure));
}

void trigger_exit(int status)
{
    _exit(command_finish(status));
}
