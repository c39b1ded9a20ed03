/* own_claim.h - the local process's part in resolving a duplicate member.
 *
 * If two processes run on copies of one data directory, one of them must stop.  To decide which,
 * they exchange signed statements about themselves, called claims (claim.h). */
#ifndef PEER_OWN_CLAIM_H
#define PEER_OWN_CLAIM_H

#include "claim.h"

#include <holdfast/peer.h>
#include <holdfast/raft.h>

struct own_claim {
    uint64_t process; /* The random number that identifies this process.  It is never 0. */
    uint64_t started_ms;
    /* False just after the start.  This process then holds back its messages, until the peers have
     * had time to report whether another process is running with the same member id
     * (start_hold.h). */
    bool may_send;
    /* The random id of a duplicate that must stop, or 0 if none is known.  A duplicate is a process
     * that runs on a copy of this data directory.  The peers relay the demand to stop. */
    uint64_t rival;
};

/* Draws the random id of this process.
 *
 * Call only after locking the data directory, which ensures that the previous process on this
 * directory has exited.  Otherwise that process could learn the id from a peer, and sign a claim
 * that names it.  This process would take that claim as proof of a running duplicate
 * (claim_proves_copy). */
void own_claim_init(struct own_claim *own);

/* Stores in `out` a signed statement of this process's start time, term and commit index.  `rival`
 * is the id of the process to which the statement is addressed.  Returns false if `rival` is 0, or
 * if the data directory has no signing key yet. */
bool own_claim_against(const struct own_claim *own, const struct network_events *node,
                       uint64_t rival, struct claim *out);

/* Handles a claim (claim.h) that `peer` has relayed.  Does nothing unless the claim proves that a
 * duplicate process is running on a copy of this data directory.
 *
 * If the duplicate wins (claim_outranks), calls `node->on_duplicate_wins`, which stops this node.
 * If this process wins, records the duplicate in `own->rival`. */
void own_claim_on_rival(struct own_claim *own, const struct network_events *node, raft_id peer,
                        const struct claim *claim);

#endif
