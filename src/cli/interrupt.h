/* interrupt.h - the signals that ask a command to end: SIGINT, SIGTERM, SIGHUP and SIGQUIT.  A
 * command that holds something gives it up first.  Under nohup(1), SIGHUP stays ignored. */
#ifndef CLI_INTERRUPT_H
#define CLI_INTERRUPT_H

#include <signal.h>

/* Adds them to the set. */
void interrupt_add_signals(sigset_t *set);

/* Sets their handler until interrupt_restore.  The calls do not nest. */
void interrupt_catch(void (*handler)(int number));
void interrupt_restore(void);

/* Ends the process by this signal, so that its parent sees the cause.  Safe in a handler. */
_Noreturn void interrupt_exit(int number);

#endif
