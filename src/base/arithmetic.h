/* arithmetic.h - small operations on unsigned sizes, times and ids.  These are functions, so unlike
 * the macros MIN and MAX they evaluate each argument only once. */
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

/* Returns -1, 0 or 1, as a function for qsort or for a tree does. */
static inline int compare_numbers(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

#endif
