/* moving_average.h - an exponentially weighted moving average, for measured latencies. */
#ifndef NODE_SHARED_MOVING_AVERAGE_H
#define NODE_SHARED_MOVING_AVERAGE_H

#include <stdint.h>

enum { SMOOTHING = 8 }; /* Each new sample has the weight 1/SMOOTHING. */

/* Returns the average after one more sample. Pass 0 as `average` for the first sample. */
static inline uint64_t moving_average(uint64_t average, uint64_t sample)
{
    return average == 0 ? sample : average + sample / SMOOTHING - average / SMOOTHING;
}

#endif
