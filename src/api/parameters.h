/* parameters.h - query parameters and conditional headers, from text to values. */
#ifndef API_PARAMETERS_H
#define API_PARAMETERS_H

#include "problem.h"

#include <holdfast/http.h>
#include <holdfast/node.h>

#include <stdatomic.h>
#include <stdint.h>

/* Each parameter is a bit; a route names those that it takes. */
enum parameter_bit {
    PARAM_TIMEOUT = 1 << 0,
    PARAM_REDIRECT = 1 << 1,
    PARAM_CONSISTENCY = 1 << 2,
    PARAM_MAX_STALE = 1 << 3,
    PARAM_MIN_REVISION = 1 << 4,
    PARAM_IF_REVISION = 1 << 5,
    PARAM_KEY = 1 << 6,
    PARAM_RAW = 1 << 7,
    PARAM_PREFIX = 1 << 8,
    PARAM_START = 1 << 9,
    PARAM_END = 1 << 10,
    PARAM_LIMIT = 1 << 11,
    PARAM_CURSOR = 1 << 12,
    PARAM_KEYS_ONLY = 1 << 13,
    PARAM_ORDER = 1 << 14,
    PARAM_COUNT_ONLY = 1 << 15,
    PARAM_VERBOSE = 1 << 16,
    PARAM_FORCE = 1 << 17,
    PARAM_FROM_REVISION = 1 << 18,
    PARAM_PREVIOUS = 1 << 19,
    PARAM_HEARTBEAT = 1 << 20,
    PARAM_WAIT = 1 << 21,
    PARAM_TTL = 1 << 22,
    PARAM_LEASE = 1 << 23,
    PARAM_REVISION = 1 << 24,
    PARAM_INITIAL = 1 << 25,
    PARAM_IDEMPOTENCY = 1 << 26, /* idempotency_window; the route takes an Idempotency-Key */
    PARAM_AT = 1 << 27,
    PARAM_SERIALIZABLE = 1 << 28,
    PARAM_EXCLUDE = 1 << 29, /* may be repeated: see http_request_query_has */
    PARAM_TIMELINE = 1 << 30,

    PARAMS_FORWARDED = PARAM_TIMEOUT | PARAM_REDIRECT,
    PARAMS_WRITE = PARAMS_FORWARDED | PARAM_IDEMPOTENCY,
    PARAMS_READ = PARAMS_FORWARDED | PARAM_CONSISTENCY | PARAM_MAX_STALE | PARAM_MIN_REVISION,
    PARAMS_PAST = PARAM_REVISION | PARAM_AT,
    PARAMS_LIST = PARAM_PREFIX | PARAM_START | PARAM_END | PARAM_LIMIT | PARAM_CURSOR |
                  PARAM_KEYS_ONLY | PARAM_ORDER | PARAM_COUNT_ONLY | PARAMS_PAST,
    PARAMS_HISTORY = PARAM_KEY | PARAM_PREFIX | PARAM_LIMIT | PARAM_CURSOR | PARAM_KEYS_ONLY,
    PARAMS_WATCH = PARAM_KEY | PARAM_PREFIX | PARAM_START | PARAM_END | PARAM_FROM_REVISION |
                   PARAM_PREVIOUS | PARAM_HEARTBEAT | PARAM_WAIT | PARAM_INITIAL | PARAM_KEYS_ONLY |
                   PARAM_TIMELINE,
};

struct parameter_defaults {
    atomic_uint timeout_ms, timeout_max_ms; /* may change while other threads read them */
    bool redirect;
    atomic_uint idempotency_window_ms;
};

struct parameters {
    uint32_t given; /* parameter bits */
    uint32_t timeout_ms;
    bool redirect, raw, keys_only, count_only, descending, verbose, force, serializable;
    enum consistency consistency;
    uint64_t max_stale_ms; /* UINT64_MAX: any age */
    uint64_t min_revision;
    uint64_t if_revision;
    uint64_t ttl_ms, lease;                       /* 0: not given */
    struct slice key, prefix, start, end, cursor; /* borrowed from the request */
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
bool parameters_parse(const struct http_request *request, uint32_t accepted,
                      const struct parameter_defaults *defaults, struct parameters *out,
                      struct problem *problem);

/* An ETag is a revision in double quotes.  Where one URL has two forms, the raw one's ends so. */
#define ETAG_RAW_END "-raw\""

/* The condition of a write, from If-Match, If-None-Match and ?if_revision; at most one of a kind,
 * and all that are given must agree. */
bool parameters_condition(const struct http_request *request, const struct parameters *parameters,
                          struct kv_op *op, struct problem *problem);

/* A checksum of the values of the parameters in `bits`, independent of their order. */
uint64_t parameters_checksum(const struct http_request *request, uint32_t bits);

/* The name of one parameter bit; NULL if unknown. */
const char *parameters_name(uint32_t bit);

#endif
