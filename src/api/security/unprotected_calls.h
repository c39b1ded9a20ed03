/* unprotected_calls.h - records the requests that are served only because of --optional, so that
 * an operator can see which clients would be refused without it. */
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
        uint64_t last_ms; /* When such a request last began or ended. */
        char last_from[HTTP_PEER_MAX];
    } without[PROTECTIONS];
};

/* Records that the call is served without TLS or without a credential.  The call counts as open
 * until unprotected_calls_end. */
void unprotected_calls_begin(struct call *call, enum protection protection);
/* Stops counting the call as open.  It is safe to call this function twice, or for a call that was
 * never counted. */
void unprotected_calls_end(struct call *call);
/* Writes the JSON member "optional" of GET /status, with the counts for each protection that is
 * optional. */
void unprotected_calls_write(struct json *out, const struct call *call);

#endif
