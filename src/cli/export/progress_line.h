/* progress_line.h - a progress line that is updated in place, if standard error is a terminal. */
#ifndef CLI_EXPORT_PROGRESS_LINE_H
#define CLI_EXPORT_PROGRESS_LINE_H

#include <stdint.h>

/* "imported 1000 of 5000 keys (20 %)"; `all` 0: not known.  Not thread-safe. */
void progress_line_show(const char *verb, uint64_t done, uint64_t all);
void progress_line_clear(void); /* must be called before any other output */

#endif
