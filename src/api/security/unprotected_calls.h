/* unprotected_calls.h - records the requests that would normally be refused, for example because
 * they are not authenticated, but are served because the flag --optional waives that requirement.
 * An operator can then see which clients would be refused without the flag. */
#ifndef API_SECURITY_UNPROTECTED_CALLS_H
#define API_SECURITY_UNPROTECTED_CALLS_H

#include <base/encoding/json.h>
#include <http/http.h>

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
/* Removes the call from the count of calls in progress that lack TLS or a credential.  It is safe
 * to use this function twice, or on a call that was never counted. */
void unprotected_calls_end(struct call *call);
/* Writes the object "optional" of GET /status.  If TLS is optional for clients, the object reports
 * how many requests came without TLS.  If authentication is optional, it reports how many came
 * without a credential. */
void unprotected_calls_write(struct json *out, const struct call *call);

#endif
