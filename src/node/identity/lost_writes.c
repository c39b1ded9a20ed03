/* lost_writes.c - detects that this node has lost log entries that it had acknowledged.  That
 * happens if its data directory was replaced by an old copy, or if its disk has lost flushed data.
 * Raft is unsafe if such a node keeps voting.
 *
 * Each heartbeat says how much the follower has acknowledged in the leader's term.  A node stores a
 * term before it acknowledges anything in it, and within that term its log never shrinks below an
 * acknowledged index.  So a node that has less has lost writes, however late the heartbeat is.  It
 * records the loss on disk, stops, and refuses to start again. */
#include <node/identity/lost_writes.h>

#include <base/err.h>
#include <base/log.h>
#include <node/identity/digest_check.h>
#include <node/log/log_writer.h>
#include <node/shared/peers.h>
#include <node/shared/timeouts.h>
#include <peer/refusal.h>
#include <storage/meta_table.h>

#include <inttypes.h>
#include <stdio.h>

static const char ROW[] = "lost_writes";

static void stop(struct node *node, const char *what)
{
    struct refusal refusal;
    refusal_set(
        &refusal, REFUSED_REPLACED,
        "%.512s: this is an old copy of the data directory, the disk has lost writes, or a clone "
        "has run as this member; it must not vote again, but keep the directory",
        what);
    node->host.refused(node->host.arg, &refusal);
}

void lost_load(struct node *node)
{
    char text[META_TEXT_MAX];
    if (node->log->ops->meta_get(node->log, ROW, text) == OK)
        stop(node, text);
}

/* Call when a majority follows a leader in a history that differs from this node's at `index`.
 *
 * If a member was cloned, this node's history can have a majority too, whose digests would clear
 * the alarm.  So this node stays out of that majority: it neither votes nor leads.  That lasts
 * while the contradictions are repeated, and for longer than their side needs to replace its
 * leader. */
static void stand_aside(struct node *node, raft_index index)
{
    if (!node_is_witness(node))
        digest_contradicted(node, index);
    node->evidence.contradicted_until_ms = node_now(node) + node_fault_grace_ms(node);
    node_wake(node);
}

/* Handles a leader whose log contradicts an entry that is committed on this node.  A leader's log
 * has every entry that was committed before its election (§5.4.3), so one of the two nodes must
 * have lost acknowledged entries.  For example, a majority may have restarted with old copies of
 * their disks.
 *
 * If the leader has committed its conflicting entry, a majority follows that leader.  This node
 * then stops serving, so that clients do not see two histories.  It keeps its data, which may be
 * the only copy of the lost writes. */
void lost_on_contradiction(struct node *node, const struct raft_update *update)
{
    raft_index index = update->contradiction.index;
    struct peer *leader = peers_find(node, update->contradiction.leader);
    if (leader != NULL && peers_may_log(node, leader))
        log_recurring(
            LOG_LEVEL_ERROR,
            "a leader's log differs from what is committed here: acknowledged writes were "
            "lost there, or this node belongs to another history; keep a copy of this data "
            "directory before you replace it",
            "leader=%s index=%" PRIu64 " committed_there=%s", leader->raft_addr, index,
            update->contradiction.committed ? "yes" : "no");
    if (update->contradiction.committed)
        stand_aside(node, index);
}

static bool has_acknowledged_entries(const struct node *node, const struct raft_msg *heartbeat)
{
    struct raft_position last = raft_last_position(node->raft);
    struct raft_position acknowledged = { heartbeat->heartbeat.match, heartbeat->term };
    if (heartbeat->term < node->term || acknowledged.index == 0)
        return true;
    if (heartbeat->term > node->term)
        return false;
    /* A witness acknowledges only entries of the leader's term. */
    return node_is_witness(node) ? !raft_is_before(last, acknowledged)
                                 : last.index >= acknowledged.index;
}

bool lost_is_evident(struct node *node, const struct raft_msg *msg)
{
    if (!node->has_lost_writes && msg->type == RAFT_HEARTBEAT &&
        !has_acknowledged_entries(node, msg)) {
        char text[META_TEXT_MAX];
        snprintf(text, sizeof text,
                 "the log ends at entry %" PRIu64 " in term %" PRIu64 ", but entry %" PRIu64
                 " was acknowledged here in term %" PRIu64,
                 raft_last_position(node->raft).index, node->term, msg->heartbeat.match, msg->term);
        log_writer_save_row(node, ROW, text);
        node->has_lost_writes = true;
    }
    return node->has_lost_writes;
}

void lost_saved(struct node *node, const struct log_job *job)
{
    const char *text = log_writer_saved_row(job, ROW);
    if (text != NULL)
        stop(node, text);
}
