/* backup_end.c - keeps the end of the continuous backup, in memory and in BACKUP_END_ROW. */
#include <node/health/backup_end.h>

#include <base/arithmetic.h>
#include <base/err.h>
#include <node/log/log_writer.h>
#include <storage/meta_table.h>

#include <inttypes.h>
#include <stdio.h>

/* Each save costs a flush.  After a restart, the lag is at most this much too high, until the
 * backup reports again. */
enum { SAVE_EVERY_MS = 30 * 1000 };

struct backup_end {
    struct raft_position confirmed; /* The last entry that the backup has confirmed. */
    raft_index saved_index;         /* The index in the row. */
    uint64_t saved_ms;              /* The time in the row. */
};

void backup_end_start(struct node *node)
{
    struct backup_end *backup = node->backup_end = node_alloc(node, sizeof *backup);
    char text[META_TEXT_MAX];
    struct raft_position end;
    uint64_t cluster, time_ms = 0; /* Release 0.3.0 wrote no time. */
    if (node->log->ops->meta_get(node->log, BACKUP_END_ROW, text) != OK ||
        sscanf(text, "%" SCNx64 " %" SCNu64 " %" SCNu64 " %" SCNu64, &cluster, &end.term,
               &end.index, &time_ms) < 3 ||
        cluster != node->config.identity.cluster)
        return;
    *backup = (struct backup_end){ end, end.index, time_ms };
    node->backed_up_ms = time_ms;
}

struct raft_position backup_end_position(const struct node *node)
{
    return node->backup_end->confirmed;
}

void backup_end_set(struct node *node, struct raft_position end)
{
    node->backup_end->confirmed = end;
}

static bool is_save_due(const struct node *node)
{
    const struct backup_end *backup = node->backup_end;
    uint64_t moved_ms = max_u64(node->backed_up_ms, backup->saved_ms) -
                        min_u64(node->backed_up_ms, backup->saved_ms);
    bool was_switched = (backup->confirmed.index == 0) != (backup->saved_index == 0);
    /* A node without a leader may be recovered next, and `holdfast recover` reads the row. */
    bool recovery_would_lose = node->leader == 0 &&
                               backup->saved_index != backup->confirmed.index &&
                               raft_is_before(raft_last_position(node->raft), backup->confirmed);
    return moved_ms >= SAVE_EVERY_MS || was_switched || recovery_would_lose;
}

void backup_end_save(struct node *node)
{
    struct backup_end *backup = node->backup_end;
    char text[96];
    if (node_is_witness(node) || node->modes.disk_stalled || !is_save_due(node))
        return;
    snprintf(text, sizeof text, "%016" PRIx64 " %" PRIu64 " %" PRIu64 " %" PRIu64,
             node->config.identity.cluster, backup->confirmed.term, backup->confirmed.index,
             node->backed_up_ms);
    log_writer_save_row(node, BACKUP_END_ROW, text);
    backup->saved_index = backup->confirmed.index;
    backup->saved_ms = node->backed_up_ms;
}
