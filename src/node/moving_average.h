/* moving_average.h - how the node smooths its measurements. */
#ifndef NODE_MOVING_AVERAGE_H
#define NODE_MOVING_AVERAGE_H

#include <stdint.h>

enum { SMOOTHING = 8 }; /* each new sample has weight 1/SMOOTHING */

/* `average` 0: there was no sample yet. */
static inline uint64_t moving_average(uint64_t average, uint64_t sample)
{
    return average == 0 ? sample : average + sample / SMOOTHING - average / SMOOTHING;
}

#endif
