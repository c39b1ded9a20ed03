/* set_aside_entries.h - copies the log entries that a snapshot is about to erase to a log of
 * their own. */
#ifndef STORAGE_DATADIR_SET_ASIDE_ENTRIES_H
#define STORAGE_DATADIR_SET_ASIDE_ENTRIES_H

#include <holdfast/err.h>

#include <lmdb.h>

struct data_directory;
struct set_aside;

/* Durably copies the log entries after aside->after to a new log in a subfolder of `dir`.  `env` is
 * the node's log, and `entries` its database of entries.  A repeated call replaces the copy.  With
 * SET_ASIDE_STATE, swap_in later moves the replaced state into the same folder. */
MUST_CHECK enum err set_aside_entries(const struct data_directory *dir, MDB_env *env,
                                      MDB_dbi entries, const struct set_aside *aside,
                                      char *message);

#endif
