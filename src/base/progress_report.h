/* progress_report.h - reports how far a long task, such as a restore, has come, and estimates the
 * time that remains. */
#ifndef BASE_PROGRESS_REPORT_H
#define BASE_PROGRESS_REPORT_H

#include <stdint.h>

/* Pass this as the `unit` of a task that counts bytes.  The amounts are then shown as "1.5 GiB". */
#define PROGRESS_BYTES ((const char *)0)

struct task_progress {
    /* What the task counts, as a singular noun such as "key", or PROGRESS_BYTES. */
    const char *unit;
    /* How many units are finished, and how many there are in all.  `total` is 0 if it is not
     * known. */
    uint64_t done, total;
    /* How many units were finished during `elapsed_ms`.  For a resumed task this is less than
     * `done`, which includes the work of earlier runs. */
    uint64_t timed;
    uint64_t elapsed_ms;
};

/* Estimates the remaining time from the average rate so far.  Returns UINT64_MAX if no estimate is
 * possible. */
uint64_t progress_remaining_ms(const struct task_progress *progress);

/* progress_text writes a line such as "restoring: 1.5 GiB of 6.0 GiB (25 %), 1m12s left", where
 * `what` is "restoring". */
enum { PROGRESS_TEXT_MAX = 400 };
void progress_text(const char *what, const struct task_progress *progress,
                   char out[PROGRESS_TEXT_MAX]);

/* ---- The progress line on the terminal
 *
 * These functions overwrite one line on standard error.  They print nothing unless standard error
 * is a terminal.  They are not thread-safe. */

enum { PROGRESS_LINE_EVERY_MS = 200 };

/* Updates the progress line.  The line is redrawn at most once every PROGRESS_LINE_EVERY_MS, so a
 * loop may call this for each item.  The speed shown in the line is measured from the first call,
 * and starts over after each progress_line_clear. */
void progress_line_show(const char *what, uint64_t done, uint64_t total, const char *unit);
void progress_line_print(const char *text);
/* Erases the progress line.  Call this before printing anything else. */
void progress_line_clear(void);

#endif
