/* tls_files.h - loads the node's certificates and keys, and reloads them when their files
 * change. */
#ifndef SERVER_TLS_FILES_H
#define SERVER_TLS_FILES_H

#include <api/api.h>
#include <base/error_text.h>

#include <stdint.h>

struct event;
struct options;
struct process;

/* The state of the periodic check of the certificate files. */
struct tls_watch {
    struct event *timer;
    /* The monotonic time of the last check of the certificates' expiry dates.  0 forces a check the
     * next time `timer` fires. */
    uint64_t expiry_checked_ms;
    /* True if we have warned that the client port's or the raft port's certificate is expiring, and
     * that certificate has not been renewed since. */
    bool client_expiry_is_logged, peer_expiry_is_logged;
};

/* Reads the certificates and keys into *client_tls and *peer_tls, which must be NULL, and stay so
 * for a port without TLS.  The caller frees both, also after a failure.  Returns false with a
 * message in `why` if a file is unusable. */
bool server_open_tls(const struct options *options, struct tls **client_tls, struct tls **peer_tls,
                     struct error_text *why);

/* Reloads the certificates and keys whose files have changed, or all of them if `force` is set.
 * Adds the outcome to `out`. */
void server_reload_tls(struct process *process, bool force, struct reloaded *out);

/* Logs the certificates that expire soon: once a day, and at the first call after a reload. */
void server_warn_of_expiry(struct process *process);

/* Copies the host part of `address` (HOST:PORT) to `host`, and returns `host`.  The result is ""
 * if the address is invalid. */
const char *server_host_of(const char *address, char host[256]);

#endif
