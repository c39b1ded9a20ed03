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
    /* False just after the start, while this process waits to learn whether it runs on a copy of
     * another running member's data directory (start_hold.h). */
    bool may_send;
    /* The `process` number of the latest rival, or 0.  A rival is a process that runs on a copy of
     * this data directory, and must stop because it ranks lower.  On each new connection, this
     * process sends a signed claim that asks the rival to stop. */
    uint64_t rival;
};

/* Draws the random number that identifies this process.  The caller must already hold the lock on
 * the data directory.  That ensures that no earlier process on this directory has seen the number
 * and signed a claim against it (claim.h). */
void own_claim_init(struct own_claim *own);

/* Writes to `out` this process's signed claim against the process with the number `rival`.  Returns
 * false if `rival` is 0, or if the data directory has no secret key yet. */
bool own_claim_against(const struct own_claim *own, const struct network_events *node,
                       uint64_t rival, struct claim *out);

/* Handles a signed claim (claim.h) that `peer` has relayed.  Ignores the claim unless it proves
 * that another process is running on a copy of this data directory.  If that process ranks higher,
 * calls the node's on_outranked, which stops the node.  Otherwise remembers that process in
 * `own->rival`. */
void own_claim_on_rival(struct own_claim *own, const struct network_events *node, raft_id peer,
                        const struct claim *claim);

#endif
