/* own_claim.h - this process's side of the exchange of claims (claim.h): it signs its own claims,
 * and checks those of a rival. */
#ifndef PEER_OWN_CLAIM_H
#define PEER_OWN_CLAIM_H

#include "claim.h"

#include <holdfast/peer.h>
#include <holdfast/raft.h>

struct own_claim {
    uint64_t process; /* the random number of this process; never 0 */
    uint64_t started_ms;
    bool may_send;  /* the hold after the start is over (start_hold.h) */
    uint64_t rival; /* the latest proven copy that this process outranks; 0: none */
};

/* Draws the number.  The caller must already hold the lock of the data directory. */
void own_claim_init(struct own_claim *own);

/* Signs a claim against the process `rival`.  False if `rival` is 0, or the node has no key yet. */
bool own_claim_against(const struct own_claim *own, const struct network_events *node,
                       uint64_t rival, struct claim *out);

/* Checks a claim that `peer` has delivered, and ignores it unless it proves that a copy runs.
 * Calls the node's on_outranked if the copy ranks higher; otherwise the copy becomes `own->rival`.
 */
void own_claim_on_rival(struct own_claim *own, const struct network_events *node, raft_id peer,
                        const struct claim *claim);

#endif
