/* meta_read.h - reads rows of `meta` from an environment that is not open yet. */
#ifndef STORAGE_LMDB_META_READ_H
#define STORAGE_LMDB_META_READ_H

#include <holdfast/storage.h>

/* Reads the rows named by rows[i].key from `<path>/<name>`; the text of an absent one stays.
 * ERR_FOREIGN: a valid environment without `meta`, not one of ours. */
MUST_CHECK enum err meta_read(const char *path, const char *name, struct meta_put *rows, size_t n,
                              char *message);
/* Returns ERR_FOREIGN, with a message that `path` is another program's environment. */
enum err meta_fail_foreign(const char *path, char *message);

#endif
