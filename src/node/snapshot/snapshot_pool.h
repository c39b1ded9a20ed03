/* snapshot_pool.h - creates snapshots of the state for sending, and drops those that are no longer
 * used.  One snapshot can serve several transfers. */
#ifndef NODE_SNAPSHOT_SNAPSHOT_POOL_H
#define NODE_SNAPSHOT_SNAPSHOT_POOL_H

#include <base/blob.h>
#include <node/shared/node_private.h>
#include <node/space/snapshot_space.h>
#include <storage/snapshot_store.h>
#include <wire/snapshot_info.h>

struct snapshot {
    enum { FILE_NONE, FILE_CREATING, FILE_READY, FILE_DROPPING } state;
    /* True if the snapshot is corrupt or unreadable, or if the cluster's membership configuration
     * changed while the snapshot was being created.  The snapshot is then not offered to any
     * further follower or backup. */
    bool damaged;
    uint64_t file, used_ms;
    uint64_t creation_took_ms;
    uint32_t users; /* The transfers and the requested chunks that refer to this snapshot. */
    /* While the snapshot is still being created (FILE_CREATING), only info.index is set.  The
     * finished snapshot will have at least that index. */
    struct snapshot_info info;
    /* The revision up to which compacted values have been erased from this snapshot.  A backup may
     * use the snapshot only if `compacted_revision` is at least the revision to which the history
     * was compacted when the backup was requested.  Otherwise the backup could contain a secret
     * that a compaction was meant to erase. */
    uint64_t compacted_revision;
    /* The encoded cluster configuration at info.index.  It is NULL if the state has not applied any
     * configuration entry from the log. */
    struct blob *configuration;
    /* The job with which the snapshot store creates this snapshot, and later drops it. */
    struct snapshot_job job;
    struct snapshot_space space;
};

struct snapshot_pool {
    struct snapshot files[SNAPSHOT_FILES_MAX];
};

/* Returns the time without a request after which a follower counts as gone, and an unused snapshot
 * is dropped. */
uint64_t snapshot_pool_idle_ms(const struct node *node);
bool snapshot_pool_is_empty(const struct snapshot_pool *pool);

typedef bool snapshot_filter_fn(const struct node *, const struct snapshot *, const void *arg);
/* Returns an undamaged snapshot that `is_usable` accepts, or NULL.  Prefers a snapshot that is
 * ready to one that is being created. */
struct snapshot *snapshot_pool_find(const struct node *node, struct snapshot_pool *pool,
                                    snapshot_filter_fn *is_usable, const void *arg);
/* Returns a free slot, or NULL.  To make space, also starts to drop the unused snapshots.  That
 * runs in the background, so only a later call can return their slots. */
struct snapshot *snapshot_pool_make_space(struct node *node, struct snapshot_pool *pool);
/* Starts to create a snapshot in a free slot.  `checks` validates its rows, and may be NULL. */
void snapshot_pool_create(struct node *node, struct snapshot *slot,
                          const struct state_checks *checks);
/* Call when a SNAPSHOT_COPY, SNAPSHOT_SPOOL or SNAPSHOT_DROP job has finished. */
void snapshot_pool_job_done(struct node *node, const struct snapshot_job *job);

void snapshot_pool_drop_if_unused(struct node *node, struct snapshot *snapshot);
/* Drops the unused snapshots that are not worth keeping for another follower. */
void snapshot_pool_drop_idle(struct node *node, struct snapshot_pool *pool);

#endif
