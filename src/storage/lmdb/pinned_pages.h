/* pinned_pages.h - the free pages that readers keep from being reused.  Loop thread.
 *
 * LMDB reuses a freed page only when no transaction reads a version that contains it.  A slow or
 * stopped reader therefore pins every page freed since it began.  So does a dead one, until its
 * slot in the reader table is cleared. */
#ifndef STORAGE_LMDB_PINNED_PAGES_H
#define STORAGE_LMDB_PINNED_PAGES_H

#include <holdfast/storage.h>

#include <lmdb.h>
#include <stddef.h>

/* Zeroed for each new environment. */
struct pinned_pages {
    size_t oldest;  /* the oldest transaction with a reader; 0: no readers */
    size_t counted; /* the last transaction included in `pages` */
    uint64_t pages;
    long pinning_id, pinning_pid; /* of the last other process that pinned pages */
    bool logged;                  /* that it runs in another container */
};

/* Adds `pinned_bytes` and `pinned_by` to *out.  `used`: bytes of pages in use. */
void pinned_pages_measure(struct pinned_pages *pinned, MDB_env *env, uint64_t used,
                          struct store_space *out);
/* Writer thread: the oldest transaction that is read, also by the loop.  Only the pages that
 * earlier ones have freed may change. */
size_t pinned_pages_oldest_read(MDB_env *env);

#endif
