/* arithmetic.h - minimum, maximum and saturating subtraction for unsigned sizes and times.  These
 * are functions, so unlike the macros MIN and MAX they evaluate each argument only once. */
#ifndef BASE_ARITHMETIC_H
#define BASE_ARITHMETIC_H

#include <stdint.h>

static inline uint64_t min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t max_u64(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* Returns by how much `a` exceeds `b`.  Unlike a - b, the result does not wrap around below 0. */
static inline uint64_t saturating_sub(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

#endif
