/* lock_command.c - holdfast lock NAME [-- COMMAND ARG...]: runs a command while this process
 * holds a lock.
 *
 * libholdfast renews the lock.  If renewals fail, the command gets SIGTERM when a quarter of the
 * lock's time to live is left, and SIGKILL before another client can acquire the lock.  These
 * signals must not be late.  So once the lock is lost, this process sends the signals before it
 * does anything that can block, such as printing a message or sending a request.
 *
 * Without a command, the process prints the fencing token and holds the lock until a signal
 * arrives. */
#include <base/config/command_line.h>
#include <base/encoding/json_tree.h>
#include <base/limits.h>
#include <base/os/clock.h>
#include <base/os/descriptors.h>
#include <cli/commands.h>
#include <cli/keys/kv_commands.h>
#include <cli/session/client_flags.h>
#include <cli/session/interrupt.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <holdfast/client.h>

#include <cjson/cJSON.h>
#include <dirent.h>
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
    /* The time between SIGTERM and SIGKILL for the user's command, if the lock is revoked.  If a
     * signal ends the command, its leftover processes get the same time, or less if the lock's
     * lease expires sooner. */
    KILL_GRACE_MS = 1000,
    /* The longest sleep between two checks of whether the lock is lost.  A sleep does not count the
     * time for which the machine is suspended, but the lock's lease does.  Short sleeps ensure a
     * check soon after the machine resumes. */
    CHECK_MS = 250,
    POLL_MS = 10, /* How often to check whether the command's remaining processes have exited. */
    REPORT_EVERY_MS = 60 * 1000,
    EXIT_CANNOT_RUN = 127,
};

struct lock {
    struct holdfast_lease *lease;
    char token[24];
    atomic_bool lost, revoked;
    pid_t child; /* The process that runs the command, or 0 if there is no command. */
    /* When to send SIGKILL to the command's processes.  It is 0 until they have been sent
     * SIGTERM. */
    uint64_t kill_ms;
    bool ended; /* True once `child` has exited.  Its descendants may still run. */
    /* True if the user's command was killed by a signal, or if `holdfast lock` itself was asked to
     * exit.  In both cases, we terminate any processes that the command has left running. */
    bool interrupted;
    bool child_died_of_sigint;
    uint64_t next_report_ms;
    sigset_t signals, mask_before;
};

/* ---- the lock */

/* The number of a signal that arrived while we waited for the lock, or 0. */
static volatile sig_atomic_t cancelled_by;

/* The first signal cancels the wait for the lock.  Cancelling needs a request to the cluster, which
 * may take a while, so the user can send a second signal to exit at once.  SIGHUP never counts as
 * the second signal, because a closed terminal may send it twice. */
static void on_interrupt(int number)
{
    if (cancelled_by != 0 && number != SIGHUP)
        interrupt_exit(number);
    cancelled_by = number;
}

static bool is_cancelled(void *arg)
{
    (void)arg;
    return cancelled_by != 0;
}

/* Notifies the main thread that the lock is lost.  This callback runs on a thread of libholdfast,
 * so it only sets atomic flags and wakes the main thread. */
static void on_lock_lost(void *arg, bool revoked)
{
    struct lock *lock = arg;
    lock->revoked = revoked;
    lock->lost = true;
    kill(getpid(), SIGCHLD); /* Wake the main thread, which waits for SIGCHLD in hold(). */
}

static void on_retry(void *arg, const char *why)
{
    struct lock *lock = arg;
    if (clock_boot_ms() < lock->next_report_ms)
        return;
    lock->next_report_ms = clock_boot_ms() + REPORT_EVERY_MS;
    fprintf(stderr, "holdfast: %s; waiting for the cluster\n", why);
}

/* Checks that the cluster answers a read within --timeout.  Without this check, the command could
 * wait forever for a cluster that is down, because the wait for the lock has no time limit.
 * Returns COMMAND_OK unless the cluster is unavailable.  Other errors are ignored here, because the
 * request for the lock will report them. */
