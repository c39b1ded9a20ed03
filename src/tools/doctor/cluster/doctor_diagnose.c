/* doctor_diagnose.c - turns what `holdfast doctor` has observed of a cluster into findings with
 * advice.  This file checks the leader, the members, the quorum, replication lag, state checksums
 * (digests) and backups.  It calls doctor's other modules for the remaining checks.
 *
 * A "node" here is a process at an HTTP address that doctor has tried.  A "member" is an entry in
 * the cluster's configuration.  Many findings come from matching the nodes against the members.
 * This code does no I/O except printing, so tests can pass it any cluster. */
#include <tools/doctor/cluster/doctor_diagnose.h>

#include <base/arithmetic.h>
#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/os/address.h>
#include <holdfast/client.h>
#include <node/situation.h>
#include <raft/raft.h>
#include <server/stand_in.h>
#include <tools/advice.h>
#include <tools/doctor/cluster/doctor_identity.h>
#include <tools/doctor/cluster/doctor_names.h>
#include <tools/doctor/cluster/doctor_nodes.h>
#include <tools/doctor/cluster/doctor_recovery.h>
#include <tools/doctor/cluster/doctor_split.h>
#include <tools/doctor/cluster/doctor_survivors.h>
#include <tools/doctor/cluster/doctor_tokens.h>
#include <tools/doctor/cluster/doctor_witness.h>
#include <wire/member_report.h>
#include <wire/node_identity.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { BACKUP_AGE_MAX_HOURS = 48, BACKUP_LAG_MAX_MS = 60 * 1000, HOUR_MS = 3600 * 1000 };

/* Returns true if a node that is still forming the cluster has heard from `member`, which shows
 * that `member` is running.  Such a node's `waiting_for` lists the members that it has yet to hear
 * from.
 *
 * Doctor may be unable to query `member` directly.  Members publish their HTTP addresses in the
 * Raft log, and a new cluster's log is still empty. */
static bool is_heard_at_bootstrap(const struct observed_cluster *cluster,
                                  const struct observed_member *member)
{
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        bool heard = doctor_in_cluster(cluster, node) && node->bootstrapping;
        for (uint32_t j = 0; j < node->n_waiting_for; j++)
            heard = heard && strcmp(node->waiting_for[j], member->raft_addr) != 0;
        if (heard)
            return true;
    }
    return false;
}

static bool is_its_address(const struct observed_node *node, const struct observed_member *member)
{
    const char *host = strstr(node->url, "://");
    return host != NULL && strcmp(host + strlen("://"), member->http_addr) == 0;
}

static bool fails_tls(const struct observed_node *node)
{
    return node->tls_advice[0] != '\0';
}

/* Returns true if a process is at the node's address, and `why` says why it gives no status. */
static bool is_unready(const struct observed_node *node)
{
    return node->is_refusing || node->phase != PHASE_NONE || fails_tls(node);
}

/* Returns the unready process at the address of `member`, or NULL. */
static const struct observed_node *unready_process_of(const struct observed_cluster *cluster,
                                                      const struct observed_member *member)
{
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        if (is_unready(node) && is_its_address(node, member))
            return node;
    }
    return NULL;
}

/* Returns true if the leader can reach `member`.  If no leader has reported on the members, any
 * sign that `member` is running counts: it has answered our own query, or it has answered a node
 * that is still forming the cluster. */
static bool is_reachable(const struct observed_cluster *cluster,
                         const struct observed_member *member)
{
    if (cluster->from_leader)
        return member->health != HEALTH_DOWN;
    const struct observed_node *unready = unready_process_of(cluster, member);
    return doctor_node_of(cluster, member->id) != NULL ||
           (unready != NULL && unready->is_refusing) || is_heard_at_bootstrap(cluster, member);
}

/* Finds a node that reports that it cannot connect to `member`, preferring the leader.  Returns
 * that report and sets *from to the node, or returns NULL.
 *
 * `calls_back` selects the kind of failure.  True: the link works anyway, because `member` has
 * connected in the other direction.  False: the two have no connection at all. */
static const struct observed_link *failed_link(const struct observed_cluster *cluster,
                                               const struct observed_member *member,
                                               bool calls_back, const struct observed_node **from)
{
    const struct observed_link *found = NULL;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        for (uint32_t j = 0; doctor_in_cluster(cluster, node) && j < node->n_unreachable; j++) {
            const struct observed_link *link = &node->unreachable[j];
            bool matches = strcmp(link->id, member->id) == 0 && link->calls_back == calls_back;
            if (matches && (found == NULL || strcmp(node->state, "leader") == 0)) {
                found = link;
                *from = node;
            }
        }
    }
    return found;
}

/* If `member` refuses the connections of another node, returns the reason that it gives.  Otherwise
 * returns NULL. */
static const char *refusal_by(const struct observed_cluster *cluster,
                              const struct observed_member *member)
{
    const struct observed_node *from;
    const struct observed_link *link = failed_link(cluster, member, false, &from);
    return link != NULL && strcmp(link->step, "refused") == 0 ? link->why : NULL;
}

