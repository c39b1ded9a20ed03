/* page_waits.h - measures how long the calling thread waits for the disk to read pages of LMDB's
 * memory-mapped files. */
#ifndef STORAGE_LMDB_PAGE_WAITS_H
#define STORAGE_LMDB_PAGE_WAITS_H

#include <stdint.h>

/* Call this before each lookup or scan.  It restarts the measurement, so that the work done since
 * the last lookup does not count as waiting for the disk. */
void page_waits_begin(void);
/* Call this after reading the row at the address `row`.  Returns 0 unless the thread had to read
 * from the disk for the row.  In that case, returns the microseconds since the last call for a
 * different page, or since page_waits_begin. */
uint64_t page_waits_note(const void *row);

#endif
