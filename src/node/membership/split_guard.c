/* split_guard.c - notices a superseded cluster from both sides, and stops its members. */
#include "split_guard.h"

#include "../peers.h"
#include "../replication/log_writer.h"
#include "configs.h"

#include <inttypes.h>
#include <stdio.h>

static const char LINEAGE_WORD[] = "; lineage ";

struct split {
    uint64_t started_ms;
    struct other_cluster other; /* the latest */
    uint64_t other_ms;          /* when it was last heard of; 0: never */
    /* A newer cluster has answered here since this node last had a leader; "": none has. */
    char superseded_at[ADDRESS_MAX + 1];
    bool stopping;
};

static void note_other(struct node *node, const char *raft_addr, bool is_newer)
{
    struct split *split = node->split;
    split->other.is_newer = is_newer;
    snprintf(split->other.raft_addr, sizeof split->other.raft_addr, "%s", raft_addr);
    split->other_ms = node_now(node);
}

/* The report ends at once when a member of this cluster runs at that address again. */
const struct other_cluster *split_other_cluster(const struct node *node)
{
    const struct split *split = node->split;
    if (split->other_ms == 0 || node_now(node) >= split->other_ms + REFUSAL_VALID_MS)
        return NULL;
    for (const struct peer *peer = node->peers; peer != node->peers + node->n_peers; peer++)
        if (peer->last_contact_ms > split->other_ms &&
            strcmp(peer->raft_addr, split->other.raft_addr) == 0)
            return NULL;
    return &split->other;
}

/* ---- the new cluster */

/* A restored cluster supersedes nothing while it waits for its first members. */
void split_refuse(struct node *node, const struct envelope *envelope, char *why)
{
    const struct lineage *lineage = &node->config.identity.lineage;
    if (lineage->founded_ms == 0 || configs_bootstrapping(node))
        return;
    size_t size = min_u64(strlen(why), REFUSAL_MAX - sizeof LINEAGE_WORD - LINEAGE_TEXT_MAX);
    lineage_text(*lineage, stpcpy(why + size, LINEAGE_WORD));
    const struct other_cluster *known = split_other_cluster(node);
    if (envelope->raft_addr != NULL && (known == NULL || !known->is_newer))
        note_other(node, envelope->raft_addr, false);
}

/* ---- the old cluster */

/* An address that the peer has only advertised may be that of a copy of its data directory. */
static bool is_voter_at_configured_address(const struct node *node, const struct peer *peer)
{
    const struct configuration *current = configs_current(node);
    struct member_info announced[MEMBERS_MAX];
    if (!configs_is_voter(node, peer->id))
        return false;
    for (uint32_t i = statemachine_members(node->sm, announced); i-- > 0;)
        if (announced[i].id == peer->id)
            return slice_equal(announced[i].raft_addr, slice_text(peer->raft_addr));
    return strcmp(current->raft_addr[configuration_slot(current, peer->id)], peer->raft_addr) == 0;
}

static bool names_newer_cluster(const struct identity *own, const char *why)
{
    const char *last = strrchr(why, ';');
    struct lineage theirs;
    return last != NULL && slice_has_prefix(slice_text(last), slice_text(LINEAGE_WORD)) &&
           lineage_parse(last + strlen(LINEAGE_WORD), &theirs) &&
           lineage_supersedes(theirs, identity_lineage(own));
}

void split_on_refused(struct node *node, raft_id by, const char *why)
{
    struct split *split = node->split;
    const struct peer *peer = peers_find(node, by);
    if (peer == NULL || configs_bootstrapping(node) ||
        !is_voter_at_configured_address(node, peer) ||
        !names_newer_cluster(&node->config.identity, why))
        return;
    const struct other_cluster *known = split_other_cluster(node);
    if (known == NULL || !known->is_newer)
        log_error("a cluster that was recovered or restored from this one runs at a voter's "
                  "address; without a leader this node stops",
                  "raft_addr=%s see=\"holdfast doctor\"", peer->raft_addr);
    note_other(node, peer->raft_addr, true);
    memcpy(split->superseded_at, peer->raft_addr, sizeof split->superseded_at);
    split_run(node);
}

/* A node that has just lost its leader votes as usual, so that production survives a failover
 * during a drill.  Reports to the peers make this run once a second. */
void split_run(struct node *node)
{
    struct split *split = node->split;
    if (split->superseded_at[0] == '\0' || split->stopping)
        return;
    if (node->leader != 0) {
        split->superseded_at[0] = '\0';
        node->abstains = false;
        return;
    }
    uint64_t leaderless_ms = max_u64(node->leader_lost_ms, split->started_ms);
    split->stopping = node_now(node) >= leaderless_ms + node_election_ms(node);
    node->abstains = split->stopping || node->leader_lost_ms == 0;
    if (split->stopping)
        log_writer_save_row(node, SUPERSEDED_ROW, split->superseded_at);
}

void split_saved(struct node *node, const struct log_job *job)
{
    const char *raft_addr = log_writer_saved_row(job, SUPERSEDED_ROW);
    if (raft_addr != NULL)
        node->host.superseded(node->host.arg, raft_addr);
}

void split_start(struct node *node)
{
    char raft_addr[META_TEXT_MAX];
    node->split = memory_new(sizeof *node->split);
    node->split->started_ms = node_now(node);
    if (node->log->ops->meta_get(node->log, SUPERSEDED_ROW, raft_addr) != OK ||
        raft_addr[0] == '\0')
        return;
    node->abstains = node->split->stopping = true;
    node->host.superseded(node->host.arg, raft_addr);
}
