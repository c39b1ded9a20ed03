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
#include <node/node.h>
#include <server/directory/directory_advice.h>
#include <tools/doctor/cluster/doctor_identity.h>
#include <tools/doctor/cluster/doctor_recovery.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { ADVICE_MAX = 4096 };

/* What doctor knows about a split into a new cluster and the survivors of an older one. */
struct situation {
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

static bool are_all_survivors_witnesses(const struct situation *situation)
{
    /* has_more_data ranks witnesses last, so `best` is a witness only if every survivor is. */
    return situation->best->witness;
}

static struct situation assess(const struct observed_cluster *cluster)
{
    struct situation found = { 0 };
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

/* ---- Each of these functions appends a piece of advice to `advice`, which has ADVICE_MAX bytes.
 */

static void add_text(char *advice, const char *text)
{
    text_append(advice, ADVICE_MAX, "", text);
}

/* Takes ownership of `command`. */
static void add_command(char *advice, char *command)
{
    add_text(advice, "`");
    add_text(advice, command);
    add_text(advice, "`");
    free(command);
}

static void add_export(char *advice, const struct situation *situation)
{
    add_text(advice, "save what was written to the new cluster");
    if (situation->new_node == NULL) {
        add_text(advice, " with holdfast export");
        return;
    }
    add_text(advice, " with `(umask 077; set -C; holdfast export --only-endpoints --endpoints=");
    add_text(advice, situation->new_node->url);
    add_text(advice, " >new-cluster.keys)`");
}

static void add_recover(char *advice, const struct survivor *survivor)
{
    if (survivor->data_dir[0] == '\0')
        add_text(advice, "holdfast recover with its flags");
    else
        add_command(advice, server_tool_command("recover", survivor->data_dir));
}

static void add_join(char *advice, const char *raft_addr)
{
    add_text(advice, "`--join=");
    add_text(advice, raft_addr);
    add_text(advice, "` instead of --peers");
}

static void add_move_aside(char *advice, const struct survivor *survivor)
{
    add_text(advice, "stop it, move its data directory away");
    if (survivor->data_dir[0] == '\0')
        return;
    add_text(advice, " with ");
    add_command(advice, server_remote_aside_command(survivor->data_dir));
}

/* Reports that a new, empty cluster has formed at the addresses of an earlier cluster, and has
 * elected a leader.  The survivors still have the data, but they have no leader. */
static void report_displaced_data(struct report *report, const struct situation *situation)
{
    const struct survivor *best = situation->best;
    char advice[ADVICE_MAX] = "stop the clients, keep the survivors' directories, and ";
    add_export(advice, situation);
    add_text(advice,
             "; if the new cluster's nodes still have their earlier directories, restart "
             "them with those, which loses nothing; otherwise start any other survivors and "
             "ask doctor again, then stop all nodes of both clusters, and on ");
    add_text(advice, best->name);
    add_text(advice, " alone run ");
    add_recover(advice, best);
    add_text(advice, ", which gives up the writes that it never received; start it, and then each "
                     "other node with its data directory moved aside and ");
    add_join(advice, best->raft_addr);
    add_text(advice,
             "; if the new cluster is intended, join the survivors to it in that way instead");
    add_text(advice, "; a backup may have more: before it asks you to confirm, recover prints the "
                     "command that compares them");
    problem(report, "cluster", advice,
            "alarm split: the earlier cluster's data is on %s, without a leader, and %s at %s has "
            "the most of it, up to entry %" PRIu64 " of term %" PRIu64 "; a new cluster has formed "
            "without that data at its voters' addresses, such as %s, and may accept writes",
            situation->names, best->name, best->raft_addr, best->last.index, best->last.term,
            best->new_cluster_addr);
}

static void report_displaced_witness(struct report *report, const struct situation *situation)
{
    const struct survivor *witness = situation->best;
    char advice[ADVICE_MAX] =
        "if the new cluster lacks keys, stop the clients, and start the earlier "
        "cluster's nodes with their data, or restore a backup; to give the "
        "witness to the new cluster instead, ";
    add_move_aside(advice, witness);
    add_text(advice, ", and start it with ");
    add_join(advice, witness->new_cluster_addr);
    problem(report, witness->name, advice,
            "alarm split: this witness of an earlier cluster has no data, and a new cluster "
            "accepts writes at its voters' addresses, such as %s",
            witness->new_cluster_addr);
}

static void report_both_serving(struct report *report, const struct situation *situation)
{
    const struct survivor *member = situation->with_leader;
    char advice[ADVICE_MAX] = "send all clients to the earlier cluster, and ";
    add_export(advice, situation);
    add_text(advice, "; then stop all nodes of the new cluster, and start each with its data "
                     "directory moved aside, --replace with its name, and ");
    add_join(advice, member->raft_addr);
    add_text(advice, "; if that address was given away on purpose, remove its member from the "
                     "earlier cluster instead");
    problem(report, "cluster", advice,
            "alarm split: two clusters accept writes: the earlier one of %s at %s has the data, "
            "and a new one has formed without it at its voters' addresses, such as %s",
            member->name, member->raft_addr, member->new_cluster_addr);
}

/* Reports a member that has kept its old data directory when the others were restored from a
 * backup. */
static void report_leftover(struct report *report, const struct survivor *survivor)
{
    char advice[ADVICE_MAX] = "to finish the restore, ";
    add_move_aside(advice, survivor);
    add_text(advice,
             survivor->witness
                 ? ", and start it again with the same --peers as the others"
                 : ", and restore the same backup there too: holdfast restore FILE, then its "
                   "flags");
    add_text(advice, "; to keep the earlier cluster, start the restored nodes with their old data "
                     "directories instead");
    problem(report, survivor->name, advice,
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
                                  const struct situation *situation)
{
    if (is_talking_to_data_survivor(cluster))
        return false; /* doctor_diagnose then checks the leader and each member. */
    for (uint32_t i = 0; i < cluster->n_survivors; i++)
        report_leftover(report, &cluster->survivors[i]);
    return are_all_survivors_witnesses(situation);
}

bool doctor_check_survivors(struct report *report, const struct observed_cluster *cluster)
{
    const struct situation situation = assess(cluster);
    if (situation.best == NULL) {
        struct survivor witness;
        bool is_found = find_unaware_witness(cluster, &witness);
        if (is_found)
            report_leftover(report, &witness);
        return is_found;
    }
    if (situation.with_leader != NULL) {
        if (situation.new_cluster_has_leader)
            report_both_serving(report, &situation);
        return false;
    }
    if (situation.new_cluster_has_leader) {
        if (are_all_survivors_witnesses(&situation))
            report_displaced_witness(report, &situation);
        else
            report_displaced_data(report, &situation);
        return true;
    }
    /* Some members still have an old cluster's data, others form a new cluster, and neither cluster
     * has a leader.  Assume that a backup was restored on only some of the members, which made them
     * a new cluster. */
    return check_partial_restore(report, cluster, &situation);
}
