/* bulk_load.h - fills a new LMDB file with rows that come in order, so its pages get full.  Errors
 * are sticky.  Until bulk_load_finish, a power loss can leave the file in any condition. */
#ifndef STORAGE_LMDB_BULK_LOAD_H
#define STORAGE_LMDB_BULK_LOAD_H

#include "lmdb_env.h"
#include "lmdb_txn.h"

#include <holdfast/err.h>
#include <holdfast/row_stream.h>

#include <lmdb.h>

struct bulk_load {
    MDB_env *env; /* NULL: closed */
    int fd;
    struct lmdb_txn txn;
    MDB_dbi dbis[STATE_DATABASES];      /* set by the caller */
    uint64_t pending_bytes, step_bytes; /* not committed yet, and their limit */
};

/* Creates or continues the file `<path>/<name>`, and allocates `space` bytes for it. */
void bulk_load_open(struct bulk_load *load, const char *path, const char *name, uint64_t map_bytes,
                    uint64_t space);
enum err bulk_load_state_row(void *load, const struct stream_row *row);
/* Commits if enough is pending, without waiting for the disk. */
enum err bulk_load_step(struct bulk_load *load);
/* Makes the file durable, with `spare_bytes` allocated after its pages. */
MUST_CHECK enum err bulk_load_finish(struct bulk_load *load, uint64_t spare_bytes);
void bulk_load_close(struct bulk_load *load);

#endif
