/* run_reader.h - reads and verifies the checkpoints and the entries of a run.  The follower may
 * be writing meanwhile. */
#ifndef BACKUP_RUN_READER_H
#define BACKUP_RUN_READER_H

#include <backup/backup_checksums.h>
#include <backup/backup_file.h>
#include <backup/backup_listing.h>
#include <base/err.h>
#include <base/error_text.h>
#include <raft/raft.h>
#include <wire/entry_block.h>

/* Receives an intact block.  Returning false ends the reading. */
typedef bool backup_block_fn(void *arg, const struct entry_block *block);

/* Passes to `fn`, unless that is NULL, the blocks with the entries from after + 1 to `last`.  The
 * first and the last block may have other entries too.  If a file is missing or damaged, returns
 * false and names the file in `fault`. */
bool run_reader_entries(const char *folder, const struct backup_run *run, raft_index after,
                        raft_index last, backup_block_fn *fn, void *arg, struct error_text *fault);

/* Like backup_file_open, and also checks that the file belongs to `run`.  Writes the file's path to
 * `path`, which must stay valid while *out is in use. */
MUST_CHECK enum err run_reader_checkpoint(const char *folder, const struct backup_run *run,
                                          const struct checkpoint *checkpoint,
                                          char path[SUMS_PATH_MAX], struct backup_file *out);

#endif