static int check_cluster(struct session *session, const char *name)
{
    char prefix[LOCK_NAME_MAX + 2];
    snprintf(prefix, sizeof prefix, "%s/", name);
    struct holdfast_result *result = client_first_key(session, holdfast_text(prefix));
    if (client_status_of(result) == COMMAND_NO_CLUSTER)
        return client_fail(session, result);
    bool is_held = result->n_kvs > 0 && result->kvs[0].lease != NULL;
    if (is_held && session->flags.limit <= 1 && isatty(STDERR_FILENO))
        fputs("holdfast: waiting for the lock; --wait sets a limit\n", stderr);
    holdfast_result_free(result);
    return COMMAND_OK;
}

static int fail_held(struct session *session, struct holdfast_result *result)
{
    char holder[TABLE_CELL_MAX], hint[TABLE_CELL_MAX + 64] = "allow more time with --wait";
    cJSON *json = cJSON_ParseWithLength(result->json.data, result->json.size);
    client_cell(tree_get(json, "error"), "holder", holder);
    cJSON_Delete(json);
    for (char *c = holder; *c != '\0'; c++) {
        if ((unsigned char)*c < ' ')
            *c = '?';
    }
    if (holder[0] != '\0')
        snprintf(hint, sizeof hint, "the holder is \"%s\"; allow more time with --wait", holder);
    return client_fail_with(session, result, hint);
}

/* Waits for the lock.  Returns COMMAND_OK, or prints an error and returns the exit status.  If a
 * signal interrupts the wait, the process exits.  On return, the signals in `lock->signals` are
 * blocked, so that hold() can wait for them. */
static int acquire(struct lock *lock, struct session *session, const char *name)
{
    const struct client_flags *flags = &session->flags;
    struct holdfast_lease_options options = HOLDFAST_LEASE_OPTIONS_INIT;
    char host[100] = "", default_holder[128];
    gethostname(host, sizeof host - 1);
    snprintf(default_holder, sizeof default_holder, "%s:%ld", host, (long)getpid());
    options.ttl_ms = flags->lock_ttl_ms;
    options.limit = flags->limit;
    options.wait_ms = flags->wait.given ? flags->wait.ms : HOLDFAST_WAIT_FOREVER;
    options.value = holdfast_text(flags->value != NULL ? flags->value : default_holder);
    options.lost = on_lock_lost;
    options.arg = lock;
    options.cancelled = is_cancelled;
    options.retrying = on_retry;
    interrupt_catch(on_interrupt);
    struct holdfast_result *result =
        holdfast_lock(session->db, holdfast_text(name), &options, &lock->lease);
    sigprocmask(SIG_BLOCK, &lock->signals, &lock->mask_before);
    interrupt_restore();
    if (cancelled_by != 0) {
        holdfast_result_free(holdfast_lease_close(lock->lease));
        interrupt_exit(cancelled_by);
    }
    if (result->error == HOLDFAST_CONDITION_FAILED)
        return fail_held(session, result);
    if (result->error != HOLDFAST_OK)
        return client_fail(session, result);
    snprintf(lock->token, sizeof lock->token, "%llu",
             (unsigned long long)holdfast_lease_token(lock->lease));
    holdfast_result_free(result);
    return COMMAND_OK;
}

static void *write_line(void *line)
{
    descriptors_write_all(STDOUT_FILENO, line, strlen(line));
    return NULL;
}

/* Prints the fencing token from a separate thread, because a write to standard output may block,
 * and the main thread must keep watching the lock.  The new thread bypasses stdio, or else exit()
 * could block while flushing stdout.  Returns false if the thread cannot start. */
static bool print_token(const struct lock *lock)
{
    static char line[sizeof lock->token + 1];
    pthread_t thread;
    snprintf(line, sizeof line, "%s\n", lock->token);
    int error = pthread_create(&thread, NULL, write_line, line);
    if (error == 0)
        pthread_detach(thread);
    else
        fprintf(stderr, "holdfast: cannot start a thread: %s\n", strerror(error));
    return error == 0;
}

