/* fence_file.h - the second record of a fence (src/node/identity/split.h).
 *
 * A node obeys the row SUPERSEDED_ROW of its log.  But `holdfast recover` also accepts a damaged
 * log, which can hide that row.  So the file FENCE_FILE repeats the row, and the node brings it up
 * to date at each start. */
#ifndef STORAGE_DATADIR_FENCE_FILE_H
#define STORAGE_DATADIR_FENCE_FILE_H

#include <base/err.h>
#include <base/error_text.h>
#include <base/limits.h>

#define FENCE_FILE "FENCE"

/* Records durably that the node in `path` has met a newer cluster at `raft_addr`. */
MUST_CHECK enum err fence_file_write(const char *path, const char *raft_addr,
                                     struct error_text *why);
/* Records that the fence has ended, for a node whose log is too damaged to delete the row. */
MUST_CHECK enum err fence_file_overrule(const char *path, struct error_text *why);
/* Succeeds if there is no such file. */
MUST_CHECK enum err fence_file_remove(const char *path, struct error_text *why);
/* Corrects `fenced_by`, the row's address or "", by the file.  A file that cannot be read counts as
 * a fence, at the address "ADDRESS" if the row has none. */
void fence_file_read(const char *path, char fenced_by[ADDRESS_MAX + 1]);

#endif
