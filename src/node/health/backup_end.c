/* backup_end.c - keeps the end of the continuous backup, and saves it for `holdfast recover`. */
#include <node/health/backup_end.h>

#include <node/log/log_writer.h>
#include <storage/meta_table.h>

#include <inttypes.h>
#include <stdio.h>

void backup_end_note(struct node *node, struct raft_position end)
{
    if (raft_is_before(node->backup_end, end))
        node->backup_end = end;
    /* Only a node without a leader is likely to be recovered, so a working cluster writes nothing.
     */
    bool recovery_would_lose = node->leader == 0 && !node_is_witness(node) &&
                               raft_is_before(raft_last_position(node->raft), node->backup_end);
    /* If the disk is busy, the next report brings another chance. */
    if (!recovery_would_lose || node->saved_backup_end == node->backup_end.index ||
        node->n_log_writes > 0)
        return;
    char text[64];
    snprintf(text, sizeof text, "%016" PRIx64 " %" PRIu64 " %" PRIu64,
             node->config.identity.cluster, node->backup_end.term, node->backup_end.index);
    log_writer_save_row(node, BACKUP_END_ROW, text);
    node->saved_backup_end = node->backup_end.index;
}
