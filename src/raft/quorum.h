/* quorum.h - computes majorities over plain numbers, such as match indices or times.  This module
 * knows nothing of members, terms or logs. */
#ifndef RAFT_QUORUM_H
#define RAFT_QUORUM_H

#include <stdint.h>

enum { QUORUM_VALUES_MAX = 16 };

/* Returns the size of the smallest majority among `n` voters. */
uint32_t quorum_size(uint32_t n);

/* Returns the largest number N such that a majority of the `n` values are at least N.  `n` must be
 * between 1 and QUORUM_VALUES_MAX.  For example:
 *
 *   values   1  4  9  9  12      n = 5, majority 3
 *   answer         9             (9, 9 and 12 are >= 9; only two are >= 10) */
uint64_t quorum_reached(const uint64_t *values, uint32_t n);

/* Like quorum_reached, for decisions that need every voter: returns the minimum of the values. */
uint64_t quorum_of_all(const uint64_t *values, uint32_t n);

#endif
