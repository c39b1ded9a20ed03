/* doctor_recovery.c - chooses the one node on which doctor advises running `holdfast recover`.
 * Each recovery creates a new cluster, so advice that named two nodes would lead to two
 * clusters. */
#include <tools/doctor/cluster/doctor_recovery.h>

#include <base/encoding/text.h>
#include <tools/doctor/cluster/doctor_identity.h>

#include <inttypes.h>
#include <stdio.h>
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

struct raft_position doctor_backup_end(const struct observed_cluster *cluster)
{
    struct raft_position end = { 0 };
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        if (doctor_in_cluster(cluster, node) && raft_is_before(end, node->backup_end))
            end = node->backup_end;
    }
    return end;
}

#define ON_EACH_NODE " (on each node, with its flags and an empty data directory)"

void doctor_advise_on_backup(struct raft_position last, struct raft_position backup_end,
                             const char *cluster, struct lineage lineage,
                             char out[BACKUP_ADVICE_MAX])
{
    /* Another cluster's backup can have a higher entry, and yet lack this one's writes.  The id
     * alone cannot exclude it, because two restores of one backup get the same id. */
    char since[TEXT_TIME_MAX + 96] = "";
    if (lineage.founded_ms != 0)
        snprintf(since, sizeof since,
                 " and a revision that was written after the restore or recovery of %s",
                 TIME_TEXT(lineage.founded_ms));
    if (raft_is_before(last, backup_end))
        snprintf(out, BACKUP_ADVICE_MAX,
                 "THE CONTINUOUS BACKUP HAS MORE, at least up to entry %" PRIu64 ": check it with "
                 "holdfast doctor --backup=FOLDER, and restore it with holdfast restore "
                 "FOLDER" ON_EACH_NODE,
                 backup_end.index);
    else
        snprintf(out, BACKUP_ADVICE_MAX,
                 "a backup may have more: if PATH is a backup of this cluster%s%s, and holdfast "
                 "doctor --backup=PATH shows an entry after %" PRIu64
                 "%s, restore it with holdfast restore PATH" ON_EACH_NODE,
                 cluster[0] != '\0' ? ", " : "", cluster, last.index, since);
}
