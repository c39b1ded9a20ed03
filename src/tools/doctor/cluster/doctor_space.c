/* doctor_space.c - reports how a running node uses its disk space, and warns before a full disk or
 * the quota makes it refuse writes. */
#include <tools/doctor/cluster/doctor_space.h>

#include <base/encoding/text.h>
#include <holdfast/client.h>
#include <wire/member_report.h>

#include <stdio.h>
#include <string.h>

enum {
    /* A defragmentation is advised only if at least this many bytes of the files are unused. */
    UNUSED_BYTES_MIN = 64 * 1024 * 1024,
    UNUSED_DIVISOR = 2, /* The unused bytes must also be at least half of the files. */
};

static void report_figures(struct report *report, const struct observed_node *node,
                           const char *label)
{
    const struct observed_space *space = &node->space;
    const char *low = !observed_has(&node->alarms, "no_space") ? space->low : "";
    char figures[5 * TEXT_SIZE_MAX + 64];
    snprintf(figures, sizeof figures, "data %s, history %s, reusable %s, free %s, quota %s",
             SIZE_TEXT(space->data), SIZE_TEXT(space->history), SIZE_TEXT(space->reusable),
             SIZE_TEXT(space->free), space->quota != UINT64_MAX ? SIZE_TEXT(space->quota) : "none");
    if (strcmp(low, "quota") == 0)
        warning(report, label, QUOTA_ADVICE, "the data is near the quota: %s", figures);
    else if (low[0] != '\0' && space->cause[0] != '\0')
        warning(report, label, space->advice, "%s: %s", space->cause, figures);
    else if (low[0] != '\0')
        warning(report, label, DISK_ADVICE, "space is running low: %s", figures);
    else
        passed(report, label, "%s", figures);
}

static void check_unused(struct report *report, const struct observed_node *node, const char *label)
{
    if (node->unused_bytes == UINT64_MAX || node->unused_bytes < UNUSED_BYTES_MIN ||
        node->unused_bytes < node->file_bytes / UNUSED_DIVISOR)
        return;
    warning(report, label, "unless the data will grow again: holdfast defrag",
            "%s of the %s in its files are unused", SIZE_TEXT(node->unused_bytes),
            SIZE_TEXT(node->file_bytes));
}

static bool majority_can_store(const struct observed_cluster *cluster)
{
    unsigned voters = 0, able_to_store = 0;
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        if (!doctor_is_voter(&cluster->members[i]))
            continue;
        voters++;
        if (cluster->members[i].health < HEALTH_NO_SPACE)
            able_to_store++;
    }
    return able_to_store > voters / 2;
}

/* Reports a node that needs a snapshot to catch up, but has no space for it.  A snapshot is as
 * large as the pages in use in the leader's state file.  These pages also hold old revisions, and
 * deletes may have left them partly empty.  So compacting and defragmenting the leader can make the
 * snapshot fit. */
static void check_snapshot_space(struct report *report, const struct observed_cluster *cluster,
                                 const struct observed_node *node)
{
    char advice[HOLDFAST_URL_MAX + 300];
    const struct observed_node *leader = cluster->nodes, *end = leader + cluster->n_nodes;
    while (leader < end && !(leader->responds && strcmp(leader->id, node->leader) == 0))
        leader++;
    if (leader == end)
        return;
    snprintf(advice, sizeof advice,
             "give it more space; or %sdrop the history for good, and pack the leader's state: "
             "`holdfast compact --to=now && holdfast defrag --endpoints=%s --only-endpoints`",
             leader->space.data >= node->space.largest_snapshot ? "delete keys, then " : "",
             leader->url);
    problem(report, node_label(node),
            majority_can_store(cluster)
                ? advice
                : "give it more space, or start the members that are down; until then even "
                  "deletes fail, but nothing is lost",
            "cannot catch up: it has space for a snapshot of %s, which must hold %s of data and "
            "the history",
            SIZE_TEXT(node->space.largest_snapshot), SIZE_TEXT(leader->space.data));
}

void doctor_check_space(struct report *report, const struct observed_cluster *cluster,
                        const struct observed_node *node)
{
    const char *label = node_label(node);
    if (node->space.known && !node->witness)
        report_figures(report, node, label);
    if (node->space.known && node->space.largest_snapshot != UINT64_MAX)
        check_snapshot_space(report, cluster, node);
    if (node->compacted_early)
        warning(report, label, "delete keys, or free space on the members' disks",
                "has compacted the history early within the last ten minutes, because space is "
                "short: watchers that fall behind are cancelled sooner");
    check_unused(report, node, label);
}
