/* command_import.h - the commands by which `holdfast etcd-import` copies an etcd cluster.  Each key
 * keeps the revision numbers that it has in etcd (docs/internals/MVCC.md, "Imports").
 *
 * An import is a sequence of commands, called steps.  After IMPORT_BEGIN, IMPORT_LOAD steps copy
 * etcd's keys as of one revision.  IMPORT_APPEND steps then replay etcd's later changes until the
 * copy has caught up.  IMPORT_FINISH ends the import. */
#ifndef HOLDFAST_COMMAND_IMPORT_H
#define HOLDFAST_COMMAND_IMPORT_H

#include <holdfast/blob.h>
#include <holdfast/command_lease.h>
#include <holdfast/kv.h>
#include <holdfast/slice.h>

enum import_action {
    /* Starts a session, which is one run of the importer.  From then on, clients cannot access
     * keys, and the commands of earlier runs are refused.  To start a new import, `revision` is
     * etcd's current revision.  To continue an import that an earlier run has begun, `revision` is
     * 0. */
    IMPORT_BEGIN = 1,
    /* Deletes up to IMPORT_ITEMS_MAX keys.  The importer repeats this step to empty the store. */
    IMPORT_CLEAR,
    /* Stores keys from etcd, which may come in any order.  Each key keeps the revision that it has
     * in etcd, which must not exceed `step->revision`.  The history is compacted up to
     * `step->revision`, so earlier revisions cannot be read. */
    IMPORT_LOAD,
    /* Applies the step's changes in order, as the revisions `revision` + 1, `revision` + 2, and so
     * on.  By sending this step, the importer confirms that the keys imported so far equal etcd's
     * keys at `revision`. */
    IMPORT_APPEND,
    /* Turns every lease into a placeholder, which lasts only as long as it has keys.  The importer
     * then sends IMPORT_SET_LEASES, which turns the leases that still exist in etcd back into
     * ordinary ones. */
    IMPORT_RESET_LEASES,
    IMPORT_SET_LEASES,
    /* Ends the import session and admits clients again.  `revision` must be the store's current
     * revision.  The store must either be empty, or be an exact copy of etcd's keys at that
     * revision, as confirmed by an IMPORT_APPEND. */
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
