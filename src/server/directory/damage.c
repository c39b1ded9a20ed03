/* damage.c - reacts to damaged files by restarting the process with a full check of the files.
 *
 * Any thread may find damage, in the middle of any work.  Nothing that was read from the damaged
 * file can be trusted then, so the process does not try to unwind.  It creates a marker file in the
 * data directory to request a check, and re-executes itself.  To peers and clients, that looks like
 * a crash and a restart.  The check at startup then leads to a repair from another member
 * (src/node/health/repair.c), to an exit, or to a normal start.
 *
 * A damaged page can also make LMDB crash.  After a crash signal we only create the marker, and let
 * the process die as usual.  The cause may be a bug, and then the core dump matters. */
#include <server/directory/damage.h>

#include <base/blob.h>
#include <base/log.h>
#include <base/os/clock.h>
#include <base/panic.h>
#include <server/directory/directory_advice.h>
#include <server/process.h>

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/prctl.h>
#include <unistd.h>

/* If the check after a restart finds nothing (a false alarm), and the same error keeps coming back,
 * the process could restart forever.  So within FALSE_ALARM_MS of a false alarm, detecting damage
 * makes the process exit instead. */
enum { FALSE_ALARM_MS = 10 * 1000 };

static const char OWN_PROGRAM[] = "/proc/self/exe";
static const int crash_signals[] = { SIGSEGV, SIGABRT, SIGFPE };

/* This state is global, because signal handlers and the panic hook need it, on any thread. */
static struct {
    char path[DATA_PATH_MAX];
    char **argv;
    char *doctor_command;
    /* The earliest time (clock_monotonic_ms) at which the process may restart itself to check its
     * files.  If it finds damaged data before then, it exits instead, to prevent a loop of
     * restarts. */
    _Atomic uint64_t restart_from_ms;
#define RESTART_ALWAYS 0
#define RESTART_NEVER UINT64_MAX
    struct sigaction before[NSIG];
} watch;

static void on_crash(int number, siginfo_t *info, void *context)
{
    (void)context;
    data_directory_request_check(watch.path);
    sigaction(number, &watch.before[number], NULL);
    /* Let the previous handler get the signal.  A real fault happens again when we return, but a
     * signal that a process has sent (si_code <= 0) must be raised again. */
    if (info->si_code <= 0)
        raise(number);
}

static bool may_restart(void)
{
    return clock_monotonic_ms() >= watch.restart_from_ms;
}

void server_prepare_restart(const struct process *process)
{
    static char server[] = "server";
    watch.argv = memory_new_array((size_t)process->argc + 2, sizeof *watch.argv);
    memcpy(watch.argv + 1, process->argv, (size_t)process->argc * sizeof *watch.argv);
    watch.argv[0] = program_invocation_name;
    watch.argv[1] = server;
    /* Set the name that ps shows.  A restart executes /proc/self/exe, so the name would otherwise
     * be "exe". */
    prctl(PR_SET_NAME, program_invocation_short_name);
}

void server_restart(void)
{
    sigset_t none;
    log_flush();
    sigemptyset(&none);
    pthread_sigmask(SIG_SETMASK, &none, NULL);
    execv(OWN_PROGRAM, watch.argv);
    log_error("cannot restart; start this node again", "why=\"%s\"", strerror(errno));
}

static void on_panic(enum exit_status status)
{
    /* A panic may be a symptom of damaged files, so request a check of the data directory at the
     * next start.  EXIT_STATUS_REFUSED needs no check, because its cause is known: the other
     * members have refused this node. */
    bool check_is_requested =
        status != EXIT_STATUS_REFUSED && data_directory_request_check(watch.path);
    if (check_is_requested && status == EXIT_STATUS_CORRUPT && may_restart()) {
        log_error("restarting to check the data directory", "path=%s", watch.path);
        server_restart();
    }
    if (status == EXIT_STATUS_CORRUPT)
        log_error("run this to see what is damaged, and what to do", "command=\"%s\"",
                  watch.doctor_command);
}

enum startup_check server_watch_damage(const struct process *process)
{
    const char *path = process->path;
    struct sigaction action = { .sa_sigaction = on_crash, .sa_flags = SA_SIGINFO | SA_ONSTACK };
    enum startup_check check = data_directory_check_due(path);
    snprintf(watch.path, sizeof watch.path, "%s", path);
    watch.doctor_command = server_tool_command("doctor", path);
    /* If this startup is already checking the files, a restart would only find the same damage
     * again. */
    watch.restart_from_ms = check == CHECK_NONE ? RESTART_ALWAYS : RESTART_NEVER;
    panic_set_hook(on_panic);
    for (size_t i = 0; i < sizeof crash_signals / sizeof crash_signals[0]; i++)
        sigaction(crash_signals[i], &action, &watch.before[crash_signals[i]]);
    if (check == CHECK_REQUESTED)
        log_warn("checking the data directory, because this node has met damage or crashed",
                 "path=%s", path);
    return check;
}

void server_damage_at_start(void)
{
    if (may_restart() && watch.path[0] != '\0')
        on_panic(EXIT_STATUS_CORRUPT);
}

void server_allow_restart(const struct process *process)
{
    bool has_restarted = strcmp((const char *)getauxval(AT_EXECFN), OWN_PROGRAM) == 0;
    bool false_alarm =
        has_restarted && process->check == CHECK_REQUESTED && !process->state->damaged;
    watch.restart_from_ms = false_alarm ? clock_monotonic_ms() + FALSE_ALARM_MS : RESTART_ALWAYS;
}

void server_forbid_restart(void)
{
    watch.restart_from_ms = RESTART_NEVER;
}
