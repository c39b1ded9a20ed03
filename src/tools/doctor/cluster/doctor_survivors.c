/* doctor_survivors.c - diagnoses the case that a new cluster has formed, or is forming, on the
 * addresses of an earlier cluster, and reports which nodes have the data.
 *
 * For example, a cluster has the members A to E.  A, B and C lose their disks, restart with their
 * old flags, and form a new, empty cluster.  D and E are the *survivors*: they
 * have the data, but no majority.
 *
 * The nodes of both clusters list the survivors in /status (src/node/identity/survivors.h), so
 * doctor reports the same finding whichever node it asks. */
#include <tools/doctor/cluster/doctor_survivors.h>

#include <base/encoding/text.h>
#include <base/limits.h>
#include <holdfast/client.h>
#include <node/node.h>
#include <node/situation.h>
#include <server/directory/directory_advice.h>
#include <tools/advice.h>
#include <tools/doctor/cluster/doctor_identity.h>
#include <tools/doctor/cluster/doctor_recovery.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* What doctor knows about a split into a new cluster and the survivors of an older one. */
struct sides {
    /* The survivor with the most data.  Witnesses store no data, so a witness is chosen only if all
     * survivors are witnesses. */
    const struct survivor *best;
    /* A survivor that still has a leader in the older cluster, or NULL. */
    const struct survivor *with_leader;
    bool new_cluster_has_leader;
    /* The names of all survivors except witnesses, separated by commas. */
    char names[MEMBERS_MAX * (NODE_NAME_MAX + 2)];
    const struct observed_node *new_node; /* A responding node of the new cluster, or NULL. */
};

static bool has_more_data(const struct survivor *a, const struct survivor *b)
{
    if (a->witness != b->witness)
        return b->witness;
    return doctor_is_better_to_recover(a->last, a->raft_addr, b->last, b->raft_addr);
}

static bool are_all_survivors_witnesses(const struct sides *sides)
{
    /* has_more_data ranks witnesses last, so `best` is a witness only if every survivor is. */
    return sides->best->witness;
}

static struct sides assess(const struct observed_cluster *cluster)
{
    struct sides found = { 0 };
    for (uint32_t i = 0; i < cluster->n_survivors; i++) {
        const struct survivor *survivor = &cluster->survivors[i];
        if (found.best == NULL || has_more_data(survivor, found.best))
            found.best = survivor;
        if (survivor->has_leader)
            found.with_leader = survivor;
        if (!survivor->witness)
            text_append(found.names, sizeof found.names, ", ", survivor->name);
        found.new_cluster_has_leader |= survivor->new_cluster_has_leader;
    }
    for (uint32_t i = 0; i < cluster->n_nodes && found.new_node == NULL; i++)
        if (cluster->nodes[i].knows_survivors && !cluster->nodes[i].is_survivor &&
            !cluster->nodes[i].witness)
            found.new_node = &cluster->nodes[i];
    return found;
}

/* Returns the advice for `survivor`, in `out`.  `join` is the address that nodes are to join. */
static const char *advise(char out[SITUATION_ADVICE_MAX], enum situation situation,
                          const struct sides *sides, const struct survivor *survivor,
                          const char *join)
{
    char export[HOLDFAST_URL_MAX + 100] = "";
    bool knows_path = survivor->data_dir[0] != '\0';
    char *aside = knows_path ? server_remote_aside_command(survivor->data_dir) : NULL;
    char *recover = knows_path ? server_tool_command("recover", survivor->data_dir) : NULL;
    if (sides->new_node != NULL)
        snprintf(export, sizeof export,
                 "(umask 077; set -C; holdfast export --only-endpoints --endpoints=%s "
                 ">new-cluster.keys)",
                 sides->new_node->url);
    out[0] = '\0';
    situation_append_advice(out, SITUATION_ADVICE_MAX, situation,
                            (struct blanks){ .node = survivor->name,
                                             .join = join,
                                             .aside = aside,
                                             .recover = recover,
                                             .export = export });
    free(aside);
    free(recover);
    return out;
}

