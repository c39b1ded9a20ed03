/* subprocess.h - runs a command of the user, passes signals on to it, and stops it together with
 * all its descendants.  They are also killed if this process dies, or misses a deadline (keeper.h).
 *
 *     subprocess_start(&command, ...)
 *     while (!command.ended && we still want it to run)
 *         if (subprocess_wait(&command, 250))
 *             subprocess_continue(&command);
 *     subprocess_stop(&command, ...), unless it has ended and its descendants may stay
 *     subprocess_fini(&command)
 *
 * Only the main thread may call these functions, and for one command at a time.  Other threads must
 * block all signals.  All times are those of clock_boot_ms. */
#ifndef CLI_SUBPROCESS_SUBPROCESS_H
#define CLI_SUBPROCESS_SUBPROCESS_H

#include <cli/subprocess/process_tree.h>

#include <signal.h>
#include <stdint.h>
#include <sys/types.h>

/* The exit statuses that a shell gives in these cases. */
enum { SUBPROCESS_CANNOT_RUN = 126, SUBPROCESS_NOT_FOUND = 127 };

static inline bool subprocess_could_not_start(int status)
{
    return status == SUBPROCESS_CANNOT_RUN || status == SUBPROCESS_NOT_FOUND;
}

struct keeper_state;

struct subprocess {
    bool ended; /* The command's own process has exited.  Its descendants may still run. */
    int status; /* Once it has ended: its exit status, or 128 plus the signal that killed it. */
    bool died_of_sigint;
    bool interrupted; /* A signal has killed the command, or `interruption` is set. */
    bool overdue;     /* The keeper has killed the command, because the deadline had passed. */
    /* The last of the signals in interrupt.h that has arrived, unless this process ignores it.  The
     * command may well survive it: SIGHUP often means "reload", and SIGQUIT "dump your threads". */
    int interruption;
    bool is_asked_to_exit; /* One of those signals was SIGTERM or SIGINT. */

    /* The rest is private. */
    pid_t keeper; /* 0 once it has exited. */
    struct keeper_state *shared;
    struct process_tree tree;
    int stop_signal;       /* It has arrived, and this process has not yet stopped for it. */
    bool stops_by_default; /* The command does not catch `stop_signal`. */
    bool drops_user_signals;
    struct sent_signal group_interruption;
};

struct subprocess_variable {
    const char *name, *value;
};

/* Returns true if this process has a terminal that has not hung up. */
bool subprocess_has_terminal(void);

/* Returns 0 if `program` names an executable file, as execvp(3) searches for it.  Otherwise prints
 * an error, and returns the status with which the command would end. */
int subprocess_find(const char *program);

/* Starts the command with our environment plus `variables`, which ends with a NULL name.  Its
 * processes get SIGKILL at `deadline_ms`, which may be UINT64_MAX.  Prints an error and returns
 * false if no process can be created.  Blocks the signals that we pass on, and leaves them blocked.
 */
bool subprocess_start(struct subprocess *command, char **argv,
                      const struct subprocess_variable *variables, uint64_t deadline_ms);
/* Like subprocess_start, but the command has no input, both its outputs go to `output`, and SIGUSR1
 * and SIGUSR2 are not passed on. */
bool subprocess_start_into(struct subprocess *command, char **argv, int output,
                           uint64_t deadline_ms);
/* Like subprocess_start, but the command takes the place of this process. */
[[noreturn]] void subprocess_become(char **argv, const struct subprocess_variable *variables);
/* Moves the deadline to `deadline_ms`, if that is later. */
void subprocess_extend(struct subprocess *command, uint64_t deadline_ms);

/* Waits up to `timeout_ms` for the command's end or for signals, which it passes on.  Another
 * thread ends the wait by sending SIGCHLD to this process.
 *
 * If a signal such as Ctrl-Z stops the command, its descendants and this process stop too.  When
 * this process continues, the function returns true, and the others stay stopped until
 * subprocess_continue. */
bool subprocess_wait(struct subprocess *command, uint64_t timeout_ms);
void subprocess_continue(const struct subprocess *command);

/* Sends SIGTERM to the command's processes, and SIGKILL to those that are left at `kill_ms`.
 * Returns when they have ended.
 *
 * Many programs skip their cleanup at a second signal.  So if the command has ended, a process that
 * has already been interrupted with its whole group, as by Ctrl-C, gets no SIGTERM. */
void subprocess_stop(struct subprocess *command, uint64_t kill_ms);
/* The command must have ended.  Processes that it has left behind keep running. */
void subprocess_fini(struct subprocess *command);

#endif
