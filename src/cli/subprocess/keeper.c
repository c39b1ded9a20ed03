/* keeper.c - starts the keeper and the command, and runs the keeper's loop.  The keeper never
 * prints, so nothing can block it. */
#include <cli/subprocess/keeper.h>

#include <base/arithmetic.h>
#include <base/os/clock.h>
#include <base/os/descriptors.h>
#include <cli/subprocess/process_stat.h>
#include <cli/subprocess/process_tree.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
    /* The longest sleep.  The deadline counts the time for which the machine is suspended, but a
     * sleep does not. */
    CHECK_MS = 250,
    KILL_EVERY_MS = 10,
    /* Limits the wait for a process that is stuck in the kernel.  Its SIGKILL stays pending. */
    KILL_ROUNDS_MAX = 100,
};

static void reap_children(struct keeper_state *state, pid_t parent)
{
    for (;;) {
        int how;
        pid_t pid = waitpid(-1, &how, WNOHANG | WUNTRACED | WCONTINUED);
        if (pid <= 0)
            return;
        if (pid != state->command || state->ended)
            continue;
        siginfo_t info;
        state->is_alone = waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) != 0;
        state->how = how;
        state->stopped = WIFSTOPPED(how);
        state->ended = WIFEXITED(how) || WIFSIGNALED(how);
        if (getppid() == parent)
            kill(parent, SIGCHLD);
    }
}

/* A process may fork just before it is killed, so repeat until none is left. */
static void kill_descendants(struct keeper_state *state, const struct process_tree *tree,
                             pid_t parent)
{
    for (int round = 0; round < KILL_ROUNDS_MAX; round++) {
        if (process_tree_signal(tree, SIGKILL, state->ended ? 0 : state->command, NULL) == 0)
            return;
        nanosleep(&(struct timespec){ 0, KILL_EVERY_MS * 1000000L }, NULL);
        reap_children(state, parent);
    }
}

/* A sender that has already exited, such as kill(1) in a script, can no longer be traced.  It
 * counts too, because a lost signal is worse than a repeated one. */
static bool is_from_job(const struct keeper_state *state, const struct process_tree *tree,
                        const siginfo_t *info)
{
    pid_t sender = info->si_pid;
    if (info->si_code > SI_USER || sender <= 0)
        return false;
    return sender == state->command || process_tree_has(tree, sender) ||
           (kill(sender, 0) != 0 && errno == ESRCH);
}

[[noreturn]] static void keep(struct keeper_state *state, pid_t parent)
{
    const struct process_tree tree = { .root = getpid() };
    sigset_t all;
    sigfillset(&all);
    while (getppid() == parent) {
        reap_children(state, parent);
        uint64_t now_ms = clock_boot_ms(), left_ms = saturating_sub(state->deadline_ms, now_ms);
        if (left_ms == 0) {
            state->overdue = true;
            kill_descendants(state, &tree, parent);
        }
        uint64_t wait_ms = left_ms == 0 ? CHECK_MS : min_u64(left_ms, CHECK_MS);
        siginfo_t info;
        int signal = sigtimedwait(&all, &info, &(struct timespec){ 0, (long)wait_ms * 1000000 });
        if (signal > 0 && is_from_job(state, &tree, &info) && getppid() == parent)
            kill(parent, signal);
    }
    kill_descendants(state, &tree, parent);
    _exit(0);
}

/* Waits until every process has closed the writing end of the pipe. */
static void await_keeper(const int ready[2])
{
    char byte;
    close(ready[1]);
    descriptors_read(ready[0], &byte, 1);
    close(ready[0]);
}

/* Whoever kills holdfast by name must not kill the keeper too.  pkill, killall and pidof look at a
 * process's name, its arguments and its executable.
 *
 * libbsd's setproctitle would have to copy the environment at the start of every command. */
static void change_name(void)
{
    static const char name[] = "job-keeper";
    prctl(PR_SET_NAME, name);
    char *arguments = program_invocation_name;
    uint64_t at = (uintptr_t)arguments, end = process_stat(getpid(), PROCESS_ARGUMENTS_END);
    if (process_stat(getpid(), PROCESS_ARGUMENTS_START) <= at && at < end) {
        memset(arguments, 0, (size_t)(end - at));
        snprintf(arguments, (size_t)(end - at), "%s", name);
    }
    prctl(PR_SET_DUMPABLE, 0); /* Now only root can read the link /proc/PID/exe. */
}

/* Exits with an errno value if the command's process cannot be created. */
[[noreturn]] static void become_keeper(struct keeper_state *state, pid_t parent, const int ready[2],
                                       void (*run)(const void *arg), const void *arg)
{
    pid_t keeper = getpid();
    sigset_t all;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, NULL);
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    prctl(PR_SET_PDEATHSIG, SIGCHLD);
    pid_t command = fork();
    if (command < 0)
        _exit(errno);
    if (command == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        await_keeper(ready);
        if (getppid() != keeper)
            raise(SIGKILL);
        run(arg);
    }
    state->command = command;
    setsid();
    sigpending(&state->early);
    change_name();
    close(ready[1]);
#ifdef SYS_close_range
    /* Our copies would keep the parent's connections open after it has closed them. */
    syscall(SYS_close_range, 0U, ~0U, 0U);
#endif
    keep(state, parent);
}

pid_t keeper_start(struct keeper_state *state, void (*run)(const void *arg), const void *arg)
{
    int ready[2], how = 0;
    if (pipe2(ready, O_CLOEXEC) != 0)
        return -1;
    pid_t parent = getpid(), keeper = fork();
    int error = errno;
    if (keeper == 0)
        become_keeper(state, parent, ready, run, arg);
    /* The keeper knows only the signals since its fork.  We look before the command can run. */
    sigset_t early;
    sigpending(&early);
    await_keeper(ready);
    sigorset(&state->early, &state->early, &early);
    if (state->command != 0)
        return keeper;
    if (keeper > 0 && waitpid(keeper, &how, 0) == keeper)
        error = WIFEXITED(how) ? WEXITSTATUS(how) : EINTR;
    errno = error;
    return -1;
}
