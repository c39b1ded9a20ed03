/* closed_pipe.c - ends the process when the reader of its standard output closes the pipe.  A
 * separate thread waits for that, because the main thread is blocked in a call of the client
 * library. */
#include <cli/session/closed_pipe.h>

#include <base/config/command_line.h>
#include <base/os/thread.h>

#include <errno.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <unistd.h>

static void *await_close(void *arg)
{
    const struct closed_pipe_monitor *monitor = arg;
    /* poll reports POLLERR and POLLHUP even if no event is requested. */
    struct pollfd fds[] = { { .fd = STDOUT_FILENO }, { .fd = monitor->stop_fd, .events = POLLIN } };
    while (poll(fds, 2, -1) < 0 && errno == EINTR)
        ;
    if (fds[0].revents & (POLLERR | POLLHUP))
        _exit(COMMAND_FAILED);
    return NULL;
}

void closed_pipe_monitor_begin(struct closed_pipe_monitor *monitor)
{
    struct stat output;
    monitor->stop_fd = -1;
    if (fstat(STDOUT_FILENO, &output) != 0 ||
        !(S_ISFIFO(output.st_mode) || S_ISSOCK(output.st_mode)))
        return;
    /* A failure to create the eventfd or the thread is ignored.  The command then notices a closed
     * pipe only later, when its next write to standard output fails. */
    monitor->stop_fd = eventfd(0, EFD_CLOEXEC);
    if (monitor->stop_fd >= 0 &&
        !thread_start(&monitor->thread, "closed-pipe", await_close, monitor)) {
        close(monitor->stop_fd);
        monitor->stop_fd = -1;
    }
}

void closed_pipe_monitor_end(struct closed_pipe_monitor *monitor)
{
    if (monitor->stop_fd < 0)
        return;
    eventfd_write(monitor->stop_fd, 1);
    pthread_join(monitor->thread, NULL);
    close(monitor->stop_fd);
}

bool closed_pipe_is_closed(void)
{
    return poll(&(struct pollfd){ .fd = STDOUT_FILENO }, 1, 0) > 0;
}