bool doctor_views_agree(const struct observed_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        const struct observed_member *member = &cluster->members[i];
        const struct observed_node *from;
        bool responds = doctor_node_of(cluster, member->id) != NULL;
        if (is_reachable(cluster, member) != responds || member->health == HEALTH_BEHIND ||
            (responds && failed_link(cluster, member, false, &from) != NULL))
            return false;
    }
    return true;
}

/* ---- Choosing the cluster to diagnose, if nodes of several clusters respond */

/* Returns true if `cluster` was restored from a backup, and `other_id` is the id of a cluster that
 * started empty with the same configured member list.  Such a twin forms if the operator restores
 * only some nodes, and starts the rest with empty data directories. */
static bool is_unrestored_twin(const struct observed_cluster *cluster, const char *other_id)
{
    raft_id ids[MEMBERS_MAX];
    char empty_id[20];
    for (uint32_t i = 0; i < cluster->n_members; i++)
        ids[i] = strtoull(cluster->members[i].id, NULL, 16);
    if (cluster->n_members == 0)
        return false;
    /* Compute the id that a cluster with these members gets if it starts empty. */
    snprintf(empty_id, sizeof empty_id, "%016" PRIx64, cluster_id_of(ids, cluster->n_members));
    bool is_restored = strcmp(cluster->id, empty_id) != 0;
    return is_restored && strcmp(other_id, empty_id) == 0;
}

static const struct observed_node *first_node(const struct observed_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->n_nodes; i++)
        if (doctor_in_cluster(cluster, &cluster->nodes[i]))
            return &cluster->nodes[i];
    return NULL;
}

/* Returns true if the cluster has not formed yet: all its responding nodes are still waiting for
 * the other initial members. */
static bool is_bootstrapping(const struct observed_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->n_nodes; i++)
        if (doctor_in_cluster(cluster, &cluster->nodes[i]) && !cluster->nodes[i].bootstrapping)
            return false;
    return first_node(cluster) != NULL;
}

static struct lineage lineage_of(const struct observed_cluster *cluster)
{
    return first_node(cluster) != NULL ? first_node(cluster)->lineage : (struct lineage){ 0 };
}

static bool is_test_copy_of(struct lineage copy, struct lineage real)
{
    return copy.purpose == PURPOSE_COPY && real.purpose != PURPOSE_COPY &&
           copy.origin == real.origin;
}

/* Returns a score for how likely it is that the user wants to diagnose `cluster` rather than
 * `other`.  Each criterion uses its own bits of the score, so a criterion with higher bits
 * outweighs all those with lower bits together. */
static unsigned weight(const struct observed_cluster *cluster, const struct observed_cluster *other)
{
    enum {
        PER_NODE = 1 << 8,
        FORMED = 1 << 17,
        RESTORED = 1 << 18,
        LEADS_OTHER_MEMBERS = 1 << 19,
        NEWER_AND_FORMED = 1 << 20,
    };
    if (is_test_copy_of(lineage_of(cluster), lineage_of(other)))
        return 0;
    bool is_newer = lineage_of(cluster).purpose != PURPOSE_COPY &&
                    lineage_supersedes(lineage_of(cluster), lineage_of(other));
    bool has_formed = !is_bootstrapping(cluster);
    unsigned score = cluster->n_members;
    for (uint32_t i = 0; i < cluster->n_nodes; i++)
        if (doctor_in_cluster(cluster, &cluster->nodes[i]))
            score += PER_NODE;
    if (has_formed)
        score += FORMED;
    if (is_newer || is_unrestored_twin(cluster, other->id))
        score += RESTORED;
    if (cluster->from_leader && cluster->n_members > 1)
        score += LEADS_OTHER_MEMBERS;
    if (is_newer && has_formed)
        score += NEWER_AND_FORMED;
    return score;
}

bool doctor_is_better_cluster(const struct observed_cluster *one,
                              const struct observed_cluster *other)
{
    return weight(one, other) > weight(other, one);
}

/* ---- Checking each member */

/* Returns true if `node` belongs to another cluster, but runs at an address of the unreachable
 * `member`.  That happens, for example, when a member is restarted with an empty directory. */
static bool is_in_place_of(const struct observed_cluster *cluster, const struct observed_node *node,
                           const struct observed_member *member)
{
    if (!node->responds || doctor_in_cluster(cluster, node) || is_reachable(cluster, member) ||
        is_test_copy_of(node->lineage, lineage_of(cluster)))
        return false;
    /* The member's HTTP address may be unknown.  So also compare the Raft addresses, and the ids,
     * which for first members are hashes of those addresses. */
    return is_its_address(node, member) || strcmp(node->raft_addr, member->raft_addr) == 0 ||
           strcmp(node->id, member->id) == 0;
}

static const struct observed_node *find_replacement(const struct observed_cluster *cluster,
                                                    const struct observed_member *member)
{
    for (uint32_t i = 0; i < cluster->n_nodes; i++)
        if (is_in_place_of(cluster, &cluster->nodes[i], member))
            return &cluster->nodes[i];
    return NULL;
}

