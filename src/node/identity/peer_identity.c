/* peer_identity.c - checks that the sender of a message is the member that it claims to be.
 *
 * A node whose disk was wiped has forgotten its vote.  If it came back under its old member id, it
 * could vote twice in one term (pitfall B37 in tests/raft/pitfalls.md).  To prevent that, each
 * data directory has a random id, its *incarnation*.  The log records each member's incarnation, so
 * even a node that has never met the member can detect a new directory.
 *
 * The Raft core already ignores votes and acknowledgements from the wrong incarnation.  This file
 * also answers their sender with a *refusal*.  refusals.h says how the refused node reacts. */
#include <node/identity/peer_identity.h>

#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/log.h>
#include <node/identity/founding.h>
#include <node/identity/refusals.h>
#include <node/identity/split.h>
#include <node/shared/configs.h>
#include <node/shared/modes.h>
#include <node/shared/peers.h>
#include <node/situation.h>
#include <raft/raft.h>
#include <statemachine/statemachine_members.h>
#include <storage/directory_identity.h>
#include <wire/cluster_version.h>
#include <wire/configuration.h>
#include <wire/formats.h>
#include <wire/node_identity.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Refuses a member of the cluster that this node has left through `holdfast recover`.  The peer
 * logs the sentence, so the sentence calls this node by name. */
static void refuse_former(struct node *node, const struct envelope *envelope,
                          struct refusal *refusal)
{
    const struct identity *own = &node->config.identity;
    refusal_set(refusal, REFUSED_MAY_JOIN,
                "node %s has left the cluster %016" PRIx64 " by holdfast recover and formed the "
                "cluster %016" PRIx64,
                own->name, own->recovered_from, own->cluster);
    if (!peers_may_log(node, NULL))
        return;
    char *advice =
        situation_advice(SITUATION_CALLER_IS_FORMER, (struct blanks){ .join = own->raft_addr });
    log_recurring(LOG_LEVEL_WARN, SITUATIONS[SITUATION_CALLER_IS_FORMER].sentence,
                  "from=%016" PRIx64 " raft_addr=%s advice=\"%s\"", envelope->from,
                  envelope->raft_addr != NULL ? envelope->raft_addr : "", advice);
    free(advice);
}

static void list_members(const struct node *node, char *out, size_t size)
{
    const struct configuration *current = configs_current(node);
    out[0] = '\0';
    for (uint32_t i = 0; i < current->members.n; i++)
        text_append(out, size, ",", current->raft_addr[i]);
}

/* Returns true if the sender's incarnation differs from the one that the log records for the
 * sender. */
static bool has_other_incarnation(const struct node *node, const struct envelope *envelope)
{
    raft_incarnation recorded = configs_incarnation(node, envelope->from);
    return recorded != 0 && recorded != raft_incarnation_of(envelope->incarnation);
}

/* Returns true if the log's newest configuration lists `raft_addr` as the address of a voter other
 * than this node.  A sender that claims such an address may be that voter, restarted with another
 * data directory.
 *
 * This node's own address does not count.  A sender that claims this node's address is merely
 * misconfigured: for example, both nodes may call themselves "localhost". */
static bool is_logged_address_of_other_voter(const struct node *node, const char *raft_addr)
{
    const struct configuration *current = configs_current(node);
    for (uint32_t i = 0; raft_addr != NULL && i < current->members.n; i++)
        if (current->members.at[i].voter && current->members.at[i].id != node->config.identity.id &&
            strcmp(current->raft_addr[i], raft_addr) == 0)
            return true;
    return false;
}

/* Adds an unknown sender to the table of peers, and returns the new peer.  Returns NULL if the
 * sender cannot be added.
 *
 * Also greets the peer with an empty message.  This node may have lost its data directory, and with
 * it the list of members, without noticing.  In that case the peer refuses the greeting, because
 * the directory's random id has changed.  This node detects the loss from that refusal. */
static struct peer *add_unknown_peer(struct node *node, const struct envelope *envelope)
{
    struct peer *peer = NULL;
    if (envelope->raft_addr != NULL && envelope->from != node->config.identity.id)
        peer = peers_add(node, envelope->from, envelope->raft_addr);
    if (peer != NULL) {
        log_info("contacted by an unknown node", "peer=%016" PRIx64 " raft_addr=%s", peer->id,
                 peer->raft_addr);
        peers_greet(node, peer->id);
    }
    return peer;
}

/* Call for a sender that expects another node at this address.  If this node is founding a cluster,
 * or has founded one alone, it may be that node, after the loss of its disk.  So greet the sender,
 * whose refusal will say whether its cluster still lists this node. */
