/* mark_row.h - stores a witness's mark in the log store's `meta` table, as the text "<index>
 * <term>".
 *
 * A witness votes only for candidates whose log is at least as up to date as its mark.
 *
 * If the mark were too low, the witness could help to elect a leader that lacks acknowledged
 * writes.  A missing row therefore counts as damage, not as a mark of 0.  The row is created
 * together with the data directory. */
#ifndef STORAGE_MARK_ROW_H
#define STORAGE_MARK_ROW_H

#include <base/err.h>
#include <raft/raft.h>
#include <storage/meta_table.h>

#define META_MARK "mark"

void meta_of_mark(struct raft_position mark, struct meta_put *row);
/* Parses a witness's mark from the text "<index> <term>", as written by meta_of_mark.  Returns
 * false if `text` is malformed. */
MUST_CHECK bool meta_parse_mark(const char *text, struct raft_position *out);

#endif
