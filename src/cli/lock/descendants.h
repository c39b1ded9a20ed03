/* descendants.h - all processes that a command has started, directly or not. */
#ifndef CLI_LOCK_DESCENDANTS_H
#define CLI_LOCK_DESCENDANTS_H

#include <stddef.h>
#include <sys/types.h>

/* Before the command starts: its orphans will become children of this process. */
void descendants_adopt(void);

/* Signals all but `except`, and returns how many were reached.  Signal 0 only counts. */
size_t descendants_signal(int signal, pid_t except);

#endif
