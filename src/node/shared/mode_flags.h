/* mode_flags.h - the conditions that restrict what a node may do.
 *
 * All flags are false on a healthy node, and several can be true at once.  Each flag is set by the
 * one module that its comment names.  Do not combine flags by hand: modes.h answers whether the
 * node may apply, flush, vote or lead, and health/serving.h whether it may serve clients.
 * "Modes" in docs/internals/HEALTH.md has a table of all modes. */
#ifndef NODE_SHARED_MODE_FLAGS_H
#define NODE_SHARED_MODE_FLAGS_H

struct mode_flags {
    /* The process is shutting down.  The node takes no new requests, but pending requests may
     * finish.  Set by node_stop. */
    bool stopping;
    /* This node has learned that it was removed from the cluster.  The process ends as soon as that
     * fact is saved in the log store.  Set by events.c. */
    bool removed;

    /* The node is waiting for a snapshot to replace its state.  It neither applies entries nor
     * flushes meanwhile, because changes to the old state would be lost.  Set by
     * snapshot/snapshot_fetch.c, and at startup if the node has lost its state. */
    bool installing;
    /* The state's file was damaged or discarded before this start.  The state machine is empty, and
     * `installing` stays true, until another member's snapshot is installed (health/repair.h). */
    bool stateless;
    /* A defragmentation is copying the state's file.  The copy will replace the file, so the file
     * must not change meanwhile.  Set by snapshot/defragmenter.c. */
    bool rewriting;

    /* The node lacks the disk space to store or to apply committed entries.  That can happen if
     * members with larger disks have committed more than it can hold.  Set by space/space.c. */
    bool space_stalled;
    /* The node needs a snapshot to catch up, and has no disk space for that snapshot.  Set by
     * snapshot/snapshot_fetch.c. */
    bool snapshot_too_large;
    /* True if this node is out of disk space and cannot apply entries, but still appends them as
     * far as its log has space.  It does so only when the cluster would otherwise lose its
     * majority. Set by update_logs_only_mode in snapshot/snapshot_fetch.c. */
    bool logs_only;

    /* A write to the log has taken so long that the disk counts as failed.  Set by
     * health/latency.c. */
    bool disk_stalled;
    /* True if a write to the log has been pending so long that `disk_stalled` is set, or soon will
     * be.  The node reports this to its peers as an early warning, so that no leader transfers the
     * leadership to it.  Set by health/latency.c. */
    bool disk_stall_warning;

    /* A fault of this node has kept it from serving for some seconds, so it sends waiting clients
     * away.  Set by health/serving.c. */
    bool has_lasting_fault;

    /* True if the leader is committing entries without this node: the witness takes this node's
     * place in the majority.  This node may then lack committed entries.  replication/raft_core.c
     * copies this flag from the Raft core. */
    bool bypassed;

    /* identity/verdict.c sets the rest, from the node's situations (situation_table.c). */
    bool abstains;     /* The node stays out of elections. */
    bool fenced;       /* It serves no clients, and sends its peers only status reports. */
    bool disputed;     /* It serves no clients. */
    bool listening;    /* Its election timer does not run, and all reads wait for a leader. */
    bool duplicated;   /* It hands over the leadership. */
    bool contradicted; /* It neither votes nor leads. */
};

#endif
