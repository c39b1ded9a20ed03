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
    /* Starts a session, and blocks the clients' access to keys and any earlier session.  `revision`
     * is etcd's current revision, or 0 to only take over an import that is already under way. */
    IMPORT_BEGIN = 1,
    /* Deletes up to IMPORT_ITEMS_MAX keys.  The importer repeats this step to empty the store. */
    IMPORT_CLEAR,
    /* Stores changes in any order, each with its own revision up to `revision`.  Revisions before
     * `revision` cannot be read afterwards. */
    IMPORT_LOAD,
    /* Declares that the keys equal etcd's at `revision`, and applies the changes of the revisions
     * that follow, in order. */
    IMPORT_APPEND,
    /* Marks all leases to end with their last key.  IMPORT_SET_LEASES then restores the leases that
     * still exist in etcd. */
    IMPORT_RESET_LEASES,
    IMPORT_SET_LEASES,
    /* Ends the session and admits clients again.  Fails unless the keys equal etcd's at `revision`,
     * or the store is empty. */
    IMPORT_FINISH,
};

struct import_step {
    enum import_action action;
    uint64_t session; /* A random nonzero number that identifies one run of the importer. */
    uint64_t source;  /* The id of the etcd cluster.  Only IMPORT_BEGIN uses it. */
    uint64_t revision;
    /* At most IMPORT_ITEMS_MAX elements: changes from kv_page_add_change, which carry etcd's
     * revisions and versions, or leases from import_add_lease. */
    struct slice items;
};

struct blob *command_encode_import(const struct import_step *step);
bool import_step_decode(struct slice bytes, struct import_step *out);
/* Appends the id and the time to live of a lease to the items of an IMPORT_SET_LEASES. */
void import_add_lease(struct kv_page *leases, const struct lease_info *lease);
/* Removes the first lease from `leases`.  Returns false if no valid lease is left. */
bool import_next_lease(struct slice *leases, struct lease_info *out);
/* Returns a hash of one key with its metadata and its value.  The importer compares the sum of
 * these hashes (modulo 2^64) over etcd's keys with the sum over the imported keys.
 * `value_checksum` stands for the value, so item->value is ignored. */
uint64_t import_digest(const struct kv_item *item, uint64_t value_checksum);

#endif
