/* readonly_walk.h - iterates over a log or a state in short-lived views.
 *
 * A view pins the pages of the environment, and a running node needs them back.  So results are
 * printed between two views: the reader of our output may be slow. */
#ifndef TOOLS_READONLY_WALK_H
#define TOOLS_READONLY_WALK_H

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/kv.h>
#include <holdfast/raft.h>
#include <holdfast/readonly.h>
#include <holdfast/state_store.h>
#include <holdfast/statemachine.h>

struct walk {
    struct readonly *readonly;
    void *arg;                                           /* of all callbacks */
    void (*begin)(void *arg, struct readonly *readonly); /* a view begins; or NULL */
    void (*after_view)(void *arg);                       /* after each view; or NULL */
};

/* Returns false to end the walk.  `expected`: the next expected index; `term`: that of the entry
 * before, 0 if that is not known. */
typedef bool walk_entry_fn(void *arg, const struct readonly_entry *entry, raft_index expected,
                           raft_term term);
/* From `first` on, or from the first entry that the log should hold. */
MUST_CHECK enum err walk_log(struct walk *walk, raft_index first, walk_entry_fn *fn);

/* The rows of a table whose keys begin with `prefix`. */
MUST_CHECK enum err walk_state(struct walk *walk, enum state_table table, struct slice prefix,
                               readonly_item_fn *fn);

/* Reads the next part of the state, about PAGE_BYTES_MAX, and sets *done after the last. */
typedef enum err walk_page_fn(void *arg, struct statemachine *sm, bool *done);
/* Calls `fn` once in each view, with a state machine that shows the state of that view. */
MUST_CHECK enum err walk_statemachine(struct walk *walk, walk_page_fn *fn, void *arg);

/* Returns false to end the walk.  `is_damaged`: the value cannot be read, and is left out. */
typedef bool walk_key_fn(void *arg, const struct kv_item *item, struct key_lease lease,
                         bool is_damaged);
/* The live keys that begin with `prefix`, which has at most KEY_SIZE_MAX bytes. */
MUST_CHECK enum err walk_keys(struct walk *walk, struct slice prefix, walk_key_fn *fn);

#endif
