/* verify_lmdb.h - the steps of the verifier that only src/storage takes. */
#ifndef STORAGE_SNAPSHOT_VERIFY_LMDB_H
#define STORAGE_SNAPSHOT_VERIFY_LMDB_H

#include "../lmdb/lmdb_env.h"

#include <holdfast/verify.h>

#define FAULT(verifier, err, ...) storage_fail((verifier)->fault, err, __VA_ARGS__)

/* Checks the pages and rows of a data file; see pages_check. */
MUST_CHECK enum err verify_pages(struct verifier *verifier, int fd);
/* Checks this format, and the cluster version that the rows have shown. */
MUST_CHECK enum err verify_format(struct verifier *verifier, const char *format);

#endif
