/* mark_row.h - stores a witness's mark in the log's `meta` table, as the text "<index> <term>".
 *
 * A witness is a voter without a log.  Its mark is the position of the last entry that it has
 * acknowledged, and it votes only for candidates whose log is at least that up to date.  A mark
 * that is too low could therefore lose acknowledged writes.  So the row is created with the data
 * directory, and a missing row counts as damage. */
#ifndef HOLDFAST_MARK_ROW_H
#define HOLDFAST_MARK_ROW_H

#include <holdfast/err.h>
#include <holdfast/meta_table.h>
#include <holdfast/raft.h>

#define META_MARK "mark"

void meta_of_mark(struct raft_position mark, struct meta_put *row);
/* Parses the `meta` row that meta_of_mark writes, which holds the log position that a witness
 * remembers in place of a log.  Returns false if `text` is malformed. */
MUST_CHECK bool meta_parse_mark(const char *text, struct raft_position *out);

#endif
