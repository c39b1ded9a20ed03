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

/* Verifies that all rows of `meta` match their checksums, and that no row has been lost.  If the
 * check passes, the caller can be sure that an absent row was never written.  `format` is
 * LOG_FORMAT or STATE_FORMAT.
 *
 * Returns ERR_CORRUPT if a row is damaged, and names the row in `message`.  Returns OK for a file
 * that has another format or belongs to another program, so that the caller can refuse the file
 * with a better message. */
MUST_CHECK enum err meta_verify(MDB_txn *txn, MDB_dbi meta, const char *format, char *message);

/* Opens the LMDB environment `<path>/<name>`, verifies its `meta` table, and reads `n` rows from
 * that table.  This process must not have the environment open already.  The caller sets the key of
 * each element of `rows`, and the function fills in the text, or leaves it unchanged if the row is
 * absent.  Returns ERR_FOREIGN if the environment is valid but has no `meta` table. */
MUST_CHECK enum err meta_read(const char *path, const char *name, struct meta_put *rows, size_t n,
                              char *message);
/* Returns ERR_FOREIGN, with a `message` that says that the LMDB environment `path` belongs to
 * another program. */
enum err meta_fail_foreign(const char *path, char *message);

#endif
