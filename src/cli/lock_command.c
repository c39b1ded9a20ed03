/* lock_command.c - holdfast lock NAME [-- COMMAND ARG...]: runs a command while this process holds
 * a lock.
 *
 * libholdfast renews the lock.  If that fails, the command is asked to exit when a quarter of the
 * time to live is left, and killed before another client can acquire the lock.  Nothing that can
 * block comes before that: no message, no request, and no wait for a process. */
#include "interrupt.h"
#include "session.h"

#include <holdfast/client.h>
#include <holdfast/clock.h>
#include <holdfast/command_line.h>
#include <holdfast/descriptors.h>
#include <holdfast/json_tree.h>
#include <holdfast/limits.h>

#include <cjson/cJSON.h>
#include <dirent.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
    REVOKED_MS = 1000, /* time for the command to exit after the lock is revoked */
    CHECK_MS = 250,    /* timers stop while the machine is suspended */
    POLL_MS = 10,      /* polling interval for leftover processes */
    REPORT_EVERY_MS = 60 * 1000,
    NOT_RUN = 127,
};

struct lock {
    struct holdfast_lease *lease;
    char token[24];
    atomic_bool lost, revoked;
    pid_t child;      /* 0: none */
    uint64_t kill_ms; /* 0: it was not asked to exit */
    bool ended;       /* the child; its descendants may still run */
    bool interrupted; /* by a signal */
    uint64_t next_report_ms;
    sigset_t signals, mask_before;
};

/* ---- the lock */

static volatile sig_atomic_t cancelled_by; /* a signal that came before the lock was held */

/* A second interrupt does not wait for the cluster.  A closed terminal may send SIGHUP twice. */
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

/* On the library's thread. */
static void on_lock_lost(void *arg, bool revoked)
{
    struct lock *lock = arg;
    lock->revoked = revoked;
    lock->lost = true;
    kill(getpid(), SIGCHLD); /* wakes hold() */
}

static void on_retry(void *arg, const char *why)
{
    struct lock *lock = arg;
    if (clock_boot_ms() < lock->next_report_ms)
        return;
    lock->next_report_ms = clock_boot_ms() + REPORT_EVERY_MS;
    fprintf(stderr, "holdfast: %s; waiting for the cluster\n", why);
}

/* A wait without a limit begins only if the cluster serves a read within --timeout.  Other errors
 * are left to the request for the lock. */
