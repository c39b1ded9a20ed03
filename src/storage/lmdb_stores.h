/* lmdb_stores.h - opens the log store, the state store and the snapshot store on the LMDB files
 * of a data directory. */
#ifndef STORAGE_LMDB_STORES_H
#define STORAGE_LMDB_STORES_H

#include <base/err.h>
#include <base/error_text.h>
#include <storage/datadir/data_directory.h>
#include <storage/log_store.h>
#include <storage/snapshot_store.h>
#include <storage/state_store.h>
#include <storage/storage.h>

/* Returns the version of the loaded LMDB library, such as "0.9.24".  The text is in a static
 * buffer, so call this only on the main thread, at startup. */
const char *storage_version(void);

/* Checks that LMDB's maps fit into the address space that `ulimit -v` allows, including the extra
 * map that installing a snapshot needs later.  Returns ERR_IO with advice in `why` if they do
 * not. */
MUST_CHECK enum err storage_check_maps(const struct storage_options *options,
                                       struct error_text *why);

/* These two functions open a store in `dir` and start its writer thread.  Close the store before
 * `dir`. */
MUST_CHECK enum err log_lmdb_open(struct data_directory *dir, const struct storage_options *options,
                                  struct log_store **out, struct error_text *why);
MUST_CHECK enum err state_lmdb_open(struct data_directory *dir,
                                    const struct storage_options *options, struct state_store **out,
                                    struct error_text *why);
/* Opens the snapshot store for `state`, which must be in the same directory.  Close the snapshot
 * store before `state`. */
MUST_CHECK enum err snapshot_lmdb_open(struct data_directory *dir, struct state_store *state,
                                       const struct storage_options *options,
                                       struct snapshot_store **out, struct error_text *why);

#endif
