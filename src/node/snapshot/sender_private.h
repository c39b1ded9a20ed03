/* sender_private.h - what snapshot_send.c shares with the two kinds of transfer that it runs. */
#ifndef NODE_SNAPSHOT_SENDER_PRIVATE_H
#define NODE_SNAPSHOT_SENDER_PRIVATE_H

#include <base/err.h>
#include <base/limits.h>
#include <node/node.h>
#include <node/op.h>
#include <node/shared/node_private.h>
#include <node/snapshot/snapshot_pool.h>
#include <node/snapshot/transfer.h>
#include <raft/raft.h>

/* Only follower_transfers.c uses the members. */
struct follower_transfer {
    struct transfer transfer; /* First, so that chunk->transfer points to this struct too. */
    raft_id id;
    /* The index that the follower sent in its request, which is normally its applied index.  The
     * snapshot must go beyond that index. */
    raft_index applied;
    uint64_t max_size; /* The largest snapshot that the follower can store, or 0 for no limit. */
    uint64_t request;
    bool is_creator; /* True if the snapshot was created for this follower. */
    /* True if the follower's log already reached the snapshot's index when the transfer began.
     * Normally a transfer is cancelled if log replication brings the follower up to that index.
     * But this follower wants the snapshot for another reason, such as a damaged state, so its
     * transfer must continue. */
    bool had_entries_at_start;
    bool complete; /* True once the last chunk has been sent to the follower. */
};

/* Only backup_transfers.c uses the members. */
struct backup_transfer {
    struct transfer transfer; /* First, as above. */
    struct op *op;            /* The pending OP_BACKUP_OPEN or OP_BACKUP_READ request, or NULL. */
    /* This node's applied index at the time of the request, and the revision up to which the
     * history was compacted then. */
    raft_index applied;
    uint64_t compacted;
    bool wait_logged;
};

struct snapshot_sender {
    struct snapshot_pool pool;
    struct chunk_queue queue;
    struct follower_transfer followers[FOLLOWERS_MAX];
    struct backup_transfer backups[BACKUPS_MAX];
    uint32_t n_backups;
    uint64_t check_ms;
};

void follower_transfers_run(struct node *node);
void backup_transfers_run(struct node *node);
/* These open or fail the transfers that have waited for the creation of `snapshot`. */
void follower_transfers_on_created(struct node *node, const struct snapshot *snapshot,
                                   enum err err);
void backup_transfers_on_created(struct node *node, const struct snapshot *snapshot, enum err err);
/* These work as sender_transfers does. */
uint32_t follower_transfers_list(const struct node *node, struct node_transfer *out, uint32_t max);
uint32_t backup_transfers_list(const struct node *node, struct node_transfer *out, uint32_t max);
/* Ends the transfers whose follower is gone, or whose snapshot holds space that writes need. */
void follower_transfers_end_idle(struct node *node);
/* Returns true if a follower has a snapshot whose last chunk has not been sent. */
bool follower_transfers_are_running(const struct node *node);

#endif
