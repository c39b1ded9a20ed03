/* json_scan.h - the scanner that reads every JSON body before, or instead of, cJSON.
 *
 * It accepts RFC 8259 in valid UTF-8, without an escaped NUL (cJSON cannot hold it), within the two
 * limits below. */
#ifndef API_JSON_SCAN_H
#define API_JSON_SCAN_H

#include "problem.h"

struct cJSON;

enum {
    JSON_DEPTH_MAX = 16,
    JSON_VALUES_MAX = 96 * 1024, /* enough for a full batch with all members */
};

/* Validates a body of exactly one value, with only white space around it. */
bool json_scan_body(struct slice body, struct problem *problem);

/* Validates and parses the first of several values, and removes it from `text`.  Numbers become
 * strings, because cJSON rounds those above 2^53.  NULL: `problem` says why. */
struct cJSON *json_scan_next(struct slice *text, struct problem *problem);

/* A 64-bit integer that was sent as a string. */
bool json_read_signed(const char *text, int64_t *out);

/* ---- single tokens, for fast paths that read a frequent body without building a tree
 *
 * Each function skips white space first.  After a mismatch, leave the body to the general parser,
 * which reports any error. */

struct json_scan {
    const unsigned char *at, *end;
};

static inline struct json_scan json_scan_of(struct slice body)
{
    const unsigned char *bytes = body.size > 0 ? body.data : "";
    return (struct json_scan){ bytes, bytes + body.size };
}

static inline bool json_scan_at_end(struct json_scan *s)
{
    while (s->at < s->end && (*s->at == ' ' || *s->at == '\n' || *s->at == '\r' || *s->at == '\t'))
        s->at++;
    return s->at == s->end;
}

/* Consumes `c` if it is next. */
static inline bool json_scan_char(struct json_scan *s, char c)
{
    if (json_scan_at_end(s) || *s->at != c)
        return false;
    s->at++;
    return true;
}

/* A string without escapes, borrowed from the body. */
bool json_scan_plain(struct json_scan *s, struct slice *out);

/* This member name and its colon. */
static inline bool json_scan_name(struct json_scan *s, const char *name)
{
    struct slice found;
    return json_scan_plain(s, &found) && slice_equal(found, slice_text(name)) &&
           json_scan_char(s, ':');
}

#endif
