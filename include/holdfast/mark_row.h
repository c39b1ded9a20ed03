/* mark_row.h - a witness's mark as a row of the log's `meta`: "<index> <term>".
 *
 * A mark that is too low loses acknowledged writes.  So the row exists from the start, and a
 * missing row is damage. */
#ifndef HOLDFAST_MARK_ROW_H
#define HOLDFAST_MARK_ROW_H

#include <holdfast/err.h>
#include <holdfast/raft.h>
#include <holdfast/storage.h>

#define META_MARK "mark"

void meta_of_mark(struct raft_position mark, struct meta_put *row);
/* False: the text is malformed. */
MUST_CHECK bool meta_parse_mark(const char *text, struct raft_position *out);

#endif
