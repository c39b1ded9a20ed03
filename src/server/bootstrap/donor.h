/* donor.h - with --donor, gives the data of a backup to nodes that have lost all their disks.
 *
 * `holdfast restore` normally runs once for each node, so each node must be able to read the
 * backup.  A Kubernetes volume can usually be mounted on one machine only.  A *donor* is an extra
 * node that runs where the backup is:
 *
 *   1. It stands by, and asks the nodes that --discover finds for their state.
 *   2. The cluster counts as *lost* when --expect nodes answer, none of them has data, and none of
 *      them may create an empty cluster (--bootstrap-marker).
 *   3. The donor needs a *copy*: a data directory that `holdfast restore` has created.  An operator
 *      can make the copy, for any moment.  With --restore-from, the donor makes the copy itself,
 *      for the newest moment.
 *   4. If the cluster is lost and there is a copy, the donor starts as a cluster of one.  The empty
 *      nodes find it at their --donor-addr, and join it like any other cluster.
 *   5. When --expect other nodes are voters, the donor removes itself from the cluster, deletes its
 *      directory, and stands by again.
 *
 * So a donor never acts while any node answers that has data, and each copy is used only once.  A
 * copy that an operator has made and forgotten must not be used in a later disaster.  So the donor
 * deletes an unused copy when the process starts, and when the copy is an hour old and a node with
 * data answers.
 *
 * The nodes may also get their own disks back, accept writes, and lose the disks again.  The backup
 * is then newer than a copy from the first loss.  The donor cannot rely on seeing that happen,
 * because it may be down or cut off meanwhile.  So each loss has an id (discovery_loss_id), and a
 * copy is bound to one loss: when the donor begins to restore it, or else starts on it.  An empty
 * node names the loss that it sees in its request to join.  If that is another loss, the donor
 * refuses the node, gives up the copy, and stands by again. */
#ifndef SERVER_BOOTSTRAP_DONOR_H
#define SERVER_BOOTSTRAP_DONOR_H

#include <stdbool.h>
#include <stdint.h>

struct http_request;
struct process;
struct round;

enum { DONOR_COPY_LIFETIME_MS = 60 * 60 * 1000, DONOR_RESTORE_AGAIN_MS = 60 * 1000 };

struct donor_facts {
    bool has_member; /* True if a node that has data has answered in the last round. */
    /* The number of rounds in a row in which the cluster has counted as lost. */
    uint32_t lost_rounds;
    uint64_t loss_id; /* The loss that the last round has shown, or 0. */
    bool has_copy;
    uint64_t copy_age_ms;
    /* The loss for which the donor itself has made the copy, or 0 if an operator has made it. */
    uint64_t copy_loss_id;
    bool may_restore; /* True with --restore-from. */
    bool has_failed;  /* True if the last restore has failed, `failure_age_ms` ago. */
    uint64_t failure_age_ms;
};

enum donor_action { DONOR_WAIT, DONOR_RESTORE, DONOR_START, DONOR_DISCARD };

/* Updates `has_member`, `loss_id` and `lost_rounds` from the answers in `round`. */
void donor_note_round(struct donor_facts *facts, const struct round *round, uint32_t expect);
enum donor_action donor_decide(const struct donor_facts *facts);

/* What a donor knows while it serves its copy. */
struct donor_offer {
    uint32_t other_members, other_voters;
    /* The loss for which the copy is served.  It is 0 if an earlier process has started on the
     * copy. */
    uint64_t loss_id;
    uint64_t age_ms; /* For how long this process has served the copy. */
    /* The loss that a node has just named in a request to join, or 0. */
    uint64_t joiner_loss_id;
};

/* Returns the reason why the donor must give up the copy that it serves, or NULL. */
const char *donor_judge_offer(const struct donor_offer *offer);

/* Call before the node's identity is read.  Deletes a copy that has never been started.  On
 * failure, returns false with a message in `why` (WHY_MAX bytes). */
bool donor_discard_unused_copy(const struct process *process, char *why);

/* Blocks until the donor should start on its copy, and then reads the node's identity from the
 * copy.  Sets process->stopped_early if a signal arrives first.  On failure, returns false with a
 * message in `why` (WHY_MAX bytes). */
bool donor_stand_by(struct process *process, char *why);

/* Applies donor_judge_offer to the running node, and returns NULL if the node is not a donor.  Call
 * before the node handles a `request` on its raft port, and about once a second with NULL. */
const char *donor_find_outdated(const struct process *process, struct http_request *request);

/* Call after donor_find_outdated has given a reason, and the node has been closed.  Moves the data
 * directory aside, and restarts the process.  Returns the exit status if either fails. */
int donor_retire_and_restart(const struct process *process);

/* Call about once a second while the donor's node runs.  Requests the donor's removal from the
 * cluster when enough other nodes are voters. */
void donor_leave_if_done(struct process *process);

/* Call after the donor has been removed and its node has been closed.  Deletes the data directory,
 * and restarts the process.  Returns the exit status if either fails. */
int donor_delete_and_restart(const struct process *process);

#endif
