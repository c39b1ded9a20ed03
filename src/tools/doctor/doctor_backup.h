/* doctor_backup.h - `holdfast doctor --backup` verifies a backup file or a folder of backups, and
 * prints the points in time to which the data can be restored. */
#ifndef TOOLS_DOCTOR_DOCTOR_BACKUP_H
#define TOOLS_DOCTOR_DOCTOR_BACKUP_H

#include <tools/doctor/data_end.h>
#include <tools/doctor/doctor_report.h>

/* Prints the findings, and returns the exit status.  `run` and `max_age_ms` may be 0 for any.
 * Unless `survivor` is NULL, it also says whether to restore the backup or to recover that node. */
int doctor_backup(struct report *report, const char *path, uint64_t run, uint64_t max_age_ms,
                  const struct data_end *survivor);

#endif
