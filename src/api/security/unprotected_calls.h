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
        uint64_t last_ms; /* when one began or ended */
        char last_from[HTTP_PEER_MAX];
    } without[PROTECTIONS];
};

/* The call lacks this protection, and counts as open until unprotected_calls_end. */
void unprotected_calls_begin(struct call *call, enum protection protection);
void unprotected_calls_end(struct call *call); /* may be repeated */
/* The member "optional" of /status. */
void unprotected_calls_write(struct json *out, const struct call *call);

#endif
