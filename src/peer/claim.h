/* claim.h - how two processes that run on copies of one data directory decide which of them stops.
 *
 * Both processes have the member's id, so each could vote and acknowledge entries in its name.  A
 * member that is connected to both carries messages between them (incumbent.h), but its word alone
 * must not stop a node.  So the two processes exchange signed claims:
 *
 *     "I am process 7a, started at 10:00, in term 3 with commit index 90; my rival is process c4."
 *
 * The signature needs the secret key in the data directory, which only a copy has.  The rival's
 * number is random, and was drawn after the rival had locked its directory, so an earlier run on
 * that directory cannot have signed the claim.  A valid claim therefore proves to process c4 that a
 * copy runs at the same time.  Process c4 stops if the claim outranks its own.
 *
 * A process's rank never falls, and a stopped process signs nothing.  So the two never both stop,
 * however their claims are delayed, and whichever members carry them. */
#ifndef PEER_CLAIM_H
#define PEER_CLAIM_H

#include <holdfast/blob.h>
#include <holdfast/node_identity.h>
#include <holdfast/raft.h>

struct claim {
    uint64_t process;    /* the signer's random number; 0: there is no claim */
    uint64_t started_ms; /* the signer's wall clock at its start */
    /* 1 once the signer has acted as the member: it may send frames, and has had a leader. */
    uint64_t has_acted;
    raft_term term;
    raft_index commit;
    uint64_t rival; /* the number of the process that the claim is meant for */
    uint64_t signature;
};

enum {
    CLAIM_SIZE = 7 * sizeof(uint64_t),
    CLAIM_TEXT_SIZE = 2 * CLAIM_SIZE + 1, /* hexadecimal digits, and a NUL */
};

/* Sets the signature for the other fields. */
void claim_sign(struct claim *claim, const unsigned char key[DIRECTORY_KEY_SIZE]);
/* Whether `claim` was signed with `key`, by another process, and for the process `own`. */
bool claim_proves_copy(const struct claim *claim, const unsigned char key[DIRECTORY_KEY_SIZE],
                       uint64_t own);
/* A process that has acted as the member ranks above one that has not, whose term and clock prove
 * nothing: the copy of a sole voter elects itself, and a cloned machine may have an old clock.
 * Otherwise the process that has seen more of the cluster's history ranks higher, because the other
 * one lacks promises that were made in the member's name.  On a tie, the older process does. */
bool claim_outranks(const struct claim *a, const struct claim *b);

void claim_encode(const struct claim *claim, unsigned char out[CLAIM_SIZE]);
struct claim claim_decode(const unsigned char bytes[CLAIM_SIZE]);

/* The same encoding as hexadecimal digits, for HTTP headers. */
void claim_format(const struct claim *claim, char out[CLAIM_TEXT_SIZE]);
/* Returns an empty claim if `text` is not such an encoding. */
struct claim claim_parse(struct slice text);

#endif
