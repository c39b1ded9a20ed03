/* modes.h - what a node may do in its current modes.
 *
 * Each question has one function here, and the modules ask these functions instead of combining
 * the flags of mode_flags.h.  So a new mode is a new flag and a change to some of these answers.
 * Whether the node can serve clients has a longer answer, in health/serving.h.
 *
 * Example: while a defragmentation copies the state's file, the node applies entries to its write
 * buffer in memory, but does not flush that buffer to the file.
 *
 * docs/internals/MODES.md has the table of all answers.  The functions are inline because most of
 * them run in every iteration of the event loop. */
#ifndef NODE_MODES_H
#define NODE_MODES_H

#include "membership/configs.h"
#include "node_private.h"
#include "space/space.h"

#include <holdfast/raft.h>
#include <holdfast/statemachine.h>
#include <holdfast/statemachine_restore.h>

/* ---- modes that follow from the state machine or from several flags */

/* Whether the node has yet to apply the entries that were committed before it started.  A crash
 * loses applied state that was not flushed, so the state may be older than what clients have
 * already seen here.  Only a quorum can confirm how far the node must get. */
static inline bool node_is_catching_up(const struct node *node)
{
    return statemachine_applied(node->sm) < node->catch_up_index && !node_is_witness(node);
}

/* Whether the node knows that its state lacks committed entries. */
static inline bool node_is_behind(const struct node *node)
{
    return node_is_catching_up(node) || node->modes.installing || node->modes.bypassed;
}

/* After `holdfast restore` or `recover`, the new cluster first raises its revision far above any
 * that the old cluster can have used.  Returns true until this node has applied that jump.  No
 * client may see the state before, or one revision number could name two different states. */
static inline bool node_awaits_jump(const struct node *node)
{
    return statemachine_awaits_jump(node->sm) ||
           statemachine_applied(node->sm) < node->config.identity.recovered_at;
}

/* Whether this node's data differs from the other members', or is suspected to differ
 * (health/digest_check.h).  No client may see such data. */
static inline bool node_is_diverged(const struct node *node)
{
    return statemachine_divergence(node->sm) != DIVERGENCE_NONE;
}

/* Whether the node lacks the disk space even for writes that are already committed.  This is worse
 * than lacking space for new data, with which a node still serves reads and deletes. */
static inline bool node_is_out_of_space(const struct node *node)
{
    return space_is_stalled(node) || node->modes.snapshot_too_large;
}

/* Whether the process will end soon, because of a shutdown or a removal from the cluster. */
static inline bool node_is_exiting(const struct node *node)
{
    return node->modes.stopping || node->modes.removed;
}

/* ---- the state and the log */

/* Whether committed entries may be applied.  During an installation, the next entries are already
 * contained in the snapshot, and the log no longer has them. */
static inline bool modes_can_apply(const struct node *node)
{
    return !node->modes.installing;
}

/* Whether the write buffer may be flushed to the state's file.  A flush to a file that a snapshot
 * or a defragmented copy is about to replace would be lost. */
static inline bool modes_can_flush(const struct node *node)
{
    return !node->modes.installing && !node->modes.rewriting;
}

/* Whether old log entries may be dropped.  An installation sets the start of the log itself. */
static inline bool modes_can_compact_log(const struct node *node)
{
    return !node->modes.installing;
}

/* Whether the state may be copied for a follower or a backup.  A state that a snapshot is replacing
 * is outdated or empty. */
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

/* Whether the node may begin work of its own, such as expiring leases or promoting learners.  Such
 * work would delay a shutdown. */
static inline bool modes_can_begin_own_work(const struct node *node)
{
    return !node->modes.stopping;
}

/* Whether the node may drop old versions of keys, or check its state for damage.  Both are wasted
 * on a state that a snapshot is replacing. */
static inline bool modes_can_maintain_state(const struct node *node)
{
    return modes_can_begin_own_work(node) && !node->modes.installing;
}

/* Whether the node may propose an entry with its name and addresses.  A stateless node cannot know
 * whether the cluster has them already. */
static inline bool modes_can_announce(const struct node *node)
{
    return modes_can_begin_own_work(node) && !node->modes.stateless;
}

/* ---- elections */

/* Whether the node takes part in elections.  If not, it neither grants votes nor counts the votes
 * of others, so it cannot be elected either.  A stateless node does not know the voters. */
static inline bool modes_can_vote(const struct node *node)
{
    return !node->modes.abstains && !node->modes.stateless;
}

/* Whether the node is fit to lead.  If not, it does not campaign, and as leader it steps down at
 * once, without a successor.  health/leadership.c adds a rule for blocked network links. */
static inline bool modes_is_fit_to_lead(const struct node *node)
{
    /* A leader with wrong data would expire the wrong leases. */
    if (statemachine_divergence(node->sm) == DIVERGENCE_CONFIRMED)
        return false;
    /* A leader whose disk has stalled still answers reads and keepalives, so it stays until it has
     * found a successor.  And no other member can lead instead of the only voter. */
    if (node->modes.disk_stalled)
        return node->role == RAFT_LEADER || configs_is_sole_voter(node);
    return true;
}

#endif
