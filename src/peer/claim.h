/* claim.h - how two processes that run on copies of one data directory decide which of them stops.
 *
 * Both processes have the same member id, so each could vote and acknowledge entries in that
 * member's name.  Another member that is connected to both relays messages between them
 * (incumbent.h).  But that member may be faulty, so its word alone must not stop a node.  The two
 * processes therefore exchange signed statements, called claims:
 *
 *     "I am process 7a, started at 10:00, in term 3 with commit index 90; my rival is process c4."
 *
 * The signature needs the secret key in the data directory, which only a copy has.  Process c4 drew
 * its number at random after it had locked its directory, so an earlier run on that directory
 * cannot have signed the claim.  A valid claim therefore proves to process c4 that a copy runs at
 * the same time.  Process c4 stops if the claim outranks its own.
 *
 * A process's rank never falls, and a stopped process signs nothing.  So the two never both stop,
 * however long their claims are delayed, and whichever members relay them. */
#ifndef PEER_CLAIM_H
#define PEER_CLAIM_H

#include <holdfast/node_identity.h>
#include <holdfast/raft.h>
#include <holdfast/slice.h>

struct claim {
    /* The random number that identifies the signing process.  It is 0 in an empty claim. */
    uint64_t process;
    uint64_t started_ms; /* The wall-clock time at which the signing process started. */
    /* 1 if the signing process has taken part in the cluster, and 0 otherwise.  It has taken part
     * once it is allowed to send messages and has known a leader. */
    uint64_t has_acted;
    raft_term term;
    raft_index commit;
    uint64_t rival; /* The number of the other process, to which the claim is addressed. */
    uint64_t signature;
};

enum {
    CLAIM_SIZE = 7 * sizeof(uint64_t),
    /* The text has two hexadecimal digits per byte, and a terminating NUL. */
    CLAIM_TEXT_SIZE = 2 * CLAIM_SIZE + 1,
};

/* Computes `claim->signature` over the other fields, with the data directory's secret key. */
void claim_sign(struct claim *claim, const unsigned char key[DIRECTORY_KEY_SIZE]);
/* Returns true if `claim` proves that a copy of this process is running.  The claim must be signed
 * with this data directory's `key`, come from another process, and name `own`, this process's
 * number, as its rival. */
bool claim_proves_copy(const struct claim *claim, const unsigned char key[DIRECTORY_KEY_SIZE],
                       uint64_t own);
/* Returns true if the process that signed `a` should keep running, and the one that signed `b`
 * should stop.  The criteria are, in order:
 *
 *   1. A process that has taken part in the cluster wins over one that has not.  The term and
 *      the clock of a fresh copy prove nothing: the copy of a sole voter elects itself, and a
 *      cloned machine may have an old clock.
 *   2. The higher term wins, then the higher commit index.  The process that is behind lacks
 *      votes or acknowledgements that were given in the member's name.
 *   3. The process that started earlier wins. */
bool claim_outranks(const struct claim *a, const struct claim *b);

void claim_encode(const struct claim *claim, unsigned char out[CLAIM_SIZE]);
struct claim claim_decode(const unsigned char bytes[CLAIM_SIZE]);

/* Writes the encoded claim as hexadecimal digits, for an HTTP header. */
void claim_format(const struct claim *claim, char out[CLAIM_TEXT_SIZE]);
/* Reads the output of claim_format.  Returns a zeroed claim if `text` is malformed. */
struct claim claim_parse(struct slice text);

#endif
