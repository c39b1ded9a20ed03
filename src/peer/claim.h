/* claim.h - if two processes run on copies of one data directory, decides which of them must stop.
 *
 * Both processes have the same member id, so each could vote as that member.  They exchange
 * statements about themselves, called claims, through a third node.  For example:
 *
 *     "I am process A, started at 10:00, in term 3 with commit index 90; my rival is process B."
 *
 * B compares this claim with its own state, and stops if A is further ahead.  Claims are signed
 * with the data directory's secret key, so the third node cannot forge one.
 *
 * docs/internals/PROTOCOL.md, "Two processes of one member", explains why this is safe. */
#ifndef PEER_CLAIM_H
#define PEER_CLAIM_H

#include <base/slice.h>
#include <raft/raft.h>
#include <wire/node_identity.h>

/* A signed statement by which a process says that it is running, and reports its Raft term and
 * commit index.  It is addressed to a rival: a second process that runs as the same member. */
struct claim {
    /* The random id of the signing process, or 0 if the claim is empty. */
    uint64_t process;
    uint64_t started_ms; /* The wall-clock time at which the signing process started. */
    /* 1 if the process that signed this claim has been active in the cluster, and 0 otherwise.  A
     * process counts as active once it has learned of a leader and may send messages.  (A new
     * process waits briefly before it sends any: see start_hold.h.) */
    uint64_t has_been_active;
    raft_term term;
    raft_index commit;
    /* The random id of the other process that runs with the signer's member id. */
    uint64_t rival;
    uint64_t signature;
};

enum {
    CLAIM_SIZE = 7 * sizeof(uint64_t),
    /* The size of a claim as text: two hexadecimal digits per byte, and a terminating NUL. */
    CLAIM_TEXT_SIZE = 2 * CLAIM_SIZE + 1,
};

/* Computes `claim->signature` over the other fields, with the data directory's secret key. */
void claim_sign(struct claim *claim, const unsigned char key[DIRECTORY_KEY_SIZE]);
/* Returns true if the signed statement `claim` proves that another process is running on a copy of
 * this data directory.  `key` is this directory's secret key, and `own_process` is the random id of
 * this process. */
bool claim_proves_copy(const struct claim *claim, const unsigned char key[DIRECTORY_KEY_SIZE],
                       uint64_t own_process);
/* Decides between two processes that run on copies of one data directory.  Returns true if the
 * process that signed `a` should keep running, and the one that signed `b` should stop. */
bool claim_outranks(const struct claim *a, const struct claim *b);

void claim_encode(const struct claim *claim, unsigned char out[CLAIM_SIZE]);
struct claim claim_decode(const unsigned char bytes[CLAIM_SIZE]);

/* Writes the encoded claim as hexadecimal digits, for an HTTP header. */
void claim_format(const struct claim *claim, char out[CLAIM_TEXT_SIZE]);
/* Reads the output of claim_format.  Returns a zeroed claim if `text` is malformed. */
struct claim claim_parse(struct slice text);

#endif
