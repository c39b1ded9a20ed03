/* audit_line.h - what the audit log says of a request. */
#ifndef API_SECURITY_AUDIT_LINE_H
#define API_SECURITY_AUDIT_LINE_H

#include <holdfast/blob.h>
#include <holdfast/json.h>

struct call;

/* Logs a write, an administrative request or a refusal, if there is an audit log.  Call it for
 * every request, before responding. */
void audit_response(struct call *call, int status);
/* Logs that the node has denied the call's operation after the response had begun. */
void audit_stream_refusal(struct call *call);

enum audit_detail {
    AUDIT_FULL,       /* every operation, with its whole keys */
    AUDIT_SHORT_KEYS, /* every operation, with the beginning of each long key */
    AUDIT_BRIEF,      /* the first few operations, and the number of the others */
};

/* A line that is being written. */
struct audit_line {
    struct json json;
    enum audit_detail detail;
    size_t key_bytes_max; /* of the next key, counted with its JSON escapes */
    bool refused;
    bool cut; /* something was truncated */
    bool has_lease;
};

/* Adds a key or a name; truncates a long one. */
void audit_bytes(struct audit_line *line, const char *name, struct slice bytes);
/* Adds the request's lease, unless it is 0 or the line has one. */
void audit_lease(struct audit_line *line, uint64_t lease);

#endif
