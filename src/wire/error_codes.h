/* error_codes.h - error codes as numbers that stay the same when enum err grows. */
#ifndef WIRE_ERROR_CODES_H
#define WIRE_ERROR_CODES_H

#include <holdfast/err.h>

#include <stdint.h>

/* Local errors, such as disk failures, are sent to peers as ERR_INTERNAL. */
uint8_t code_of_err(enum err err);

/* False if no error has this number. */
bool code_to_err(uint8_t code, enum err *out);

#endif
