/* donor.h - with --donor, gives the data of a backup to nodes that have lost all their disks.
 *
 * `holdfast restore` normally runs once for each node, so each node must be able to read the
 * backup.  But a Kubernetes volume can usually be mounted on one machine only.  A *donor* is an
 * extra node that runs where the backup is.  For example, with --expect=3:
 *
 *   1. The donor stands by, and polls the nodes that it finds in DNS (--discover).
 *   2. A disaster wipes the disks.  All three nodes answer that they have no data, and that they
 *      are forbidden to create an empty cluster.
 *   3. An operator runs `holdfast restore` to create the donor's data directory, called the *copy*.
 *      With --restore-from, the donor restores the latest state of the backup by itself.
 *   4. The donor starts as a cluster of one.  The three nodes find it at their --donor-addr, and
 *      join it like any other cluster.
 *   5. Once all three are voters, the donor removes itself from the cluster, deletes the copy, and
 *      stands by again.
 *
 * The donor never takes step 4 while any node reports that it has data.
 *
 * A copy that is left lying around would bring back outdated data in a later disaster.  So the
 * donor deletes an unused copy in three cases:
 *   - The donor's process starts.
 *   - The copy is an hour old, and some node reports that it has data.
 *   - The donor has made the copy itself, and then finds a node with data, or a new loss id.
 *
 * A disaster can also strike twice, unseen by the donor: the nodes get their disks back, accept
 * writes, and lose the disks again.  A copy from the first disaster lacks those writes.  The *loss
 * id* tells the two disasters apart.  It is the sum of random numbers that the empty nodes pick
 * each time they start (discovery_loss_id).  The donor remembers the loss id for its copy, and each
 * empty node sends the loss id that it sees when it asks to join.  If the two differ, the donor
 * refuses the node, gives up the copy, and stands by again.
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
    /* How old the information in a join request can be.  The sender polls the other nodes, finds
     * them all without data, and then repeats its request for DISCOVER_AGAIN_MS.  This limit adds
     * time for the timeouts of the poll and of the requests. */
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

/* Updates `has_member`, `lost_rounds` and `loss_id` in `facts` after one poll of the other nodes.
 * `round` contains their replies.  `expect` is the number of nodes that the cluster should have. */
void donor_note_round(struct donor_facts *facts, const struct round *round, uint32_t expect);
enum donor_action donor_decide(const struct donor_facts *facts);

/* What a donor knows while it serves its copy. */
struct donor_offer {
    uint32_t other_members, other_voters;
    /* Identifies the disaster for which this process serves the restored backup.  0 if an earlier
     * process began to serve it. */
    uint64_t loss_id;
    uint64_t age_ms; /* For how long this process has served the copy. */
    /* The loss id in the join request that has just arrived, or 0. */
    uint64_t joiner_loss_id;
    /* True if this node has let a join request through within the last DONOR_LOSS_AGE_MAX_MS.
     * After a restart, earlier requests are unknown, so the restart counts as one. */
    bool has_just_admitted;
};

/* Returns the reason why the donor must give up the copy that it serves, or NULL. */
const char *donor_judge_offer(const struct donor_offer *offer);

/* Deletes the data directory if it holds a restored backup that no node has ever run on.  Call this
 * before the node's identity is read.  On failure, returns false with a message in `why` (WHY_MAX
 * bytes). */
bool donor_discard_unused_copy(const struct process *process, char *why);

/* Keeps a donor, a standby node for disaster recovery, waiting until it is needed.  The wait ends
 * when all other nodes have lost their data and the backup has been restored into this node's data
 * directory.  The function then reads the node's identity from that directory.
 *
 * With --restore-from, this function restores the backup itself.  Without that flag, it waits for
 * the operator to run `holdfast restore`.
 *
 * Sets process->stopped_early if a signal ends the wait.  On failure, returns false with a message
 * in `why` (WHY_MAX bytes). */
bool donor_stand_by(struct process *process, char *why);

/* Checks whether this node must stop serving its restored backup (--donor), for example because no
 * node has joined within an hour.  Returns the reason as a message, or NULL if the node may go on
 * or serves no backup.  Call about once a second. */
const char *donor_find_outdated(const struct process *process);

/* Keeps a node with --donor from handing out a restored backup that may be outdated.  Call before
 * the node handles a `request` on its raft port.  Returns true if this function has refused the
 * request, with status 503.
 *
 * If the node must also stop serving the backup, sets *outdated to a message that says why.
 * Otherwise sets *outdated to NULL. */
bool donor_refuse_request(struct process *process, struct http_request *request,
                          const char **outdated);

/* Moves the data directory aside, and restarts the process.  Call after the restored backup in that
 * directory has turned out to be outdated, and the node has been closed.  Returns only on failure,
 * with the exit status. */
int donor_retire_and_restart(const struct process *process);

/* Call about once a second while this node serves the restored backup.  Requests this node's
 * removal from the cluster once the expected number of other nodes (--expect) are voters. */
void donor_leave_if_done(struct process *process);

/* Call after this node has been removed from the cluster and closed.  Deletes the data directory,
 * and restarts the process.  Returns only on failure, with the exit status. */
int donor_delete_and_restart(const struct process *process);

#endif
