/* lock_entries.c - keeps the entries of a lock's queue in two trees. */
#include <node/requests/locks/lock_entries.h>

#include <base/blob.h>
#include <base/encoding/lock_key.h>
#include <base/rb_tree.h>

#include <stdlib.h>

static int compare_keys(const struct lock_entry *a, const struct lock_entry *b)
{
    return slice_compare(a->key, b->key);
}

static int compare_ages(const struct lock_entry *a, const struct lock_entry *b)
{
    if (a->id.position != b->id.position)
        return a->id.position > b->id.position ? 1 : -1;
    return compare_keys(a, b);
}

RB_GENERATE_PRIVATE(entries_by_key, lock_entry, by_key, compare_keys)
RB_GENERATE_PRIVATE(entries_by_age, lock_entry, by_age, compare_ages)

void lock_entries_add(struct lock_entries *entries, const struct kv_item *item)
{
    struct lock_entry *entry = memory_new(sizeof *entry + item->key.size);
    slice_copy(entry + 1, item->key);
    entry->key = slice_of(entry + 1, item->key.size);
    entry->id =
        (struct lock_blocker){ item->create_revision, lock_key_lease(item->key), item->lease };
    TAILQ_INIT(&entry->turns);
    RB_INSERT(entries_by_key, &entries->by_key, entry);
    RB_INSERT(entries_by_age, &entries->by_age, entry);
    entries->n++;
    entries->bytes += sizeof *entry + entry->key.size;
    entries->n_detached += lock_blocker_is_detached(&entry->id);
}

void lock_entries_remove(struct lock_entries *entries, struct lock_entry *entry)
{
    RB_REMOVE(entries_by_key, &entries->by_key, entry);
    RB_REMOVE(entries_by_age, &entries->by_age, entry);
    entries->n--;
    entries->bytes -= sizeof *entry + entry->key.size;
    entries->n_detached -= lock_blocker_is_detached(&entry->id);
    free(entry);
}

struct lock_entry *lock_entries_find(struct lock_entries *entries, struct slice key)
{
    return RB_FIND(entries_by_key, &entries->by_key, &(struct lock_entry){ .key = key });
}

struct lock_entry *lock_entries_behind(struct lock_entries *entries, struct lock_entry *entry)
{
    return entry != NULL ? RB_NEXT(entries_by_age, &entries->by_age, entry)
                         : RB_MIN(entries_by_age, &entries->by_age);
}

struct lock_entry *lock_entries_ahead(struct lock_entries *entries, struct lock_entry *entry)
{
    return entry != NULL ? RB_PREV(entries_by_age, &entries->by_age, entry)
                         : RB_MAX(entries_by_age, &entries->by_age);
}