/* ---- finding the descendants of the user's command
 *
 * They are found by following the parent pids in /proc.  Signalling a process group would not do: a
 * shell puts its jobs into other groups, and a new foreground group would take the terminal away
 * from the other commands of a pipeline. */

enum { DEPTH_MAX = 1024, INHERITED_MAX = 64, FOUND_MAX = 32768 };

/* The children that this process had before it started the command, and which must not be
 * signalled.  A shell that execs us can leave such children, for example the tee process
 * in `holdfast lock NAME -- COMMAND > >(tee log)`. */
static pid_t inherited[INHERITED_MAX];
static size_t n_inherited;

/* Returns the parent of a process according to /proc, or 0 if it cannot be read. */
static pid_t parent_of(pid_t pid)
{
    char text[256];
    snprintf(text, sizeof text, "/proc/%ld/stat", (long)pid);
    FILE *file = fopen(text, "re");
    if (file == NULL)
        return 0;
    size_t size = fread(text, 1, sizeof text - 1, file);
    text[size] = '\0';
    fclose(file);
    /* The line has the form "pid (name) S parent", and the name may itself contain parentheses. */
    const char *end = strrchr(text, ')');
    const size_t parent_offset = strlen(") S ");
    if (end == NULL || strlen(end) <= parent_offset)
        return 0;
    return (pid_t)strtol(end + parent_offset, NULL, 10);
}

static bool descends(pid_t pid, pid_t from)
{
    for (int depth = 0; pid > 0 && depth < DEPTH_MAX; depth++) {
        for (size_t i = 0; i < n_inherited; i++) {
            if (inherited[i] == pid)
                return false;
        }
        pid = parent_of(pid);
        if (pid == from)
            return true;
    }
    return false;
}

static size_t find_descendants(pid_t *found, size_t max)
{
    char self[24] = "";
    size_t n = 0;
    /* If /proc belongs to another pid namespace, its pids would name the wrong processes, so give
     * up. */
    if (readlink("/proc/self", self, sizeof self - 1) < 0 || strtol(self, NULL, 10) != getpid())
        return 0;
    DIR *all = opendir("/proc");
    if (all == NULL)
        return 0;
    while (n < max) {
        const struct dirent *entry = readdir(all);
        if (entry == NULL)
            break;
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        if (descends(pid, getpid()))
            found[n++] = pid;
    }
    closedir(all);
    return n;
}

/* Sends `signal` to every descendant of this process other than the pid `except`.  Returns the
 * number of processes signalled.  Pass signal 0 to only count them. */
static size_t descendants_signal(int signal, pid_t except)
{
    static pid_t found[FOUND_MAX];
    size_t n = find_descendants(found, FOUND_MAX), reached = 0;
    for (size_t i = 0; i < n; i++)
        if (found[i] != except && kill(found[i], signal) == 0)
            reached++;
    return reached;
}

/* ---- the command */

static bool start(struct lock *lock, char **argv)
{
    pid_t parent = getpid();
    n_inherited = find_descendants(inherited, INHERITED_MAX);
    /* Adopt the command's orphans, so that they remain our descendants and can be signalled. */
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    lock->child = fork();
    if (lock->child == 0) {
        sigprocmask(SIG_SETMASK, &lock->mask_before, NULL);
        signal(SIGPIPE, SIG_DFL);
        signal(SIGXFSZ, SIG_DFL);
        /* If the parent dies, nothing renews the lock any more, so the command must die too. */
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (getppid() != parent)
            _exit(EXIT_CANNOT_RUN);
        setenv("HOLDFAST_LOCK_TOKEN", lock->token, 1);
        setenv("HOLDFAST_LOCK_KEY", holdfast_lease_key(lock->lease), 1);
        execvp(argv[0], argv);
        fprintf(stderr, "holdfast: cannot run %s: %s\n", argv[0], strerror(errno));
        _exit(EXIT_CANNOT_RUN);
    }
    if (lock->child < 0)
        fprintf(stderr, "holdfast: cannot start a process: %s\n", strerror(errno));
    return lock->child > 0;
}

/* Reaps all children that have exited, including adopted orphans.  If the command's own process is
 * among them, stores its exit status in *status.  Returns true if the command has exited, whether
 * now or earlier. */
