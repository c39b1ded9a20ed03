/* doctor_diagnose.c - the findings about a cluster.  Pure. */
#include "doctor.h"

#include <holdfast/wire.h>

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum {
    HEARTBEATS_MISSED = 10,  /* a member silent for longer is unreachable, */
    HEARD_LEAST_MS = 500,    /* but a busy machine may be this late */
    CLOCKS_APART_MS = 1000,
    LAG_MAX = 10 * 1000, /* entries */
    SLOW_DISK_US = 20 * 1000, /* a log write that takes longer, */
    SLOWER_TIMES = 5,         /* and this many times as long as on any other node */
};

static const char *called(const struct seen_node *node)
{
    return node->name[0] != '\0' ? node->name : node->url;
}

static const char *member_called(const struct seen_member *member)
{
    return member->name[0] != '\0' ? member->name : member->raft_addr;
}

bool doctor_takes_part(const struct seen_cluster *cluster, const struct seen_node *node)
{
    return node->answers && (cluster->id[0] == '\0' || strcmp(node->cluster, cluster->id) == 0);
}

static const struct seen_node *node_of(const struct seen_cluster *cluster, const char *id)
{
    for (uint32_t i = 0; i < cluster->n_nodes; i++)
        if (doctor_takes_part(cluster, &cluster->nodes[i]) && strcmp(cluster->nodes[i].id, id) == 0)
            return &cluster->nodes[i];
    return NULL;
}

static bool votes(const struct seen_member *member)
{
    return strcmp(member->role, "learner") != 0;
}

uint64_t doctor_heard_ms(const struct seen_cluster *cluster)
{
    uint64_t within_ms = HEARD_LEAST_MS;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct seen_node *node = &cluster->nodes[i];
        if (node->answers && HEARTBEATS_MISSED * node->heartbeat_ms > within_ms)
            within_ms = HEARTBEATS_MISSED * node->heartbeat_ms;
    }
    return within_ms;
}

/* By the leader, or else by us. */
static bool is_heard(const struct seen_cluster *cluster, const struct seen_member *member)
{
    if (!cluster->from_leader)
        return node_of(cluster, member->id) != NULL;
    return strcmp(member->role, "leader") == 0 ||
           (member->silence_ms != UINT64_MAX && member->silence_ms <= doctor_heard_ms(cluster));
}

bool doctor_views_agree(const struct seen_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->n_members; i++)
        if (is_heard(cluster, &cluster->members[i]) !=
            (node_of(cluster, cluster->members[i].id) != NULL))
            return false;
    return true;
}

/* ---- which cluster */

/* It has the same initial members, but was not restored from this cluster's backup. */
static bool lacks_backup(const struct seen_cluster *cluster, const char *id)
{
    raft_id ids[MEMBERS_MAX];
    char without[20];
    for (uint32_t i = 0; i < cluster->n_members; i++)
        ids[i] = strtoull(cluster->members[i].id, NULL, 16);
    if (cluster->n_members == 0)
        return false;
    snprintf(without, sizeof without, "%016" PRIx64, cluster_id_of(ids, cluster->n_members));
    return strcmp(id, without) == 0 && strcmp(cluster->id, without) != 0;
}

/* Its initial members are still waiting for each other. */
static bool is_unborn(const struct seen_cluster *cluster)
{
    bool waits = false;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        if (!doctor_takes_part(cluster, &cluster->nodes[i]))
            continue;
        if (!cluster->nodes[i].waits)
            return false;
        waits = true;
    }
    return waits;
}

/* The higher, the more likely this is the cluster that the user means. */
static unsigned weight(const struct seen_cluster *cluster, const struct seen_cluster *other)
{
    unsigned nodes = 0, recovered = 0;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct seen_node *node = &cluster->nodes[i];
        if (!doctor_takes_part(cluster, node))
            continue;
        nodes++;
        recovered = recovered || strcmp(node->recovered_from, other->id) == 0;
    }
    unsigned leads = cluster->from_leader && cluster->n_members > 1;
    return recovered << 20 | leads << 19 | (unsigned)lacks_backup(cluster, other->id) << 18 |
           (unsigned)!is_unborn(cluster) << 17 | nodes << 8 | cluster->n_members;
}

