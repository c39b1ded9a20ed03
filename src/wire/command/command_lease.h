/* command_lease.h - the commands that grant, renew and end leases.  A lease deletes the keys
 * that are attached to it when its time to live runs out.
 *
 * Each encoder returns a new blob, which the caller owns, or NULL if its arguments would make an
 * invalid command. */
#ifndef WIRE_COMMAND_COMMAND_LEASE_H
#define WIRE_COMMAND_COMMAND_LEASE_H

#include <base/blob.h>
#include <raft/raft.h>

struct lease_info {
    uint64_t id;     /* A lease id is never 0, because 0 stands for "no lease". */
    uint64_t ttl_ms; /* The time to live, from LEASE_TTL_MIN_MS to LEASE_TTL_MAX_MS. */
    /* The id of the token that created the lease, or 0.  The lease counts against that token's
     * share of the limit on leases.  The state machine sets this field when it applies the
     * grant. */
    uint64_t owner;
    /* True if no further keys can be attached to the lease, and the lease is removed when its last
     * key is deleted.  This applies to:
     *   - the lease that a put with a time to live creates for its one key (an "own lease");
     *   - the lease that an import from etcd creates for a key whose real lease is unknown (a
     *     "placeholder"). */
    bool is_implicit;
    /* The log index of the entry that granted the lease, or 0 if unknown.  If a lease id is granted
     * twice, this index tells the two leases apart. */
    raft_index granted;
};

struct blob *command_encode_lease(const struct lease_info *lease);
/* Encodes a command that ends the lease and deletes its keys. */
struct blob *command_encode_end_lease(uint64_t id);
/* Encodes a command that ends an expired lease.  The command takes effect only if the stored lease
 * still has the same `granted` as `lease`.  So a late expiry cannot end a lease that was granted
 * again in the meantime. */
struct blob *command_encode_expiry(const struct lease_info *lease);
/* Encodes a command that ends the lease, but fails with ERR_CONDITION_FAILED if a key is attached
 * to it. */
struct blob *command_encode_end_unused_lease(uint64_t id);
/* Encodes a keepalive.  With `readonly`, it only asks for the remaining time and does not extend
 * the lease. */
struct blob *command_encode_keep_lease(uint64_t id, bool readonly);
struct blob *command_encode_renew_lease(uint64_t id);

#endif
