/* hostile_peer.h - a broken or hostile member.  It sends frames that every decoder accepts, with
 * contents that no correct node would send.  It observes real traffic, so that its numbers are
 * current: terms, indexes, requests, files. */
#ifndef SUPPORT_HOSTILE_PEER_H
#define SUPPORT_HOSTILE_PEER_H

#include <base/blob.h>
#include <raft/raft.h>

enum { HOSTILE_OBSERVED = 64, HOSTILE_IDS = 8 };

struct hostile {
    uint64_t random;
    raft_id self, ids[HOSTILE_IDS];             /* the members, itself first */
    raft_incarnation incarnations[HOSTILE_IDS]; /* their data directories, if known */
    uint32_t n_ids;
    /* It also claims what Raft has to trust: that it leads, with entries and commits of its own;
     * that it holds what it was sent; that others have its vote.  This may destroy data; all else
     * may not. */
    bool lies;

    raft_term claimed_term; /* in which it claims to lead, for a while; 0: it does not */

    /* as heard */
    raft_term term;
    raft_index commit, last; /* the cluster's */
    raft_term last_term;
    struct { /* of each member's log: where an append would match */
        raft_index last;
        raft_term term;
    } log[HOSTILE_IDS];
    raft_term sent_term[HOSTILE_OBSERVED]; /* of the entries that it has made up, by index */
    uint64_t requests[HOSTILE_OBSERVED], file;
    uint32_t n_requests;
    struct blob *observed[HOSTILE_OBSERVED]; /* real frames, to be sent again */
    uint32_t n_observed;
};

void hostile_init(struct hostile *h, uint64_t seed, const raft_id *ids, uint32_t n);
void hostile_fini(struct hostile *h);
/* Frames that it has received, or that a correct node would send in its place. */
void hostile_observe(struct hostile *h, struct slice frames);
/* The next frame for this member. */
struct blob *hostile_frame(struct hostile *h, raft_id to);
struct blob *hostile_roster(struct hostile *h);
uint64_t hostile_random(struct hostile *h, uint64_t n); /* 0..n-1; n 0: anything */

#endif
