/* page_waits.h - measures how long the calling thread waits for pages of LMDB's maps. */
#ifndef STORAGE_LMDB_PAGE_WAITS_H
#define STORAGE_LMDB_PAGE_WAITS_H

#include <stdint.h>

/* Before each lookup or scan, so that the work between two of them is not taken for a wait. */
void page_waits_begin(void);
/* After a row at this address was read: the time since the last call of either function, if the
 * thread has read from the disk.  Otherwise 0. */
uint64_t page_waits_note(const void *row);

#endif