/* Returns the Raft address of a reachable member other than `except`, to suggest for --join.  If
 * there is none, it returns the placeholder "ADDRESS". */
static const char *join_address(const struct observed_cluster *cluster,
                                const struct observed_member *except)
{
    const char *join = "ADDRESS";
    for (uint32_t i = 0; i < cluster->n_members; i++)
        if (&cluster->members[i] != except && is_reachable(cluster, &cluster->members[i]))
            join = cluster->members[i].raft_addr;
    return join;
}

/* Returns true if the member has the DNS name of a pod, which is POD.SERVICE.NAMESPACE.svc.DOMAIN.
 */
static bool is_pod(const struct observed_member *member)
{
    return strstr(member->raft_addr, ".svc.") != NULL;
}

/* Returns true if `node` and the nodes of `cluster` were restored from different backups, and all
 * still wait to form their clusters.  Only the operator knows which backup is the right one. */
static bool has_other_backup(const struct observed_cluster *cluster,
                             const struct observed_node *node)
{
    if (!is_bootstrapping(cluster) || !node->bootstrapping)
        return false;
    uint64_t applied = first_node(cluster)->applied;
    return applied > 0 && node->applied > 0 && applied != node->applied;
}

/* `cluster` has not formed, because `node` runs in a founder's place, but in another cluster. */
static void advise_foreign_founder(const struct observed_cluster *cluster,
                                   const struct observed_node *node, char *out, size_t size)
{
    enum situation situation = SITUATION_OTHER_PEERS;
    if (node->witness) {
        situation = SITUATION_FOREIGN_WITNESS;
    } else if (is_unrestored_twin(cluster, node->cluster) ||
               (!node->bootstrapping && lineage_supersedes(lineage_of(cluster), node->lineage))) {
        situation = SITUATION_UNRESTORED_FOUNDER;
    } else if (has_other_backup(cluster, node)) {
        situation = SITUATION_OTHER_BACKUP;
        snprintf(out, size,
                 "its backup ends at entry %" PRIu64 ", and that of %s at entry %" PRIu64 "; ",
                 node->applied, node_label(first_node(cluster)), first_node(cluster)->applied);
    }
    situation_append_advice(out, size, situation, (struct blanks){ 0 });
}

/* Writes to the empty `out` the advice for the unreachable member `gone`.  The advice depends on
 * whether `cluster` has formed yet, and on whether a node of a different cluster now runs at the
 * address of `gone`, or has its id. */
static void advise_recovery(const struct observed_cluster *cluster,
                            const struct observed_member *gone, char *out, size_t size)
{
    const struct observed_node *replacement = find_replacement(cluster, gone);
    const struct blanks blanks = { .node = doctor_member_argument(cluster, gone),
                                   .join = join_address(cluster, gone),
                                   .flags = doctor_is_witness(gone) ? "--witness " : "" };
    if (is_bootstrapping(cluster) && replacement != NULL)
        advise_foreign_founder(cluster, replacement, out, size);
    else if (is_bootstrapping(cluster))
        snprintf(out, size, "start it");
    else if (replacement != NULL && lineage_supersedes(replacement->lineage, lineage_of(cluster)))
        situation_append_advice(out, size, SITUATION_RESTORED_MEMBER, blanks);
    else if (is_pod(gone) && !cluster->from_leader)
        snprintf(out, size,
                 "see why with `kubectl describe pod %.64s`; if there is no such pod, raise the "
                 "value `replicas` again",
                 member_label(gone));
    else if (is_pod(gone))
        snprintf(out, size,
                 "see why with `kubectl describe pod %.64s`; if there is no such pod: holdfast "
                 "member remove --until-restart %.64s",
                 member_label(gone), doctor_member_argument(cluster, gone));
    else if (!cluster->from_leader) /* Replacing a member needs a leader, so do not suggest it. */
        snprintf(out, size, "start it again with its own flags%s",
                 replacement ? " and its old --data-dir" : "");
    else {
        snprintf(out, size, "start it again with its own %s; ",
                 replacement ? "--data-dir" : "flags");
        situation_append_advice(out, size, SITUATION_SILENT_MEMBER, blanks);
    }
}

static void advise_link(const struct observed_link *link, char *out, size_t size)
{
    char host[256];
    struct error_text why;
    uint16_t port;
    if (strcmp(link->step, "resolve") == 0)
        snprintf(out, size, "check the name on that node's machine: getent hosts %s",
                 address_parse(link->raft_addr, false, host, &port, &why) ? host : "NAME");
    else if (strcmp(link->step, "connect") == 0)
        snprintf(out, size,
                 "check the firewall and --raft-listen; if the members have new addresses, start "
                 "each with --join and the new addresses");
    else if (strcmp(link->step, "tls") == 0)
        snprintf(out, size,
                 "give both nodes the same cluster key, or certificates of one CA that name the "
                 "hosts of their raft addresses");
    else if (strcmp(link->step, "protocol") == 0)
        snprintf(out, size, "check its --raft-addr, and any proxy or port forwarding before it");
    else
        snprintf(out, size, "check its log and the network between the nodes");
}

