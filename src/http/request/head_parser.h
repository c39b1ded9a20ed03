/* head_parser.h - validates the bytes of a request; pure. */
#ifndef HTTP_REQUEST_HEAD_PARSER_H
#define HTTP_REQUEST_HEAD_PARSER_H

#include "header_list.h"

enum {
    TARGET_SIZE_MAX = 96 * 1024, /* a list's query: three percent-encoded keys and a cursor */
    REQUEST_LINE_MAX = TARGET_SIZE_MAX + 32,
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

/* A valid head. */
struct head {
    enum http_method method;
    bool body_unread; /* no body is read after this method, whatever the head says */
    bool http10;
    bool close; /* the client wants the connection closed after the response */
    bool has_body, chunked;
    bool expects_continue;
    uint64_t content_length; /* if has_body and not chunked */
    struct slice target;     /* path and query, within the bytes given */
};

enum scan { SCAN_MORE, SCAN_END, SCAN_REFUSED };

/* Searches data[0..size) for the empty line that ends a head; the first `seen` bytes were searched
 * before.  Refuses a NUL, a line feed without a carriage return, and a request line or headers
 * that are too long.  At SCAN_END *end is the size of the head. */
enum scan head_scan(const unsigned char *data, size_t size, size_t seen, size_t headers_max,
                    size_t *end, struct refusal *refusal);

/* Validates a complete head, with its empty line, that head_scan has accepted.  Adds its target
 * and headers to `headers`, some of them even if it is invalid. */
bool head_parse(const unsigned char *data, size_t size, size_t body_max, struct head *head,
                struct header_list *headers, struct refusal *refusal);

enum { FRAMING_SIZE_MAX = 128 };

/* Writes the shortest head that has the same framing: how the body ends, and whether the connection
 * stays open.  Returns its size, which is at most that of the original. */
size_t head_write_framing(const struct head *head, char out[FRAMING_SIZE_MAX]);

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

/* Scans data[0..size) up to the end of the body; *used is the number of bytes scanned. */
enum scan chunk_scan(struct chunk_scanner *scanner, const unsigned char *data, size_t size,
                     size_t body_max, size_t *used, struct refusal *refusal);

#endif
