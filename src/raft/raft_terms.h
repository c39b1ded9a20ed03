/* raft_terms.h - the term index, which is all that the core knows of its log: index -> term, as
 * runs of equal terms.
 *
 *     index   3 | 4  5  6  7  8  9      base 3, base_term 1, last 9
 *     term    1 | 1  1  4  4  4  5      runs (first, term): (4, 1) (6, 4) (9, 5) */
#ifndef RAFT_RAFT_TERMS_H
#define RAFT_RAFT_TERMS_H

#include <holdfast/raft.h>

/* Covers base+1 .. last, and knows the term of `base`.  The runs are in a ring, oldest at `head`;
 * their first indices and terms rise strictly. */
struct raft_terms {
    raft_index base;
    raft_term base_term; /* 0 if base is 0 */
    raft_index last;     /* base if there is no entry */
    uint32_t head, n;
    struct raft_run runs[RAFT_RUNS_MAX];
};

/* `runs` as in struct raft_boot.  Keeps the newest RAFT_RUNS_MAX; true if older ones were dropped,
 * which raises base. */
bool terms_init(struct raft_terms *terms, raft_index base, raft_term base_term, raft_index last,
                const struct raft_run *runs, uint32_t n);

/* The term of the entry at `index`; 0 if index is 0 or not between base and last. */
raft_term terms_at(const struct raft_terms *terms, raft_index index);
raft_term terms_last(const struct raft_terms *terms);

/* Adds `count` entries of `term` at the end.  True if the oldest run was dropped, which raises
 * base. */
bool terms_append(struct raft_terms *terms, raft_term term, uint64_t count);

/* Drops the entries up to `index`, base <= index <= last, and keeps the term of that last one. */
void terms_compact(struct raft_terms *terms, raft_index index);

/* Forgets everything: the log begins after `base`. */
void terms_reset(struct raft_terms *terms, raft_index base, raft_term base_term);

/* Erases the entries from `first` on, base < first. */
void terms_truncate(struct raft_terms *terms, raft_index first);

/* The last entry at or before `index` whose term is at most `term`; base if there is none. */
raft_index terms_find(const struct raft_terms *terms, raft_index index, raft_term term);

#endif