/* Reports a one-way link: a node cannot connect to `member`, but their link works because the
 * member connects to the node.  If NAT or a firewall may be the cause, the finding is only a note,
 * because that setup can be intended.  A failed name lookup or TLS handshake is a configuration
 * mistake, and gets a warning. */
static void check_one_way(struct report *report, const struct observed_cluster *cluster,
                          const struct observed_member *member)
{
    const struct observed_node *from;
    const struct observed_link *link = failed_link(cluster, member, true, &from);
    char advice[ADDRESS_MAX + 100] = "";
    if (link == NULL)
        return;
    bool is_mistake = strcmp(link->step, "resolve") == 0 || strcmp(link->step, "tls") == 0;
    if (is_mistake)
        advise_link(link, advice, sizeof advice);
    report_finding(report, is_mistake ? FINDING_WARNING : FINDING_NOTE, member_label(member),
                   advice, "%s cannot dial it at %s (%s); the link works, because it calls back",
                   node_label(from), link->raft_addr, link->why);
}

/* Reports a problem if another node cannot connect to `member`, and returns true if a problem was
 * reported.  `responds` says whether the member has answered our own query.  A member that does not
 * answer is probably down, so failed connections to it are reported only if they point to a
 * configuration error. */
static bool check_links(struct report *report, const struct observed_cluster *cluster,
                        const struct observed_member *member, bool responds)
{
    const struct observed_node *from;
    const struct observed_link *link = failed_link(cluster, member, false, &from);
    if (link == NULL)
        return false;
    bool is_misconfigured = strcmp(link->step, "resolve") == 0 || strcmp(link->step, "tls") == 0 ||
                            strcmp(link->step, "protocol") == 0;
    if (!responds && !is_misconfigured)
        return false;
    char advice[ADDRESS_MAX + 100];
    advise_link(link, advice, sizeof advice);
    problem(report, member_label(member), advice, "%s%s cannot reach it at %s: %s",
            responds ? "answers here, but " : "",
            strcmp(from->state, "leader") == 0 ? "the leader" : node_label(from), link->raft_addr,
            link->why);
    return true;
}

static const char *explain_replacement(const struct observed_cluster *cluster,
                                       const struct observed_node *replacement)
{
    if (is_bootstrapping(cluster))
        return "";
    if (lineage_supersedes(replacement->lineage, lineage_of(cluster)))
        return ", which was restored from a backup of this one";
    return ": its --data-dir was empty, or is an old one";
}

/* Reports a member that is known to run, but has given no status at the address `at`. */
static void report_missing_status(struct report *report, const struct observed_cluster *cluster,
                                  const struct observed_member *member, const char *at)
{
    const struct observed_node *unready = unready_process_of(cluster, member);
    const char *name = member_label(member);
    /* A healthy witness refuses all but root tokens. */
    bool is_healthy_witness = cluster->from_leader && doctor_is_witness(member);
    if (unready != NULL && !is_healthy_witness)
        warning(report, name, "try again, or use the token in its --root-token-file",
                "is running, but gives no status: %s", unready->why);
    else if (!cluster->from_leader || is_healthy_witness)
        noted(report, name,
              is_healthy_witness && unready != NULL
                  ? "to see them, use the token in its --root-token-file"
                  : "",
              "is running: another member hears from it; its alarms are unknown");
    else
        warning(report, name, "check its HTTP address and the network path to it",
                "the leader can reach it, but from here it does not answer at %s, so its alarms "
                "are unknown",
                at);
}

static void check_member(struct report *report, const struct observed_cluster *cluster,
                         const struct observed_member *member)
{
    const struct observed_node *node = doctor_node_of(cluster, member->id);
    const struct observed_node *replacement = find_replacement(cluster, member);
    const struct observed_node *unready = unready_process_of(cluster, member);
    bool reachable = is_reachable(cluster, member);
    const char *name = member_label(member);
    char advice[2 * ADDRESS_MAX + 300] = "";
    const char *at = member->http_addr[0] != '\0' ? member->http_addr : member->raft_addr;
    if (node != NULL && doctor_node_differs_from_leader(cluster, node)) {
        doctor_report_divergence(report, node);
        return;
    }
    advise_recovery(cluster, member, advice, sizeof advice);
    if (doctor_directory_was_replaced(cluster, member->id)) {
        problem(report, name, advice, "came back with another data directory, and is refused");
        return;
    }
    check_one_way(report, cluster, member);
    if (check_links(report, cluster, member, node != NULL) && node != NULL)
        return;
    if (node == NULL && unready != NULL && fails_tls(unready)) {
        problem(report, name, unready->tls_advice, "%s%s", unready->why,
                cluster->from_leader && !reachable ? ", and the leader cannot reach it" : "");
    } else if (!reachable && !doctor_is_voter(member)) {
        snprintf(advice, sizeof advice, "start it, or remove it: holdfast member remove %s",
                 doctor_member_argument(cluster, member));
        warning(report, name, advice, "is a learner that %s",
                cluster->from_leader ? "the leader cannot reach" : "does not answer");
    } else if (node == NULL && replacement != NULL)
        problem(report, name, advice, "the node at %s belongs to another cluster%s", at,
                explain_replacement(cluster, replacement));
    else if (node == NULL && refusal_by(cluster, member) != NULL)
        problem(report, name, "", "is running, but refuses: %s", refusal_by(cluster, member));
    else if (node == NULL && !reachable && unready != NULL)
        problem(report, name, "see its log", "gives no status at %s%s: %s", at,
                cluster->from_leader ? ", and the leader cannot reach it" : "", unready->why);
    else if (node == NULL && !reachable)
        problem(report, name, advice, "does not answer at %s%s", at,
                cluster->from_leader ? ", and the leader cannot reach it" : "");
    else if (!reachable)
        problem(report, name, "check its log and the network between the nodes",
                "answers here, but the leader cannot reach it at %s", member->raft_addr);
    else if (node == NULL)
        report_missing_status(report, cluster, member, at);
}

