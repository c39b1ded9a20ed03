/* set_aside_entries.h - saves the log entries that installing a snapshot is about to erase, by
 * copying them to a separate log. */
#ifndef STORAGE_DATADIR_SET_ASIDE_ENTRIES_H
#define STORAGE_DATADIR_SET_ASIDE_ENTRIES_H

#include <holdfast/err.h>

#include <lmdb.h>

struct data_directory;
struct set_aside;

/* Durably copies the log entries after `aside->after` to a new log in a subfolder of `dir`, so that
 * installing a snapshot does not destroy them.  `env` is the node's log, and `entries` is its
 * database of entries.  A repeated call replaces the copy.
 *
 * If `aside->what` is SET_ASIDE_STATE, the node's old state is kept too: swap_in moves it into that
 * subfolder when it installs the snapshot. */
MUST_CHECK enum err set_aside_entries(const struct data_directory *dir, MDB_env *env,
                                      MDB_dbi entries, const struct set_aside *aside,
                                      char *message);

#endif
