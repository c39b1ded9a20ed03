/* curl_handles.h - creates and frees the libcurl handles of a `struct connection`. */
#ifndef CLIENT_CURL_HANDLES_H
#define CLIENT_CURL_HANDLES_H

#include <curl/curl.h>
#include <stdint.h>

/* A set of libcurl handles, which only one library call uses at a time.  The handles keep sockets
 * to several nodes open between calls. */
struct connection {
    CURL *curl;
    CURLM *multi; /* libcurl keeps the open sockets in this multi handle. */
    /* The value of fork_generation() at creation.  If the current value differs, this process is a
     * forked child, and the sockets belong to its parent. */
    unsigned generation;
    /* When the last request on this connection ended, or 0 if there was none yet. */
    uint64_t used_ms;
    struct connection *next;
};

/* Returns a connection that has no open socket yet, or NULL if memory ran out. */
struct connection *curl_handles_new(void);
/* Closes the connection's sockets and frees it.  Does nothing if `connection` is NULL. */
void curl_handles_free(struct connection *connection);

#endif
