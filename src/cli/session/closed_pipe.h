/* closed_pipe.h - ends the process as soon as nothing reads its standard output any more.
 *
 * A program normally learns that a pipe is closed when its next write fails.  But a watch may have
 * nothing to write for hours, and `holdfast watch | head -n 1` would hang for that long. */
#ifndef CLI_SESSION_CLOSED_PIPE_H
#define CLI_SESSION_CLOSED_PIPE_H

#include <pthread.h>

struct closed_pipe_monitor {
    pthread_t thread;
    int stop_fd; /* An eventfd that ends the thread, or -1 if there is no thread. */
};

/* Until closed_pipe_monitor_end, the process exits when the reader of its standard output closes
 * the pipe or socket.  The exit status is the same as after a failed write.  Does nothing if
 * standard output is a file or a terminal. */
void closed_pipe_monitor_begin(struct closed_pipe_monitor *monitor);
void closed_pipe_monitor_end(struct closed_pipe_monitor *monitor);
/* Returns true if nothing reads standard output any more. */
bool closed_pipe_is_closed(void);

#endif
