/* parameters.h - query parameters and conditional headers, from text to values. */
#ifndef API_PARAMETERS_H
#define API_PARAMETERS_H

#include "problem.h"

#include <holdfast/http.h>
#include <holdfast/node.h>

/* Each parameter is a bit; a route names those that it takes.  An enum would hold only 31. */
#define PARAM_TIMEOUT (UINT64_C(1) << 0)
#define PARAM_REDIRECT (UINT64_C(1) << 1)
#define PARAM_CONSISTENCY (UINT64_C(1) << 2)
#define PARAM_MAX_STALE (UINT64_C(1) << 3)
#define PARAM_MIN_REVISION (UINT64_C(1) << 4)
#define PARAM_IF_REVISION (UINT64_C(1) << 5)
#define PARAM_KEY (UINT64_C(1) << 6)
#define PARAM_RAW (UINT64_C(1) << 7)
#define PARAM_PREFIX (UINT64_C(1) << 8)
#define PARAM_START (UINT64_C(1) << 9)
#define PARAM_END (UINT64_C(1) << 10)
#define PARAM_LIMIT (UINT64_C(1) << 11)
#define PARAM_CURSOR (UINT64_C(1) << 12)
#define PARAM_KEYS_ONLY (UINT64_C(1) << 13)
#define PARAM_ORDER (UINT64_C(1) << 14)
#define PARAM_COUNT_ONLY (UINT64_C(1) << 15)
#define PARAM_VERBOSE (UINT64_C(1) << 16)
#define PARAM_FORCE (UINT64_C(1) << 17)
#define PARAM_FROM_REVISION (UINT64_C(1) << 18)
#define PARAM_PREVIOUS (UINT64_C(1) << 19)
#define PARAM_HEARTBEAT (UINT64_C(1) << 20)
#define PARAM_WAIT (UINT64_C(1) << 21)
#define PARAM_TTL (UINT64_C(1) << 22)
#define PARAM_LEASE (UINT64_C(1) << 23)
#define PARAM_REVISION (UINT64_C(1) << 24)
#define PARAM_INITIAL (UINT64_C(1) << 25)
#define PARAM_IDEMPOTENCY (UINT64_C(1) << 26) /* idempotency_window, and an Idempotency-Key */
#define PARAM_AT (UINT64_C(1) << 27)
#define PARAM_SERIALIZABLE (UINT64_C(1) << 28)
#define PARAM_EXCLUDE (UINT64_C(1) << 29) /* may be repeated: see http_request_query_has */
#define PARAM_TIMELINE (UINT64_C(1) << 30)
#define PARAM_DELIMITER (UINT64_C(1) << 31)
#define PARAM_MATCH (UINT64_C(1) << 32)

#define PARAMS_FORWARDED (PARAM_TIMEOUT | PARAM_REDIRECT)
#define PARAMS_WRITE (PARAMS_FORWARDED | PARAM_IDEMPOTENCY)
#define PARAMS_READ (PARAMS_FORWARDED | PARAM_CONSISTENCY | PARAM_MAX_STALE | PARAM_MIN_REVISION)
#define PARAMS_PAST (PARAM_REVISION | PARAM_AT)
#define PARAMS_LIST                                                                                \
    (PARAM_PREFIX | PARAM_START | PARAM_END | PARAM_LIMIT | PARAM_CURSOR | PARAM_KEYS_ONLY |       \
     PARAM_ORDER | PARAM_COUNT_ONLY | PARAM_DELIMITER | PARAM_MATCH | PARAMS_PAST)
#define PARAMS_HISTORY (PARAM_KEY | PARAM_PREFIX | PARAM_LIMIT | PARAM_CURSOR | PARAM_KEYS_ONLY)
#define PARAMS_WATCH                                                                               \
    (PARAM_KEY | PARAM_PREFIX | PARAM_START | PARAM_END | PARAM_FROM_REVISION | PARAM_PREVIOUS |   \
     PARAM_HEARTBEAT | PARAM_WAIT | PARAM_INITIAL | PARAM_KEYS_ONLY | PARAM_TIMELINE | PARAM_MATCH)

struct parameter_defaults {
    atomic_uint timeout_ms, timeout_max_ms; /* may change while other threads read them */
    bool redirect;
    atomic_uint idempotency_window_ms;
};

struct parameters {
    uint64_t given; /* parameter bits */
    uint32_t timeout_ms;
    bool redirect, raw, keys_only, count_only, descending, verbose, force, serializable;
    enum consistency consistency;
    uint64_t max_stale_ms; /* UINT64_MAX: any age */
    uint64_t min_revision;
    uint64_t if_revision;
    uint64_t ttl_ms, lease;                       /* 0: not given */
    struct slice key, prefix, start, end, cursor; /* borrowed from the request */
    struct slice delimiter, match;                /* the same; size 0: not given */
    uint32_t limit;
    uint64_t from_revision, timeline;
    uint64_t revision; /* of the state that is read; 0: the latest */
    struct when at;    /* the same; call_prepare passes it on */
    bool previous, initial;
    bool keep_ttl; /* ttl=keep, on a PUT */
    uint32_t heartbeat_ms, wait_ms;
    uint64_t idempotency_window_ms;
};

/* Parses the request's query.  False: an unknown parameter, an invalid value, or two that
 * contradict each other. */
bool parameters_parse(const struct http_request *request, uint64_t accepted,
                      const struct parameter_defaults *defaults, struct parameters *out,
                      struct problem *problem);

bool parameters_read_ttl(struct slice text, uint64_t *ms); /* within the limits of a lease */

/* An ETag is a revision in double quotes.  Where one URL has two forms, the raw one's ends so. */
#define ETAG_RAW_END "-raw\""

/* The condition of a write, from If-Match, If-None-Match and ?if_revision; at most one of a kind,
 * and all that are given must agree. */
bool parameters_condition(const struct http_request *request, const struct parameters *parameters,
                          struct kv_op *op, struct problem *problem);

/* A checksum of the values of the parameters in `bits`, independent of their order. */
uint64_t parameters_checksum(const struct http_request *request, uint64_t bits);

extern const char *const consistency_names[]; /* by enum consistency */
/* The name of one parameter bit; NULL if unknown. */
const char *parameters_name(uint64_t bit);

#endif
