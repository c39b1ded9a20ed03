/* doctor_witness.c - reports whether a cluster with a witness can lose a node now. */
#include "doctor.h"

#include <inttypes.h>
#include <string.h>

bool doctor_is_witness(const struct observed_member *member)
{
    return strcmp(member->role, "witness") == 0;
}

static void check_copies(struct report *report, const struct observed_node *leader)
{
    if (leader->fewer_copies_ms == 0 || leader->fewer_copies_ms == UINT64_MAX)
        passed(report, "copies", "writes have all their copies; able to lead: %s",
               leader->can_lead);
    else
        warning(report, "copies",
                "bring the missing node back or replace it, and stop no other until then",
                "the witness has stood in for a node for %" PRIu64
                " s: new writes have fewer copies, "
                "and are lost with the disks that have them; able to lead: %s",
                leader->fewer_copies_ms / 1000, leader->can_lead);
}

static void report_refusal(struct report *report, const struct observed_node *node)
{
    problem(
        report, node->name,
        "start or reconnect that node; only if its disk is lost for good, stop this one and run "
        "holdfast "
        "recover with its flags, which gives those writes up",
        "waits for %s, which has writes that it lacks: the witness refuses it until it has them",
        node->waits_for);
}

void doctor_check_witness(struct report *report, const struct observed_cluster *cluster)
{
    unsigned witnesses = 0, copies = 0;
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        const struct observed_member *member = &cluster->members[i];
        witnesses += doctor_is_witness(member);
        copies += strcmp(member->role, "voter") == 0 || strcmp(member->role, "leader") == 0;
    }
    if (witnesses > 1 && !cluster->from_leader)
        problem(report, "witness",
                "on all but one, move the data directory aside and start without --witness",
                "a cluster has at most one witness, and this one has %u", witnesses);
    else if (witnesses > 0 && copies % 2 == 1)
        warning(report, "witness", "remove the witness, or add or remove a node with data",
                "it adds no safety to an odd number of voters with data (%u)", copies);
    for (uint32_t i = 0; witnesses > 0 && i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        if (!node->responds || strcmp(node->cluster, cluster->id) != 0)
            continue;
        if (strcmp(node->state, "leader") == 0)
            check_copies(report, node);
        else if (node->waits_for[0] != '\0' && !cluster->from_leader)
            report_refusal(report, node);
    }
}