bool doctor_prefers(const struct seen_cluster *one, const struct seen_cluster *other)
{
    return weight(one, other) > weight(other, one);
}

/* ---- members */

static bool is_its_address(const struct seen_node *node, const struct seen_member *member)
{
    const char *host = strstr(node->url, "://");
    return host != NULL && strcmp(host + 3, member->http_addr) == 0;
}

/* Whether a node of another cluster runs in place of this silent member, after starting with an
 * empty directory.  A member that never started has no announced HTTP address, but its id derives
 * from its raft address. */
static bool is_in_place_of(const struct seen_cluster *cluster, const struct seen_node *node,
                           const struct seen_member *member)
{
    return node->answers && !doctor_takes_part(cluster, node) && !is_heard(cluster, member) &&
           (is_its_address(node, member) || strcmp(node->id, member->id) == 0);
}

static const struct seen_node *find_replacement(const struct seen_cluster *cluster,
                                                const struct seen_member *member)
{
    for (uint32_t i = 0; i < cluster->n_nodes; i++)
        if (is_in_place_of(cluster, &cluster->nodes[i], member))
            return &cluster->nodes[i];
    return NULL;
}

/* The raft address of a member to pass to --join. */
static const char *join_address(const struct seen_cluster *cluster,
                                const struct seen_member *except)
{
    const char *join = "ADDRESS";
    for (uint32_t i = 0; i < cluster->n_members; i++)
        if (&cluster->members[i] != except && is_heard(cluster, &cluster->members[i]))
            join = cluster->members[i].raft_addr;
    return join;
}

/* Advice on restarting or replacing a member that is down. */
static void advise_return(const struct seen_cluster *cluster, const struct seen_member *gone,
                          char *out, size_t size)
{
    const struct seen_node *replacement = find_replacement(cluster, gone);
    if (is_unborn(cluster) && replacement != NULL && lacks_backup(cluster, replacement->cluster))
        snprintf(out, size,
                 "stop it, move its data directory away, and restore the same backup there too: "
                 "holdfast restore FILE, then its flags");
    else if (is_unborn(cluster) && replacement != NULL)
        snprintf(out, size,
                 "compare their --peers, and start all with the same set of raft addresses; if it "
                 "has data of an earlier cluster, move its data directory away first");
    else if (is_unborn(cluster))
        snprintf(out, size, "start it");
    else if (!cluster->from_leader) /* no member could be added */
        snprintf(out, size, "start it again with its own flags%s",
                 replacement ? " and its old --data-dir" : "");
    else
        snprintf(out, size,
                 "start it again with its own %s; if its data is lost for good, start it with an "
                 "empty --data-dir and --join=%s --replace=%s instead of --peers",
                 replacement ? "--data-dir" : "flags", join_address(cluster, gone),
                 member_called(gone));
}

static void judge_member(struct report *report, const struct seen_cluster *cluster,
                         const struct seen_member *member)
{
    const struct seen_node *node = node_of(cluster, member->id);
    bool heard = is_heard(cluster, member);
    const char *name = member_called(member);
    char todo[2 * ADDRESS_MAX + 200];
    const char *at = member->http_addr[0] != '\0' ? member->http_addr : member->raft_addr;
    advise_return(cluster, member, todo, sizeof todo);
    if (!heard && !votes(member)) {
        snprintf(todo, sizeof todo, "start it, or remove it: holdfast member remove %s",
                 name);
        warning(report, name, todo, "is a learner that %s",
                cluster->from_leader ? "the leader cannot reach" : "does not answer");
    } else if (node == NULL && find_replacement(cluster, member) != NULL)
        problem(report, name, todo, "the node at %s belongs to another cluster%s", at,
                is_unborn(cluster) ? "" : ": its --data-dir was empty, or is an old one");
    else if (node == NULL && !heard)
        problem(report, name, todo, "does not answer at %s%s", at,
                cluster->from_leader ? ", and the leader cannot reach it" : "");
    else if (node == NULL)
        warning(report, name, "check its HTTP address and the network path to it",
                "the leader can reach it, but from here it does not answer at %s", at);
    else if (!heard)
        problem(report, name, "check its log and the network between the nodes",
                "answers here, but the leader cannot reach it at %s", member->raft_addr);
}