static bool is_at(const struct observed_node *node, const struct observed_member *member)
{
    if (node->responds)
        return strcmp(node->id, member->id) == 0;
    /* A member that has never started has announced no HTTP address, so it could be any of the
     * nodes that do not respond. */
    return member->http_addr[0] == '\0' || is_its_address(node, member);
}

/* Looks for a newer cluster that was recovered or restored from the cluster of `node`.  Returns a
 * node of the newer cluster that responds and has finished bootstrapping, or NULL if there is
 * none. */
static const struct observed_node *successor_of(const struct observed_cluster *cluster,
                                                const struct observed_node *node)
{
    for (const struct observed_node *n = cluster->nodes; n != cluster->nodes + cluster->n_nodes;
         n++)
        if (n->responds && !n->bootstrapping && n->lineage.purpose != PURPOSE_COPY &&
            lineage_supersedes(n->lineage, node->lineage))
            return n;
    return NULL;
}

static void check_non_members(struct report *report, const struct observed_cluster *cluster)
{
    const char *advice = ADVICE(SITUATION_FORMER_MEMBER, .join = join_address(cluster, NULL));
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        bool member = false;
        for (uint32_t j = 0; j < cluster->n_members; j++)
            member = member || is_at(node, &cluster->members[j]);
        if (member || cluster->n_members == 0 ||
            (node->responds && !doctor_in_cluster(cluster, node)))
            continue;
        if (node->responds)
            warning(report, node_label(node), advice, "is no longer a member of its cluster");
        else if (fails_tls(node)) /* It may be a proxy, or another name of a member. */
            problem(report, node->url, node->tls_advice, "%s", node->why);
        else if (is_unready(node))
            noted(report, node->url, "", "not a member's HTTP address, and gives no status: %s",
                  node->why);
        else
            passed(report, node->url, "no answer, as expected: not a member's HTTP address");
    }
}

static void report_foreign_node(struct report *report, const struct observed_cluster *cluster,
                                const struct observed_node *node, const struct observed_node *first)
{
    const struct observed_node *successor = successor_of(cluster, node);
    const char *join = join_address(cluster, NULL);
    if (is_test_copy_of(node->lineage, first->lineage)) {
        problem(report, node_label(node),
                "stop it, or give it addresses that no client or member knows",
                "the node at %s is a test copy from holdfast recover --copy", node->url);
        return;
    }
    if (doctor_check_split(report, cluster, node, successor))
        return;
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        if (successor != NULL && strcmp(cluster->members[i].id, successor->id) == 0)
            join = cluster->members[i].raft_addr;
        if (successor == NULL && is_in_place_of(cluster, node, &cluster->members[i]))
            return; /* check_member has already reported this node. */
    }
    if (successor != NULL)
        problem(report, node_label(node), ADVICE(SITUATION_LEFT_BEHIND, .join = join),
                "still belongs to the old cluster %s, which %s left by a recovery or restore",
                node->cluster, node_label(successor));
    else
        problem(report, node_label(node), ADVICE(SITUATION_FOREIGN_NODE, .join = join),
                "is in cluster %s, but %s is in %s", node->cluster, node_label(first),
                first->cluster);
}

static void check_cluster_ids(struct report *report, const struct observed_cluster *cluster)
{
    const struct observed_node *first = first_node(cluster);
    for (uint32_t i = 0; first != NULL && i < cluster->n_nodes; i++)
        if (cluster->nodes[i].responds && strcmp(cluster->nodes[i].cluster, first->cluster) != 0)
            report_foreign_node(report, cluster, &cluster->nodes[i], first);
}

/* ---- Checking the leader and the quorum */