static int check_cluster(struct session *session, const char *name)
{
    char prefix[LOCK_NAME_MAX + 2];
    snprintf(prefix, sizeof prefix, "%s/", name);
    struct holdfast_result *result = client_first_key(session, holdfast_text(prefix));
    if (client_status_of(result) == COMMAND_NO_CLUSTER)
        return client_fail(session, result);
    if (result->n_kvs > 0 && result->kvs[0].lease != NULL && isatty(STDERR_FILENO))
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

/* COMMAND_OK, or the exit status after a message.  Blocks the signals that hold() waits for; an
 * interrupt before that ends the process. */
static int acquire(struct lock *lock, struct session *session, const char *name)
{
    const struct client_flags *flags = &session->flags;
    struct holdfast_lease_options options = HOLDFAST_LEASE_OPTIONS_INIT;
    char host[100] = "", own[128];
    gethostname(host, sizeof host - 1);
    snprintf(own, sizeof own, "%s:%ld", host, (long)getpid());
    options.ttl_ms = flags->lock_ttl_ms;
    options.wait_ms = flags->wait.given ? flags->wait.ms : HOLDFAST_WAIT_FOREVER;
    options.value = holdfast_text(flags->value != NULL ? flags->value : own);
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

/* The output may block.  So it has its own thread, and avoids stdio, which exit() would flush. */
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

/* ---- the processes that the command has started, directly or not
 *
 * They are found in /proc.  A process group would miss the jobs of a shell, and would take the
 * terminal away from the other commands of a pipeline. */

enum { DEPTH_MAX = 1024, INHERITED_MAX = 64, FOUND_MAX = 32768 };

/* Children from before exec, such as the tee of `> >(tee log)`, are not the command's. */
static pid_t inherited[INHERITED_MAX];
static size_t n_inherited;

/* 0: unknown. */
static pid_t parent_of(pid_t pid)
{
    char text[256];
    snprintf(text, sizeof text, "/proc/%ld/stat", (long)pid);
    FILE *file = fopen(text, "re");
    if (file == NULL)
        return 0;
    text[fread(text, 1, sizeof text - 1, file)] = '\0';
    fclose(file);
    const char *end = strrchr(text, ')'); /* "pid (name) S parent" */
    return end != NULL && strlen(end) > 4 ? (pid_t)strtol(end + 4, NULL, 10) : 0;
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
    /* The /proc of another namespace has different pids. */
    if (readlink("/proc/self", self, sizeof self - 1) < 0 || strtol(self, NULL, 10) != getpid())
        return 0;
    DIR *all = opendir("/proc");
    if (all == NULL)
        return 0;
    for (const struct dirent *entry; n < max && (entry = readdir(all)) != NULL;) {
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        if (descends(pid, getpid()))
            found[n++] = pid;
    }
    closedir(all);
    return n;
}

/* Signals all but `except`, and returns how many were reached.  Signal 0 only counts. */
static size_t descendants_signal(int signal, pid_t except)
{
    static pid_t found[FOUND_MAX];
    size_t n = find_descendants(found, FOUND_MAX), reached = 0;
    for (size_t i = 0; i < n; i++)
        reached += found[i] != except && kill(found[i], signal) == 0;
    return reached;
}

/* ---- the command */

static bool start(struct lock *lock, char **argv)
{
    pid_t parent = getpid();
    n_inherited = find_descendants(inherited, INHERITED_MAX);
    prctl(PR_SET_CHILD_SUBREAPER, 1); /* the command's orphans become children of this process */
    lock->child = fork();
    if (lock->child == 0) {
        sigprocmask(SIG_SETMASK, &lock->mask_before, NULL);
        signal(SIGPIPE, SIG_DFL);
        signal(SIGXFSZ, SIG_DFL);
        prctl(PR_SET_PDEATHSIG, SIGKILL); /* only this process renews the lock */
        if (getppid() != parent)
            _exit(NOT_RUN);
        setenv("HOLDFAST_LOCK_TOKEN", lock->token, 1);
        setenv("HOLDFAST_LOCK_KEY", holdfast_lease_key(lock->lease), 1);
        execvp(argv[0], argv);
        fprintf(stderr, "holdfast: cannot run %s: %s\n", argv[0], strerror(errno));
        _exit(NOT_RUN);
    }
    if (lock->child < 0)
        fprintf(stderr, "holdfast: cannot start a process: %s\n", strerror(errno));
    return lock->child > 0;
}

/* True: the command has exited.  Also reaps its orphans. */
static bool has_ended(struct lock *lock, int *status)
{
    int how;
    for (pid_t pid; (pid = waitpid(-1, &how, WNOHANG)) > 0;) {
        if (pid != lock->child)
            continue;
        *status = WIFEXITED(how) ? WEXITSTATUS(how) : 128 + WTERMSIG(how);
        lock->interrupted |= WIFSIGNALED(how);
        lock->ended = true;
    }
    return lock->ended;
}

static void signal_all(const struct lock *lock, int signal)
{
    kill(lock->child, signal); /* first, or a shell would run its next command */
    descendants_signal(signal, lock->child);
}

/* Terminates the processes left by an interrupted command. */
static void end_descendants(struct lock *lock)
{
    int status;
    if (lock->kill_ms == 0) {
        uint64_t left_ms = holdfast_lease_left_ms(lock->lease);
        lock->kill_ms = clock_boot_ms() + (left_ms < REVOKED_MS ? left_ms : REVOKED_MS);
        descendants_signal(SIGTERM, 0);
    }
    for (int kills = 0; kills < REVOKED_MS / POLL_MS;) {
        bool late = clock_boot_ms() + POLL_MS >= lock->kill_ms;
        has_ended(lock, &status);
        if (descendants_signal(late ? SIGKILL : 0, 0) == 0)
            return;
        kills += late;
        nanosleep(&(struct timespec){ 0, POLL_MS * 1000000L }, NULL);
    }
}

/* How long the command may still run, as far as is known; 0: it has been killed. */
static uint64_t enforce(struct lock *lock)
{
    if (!lock->lost)
        return CHECK_MS;
    uint64_t now = clock_boot_ms();
    if (lock->kill_ms == 0) {
        lock->kill_ms = now + (lock->revoked ? REVOKED_MS : holdfast_lease_left_ms(lock->lease));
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

/* A stopped process renews nothing.  So the command stops first, and continues only with the lock.
 * Without a command the user of the lock is unknown, so this process keeps running. */
static void suspend(struct lock *lock, int signal)
{
    sigset_t only;
    if (lock->child == 0 || lock->lost)
        return;
    kill(lock->child, SIGSTOP);
    for (size_t before = 0, n; (n = descendants_signal(SIGSTOP, 0)) != before;)
        before = n; /* one may have forked meanwhile */
    sigemptyset(&only);
    sigaddset(&only, signal);
    raise(signal);
    sigprocmask(SIG_UNBLOCK, &only, NULL); /* returns after SIGCONT */
    sigprocmask(SIG_BLOCK, &only, NULL);
    if (holdfast_lease_left_ms(lock->lease) > 0)
        signal_all(lock, SIGCONT);
    else
        lock->lost = true;
}

/* Waits for the command to exit or, without a command, for a signal. */
static int hold(struct lock *lock)
{
    int status = COMMAND_OK;
    while (!has_ended(lock, &status)) {
        uint64_t left_ms = enforce(lock);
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
        if (info.si_code == SI_KERNEL) /* from the terminal: it has reached the command, too */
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

/* Without a command, only the exit reports the loss.  So a timer interrupts a message that blocks,
 * and the lease is left to expire. */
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
    status = started ? hold(&lock) : NOT_RUN;
    bool lost = lock.lost;
    if (lock.child > 0 && (lost || lock.interrupted))
        end_descendants(&lock);
    if (lost)
        exit_lost(&lock);
    holdfast_result_free(holdfast_lease_close(lock.lease));
    return status;
}
