/* upgrade.c - plans the change that finalizes an upgrade: it raises the cluster version to the
 * highest that all members support.  Each member states that in every envelope.
 *
 * No check can stop a member from going back to the old program a moment later.  Such a member
 * stores no entry of the new version (inbox.c), so it cannot lead once one is committed, and the
 * others then refuse it (peer_identity.c). */
#include "membership.h"

#include <holdfast/text.h>

#include "../peers.h"
#include "configs.h"

#include <stdio.h>

enum err plan_finalize(struct node *node, struct plan *plan, uint64_t asked_ms,
                       bool *awaits_answers)
{
    static struct node_member members[MEMBERS_MAX];
    uint16_t current = configs_current(node)->members.version, lowest = UINT16_MAX, highest = 0;
    char outdated[CHANGE_WHY_MAX - 40] = "", text[ADDRESS_MAX + 40];
    uint32_t n = node_members(node, members);
    *awaits_answers = false;
    for (const struct node_member *at = members; at < members + n; at++) {
        const struct peer *peer = peers_find(node, at->id);
        uint16_t supported = peers_supported_version(node, at->id);
        /* An earlier message may be from a program that has been replaced since. */
        bool has_answered = at->id == node->config.identity.id ||
                            (peer != NULL && peer->last_contact_ms > asked_ms);
        const char *name = at->name[0] != '\0' ? at->name : at->raft_addr;
        lowest = (uint16_t)min_u64(lowest, has_answered ? supported : 0);
        highest = (uint16_t)max_u64(highest, supported);
        *awaits_answers |= !has_answered;
        if (has_answered)
            snprintf(text, sizeof text, "%s supports only %u", name, supported);
        else
            snprintf(text, sizeof text, "%s does not answer", name);
        if (!has_answered || supported <= current)
            text_append(outdated, sizeof outdated, ", ", text);
    }
    plan_init(node, plan);
    plan->satisfied = highest <= current;
    if (lowest > current)
        plan->to.members.version = lowest;
    if (lowest > current || plan->satisfied)
        return OK;
    snprintf(plan->why, sizeof plan->why, "the cluster version stays %u: %s", current, outdated);
    return ERR_MEMBER_OUTDATED;
}
