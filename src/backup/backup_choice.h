/* backup_choice.h - finds the state that --at and --run name in a continuous backup.  It does no
 * I/O, and does not know whether the files for that state are intact. */
#ifndef BACKUP_BACKUP_CHOICE_H
#define BACKUP_BACKUP_CHOICE_H

#include <backup/backup_listing.h>
#include <base/config/when.h>
#include <raft/raft.h>

enum choice_verdict {
    CHOICE_FOUND,
    CHOICE_NO_SUCH_RUN,
    CHOICE_MIXED, /* The folder has runs of several backups. */
    CHOICE_NOT_COVERED,
    CHOICE_AMBIGUOUS,
    CHOICE_CONTESTED, /* The last run may not be the one that the real cluster has continued. */
    /* The remaining verdicts refuse only the newest state. */
    CHOICE_UNFINISHED,  /* The newest run has no checkpoint. */
    CHOICE_UNRELATED,   /* The newest run does not descend from the folder's data. */
    CHOICE_END_UNKNOWN, /* Files may be missing at the end of the run. */
};

/* A state in a run.  Its log index is between `low` and `high`; the entries tell which it is. */
struct backup_target {
    const struct backup_run *run;
    raft_index low, high;
    struct moment before; /* For a time: the last revision that is known at `low`. */
};

enum { CHOICE_TARGETS_MAX = 4 };

struct backup_choice {
    enum choice_verdict verdict;
    /* One target with CHOICE_FOUND or CHOICE_END_UNKNOWN, and several with CHOICE_AMBIGUOUS. */
    struct backup_target targets[CHOICE_TARGETS_MAX];
    size_t n;
    /* For a revision: an earlier run that ends with the very state with which the target's run
     * begins, or NULL. */
    const struct backup_run *same_state;
};

/* `when` is not an age.  `run` is the number of a run, or 0 for any. */
struct backup_choice backup_choice_find(const struct backup_listing *listing, struct when when,
                                        uint64_t run);
/* Returns what the cluster's clock showed `age_ms` ago, if its steps took no time.  Counts from
 * `now_ms`, or from the end of the folder if that is later. */
uint64_t backup_choice_count_back(const struct backup_listing *listing, uint64_t now_ms,
                                  uint64_t age_ms);

#endif
