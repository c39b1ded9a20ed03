/* backup_end.c - keeps the end of the continuous backup, and saves it for `holdfast recover`. */
#include <node/health/backup_end.h>

#include <base/blob.h>
#include <node/log/log_writer.h>
#include <storage/meta_table.h>

#include <inttypes.h>
#include <stdio.h>

struct backup_end {
    struct raft_position confirmed; /* The last entry that the backup has confirmed. */
    raft_index saved_index;         /* The index that was last saved in BACKUP_END_ROW. */
};

void backup_end_start(struct node *node)
{
    node->backup_end = memory_new(sizeof *node->backup_end);
}

struct raft_position backup_end_position(const struct node *node)
{
    return node->backup_end->confirmed;
}

void backup_end_note(struct node *node, struct raft_position end)
{
    struct backup_end *backup = node->backup_end;
    if (raft_is_before(backup->confirmed, end))
        backup->confirmed = end;
    /* Only a node without a leader is likely to be recovered, so a working cluster writes nothing.
     */
    bool recovery_would_lose = node->leader == 0 && !node_is_witness(node) &&
                               raft_is_before(raft_last_position(node->raft), backup->confirmed);
    /* If the disk is busy, the next report brings another chance. */
    if (!recovery_would_lose || backup->saved_index == backup->confirmed.index ||
        node->n_log_writes > 0)
        return;
    char text[64];
    snprintf(text, sizeof text, "%016" PRIx64 " %" PRIu64 " %" PRIu64,
             node->config.identity.cluster, backup->confirmed.term, backup->confirmed.index);
    log_writer_save_row(node, BACKUP_END_ROW, text);
    backup->saved_index = backup->confirmed.index;
}
