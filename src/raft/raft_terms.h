/* raft_terms.h - maps each log index to its term, which is all that the Raft core knows about its
 * log.  Consecutive entries with the same term are stored as one range.  `base` is the last
 * compacted entry, whose term is still known.  For example:
 *
 *     index   3 | 4  5  6  7  8  9      base 3, base_term 1, last 9
 *     term    1 | 1  1  4  4  4  5      ranges (first, term): (4, 1) (6, 4) (9, 5) */
#ifndef RAFT_RAFT_TERMS_H
#define RAFT_RAFT_TERMS_H

#include <raft/raft.h>

/* Holds the terms of the entries base+1 .. last.  `ranges` is a ring buffer of `n` ranges, with the
 * oldest at `head`.  Each range has a higher first index and a higher term than the one before. */
struct raft_terms {
    raft_index base;
    /* The term of the last compacted entry, `base`.  It is 0 if `base` is 0. */
    raft_term base_term;
    raft_index last; /* Equals `base` if the log is empty. */
    uint32_t head, n;
    struct raft_term_range ranges[RAFT_TERM_RANGES_MAX];
};

/* Initialises `terms` for a log with the entries from base+1 to `last`.  `ranges` describes that
 * log as `n` ranges.
 *
 * `terms` has space for only RAFT_TERM_RANGES_MAX ranges, and drops the oldest ones as if they had
 * been compacted.  Returns true if any range was dropped. */
bool terms_init(struct raft_terms *terms, raft_index base, raft_term base_term, raft_index last,
                const struct raft_term_range *ranges, uint32_t n);

/* Returns the term of the entry at `index`.  Returns 0 if `index` is 0, below `base` or above
 * `last`. */
raft_term terms_at(const struct raft_terms *terms, raft_index index);
raft_term terms_last(const struct raft_terms *terms);

/* Appends `count` entries of `term`.  If there is no space in `ranges` for another term, drops the
 * entries of the oldest term, which raises `base`, and returns true. */
bool terms_append(struct raft_terms *terms, raft_term term, uint64_t count);

/* Drops the entries up to and including `index`, which becomes the new `base`.  `index` must lie
 * between `base` and `last`, inclusive. */
void terms_compact(struct raft_terms *terms, raft_index index);

/* Drops all entries, and leaves an empty log that begins after `base`. */
void terms_reset(struct raft_terms *terms, raft_index base, raft_term base_term);

/* Erases the entries from index `first` to the end.  Requires first > base. */
void terms_truncate(struct raft_terms *terms, raft_index first);

/* Returns the index of the last entry at or before `index` whose term is at most `term`.  Returns
 * `base` if there is no such entry. */
raft_index terms_find(const struct raft_terms *terms, raft_index index, raft_term term);

#endif
