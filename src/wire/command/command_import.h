/* command_import.h - the commands by which `holdfast etcd-import` copies an etcd cluster.  Each key
 * keeps the revision numbers that it has in etcd (docs/internals/MVCC.md, "Imports").
 *
 * An import is a sequence of commands, called steps.  After IMPORT_BEGIN, IMPORT_LOAD steps copy
 * etcd's keys as of one revision.  IMPORT_APPEND steps then replay etcd's later changes until the
 * copy has caught up.  IMPORT_FINISH ends the import. */
#ifndef WIRE_COMMAND_COMMAND_IMPORT_H
#define WIRE_COMMAND_COMMAND_IMPORT_H

#include <base/blob.h>
#include <base/slice.h>
#include <wire/command/command_lease.h>
#include <wire/kv.h>

enum import_action {
    /* Starts or resumes an import.  Clients cannot access keys until IMPORT_FINISH.  From now on,
     * import commands with a different import_step.session are refused, because they come from an
     * earlier run of the importer.  To start, set import_step.revision to etcd's current revision.
     * To resume, set it to 0. */
    IMPORT_BEGIN = 1,
    /* Deletes up to IMPORT_ITEMS_MAX keys.  The importer repeats this step to empty the store. */
    IMPORT_CLEAR,
    /* Stores keys, in any order, that were read from etcd as of import_step.revision.  Each key
     * keeps its revision from etcd, which must be at most import_step.revision.  Older versions are
     * not copied, so the store counts as compacted up to import_step.revision. */
    IMPORT_LOAD,
    /* Replays the changes that etcd made after import_step.revision, in order.  Each change keeps
     * its revision from etcd.  By sending this step, the importer confirms that the keys imported
     * so far equal etcd's keys at import_step.revision. */
    IMPORT_APPEND,
    /* Marks the imported leases as obsolete.  An obsolete lease is deleted as soon as it has no
     * keys.  The importer then sends IMPORT_SET_LEASES, which stores a fresh copy of each lease
     * that etcd still has.  So only the leases that are gone from etcd disappear for good. */
    IMPORT_RESET_LEASES,
    IMPORT_SET_LEASES,
    /* Ends the import, and lets clients access keys again.  import_step.revision must be the
     * current revision of this store.
     *
     * Unless this store is empty, the importer must have sent an IMPORT_APPEND, even one without
     * changes.  Sending that step is how the importer declares that it has loaded all keys. */
    IMPORT_FINISH,
};

struct import_step {
    enum import_action action;
    uint64_t session; /* A random nonzero number that identifies one run of the importer. */
    uint64_t source;  /* The id of the etcd cluster.  Only IMPORT_BEGIN uses it. */
    uint64_t revision;
    /* The encoded items of this step, at most IMPORT_ITEMS_MAX.  They are either changes
     * (encoded_items_add_change), which carry etcd's revisions and versions, or leases
     * (import_add_lease). */
    struct slice items;
};

struct blob *command_encode_import(const struct import_step *step);
bool import_step_decode(struct slice bytes, struct import_step *out);
/* Appends the id and the time to live of a lease to the items of an IMPORT_SET_LEASES. */
void import_add_lease(struct encoded_items *leases, const struct lease_info *lease);
/* Removes the first lease from `leases`.  Returns false if no valid lease is left. */
bool import_next_lease(struct slice *leases, struct lease_info *out);
/* Returns a hash of one key with its metadata and its value.  The hash uses `value_checksum` in
 * place of the value, and ignores `item->value`.
 *
 * To verify an import, the importer adds up these hashes (modulo 2^64) for all keys in etcd, does
 * the same for all imported keys, and compares the two sums. */
uint64_t import_digest(const struct kv_item *item, uint64_t value_checksum);

#endif
