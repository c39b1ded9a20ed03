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
    /* The random id of a rival process, which runs on a copy of this data directory and must stop.
     * 0 if none is known.  This process asks its peers to tell the rival to stop. */
    uint64_t rival;
};

/* Draws the random id of this process.
 *
 * Call only after locking the data directory, which proves that the directory's previous process
 * has exited.  Otherwise the old process could learn the new id from a peer, and sign a message
 * that contains it.  Such a message counts as proof that a duplicate is running
 * (claim_proves_copy), so the new process might stop. */
void own_claim_init(struct own_claim *own);

/* Stores in `out` a signed statement of this process's start time, term and commit index.  `rival`
 * is the id of the process to which the statement is addressed.  Returns false if `rival` is 0, or
 * if the data directory has no signing key yet. */
bool own_claim_against(const struct own_claim *own, const struct network_events *node,
                       uint64_t rival, struct claim *out);

/* Decides whether this process or a duplicate must stop.  `claim` is the duplicate's signed report
 * of its state, which `peer` has relayed.  Does nothing unless `claim` proves that the duplicate is
 * running on a copy of this data directory.
 *
 * If this process must stop, calls `node->on_duplicate_wins`.  If the duplicate must stop, records
 * its id in `own->rival`. */
void own_claim_on_rival(struct own_claim *own, const struct network_events *node, raft_id peer,
                        const struct claim *claim);

#endif
