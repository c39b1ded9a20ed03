/* page_waits.h - measures how long the calling thread waits for pages of LMDB's maps. */
#ifndef STORAGE_LMDB_PAGE_WAITS_H
#define STORAGE_LMDB_PAGE_WAITS_H

#include <stdint.h>

/* Call this before each lookup or scan.  It restarts the clock, so that other work since the last
 * lookup does not count as waiting. */
void page_waits_begin(void);
/* Call this after reading the row at the address `row`.  If the thread had to read from the disk
 * for it, returns the microseconds since the previous page or since page_waits_begin.  Otherwise
 * returns 0. */
uint64_t page_waits_note(const void *row);

#endif
