/* page_waits.h - measures how long the calling thread waits for the disk to read pages of LMDB's
 * memory-mapped files. */
#ifndef STORAGE_LMDB_PAGE_WAITS_H
#define STORAGE_LMDB_PAGE_WAITS_H

#include <stdint.h>

/* Call this before each lookup or scan in LMDB.  It restarts the timer that page_waits_note uses to
 * measure waits for the disk, so that the time since the previous lookup does not count as such a
 * wait. */
void page_waits_begin(void);
/* Call this after each row that is read, with the row's address in LMDB's map.  Returns about how
 * many microseconds the thread waited for the disk to deliver that row, or 0 if it did not wait. */
uint64_t page_waits_note(const void *row);

#endif
