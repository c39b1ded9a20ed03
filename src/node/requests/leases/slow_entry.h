/* slow_entry.h - says whether the entry that the leader is about to apply matters to a keepalive.
 *
 * Keepalives do not wait for a *slow entry* (writes.h), such as the undo of a million keys, because
 * their clients would give up their locks meanwhile.  But a faster follower may already have shown
 * that entry's effect.  So the leader may answer only what is true both before and after it. */
#ifndef NODE_REQUESTS_LEASES_SLOW_ENTRY_H
#define NODE_REQUESTS_LEASES_SLOW_ENTRY_H

#include <base/slice.h>
#include <node/shared/node_private.h>

/* Both return false unless the next entry to apply is a slow entry. */
bool slow_entry_may_end_lease(struct node *node, uint64_t lease);
bool slow_entry_may_change_lock(struct node *node, struct slice key);

#endif
