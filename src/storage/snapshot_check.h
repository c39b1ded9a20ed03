/* snapshot_check.h - is a file a whole and sound state? */
#ifndef STORAGE_SNAPSHOT_CHECK_H
#define STORAGE_SNAPSHOT_CHECK_H

#include "lmdb_env.h"

/* What the state's own `meta` says. */
struct snapshot_rows {
    struct snapshot_info info; /* but size and checksum; an absent number is 0, of revision 1 */
    bool has_digest, has_cluster;
    uint64_t cluster;
    char refusal[STORAGE_MESSAGE_MAX]; /* why its versions are not supported, or "" */
};

/* The state digest, from the `sum` of the values' checksums, the revision and the key count.  See
 * src/statemachine/digest.c. */
uint64_t snapshot_digest(uint64_t sum, uint64_t revision, uint64_t keys);

/* Opens the environment in directory `path`, or in the file itself with MDB_NOSUBDIR in `flags`;
 * ERR_CORRUPT if LMDB does not take it, or pages are missing at its end. */
MUST_CHECK enum err snapshot_open(const char *path, unsigned flags, uint64_t map_bytes,
                                  MDB_env **out);
/* ERR_CORRUPT: not a state, or rows that cannot be read. */
MUST_CHECK enum err snapshot_read_rows(MDB_env *env, struct snapshot_rows *out);
/* Walks all values with their checksums, counts the keys, recomputes the digest.  ERR_CORRUPT if
 * something does not match. */
MUST_CHECK enum err snapshot_walk(MDB_env *env, const struct snapshot_rows *rows);

/* Writes the state to the empty file `fd`, an environment by itself, without free pages or the list
 * of them: a damaged list ends the process that writes by it. 0, errno or LMDB's code. */
int snapshot_copy_pages(MDB_env *env, int fd);

/* As snapshot_file_check; `cluster` not NULL: ERR_FOREIGN if the file says another. */
MUST_CHECK enum err snapshot_file_examine(const char *file, const uint64_t *cluster,
                                          struct snapshot_info *info, char *message);

#endif
