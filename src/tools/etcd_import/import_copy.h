/* import_copy.h - copies a running etcd into a Holdfast cluster. */
#ifndef TOOLS_ETCD_IMPORT_IMPORT_COPY_H
#define TOOLS_ETCD_IMPORT_IMPORT_COPY_H

#include <tools/etcd_import/import_access.h>
#include <tools/etcd_import/import_target.h>

/* Copies all keys from etcd, or resumes an earlier copy, and returns the exit status.
 *
 * If `follows` is false, the function then adds etcd's leases and users, and opens the Holdfast
 * cluster to clients.  If `follows` is true, it keeps copying etcd's changes.  It then returns only
 * after a failure, or with IMPORT_TAKEN_OVER if another run of the tool has taken over the
 * import. */
int import_run(struct move *move, struct target *target, bool follows);

#endif
