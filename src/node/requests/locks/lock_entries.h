/* lock_entries.h - the entries of one lock's queue in memory, by age and by key. */
#ifndef NODE_REQUESTS_LOCKS_LOCK_ENTRIES_H
#define NODE_REQUESTS_LOCKS_LOCK_ENTRIES_H

#include <base/slice.h>
#include <node/lock_turn.h>
#include <wire/kv.h>

#include <bsd/sys/queue.h>
#include <bsd/sys/tree.h>

TAILQ_HEAD(turn_list, lock_turn);

struct lock_entry {
    RB_ENTRY(lock_entry) by_age, by_key;
    struct slice key;
    struct lock_blocker id;
    struct turn_list turns; /* The requests that wait for this entry's turn. */
};

/* A zeroed struct is an empty queue. */
struct lock_entries {
    RB_HEAD(entries_by_age, lock_entry) by_age;
    RB_HEAD(entries_by_key, lock_entry) by_key;
    size_t n, bytes;
    size_t n_detached;
};

/* Adds an entry for a key that has none. */
void lock_entries_add(struct lock_entries *entries, const struct kv_item *item);
/* Frees an entry whose `turns` is empty. */
void lock_entries_remove(struct lock_entries *entries, struct lock_entry *entry);

/* These three functions return NULL if there is no such entry.  To get the oldest or the newest
 * entry, pass NULL as `entry`. */
struct lock_entry *lock_entries_find(struct lock_entries *entries, struct slice key);
struct lock_entry *lock_entries_behind(struct lock_entries *entries, struct lock_entry *entry);
struct lock_entry *lock_entries_ahead(struct lock_entries *entries, struct lock_entry *entry);

#endif