/* Reports a new cluster that is still waiting for some of its initial members. */
static void report_bootstrap(struct report *report, const struct observed_cluster *cluster)
{
    const char *founder = NULL;
    bool restored = false, missing = false, refused = false;
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        const struct observed_member *member = &cluster->members[i];
        const struct observed_node *node = doctor_node_of(cluster, member->id);
        refused |= refusal_by(cluster, member) != NULL;
        restored |= node != NULL && node->applied > 0;
        if (!is_reachable(cluster, member))
            missing = true;
        else
            founder =
                situation_choose_founder(founder, member->raft_addr, doctor_is_witness(member));
    }
    enum situation situation =
        restored ? SITUATION_RESTORED_FOUNDERS_MISSING : SITUATION_FOUNDERS_MISSING;
    problem(report, "leader",
            refused || (missing && founder != NULL)
                ? ADVICE(refused ? SITUATION_STARTED_LATE : situation, .join = founder,
                         .cluster = cluster->id)
                : "check that all members can reach each other",
            "no leader yet: a new cluster forms once all of its initial members have started");
}

static void check_leader(struct report *report, const struct observed_cluster *cluster)
{
    const struct observed_node *leader = NULL;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        if (doctor_in_cluster(cluster, node) && strcmp(node->state, "leader") == 0 &&
            (leader == NULL || node->term > leader->term))
            leader = node;
    }
    if (is_bootstrapping(cluster)) {
        report_bootstrap(report, cluster);
        return;
    }
    if (leader == NULL && !cluster->from_leader) {
        problem(report, "leader",
                "start a majority of the voters, and check that they can reach each other",
                "no leader: only stale reads work");
        return;
    }
    if (leader != NULL)
        passed(report, "leader", "%s leads in term %" PRIu64, node_label(leader), leader->term);
    for (uint32_t i = 0; leader != NULL && i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        if (!doctor_in_cluster(cluster, node) || node == leader ||
            doctor_node_differs_from_leader(cluster, node))
            continue;
        if (strcmp(node->state, "leader") == 0)
            problem(report, node_label(node), "check the network between the nodes",
                    "also claims to be leader, in term %" PRIu64 ": it is cut off from the others",
                    node->term);
        else if (node->term != leader->term || strcmp(node->leader, leader->id) != 0)
            warning(report, node_label(node),
                    "try again; if this persists, check the network between the nodes",
                    "is in term %" PRIu64 " and follows %s", node->term,
                    node->leader[0] != '\0' ? "another leader" : "nobody");
    }
}

struct votes {
    /* `cut_off` counts the voters that `holdfast doctor` can reach but the leader cannot. */
    unsigned all, reachable, cut_off;
};

static struct votes count_votes(const struct observed_cluster *cluster, bool with_leaving)
{
    struct votes count = { 0 };
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        const struct observed_member *member = &cluster->members[i];
        if (!doctor_is_voter(member) || (!with_leaving && strcmp(member->role, "leaving") == 0))
            continue;
        count.all++;
        if (is_reachable(cluster, member))
            count.reachable++;
        else if (doctor_node_of(cluster, member->id) != NULL)
            count.cut_off++;
    }
    return count;
}

/* Reports how many more voter failures the cluster can survive.  Only the leader can tell, because
 * the answer also depends on which links are broken and which disks are full. */
static void check_tolerance(struct report *report, const struct observed_cluster *cluster,
                            struct votes count)
{
    const char *why = cluster->weaknesses, *because = why[0] != '\0' ? ", because " : "";
    if (!cluster->from_leader)
        noted(report, "quorum", "", "%u of %u voters are up; only a leader knows which may fail",
              count.reachable, count.all);
    else if (cluster->may_fail > 0)
        passed(report, "quorum", "%u of %u voters are up: %" PRIu64 " may fail%s%s",
               count.reachable, count.all, cluster->may_fail, because, why);
    else
        warning(report, "quorum", "repair that before you stop a member",
                "%u of %u voters are up, but the cluster may stop if %s fails%s%s", count.reachable,
                count.all, cluster->must_not_fail[0] != '\0' ? cluster->must_not_fail : "one",
                because, why);
}

/* Suggests removing voters that are down, because they still count towards the size of a majority.
 * Such voters pile up if machines are replaced under new names. */
static void suggest_removing_dead_voters(struct report *report,
                                         const struct observed_cluster *cluster, struct votes count)
{
    unsigned down = count.all - count.reachable - count.cut_off;
    if (cluster->from_leader && down > 0 && count.reachable >= 3 && !is_pod(&cluster->members[0]))
        noted(
            report, "members",
            "remove a voter that is gone for good with `holdfast member remove NAME`; if machines "
            "are replaced automatically, start all nodes with --remove-dead-after=5m",
            "the majority is computed from %u voters, including %u down", count.all, down);
}

static bool is_learner(const struct observed_cluster *cluster, const struct observed_node *node)
{
    for (uint32_t i = 0; i < cluster->n_members; i++)
        if (strcmp(cluster->members[i].id, node->id) == 0)
            return !doctor_is_voter(&cluster->members[i]);
    return false;
}