/* Reports that a new, empty cluster at the addresses of an earlier one has elected a leader. */
static void report_displaced(struct report *report, const struct sides *sides)
{
    const struct survivor *best = sides->best, *member = sides->with_leader;
    char advice[SITUATION_ADVICE_MAX];
    if (member != NULL)
        problem(
            report, "cluster",
            advise(advice, SITUATION_TWO_AFTER_WIPE, sides, member, member->raft_addr),
            "alarm split: two clusters accept writes: the earlier one of %s at %s has the data, "
            "and a new one has formed without it at its voters' addresses, such as %s",
            member->name, member->raft_addr, member->new_cluster_addr);
    else if (are_all_survivors_witnesses(sides))
        problem(report, best->name,
                advise(advice, SITUATION_DISPLACED_WITNESS, sides, best, best->new_cluster_addr),
                "alarm split: this witness of an earlier cluster has no data, and a new cluster "
                "accepts writes at its voters' addresses, such as %s",
                best->new_cluster_addr);
    else
        problem(
            report, "cluster",
            advise(advice, SITUATION_DISPLACED_DATA, sides, best, best->raft_addr),
            "alarm split: the earlier cluster's data is on %s, without a leader, and %s at %s has "
            "the most of it, up to entry %" PRIu64 " of term %" PRIu64 "; a new cluster has formed "
            "without that data at its voters' addresses, such as %s, and may accept writes",
            sides->names, best->name, best->raft_addr, best->last.index, best->last.term,
            best->new_cluster_addr);
}

/* Reports a member that has kept its old data directory when the others were restored from a
 * backup. */
static void report_leftover(struct report *report, const struct sides *sides,
                            const struct survivor *survivor)
{
    char advice[SITUATION_ADVICE_MAX];
    enum situation situation =
        survivor->witness ? SITUATION_LEFTOVER_WITNESS : SITUATION_LEFTOVER_NODE;
    problem(report, survivor->name, advise(advice, situation, sides, survivor, NULL),
            "this %s at %s still has its data directory from before the restore, and refuses the "
            "restored nodes, such as %s",
            survivor->witness ? "witness" : "node", survivor->raft_addr,
            survivor->new_cluster_addr);
}

static bool is_talking_to_data_survivor(const struct observed_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->n_nodes; i++)
        if (cluster->nodes[i].is_survivor && !cluster->nodes[i].witness)
            return true;
    return false;
}

/* Looks for a witness that still has its old data directory, although all other members were just
 * restored from a backup.  Returns true, and fills *out, if there is one.
 *
 * A witness's Raft log records the id of each member's data directory.  A restore changes those
 * ids, so normally the witness notices the restore itself.  This function covers a witness that
 * stopped before it had recorded any ids to compare with. */
static bool find_unaware_witness(const struct observed_cluster *cluster, struct survivor *out)
{
    *out = (struct survivor){ 0 };
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        const struct observed_member *member = &cluster->members[i];
        const struct observed_node *node = doctor_node_of(cluster, member->id);
        if (node == NULL)
            return false;
        bool is_freshly_restored = node->bootstrapping && node->lineage.founded_ms != 0;
        /* After a restore, a witness should start with an empty log.  The restored cluster is still
         * forming, and has sent the witness no entries.  So a witness that has entries is left over
         * from the old cluster. */
        bool is_old_witness = node->witness && node->last.index > 0;
        if (is_old_witness) {
            out->witness = true;
            snprintf(out->name, sizeof out->name, "%s", node->name);
            snprintf(out->raft_addr, sizeof out->raft_addr, "%s", member->raft_addr);
        } else if (is_freshly_restored) {
            snprintf(out->new_cluster_addr, sizeof out->new_cluster_addr, "%s", member->raft_addr);
        } else {
            return false;
        }
    }
    return out->witness && out->new_cluster_addr[0] != '\0';
}

/* Checks for a half-done restore: the operator has restored a backup on some members, but the
 * others (the survivors) still have their old data directories.
 *
 * Reports each member in cluster->survivors, and advises how to finish the restore there.  Reports
 * nothing if one of the queried nodes is itself a survivor with data (not a witness): the later
 * checks cover that case.
 *
 * Returns true if it has reported the survivors and all are witnesses.  The report then explains
 * everything, and the caller skips its checks of each member. */
static bool check_partial_restore(struct report *report, const struct observed_cluster *cluster,
                                  const struct sides *sides)
{
    if (is_talking_to_data_survivor(cluster))
        return false; /* doctor_diagnose then checks the leader and each member. */
    for (uint32_t i = 0; i < cluster->n_survivors; i++)
        report_leftover(report, sides, &cluster->survivors[i]);
    return are_all_survivors_witnesses(sides);
}

bool doctor_check_survivors(struct report *report, const struct observed_cluster *cluster)
{
    const struct sides sides = assess(cluster);
    if (sides.best == NULL) {
        struct survivor witness;
        bool is_found = find_unaware_witness(cluster, &witness);
        if (is_found)
            report_leftover(report, &sides, &witness);
        return is_found;
    }
    if (sides.new_cluster_has_leader)
        report_displaced(report, &sides);
    if (sides.new_cluster_has_leader || sides.with_leader != NULL)
        return sides.with_leader == NULL;
    /* Some members still have an old cluster's data, others form a new cluster, and neither cluster
     * has a leader.  Assume that a backup was restored on only some of the members, which made them
     * a new cluster. */
    return check_partial_restore(report, cluster, &sides);
}
