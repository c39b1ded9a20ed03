/* doctor_meta.h - checks the metadata in a node's files for `holdfast doctor --data-dir`. */
#ifndef TOOLS_DOCTOR_DIRECTORY_DOCTOR_META_H
#define TOOLS_DOCTOR_DIRECTORY_DOCTOR_META_H

#include <tools/doctor/directory/directory_check.h>

/* Checks for these problems, and reports them: the log and the state belong to different nodes, the
 * node has recorded a fault in its files, an LMDB map is nearly full, or a process keeps a read
 * transaction open. */
void doctor_check_meta(struct directory_check *check);

#endif
