/* page_waits.c - reads the clock once for each page, and asks the kernel only after a long gap.
 * A gap without a read from the disk means that the thread was preempted, and less work would not
 * help.  A wait for a page that was requested ahead is no major fault, so blocks count too. */
#include "page_waits.h"

#include <holdfast/clock.h>
#include <holdfast/storage.h>

#include <sys/resource.h>

enum { GAP_US_MIN = 50 };

/* One for both stores, because the kernel counts by thread. */
static _Thread_local struct {
    uintptr_t page;
    uint64_t at_us;
    long reads;
} last;

void page_waits_begin(void)
{
    last.page = 0;
    last.at_us = clock_monotonic_us();
}

uint64_t page_waits_note(const void *row)
{
    struct rusage usage;
    if ((uintptr_t)row / PAGE_BYTES == last.page)
        return 0;
    uint64_t before_us = last.at_us;
    last.page = (uintptr_t)row / PAGE_BYTES;
    last.at_us = clock_monotonic_us();
    if (last.at_us - before_us < GAP_US_MIN || getrusage(RUSAGE_THREAD, &usage) != 0 ||
        usage.ru_majflt + usage.ru_inblock == last.reads)
        return 0;
    last.reads = usage.ru_majflt + usage.ru_inblock;
    return last.at_us - before_us;
}
