/* page_waits.h - measures how long the calling thread waits for pages of LMDB's maps. */
#ifndef STORAGE_LMDB_PAGE_WAITS_H
#define STORAGE_LMDB_PAGE_WAITS_H

#include <stdint.h>

void page_waits_begin(void); /* before a read */
/* After a row at this address was read: the time since the last call of either function, if the
 * thread has read from the disk.  Otherwise 0. */
uint64_t page_waits_note(const void *row);

#endif
