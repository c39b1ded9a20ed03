/* page_check.h - reads an LMDB file that cannot be trusted.
 *
 * LMDB trusts its pages: a wrong number in one crashes the process, now or at a later write.  This
 * reader neither calls LMDB nor maps the file, so damage of any kind is only an error. */
#ifndef STORAGE_LMDB_INTERNALS_PAGE_CHECK_H
#define STORAGE_LMDB_INTERNALS_PAGE_CHECK_H

#include <holdfast/blob.h>
#include <holdfast/err.h>

/* Slices are valid during the call.  Each function may be NULL. */
struct page_visitor {
    void (*database)(void *arg, struct slice name); /* its rows follow */
    void (*row)(void *arg, struct slice key, struct slice value);
    bool (*proceed)(void *arg);                 /* before each page; false: ERR_SHUTTING_DOWN */
    void (*unlisted)(void *arg, uint64_t page); /* in a sound file: neither in use nor free */
    void *arg;
};

/* Checks every page of the latest transaction and visits the rows.  Another process may write the
 * file if the caller holds a read transaction, which keeps these pages from being reused.
 * ERR_CORRUPT: a page is missing, or LMDB would never have written it; ERR_IO. */
MUST_CHECK enum err pages_check(int fd, const struct page_visitor *visitor);
/* One part of that check: the pages that LMDB would read to open and scan this database. */
bool pages_database_is_damaged(int fd, const char *name);
/* Another, on the meta pages: a transaction number is damaged, so LMDB may use the
 * older page without noticing. */
bool pages_may_hide_a_commit(int fd);
uint64_t pages_map_bytes(int fd);                     /* of the file's writer; 0: unknown */
bool pages_have_magic(const void *file, size_t size); /* it begins like a file of LMDB */

#endif
