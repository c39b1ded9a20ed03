/* evaluate.c - evaluates a comparison on one key, and adds to a decimal integer. */
#include "evaluate.h"

#include <inttypes.h>
#include <stdio.h>

/* ---- integers */

/* Accepts only the canonical form: an optional minus, then digits without leading zeros. */
static bool read_integer(struct slice text, int64_t *out)
{
    uint64_t number;
    const char *digits = text.data;
    bool negative = text.size > 0 && digits[0] == '-';
    if (negative)
        text = slice_of(++digits, text.size - 1);
    if (!slice_number(text, &number) || (digits[0] == '0' && (negative || text.size > 1)) ||
        number > (uint64_t)INT64_MAX + negative)
        return false;
    *out = negative ? (int64_t)(0 - number) : (int64_t)number;
    return true;
}

enum err integer_add(const struct slice *value, const struct kv_op *add,
                     char out[INTEGER_TEXT_MAX + 1])
{
    int64_t number = 0;
    if (value != NULL && !read_integer(*value, &number))
        return ERR_NO_INTEGER;
    if (__builtin_add_overflow(number, (int64_t)add->number, &number) ||
        (add->has_min && number < add->min) || (add->has_max && number > add->max))
        return ERR_OUT_OF_RANGE;
    snprintf(out, INTEGER_TEXT_MAX + 1, "%" PRId64, number);
    return OK;
}

/* ---- comparisons */

/* `order`: of the stored value relative to the operand. */
static bool is_related(enum kv_relation relation, int order)
{
    switch (relation) {
    case RELATION_EQ:
        return order == 0;
    case RELATION_NE:
        return order != 0;
    case RELATION_LT:
        return order < 0;
    case RELATION_LTE:
        return order <= 0;
    case RELATION_GT:
        return order > 0;
    case RELATION_GTE:
        return order >= 0;
    }
    return false;
}

static uint64_t number_of(const struct kv_item *item, enum kv_aspect aspect)
{
    switch (aspect) {
    case ASPECT_REVISION:
        return item->revision;
    case ASPECT_CREATE_REVISION:
        return item->create_revision;
    case ASPECT_VERSION:
        return item->version;
    case ASPECT_LEASE:
        return item->lease;
    default:
        return 1; /* it exists */
    }
}

bool guard_holds_for_number(const struct kv_op *guard, int64_t number)
{
    int64_t operand = (int64_t)guard->number;
    return is_related(guard->relation, (number > operand) - (number < operand));
}

enum err guard_test(const struct kv_op *guard, const struct kv_item *item, bool *holds)
{
    int64_t number = item != NULL ? (int64_t)number_of(item, guard->aspect) : 0;
    if (guard->aspect == ASPECT_NUMBER && item != NULL && !read_integer(item->value, &number))
        return ERR_NO_INTEGER;
    *holds =
        guard->aspect != ASPECT_VALUE
            ? guard_holds_for_number(guard, number)
            : item != NULL && is_related(guard->relation, slice_compare(item->value, guard->value));
    return OK;
}
