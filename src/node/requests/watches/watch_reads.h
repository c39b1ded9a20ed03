/* watch_reads.h - reads the history of key changes for watches.  Watches that ask for the same keys
 * from the same revision share one read. */
#ifndef NODE_REQUESTS_WATCHES_WATCH_READS_H
#define NODE_REQUESTS_WATCHES_WATCH_READS_H

#include <base/blob.h>
#include <base/err.h>
#include <node/change_page.h>
#include <node/op.h>
#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <wire/kv.h>

enum {
    /* How many recent reads of the change history are cached for watches to share.  A single read
     * would be enough for watches that are up to date, but watches that have fallen behind read at
     * different revisions. */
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

/* A cache of recent reads of the change history, shared by all watches.  A zeroed struct is an
 * empty cache. */
struct watch_reads {
    struct watch_read reads[WATCH_READS_KEPT];
    unsigned n_made; /* The number of reads since the struct was last empty. */
    /* The cached reads are valid only while the state machine still has these two values. */
    raft_index applied;
    uint64_t horizon; /* The oldest revision that is still readable (statemachine_horizon). */
};

/* Reads the next key changes from the history, starting at `cursor`, and advances the cursor.
 * Reuses a read from the cache `recent` if possible.  Sets *page to the changes, or to NULL if
 * there are none or the read fails.  Release the page with change_page_unref.
 *
 * The processor time for the read is subtracted from the budget node->work.  Once the read has used
 * `work_max` units, it finishes the current revision and stops. */
MUST_CHECK enum err watch_reads_next(struct watch_reads *recent, struct node *node,
                                     struct watch_cursor *cursor, uint64_t work_max,
                                     struct change_page **page);
/* Forgets all reads, and releases their pages. */
void watch_reads_clear(struct watch_reads *recent);

#endif
