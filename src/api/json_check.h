/* json_check.h - strict RFC 8259 validation, plus our own limits. */
#ifndef API_JSON_CHECK_H
#define API_JSON_CHECK_H

#include "problem.h"

enum {
    JSON_DEPTH_MAX = 16,
    JSON_VALUES_MAX = 16 * 1024, /* a full batch needs half of it */
};

/* Exactly one value, valid UTF-8, no escaped NUL (cJSON cannot hold it), within the two bounds
 * above; only white space around it. */
bool json_check(struct slice body, struct problem *problem);

#endif
