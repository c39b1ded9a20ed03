/* guard.h - rejects requests that evhttp would misread; pure. */
#ifndef HTTP_REQUEST_GUARD_H
#define HTTP_REQUEST_GUARD_H

#include <holdfast/http.h>

enum {
    TARGET_SIZE_MAX = 96 * 1024, /* a list's query: three percent-encoded keys and a cursor */
    REQUEST_LINE_MAX = TARGET_SIZE_MAX + 32,
    HEADER_COUNT_MAX = 256, /* evhttp allocates about 100 bytes for each, however short */
};

/* Why a request is refused; `status` 0: it is not. */
struct refusal {
    int status;
    const char *code;
    char message[HTTP_MESSAGE_MAX];
};

/* Returns false, so that a parser can `return refusal_set(...)`. */
bool refusal_set(struct refusal *refusal, int status, const char *code, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Sets 400 bad_request; returns false. */
bool refusal_bad(struct refusal *refusal, const char *sentence);

/* What the limits and deadlines need to know before evhttp has the whole request. */
struct head {
    enum http_method method;
    bool body_unread; /* no body is read after this method, whatever the head says */
    bool http10;
    bool close; /* the client wants the connection closed after the response */
    /* True if an HTTP/1.1 client sent "Connection: close".  The client has then promised to send no
     * further request, so its socket can be closed right after the response. */
    bool is_last_input;
    bool has_body, chunked;
    uint64_t content_length; /* if has_body and not chunked */
    size_t size;             /* Bytes in the request line and the headers. */
    uint64_t name_sizes;     /* of its headers, as in struct header_list */
};

/* Searches data[0..size) for the empty line that ends a head; the first `seen` bytes were searched
 * before.  Refuses a NUL, a line feed without a carriage return, and a request line or headers
 * that are too long.  *end is the size of the head, or 0 if it is incomplete. */
bool head_scan(const unsigned char *data, size_t size, size_t seen, size_t headers_max, size_t *end,
               struct refusal *refusal);

/* Validates a complete head, with its empty line, that head_scan has accepted. */
bool head_check(const unsigned char *data, size_t size, size_t body_max, struct head *head,
                struct refusal *refusal);

enum chunk_state {
    CHUNK_SIZE, /* within the digits of a size */
    CHUNK_SIZE_LF,
    CHUNK_DATA,
    CHUNK_DATA_CR,
    CHUNK_DATA_LF,
    CHUNK_LAST_CR, /* the empty line after the last chunk */
    CHUNK_LAST_LF,
    CHUNK_END,
};

/* The framing of a chunked body, without extensions and trailers. */
struct chunk_scanner {
    enum chunk_state state;
    unsigned digits;
    uint64_t left;  /* of this chunk */
    uint64_t total; /* data of all chunks announced so far */
};

/* Validates data[0..size), up to the end of the body: the state is CHUNK_END then. */
bool chunk_scan(struct chunk_scanner *scanner, const unsigned char *data, size_t size,
                size_t body_max, size_t *used, struct refusal *refusal);

#endif
