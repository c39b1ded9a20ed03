/* import_copy.h - copies a running etcd into a Holdfast cluster. */
#ifndef TOOLS_ETCD_IMPORT_IMPORT_COPY_H
#define TOOLS_ETCD_IMPORT_IMPORT_COPY_H

#include "import_access.h"
#include "import_target.h"

/* Copies all keys, or resumes an earlier copy, and returns the exit status.  If `follows` is false,
 * it then adds leases and users, and opens the cluster to clients.  If `follows` is true, it keeps
 * copying etcd's changes, and returns only after a failure or with IMPORT_TAKEN_OVER. */
int import_run(struct move *move, struct target *target, bool follows);

#endif
