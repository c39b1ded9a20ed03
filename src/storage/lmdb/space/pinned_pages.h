/* pinned_pages.h - measures the *pinned* pages of a store: free pages that LMDB cannot reuse yet.
 *
 * LMDB reuses a freed page only when no open read transaction can see that page.  So a slow or
 * stopped reader pins every page that is freed after it began.  A dead reader does so too, until
 * its slot in the reader table is cleared. */
#ifndef STORAGE_LMDB_SPACE_PINNED_PAGES_H
#define STORAGE_LMDB_SPACE_PINNED_PAGES_H

#include <storage/storage.h>

#include <lmdb.h>
#include <stddef.h>

/* What pinned_pages_measure remembers between calls.  Zero it for each newly opened file. */
struct pinned_pages {
    size_t oldest; /* The id of the oldest open read transaction; 0 if there is none. */
    /* The id of the last write transaction whose freed pages are counted in `pages`, below. */
    size_t counted;
    uint64_t pages; /* How many freed pages the oldest reader keeps from being reused. */
    /* Identifies the process that was most recently seen to pin pages.  The id comes from the pid
     * field of LMDB's reader table.  Holdfast processes put a random number in that field, because
     * pids are not unique across containers. */
    long pinning_id;
    long pinning_pid; /* The pid of that process, or 0 if it runs in another container. */
    /* True once we have warned that a process in another container pins pages. */
    bool logged;
};

/* Sets out->pinned_bytes to the size of the pinned pages, and out->pinned_by to the pid of the
 * oldest reader.  The other fields of *out must be filled in already.  `used` is the size of the
 * pages in use.  Call only on the event loop's thread. */
void pinned_pages_measure(struct pinned_pages *pinned, MDB_env *env, uint64_t used,
                          struct store_space *out);
/* Returns the LMDB transaction id of the oldest snapshot that any thread or process is reading.  If
 * no reader is behind the latest commit, returns that commit's id.  Pages that were freed before
 * the transaction with this id began may be overwritten or discarded.  Call only on the store's
 * writer thread. */
size_t pinned_pages_oldest_read(MDB_env *env);

#endif