static bool reap_children(struct lock *lock, int *status)
{
    for (;;) {
        int how;
        pid_t pid = waitpid(-1, &how, WNOHANG);
        if (pid <= 0)
            break;
        if (pid != lock->child)
            continue;
        *status = WIFEXITED(how) ? WEXITSTATUS(how) : 128 + WTERMSIG(how);
        lock->interrupted |= WIFSIGNALED(how);
        lock->child_died_of_sigint = WIFSIGNALED(how) && WTERMSIG(how) == SIGINT;
        lock->ended = true;
    }
    return lock->ended;
}

static void signal_all(const struct lock *lock, int signal)
{
    /* Signal the command before its children.  If the command is a shell script and its child died
     * first, the shell would run the script's next line. */
    kill(lock->child, signal);
    descendants_signal(signal, lock->child);
}

/* Ends any processes that the user's command has left running, after an interrupt or the loss of
 * the lock.  They get SIGTERM first, and SIGKILL at the time `lock->kill_ms`. */
static void end_descendants(struct lock *lock)
{
    int status;
    if (lock->kill_ms == 0) {
        uint64_t left_ms = holdfast_lease_left_ms(lock->lease);
        uint64_t grace_ms = left_ms < KILL_GRACE_MS ? left_ms : KILL_GRACE_MS;
        lock->kill_ms = clock_boot_ms() + grace_ms;
        descendants_signal(SIGTERM, 0);
    }
    for (int kills = 0; kills < KILL_GRACE_MS / POLL_MS;) {
        bool late = clock_boot_ms() + POLL_MS >= lock->kill_ms;
        reap_children(lock, &status);
        if (descendants_signal(late ? SIGKILL : 0, 0) == 0)
            return;
        if (late)
            kills++;
        nanosleep(&(struct timespec){ 0, POLL_MS * 1000000L }, NULL);
    }
}

/* If the lock is lost, sends SIGTERM to the processes of the user's command, and SIGKILL after a
 * grace period.  Returns how many milliseconds the caller may wait for the command before it calls
 * this function again.  Returns 0 if the caller must stop waiting, because the command was killed
 * or no command is running. */
static uint64_t stop_command_if_lost(struct lock *lock)
{
    if (!lock->lost)
        return CHECK_MS;
    uint64_t now = clock_boot_ms();
    if (lock->kill_ms == 0) {
        lock->kill_ms = now + (lock->revoked ? KILL_GRACE_MS : holdfast_lease_left_ms(lock->lease));
        if (lock->child != 0)
            signal_all(lock, SIGTERM);
    }
    if (lock->child == 0)
        return 0;
    if (now < lock->kill_ms)
        return lock->kill_ms - now;
    signal_all(lock, SIGKILL);
    return 0;
}

/* Handles a stop signal such as Ctrl-Z.  While this process is stopped, it cannot renew the lock,
 * so the child command must not keep running.  This function therefore stops the child first, and
 * then this process.  After SIGCONT, the child continues only if the lock is still held.
 *
 * If `holdfast lock` was given no command, the signal is ignored, because we cannot stop whatever
 * relies on the lock. */
static void suspend(struct lock *lock, int signal)
{
    sigset_t only;
    if (lock->child == 0 || lock->lost)
        return;
    kill(lock->child, SIGSTOP);
    /* Stop all descendants.  A process may fork just before it is stopped, so repeat until the
     * number of descendants no longer changes. */
    size_t stopped = 0, stopped_before;
    do {
        stopped_before = stopped;
        stopped = descendants_signal(SIGSTOP, 0);
    } while (stopped != stopped_before);
    sigemptyset(&only);
    sigaddset(&only, signal);
    raise(signal);
    /* Unblocking delivers the pending signal, so the process stops here until SIGCONT. */
    sigprocmask(SIG_UNBLOCK, &only, NULL);
    sigprocmask(SIG_BLOCK, &only, NULL);
    if (holdfast_lease_left_ms(lock->lease) > 0)
        signal_all(lock, SIGCONT);
    else
        lock->lost = true;
}

