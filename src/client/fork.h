/* fork.h - lets a child process keep using the library after fork(2), without disturbing the
 * parent's connections. */
#ifndef CLIENT_FORK_H
#define CLIENT_FORK_H

#include <client/outgoing_request.h>
#include <holdfast/client.h>

#include <curl/curl.h>

/* Registers the pthread_atfork handlers.  Call it once per process.  Returns false if memory ran
 * out. */
bool fork_init(void);
void fork_add_handle(struct holdfast *db);
void fork_remove_handle(struct holdfast *db);
/* Between fork_block and fork_allow, a fork(2) by another thread has to wait.  Put these calls
 * around each use of libcurl that may touch TLS or a socket.  They must not nest.  While forks are
 * blocked, the thread must not wait for anything, or run the application's callbacks. */
void fork_block(void);
void fork_allow(void);
/* Runs a transfer like curl_easy_perform, but lets other threads fork while it waits for the
 * network.  `cancel` may be NULL.  The transfer times out at `*deadline_ms`, which its callbacks
 * may postpone. */
CURLcode fork_perform(CURLM *multi, CURL *curl, const struct cancel *cancel,
                      const uint64_t *deadline_ms);
/* Returns a counter that increases in the child at each fork.  An object stores the value when it
 * is created, and fork_is_inherited later checks whether the object comes from the parent. */
unsigned fork_generation(void);

static inline bool fork_is_inherited(unsigned generation)
{
    return generation != fork_generation();
}

#endif
