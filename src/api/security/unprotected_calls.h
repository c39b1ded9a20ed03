/* unprotected_calls.h - records the requests that lack a protection, such as authentication, and
 * are served only because --optional allows that.  An operator can then see which clients would be
 * refused without the option. */
#ifndef API_SECURITY_UNPROTECTED_CALLS_H
#define API_SECURITY_UNPROTECTED_CALLS_H

#include <holdfast/http.h>
#include <holdfast/json.h>

#include <pthread.h>

struct call;

enum protection { PROTECTION_TLS, PROTECTION_AUTH, PROTECTIONS };

struct unprotected_calls {
    pthread_mutex_t lock;
    struct unprotected_record {
        uint64_t total, open;
        /* When a request without this protection (TLS or a credential) last began or ended. */
        uint64_t last_ms;
        char last_from[HTTP_PEER_MAX];
    } without[PROTECTIONS];
};

/* Records that the call is served without TLS or without a credential.  The call counts as open
 * until unprotected_calls_end. */
void unprotected_calls_begin(struct call *call, enum protection protection);
/* Stops counting the call as open.  It is safe to call this function twice, or for a call that was
 * never counted. */
void unprotected_calls_end(struct call *call);
/* Writes the JSON member "optional" of GET /status.  For each protection (TLS or authentication)
 * that clients may still omit, it reports the number of requests that did so. */
void unprotected_calls_write(struct json *out, const struct call *call);

#endif
