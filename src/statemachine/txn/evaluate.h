/* evaluate.h - comparisons and counters: what programs compute from the values of keys. */
#ifndef STATEMACHINE_TXN_EVALUATE_H
#define STATEMACHINE_TXN_EVALUATE_H

#include <holdfast/wire.h>

static inline bool guard_reads_value(const struct kv_op *guard)
{
    return guard->aspect == ASPECT_VALUE || guard->aspect == ASPECT_NUMBER;
}

/* `item`: NULL if the key is absent.  ERR_NO_INTEGER. */
enum err guard_test(const struct kv_op *guard, const struct kv_item *item, bool *holds);
bool guard_holds_for_number(const struct kv_op *guard, int64_t number);

/* The sum of a value (NULL: the key is absent) and a KV_ADD, as text.  ERR_NO_INTEGER,
 * ERR_OUT_OF_RANGE. */
enum { INTEGER_TEXT_MAX = 20 };
enum err integer_add(const struct slice *value, const struct kv_op *add,
                     char out[INTEGER_TEXT_MAX + 1]);

#endif
