/* subprocess.c - our side of a running command: signals, job control and the exit status.
 *
 * The command has a process group of its own, as under tini, and we pass on every signal that we
 * get.  So a signal arrives once, whether it was sent to us or to our group.
 *
 * On a terminal the command stays in our group instead.  Only one group can be in the foreground,
 * and the rest of a pipeline needs the keyboard too, as a calling script needs Ctrl-C.  While the
 * command is in that group, we do not repeat what the terminal has sent to the whole group. */
#include <cli/subprocess/subprocess.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/os/clock.h>
#include <base/panic.h>
#include <cli/session/interrupt.h>
#include <cli/subprocess/keeper.h>
#include <cli/subprocess/process_stat.h>

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
    POLL_MS = 10, /* How often to check whether the command's remaining processes have exited. */
    /* Limits the wait for a descendant that is stuck in the kernel.  Its SIGKILL stays pending. */
    KILL_WAIT_MS = 1000,
};

/* SIGCHLD, and the signals that we pass on: all but those that report our own faults. */
static sigset_t awaited_signals(void)
{
    static const int ours[] = { SIGABRT, SIGBUS, SIGFPE,  SIGILL, SIGPIPE,
                                SIGSEGV, SIGSYS, SIGTRAP, SIGXFSZ };
    sigset_t set;
    sigfillset(&set);
    for (size_t i = 0; i < sizeof ours / sizeof ours[0]; i++)
        sigdelset(&set, ours[i]);
    return set;
}

/* ---- starting */

static int fail_to_run(const char *program, int error)
{
    int status = error == ENOENT ? SUBPROCESS_NOT_FOUND : SUBPROCESS_CANNOT_RUN;
    return command_fail(status, "cannot run %s: %s", program, strerror(error));
}

int subprocess_find(const char *program)
{
    const char *path = strchr(program, '/') != NULL ? "" : getenv("PATH");
    char *folders = memory_strdup(path != NULL ? path : "/bin:/usr/bin"), *rest = folders;
    int error = ENOENT;
    while (rest != NULL && error != 0) {
        const char *folder = strsep(&rest, ":");
        char file[PATH_MAX];
        struct stat about;
        snprintf(file, sizeof file, "%s%s%s", folder, folder[0] != '\0' ? "/" : "", program);
        bool exists = stat(file, &about) == 0;
        if (exists && S_ISREG(about.st_mode) && access(file, X_OK) == 0)
            error = 0;
        else if (exists || errno == EACCES)
            error = EACCES;
    }
    free(folders);
    return error == 0 ? 0 : fail_to_run(program, error);
}

void subprocess_become(char **argv, const struct subprocess_variable *variables)
{
    sigset_t none;
    signal(SIGPIPE, SIG_DFL);
    signal(SIGXFSZ, SIG_DFL);
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    for (const struct subprocess_variable *v = variables; v->name != NULL; v++)
        setenv(v->name, v->value, 1);
    execvp(argv[0], argv);
    _exit(fail_to_run(argv[0], errno));
}

struct invocation {
    char **argv;
    const struct subprocess_variable *variables;
    int output; /* -1 leaves the command our standard descriptors. */
};

bool subprocess_has_terminal(void)
{
    int fd = open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd >= 0)
        close(fd);
    return fd >= 0 || tcgetpgrp(STDIN_FILENO) >= 0; /* A chroot may lack /dev/tty. */
}

[[noreturn]] static void execute(const void *arg)
{
    const struct invocation *invocation = arg;
    if (!subprocess_has_terminal())
        setpgid(0, 0);
    if (invocation->output >= 0) {
        int nothing = open("/dev/null", O_RDONLY | O_CLOEXEC);
        if (nothing >= 0)
            dup2(nothing, STDIN_FILENO);
        dup2(invocation->output, STDOUT_FILENO);
        dup2(invocation->output, STDERR_FILENO);
    }
    subprocess_become(invocation->argv, invocation->variables);
}

