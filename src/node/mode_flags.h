/* mode_flags.h - the conditions that restrict what a node may do.
 *
 * All flags are false on a healthy node, and several can be true at once.  Each flag is set by the
 * one module that its comment names.  Do not combine flags by hand: modes.h answers whether the
 * node may apply, flush, vote or lead, and health/serving.h whether it may serve clients.
 * docs/internals/MODES.md has a table of all modes. */
#ifndef NODE_MODE_FLAGS_H
#define NODE_MODE_FLAGS_H

#include <stdbool.h>

struct mode_flags {
    /* The process is shutting down.  The node takes no new requests, but pending requests may
     * finish.  Set by node_stop. */
    bool stopping;
    /* The cluster has removed this member.  The process ends once the log has recorded the removal.
     * Set by node.c. */
    bool removed;

    /* A snapshot is about to replace the state, so any change to the old state would be lost.  Set
     * by snapshot/snapshot_fetch.c, and at startup for a stateless node. */
    bool installing;
    /* The state's file was damaged or discarded before this start.  The state machine is empty, and
     * `installing` stays true, until another member's snapshot is installed (health/repair.h). */
    bool stateless;
    /* A defragmentation is copying the state's file.  The copy will replace the file, so the file
     * must not change meanwhile.  Set by snapshot/defragmenter.c. */
    bool rewriting;

    /* The node needs a snapshot to catch up, and has no disk space for that snapshot.  Set by
     * snapshot/snapshot_fetch.c. */
    bool snapshot_too_large;
    /* The node's disk is too full to apply entries.  The node still accepts entries into its log,
     * because the other voters cannot form a majority without it.  Set by
     * snapshot/snapshot_fetch.c. */
    bool logs_only;

    /* A write to the log has taken so long that the disk counts as failed.  Set by
     * health/latency.c. */
    bool disk_stalled;
    /* True if a write to the log has been pending so long that `disk_stalled` is set, or soon will
     * be.  The node reports this to its peers as an early warning, so that no leader transfers the
     * leadership to it.  Set by health/latency.c. */
    bool disk_stall_warning;

    /* True if the leader counts the acknowledgements of the witness (a voter without data) in place
     * of this node's.  This node may then lack committed entries.  Copied from the Raft core by
     * replication/raft_core.c. */
    bool bypassed;

    /* The node has met a newer cluster that was recovered or restored from this cluster's data.
     * The node stays out of elections, so as not to revive the old cluster.  Set by
     * membership/split_guard.c. */
    bool abstains;
    /* A recovered or restored cluster appears to have replaced this node's cluster.  The node
     * serves no clients, and sends its peers only status reports.  It also stays out of elections
     * (`abstains`).  Set by membership/split_guard.c. */
    bool fenced;
    /* True if this node has founded a single-node cluster, but another cluster lists it as a member
     * with a different data directory.  Set by membership/refusals.c. */
    bool disputed;
};

#endif
