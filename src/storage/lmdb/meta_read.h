/* meta_read.h - reads and verifies the `meta` table of the log or of the state, which holds rows of
 * text. */
#ifndef STORAGE_LMDB_META_READ_H
#define STORAGE_LMDB_META_READ_H

#include <base/err.h>
#include <base/error_text.h>
#include <storage/meta_table.h>

#include <lmdb.h>
#include <stddef.h>

/* Copies the text of the row `key`, without its checksum, to `out`.  Returns ERR_NOT_FOUND if the
 * row is absent, and ERR_CORRUPT if it does not match its checksum. */
MUST_CHECK enum err meta_get_row(MDB_txn *txn, MDB_dbi meta, const char *key,
                                 char out[META_TEXT_MAX]);

/* Checks the rows of the table `meta` against their checksums and LMDB's row count.  After that,
 * the caller can trust that an absent row was never written.  Returns ERR_CORRUPT if it finds
 * damage, and describes the damage in `why`.
 *
 * `format` is the expected format, LOG_FORMAT or STATE_FORMAT.  A file in another format, or from
 * another program, is not damaged, so it gives OK without being verified.  The caller must refuse
 * such a file itself, with a better message. */
MUST_CHECK enum err meta_verify(MDB_txn *txn, MDB_dbi meta, const char *format,
                                struct error_text *why);

/* Opens the LMDB environment `<path>/<name>`, verifies its `meta` table, and reads `n` rows from
 * that table.  This process must not have the environment open already.  The caller sets the key of
 * each element of `rows`, and the function fills in the text, or leaves it unchanged if the row is
 * absent.  Returns ERR_FOREIGN if the environment is valid but has no `meta` table. */
MUST_CHECK enum err meta_read(const char *path, const char *name, struct meta_put *rows, size_t n,
                              struct error_text *why);
/* Returns ERR_FOREIGN, with a `why` that says that the LMDB environment `path` belongs to
 * another program. */
enum err meta_fail_foreign(const char *path, struct error_text *why);

#endif
