/* term_runs.h - finds the runs of equal terms in a stored log, without reading all of it.
 *
 *     index  1 2 3 4 5 6
 *     term   1 1 1 4 4 5      runs: (first 1, term 1), (4, 4), (6, 5) */
#ifndef STORAGE_TERM_RUNS_H
#define STORAGE_TERM_RUNS_H

#include <holdfast/err.h>
#include <holdfast/raft.h>
#include <holdfast/storage.h>

typedef enum err term_at_fn(void *arg, raft_index index, raft_term *term);

/* Fills out->runs for entries out->first .. out->last.  ERR_CORRUPT if a term is lower than the one
 * before it or than the base's; or term_at's error. */
MUST_CHECK enum err term_runs_find(struct log_boot *out, term_at_fn *term_at, void *arg);

#endif
