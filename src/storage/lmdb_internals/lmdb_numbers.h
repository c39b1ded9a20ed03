/* lmdb_numbers.h - undocumented constants of LMDB 0.9 that code outside this folder needs.
 * docs/contributing/libraries.md lists everything that relies on more than LMDB's public interface.
 */
#ifndef STORAGE_LMDB_INTERNALS_LMDB_NUMBERS_H
#define STORAGE_LMDB_INTERNALS_LMDB_NUMBERS_H

enum {
    /* LMDB keeps the database handles 0 and 1 for itself, and numbers ours consecutively from 2. */
    LMDB_RESERVED_HANDLES = 2,
    /* A data file begins with two meta pages, which belong to no database and are never free. */
    LMDB_META_PAGES = 2,
    /* A page begins with a header.  A value that spans several pages has only one such header. */
    LMDB_PAGE_HEADER_BYTES = 16,
    /* A file has the page size of the machine that created it, up to this limit. */
    LMDB_PAGE_BYTES_MAX = 32 * 1024,
};

#endif
