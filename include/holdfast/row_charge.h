/* row_charge.h - bounds the disk space that writing a row to the state can take, so that a node
 * can refuse a write before its disk is full. */
#ifndef HOLDFAST_ROW_CHARGE_H
#define HOLDFAST_ROW_CHARGE_H

#include <holdfast/state_store.h>

/* Returns a new row's "charge": an upper bound, for any page size, on the bytes that the row adds
 * to the used pages of the state's file.  The charge includes LMDB's overhead, the extra rows that
 * a long key needs, and a share of the unused space in pages.
 *
 * The charge decides whether a write is refused for lack of space, so all nodes must compute the
 * same value.
 *
 * A row in the middle of a table is charged as if its page had just been split in half.  A row of
 * TABLE_REVISIONS is assumed to be appended instead.  To get the charge of a row in the middle of
 * TABLE_REVISIONS, pass TABLE_KEYS.
 *
 * A transaction may split more pages than the charges of its rows pay for.  STATE_ROW_REWRITE_PAGES
 * covers those extra pages. */
uint64_t state_row_charge(enum state_table table, size_t key_size, size_t value_size);

/* The most pages that LMDB copies in order to change one row in the middle of a table.  The count
 * includes the leaf page, a second leaf (the neighbour, or the new half after a split), and the
 * branch pages above them.  It includes the same kinds of pages again for deleting an old value
 * that was so large that it was stored in separate parts.
 *
 * The count excludes the top and the end of each B-tree, which a transaction copies only once for
 * all rows.
 *
 * A long key is split into segments, with one LMDB row each.  The count applies to each of those
 * rows. */
enum { STATE_ROW_REWRITE_PAGES = 8 };
/* The state's file keeps this many spare pages allocated.  LMDB copies each page that it changes,
 * so even a write that adds no data needs free pages. */
enum { STATE_RESERVE_PAGES = 1024 };

#endif
