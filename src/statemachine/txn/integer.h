/* integer.h - the decimal integers in values, which an add changes and a guard compares. */
#ifndef STATEMACHINE_TXN_INTEGER_H
#define STATEMACHINE_TXN_INTEGER_H

#include <base/err.h>
#include <base/slice.h>

struct kv_op;

enum { INTEGER_TEXT_MAX = 20 };

/* Parses a signed 64-bit decimal integer.  Accepts only the canonical form: an optional minus sign,
 * and then digits without leading zeros. */
bool integer_parse(struct slice text, int64_t *out);

/* Parses `value` as a decimal integer, adds `add->number`, and writes the sum to `out` as text.
 * `value` is NULL for an absent key, which counts as 0. */
MUST_CHECK enum err integer_add(const struct slice *value, const struct kv_op *add,
                                char out[INTEGER_TEXT_MAX + 1]);

#endif
