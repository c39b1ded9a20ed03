/* incumbent.h - a node talks to only one process of each peer at a time.  That process is the
 * *incumbent*.
 *
 * Another process, the *newcomer*, may connect with the same member id.  Then either the peer has
 * restarted, or someone has started a copy of its data directory, for example on a cloned machine.
 *
 * To tell which, the node must find out whether the incumbent is still alive.  Open connections do
 * not prove that: a dead process's connections may linger, and a proxy may still deliver their
 * data.  So the node sends the incumbent a challenge.  The incumbent must answer with an
 * *attestation*, a signed statement of its state (attestation.h).  The attestation repeats the
 * random id that the newcomer chose at startup, to prove that the attestation was made after the
 * newcomer started.  The outcome:
 *
 *   If the incumbent...                        then the newcomer...
 *   still has time to answer                   waits
 *   is disconnected, or has timed out          replaces the incumbent
 *   has answered                               is refused for now, and gets the incumbent's
 * attestation
 *
 * In the last case both processes are alive, and they settle between themselves which one must
 * stop.  The newcomer compares the incumbent's attestation with its own state, such as its term and
 * commit index (attestation_outranks).  It then either stops, or sends back its own attestation,
 * which stops the incumbent.
 *
 * This module only makes the decisions.  inbound.c and outbound_link.c own the connections. */
#ifndef PEER_INCUMBENT_H
#define PEER_INCUMBENT_H

#include <peer/attestation.h>
#include <raft/raft.h>

struct incumbent {
    /* The random id of the peer process that this node has accepted and talks to, or 0 if none has
     * been accepted yet.  Each process picks its own id. */
    uint64_t process;
    raft_incarnation incarnation; /* The id of the accepted process's data directory. */
    /* The time at which data last arrived from the peer's `process`, or 0 if that process has no
     * connection to this node. */
    uint64_t heard_ms;

    /* Describes the newcomer.  Zeroed if there is none.  This node sends the description to the
     * incumbent as the challenge.
     *
     * `challenge.process` is the newcomer's random id.  The other fields are 0, unless the newcomer
     * has sent an attestation for the incumbent to compare with its own state. */
    struct attestation challenge;
    /* The time since which this node has been waiting for `process` to answer a challenge.  It is 0
     * if this node is not waiting.  Repeating the challenge does not change this time. */
    uint64_t challenged_ms;
    /* The last signed reply by which `process` has proved that it is still running.  Zeroed if
     * there is none. */
    struct attestation answer;

    /* The next two flags record pending work.  inbound_enforce_incumbents does that work, and
     * clears the flags. */
    /* True if `challenge` must be sent to the incumbent. */
    bool must_challenge;
    bool must_evict; /* Close the connections of the peer's previous process. */
};

/* Describes the process at the other end of a new connection.  The fields come from that process's
 * HTTP request or response. */
struct applicant {
    /* The random number that identifies the process.  It is 0 for tools and tests, which send no
     * number and are always admitted. */
    uint64_t process;
    raft_incarnation incarnation;
    /* The applicant's signed demand that another process with its member id stop.  Normally zeroed.
     * The applicant sends it once a peer has shown it the other process's state, and it has found
     * that it takes precedence (attestation_outranks).  This node relays the demand. */
    struct attestation attestation;
};

enum admission_verdict {
    /* The applicant may connect, because it conflicts with no other process of the same member id.
     * The caller must pass the applicant's envelope to body_deliver, which checks the sender's
     * identity, and then call incumbent_accept. */
    APPLICANT_ADMITTED,
    /* Another process with the same member id is already connected, but may be dead.  The applicant
     * must try again later. */
    APPLICANT_WAITS,
    /* The applicant is refused, because the incumbent has proved that it is alive.  Its attestation
     * is in the field `answer` of struct incumbent. */
    APPLICANT_REFUSED,
};

/* Decides whether `applicant`, a peer's newly connected process, may replace the incumbent.  The
 * table at the top of this file has the rules.  Sets incumbent->must_challenge if the incumbent
 * must first prove that it is alive. */
enum admission_verdict incumbent_judge(struct incumbent *incumbent,
                                       const struct applicant *applicant, uint64_t now_ms,
                                       uint32_t timeout_ms);
/* Records `applicant` as the process that this node talks to for this peer.  If another process had
 * that role, sets `must_evict` so that the old process's connections get closed.  Call only after
 * incumbent_judge has admitted the applicant. */
void incumbent_accept(struct incumbent *incumbent, const struct applicant *applicant);
/* Records the incumbent's answer to a challenge. */
void incumbent_on_answer(struct incumbent *incumbent, const struct attestation *answer);
/* Returns true if this node has accepted some process as the peer, and that process is not
 * `process`.  Connections to `process` must then be closed. */
bool incumbent_excludes(const struct incumbent *incumbent, uint64_t process);

#endif
