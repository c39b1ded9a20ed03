/* meta_read.h - reads and verifies the `meta` table of the log or of the state, which holds rows of
 * text. */
#ifndef STORAGE_LMDB_META_READ_H
#define STORAGE_LMDB_META_READ_H

#include <holdfast/err.h>
#include <holdfast/meta_table.h>

#include <lmdb.h>
#include <stddef.h>

/* Copies the text of the row `key`, without its checksum, to `out`.  Returns ERR_NOT_FOUND if the
 * row is absent, and ERR_CORRUPT if it does not match its checksum. */
MUST_CHECK enum err meta_get_row(MDB_txn *txn, MDB_dbi meta, const char *key,
                                 char out[META_TEXT_MAX]);

/* Verifies all rows of `meta`.  After that, a row that cannot be found was never written.  Returns
 * ERR_CORRUPT with a `message` that names a damaged row.  `format` is LOG_FORMAT or STATE_FORMAT.
 * A file of another format or program passes, so that the caller can refuse it with a better
 * message. */
MUST_CHECK enum err meta_verify(MDB_txn *txn, MDB_dbi meta, const char *format, char *message);

/* Opens the environment `<path>/<name>`, which this process must not have open, and verifies its
 * `meta`.  Then reads the text of each of the `n` rows whose keys the caller has set.  An absent
 * row keeps the text that it had.  Returns ERR_FOREIGN for a valid LMDB environment without
 * `meta`. */
MUST_CHECK enum err meta_read(const char *path, const char *name, struct meta_put *rows, size_t n,
                              char *message);
/* Returns ERR_FOREIGN, with a `message` that says that the LMDB environment `path` belongs to
 * another program. */
enum err meta_fail_foreign(const char *path, char *message);

#endif
