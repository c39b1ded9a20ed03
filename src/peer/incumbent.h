/* incumbent.h - a node talks to only one process of each peer at a time.  That process is the
 * *incumbent*.
 *
 * If another process, the newcomer, appears with the same member id, then either the peer has
 * restarted, or a copy of its data directory has been started, for example on a cloned machine.
 * The incumbent's open connections do not prove that it is alive: a dead process's connections may
 * linger, and a proxy may still deliver their data.  So the node challenges the incumbent to sign a
 * claim against the newcomer (claim.h):
 *
 *   if the incumbent                             then the newcomer
 *   has no stream, or is silent for a timeout    replaces the incumbent
 *   has not answered the challenge yet           waits
 *   has not answered it within a timeout         replaces the incumbent
 *   has answered                                 is refused, and is sent the incumbent's claim
 *
 * A refused newcomer either stops, or returns a claim that makes the incumbent stop.
 *
 * This module only makes the decisions.  inbound.c and outbound_link.c own the connections. */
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

    /* A newcomer is a second process that appears under this peer's id.  This is its signed claim
     * (claim.h), which this node relays to the accepted process as a challenge.  Until the newcomer
     * has sent a claim, only `challenge.process` is set.  If that field is 0, there is no
     * newcomer. */
    struct claim challenge;
    /* When the oldest unanswered challenge was issued, or 0 if no challenge is unanswered. */
    uint64_t challenged_ms;
    /* The signed claim (claim.h) that the incumbent process sent in reply to the last answered
     * challenge, or an empty claim. */
    struct claim answer;

    /* These flags request work from inbound_enforce_incumbents, which clears them. */
    bool must_challenge; /* Send `challenge` to the incumbent process. */
    bool must_evict;     /* Close the connections of the process that was replaced. */
};

/* Describes the process at the other end of a new connection.  The fields come from that process's
 * HTTP request or response. */
struct applicant {
    /* The random number that identifies the process.  It is 0 for tools and tests, which send no
     * number and are always admitted. */
    uint64_t process;
    raft_incarnation incarnation;
    /* If this process knows of another process that runs on a copy of its data directory, this is
     * its signed claim against that rival (claim.h).  Otherwise the claim is empty. */
    struct claim claim;
};

enum admission_verdict {
    /* No other process of this member prevents the applicant from connecting.  The caller must let
     * the node check the applicant's identity, and then call incumbent_accept. */
    APPLICANT_ADMITTED,
    /* Another process of this member is connected, but may be dead.  The applicant must try again
     * later. */
    APPLICANT_WAITS,
    /* Another process of this member has proved that it is alive, so the applicant is refused.
     * That process's signed statement (claim.h) is in `incumbent->answer`. */
    APPLICANT_REFUSED,
};

/* Decides whether `applicant`, a peer's newly connected process, may replace the incumbent, the
 * process that this node already talks to.  The table at the top of this file has the rules.  Sets
 * incumbent->must_challenge if the incumbent must first prove that it is alive. */
enum admission_verdict incumbent_judge(struct incumbent *incumbent,
                                       const struct applicant *applicant, uint64_t now_ms,
                                       uint32_t timeout_ms);
/* Records `applicant` as the process that this node talks to for this peer.  If another process had
 * that role, sets `must_evict` so that its connections get closed.  Call only after incumbent_judge
 * has admitted the applicant. */
void incumbent_accept(struct incumbent *incumbent, const struct applicant *applicant);
/* Records the signed claim with which the connected process has answered a challenge. */
void incumbent_on_answer(struct incumbent *incumbent, const struct claim *answer);
/* Returns true if this node has accepted a different process than `process` for this peer.
 * Connections to `process` must then be closed. */
bool incumbent_excludes(const struct incumbent *incumbent, uint64_t process);

#endif
