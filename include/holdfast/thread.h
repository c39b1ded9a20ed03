/* thread.h - threads with signals blocked; the main loop handles signals. */
#ifndef HOLDFAST_THREAD_H
#define HOLDFAST_THREAD_H

#include <pthread.h>
#include <stdbool.h>

/* `name` (up to 15 characters) is what the system shows.  False: the thread could not be
 * created. */
bool thread_start(pthread_t *thread, const char *name, void *(*run)(void *arg), void *arg);

#endif
