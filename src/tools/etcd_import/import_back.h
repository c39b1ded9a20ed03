/* import_back.h - runs `holdfast etcd-import --back`, for users who return from Holdfast to
 * etcd. */
#ifndef TOOLS_ETCD_IMPORT_IMPORT_BACK_H
#define TOOLS_ETCD_IMPORT_IMPORT_BACK_H

#include <tools/etcd_import/import_access.h>

/* Copies the keys, leases, users and roles from the Holdfast cluster `move->from` into `move->to`,
 * an empty etcd cluster.  Prints any errors, and returns the exit status. */
int import_back(struct move *move);

#endif
