/* progress_line.h - one line on standard error that is overwritten, if that is a terminal. */
#ifndef CLI_EXPORT_PROGRESS_LINE_H
#define CLI_EXPORT_PROGRESS_LINE_H

#include <stdint.h>

/* "imported 1000 of 5000 keys (20 %)"; `all` 0: not known.  Not thread-safe. */
void progress_line_show(const char *verb, uint64_t done, uint64_t all);
void progress_line_clear(void); /* due before any other output */

#endif
