/* waiting.h - waiting without an event loop, until a signal stops the process. */
#ifndef SERVER_WAITING_H
#define SERVER_WAITING_H

#include <stdbool.h>

/* Holds back SIGTERM and SIGINT, and ignores SIGHUP. */
void waiting_begin(void);
/* Sleeps for a second, and feeds the watchdog.  True: SIGTERM or SIGINT has come. */
bool waiting_is_stopped(void);
void waiting_end(void);

#endif
