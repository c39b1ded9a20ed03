/* doctor_witness.c - checks a cluster that has a witness.
 *
 * The checks report three situations:
 *   - A node is down, and the witness acknowledges writes in its place.  Those writes are stored on
 *     fewer disks than usual.
 *   - The witness refuses to vote for a node that has missed those writes.
 *   - The number of voters with data is odd, so the witness does not help. */
#include <tools/doctor/cluster/doctor_witness.h>

#include <node/situation.h>
#include <tools/advice.h>
#include <tools/doctor/cluster/doctor_recovery.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

bool doctor_is_witness(const struct observed_member *member)
{
    return strcmp(member->role, "witness") == 0;
}

static unsigned count_role(const struct observed_cluster *cluster, const char *role)
{
    unsigned n = 0;
    for (uint32_t i = 0; i < cluster->n_members; i++)
        if (strcmp(cluster->members[i].role, role) == 0)
            n++;
    return n;
}

static unsigned count_data_voters(const struct observed_cluster *cluster)
{
    return count_role(cluster, "voter") + count_role(cluster, "leader");
}

bool doctor_is_node_plus_witness(const struct observed_cluster *cluster)
{
    return count_data_voters(cluster) == 1 && count_role(cluster, "witness") == 1;
}

/* Reports whether new writes are stored in the usual number of copies.
 *
 * Also lists the nodes that could take over as leader.  Omits that list if a network link is broken
 * (another check reports that), because even a healthy node may then be unable to take over. */
static void check_copies(struct report *report, const struct observed_cluster *cluster,
                         const struct observed_node *leader)
{
    char able[sizeof leader->can_lead + 32] = "";
    if (!cluster->has_broken_link)
        snprintf(able, sizeof able, "; able to lead: %s", leader->can_lead);
    if (leader->fewer_copies_ms == 0 || leader->fewer_copies_ms == UINT64_MAX)
        passed(report, "copies", "writes have all their copies%s", able);
    else
        warning(report, "copies",
                "bring the missing node back or replace it, and stop no other until then",
                "the witness has stood in for a node for %" PRIu64
                " s: new writes have fewer copies, "
                "and are lost with the disks that have them%s",
                leader->fewer_copies_ms / 1000, able);
}

/* Formats doctor's advice for `refused`, a node that cannot get the witness's vote because its data
 * is out of date. */
static void advise_on_refusal(const struct observed_cluster *cluster,
                              const struct observed_node *refused, char *out, size_t size)
{
    /* As a last resort, the advice is to run `holdfast recover` on `best`, the responding node with
     * the newest log.  The choice of `best` must not depend on `refused`.  Each recovery creates a
     * new cluster, so advice that named two nodes would lead to two clusters. */
    const struct observed_node *best = doctor_node_to_recover(cluster);
    int used = snprintf(out, size, "bring %s back", refused->waits_for);
    if (best == NULL)
        return;
    char backup[BACKUP_ADVICE_MAX];
    doctor_advise_on_node(cluster, best, backup);
    snprintf(out + used, size - (size_t)used,
             "; if that data is lost or stays damaged, %s; only without such a backup, "
             "keep the lost nodes from starting, stop the witness and all other members, and run "
             "holdfast recover with the flags of %s at "
             "%s, which gives those writes up; recover no other node: of those that answer "
             "here, none has more data",
             backup, best->name, best->url);
}

bool doctor_check_witness_refusals(struct report *report, const struct observed_cluster *cluster)
{
    bool found = false;
    for (uint32_t i = 0; i < cluster->n_nodes && !cluster->from_leader; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        if (!node->responds || strcmp(node->cluster, cluster->id) != 0 ||
            node->waits_for[0] == '\0')
            continue;
        char advice[sizeof node->waits_for + sizeof node->name + sizeof node->url +
                    BACKUP_ADVICE_MAX + 400];
        advise_on_refusal(cluster, node, advice, sizeof advice);
        problem(report, node->name, advice,
                "waits for %s, which has writes that it lacks: the witness refuses it, so there is "
                "no leader",
                node->waits_for);
        found = true;
    }
    return found;
}

void doctor_check_witness(struct report *report, const struct observed_cluster *cluster)
{
    unsigned witnesses = count_role(cluster, "witness"), copies = count_data_voters(cluster);
    if (doctor_is_node_plus_witness(cluster))
        return; /* check_quorum already warns about a cluster of one data node and a witness. */
    if (witnesses > 1 && !cluster->from_leader)
        problem(report, "witness", ADVICE(SITUATION_MANY_WITNESSES), "%s, and this one has %u",
                SITUATIONS[SITUATION_MANY_WITNESSES].sentence, witnesses);
    else if (witnesses > 0 && copies % 2 == 1)
        warning(report, "witness", "remove the witness, or add or remove a node with data",
                "it adds no safety to an odd number of voters with data (%u)", copies);
    for (uint32_t i = 0; witnesses > 0 && i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        if (node->responds && strcmp(node->cluster, cluster->id) == 0 &&
            strcmp(node->state, "leader") == 0)
            check_copies(report, cluster, node);
    }
}
