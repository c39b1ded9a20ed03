/* hex.h - bytes as hexadecimal digits, and back. */
#ifndef HOLDFAST_HEX_H
#define HOLDFAST_HEX_H

#include <holdfast/blob.h>

/* Writes two lower-case digits per byte, then a NUL. */
void hex_encode(struct slice bytes, char *out);
/* False unless `text` is exactly 2 * size lower-case digits; `out` may then be partly written. */
bool hex_decode(struct slice text, unsigned char *out, size_t size);
/* The value of a digit in either case, or -1 if `c` is not a hexadecimal digit. */
int hex_digit_value(unsigned char c);

#endif
