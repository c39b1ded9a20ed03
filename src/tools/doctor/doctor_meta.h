/* doctor_meta.h - checks the metadata in a node's files for `holdfast doctor --data-dir`. */
#ifndef TOOLS_DOCTOR_DOCTOR_META_H
#define TOOLS_DOCTOR_DOCTOR_META_H

#include "directory_check.h"

/* Reports a log and a state that belong to different nodes, faults that the node has recorded, a
 * nearly full LMDB map, and processes that keep a read transaction open. */
void doctor_check_meta(struct directory_check *check);

#endif