static void report_lost_majority(struct report *report, const struct observed_cluster *cluster,
                                 unsigned reachable, unsigned voters)
{
    const struct observed_node *best = doctor_node_to_recover(cluster);
    char advice[2 * HOLDFAST_URL_MAX + BACKUP_ADVICE_MAX + 400], backup[BACKUP_ADVICE_MAX];
    int used = snprintf(advice, sizeof advice,
                        "start more of them; if their disks are lost for good, see A LOST MAJORITY "
                        "in holdfast(1)");
    if (best != NULL) {
        doctor_advise_on_node(cluster, best, backup);
        snprintf(advice + used, sizeof advice - (size_t)used,
                 ": of the nodes that answer here, none has more data than %s at %s, but %s%s",
                 node_label(best), best->url, backup,
                 is_learner(cluster, best) ? "; to switch to that learner, run holdfast recover "
                                             "--take-over on it, as in docs/operations/standby.md"
                                           : "");
    }
    problem(report, "quorum", advice,
            "%u of %s %s up, and a majority is %u: the cluster is unavailable", reachable,
            COUNTED(voters, "voter"), reachable == 1 ? "is" : "are", voters / 2 + 1);
}

static void check_quorum(struct report *report, const struct observed_cluster *cluster,
                         bool witness_refuses)
{
    struct votes count = count_votes(cluster, true);
    /* During a membership change (joint consensus), the cluster also needs a majority of the voters
     * that are not leaving.  If that majority is missing, base the report on those voters alone. */
    struct votes staying = count_votes(cluster, /*with_leaving=*/false);
    if (staying.reachable < staying.all / 2 + 1)
        count = staying;
    unsigned voters = count.all, reachable = count.reachable, majority = voters / 2 + 1;
    if (voters == 0 || is_bootstrapping(cluster) || (witness_refuses && reachable >= majority))
        return;
    char advice[ADDRESS_MAX + 100];
    snprintf(advice, sizeof advice,
             "add a second node: start it with an empty --data-dir and --join=%s",
             join_address(cluster, NULL));
    if (reachable < majority)
        report_lost_majority(report, cluster, reachable, voters);
    else if (doctor_is_node_plus_witness(cluster))
        warning(report, "quorum", advice,
                "one node and a witness: the data has one copy, and no member may fail");
    else if (voters == 1)
        warning(report, "quorum", "add two members",
                "there is only one voter: if it fails, the cluster is unavailable, and its disk "
                "holds the only copy of the data");
    else if (count.cut_off > 0)
        warning(report, "quorum", "repair that before you stop a member",
                "%u of %u voters are up, but the leader reaches only %u", reachable + count.cut_off,
                voters, reachable);
    else if (reachable == majority)
        warning(report, "quorum",
                reachable < voters ? "bring the missing ones back soon" : "add a member",
                "%u of %u voters are up: one more failure stops the cluster", reachable, voters);
    else
        check_tolerance(report, cluster, count);
    suggest_removing_dead_voters(report, cluster, count);
    if (voters > 1 && voters % 2 == 0 && !doctor_is_node_plus_witness(cluster))
        warning(report, "quorum", "add or remove one",
                "the number of voters, %u, is even: it tolerates no more failures than %u", voters,
                voters - 1);
}

/* ---- Checking replication lag, digests and backups */

static void check_lag(struct report *report, const struct observed_cluster *cluster,
                      const struct observed_member *member)
{
    const struct observed_node *node = doctor_node_of(cluster, member->id);
    const char *name = member_label(member);
    if (!is_reachable(cluster, member) || member->lag == UINT64_MAX)
        return;
    if (node != NULL && observed_has(&node->alarms, "disk_stalled"))
        return; /* The stalled disk has its own finding. */
    bool lacks_space_for_snapshot =
        node != NULL && node->space.known && node->space.largest_snapshot != UINT64_MAX;
    if (lacks_space_for_snapshot)
        return; /* doctor_space.c reports this cause of the lag. */
    const char *entries = COUNTED(member->lag, "entry");
    if (node != NULL && node->fetching)
        warning(report, name, "", "is fetching a snapshot from the leader");
    else if (member->stuck && node != NULL && node->receiving)
        warning(report, name, "if this persists, check the bandwidth between it and the leader",
                "is %s behind, and is receiving them slowly", entries);
    else if (member->stuck)
        problem(report, name, "check its log, its disk and its link to the leader",
                "%s %s behind, and is not catching up",
                doctor_is_voter(member) ? "is" : "is a learner", entries);
    else if (member->health == HEALTH_BEHIND && member->lag > 0)
        warning(report, name, "if this persists, check its disk and the network",
                "is %s behind the leader", entries);
}

