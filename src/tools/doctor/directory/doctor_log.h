/* doctor_log.h - checks a node's Raft log for `holdfast doctor --data-dir`. */
#ifndef TOOLS_DOCTOR_DIRECTORY_DOCTOR_LOG_H
#define TOOLS_DOCTOR_DIRECTORY_DOCTOR_LOG_H

#include <tools/doctor/directory/directory_check.h>

/* Reads every log entry, and reports the damaged and missing entries.  Does nothing if the log
 * could not be opened. */
void doctor_check_log(struct directory_check *directory);

#endif