static bool is_at(const struct seen_node *node, const struct seen_member *member)
{
    if (node->answers)
        return strcmp(node->id, member->id) == 0;
    /* The address of a member that was never started is not known: this may be it. */
    return member->http_addr[0] == '\0' || is_its_address(node, member);
}

/* The member that left `node`'s cluster by holdfast recover, or NULL. */
static const struct seen_node *recovered_from(const struct seen_cluster *cluster,
                                              const struct seen_node *node)
{
    for (uint32_t i = 0; node->answers && i < cluster->n_nodes; i++)
        if (cluster->nodes[i].answers &&
            strcmp(cluster->nodes[i].recovered_from, node->cluster) == 0)
            return &cluster->nodes[i];
    return NULL;
}

static void judge_strangers(struct report *report, const struct seen_cluster *cluster)
{
    char todo[ADDRESS_MAX + 100];
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct seen_node *node = &cluster->nodes[i];
        bool member = false;
        for (uint32_t j = 0; j < cluster->n_members; j++)
            member = member || is_at(node, &cluster->members[j]);
        if (member || cluster->n_members == 0 ||
            (node->answers && !doctor_takes_part(cluster, node)))
            continue;
        snprintf(todo, sizeof todo,
                 "stop it; to become a member it needs an empty --data-dir and --join=%s",
                 join_address(cluster, NULL));
        if (node->answers)
            warning(report, called(node), todo, "is no longer a member of its cluster");
        else
            fine(report, node->url, "no node here, and none is expected");
    }
}

static void judge_foreign(struct report *report, const struct seen_cluster *cluster,
                          const struct seen_node *node, const struct seen_node *first)
{
    const struct seen_node *recovered = recovered_from(cluster, node);
    const char *join = join_address(cluster, NULL);
    char todo[ADDRESS_MAX + 160];
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        if (recovered != NULL && strcmp(cluster->members[i].id, recovered->id) == 0)
            join = cluster->members[i].raft_addr;
        if (recovered == NULL && is_in_place_of(cluster, node, &cluster->members[i]))
            return; /* reported with the member */
    }
    snprintf(todo, sizeof todo,
             "%sstop it, move its data directory away, and start it with its flags, but with "
             "--join=%s instead of --peers",
             recovered == NULL ? "to add it to this cluster, " : "", join);
    if (recovered != NULL)
        problem(report, called(node), todo,
                "still belongs to the old cluster %s, which %s left through holdfast recover",
                node->cluster, called(recovered));
    else
        problem(report, called(node), todo, "is in cluster %s, but %s is in %s", node->cluster,
                called(first), first->cluster);
}

static void judge_clusters(struct report *report, const struct seen_cluster *cluster)
{
    const struct seen_node *first = NULL;
    for (uint32_t i = 0; i < cluster->n_nodes && first == NULL; i++)
        if (doctor_takes_part(cluster, &cluster->nodes[i]))
            first = &cluster->nodes[i];
    for (uint32_t i = 0; first != NULL && i < cluster->n_nodes; i++)
        if (cluster->nodes[i].answers && strcmp(cluster->nodes[i].cluster, first->cluster) != 0)
            judge_foreign(report, cluster, &cluster->nodes[i], first);
}

/* ---- the leader */

