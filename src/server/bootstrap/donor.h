/* donor.h - with --donor, rebuilds a cluster from a backup after all nodes have lost their disks.
 *
 * `holdfast restore` normally runs once for each node, so each node must be able to read the
 * backup.  But a Kubernetes volume can usually be mounted on one machine only.  A *donor* is an
 * extra node that runs where the backup is.  For example, with --expect=3:
 *
 *   1. The donor stands by, and polls the nodes that it finds in DNS (--discover).
 *   2. A disaster wipes the disks.  All three nodes answer that they have no data, and that they
 *      are forbidden to create an empty cluster.
 *   3. A backup is restored into the donor's data directory, called the *copy*.  A donor with
 *      --restore-from restores the latest state by itself.  Otherwise an operator runs `holdfast
 *      restore`.
 *   4. If no node reports that it has data, the donor starts as a cluster of one.  The three nodes
 *      find it at their --donor-addr, and join it like any other cluster.
 *   5. Once all three are voters, the donor removes itself from the cluster, deletes the copy, and
 *      stands by again.
 *
 * A copy that was made for one disaster may be outdated in the next.  So each disaster has a *loss
 * id*: the sum of the random numbers that the empty nodes picked when they started.  The donor
 * remembers the loss id for its copy, and a joining node sends the current one.  If the two differ,
 * the donor refuses the node, moves the copy aside, and stands by again.
 *
 * docs/internals/MEMBERSHIP.md, "After the loss of all disks", has the details and exceptions. */
#ifndef SERVER_BOOTSTRAP_DONOR_H
#define SERVER_BOOTSTRAP_DONOR_H

#include <stdbool.h>
#include <stdint.h>

struct http_request;
struct process;
struct round;

enum {
    DONOR_COPY_LIFETIME_MS = 60 * 60 * 1000,
    DONOR_RESTORE_AGAIN_MS = 60 * 1000,
    /* The maximum age of the "loss_id" field in a join request (discovery_loss_id).  A joining node
     * recomputes the field every DISCOVER_AGAIN_MS, and this limit adds a margin for network
     * timeouts.  docs/internals/MEMBERSHIP.md, "After the loss of all disks", explains its use. */
    DONOR_LOSS_AGE_MAX_MS = 60 * 1000,
};

struct donor_facts {
    bool has_member; /* True if the latest poll of the other nodes found a cluster member. */
    /* The number of consecutive polls in which all nodes have answered that they have no data. */
    uint32_t lost_rounds;
    uint64_t loss_id; /* The loss id from the latest poll, or 0 (discovery_loss_id). */
    bool has_copy;
    uint64_t copy_age_ms;
    /* The value of `loss_id` when the donor began to restore the backup, or 0 if an operator has
     * restored it. */
    uint64_t copy_loss_id;
    bool may_restore; /* True if this node may restore the backup by itself (--restore-from). */
    bool has_failed;  /* True if the last restore has failed, `failure_age_ms` ago. */
    uint64_t failure_age_ms;
};

enum donor_action { DONOR_WAIT, DONOR_RESTORE, DONOR_START, DONOR_DISCARD };

/* Records in `facts` what one poll of the other nodes has shown: whether any node is a cluster
 * member, and whether all nodes have lost their data.  `round` contains the replies to that poll.
 * `expect` is the number of nodes that the cluster should have. */
void donor_note_round(struct donor_facts *facts, const struct round *round, uint32_t expect);
enum donor_action donor_decide(const struct donor_facts *facts);

/* What a donor knows while it serves its copy. */
struct donor_offer {
    uint32_t other_members, other_voters;
    /* A fingerprint of the data-less processes that were running on the other nodes when this node
     * began to serve its restored backup (discovery_loss_id).  0 if this node has restarted since.
     *
     * If a join request has a different fingerprint, the nodes may have accepted writes and lost
     * their disks a second time.  The restored backup would lack those writes. */
    uint64_t loss_id;
    uint64_t age_ms; /* For how long this process has served the copy. */
    /* The loss id in the join request that has just arrived, or 0. */
    uint64_t joiner_loss_id;
    /* True if this node may have admitted a new member, `admission_age_ms` ago.  At that time, this
     * node either passed a join request on to the normal handler, or restarted and so forgot its
     * earlier admissions. */
    bool may_have_admitted;
    uint64_t admission_age_ms;
};

/* Returns the reason why the donor must give up the copy that it serves, or NULL. */
const char *donor_judge_offer(const struct donor_offer *offer);
/* Returns true if the donor must refuse the request that has just arrived.  The donor may refuse a
 * request and still keep its copy, for another node that it has just admitted. */
bool donor_must_refuse(const struct donor_offer *offer);

/* Deletes the data directory if it holds a restored backup that no node has ever run on.  Left in
 * place, that backup could bring back outdated data in a later disaster.  Call this before the
 * node's identity is read.  On failure, returns false with a message in `why` (WHY_MAX bytes). */
bool donor_discard_unused_copy(const struct process *process, char *why);

/* Makes a donor, a spare node that rebuilds the cluster from a backup, wait until it is needed.
 * The wait ends once both conditions hold:
 *   - All other nodes have lost their data.
 *   - This node's data directory contains a restored backup.  With --restore-from, this function
 *     restores the backup itself.  Otherwise the operator must run `holdfast restore`.
 *
 * Then reads the node's identity from that directory.  Sets process->stopped_early if a signal ends
 * the wait.  On failure, returns false with a message in `why` (WHY_MAX bytes). */
bool donor_stand_by(struct process *process, char *why);

/* Returns the reason why this donor must shut down and stop offering its restored backup to the
 * other nodes, or NULL to continue.  One such reason is that no node has joined within an hour.
 * Returns NULL if the node runs without --donor.  Call about once a second. */
const char *donor_find_outdated(const struct process *process);

/* Keeps other nodes from getting an outdated backup from this donor.  Call before the node handles
 * a `request` on its raft port.  If the restored backup may be outdated, answers the request with
 * 503, and returns true.
 *
 * If the donor must give up the backup, sets *outdated to the reason.  The caller must then shut
 * the node down and call donor_retire_and_restart.  Otherwise sets *outdated to NULL.  For example,
 * the donor may refuse one node, but keep the backup for another that is still joining. */
bool donor_refuse_request(struct process *process, struct http_request *request,
                          const char **outdated);

/* Moves the data directory aside, and restarts the process.  Call if the directory holds a restored
 * backup that may lack the cluster's latest writes.  The node must already be closed.  Returns only
 * on failure, with the exit status. */
int donor_retire_and_restart(const struct process *process);

/* A donor is a temporary member, needed only to copy a restored backup to the other nodes.  This
 * function requests the donor's removal from the cluster once the expected number of other nodes
 * (--expect) are voters.  Call about once a second while the donor is a member. */
void donor_leave_if_done(struct process *process);

/* Call after this node has been removed from the cluster and closed.  Deletes the data directory,
 * and restarts the process.  Returns only on failure, with the exit status. */
int donor_delete_and_restart(const struct process *process);

#endif
