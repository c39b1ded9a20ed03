/* page_waits.h - measures how long a thread that reads LMDB's map waits for the disk. */
#ifndef STORAGE_LMDB_PAGE_WAITS_H
#define STORAGE_LMDB_PAGE_WAITS_H

#include <stdint.h>

struct page_waits { /* may start zeroed */
    uintptr_t page;
    uint64_t at_us;
    long faults;
};

void page_waits_begin(struct page_waits *waits); /* before a read */
/* After a row at this address was read: the time since the last call of either function, if the
 * thread has had a major page fault.  Otherwise 0. */
uint64_t page_waits_note(struct page_waits *waits, const void *row);

#endif