static bool start(struct subprocess *command, struct invocation invocation, uint64_t deadline_ms)
{
    const sigset_t signals = awaited_signals();
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    *command = (struct subprocess){ .drops_user_signals = invocation.output >= 0 };
    command->shared = mmap(NULL, sizeof *command->shared, PROT_READ | PROT_WRITE,
                           MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    require_memory(command->shared != MAP_FAILED);
    command->shared->deadline_ms = deadline_ms;
    /* If the keeper is killed, we adopt its descendants.  They must not be confused with children
     * that we have already, such as the tee in `holdfast lock NAME -- COMMAND > >(tee log)`. */
    process_tree_init(&command->tree);
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    command->keeper = keeper_start(command->shared, execute, &invocation);
    if (command->keeper < 0) {
        int error = errno;
        munmap(command->shared, sizeof *command->shared);
        return print_failure("cannot start a process: %s", strerror(error));
    }
    command->tree.root = command->keeper;
    return true;
}

bool subprocess_start(struct subprocess *command, char **argv,
                      const struct subprocess_variable *variables, uint64_t deadline_ms)
{
    return start(command, (struct invocation){ argv, variables, -1 }, deadline_ms);
}

bool subprocess_start_into(struct subprocess *command, char **argv, int output,
                           uint64_t deadline_ms)
{
    static const struct subprocess_variable none;
    return start(command, (struct invocation){ argv, &none, output }, deadline_ms);
}

void subprocess_extend(struct subprocess *command, uint64_t deadline_ms)
{
    command->shared->deadline_ms = max_u64(command->shared->deadline_ms, deadline_ms);
}

/* ---- while the command runs */

/* Returns the command's pid, or 0 if it has ended, because the pid may then be reused. */
static pid_t running_pid(const struct subprocess *command)
{
    return command->ended || command->shared->ended ? 0 : command->shared->command;
}

static size_t signal_all(const struct subprocess *command, int signal)
{
    return process_tree_signal(&command->tree, signal, running_pid(command), NULL);
}

static void record_end(struct subprocess *command, int signal, int exit_status)
{
    command->ended = true;
    command->status = signal != 0 ? 128 + signal : exit_status;
    command->interrupted |= signal != 0;
    command->died_of_sigint = signal == SIGINT;
}

/* Reaps our children, and takes over what the keeper has reported. */
static void update(struct subprocess *command)
{
    for (;;) {
        pid_t pid = waitpid(-1, NULL, WNOHANG);
        if (pid <= 0)
            break;
        if (pid == command->keeper) {
            command->keeper = 0;
            command->tree.root = getpid();
        }
    }
    if (!command->ended && command->shared->ended) {
        int how = command->shared->how;
        record_end(command, WIFSIGNALED(how) ? WTERMSIG(how) : 0, WEXITSTATUS(how));
    } else if (!command->ended && command->keeper == 0) {
        record_end(command, SIGKILL, 0); /* The command does not outlive its keeper. */
    }
    command->overdue = command->shared->overdue;
}

/* A terminal sends these signals to its foreground group, but a hang-up first to the session's
 * leader alone.  The group gets it when the leader exits. */
static bool is_from_terminal_to_group(const siginfo_t *info)
{
    int signal = info->si_signo;
    if (info->si_code != SI_KERNEL)
        return false;
    if (signal == SIGHUP || signal == SIGCONT)
        return getsid(0) != getpid();
    return signal == SIGINT || signal == SIGQUIT || signal == SIGWINCH ||
           interrupt_is_stop_signal(signal);
}

/* Returns true if the signal has reached the command's whole group.
 *
 * Any SIGINT stands for Ctrl-C: a shell that gets it alone goes on waiting for its child. */
static bool forward(struct subprocess *command, const siginfo_t *info, pid_t group)
{
    int signal = info->si_signo;
    pid_t pid = running_pid(command);
    sigset_t *early = &command->shared->early;
    bool is_for_group = is_from_terminal_to_group(info) && !sigismember(early, signal);
    sigdelset(early, signal);
    if (group == getpgrp() && is_for_group)
        return true;
    if (group != getpgrp() && (is_for_group || signal == SIGINT))
        return group > 1 && kill(-group, signal) == 0;
    if (pid != 0)
        kill(pid, signal);
    return false;
}

static bool has_signal_in(pid_t pid, enum process_field field, int signal)
{
    return (process_stat(pid, field) >> (signal - 1) & 1) != 0;
}

static void pass_signal(struct subprocess *command, const siginfo_t *info)
{
    int signal = info->si_signo;
    if (command->drops_user_signals && (signal == SIGUSR1 || signal == SIGUSR2))
        return;
    pid_t pid = running_pid(command), group = getpgid(pid); /* ours, for the pid 0 */
    if (group < 0) /* The keeper has just reaped the command. */
        group = getpgrp();
    uint64_t now_ms = clock_boot_ms();
    if (interrupt_is_stop_signal(signal) && !has_signal_in(pid, PROCESS_IGNORED_SIGNALS, signal)) {
        command->stop_signal = signal;
        command->stops_by_default = !has_signal_in(pid, PROCESS_CAUGHT_SIGNALS, signal);
    } else if (signal == SIGCONT) {
        command->stop_signal = 0;
    }
    bool has_reached_group = forward(command, info, group);
    if (!interrupt_is_heeded(signal))
        return;
    command->interruption = signal;
    command->interrupted = true;
    command->is_asked_to_exit |= signal == SIGTERM || signal == SIGINT;
    if (has_reached_group)
        command->group_interruption = (struct sent_signal){ signal, group, now_ms };
}

/* Waits for a signal, and then passes on all that are pending.  Their number is bounded, so that a
 * flood cannot keep the caller from its lock. */
static void pass_signals(struct subprocess *command, uint64_t timeout_ms)
{
    struct timespec timeout = { (time_t)(timeout_ms / 1000), (long)(timeout_ms % 1000) * 1000000 };
    const sigset_t signals = awaited_signals();
    siginfo_t info;
    for (int i = 0; i < NSIG && sigtimedwait(&signals, &info, &timeout) > 0; i++) {
        if (info.si_signo != SIGCHLD)
            pass_signal(command, &info);
        timeout = (struct timespec){ 0 };
    }
    update(command);
}

static void suspend(const struct subprocess *command, int signal)
{
    sigset_t only;
    /* A process may fork just before it is stopped, so repeat until the number of processes no
     * longer changes. */
    size_t stopped = 0, stopped_before;
    do {
        stopped_before = stopped;
        stopped = signal_all(command, SIGSTOP);
    } while (stopped != stopped_before);
    sigemptyset(&only);
    sigaddset(&only, signal);
    raise(signal);
    /* Unblocking delivers the pending signal, so the process stops here until SIGCONT. */
    sigprocmask(SIG_UNBLOCK, &only, NULL);
    sigprocmask(SIG_BLOCK, &only, NULL);
    /* The caller decides whether the command continues, so do not pass on that SIGCONT. */
    sigemptyset(&only);
    sigaddset(&only, SIGCONT);
    sigtimedwait(&only, NULL, &(struct timespec){ 0 });
}

bool subprocess_wait(struct subprocess *command, uint64_t timeout_ms)
{
    pass_signals(command, timeout_ms);
    /* A command with a handler may first restore the terminal, or not stop at all.  We do not wait
     * for one without: outside our group, its group is orphaned, so the kernel drops the signal. */
    bool stops = command->stops_by_default || command->shared->stopped;
    if (command->stop_signal == 0 || !stops || command->ended)
        return false;
    suspend(command, command->stop_signal);
    command->stop_signal = 0;
    update(command);
    return true;
}

void subprocess_continue(const struct subprocess *command)
{
    signal_all(command, SIGCONT);
}

/* ---- stopping */

void subprocess_stop(struct subprocess *command, uint64_t kill_ms)
{
    command->shared->deadline_ms = kill_ms;
    if (command->ended) {
        pass_signals(command, 0); /* We may have seen the end before the Ctrl-C that caused it. */
        if (command->shared->is_alone)
            return;
        process_tree_signal(&command->tree, SIGTERM, 0, &command->group_interruption);
    } else {
        signal_all(command, SIGTERM);
    }
    for (;;) {
        uint64_t now_ms = clock_boot_ms();
        bool is_late = now_ms + POLL_MS >= kill_ms;
        /* Reading /proc is expensive, so do not count while the command itself runs. */
        bool is_empty =
            (is_late || command->ended) && signal_all(command, is_late ? SIGKILL : 0) == 0;
        if (command->ended && (is_empty || now_ms > kill_ms + KILL_WAIT_MS))
            return;
        pass_signals(command, POLL_MS);
    }
}

void subprocess_fini(struct subprocess *command)
{
    ASSERT(command->ended);
    if (command->keeper != 0) {
        kill(command->keeper, SIGKILL);
        waitpid(command->keeper, NULL, 0);
    }
    munmap(command->shared, sizeof *command->shared);
}
