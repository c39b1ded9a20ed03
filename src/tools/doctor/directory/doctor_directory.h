/* doctor_directory.h - runs `holdfast doctor --data-dir`, which checks the files of one node. */
#ifndef TOOLS_DOCTOR_DIRECTORY_DOCTOR_DIRECTORY_H
#define TOOLS_DOCTOR_DIRECTORY_DOCTOR_DIRECTORY_H

#include <tools/doctor/doctor_report.h>

/* Runs all checks on the node's directory `path`, prints the findings and their summary, and
 * returns the exit status.  The node may be running. */
int doctor_offline(struct report *report, const char *path);

#endif
