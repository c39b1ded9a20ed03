/* term_history.h - remembers at which index each recent term began, even after log compaction.
 *
 * Before a node installs a snapshot, it compares its history with that of the sender. This shows
 * whether the snapshot lacks entries that the node has, which the node then saves. For example:
 *
 *                  terms of the entries   history (term, first index, checksum of that entry)
 *    this node     1 1 3 3 3              "1 1 a0f3, 3 3 77c1"
 *    snapshot      1 1 3 4 4 4 4 5        "1 1 a0f3, 3 3 77c1, 4 4 09be, 5 8 e412"
 *
 * Both have term 3, so they agree up to entry 3 (Log Matching, §5.3 of the Raft paper). The
 * snapshot lacks this node's entries 4 and 5. */
#ifndef NODE_REPLICATION_TERM_HISTORY_H
#define NODE_REPLICATION_TERM_HISTORY_H

#include "../node_private.h"

#include <holdfast/log_store.h>
#include <holdfast/meta_table.h>
#include <holdfast/raft.h>
#include <holdfast/set_aside.h>
#include <holdfast/snapshot_info.h>

enum {
    TERM_ROWS_MAX = 32,
    TERM_ROW_BYTES = META_TEXT_MAX - 1,
    TERM_TEXT_MAX = TERM_ROWS_MAX * TERM_ROW_BYTES,
};

void term_history_start(struct node *node);

/* Stores the history up to the index `last` with the log. Call before those entries are dropped. */
void term_history_save(struct node *node, raft_index last);
/* Writes the history up to the index `last` to `out`, to be sent with a snapshot at that index. */
void term_history_text(struct node *node, raft_index last, char out[TERM_TEXT_MAX]);

/* Returns which of its data this node must save in a separate folder before it installs `snapshot`,
 * because the snapshot may lack that data. `text` is the history of the snapshot's sender. */
struct set_aside term_history_compare(struct node *node, const char *text,
                                      const struct snapshot_info *snapshot);
/* Replaces this node's history by `text`, the history of a snapshot's sender. Fills `rows` with the
 * `meta` rows that the job `install` must write for that, and returns their number. */
uint32_t term_history_adopt(struct node *node, const char *text, const struct log_job *install,
                            struct meta_put rows[TERM_ROWS_MAX]);

#endif
