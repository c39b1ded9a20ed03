/* disk_full.h - handles a full disk or quota: whether client writes fit on this node and on a
 * majority. */
#ifndef NODE_HEALTH_DISK_FULL_H
#define NODE_HEALTH_DISK_FULL_H

#include "../node_private.h"

/* The result of the last space check. */
struct space_sample {
    uint64_t at_ms;
    bool exhausted;        /* nothing more enters the log */
    uint64_t log_used_bytes, log_free_bytes; /* free: within both the map and the disk */
    uint64_t needed_bytes; /* for writes in flight */
    uint64_t free_bytes;   /* for client writes; 0: they are refused */
    uint64_t spare_bytes;  /* the same within the quota */
    uint64_t state_used_bytes;
    uint64_t state_pinned_bytes;
    uint64_t file_bytes;   /* of log and state */
    uint64_t snapshot_bytes; /* the largest snapshot that this node could receive */
    raft_index last;       /* of the log */
    uint32_t changes;      /* counts the checks whose result the leader needs immediately */
};

void space_start(struct node *node);
void space_run(struct node *node); /* checks periodically; a full leader transfers leadership */
void space_recheck(struct node *node); /* after an entry that wrote more than its own size */
uint64_t space_deadline(const struct node *node);

/* Accounts for a client write of `bytes` and returns which kinds of write still fit. */
enum space_for { SPACE_FOR_ALL, SPACE_FOR_DELETES, SPACE_FOR_NONE };
enum space_for space_for_write(struct node *node, uint64_t bytes);
/* False: these entries of a leader must not enter the log. */
bool space_accepts_entries(struct node *node, const struct record *records,
                           const struct slice *bytes, uint32_t n);
/* To be called after each such refusal.  True: they have lasted, and only a snapshot can help. */
bool space_needs_snapshot(struct node *node);
void space_on_report(struct node *node, raft_id from, const struct frame *frame);

const struct space_sample *space_last_sample(const struct node *node);
const struct space_sample *space_sample_now(struct node *node);
/* On the leader: the least of its own spare bytes and of those that other members have free. */
uint64_t space_least_free(struct node *node);
/* The same, less what refused writes need.  A delete adds little to the history, and frees nothing
 * until it is compacted: without this a write that almost fits would be refused for ever. */
uint64_t space_for_history(struct node *node);
/* The largest write may not fit on this node, so a sweep should free at once whatever it can. */
bool space_is_tight(const struct node *node);
/* How much of this work, applying or sweeping, fits into the write buffer; 0: wait for a flush. */
uint64_t space_buffer_work(const struct node *node, uint64_t work);
/* Whether to flush now, because a later flush would need too much memory or disk space. */
bool space_wants_flush(const struct node *node);
void space_status(const struct node *node, struct node_status *out);

#endif
