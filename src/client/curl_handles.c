/* curl_handles.c - creates and frees the libcurl handles of a connection.
 *
 * libcurl may hold locks of the TLS library while it creates or frees a handle.  If another thread
 * forked at that moment, the locks would stay locked forever in the child.  So these functions make
 * fork() wait. */
#include <client/curl_handles.h>

#include <client/fork.h>

#include <stdlib.h>

enum {
    /* Each `struct connection` keeps at most this many sockets open, to different nodes. */
    SOCKETS_IDLE_MAX = 5,
};

void curl_handles_free(struct connection *connection)
{
    if (connection == NULL)
        return;
    fork_block();
    curl_easy_cleanup(connection->curl);
    curl_multi_cleanup(connection->multi);
    fork_allow();
    free(connection);
}

struct connection *curl_handles_new(void)
{
    struct connection *connection = calloc(1, sizeof(*connection));
    if (connection == NULL)
        return NULL;
    fork_block();
    connection->curl = curl_easy_init();
    connection->multi = curl_multi_init();
    connection->generation = fork_generation();
    fork_allow();
    if (connection->curl == NULL || connection->multi == NULL) {
        curl_handles_free(connection);
        return NULL;
    }
    curl_multi_setopt(connection->multi, CURLMOPT_MAXCONNECTS, (long)SOCKETS_IDLE_MAX);
    return connection;
}
