/* row_charge.h - bounds the disk space that writing a row to the state can take, so that a node
 * can refuse a write before its disk is full. */
#ifndef STORAGE_ROW_CHARGE_H
#define STORAGE_ROW_CHARGE_H

#include <storage/state_store.h>

/* Returns a new row's "charge": an upper bound on how many bytes the row adds to the state's file.
 * All nodes compute the same charge, whatever their page size, because it decides whether a write
 * is refused.  docs/internals/STORAGE_FORMATS.md ("The charge of a row") has the details.
 *
 * A row of TABLE_REVISIONS costs least, because it is appended at the end.  Rows of all other
 * tables are inserted in the middle, where page splits leave pages half empty. */
uint64_t state_row_charge(enum state_table table, size_t key_size, size_t value_size);

/* LMDB copies the pages that it changes.  So the node reserves this many free pages for each LMDB
 * key that a write changes.  A key that is appended at the end of its table is exempt.
 * docs/internals/STORAGE_FORMATS.md ("The charge of a row") derives the number. */
enum { STATE_ROW_REWRITE_PAGES = 8 };
/* The state's file keeps this many spare pages allocated.  LMDB copies each page that it changes,
 * so even a write that adds no data needs free pages. */
enum { STATE_RESERVE_PAGES = 1024 };

#endif
