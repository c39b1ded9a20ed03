/* doctor_recovery.c - chooses the one node on which doctor advises running `holdfast recover`.
 * Each recovery creates a new cluster, so advice that named two nodes would lead to two
 * clusters. */
#include <tools/doctor/cluster/doctor_recovery.h>

#include <tools/doctor/cluster/doctor_identity.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool doctor_is_better_to_recover(struct raft_position a, const char *a_key, struct raft_position b,
                                 const char *b_key)
{
    if (a.term != b.term || a.index != b.index)
        return raft_is_before(b, a);
    return strcmp(a_key, b_key) < 0;
}

/* Returns true if a cluster could be recovered from this node's data.  The node must store data,
 * and its state must be neither damaged nor different from the majority's state. */
static bool has_sound_data(const struct observed_node *node)
{
    return !node->witness && !node->bootstrapping &&
           !observed_has(&node->alarms, "state_damaged") &&
           !observed_has(&node->alarms, "state_differs");
}

const struct observed_node *doctor_node_to_recover(const struct observed_cluster *cluster)
{
    const struct observed_node *best = NULL;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        if (doctor_in_cluster(cluster, node) && has_sound_data(node) &&
            (best == NULL ||
             doctor_is_better_to_recover(node->last, node->id, best->last, best->id)))
            best = node;
    }
    return best;
}

/* Returns the last entry that any node knows the continuous backup to have, or zeros. */
static struct raft_position known_backup_end(const struct observed_cluster *cluster)
{
    struct raft_position end = { 0 };
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        if (doctor_in_cluster(cluster, node) && raft_is_before(end, node->backup_end))
            end = node->backup_end;
    }
    return end;
}

void doctor_advise_on_backup(const struct data_end *survivor, struct raft_position backup_end,
                             char out[BACKUP_ADVICE_MAX])
{
    char end[DATA_END_TEXT_MAX];
    data_end_text(survivor, end);
    if (raft_is_before(survivor->last, backup_end))
        snprintf(out, BACKUP_ADVICE_MAX,
                 "THE CONTINUOUS BACKUP HAS MORE, at least up to entry %" PRIu64 ": check it with "
                 "holdfast doctor --backup=FOLDER --survivor=%s and restore it with holdfast "
                 "restore FOLDER (on each node, with its flags and an empty data directory)",
                 backup_end.index, end);
    else
        snprintf(out, BACKUP_ADVICE_MAX,
                 "a backup may have more: holdfast doctor --backup=PATH --survivor=%s says "
                 "whether to restore it instead",
                 end);
}

void doctor_advise_on_node(const struct observed_cluster *cluster, const struct observed_node *node,
                           char out[BACKUP_ADVICE_MAX])
{
    const struct data_end end = { .cluster = strtoull(node->cluster, NULL, 16),
                                  .timeline = node->timeline,
                                  .is_restored = node->lineage.founded_ms != 0,
                                  .last = node->last,
                                  .applied = node->applied,
                                  .revision = node->revision };
    doctor_advise_on_backup(&end, known_backup_end(cluster), out);
}
