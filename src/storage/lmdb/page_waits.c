/* page_waits.c - reads the clock once for each page, and asks the kernel only after a long gap.
 * A gap without a fault means that the thread was preempted, and less work would not help. */
#include "page_waits.h"

#include <holdfast/clock.h>

#include <sys/resource.h>

enum { PAGE_BYTES = 4096, GAP_US_MIN = 50 };

void page_waits_begin(struct page_waits *waits)
{
    waits->page = 0;
    waits->at_us = clock_monotonic_us();
}

uint64_t page_waits_note(struct page_waits *waits, const void *row)
{
    struct rusage usage;
    if ((uintptr_t)row / PAGE_BYTES == waits->page)
        return 0;
    uint64_t before_us = waits->at_us;
    waits->page = (uintptr_t)row / PAGE_BYTES;
    waits->at_us = clock_monotonic_us();
    if (waits->at_us - before_us < GAP_US_MIN || getrusage(RUSAGE_THREAD, &usage) != 0 ||
        usage.ru_majflt == waits->faults)
        return 0;
    waits->faults = usage.ru_majflt;
    return waits->at_us - before_us;
}
