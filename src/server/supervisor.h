/* supervisor.h - reports to the service manager, and waits for its signals. */
#ifndef SERVER_SUPERVISOR_H
#define SERVER_SUPERVISOR_H

#include <stdbool.h>
#include <stdint.h>

/* Reports as sd_notify(3) describes them.  Without NOTIFY_SOCKET in the environment they do
 * nothing. The first two send only what the manager does not have yet, so call them again whenever
 * they apply: a full socket loses a report. */

/* `systemctl start` returns, and a rolling restart goes on to the next member. */
void systemd_ready(void);
/* One line for `systemctl status`. */
void systemd_status(const char *text);
/* The manager then allows this much time for the stop, even if its own timeout is shorter. */
void systemd_stopping(uint64_t within_ms);
/* Feeds the watchdog if that is due; to be called from any event loop, several times a second. */
void systemd_watchdog(uint64_t now_ms);

/* Waiting without an event loop.  The first holds back SIGTERM and SIGINT, and ignores SIGHUP. */
void waiting_begin(void);
/* Sleeps for a second, and feeds the watchdog.  True: SIGTERM or SIGINT has come. */
bool waiting_is_stopped(void);
void waiting_end(void);

/* For a wait that blocks in other modules, while the node has nothing to close.  Between these
 * calls SIGTERM and SIGINT end the process at once with status 0.  SIGHUP stays ignored. */
void exit_on_signal_begin(void);
void exit_on_signal_end(void);

#endif
