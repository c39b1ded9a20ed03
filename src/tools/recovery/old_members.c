/* old_members.c - asks the members of the old cluster, which `holdfast recover` would replace,
 * whether a recovery is needed.  Reuses the requests and the parsers of `holdfast doctor`. */
#include <tools/recovery/old_members.h>

#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <holdfast/client.h>
#include <server/stand_in.h>
#include <storage/datadir/data_directory.h>
#include <storage/directory_identity.h>
#include <tools/connect.h>
#include <tools/doctor/cluster/doctor_cluster.h>
#include <tools/doctor/cluster/doctor_identity.h>
#include <tools/doctor/cluster/doctor_recovery.h>
#include <tools/visits.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { REQUEST_TIMEOUT_MS = 3000 };

struct old_members {
    struct holdfast *db;
    struct holdfast_result *info; /* The response from which `cluster` has its members. */
    struct visits visits;
    char own_id[20];
    struct observed_cluster cluster;
    /* The voters that run, but give no status, for example because they refuse the token. */
    unsigned n_refusing;
};

/* ---- the decision */

enum old_cluster old_members_judge(const struct observed_cluster *cluster, unsigned n_refusing,
                                   char *names, size_t size)
{
    unsigned n_voters = 0, n_able = 0;
    bool has_candidate = false;
    names[0] = '\0';
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        const struct observed_member *member = &cluster->members[i];
        const struct observed_node *node = doctor_node_of(cluster, member->id);
        if (node != NULL && node->leader[0] != '\0') {
            snprintf(names, size, "%s", node->name);
            return OLD_CLUSTER_HAS_LEADER;
        }
        if (!doctor_is_voter(member))
            continue;
        n_voters++;
        if (node != NULL && node->can_vote) {
            /* A node that the witness refuses cannot win, but can still vote for another. */
            has_candidate |= !node->witness && node->waits_for[0] == '\0';
            n_able++;
            text_append(names, size, ", ", node->name);
        }
    }
    if (has_candidate && n_able > n_voters / 2)
        return OLD_CLUSTER_HAS_MAJORITY;
    return n_refusing > 0 && n_able + n_refusing > n_voters / 2 ? OLD_CLUSTER_UNKNOWN
                                                                : OLD_CLUSTER_LOST;
}

/* ---- asking the members */

/* Returns true if the failed visit shows a process that may have its data, and so may vote. */
static bool may_vote(const struct visit *visit)
{
    return connect_is_refusal(visit->status) ||
           (visit->outcome >= VISIT_STAND_IN && visit->phase != PHASE_JOINING &&
            visit->phase != PHASE_REMOVED);
}

static void ask_status(struct old_members *members, const struct observed_member *member)
{
    struct observed_cluster *cluster = &members->cluster;
    const struct visit *visit =
        visits_add_address(&members->visits, members->info, member->http_addr);
    if (visit == NULL)
        return;
    const struct holdfast_result *result = visit->status;
    struct observed_node *node = &cluster->nodes[cluster->n_nodes];
    *node = (struct observed_node){ .responds = false };
    memcpy(node->url, visit->url, sizeof node->url);
    if (visit_is_trusted(visit, members->info) && doctor_read_status(result->json, 0, 0, node))
        cluster->n_nodes++;
    else
        printf("%s gives no status at %s: %s%s%s\n", member->name, node->url,
               result->error == HOLDFAST_OK ? VISIT_STRANGER : result->message,
               may_vote(visit) ? "; " : "", may_vote(visit) ? result->hint : "");
    /* Our own node runs, even if it does not answer at the address that it advertises. */
    bool is_own_silent = strcmp(member->id, members->own_id) == 0 && cluster->n_nodes == 0;
    if ((may_vote(visit) || is_own_silent) && doctor_is_voter(member))
        members->n_refusing++;
}

/* Fetches the list of members from a node at `endpoints`.  NULL means the user's usual endpoints.
 * Returns true if a node of the cluster `cluster_id` has answered.  Otherwise writes the reason to
 * `why`. */
