/* hex.h - converts between bytes and hexadecimal text.  hex_encode writes only lower case, and
 * hex_decode accepts only lower case, so that an id or a checksum has exactly one spelling. */
#ifndef BASE_ENCODING_HEX_H
#define BASE_ENCODING_HEX_H

#include <base/slice.h>

/* Writes two lower-case digits for each byte to `out`, followed by a NUL. */
void hex_encode(struct slice bytes, char *out);
/* Decodes `text` into the `size` bytes at `out`.  Returns false unless the text consists of exactly
 * 2 * size lower-case digits.  After a failure, `out` may be partly written. */
bool hex_decode(struct slice text, unsigned char *out, size_t size);
/* Returns the value of the digit `c`, which may be in upper or lower case.  Returns -1 if `c` is
 * not a hexadecimal digit. */
int hex_digit_value(unsigned char c);

#endif
