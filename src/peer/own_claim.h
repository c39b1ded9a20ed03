/* own_claim.h - if two processes run on copies of one data directory, they exchange signed claims
 * to decide which one stops (claim.h).  This module is this process's side of the exchange. */
#ifndef PEER_OWN_CLAIM_H
#define PEER_OWN_CLAIM_H

#include "claim.h"

#include <holdfast/peer.h>
#include <holdfast/raft.h>

struct own_claim {
    uint64_t process; /* The random number that identifies this process.  It is never 0. */
    uint64_t started_ms;
    /* False just after the start, while the process waits to learn whether it is a copy of a
     * running member (start_hold.h). */
    bool may_send;
    /* The number of the last process that proved to be a copy of this one but ranked lower, or 0.
     * This process sends its claim against that copy with each new connection. */
    uint64_t rival;
};

/* Draws this process's random number.  The caller must already hold the lock of the data directory,
 * so that no earlier process on the same directory can have seen the number. */
void own_claim_init(struct own_claim *own);

/* Writes to `out` this process's signed claim against the process with the number `rival`.  Returns
 * false if `rival` is 0, or if the data directory has no secret key yet. */
bool own_claim_against(const struct own_claim *own, const struct network_events *node,
                       uint64_t rival, struct claim *out);

/* Handles a claim that `peer` has relayed.  Ignores the claim unless it proves that a copy of this
 * process is running.  If the copy ranks higher, calls the node's on_outranked, which stops the
 * node.  Otherwise remembers the copy in `own->rival`. */
void own_claim_on_rival(struct own_claim *own, const struct network_events *node, raft_id peer,
                        const struct claim *claim);

#endif
