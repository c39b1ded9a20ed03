/* audit_writer.h - a file that lines are appended to, by a thread of its own. */
#ifndef ADMISSION_AUDIT_WRITER_H
#define ADMISSION_AUDIT_WRITER_H

#include <holdfast/blob.h>

struct audit;

/* Created with mode 0600 if it does not exist.  False with a message in `why`. */
bool audit_open(const char *path, struct audit **out, char *why);
/* Writes what is in the queue, unless the disk hangs.  NULL is fine. */
void audit_close(struct audit *audit);
void audit_reopen(struct audit *audit); /* before the next line */
/* As admission_audit and admission_audit_if_room. */
void audit_add(struct audit *audit, struct slice line);
bool audit_add_if_room(struct audit *audit, struct slice line);

#endif
