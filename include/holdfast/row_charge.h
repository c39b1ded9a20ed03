/* row_charge.h - bounds the disk space that writing a row to the state can take, so that a node
 * can refuse a write before its disk is full. */
#ifndef HOLDFAST_ROW_CHARGE_H
#define HOLDFAST_ROW_CHARGE_H

#include <holdfast/state_store.h>

/* Returns a new row's "charge": the most bytes that the row can add to the state's pages in use,
 * with any page size.  That includes LMDB's overhead, the extra rows that a long key needs, and a
 * share of the unused space in pages.  The charge decides whether a write is refused for lack of
 * space, so all nodes must compute the same value.
 *
 * For TABLE_REVISIONS, the function assumes that the row is appended to the table.  To get the
 * charge of a row in the middle of that table, pass TABLE_KEYS instead.  A row in the middle of a
 * table is charged as if its page had just been split in half.  A transaction may split more pages
 * than the charges of its rows cover.  STATE_ROW_REWRITE_PAGES allows for those extra pages. */
uint64_t state_row_charge(enum state_table table, size_t key_size, size_t value_size);

/* LMDB copies each page that it changes.  This is the most pages that are copied to change one row
 * in the middle of a table.  It counts the leaf page, a second leaf (the neighbour, or the new half
 * after a split), and the branch pages above them.  It also counts the corresponding pages for an
 * old value that was stored in parts.
 *
 * A long key takes one LMDB row for each segment, and the number applies to each of those rows.  It
 * excludes the top and the end of each B-tree, which a transaction copies only once for all
 * rows. */
enum { STATE_ROW_REWRITE_PAGES = 8 };
/* The state's file keeps this many spare pages allocated.  LMDB copies each page that it changes,
 * so even a write that adds no data needs free pages. */
enum { STATE_RESERVE_PAGES = 1024 };

#endif
