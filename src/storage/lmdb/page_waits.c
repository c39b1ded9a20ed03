/* page_waits.c - detects page faults that waited for the disk, with few system calls.
 *
 * The module reads the clock whenever a scan reaches another page.  Only after a long gap does it
 * ask the kernel whether this thread has read from the disk.  If the thread has not, it was merely
 * preempted, and the gap does not count.  Waiting for a page that was requested ahead is not a
 * major fault, so the check also includes the blocks that the thread has read. */
#include "page_waits.h"

#include <holdfast/clock.h>
#include <holdfast/storage.h>

#include <sys/resource.h>

/* No disk reads a page faster than this, so a shorter gap is not worth a system call. */
enum { GAP_US_MIN = 50 };

/* The log store and the state store share this state, because the kernel counts disk reads for the
 * whole thread. */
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
    uint64_t gap_us = last.at_us - before_us;
    if (gap_us < GAP_US_MIN || getrusage(RUSAGE_THREAD, &usage) != 0)
        return 0;
    long reads = usage.ru_majflt + usage.ru_inblock;
    if (reads == last.reads)
        return 0;
    last.reads = reads;
    return gap_us;
}
