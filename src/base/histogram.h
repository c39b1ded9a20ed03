/* histogram.h - records the distribution of values, such as latencies in microseconds or sizes of
 * batches.
 *
 * The values are counted in buckets.  Larger values have wider buckets, so that a reported quantile
 * is never off by more than a sixteenth of its value.  Adding a value takes a few nanoseconds and
 * allocates nothing.  The counts are never reset.  A histogram is not thread-safe. */
#ifndef BASE_HISTOGRAM_H
#define BASE_HISTOGRAM_H

#include <stdint.h>

enum {
    /* Each range from a power of two to the next is divided into this many buckets.  Values below
     * 16 have one bucket each. */
    HISTOGRAM_SUB_BUCKETS = 16,
    /* The number of power-of-two ranges that have buckets.  The first range is 16 to 31.  Values of
     * 2^36 and more are counted in the last bucket. */
    HISTOGRAM_DOUBLINGS = 32,
    HISTOGRAM_BUCKETS = HISTOGRAM_SUB_BUCKETS * (HISTOGRAM_DOUBLINGS + 1),
};

struct histogram {
    uint64_t count, total, max;
    uint64_t buckets[HISTOGRAM_BUCKETS];
};

void histogram_add(struct histogram *histogram, uint64_t value);
void histogram_merge(struct histogram *histogram, const struct histogram *from);

/* Returns a quantile of the recorded values: `per_mille` is 500 for the median, and 990 for the
 * 99th percentile.  The result is rounded up to the end of its bucket, but never exceeds the
 * largest recorded value.  Returns 0 if the histogram is empty. */
uint64_t histogram_quantile(const struct histogram *histogram, unsigned per_mille);

/* Returns how many recorded values are at most `value`.  The count may be too low, because a bucket
 * that extends beyond `value` is left out. */
uint64_t histogram_count_up_to(const struct histogram *histogram, uint64_t value);

#endif