static void judge_leader(struct report *report, const struct seen_cluster *cluster)
{
    const struct seen_node *leader = NULL;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct seen_node *node = &cluster->nodes[i];
        if (!doctor_takes_part(cluster, node))
            continue;
        if (strcmp(node->state, "leader") == 0 && (leader == NULL || node->term > leader->term))
            leader = node;
    }
    if (is_unborn(cluster)) {
        problem(
            report, "leader", "start the missing members",
            "no leader yet: a new cluster forms once all of its initial members have started");
        return;
    }
    if (leader == NULL && !cluster->from_leader) {
        problem(report, "leader",
                "start a majority of the voters, and check that they can reach each other",
                "no leader: only stale reads work");
        return;
    }
    if (leader != NULL)
        fine(report, "leader", "%s leads in term %" PRIu64, called(leader), leader->term);
    for (uint32_t i = 0; leader != NULL && i < cluster->n_nodes; i++) {
        const struct seen_node *node = &cluster->nodes[i];
        if (!doctor_takes_part(cluster, node) || node == leader)
            continue;
        if (strcmp(node->state, "leader") == 0)
            problem(report, called(node), "check the network between the nodes",
                    "also claims to be leader, in term %" PRIu64 ": it is cut off from the others",
                    node->term);
        else if (node->term != leader->term || strcmp(node->leader, leader->id) != 0)
            warning(report, called(node),
                    "try again; if this persists, check the network between the nodes",
                    "is in term %" PRIu64 " and follows %s", node->term,
                    node->leader[0] != '\0' ? "another leader" : "nobody");
    }
}

struct votes {
    unsigned all, heard, behind; /* behind: reachable, but not caught up */
};

static bool is_behind(const struct seen_cluster *cluster, const struct seen_member *member)
{
    const struct seen_node *node = node_of(cluster, member->id);
    return member->stuck || (node != NULL && node->fetching);
}

static struct votes count_votes(const struct seen_cluster *cluster, bool with_leaving)
{
    struct votes count = { 0 };
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        const struct seen_member *member = &cluster->members[i];
        if (!votes(member) || (!with_leaving && strcmp(member->role, "leaving") == 0))
            continue;
        count.all++;
        count.heard += is_heard(cluster, member);
        count.behind += is_heard(cluster, member) && is_behind(cluster, member);
    }
    return count;
}

static void judge_quorum(struct report *report, const struct seen_cluster *cluster)
{
    /* While members leave, a majority of the remaining voters is needed, too. */
    struct votes count = count_votes(cluster, true), staying = count_votes(cluster, false);
    if (staying.heard < staying.all / 2 + 1)
        count = staying;
    unsigned voters = count.all, heard = count.heard, majority = voters / 2 + 1;
    if (voters == 0 || is_unborn(cluster))
        return;
    if (heard < majority)
        problem(report, "quorum",
                "start more of them; if their disks are lost for good, see A LOST MAJORITY in "
                "holdfast(1)",
                "%u of %u voters are up, %u are needed: the cluster is unavailable", heard, voters,
                majority);
    else if (voters == 1)
        warning(report, "quorum", "add two members",
                "there is only one voter: if it fails, the cluster is unavailable, and its disk "
                "holds the only copy of the data");
    else if (heard == majority)
        warning(report, "quorum",
                heard < voters ? "bring the missing ones back soon" : "add a member",
                "%u of %u voters are up: one more failure stops the cluster", heard, voters);
    else if (heard - count.behind <= majority)
        warning(report, "quorum", "see below for why the others are not catching up",
                "%u of %u voters are up, but only %u have caught up: one more failure may stop "
                "the cluster",
                heard, voters, heard - count.behind);
    else
        fine(report, "quorum", "%u of %u voters are up: %u may fail", heard, voters,
             heard - count.behind - majority);
    if (voters > 1 && voters % 2 == 0)
        warning(report, "quorum", "add or remove one",
                "the number of voters, %u, is even: it tolerates no more failures than %u",
                voters, voters - 1);
}

/* ---- node health */

