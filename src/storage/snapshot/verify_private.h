/* verify_private.h - the parts of the verifier (verify.c) that only src/storage calls. */
#ifndef STORAGE_SNAPSHOT_VERIFY_PRIVATE_H
#define STORAGE_SNAPSHOT_VERIFY_PRIVATE_H

#include <base/err.h>
#include <storage/lmdb/lmdb_env.h>

struct verifier;

/* Writes a printf-style message to verifier->fault, and returns `err`. */
#define FAULT(verifier, err, ...) storage_fail(&(verifier)->fault, err, __VA_ARGS__)

/* Runs the verifier on all pages and rows of the LMDB data file `fd`, and checks that the rows add
 * up to the totals that the state records.  It does not test whether the state machine can load the
 * state. */
MUST_CHECK enum err verify_pages(struct verifier *verifier, int fd);
/* Checks that this program supports both the storage format `format` and the cluster version that
 * the verifier has found in the rows.  If not, sets `verifier->unsupported` and returns
 * ERR_CORRUPT. */
MUST_CHECK enum err verify_format(struct verifier *verifier, const char *format);

#endif
