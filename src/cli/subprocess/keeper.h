/* keeper.h - a process between us and the user's command, which ends the command's processes when
 * we no longer can.
 *
 *     holdfast lock  ->  keeper  ->  command  ->  its descendants
 *
 * No process can clean up after its own SIGKILL, and PR_SET_PDEATHSIG ends only a direct child.  So
 * the keeper adopts the command's orphans, and kills all its descendants as soon as its parent dies
 * or a deadline passes.
 *
 * The keeper moves to a session of its own.  There it survives a SIGKILL for our whole group, as
 * timeout(1) sends it, and does not count when the kernel decides whether our group is orphaned.
 *
 * A command that signals its parent, as with `kill $PPID`, means us, so the keeper passes that
 * signal on.  It ignores other senders: those that signal all our processes reach us directly. */
#ifndef CLI_SUBPROCESS_KEEPER_H
#define CLI_SUBPROCESS_KEEPER_H

#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

/* Lies in memory that the keeper shares with its parent. */
struct keeper_state {
    _Atomic uint64_t deadline_ms; /* By clock_boot_ms.  The parent writes it. */
    _Atomic pid_t command;
    /* The signals that reached our group before the command ran, which it may have missed.  Once
     * keeper_start has returned, this belongs to the parent. */
    sigset_t early;
    atomic_bool overdue; /* The deadline has passed. */
    atomic_bool stopped; /* The command is suspended.  The parent gets SIGCHLD at each change. */
    /* Once `ended` is true, `how` has the command's status from waitpid, and the parent gets
     * SIGCHLD. */
    atomic_bool ended;
    atomic_int how;
    atomic_bool is_alone; /* Once `ended` is true: the command has left no process behind. */
};

/* Starts a keeper, whose child calls `run`, which must not return.  The child has all signals
 * blocked.  Returns the keeper's pid, or -1 with errno set.  The keeper runs until it is killed, or
 * until the calling process ends. */
pid_t keeper_start(struct keeper_state *state, void (*run)(const void *arg), const void *arg);

#endif
