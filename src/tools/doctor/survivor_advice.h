/* survivor_advice.h - says whether to restore a backup, or to recover a surviving node. */
#ifndef TOOLS_DOCTOR_SURVIVOR_ADVICE_H
#define TOOLS_DOCTOR_SURVIVOR_ADVICE_H

#include <tools/doctor/data_end.h>
#include <tools/doctor/doctor_report.h>

/* `backup` is the end of what a restore of `path` and `run` would give.  If that is from another
 * cluster and `run` is 0, the older runs or files in `path` are compared too. */
void survivor_advise(struct report *report, const char *path, uint64_t run,
                     const struct data_end *backup, const struct data_end *survivor);

#endif
