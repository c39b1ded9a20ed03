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
    uint64_t process;             /* 0: no process has been accepted yet */
    raft_incarnation incarnation; /* of its data directory */
    uint64_t heard_ms;            /* the last input on one of its streams; 0: it has no stream */

    /* The newcomer's claim against the incumbent.  Until the newcomer has sent one, only `process`
     * is set; if that is 0 too, there is no newcomer. */
    struct claim challenge;
    uint64_t challenged_ms; /* when the first unanswered challenge was issued; 0: none is open */
    struct claim answer;    /* the incumbent's latest claim against that newcomer, or empty */

    /* Work for inbound.c, which clears these flags. */
    bool must_challenge; /* send `challenge` on the incumbent's streams */
    bool must_evict;     /* close the connections of the previous incumbent */
};

/* The process at the other end of a new connection, as its greeting or response describes it. */
struct applicant {
    uint64_t process; /* 0: it has named none, as tools and tests do; it is always admitted */
    raft_incarnation incarnation;
    struct claim claim; /* its own, or empty */
};

enum admission_verdict {
    APPLICANT_ADMITTED, /* the node may check its identity, and then call incumbent_accept */
    APPLICANT_WAITS,    /* the incumbent may be dead */
    APPLICANT_REFUSED,  /* the incumbent is alive; `answer` has its claim */
};

/* Decides by the table above, and issues the challenge if one is needed. */
enum admission_verdict incumbent_judge(struct incumbent *incumbent,
                                       const struct applicant *applicant, uint64_t now_ms,
                                       uint32_t timeout_ms);
/* Makes an admitted applicant the incumbent. */
void incumbent_accept(struct incumbent *incumbent, const struct applicant *applicant);
/* Takes a claim that has arrived on one of the incumbent's streams. */
void incumbent_on_answer(struct incumbent *incumbent, const struct claim *answer);
/* Whether a connection to this process must be closed, because another process has replaced it. */
bool incumbent_excludes(const struct incumbent *incumbent, uint64_t process);

#endif
