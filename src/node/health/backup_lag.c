/* backup_lag.c - keeps the time and the entry up to which a continuous backup is complete. */
#include <node/health/backup_lag.h>

#include <base/arithmetic.h>
#include <base/err.h>
#include <node/log/log_writer.h>
#include <node/replication/cluster_clock.h>
#include <storage/meta_table.h>

#include <inttypes.h>
#include <stdio.h>

/* The members' readings of the cluster's clock may differ by this much. */
enum { CLOCK_AHEAD_MAX_MS = 60 * 1000 };
/* Each save costs a flush.  After a restart, the lag is at most this much too high, until the
 * backup reports again. */
enum { SAVE_EVERY_MS = 30 * 1000 };

struct backup_end {
    struct raft_position confirmed; /* The last entry that the backup has confirmed. */
    raft_index saved_index;         /* The index in the row. */
    uint64_t saved_ms;              /* The time in the row. */
};

void backup_lag_start(struct node *node)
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

struct raft_position backup_lag_end(const struct node *node)
{
    return node->backup_end->confirmed;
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

/* Writes BACKUP_END_ROW, if a restart would otherwise forget too much. */
static void save_if_due(struct node *node)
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

static bool is_switched_off(const struct node *node)
{
    return node->backed_up_ms != 0 && backup_lag_end(node).index == 0;
}

void backup_lag_note(struct node *node, uint64_t time_ms, struct raft_position end)
{
    uint64_t now_ms = cluster_clock_now(node);
    /* Ignore a time far in the future, which could make a stopped backup look current.  Treat one
     * slightly in the future as now, or a working backup would seem to fall behind. */
    bool is_plausible =
        cluster_clock_is_known(node) && saturating_sub(time_ms, now_ms) <= CLOCK_AHEAD_MAX_MS;
    time_ms = is_plausible ? min_u64(time_ms, now_ms) : 0;
    /* The members repeat what they know, so only the later of two reports switches on or off. */
    bool switches_off = end.index == 0 && time_ms != 0 && time_ms >= node->backed_up_ms;
    bool is_on = !is_switched_off(node) || time_ms > node->backed_up_ms;
    if (switches_off || (is_on && raft_is_before(backup_lag_end(node), end)))
        node->backup_end->confirmed = end;
    node->backed_up_ms = max_u64(node->backed_up_ms, time_ms);
    backup_lag_check(node);
}

void backup_lag_check(struct node *node)
{
    /* After the clock was set back, the lag must grow from now on. */
    if (cluster_clock_is_known(node))
        node->backed_up_ms = min_u64(node->backed_up_ms, cluster_clock_now(node));
    save_if_due(node);
}

uint64_t backup_lag_ms(const struct node *node)
{
    if (node->backed_up_ms == 0 || is_switched_off(node))
        return 0;
    return max_u64(saturating_sub(cluster_clock_now(node), node->backed_up_ms), 1);
}
