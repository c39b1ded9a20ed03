/* command_import.h - the commands by which `holdfast etcd-import` copies an etcd cluster, with
 * etcd's own revisions (docs/internals/MVCC.md, "Imports").
 *
 * An import is a sequence of steps.  It begins, loads etcd's keys as of one revision, then
 * appends etcd's later changes until it has caught up, and finishes. */
#ifndef HOLDFAST_COMMAND_IMPORT_H
#define HOLDFAST_COMMAND_IMPORT_H

#include <holdfast/blob.h>
#include <holdfast/command_lease.h>
#include <holdfast/kv.h>
#include <holdfast/slice.h>

enum import_action {
    /* Starts an import session.  From then on, clients cannot access keys, and steps of earlier
     * sessions are refused.  `revision` is etcd's current revision.  With a `revision` of 0, the
     * new session does not start a new import, but takes over one that is already under way. */
    IMPORT_BEGIN = 1,
    /* Deletes up to IMPORT_ITEMS_MAX keys.  The importer repeats this step to empty the store. */
    IMPORT_CLEAR,
    /* Stores the step's changes, which may come in any order.  Each change keeps its own revision
     * from etcd, which must not exceed the step's `revision`.  Afterwards, revisions before
     * `revision` cannot be read. */
    IMPORT_LOAD,
    /* Declares that the keys imported so far match etcd's keys at `revision`.  Then applies the
     * changes in this import step, which belong to the revisions after `revision`, in order. */
    IMPORT_APPEND,
    /* Turns every lease into a placeholder, which ends when its last key is gone.  The importer
     * then sends IMPORT_SET_LEASES, which makes the leases that still exist in etcd ordinary leases
     * again. */
    IMPORT_RESET_LEASES,
    IMPORT_SET_LEASES,
    /* Ends the import session and admits clients again.  Fails unless the store is empty or its
     * keys match etcd's keys at `revision`. */
    IMPORT_FINISH,
};

struct import_step {
    enum import_action action;
    uint64_t session; /* A random nonzero number that identifies one run of the importer. */
    uint64_t source;  /* The id of the etcd cluster.  Only IMPORT_BEGIN uses it. */
    uint64_t revision;
    /* The encoded items of this step, at most IMPORT_ITEMS_MAX.  They are either changes
     * (kv_page_add_change), which carry etcd's revisions and versions, or leases
     * (import_add_lease). */
    struct slice items;
};

struct blob *command_encode_import(const struct import_step *step);
bool import_step_decode(struct slice bytes, struct import_step *out);
/* Appends the id and the time to live of a lease to the items of an IMPORT_SET_LEASES. */
void import_add_lease(struct kv_page *leases, const struct lease_info *lease);
/* Removes the first lease from `leases`.  Returns false if no valid lease is left. */
bool import_next_lease(struct slice *leases, struct lease_info *out);
/* Returns a hash of one key with its metadata and its value.  The hash uses `value_checksum` in
 * place of the value, and ignores `item->value`.
 *
 * To verify an import, the importer adds up these hashes (modulo 2^64) for all keys in etcd, does
 * the same for all imported keys, and compares the two sums. */
uint64_t import_digest(const struct kv_item *item, uint64_t value_checksum);

#endif