/* Waits until the command exits or the lock is lost, and forwards signals to the command meanwhile.
 * Without a command, it waits for a signal instead.  Returns the command's exit status. */
static int hold(struct lock *lock)
{
    int status = COMMAND_OK;
    while (!reap_children(lock, &status)) {
        uint64_t left_ms = stop_command_if_lost(lock);
        if (left_ms == 0)
            break;
        struct timespec timeout = { 0, (long)(left_ms < CHECK_MS ? left_ms : CHECK_MS) * 1000000 };
        siginfo_t info;
        int signal = sigtimedwait(&lock->signals, &info, &timeout);
        if (signal <= 0 || signal == SIGCHLD)
            continue;
        if (signal == SIGTSTP || signal == SIGTTIN || signal == SIGTTOU) {
            suspend(lock, signal);
            continue;
        }
        if (lock->child == 0)
            return COMMAND_OK;
        bool ends = signal == SIGTERM || signal == SIGINT || signal == SIGQUIT;
        lock->interrupted |= ends;
        /* The terminal sent this signal to the whole process group, so the command already has
         * it. */
        if (info.si_code == SI_KERNEL)
            continue;
        if (ends)
            signal_all(lock, signal);
        else
            kill(lock->child, signal);
    }
    return status;
}

static void on_alarm(int number)
{
    (void)number;
}

/* Reports that the lock is lost, and exits.  If a child command is still running, first waits for
 * it to end.
 *
 * Without a child command, this exit is the user's only sign that the lock is gone, so nothing may
 * delay it.  Printing could block on standard error, so a timer interrupts the write.  Revoking the
 * lease could block too, so the lease is left to expire. */
static _Noreturn void exit_lost(const struct lock *lock)
{
    const struct timeval tick = { .tv_usec = POLL_MS * 1000 };
    if (lock->child > 0 && !lock->ended)
        waitpid(lock->child, NULL, 0);
    sigaction(SIGALRM, &(struct sigaction){ .sa_handler = on_alarm }, NULL);
    setitimer(ITIMER_REAL, &(struct itimerval){ tick, tick }, NULL);
    fprintf(stderr, "holdfast: the lock is lost: %s\n",
            lock->revoked ? "its lease has ended, or its key was deleted or replaced"
                          : "it could not be renewed in time");
    _exit(COMMAND_NO_CLUSTER);
}

int client_lock(struct session *session, int argc, char **argv)
{
    static const int awaited[] = { SIGCHLD, SIGUSR1, SIGUSR2, SIGTSTP, SIGTTIN, SIGTTOU };
    struct lock lock = { 0 };
    if (session->in_shell)
        return usage_error("lock is not available in the shell");
    if (argv[0][0] == '\0' || strlen(argv[0]) > LOCK_NAME_MAX)
        return usage_error("a lock name must be 1 to %d bytes", LOCK_NAME_MAX);
    sigemptyset(&lock.signals);
    for (size_t i = 0; i < sizeof awaited / sizeof awaited[0]; i++)
        sigaddset(&lock.signals, awaited[i]);
    interrupt_add_signals(&lock.signals);
    int status = session->flags.wait.given ? COMMAND_OK : check_cluster(session, argv[0]);
    if (status == COMMAND_OK)
        status = acquire(&lock, session, argv[0]);
    if (status != COMMAND_OK)
        return status;
    bool started = argc == 1 ? print_token(&lock) : start(&lock, argv + 1);
    status = started ? hold(&lock) : EXIT_CANNOT_RUN;
    bool lost = lock.lost;
    if (lock.child > 0 && (lost || lock.interrupted))
        end_descendants(&lock);
    if (lost)
        exit_lost(&lock);
    holdfast_result_free(holdfast_lease_close(lock.lease));
    /* After Ctrl-C, a shell stops its script only if the running program dies of SIGINT.  If this
     * process exited with status 130 instead, a loop around it would start the command again. */
    if (lock.child_died_of_sigint)
        interrupt_exit(SIGINT);
    return status;
}
