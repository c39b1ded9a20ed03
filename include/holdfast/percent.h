/* percent.h - percent-decoding with lengths, for paths and queries. */
#ifndef HOLDFAST_PERCENT_H
#define HOLDFAST_PERCENT_H

#include <holdfast/blob.h>

/* Decodes into `out` (at least in.size bytes) and sets *size.  With `plus`, '+' is a space, as HTML
 * forms write it in queries.  False if a '%' is not followed by two hex digits. */
bool percent_decode(struct slice in, bool plus, unsigned char *out, size_t *size);

#endif