static void ask_if_still_listed(struct node *node, const struct envelope *envelope)
{
    if (!refusals_is_lone_founder(node) && !node->modes.listening)
        return;
    if (peers_find(node, envelope->from) != NULL)
        peers_greet(node, envelope->from);
    else
        add_unknown_peer(node, envelope);
}

static void refuse_cluster(struct node *node, const struct envelope *envelope,
                           struct refusal *refusal)
{
    const struct identity *own = &node->config.identity;
    ask_if_still_listed(node, envelope);
    /* The sender is in another cluster now, but it may be one of our members, restarted with a new
     * data directory.  Answer STILL_LISTED if either sign of that is present:
     *   - The sender has a member's id, but not that member's recorded data directory.
     *   - The sender runs at the address of one of our voters.
     * The sender will log the sentence, so "this node" in it means the sender. */
    if (has_other_incarnation(node, envelope) ||
        (!configs_bootstrapping(node) &&
         is_logged_address_of_other_voter(node, envelope->raft_addr))) {
        refusal_set(refusal, REFUSED_STILL_LISTED,
                    "the cluster %016" PRIx64 " still lists this node as a member; that is "
                    "expected only after holdfast recover or restore",
                    own->cluster);
        return;
    }
    if (own->recovered_from != 0 && envelope->cluster == own->recovered_from) {
        refuse_former(node, envelope, refusal);
        return;
    }
    char members[ERROR_TEXT_MAX / 2];
    list_members(node, members, sizeof members);
    refusal_set(refusal, REFUSED_OTHER,
                "node %s is in cluster %016" PRIx64
                " with the members %s; the refused node is in %016" PRIx64,
                own->name, own->cluster, members, envelope->cluster);
    if (configs_bootstrapping(node) && refusals_is_fresh_cluster_id(node, envelope->cluster)) {
        error_text_append(&refusal->why, ": %s", SITUATIONS[SITUATION_CALLER_IS_UNRESTORED].advice);
    } else if (node->leader != 0) { /* Advise joining only if this cluster is known to work. */
        refusal->kind = REFUSED_MAY_JOIN;
        char *advice =
            situation_advice(SITUATION_CALLER_MAY_JOIN, (struct blanks){ .join = own->raft_addr });
        error_text_append(&refusal->why, ": %s", advice);
        free(advice);
    } else {
        error_text_append(
            &refusal->why,
            ": one of the two has another cluster's data, or was started with other --peers");
    }
    if (peers_may_log(node, peers_find(node, envelope->from)))
        log_recurring(LOG_LEVEL_ERROR, "rejected a node that belongs to another cluster",
                      "from=%016" PRIx64 " its_cluster=%016" PRIx64 " own_cluster=%016" PRIx64
                      " own_members=%s",
                      envelope->from, envelope->cluster, own->cluster, members);
}

/* Returns true if a sender that is not a member may have been removed too long ago to be on record.
 * The sender may instead be so new that this node lacks its entry.  But a majority has that entry,
 * so such refusals do not stop it.  A node without a leader must listen to it: it may be the
 * leader. */
static bool may_be_forgotten(const struct node *node, const struct envelope *envelope)
{
    return statemachine_forgets_removals(node->sm) && !node_is_witness(node) && node->leader != 0 &&
           node->leader != envelope->from && !node_is_catching_up(node) &&
           !is_logged_address_of_other_voter(node, envelope->raft_addr);
}

/* If the sender was removed from the cluster, fills `refusal` and returns true. */
static bool refuse_removed(struct node *node, const struct envelope *envelope,
                           struct refusal *refusal)
{
    const struct peer *peer = peers_find(node, envelope->from);
    if (peer != NULL && peer->member)
        return false;
    enum removal cause = statemachine_removal(node->sm, envelope->from);
    if (cause == REMOVAL_FORGOTTEN && !may_be_forgotten(node, envelope))
        return false;
    /* The sender has a removed member's id, but may not be that member.  Suppose that voter B took
     * over the address of removed member A, and then lost its disk.  B has forgotten its own id,
     * and derives one from the address, which can yield A's id.  So reply to a sender at a current
     * voter's address that its data directory is the wrong one (REPLACED), not that it was
     * REMOVED. */
    bool may_be_wiped_voter = is_logged_address_of_other_voter(node, envelope->raft_addr);
    if (may_be_wiped_voter)
        refusal_set(refusal, REFUSED_REPLACED,
                    "the cluster knows the node at %s with another data directory",
                    envelope->raft_addr);
    else
        refusals_of_removal(node, cause, refusal);
    return true;
}