static bool ask_list(struct old_members *members, const char *endpoints, const char *cluster_id,
                     char why[HOLDFAST_MESSAGE_MAX])
{
    struct holdfast_options options = HOLDFAST_OPTIONS_INIT;
    struct connect connect = { .endpoints = endpoints };
    options.timeout_ms = REQUEST_TIMEOUT_MS;
    holdfast_close(members->db);
    members->db = NULL;
    if (connect_open(&connect, &options, &members->db) != COMMAND_OK)
        return false;
    visits_init(&members->visits, members->db, NULL);
    holdfast_result_free(members->info);
    const struct holdfast_result *result = members->info = holdfast_info(members->db, NULL);
    bool has_answer = result->error == HOLDFAST_OK;
    if (has_answer)
        doctor_read_info(result->json, &members->cluster);
    snprintf(why, HOLDFAST_MESSAGE_MAX, "%s",
             has_answer ? "a node of another cluster answers" : result->message);
    return has_answer && strcmp(members->cluster.id, cluster_id) == 0;
}

struct old_members *old_members_list(const char *path, const char *http_addr)
{
    char cluster_id[20];
    struct error_text why;
    char why_own[HOLDFAST_MESSAGE_MAX] = "invalid settings",
         why_usual[HOLDFAST_MESSAGE_MAX] = "invalid settings";
    struct identity identity;
    if (data_directory_identity(path, &identity, &why) != OK) {
        print_failure("%s", why.text);
        return NULL;
    }
    struct old_members *members = memory_new(sizeof *members);
    snprintf(cluster_id, sizeof cluster_id, "%016" PRIx64, identity.cluster);
    snprintf(members->own_id, sizeof members->own_id, "%016" PRIx64, identity.id);
    if (!ask_list(members, http_addr, cluster_id, why_own) &&
        !ask_list(members, NULL, cluster_id, why_usual)) {
        print_failure("cannot ask the running node for its members, to check that they are gone: "
                      "at %s: %s; at the usual endpoints: %s; nothing was changed; "
                      "set HOLDFAST_ENDPOINTS to the node's client address, "
                      "and HOLDFAST_CACERT and HOLDFAST_TOKEN_FILE if it needs them",
                      http_addr, why_own, why_usual);
        old_members_free(members);
        return NULL;
    }
    /* Get the status of the node to be recovered now.  `holdfast recover` pauses that node
     * (pause_node) before old_members_are_lost asks the other members for their status. */
    for (uint32_t i = 0; i < members->cluster.n_members; i++)
        if (strcmp(members->cluster.members[i].id, members->own_id) == 0)
            ask_status(members, &members->cluster.members[i]);
    /* The node pauses only after it has lost its leader, so a leader in this answer is outdated. */
    members->cluster.nodes[0].leader[0] = '\0';
    return members;
}

bool old_members_are_lost(struct old_members *members)
{
    const struct observed_cluster *cluster = &members->cluster;
    char names[MEMBERS_MAX * (NODE_NAME_MAX + 2)];
    for (uint32_t i = 0; i < cluster->n_members; i++)
        if (strcmp(cluster->members[i].id, members->own_id) != 0)
            ask_status(members, &cluster->members[i]);
    enum old_cluster verdict = old_members_judge(cluster, members->n_refusing, names, sizeof names);
    if (verdict == OLD_CLUSTER_LOST)
        return true;
    if (verdict == OLD_CLUSTER_UNKNOWN)
        return print_failure(
            "a majority of the voters may still be running, but some gave no status; "
            "nothing was changed; if they refused a token or a certificate, set "
            "HOLDFAST_TOKEN_FILE and HOLDFAST_CACERT to files that work with all members; to give "
            "up the other members anyway, stop them first");
    return print_failure(
        "%s (%s), so a recovery would lose writes or split the cluster; nothing was changed; "
        "repair the connections between the raft ports, which holdfast doctor checks; to give up "
        "the other members anyway, stop them first",
        verdict == OLD_CLUSTER_HAS_LEADER
            ? "this node is only cut off: another member still has a leader"
            : "a majority of the voters is still running",
        names);
}

struct raft_position old_members_backup_end(const struct old_members *members)
{
    return doctor_backup_end(&members->cluster);
}

void old_members_free(struct old_members *members)
{
    if (members == NULL)
        return;
    visits_fini(&members->visits);
    holdfast_result_free(members->info);
    holdfast_close(members->db);
    free(members);
}
