/* incumbent.h - a node talks to only one process of each peer at a time: the incumbent.
 *
 * When a newcomer appears under the same id, the peer has either restarted, or a copy of its data
 * directory has been started, for example on a cloned machine.  Open connections do not tell the
 * two cases apart: those of a dead process may linger, and a proxy may still deliver their data.
 * So the node challenges the incumbent to sign a claim against the newcomer (claim.h):
 *
 *     the incumbent                                the newcomer
 *     has no stream, or is silent for a timeout    replaces it
 *     has not answered the challenge yet           waits
 *     has not answered it for a timeout            replaces it
 *     has answered                                 is refused, and is sent the incumbent's claim
 *
 * A refused newcomer either stops, or returns a claim that makes the incumbent stop.
 *
 * This module only decides.  inbound.c and outbound_link.c own the connections. */
#ifndef PEER_INCUMBENT_H
#define PEER_INCUMBENT_H

#include "claim.h"

#include <holdfast/raft.h>

struct incumbent {
    /* The random id of the peer's process that this node talks to, or 0 if none has been accepted
     * yet. */
    uint64_t process;
    raft_incarnation incarnation; /* The id of the accepted process's data directory. */
    /* When data from the accepted process last arrived, or 0 if it has no connection to this
     * node. */
    uint64_t heard_ms;

    /* The newcomer's signed claim, which this node relays to the incumbent as a challenge.  Until
     * the newcomer has sent a claim, only `process` is set.  If `process` is 0 too, there is no
     * newcomer. */
    struct claim challenge;
    /* When the oldest unanswered challenge was issued, or 0 if no challenge is unanswered. */
    uint64_t challenged_ms;
    /* The signed claim with which the incumbent last answered a challenge, or an empty claim. */
    struct claim answer;

    /* These flags request work from inbound_enforce_incumbents, which clears them. */
    bool must_challenge; /* Send `challenge` to the accepted process. */
    bool must_evict;     /* Close the connections of the process that was replaced. */
};

/* The process at the other end of a new connection, as its HTTP request or response describes
 * it. */
struct applicant {
    /* The random number that identifies the process.  Tools and tests send none (0), and are always
     * admitted. */
    uint64_t process;
    raft_incarnation incarnation;
    /* The process's signed claim against a copy of itself (claim.h), or an empty claim. */
    struct claim claim;
};

enum admission_verdict {
    /* No other process stands in the way.  The caller lets the node check the applicant's identity,
     * and then calls incumbent_accept. */
    APPLICANT_ADMITTED,
    /* Another process of this member is connected, but may be dead.  The applicant must try again
     * later. */
    APPLICANT_WAITS,
    /* Another process of this member has proved that it is alive.  Its signed claim is in
     * `incumbent->answer`. */
    APPLICANT_REFUSED,
};

/* Decides whether a newly connected process may replace the one that this node talks to, by the
 * table at the top of this file.  If the connected process must first prove that it is alive, sets
 * `must_challenge`. */
enum admission_verdict incumbent_judge(struct incumbent *incumbent,
                                       const struct applicant *applicant, uint64_t now_ms,
                                       uint32_t timeout_ms);
/* Makes `applicant` the process that this node talks to.  If it replaces another process, sets
 * `must_evict`.  Call only after incumbent_judge has admitted the applicant. */
void incumbent_accept(struct incumbent *incumbent, const struct applicant *applicant);
/* Records the signed claim with which the connected process has answered a challenge. */
void incumbent_on_answer(struct incumbent *incumbent, const struct claim *answer);
/* Returns true if this node has accepted a different process than `process` for this peer.
 * Connections to `process` must then be closed. */
bool incumbent_excludes(const struct incumbent *incumbent, uint64_t process);

#endif
