/* meta_read.h - reads and verifies the rows of `meta`, of the log and of the state. */
#ifndef STORAGE_LMDB_META_READ_H
#define STORAGE_LMDB_META_READ_H

#include <holdfast/err.h>
#include <holdfast/storage.h>

#include <lmdb.h>

/* One row, without its checksum.  ERR_NOT_FOUND; ERR_CORRUPT: it does not match its checksum. */
MUST_CHECK enum err meta_get_row(MDB_txn *txn, MDB_dbi meta, const char *key,
                                 char out[META_TEXT_MAX]);

/* Verifies all rows, so that one that is absent was never written.  `format` is LOG_FORMAT or
 * STATE_FORMAT; a file of another format or program passes, to be refused by its name.
 * ERR_CORRUPT with a message that names the row. */
MUST_CHECK enum err meta_verify(MDB_txn *txn, MDB_dbi meta, const char *format, char *message);

/* Verifies `meta` in `<path>/<name>`, which is not open yet, and reads the rows named by
 * rows[i].key; the text of an absent one stays.
 * ERR_FOREIGN: a valid environment without `meta`, not one of ours. */
MUST_CHECK enum err meta_read(const char *path, const char *name, struct meta_put *rows, size_t n,
                              char *message);
/* Returns ERR_FOREIGN, with a message that `path` is another program's environment. */
enum err meta_fail_foreign(const char *path, char *message);

#endif
