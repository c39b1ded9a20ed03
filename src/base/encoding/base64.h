/* base64.h - encodes and decodes base64 (RFC 4648).  BASE64_STANDARD is the standard alphabet with
 * padding, which we use for values.  BASE64_URL is the URL-safe alphabet without padding, which we
 * use for pagination cursors and tokens.  Decoding is strict, so a sequence of bytes has exactly
 * one valid encoding. */
#ifndef BASE_ENCODING_BASE64_H
#define BASE_ENCODING_BASE64_H

#include <base/slice.h>

enum base64_kind { BASE64_STANDARD, BASE64_URL };

/* The buffer sizes that are enough to encode `n` bytes, and to decode `n` characters.  BASE64_URL
 * may write less than BASE64_ENCODED_SIZE, because it has no padding. */
#define BASE64_ENCODED_SIZE(n) (((n) + 2) / 3 * 4)
#define BASE64_DECODED_MAX(n) (((n) + 3) / 4 * 3)

/* Encodes `bytes` into `out`, and returns the number of characters written.  No NUL is added. */
size_t base64_encode(enum base64_kind kind, struct slice bytes, char *out);

/* Decodes `text` into `out`, and sets *size to the number of bytes.  `out` may point to the text
 * itself, to decode in place.  Returns false if the text is not valid base64 of the given kind. */
bool base64_decode(enum base64_kind kind, struct slice text, unsigned char *out, size_t *size);

#endif
