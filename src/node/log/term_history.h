/* term_history.h - remembers at which index each recent term began, even after log compaction.
 *
 * Installing a snapshot would destroy any of this node's entries that the snapshot lacks.  The node
 * finds such entries by comparing its term history with the sender's, and saves a copy of them
 * first.  For example:
 *
 *                   terms of the entries   history (term, first index, checksum of that entry)
 *     this node     1 1 3 3 3              "1 1 a0f3, 3 3 77c1"
 *     snapshot      1 1 3 4 4 4 4 5        "1 1 a0f3, 3 3 77c1, 4 4 09be, 5 8 e412"
 *
 * "5 8 e412" says that term 5 begins at index 8.  The checksum detects two different entries with
 * the same term and index.
 *
 * The terms match up to index 3, so the logs agree up to there (Log Matching, §5.3 of the Raft
 * paper).  The snapshot lacks this node's entries at indexes 4 and 5. */
#ifndef NODE_LOG_TERM_HISTORY_H
#define NODE_LOG_TERM_HISTORY_H

#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <storage/log_store.h>
#include <storage/meta_table.h>
#include <storage/set_aside.h>
#include <wire/snapshot_info.h>

enum {
    TERM_ROWS_MAX = 32,
    TERM_ROW_BYTES = 511, /* This is part of the format on disk. */
    TERM_TEXT_MAX = TERM_ROWS_MAX * TERM_ROW_BYTES,
};

void term_history_start(struct node *node);

/* Saves in the log's metadata at which index each recent term began, for the entries up to `last`.
 * Call this before those entries are compacted, or the information is lost with them. */
void term_history_save(struct node *node, raft_index last);
/* Writes to `out` a text that says at which index each recent term began.  The text covers the log
 * up to the index `last`, and is sent with a snapshot that ends at `last`. */
void term_history_text(struct node *node, raft_index last, char out[TERM_TEXT_MAX]);

/* Decides what this node must copy to a separate folder before `snapshot` overwrites it: nothing,
 * its log entries, or its entries and its state.  A copy is needed if this node's log conflicts
 * with the sender's, that is, if the two have different entries at the same index.  `text` is the
 * sender's term_history_text.
 *
 * The conflicting entries may be committed writes that exist nowhere else.  That can happen if
 * another voter was restored from an old disk image, and then helped to elect a leader that never
 * had those writes. */
struct set_aside term_history_compare(struct node *node, const char *text,
                                      const struct snapshot_info *snapshot);
/* Call when installing a snapshot.  Replaces this node's term history with the sender's, which is
 * given as `text` (from term_history_text).  `install` is the log write that installs the snapshot,
 * and supplies the snapshot's last index and term.
 *
 * The new history must be saved in that same write.  So the function encodes the history as `rows`
 * for the log's `meta` table, and the caller must add them to `install`.  Returns the number of
 * rows. */
uint32_t term_history_adopt(struct node *node, const char *text, const struct log_job *install,
                            struct meta_put rows[TERM_ROWS_MAX]);

#endif
