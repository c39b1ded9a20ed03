/* progress.h - how far a long task has come, and the time that remains. */
#ifndef HOLDFAST_PROGRESS_H
#define HOLDFAST_PROGRESS_H

#include <stdint.h>

#define PROGRESS_BYTES ((const char *)0) /* as a unit */

struct task_progress {
    const char *unit;           /* such as "key" */
    uint64_t done, total;       /* total 0: not known */
    uint64_t timed, elapsed_ms; /* the rate; a resumed task has timed less than it has done */
};

/* At the average rate so far.  UINT64_MAX: not known. */
uint64_t progress_remaining_ms(const struct task_progress *progress);

/* "restoring: 1.5 GiB of 6.0 GiB (25 %), 1m12s left" */
enum { PROGRESS_TEXT_MAX = 400 };
void progress_text(const char *what, const struct task_progress *progress,
                   char out[PROGRESS_TEXT_MAX]);

/* ---- a line that is updated in place, if standard error is a terminal.  Not thread-safe. */

enum { PROGRESS_LINE_EVERY_MS = 200 };

/* Cheap enough for each row.  The rate is measured from the first call after a clear. */
void progress_line_show(const char *what, uint64_t done, uint64_t total, const char *unit);
void progress_line_print(const char *text);
void progress_line_clear(void); /* must be called before any other output */

#endif
