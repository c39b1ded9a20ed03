/* state_keys.h - visits the keys of one revision of a backup, each with its time to live.
 *
 * `holdfast export` and `holdfast restore` both use this walk, so they give a key the same time to
 * live if the lease that it had at that revision has ended (statemachine_listed_lease). */
#ifndef HOLDFAST_STATE_KEYS_H
#define HOLDFAST_STATE_KEYS_H

#include <holdfast/err.h>
#include <holdfast/kv.h>
#include <holdfast/statemachine_reads.h>

struct key_lease;

struct key_visitor {
    void (*on_key)(void *arg, const struct kv_item *kv, const struct key_lease *lease);
    /* Called between two pages of keys, unless it is NULL.  Returning false ends the walk. */
    bool (*on_page)(void *arg);
    void *arg;
};

/* Visits the keys that `query` selects, as they were at `revision`, in ascending order. */
MUST_CHECK enum err state_keys_visit(struct statemachine *sm, uint64_t revision,
                                     struct list_query query, const struct key_visitor *visitor);

#endif