static void check_digests(struct report *report, const struct observed_cluster *cluster)
{
    unsigned pairs_compared = 0;
    unsigned n_digests = 0;
    bool is_hidden = false;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        n_digests +=
            doctor_in_cluster(cluster, &cluster->nodes[i]) && cluster->nodes[i].digest[0] != '\0';
        is_hidden |= cluster->nodes[i].responds && !cluster->nodes[i].witness &&
                     cluster->nodes[i].digest[0] == '\0';
        for (uint32_t j = 0; j < i; j++) {
            const struct observed_node *a = &cluster->nodes[j], *b = &cluster->nodes[i];
            bool have_digests =
                a->responds && b->responds && a->digest[0] != '\0' && b->digest[0] != '\0';
            bool are_at_same_entry =
                a->applied == b->applied && strcmp(a->cluster, b->cluster) == 0;
            if (!have_digests || !are_at_same_entry)
                continue;
            pairs_compared++;
            if (strcmp(a->digest, b->digest) != 0)
                problem(report, node_label(b),
                        "see which of them raises an alarm, and replace that one",
                        "has different data from %s after entry %" PRIu64, node_label(a),
                        a->applied);
        }
    }
    if (pairs_compared > 0 && report->n[FINDING_PROBLEM] == 0)
        passed(report, "data", "nodes with the same applied index have the same digest");
    else if (is_hidden)
        noted(report, "data", "",
              "digests were not compared: that needs the permission admin:backup");
    else if (pairs_compared == 0 && n_digests > 1)
        noted(report, "data", "", "digests were not compared: no two nodes were at the same entry");
}

/* Warns if the last backup is old.  A cluster without any backup gets only a note, because it may
 * be a test cluster, or be backed up by other means.  But one that was restored or recovered has
 * data that somebody wants to keep, and its backup job may not have followed it. */
static void check_backup(struct report *report, const struct observed_cluster *cluster)
{
    const struct observed_node *newest = NULL;
    bool has_data_node = false;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        has_data_node |= doctor_in_cluster(cluster, node) && !node->witness;
        if (doctor_in_cluster(cluster, node) && node->clock_known &&
            node->last_backup_ms != UINT64_MAX &&
            node->last_backup_ms > (newest != NULL ? newest->last_backup_ms : 0))
            newest = node;
    }
    if (newest == NULL) {
        const char *advice = "make one with: holdfast backup DIRECTORY --keep=7";
        if (has_data_node && lineage_of(cluster).founded_ms != 0)
            warning(report, "backup", advice,
                    "none is recorded since this cluster was restored or recovered, at %s",
                    TIME_TEXT(lineage_of(cluster).founded_ms));
        else if (has_data_node)
            noted(report, "backup", advice, "none is recorded yet");
        return;
    }
    uint64_t hours = saturating_sub(newest->time_ms, newest->last_backup_ms) / HOUR_MS;
    const char *when = TIME_TEXT(newest->last_backup_ms);
    if (hours >= BACKUP_AGE_MAX_HOURS)
        warning(report, "backup", "check the job that makes them, or: holdfast backup FILE",
                "the last one was verified %" PRIu64 " days ago, at %s", hours / 24, when);
    else
        passed(report, "backup", "the last one was verified at %s", when);
}

/* Reports the lag of the continuous backup, if there is one.  Uses the smallest lag that any node
 * reports.  Only the node that serves the backup sees its progress at once.  The other nodes hear
 * of the progress later, and so overestimate the lag. */
static void check_backup_lag(struct report *report, const struct observed_cluster *cluster)
{
    uint64_t lag_ms = UINT64_MAX;
    for (uint32_t i = 0; i < cluster->n_nodes; i++)
        if (doctor_in_cluster(cluster, &cluster->nodes[i]) && cluster->nodes[i].backup_lag_ms != 0)
            lag_ms = min_u64(lag_ms, cluster->nodes[i].backup_lag_ms);
    if (lag_ms == UINT64_MAX)
        return;
    if (lag_ms > BACKUP_LAG_MAX_MS)
        warning(
            report, "backup",
            "check that holdfast backup --follow is running, and that its disk has space; if you "
            "have switched it off for good, see \"Switch it off\" in docs/operations/backup.md",
            "the continuous backup lags by %s", DURATION_TEXT(lag_ms * 1000));
    else
        passed(report, "backup", "the continuous backup lags by %s", DURATION_TEXT(lag_ms * 1000));
}

void doctor_diagnose(struct report *report, const struct observed_cluster *cluster)
{
    if (doctor_check_survivors(report, cluster) || doctor_check_fenced_cluster(report, cluster)) {
        doctor_check_nodes(report, cluster);
        return;
    }
    bool witness_refuses = doctor_check_witness_refusals(report, cluster);
    if (!witness_refuses)
        check_leader(report, cluster);
    for (uint32_t i = 0; i < cluster->n_members; i++)
        check_member(report, cluster, &cluster->members[i]);
    doctor_check_names(report, cluster);
    check_non_members(report, cluster);
    check_cluster_ids(report, cluster);
    doctor_check_split_alarms(report, cluster);
    check_quorum(report, cluster, witness_refuses);
    doctor_check_witness(report, cluster);
    doctor_check_nodes(report, cluster);
    for (uint32_t i = 0; i < cluster->n_members; i++)
        check_lag(report, cluster, &cluster->members[i]);
    check_digests(report, cluster);
    doctor_compare_nodes(report, cluster);
    doctor_check_tokens(report, cluster);
    check_backup(report, cluster);
    check_backup_lag(report, cluster);
}
