/* interrupt.h - the signals that ask a command to end: SIGINT, SIGTERM, SIGHUP and SIGQUIT.
 *
 * A command catches them if it must clean up first, for example to release a lock or to delete a
 * partial file.  Under nohup(1), SIGHUP stays ignored. */
#ifndef CLI_SESSION_INTERRUPT_H
#define CLI_SESSION_INTERRUPT_H

#include <signal.h>

/* Adds the four signals to `set`, but leaves out SIGHUP if it is being ignored. */
void interrupt_add_signals(sigset_t *set);

/* Returns true if `number` is one of the four, and is not being ignored. */
bool interrupt_is_heeded(int number);
/* Returns true for SIGTSTP, SIGTTIN and SIGTTOU. */
bool interrupt_is_stop_signal(int number);

/* The kernel applies no default action to process 1 of a container.  This function makes the four
 * signals end that process like any other.  Call it once, at the start. */
void interrupt_init(void);

/* interrupt_catch installs `handler` for the four signals, and interrupt_restore puts the previous
 * handlers back.  The calls must not nest. */
void interrupt_catch(void (*handler)(int number));
void interrupt_restore(void);

/* For a handler that cleans up after the first signal: returns true if this signal is a later one,
 * with which the user insists on an exit.  One request can arrive twice, as when timeout(1) signals
 * a process and then its group.  So signals within a second of the first do not count, and neither
 * does SIGHUP, which a closed terminal may repeat later. */
bool interrupt_insists(int number);

/* A handler for interrupt_catch, for a command that cancels its request on the first signal.
 * Cancelling may take a while, so a user who insists ends the process at once. */
void interrupt_cancel(int number);
/* Returns the signal that interrupt_cancel has received, or 0. */
int interrupt_cancelled_by(void);
/* The same as a predicate, for the `cancelled` callbacks of libholdfast. */
bool interrupt_is_cancelled(void *unused);

/* Terminates the process with the signal `number`, so that the parent process sees which signal
 * ended it.  A signal handler may call this function. */
[[noreturn]] void interrupt_exit(int number);

#endif
