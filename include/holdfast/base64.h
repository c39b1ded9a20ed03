/* base64.h - RFC 4648: the standard alphabet with padding for values, the URL-safe alphabet without
 * padding for cursors.  Decoding is strict: each value has one encoding. */
#ifndef HOLDFAST_BASE64_H
#define HOLDFAST_BASE64_H

#include <holdfast/blob.h>

enum base64_kind { BASE64_STANDARD, BASE64_URL };

/* Upper bounds of the encoded size (BASE64_URL needs less) and of the decoded size. */
#define BASE64_ENCODED_SIZE(n) (((n) + 2) / 3 * 4)
#define BASE64_DECODED_MAX(n) (((n) + 3) / 4 * 3)

/* Returns the number of characters written.  Does not add a NUL. */
size_t base64_encode(enum base64_kind kind, struct slice bytes, char *out);

/* `out` may be the text's own memory.  False: not base64 of this kind. */
bool base64_decode(enum base64_kind kind, struct slice text, unsigned char *out, size_t *size);

#endif
