/* unused_restore.h - recognizes a data directory that holds nothing but the data of a backup. */
#ifndef HOLDFAST_UNUSED_RESTORE_H
#define HOLDFAST_UNUSED_RESTORE_H

#include <stdbool.h>

struct identity;

/* Returns true if `holdfast restore` has created `path` for a cluster of one node, and no node has
 * stored anything there since.  Such a directory holds nothing that the backup lacks, so deleting
 * it loses no write.  If the result is true, *identity receives the directory's identity, which
 * includes the time of the restore. */
bool directory_is_unused_restore(const char *path, struct identity *identity);

#endif
