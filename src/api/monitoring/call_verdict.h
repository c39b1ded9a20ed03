/* call_verdict.h - says what a request was, and how it has ended.  The counters, the clients'
 * accounts and the metrics all take this one verdict, so they agree, whichever API was used. */
#ifndef API_MONITORING_CALL_VERDICT_H
#define API_MONITORING_CALL_VERDICT_H

#include <api/http_worker.h>
#include <base/overload.h>

enum call_ending {
    ENDING_SERVED,     /* Also with an answer such as "no such key" or "the lock is held". */
    ENDING_REDIRECTED, /* The node that serves the request counts it. */
    /* The remaining endings are failures, and the last two are refusals. */
    ENDING_FAILED,
    ENDING_DENIED, /* The client lacks a valid credential, or a permission. */
    ENDING_LIMITED,
};

struct call_verdict {
    enum route_class class;
    enum call_ending ending;
    const struct limit_name *refused_by; /* NULL without a refusal, or if its limit has no name. */
    bool is_monitoring; /* True for a request that only asks how the cluster is doing. */
};

/* `status` is the HTTP status of the response.  call->rest_status replaces it, unless that is 0. */
struct call_verdict call_verdict_of(const struct call *call, int status);

#endif
