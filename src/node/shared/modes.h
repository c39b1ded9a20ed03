/* modes.h - decides what a node may do in its current modes, such as "shutting down" or "installing
 * a snapshot".
 *
 * Each decision, such as whether the node may vote, has one function here.  Other modules call
 * these functions instead of combining the flags of mode_flags.h themselves.  So to add a mode, add
 * a flag and change the functions that it affects.  Whether the node can serve clients is more
 * involved, and is decided in health/serving.h.
 *
 * Example: while a defragmentation copies the state's file, the node applies entries to its write
 * buffer in memory, but does not flush that buffer to the file.
 *
 * "Modes" in docs/internals/HEALTH.md has a table of all decisions.  The functions are inline
 * because most of them run in every iteration of the event loop. */
#ifndef NODE_SHARED_MODES_H
#define NODE_SHARED_MODES_H

#include <node/shared/configs.h>
#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_restore.h>

/* ---- modes that follow from the state machine or from several flags */

/* Returns true from the start of the process until the node has caught up with the leader.  During
 * that time, the state may be older than what clients have already read from this node, because a
 * crash loses the changes that were not flushed.
 *
 * After starting, the node asks the leader for a read index, and stores the answer in
 * `catch_up_index`, which is UINT64_MAX until then.  The node has caught up once it has applied
 * that index. */
static inline bool node_is_catching_up(const struct node *node)
{
    return statemachine_applied(node->sm) < node->catch_up_index && !node_is_witness(node);
}

/* Returns true if the node knows that its state lacks committed entries. */
static inline bool node_is_behind(const struct node *node)
{
    return node_is_catching_up(node) || node->modes.installing || node->modes.bypassed;
}

/* After `holdfast restore` or `recover`, the new cluster first raises its revision far above any
 * revision that the old cluster can have used.  Returns true until this node has applied that jump.
 * Before the jump, no client may see the state, because the old cluster may have used the same
 * revision number for different data. */
static inline bool node_awaits_revision_jump(const struct node *node)
{
    return statemachine_awaits_revision_jump(node->sm) ||
           statemachine_applied(node->sm) < node->config.identity.recovered_at;
}

/* Whether the revision has yet to jump after `holdfast resume` (requests/writes/revision_floor.h).
 * That stays true on a witness, which has no revision. */
static inline bool node_is_below_floor(const struct node *node)
{
    return node->revision_floor != 0 && node->revision_floor > statemachine_revision(node->sm);
}

/* Whether this node's data differs from the other members', or is suspected to differ
 * (identity/digest_check.h).  No client may see such data. */
static inline bool node_is_diverged(const struct node *node)
{
    return statemachine_divergence(node->sm) != DIVERGENCE_NONE;
}

/* Returns true if the node lacks the disk space even to apply committed writes.  This is worse than
 * being merely full: a full node has no space for new data, but can still serve reads and
 * deletes. */
static inline bool node_is_out_of_space(const struct node *node)
{
    return node->modes.space_stalled || node->modes.snapshot_too_large;
}

/* Whether the process will end soon, because of a shutdown or a removal from the cluster. */
static inline bool node_is_exiting(const struct node *node)
{
    return node->modes.stopping || node->modes.removed;
}

/* ---- the state and the log */

/* Returns true if committed entries may be applied.  They may not while a snapshot is being
 * installed, because the snapshot already contains the next entries, and the log no longer has
 * them. */
static inline bool modes_can_apply(const struct node *node)
{
    return !node->modes.installing;
}

/* Whether the write buffer may be flushed to the state's file.  It may not while a snapshot or a
 * defragmented copy is about to replace the file, because the flushed changes would be lost. */
static inline bool modes_can_flush(const struct node *node)
{
    return !node->modes.installing && !node->modes.rewriting;
}

/* Whether old log entries may be dropped.  They may not while a snapshot is being installed,
 * because the installation sets the start of the log itself. */
static inline bool modes_can_compact_log(const struct node *node)
{
    return !node->modes.installing;
}

/* Whether the state may be copied for a follower or a backup.  It may not while a snapshot is being
 * installed, because the state is then outdated or empty. */
static inline bool modes_can_create_snapshot(const struct node *node)
{
    return !node->modes.installing;
}

/* Whether the node may begin to fetch a snapshot.  A fetch and a defragmentation both build a
 * replacement for the state's file, so only one of them runs at a time. */
static inline bool modes_can_begin_fetch(const struct node *node)
{
    return !node->modes.rewriting;
}

/* ---- work that no client has asked for */

/* Whether the node may begin background work, such as expiring leases or promoting learners.  Such
 * work would delay a shutdown. */
static inline bool modes_can_begin_background_work(const struct node *node)
{
    return !node->modes.stopping;
}

/* Whether the node may drop old versions of keys, or check its state for damage.  That work would
 * be wasted while a snapshot is being installed, because the snapshot replaces the state. */
static inline bool modes_can_maintain_state(const struct node *node)
{
    return modes_can_begin_background_work(node) && !node->modes.installing;
}

/* Returns true if the node may propose an entry that announces its name and addresses.  The node
 * first looks in its state machine to see whether the entry is needed.  It cannot do that while its
 * state is damaged or discarded (`stateless`). */
static inline bool modes_can_announce(const struct node *node)
{
    return modes_can_begin_background_work(node) && !node->modes.stateless;
}

/* ---- elections */

/* Returns true if the node takes part in elections, as a voter or as a candidate.  A node stays out
 * if it has found a newer cluster that may have replaced its own (`abstains`).  A node whose state
 * was damaged or discarded (`stateless`) stays out because it does not know the voters.  A
 * `contradicted` node must not help to revive its history beside the leader's. */
static inline bool modes_can_vote(const struct node *node)
{
    return !node->modes.abstains && !node->modes.stateless && !node->modes.contradicted;
}

/* Returns true if the node's data and disk allow it to campaign, or to remain the leader.  A leader
 * that is unfit steps down at once, without transferring the leadership.
 *
 * health/leadership.c checks the network links separately. */
static inline bool modes_is_fit_to_lead(const struct node *node)
{
    /* The leader decides from its own data which leases have expired.  If this node's data differs
     * from the majority's, it might end a lease that is still valid. */
    if (statemachine_divergence(node->sm) == DIVERGENCE_CONFIRMED || node->modes.contradicted)
        return false;
    /* Until the snapshot has replaced the state, the node does not know which steps of the clock
     * its log begins with (cluster_clock.c).  It could not apply its entries anyway. */
    if (node->modes.installing && node->role != RAFT_LEADER)
        return false;
    /* A node whose disk has stalled is unfit to lead, with two exceptions.  The current leader can
     * still answer reads and lease keepalives, so it keeps leading until it has found a successor.
     * And a cluster's only voter must lead, because no other member can. */
    if (node->modes.disk_stalled)
        return node->role == RAFT_LEADER || configs_is_sole_voter(node);
    return true;
}

#endif
