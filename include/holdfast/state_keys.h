/* state_keys.h - visits the keys of a backup as they were at a given revision, each with its time
 * to live.
 *
 * A backup has old versions of keys, but only the current leases.  If an old version's lease has
 * ended since, its time to live has to be guessed (statemachine_listed_lease).  `holdfast export`
 * and `holdfast restore` share this code, so that both make the same guess. */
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
