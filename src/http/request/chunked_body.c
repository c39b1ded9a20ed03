/* chunked_body.c - validates the framing of a chunked request body, byte by byte.
 *
 * Each chunk is a size in hex, CRLF, the data, and CRLF.  A chunk of size 0 ends the body:
 *
 *   5\r\nhello\r\n0\r\n\r\n
 *
 * evhttp is too lenient.  It buffers a size line without bound, takes "0x5" and "+5" as sizes, and
 * does not require the CRLF after the data.  So evhttp gets only the bytes that were validated
 * here. */
#include <http/request/chunked_body.h>

#include <base/encoding/hex.h>

enum { SIZE_DIGITS_MAX = 8 };

static bool take_size_byte(struct chunk_scanner *scanner, unsigned char c, size_t body_max,
                           struct rejection *rejection)
{
    int digit = hex_digit_value(c);
    if (c == '\r' && scanner->digits > 0) {
        scanner->state = CHUNK_SIZE_LF;
        return true;
    }
    if (digit < 0)
        return rejection_bad(rejection, "a chunk size must contain only hex digits");
    scanner->digits++;
    if (scanner->digits > SIZE_DIGITS_MAX)
        return rejection_bad(rejection, "the size of a chunk has more than 8 digits");
    scanner->left = scanner->left * 16 + (uint64_t)digit;
    if (scanner->total + scanner->left > body_max)
        return rejection_set(rejection, 413, "too_large", "the body is limited to %zu bytes",
                             body_max);
    return true;
}

static bool expect_byte(struct chunk_scanner *scanner, unsigned char c, unsigned char wanted,
                        enum chunk_state next, struct rejection *rejection)
{
    if (c != wanted)
        return rejection_bad(rejection, scanner->state >= CHUNK_LAST_CR
                                            ? "a chunked body may not have trailers"
                                            : "a chunk does not match its declared size");
    scanner->state = next;
    return true;
}

static bool take_byte(struct chunk_scanner *scanner, unsigned char c, size_t body_max,
                      struct rejection *rejection)
{
    switch (scanner->state) {
    case CHUNK_SIZE:
        return take_size_byte(scanner, c, body_max, rejection);
    case CHUNK_SIZE_LF:
        scanner->total += scanner->left;
        scanner->digits = 0;
        return expect_byte(scanner, c, '\n', scanner->left > 0 ? CHUNK_DATA : CHUNK_LAST_CR,
                           rejection);
    case CHUNK_DATA_CR:
        return expect_byte(scanner, c, '\r', CHUNK_DATA_LF, rejection);
    case CHUNK_DATA_LF:
        return expect_byte(scanner, c, '\n', CHUNK_SIZE, rejection);
    case CHUNK_LAST_CR:
        return expect_byte(scanner, c, '\r', CHUNK_LAST_LF, rejection);
    /* Only CHUNK_LAST_LF is left, because chunk_scan handles CHUNK_DATA and CHUNK_END itself. */
    default:
        return expect_byte(scanner, c, '\n', CHUNK_END, rejection);
    }
}

bool chunk_scan(struct chunk_scanner *scanner, const unsigned char *data, size_t size,
                size_t body_max, size_t *used, struct rejection *rejection)
{
    size_t at = 0;
    while (at < size && scanner->state != CHUNK_END) {
        if (scanner->state == CHUNK_DATA) {
            size_t consumed = scanner->left < size - at ? (size_t)scanner->left : size - at;
            scanner->left -= consumed;
            at += consumed;
            if (scanner->left == 0)
                scanner->state = CHUNK_DATA_CR;
        } else {
            if (!take_byte(scanner, data[at], body_max, rejection))
                return false;
            at++;
        }
    }
    *used = at;
    return true;
}
