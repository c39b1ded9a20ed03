/* doctor_identity.c - decides which of the responding nodes belong to the cluster that `holdfast
 * doctor` diagnoses.  A matching cluster id is not enough.  A member that has lost its disk and
 * restarted with its old flags has the same cluster id and node id as before, but the other members
 * refuse it. */
#include <tools/doctor/cluster/doctor_identity.h>

#include <peer/refusal.h>

#include <string.h>

static bool has_cluster_id(const struct observed_cluster *cluster, const struct observed_node *node)
{
    return node->responds && (cluster->id[0] == '\0' || strcmp(node->cluster, cluster->id) == 0);
}

bool doctor_directory_was_replaced(const struct observed_cluster *cluster, const char *id)
{
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        for (uint32_t j = 0; has_cluster_id(cluster, node) && j < node->n_unreachable; j++) {
            const struct observed_link *link = &node->unreachable[j];
            if (strcmp(link->id, id) == 0 && strcmp(link->step, "rejected") == 0 &&
                !link->calls_back && link->refusal == REFUSED_REPLACED)
                return true;
        }
    }
    return false;
}

bool doctor_in_cluster(const struct observed_cluster *cluster, const struct observed_node *node)
{
    return has_cluster_id(cluster, node) && !doctor_directory_was_replaced(cluster, node->id);
}

const struct observed_node *doctor_node_of(const struct observed_cluster *cluster, const char *id)
{
    for (uint32_t i = 0; i < cluster->n_nodes; i++)
        if (doctor_in_cluster(cluster, &cluster->nodes[i]) && strcmp(cluster->nodes[i].id, id) == 0)
            return &cluster->nodes[i];
    return NULL;
}
