/* evaluate.h - comparisons and counters: what programs compute from the values of keys. */
#ifndef STATEMACHINE_TXN_EVALUATE_H
#define STATEMACHINE_TXN_EVALUATE_H

#include <holdfast/wire.h>

/* `item`: NULL if the key is absent.  It needs its value only for ASPECT_VALUE. */
bool guard_holds(const struct kv_op *guard, const struct kv_item *item);

/* The sum of a value (NULL: the key is absent) and `by`, as text.  ERR_NO_INTEGER,
 * ERR_OUT_OF_RANGE. */
enum { INTEGER_TEXT_MAX = 20 };
enum err integer_add(const struct slice *value, int64_t by, char out[INTEGER_TEXT_MAX + 1]);

#endif
