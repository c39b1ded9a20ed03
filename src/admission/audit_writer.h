/* audit_writer.h - appends lines to the audit log.  A separate thread does the writing, so callers
 * never wait for the disk. */
#ifndef ADMISSION_AUDIT_WRITER_H
#define ADMISSION_AUDIT_WRITER_H

#include <base/error_text.h>
#include <base/slice.h>

struct audit;

/* Opens the file for appending, and starts the writer thread.  A missing file is created with mode
 * 0600.  On failure, returns false with a message in `why`. */
bool audit_open(const char *path, struct audit **out, struct error_text *why);
/* Like audit_open, but only asks whether this user could write the file, and does not create it. */
bool audit_check(const char *path, struct error_text *why);
/* Writes the queued lines, and frees `audit`.  If the disk hangs, gives up after two seconds.  Does
 * nothing if `audit` is NULL. */
void audit_close(struct audit *audit);
/* Makes the writer thread reopen the file before it writes the next line, for log rotation. */
void audit_reopen(struct audit *audit);
/* audit_add and audit_try_add queue one line, which includes its line feed.  If the queue is
 * full, audit_add drops the line and counts it as lost.  audit_try_add returns false, and
 * queues nothing, if the queue would become more than half full. */
void audit_add(struct audit *audit, struct slice line);
bool audit_try_add(struct audit *audit, struct slice line);

#endif
