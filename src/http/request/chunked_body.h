/* chunked_body.h - validates the framing of a chunked request body as its bytes arrive. */
#ifndef HTTP_REQUEST_CHUNKED_BODY_H
#define HTTP_REQUEST_CHUNKED_BODY_H

#include <http/request/head_check.h>

enum chunk_state {
    CHUNK_SIZE, /* The scanner expects the hex digits of a chunk's size, or the CR after them. */
    CHUNK_SIZE_LF,
    CHUNK_DATA,
    CHUNK_DATA_CR,
    CHUNK_DATA_LF,
    CHUNK_LAST_CR, /* The scanner expects the empty line that follows the last chunk. */
    CHUNK_LAST_LF,
    CHUNK_END,
};

/* The state of the validation of a chunked body.  Zero it before the body's first byte.  Chunk
 * extensions and trailers are refused. */
struct chunk_scanner {
    enum chunk_state state;
    unsigned digits;
    uint64_t left;  /* The data bytes of the current chunk that are still to come. */
    uint64_t total; /* The sum of the sizes of all chunks announced so far. */
};

/* Validates the next `size` bytes of a chunked body, and sets *used to the number of bytes that
 * belong to the body.  At the end of the body, stops and sets `scanner->state` to CHUNK_END.
 * Returns false and fills `rejection` if the body is invalid or exceeds `body_max`. */
bool chunk_scan(struct chunk_scanner *scanner, const unsigned char *data, size_t size,
                size_t body_max, size_t *used, struct rejection *rejection);

#endif
