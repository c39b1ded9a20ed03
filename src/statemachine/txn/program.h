/* program.h - runs a program (command_program.h), or the end of a lease, in slices.
 *
 * Its changes go straight into the next revision, which readers do not see yet.  If an operation
 * fails, they are rolled back.  So a program needs no memory in proportion to what it changes. */
#ifndef STATEMACHINE_TXN_PROGRAM_H
#define STATEMACHINE_TXN_PROGRAM_H

#include "../mvcc/rows.h"
#include "../statemachine_private.h"

#include <holdfast/command.h>
#include <holdfast/command_result.h>
#include <holdfast/err.h>
#include <holdfast/kv.h>
#include <holdfast/limits.h>
#include <holdfast/log_record.h>
#include <holdfast/statemachine.h>

enum { STEP_LIST_BYTES = 16 * 1024 }; /* of the keys that an operation lists at a time */

struct program_run {
    enum write_cost cost; /* that its entry allows; set by the caller */
    uint64_t revision;    /* of the state before it; 0: it is not under way */
    uint64_t oldest;      /* revision that it reads */
    uint32_t changes;     /* that it has made */
    struct growth growth; /* that the trial of a revert has counted */
    bool has_run_guards;  /* all guards have run, and the results show what is skipped */
    bool is_trial;        /* see needs_trial */
    uint32_t next;        /* the current operation, */
    bool in_range;        /* which is part of the way through its keys: */
    struct list_result page;
    size_t page_at;              /* its next item, if an operation pauses within a page */
    uint64_t range_keys;         /* of that range, so far */
    uint64_t ranges;             /* against PROGRAM_RANGES_MAX */
    int64_t read_max, read_left; /* in units of work */
    uint32_t n_hidden, hidden[PROGRAM_RANGES_MAX]; /* the range deletes that a trial has passed */
    struct command_result outcome; /* so far.  With an error, it is being rolled back */
    uint32_t capacity;             /* of outcome.results */
    struct kv_page values;         /* of the results, back to back */
};

/* Begins or continues a COMMAND_PROGRAM or COMMAND_END_LEASE whose permissions have been checked.
 * When it is done, run->revision is 0 and `result` has the outcome, borrowed from `run`; the caller
 * commits the revision.  Returns only the errors of the store, and ERR_COMPACTED if the horizon has
 * passed a read-only program. */
MUST_CHECK enum err program_continue(struct statemachine *sm, struct program_run *run,
                                     const struct command *command, uint64_t *work,
                                     struct command_result *result);

/* Takes back changes of the unfinished revision until there are none, or no work is left. */
MUST_CHECK enum err program_roll_back(struct statemachine *sm, uint64_t *work);

#endif
