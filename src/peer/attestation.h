/* attestation.h - if two processes run on copies of one data directory, decides which of them must
 * stop.
 *
 * Both processes have the same member id, so each could vote as that member.  They exchange
 * statements about themselves, called attestations, through a third node.  For example:
 *
 *     "I am process A, started at 10:00, in term 3 with commit index 90; my rival is process B."
 *
 * B compares this attestation with its own state, and stops if A is further ahead.  Attestations
 * are signed with the data directory's secret key, so the third node cannot forge one.
 *
 * docs/internals/PROTOCOL.md, "Two processes of one member", explains why this is safe. */
#ifndef PEER_ATTESTATION_H
#define PEER_ATTESTATION_H

#include <base/slice.h>
#include <raft/raft.h>
#include <wire/node_identity.h>

/* A signed statement by which a process says that it is running, and reports its Raft term and
 * commit index.  It is addressed to a rival: a second process that runs as the same member. */
struct attestation {
    /* The random id of the signing process, or 0 if the attestation is empty. */
    uint64_t process;
    uint64_t started_ms; /* The wall-clock time at which the signing process started. */
    /* 1 if the process that signed this attestation has been active in the cluster, and 0
     * otherwise.  A process counts as active once it has learned of a leader and may send messages.
     * (A new process waits briefly before it sends any: see start_hold.h.) */
    uint64_t has_been_active;
    raft_term term;
    raft_index commit;
    /* The random id of the other process that runs with the signer's member id. */
    uint64_t rival;
    uint64_t signature;
};

enum {
    ATTESTATION_SIZE = 7 * sizeof(uint64_t),
    /* The size of an attestation as text: two hexadecimal digits per byte, and a terminating NUL.
     */
    ATTESTATION_TEXT_SIZE = 2 * ATTESTATION_SIZE + 1,
};

/* Computes `attestation->signature` over the other fields, with the data directory's secret key. */
void attestation_sign(struct attestation *attestation, const unsigned char key[DIRECTORY_KEY_SIZE]);
/* Returns true if `attestation` proves that another process is running on a copy of this data
 * directory.  `key` is this directory's secret key, and `own_process` is the random id of this
 * process. */
bool attestation_proves_copy(const struct attestation *attestation,
                             const unsigned char key[DIRECTORY_KEY_SIZE], uint64_t own_process);
/* Decides between two processes that run on copies of one data directory.  Returns true if the
 * process that signed `a` should keep running, and the one that signed `b` should stop. */
bool attestation_outranks(const struct attestation *a, const struct attestation *b);

void attestation_encode(const struct attestation *attestation, unsigned char out[ATTESTATION_SIZE]);
struct attestation attestation_decode(const unsigned char bytes[ATTESTATION_SIZE]);

/* Writes the encoded attestation as hexadecimal digits, for an HTTP header. */
void attestation_format(const struct attestation *attestation, char out[ATTESTATION_TEXT_SIZE]);
/* Reads the output of attestation_format.  Returns a zeroed attestation if `text` is malformed. */
struct attestation attestation_parse(struct slice text);

#endif
