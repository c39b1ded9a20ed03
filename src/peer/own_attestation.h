/* own_attestation.h - the local process's part in resolving a duplicate member.
 *
 * If two processes run on copies of one data directory, one of them must stop.  To decide which,
 * they exchange signed statements about themselves, called attestations (attestation.h). */
#ifndef PEER_OWN_ATTESTATION_H
#define PEER_OWN_ATTESTATION_H

#include <peer/attestation.h>
#include <peer/peer.h>
#include <raft/raft.h>

struct own_attestation {
    uint64_t process; /* The random number that identifies this process.  It is never 0. */
    uint64_t started_ms;
    /* True once this process may send messages.  A newly started process first gives its peers time
     * to report whether another process is running with the same member id (start_hold.h). */
    bool may_send;
    /* The random id of another process that runs on a copy of this data directory, or 0.  Set only
     * once attestation_outranks has decided that the other process must stop, and not this one.
     * This process then asks its peers to order the other process to stop. */
    uint64_t rival;
};

/* Generates the random id of this process.
 *
 * Call only after locking the data directory, so that the directory's previous process has exited
 * before the id exists.  Otherwise a peer could pass the id to that process, and relay its signed
 * answer back.  This process would take the answer as proof that a duplicate is running
 * (attestation_proves_copy), and might stop. */
void own_attestation_init(struct own_attestation *own);

/* Stores in `out` an attestation of this process's start time, term and commit index.  It is for a
 * second process with this node's member id.  `rival` is that process's random id.  Returns false
 * if `rival` is 0, or if the data directory has no signing key yet. */
bool own_attestation_against(const struct own_attestation *own, const struct network_events *node,
                             uint64_t rival, struct attestation *out);

/* Decides whether this process or a duplicate must stop, by the rules of attestation_outranks.
 * `attestation` is the duplicate's signed report of its state, relayed by the node `peer`.  An
 * attestation that does not prove that a duplicate is running is ignored.
 *
 * If this process must stop, calls `node->on_duplicate_wins`.  If the duplicate must stop, records
 * its id in `own->rival`. */
void own_attestation_on_rival(struct own_attestation *own, const struct network_events *node,
                              raft_id peer, const struct attestation *attestation);

#endif
