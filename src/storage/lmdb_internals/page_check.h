/* page_check.h - reads an LMDB file that cannot be trusted.
 *
 * LMDB trusts its pages, so one wrong number in a page can crash the process, at once or at a later
 * write.  This reader neither calls LMDB nor maps the file, so damage of any kind only makes it
 * return an error. */
#ifndef STORAGE_LMDB_INTERNALS_PAGE_CHECK_H
#define STORAGE_LMDB_INTERNALS_PAGE_CHECK_H

#include <base/err.h>
#include <base/slice.h>

/* Callbacks for pages_check, each of which may be NULL.  The slices are valid only during the
 * call. */
struct page_visitor {
    /* Called for each database, before the calls of `row` for its rows. */
    void (*database)(void *arg, struct slice name);
    void (*row)(void *arg, struct slice key, struct slice value);
    /* Called before each page.  Returning false ends the check with ERR_SHUTTING_DOWN. */
    bool (*proceed)(void *arg);
    /* Called at the end of a successful check, for each page that is neither in use nor in the free
     * list. */
    void (*unlisted)(void *arg, uint64_t page);
    void *arg;
};

/* Checks every page that the file's latest transaction uses, and passes the rows to `visitor`.
 * Returns ERR_CORRUPT if a page is missing or malformed, and ERR_IO if a read fails.
 *
 * If another process may write to the file meanwhile, the caller must hold a read transaction, so
 * that LMDB does not reuse these pages. */
MUST_CHECK enum err pages_check(int fd, const struct page_visitor *visitor);
/* Checks only the pages that LMDB would read to open and scan the database `name`.  Returns true if
 * one of them is found damaged.  False does not prove that they are intact: invalid meta pages or a
 * failed read prevent the check, and also give false. */
bool pages_database_is_damaged(int fd, const char *name);
/* Returns true if the transaction ids in the two meta pages are not consecutive.  LMDB's commits
 * alternate between the two pages, so such ids mean that a page is damaged.  LMDB might then
 * silently use the older page, and lose the last commit. */
bool pages_may_hide_a_commit(int fd);
/* Returns the map size that the file's writer recorded in the meta pages, or 0 if they cannot be
 * read. */
uint64_t pages_map_bytes(int fd);
/* Returns true if the `size` bytes at `file` begin like an LMDB data file. */
bool pages_have_magic(const void *file, size_t size);

#endif
