/* error_codes.h - converts between enum err and the error numbers in frames and stored results.
 * The values of enum err may change between releases, but these numbers do not. */
#ifndef WIRE_ERROR_CODES_H
#define WIRE_ERROR_CODES_H

#include <base/err.h>

#include <stdint.h>

/* Returns the number that encodes `err`.  Errors that concern only this node, such as disk
 * failures, have no number of their own, and are encoded as ERR_INTERNAL. */
uint8_t code_of_err(enum err err);

/* Returns false if no error has the number `code`. */
bool code_to_err(uint8_t code, enum err *out);

#endif
