/* row_charge.h - bounds the disk space that writing a row to the state can take, so that a node
 * can refuse a write before its disk is full. */
#ifndef HOLDFAST_ROW_CHARGE_H
#define HOLDFAST_ROW_CHARGE_H

#include <holdfast/state_store.h>

/* Returns a new row's "charge": the most bytes that the row can add to the state's pages in use,
 * with any page size.  That includes LMDB's overhead, the extra rows that a long key needs, and a
 * share of the unused space in pages.  The charge decides whether a write is refused for lack of
 * space, so all nodes must compute the same one.
 *
 * For TABLE_REVISIONS, the result holds only if the row goes to the end of the table.  For a row in
 * the middle of that table, pass TABLE_KEYS.  A row in the middle of a table is charged as if its
 * page had just been split in half.  One transaction may still split more pages than its rows are
 * charged for, and STATE_ROW_REWRITE_PAGES allows for those. */
uint64_t state_row_charge(enum state_table table, size_t key_size, size_t value_size);

/* LMDB copies each page that it changes.  This is the most pages that a transaction copies for one
 * row in the middle of a table: the leaf, its neighbour or its other half, the branches above them,
 * and the same for an old value that was stored in parts.  The number applies again for each
 * further segment of a long key.  It excludes the top and the end of each tree, which are copied
 * only once for all rows. */
enum { STATE_ROW_REWRITE_PAGES = 8 };
/* The state keeps this many spare pages allocated, because LMDB copies each page that it
 * changes. */
enum { STATE_RESERVE_PAGES = 1024 };

#endif
