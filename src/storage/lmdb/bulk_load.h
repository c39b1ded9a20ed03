/* bulk_load.h - fills a new LMDB file with rows that come in key order, so that its pages are
 * packed full.
 *
 * After the first error, each later call does nothing and returns that error.  Until
 * bulk_load_finish has returned, a power loss can leave the file in any condition. */
#ifndef STORAGE_LMDB_BULK_LOAD_H
#define STORAGE_LMDB_BULK_LOAD_H

#include <base/err.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/lmdb_txn.h>
#include <wire/row_stream.h>

#include <lmdb.h>

struct bulk_load {
    MDB_env *env; /* This is NULL while no file is open. */
    int fd;
    struct lmdb_txn txn;
    /* The caller opens the databases in `txn`, and stores their handles here. */
    MDB_dbi dbis[STATE_DATABASES];
    /* The size of the rows that are not committed yet, and the size at which
     * bulk_load_commit_if_due commits them. */
    uint64_t pending_bytes, batch_bytes;
};

/* Opens the LMDB data file `<path>/<name>`, creating it if necessary, and allocates `space` bytes
 * of disk for it.  `map_bytes` is the size of LMDB's memory map.  A failure is stored in
 * load->txn.code. */
void bulk_load_open(struct bulk_load *load, const char *path, const char *name, uint64_t map_bytes,
                    uint64_t space);
/* Adds one row of a snapshot to its table in the state.  `load` is a struct bulk_load. */
enum err bulk_load_state_row(void *load, const struct stream_row *row);
/* Commits the pending rows if their size has reached `load->batch_bytes`, and starts writing them
 * to the disk.  The commit skips the fsync, so the rows are not durable yet. */
enum err bulk_load_commit_if_due(struct bulk_load *load);
/* Commits the remaining rows and makes the file durable.  Then allocates `spare_bytes` of disk
 * beyond the file's end. */
MUST_CHECK enum err bulk_load_finish(struct bulk_load *load, uint64_t spare_bytes);
void bulk_load_close(struct bulk_load *load);

#endif
