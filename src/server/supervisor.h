/* supervisor.h - reports to the service manager, and waits for its signals. */
#ifndef SERVER_SUPERVISOR_H
#define SERVER_SUPERVISOR_H

#include <stdbool.h>
#include <stdint.h>

/* Sends one state, such as "READY=1", as sd_notify(3) describes.  Without NOTIFY_SOCKET in the
 * environment it does nothing. */
void systemd_notify(const char *state);
/* Feeds the watchdog if that is due; to be called from the event loop, several times a second. */
void systemd_watchdog(uint64_t now_ms);

/* Waiting without an event loop.  The first holds back SIGTERM and SIGINT, and ignores SIGHUP. */
void waiting_begin(void);
/* Sleeps for a second, and feeds the watchdog.  True: SIGTERM or SIGINT has come. */
bool waiting_is_stopped(void);
void waiting_end(void);

#endif
