/* set_aside_entries.h - saves the log entries that installing a snapshot is about to erase, by
 * copying them to a separate log. */
#ifndef STORAGE_DATADIR_SET_ASIDE_ENTRIES_H
#define STORAGE_DATADIR_SET_ASIDE_ENTRIES_H

#include <base/err.h>
#include <base/error_text.h>

#include <lmdb.h>

struct data_directory;
struct set_aside;

/* Copies the entries that follow the position `aside->after` durably to a new log.  A repeated call
 * replaces the copy.  `env` is the node's log, and `entries` is its database of entries.
 *
 * The new log goes into a subfolder of `dir`, which depends on `aside->what`:
 *   - For SET_ASIDE_ENTRIES, into SET_ASIDE_ENTRIES_DIRECTORY.
 *   - For SET_ASIDE_STATE, into SETTING_ASIDE_DIRECTORY.  The snapshot's installation later moves
 *     the old state there too. */
MUST_CHECK enum err set_aside_entries(const struct data_directory *dir, MDB_env *env,
                                      MDB_dbi entries, const struct set_aside *aside,
                                      struct error_text *why);

#endif