/* If the sender runs a Holdfast release that is too old for this one or for the cluster version,
 * fills `refusal` and returns true.
 *
 * The check uses the cluster version of the applied configuration, not the latest one in the log.
 * An entry that raises the version may still be uncommitted, and a leader that runs the older
 * release must be able to overwrite that entry. */
static bool refuse_outdated(const struct node *node, const struct envelope *envelope,
                            struct refusal *refusal)
{
    if (envelope->cluster_version < PEER_CLUSTER_VERSION_MIN) {
        refusal_set(refusal, REFUSED_OUTDATED,
                    "node %016" PRIx64 " " OUTDATED_PEER ": " OUTDATED_PEER_ADVICE, envelope->from);
        return true;
    }
    const struct config_at *applied = &node->configs->at[0];
    uint16_t version =
        applied->index != 0 ? applied->configuration.members.version : CLUSTER_VERSION_FIRST;
    if (envelope->cluster_version >= version)
        return false;
    refusal_set(
        refusal, REFUSED_OUTDATED,
        "the cluster version is %u, and the sender supports only %u: install the version that "
        "node %s runs, " PACKAGE_VERSION,
        version, envelope->cluster_version, node->config.identity.name);
    return true;
}

/* Returns true if `id` belonged to the previous member at this node's address.  For a while, peers
 * keep sending messages for that member to this node, and that is not an error.  Also returns true
 * if this node is not in the configuration yet, because it cannot know its predecessor until
 * then. */
static bool is_predecessor(const struct node *node, raft_id id)
{
    if (configuration_slot(configs_current(node), node->config.identity.id) < 0)
        return true;
    for (uint32_t i = 0; i < node->configs->n; i++) {
        const struct configuration *configuration = &node->configs->at[i].configuration;
        int slot = configuration_slot(configuration, id);
        if (slot >= 0 &&
            strcmp(configuration->raft_addr[slot], node->config.identity.raft_addr) == 0)
            return true;
    }
    return statemachine_was_removed(node->sm, id);
}

enum verdict identity_check(struct node *node, const struct envelope *envelope,
                            struct refusal *refusal)
{
    const struct identity *own = &node->config.identity;
    founding_on_message(node, envelope);
    if (envelope->cluster != own->cluster) {
        refuse_cluster(node, envelope, refusal);
        split_refuse(node, envelope, refusal);
        return VERDICT_REFUSED;
    }
    /* This check must come before the check of `envelope->to`.  A sender that was removed long ago
     * may use the id of an earlier member at this node's address, and must still learn of its
     * removal. */
    if (refuse_removed(node, envelope, refusal))
        return VERDICT_REFUSED;
    if (envelope->to != own->id) {
        ask_if_still_listed(node, envelope);
        refusal_set(refusal, REFUSED_OTHER, "this is node %s (%016" PRIx64 "), not %016" PRIx64,
                    own->name, own->id, envelope->to);
        return is_predecessor(node, envelope->to) ? VERDICT_RETRY_LATER : VERDICT_REFUSED;
    }
    if (envelope->from == own->id) {
        refusal_set(refusal, REFUSED_OTHER, "the sender has the id of this node");
        return VERDICT_REFUSED;
    }
    /* Accept a sender even if it is missing from our configuration.  The sender may be the leader
     * of a later configuration (Raft thesis, section 4.1).  It may also be a removed member, but
     * Raft tolerates messages from removed members (case B10 in tests/raft/pitfalls.md). */
    struct peer *peer = peers_find(node, envelope->from);
    if (peer == NULL)
        peer = add_unknown_peer(node, envelope);
    if (peer == NULL) {
        refusal_set(refusal, REFUSED_OTHER, "node %016" PRIx64 " is not a member", envelope->from);
        return envelope->raft_addr == NULL ? VERDICT_REFUSED : VERDICT_RETRY_LATER;
    }
    peer->last_ms = node_now(node);
    peer->cluster_version = envelope->cluster_version;
    if (refuse_outdated(node, envelope, refusal))
        return VERDICT_REFUSED;
    if (has_other_incarnation(node, envelope)) {
        refusal_set(refusal, REFUSED_REPLACED,
                    "the cluster knows the node at %s with another data directory; with an empty "
                    "one it could vote twice",
                    peer->raft_addr);
        if (peers_may_log(node, peer))
            log_recurring(LOG_LEVEL_ERROR,
                          "a peer came back with another data directory and is refused",
                          "peer=%016" PRIx64 " raft_addr=%s", peer->id, peer->raft_addr);
        return VERDICT_REFUSED;
    }
    if (envelope->raft_addr != NULL)
        peers_note_address(node, peer, envelope->raft_addr);
    peer->last_contact_ms = peer->last_ms;
    return VERDICT_ACCEPTED;
}
