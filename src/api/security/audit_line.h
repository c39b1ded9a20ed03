/* audit_line.h - writes a request's line in the audit log, which records which client has changed
 * what, which has read the keys of --audit-reads, and which requests were refused. */
#ifndef API_SECURITY_AUDIT_LINE_H
#define API_SECURITY_AUDIT_LINE_H

#include <base/encoding/json.h>
#include <base/slice.h>

struct call;

/* Decides whether call->op, which the node has completed, has read a prefix of --audit-reads.  If
 * so, the request gets one line: now if it is a watch or its response has begun, and otherwise from
 * audit_response.  Every stored value reaches a handler through an op, so no route can escape.  The
 * node must have an audit log. */
void audit_completed_op(struct call *call);
/* Logs the request if it is a write, an audited read or an administrative request, or was refused.
 * Does nothing if the node has no audit log.  Call this function for every request, just before
 * responding with the HTTP `status`. */
void audit_response(struct call *call, int status);
/* Logs that the node has denied access to a streaming call, such as a watch, whose response had
 * already begun. */
void audit_stream_refusal(struct call *call);

enum audit_detail {
    AUDIT_FULL,       /* The line has every operation, with its complete keys. */
    AUDIT_SHORT_KEYS, /* The line has every operation, but long keys are truncated. */
    AUDIT_BRIEF,      /* The line has the first few operations, and counts the others. */
};

/* A line of the audit log while it is being composed. */
struct audit_line {
    struct json json;
    enum audit_detail detail;
    /* The next key that is added to the line is truncated to this many bytes, measured after JSON
     * escaping. */
    size_t key_bytes_max;
    /* True if the request's status is 401, 403 or 429. */
    bool refused;
    bool is_truncated; /* True if a key was truncated or an item was left out. */
    bool has_lease;
};

/* Adds a JSON member to the audit line.  `name` is the member's name, and `bytes` is its text, such
 * as a key or a path.  The text is truncated to `line->key_bytes_max`. */
void audit_bytes(struct audit_line *line, const char *name, struct slice bytes);
/* Adds the JSON member "lease", unless `lease` is 0 or the line already has that member. */
void audit_lease(struct audit_line *line, uint64_t lease);

#endif
