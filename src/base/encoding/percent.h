/* percent.h - decodes the %XX escapes in the paths and queries of URLs.  Input and output have
 * explicit sizes, because a decoded key may contain NUL bytes. */
#ifndef BASE_ENCODING_PERCENT_H
#define BASE_ENCODING_PERCENT_H

#include <base/slice.h>

/* Decodes `in` into `out`, which must hold in.size bytes, and sets *size to the decoded size.  If
 * `plus` is true, '+' is decoded as a space, as HTML forms use it in queries.  Returns false if a
 * '%' is not followed by two hexadecimal digits. */
bool percent_decode(struct slice in, bool plus, unsigned char *out, size_t *size);

#endif