/* The measurement behind an alarm, or "". */
static void write_figure(const struct seen_node *node, const char *alarm, char *out, size_t size)
{
    double ahead_s = node->clock_ahead_ms / 1000;
    out[0] = '\0';
    if (strcmp(alarm, "disk_slow") == 0)
        snprintf(out, size, ": a log write takes %" PRIu64 " ms", node->log_write_us / 1000);
    else if (strcmp(alarm, "network_slow") == 0)
        snprintf(out, size, ": a round trip to a majority takes %.0f ms",
                 node->round_trip_us / 1000);
    else if (strcmp(alarm, "clock_wrong") == 0)
        snprintf(out, size, ": %.1f s %s the majority", ahead_s < 0 ? -ahead_s : ahead_s,
                 ahead_s < 0 ? "behind" : "ahead of");
}

static void judge_alarms(struct report *report, const struct seen_node *node)
{
    static const struct {
        const char *alarm, *what, *todo;
    } known[] = {
        { "disk_stalled", "its disk does not answer in time", "check the disk" },
        { "disk_slow", "its disk is slow", "see what else uses the disk, or replace it" },
        { "network_slow", "its network is much slower than the other nodes'",
          "check its link and its load; if it is that far away, raise --election-timeout" },
        { "clock_wrong", "its clock is wrong", "on its machine: timedatectl set-ntp true" },
        { "certificate_expires", "a certificate expires within 14 days, or has expired",
          "replace the file (holdfast cert issue), then: holdfast reload" },
        { "no_space", "its storage is full: writes are refused",
          "delete keys, free space on the disk, stop the process that its /status names as "
          "pinned_by, or "
          "start it with larger maps" },
        { "no_snapshot_space",
          "the disk of its --data-dir has no room for a copy of the data, without which a "
          "member that is far behind cannot catch up",
          "free the size of the data plus 16 MiB on that disk, or move the directory to a "
          "larger one" },
        { "quota", "its data is at the quota: writes are refused, deletes still work",
          "delete keys, or start the nodes with a larger --quota" },
        { "state_differs", "its data differs from the majority's: it serves no clients",
          doctor_replace },
        { "state_undecided", "the members hold different data and none has a majority",
          "start all members, so that a majority can decide" },
        { "auth_open", "the cluster has roles or tokens, but this node gives all clients full "
                       "access",
          "start it with --auth, or protect all nodes with: etcdctl auth enable" },
    };
    char alarms[sizeof node->alarms], *save, *alarm;
    memcpy(alarms, node->alarms, sizeof alarms);
    for (alarm = strtok_r(alarms, ",", &save); alarm != NULL; alarm = strtok_r(NULL, ",", &save)) {
        const char *what = "see holdfast-api(7)", *todo = "";
        for (size_t i = 0; i < sizeof known / sizeof known[0]; i++)
            if (strcmp(alarm, known[i].alarm) == 0) {
                what = known[i].what;
                todo = known[i].todo;
            }
        char figure[400];
        write_figure(node, alarm, figure, sizeof figure);
        problem(report, called(node), todo, "alarm %s: %s%s", alarm, what, figure);
    }
    if (node->stopping)
        warning(report, called(node), "", "is stopping");
}

static void judge_lag(struct report *report, const struct seen_cluster *cluster,
                      const struct seen_member *member)
{
    const struct seen_node *node = node_of(cluster, member->id);
    const char *name = member_called(member);
    if (!is_heard(cluster, member) || member->lag == UINT64_MAX)
        return;
    if (node != NULL && node->fetching)
        warning(report, name, "", "is fetching a snapshot from the leader");
    else if (member->stuck)
        problem(report, name, "check its log and its disk",
                "%s %" PRIu64 " entries behind, and is not catching up",
                votes(member) ? "is" : "is a learner", member->lag);
    else if (member->lag > LAG_MAX)
        warning(report, name, "if this persists, check its disk and the network",
                "is %" PRIu64 " entries behind the leader", member->lag);
}

