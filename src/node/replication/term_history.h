/* term_history.h - where the latest terms begin in this node's history, compacted or not.
 *
 * It shows how much of this node's data a snapshot includes.  For example:
 *
 *     this node   1 1 3 3 3            "1 1 a0f3, 3 3 77c1": term, first index, checksum
 *     snapshot    1 1 3 4 4 4 4 5      "1 1 a0f3, 3 3 77c1, 4 4 09be, 5 8 e412"
 *
 * Both have term 3, so they agree up to entry 3 (Log Matching, §5.3).  The snapshot lacks this
 * node's entries 4 and 5. */
#ifndef NODE_REPLICATION_TERM_HISTORY_H
#define NODE_REPLICATION_TERM_HISTORY_H

#include "../node_private.h"

#include <holdfast/raft.h>
#include <holdfast/storage.h>
#include <holdfast/wire.h>

enum {
    TERM_ROWS_MAX = 32,
    TERM_ROW_BYTES = META_TEXT_MAX - 1,
    TERM_TEXT_MAX = TERM_ROWS_MAX * TERM_ROW_BYTES,
};

void term_history_start(struct node *node);

/* Before the log drops the entries up to `last`. */
void term_history_save(struct node *node, raft_index last);
/* For the receiver of a snapshot at `last`. */
void term_history_text(struct node *node, raft_index last, char out[TERM_TEXT_MAX]);

/* What this node must keep if it installs the snapshot, whose sender has the history `text`. */
struct set_aside term_history_compare(struct node *node, const char *text,
                                      const struct snapshot_info *snapshot);
/* Takes over the sender's history, and fills `rows` for the job that installs its snapshot.
 * Returns their number. */
uint32_t term_history_adopt(struct node *node, const char *text, const struct log_job *install,
                            struct meta_put rows[TERM_ROWS_MAX]);

#endif
