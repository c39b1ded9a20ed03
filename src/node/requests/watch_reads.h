/* watch_reads.h - reads changes from the history for watches, and reads them only once for all
 * watches that ask for the same keys at the same position. */
#ifndef NODE_REQUESTS_WATCH_READS_H
#define NODE_REQUESTS_WATCH_READS_H

#include "../node_private.h"

#include <holdfast/blob.h>
#include <holdfast/change_page.h>
#include <holdfast/err.h>
#include <holdfast/kv.h>
#include <holdfast/op.h>
#include <holdfast/raft.h>

enum {
    /* How many recent reads of the history are remembered, so that other watches can reuse their
     * results.  One would be enough for watches that are up to date, because all watches of one key
     * range are served in a row.  But watches that have fallen behind ask in any order. */
    WATCH_READS_KEPT = 16,
    /* The limit on the total size of the changes in all remembered reads.  Above it, the oldest
     * reads are forgotten.  The latest read is remembered even if it alone is larger. */
    WATCH_READS_BYTES_MAX = 8 * 1024 * 1024,
};

/* One remembered read.  Only watch_reads.c uses the fields. */
struct watch_read {
    /* These five fields are copies of the settings of the watch that made the read.  `lower` is
     * NULL in an unused slot. */
    struct blob *lower, *upper, *match;
    bool keys_only;
    uint64_t previous_from;
    struct kv_position from, to; /* The watch's position before and after the read. */
    struct change_page *page;    /* NULL if the read found no changes. */
};

/* The latest reads.  A zeroed struct is empty. */
struct watch_reads {
    struct watch_read reads[WATCH_READS_KEPT];
    unsigned n_made; /* The number of reads since the struct was last empty. */
    /* The values of statemachine_applied and statemachine_horizon during those reads. */
    raft_index applied;
    uint64_t horizon;
};

/* Reads the changes that follow `cursor`, and advances the cursor.  Sets *page to a new reference
 * to the changes, or to NULL if there are none or the read has failed.  The read stops at the end
 * of a revision once it has spent `work_max` of node->work. */
MUST_CHECK enum err watch_reads_next(struct watch_reads *recent, struct node *node,
                                     struct watch_cursor *cursor, uint64_t work_max,
                                     struct change_page **page);
/* Forgets all reads, and releases their pages. */
void watch_reads_clear(struct watch_reads *recent);

#endif
