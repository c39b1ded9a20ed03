/* import_dry_run.h - runs `holdfast etcd-import --dry-run`, which only reads from etcd. */
#ifndef TOOLS_ETCD_IMPORT_IMPORT_DRY_RUN_H
#define TOOLS_ETCD_IMPORT_IMPORT_DRY_RUN_H

#include <tools/etcd_import/etcd_client.h>

/* Lists what an import would not copy from etcd, and any data that exceeds Holdfast's limits.
 * Returns the exit status, which is IMPORT_REFUSED if any data exceeds the limits. */
int import_dry_run(struct etcd *etcd, bool skips_users);

#endif
