/* systemd_notify.h - reports to the service manager that started this process, if it wants to know.
 */
#ifndef SERVER_SYSTEMD_NOTIFY_H
#define SERVER_SYSTEMD_NOTIFY_H

#include <stdint.h>

/* Sends one state, such as "READY=1", as sd_notify(3) describes.  Without NOTIFY_SOCKET in the
 * environment it does nothing. */
void systemd_notify(const char *state);
/* Feeds the watchdog if that is due; to be called from the event loop, several times a second. */
void systemd_watchdog(uint64_t now_ms);

#endif
