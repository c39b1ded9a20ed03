/* term_ranges.h - finds where each term begins in a stored log, without reading every entry.
 *
 * A range is a sequence of entries with the same term.  For example:
 *
 *       index  1 2 3 4 5 6
 *       term   1 1 1 4 4 5      ranges: (first 1, term 1), (4, 4), (6, 5) */
#ifndef STORAGE_TERM_RANGES_H
#define STORAGE_TERM_RANGES_H

#include <base/err.h>
#include <raft/raft.h>
#include <storage/log_store.h>

typedef enum err term_at_fn(void *arg, raft_index index, raft_term *term);

/* Finds the ranges from out->first to out->last, and stores them in out->ranges.  Calls `term_at`
 * to read an entry's term, and returns any error from it.  Returns ERR_CORRUPT if it finds a term
 * that is lower than an earlier entry's term or than out->base_term. */
MUST_CHECK enum err term_ranges_find(struct log_boot *out, term_at_fn *term_at, void *arg);

#endif