static void judge_digests(struct report *report, const struct seen_cluster *cluster)
{
    unsigned equal = 0;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        for (uint32_t j = 0; j < i; j++) {
            const struct seen_node *a = &cluster->nodes[j], *b = &cluster->nodes[i];
            if (!a->answers || !b->answers || a->applied != b->applied || a->digest[0] == '\0' ||
                b->digest[0] == '\0' || strcmp(a->cluster, b->cluster) != 0)
                continue;
            equal++;
            if (strcmp(a->digest, b->digest) != 0)
                problem(report, called(b),
                        "see which of them raises an alarm, and replace that one",
                        "has different data from %s after entry %" PRIu64, called(a), a->applied);
        }
    }
    if (equal > 0 && report->n[FINDING_PROBLEM] == 0)
        fine(report, "data", "nodes with the same applied index have the same digest");
}

/* Reports a disk much slower than the others.  If all are slow, the nodes' alarms cover it. */
static void judge_disks(struct report *report, const struct seen_cluster *cluster)
{
    const struct seen_node *slowest = NULL, *next = NULL;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct seen_node *node = &cluster->nodes[i];
        if (!node->answers || node->log_write_us == 0 || node->log_write_us == UINT64_MAX)
            continue;
        if (slowest == NULL || node->log_write_us > slowest->log_write_us) {
            next = slowest;
            slowest = node;
        } else if (next == NULL || node->log_write_us > next->log_write_us) {
            next = node;
        }
    }
    if (next != NULL && slowest->log_write_us > SLOW_DISK_US &&
        slowest->log_write_us / SLOWER_TIMES > next->log_write_us)
        warning(report, called(slowest), "see what else uses its disk, or replace it",
                "its disk is slow: a log write takes %" PRIu64 " ms, on %s %.1f ms",
                slowest->log_write_us / 1000, called(next), (double)next->log_write_us / 1000);
}

static void judge_clocks(struct report *report, const struct seen_cluster *cluster)
{
    const struct seen_node *slow = NULL, *fast = NULL;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct seen_node *node = &cluster->nodes[i];
        if (!node->answers || !node->clock_known)
            continue;
        if (slow == NULL || node->clock_ms < slow->clock_ms)
            slow = node;
        if (fast == NULL || node->clock_ms > fast->clock_ms)
            fast = node;
    }
    if (slow == NULL || slow == fast)
        return;
    int64_t apart = fast->clock_ms - slow->clock_ms;
    if (apart - fast->clock_off_ms - slow->clock_off_ms > CLOCKS_APART_MS)
        warning(report, "clocks", "synchronize the clocks of all nodes (NTP)",
                "%s is %.1f s ahead of %s: timestamps in logs are misleading",
                called(fast), (double)apart / 1000, called(slow));
}

static void judge_versions(struct report *report, const struct seen_cluster *cluster)
{
    const struct seen_node *first = NULL;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct seen_node *node = &cluster->nodes[i];
        if (!node->answers)
            continue;
        if (first == NULL)
            first = node;
        if (strcmp(node->version, first->version) != 0)
            warning(report, called(node), "finish the upgrade", "runs version %s, %s runs %s",
                    node->version, called(first), first->version);
    }
}

void doctor_diagnose(struct report *report, const struct seen_cluster *cluster)
{
    judge_leader(report, cluster);
    for (uint32_t i = 0; i < cluster->n_members; i++)
        judge_member(report, cluster, &cluster->members[i]);
    judge_strangers(report, cluster);
    judge_clusters(report, cluster);
    judge_quorum(report, cluster);
    for (uint32_t i = 0; i < cluster->n_nodes; i++)
        if (cluster->nodes[i].answers)
            judge_alarms(report, &cluster->nodes[i]);
    for (uint32_t i = 0; i < cluster->n_members; i++)
        judge_lag(report, cluster, &cluster->members[i]);
    judge_digests(report, cluster);
    judge_disks(report, cluster);
    judge_clocks(report, cluster);
    judge_versions(report, cluster);
}
