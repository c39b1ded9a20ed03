/* roster.c - keeps a witness's roster up to date.  A witness cannot apply membership changes, so
 * the roster is copied from the leader's applied state into the witness's state, which is otherwise
 * empty. */
#include <node/shared/roster.h>

#include <node/shared/configs.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_members.h>
#include <wire/checksum.h>

uint64_t roster_checksum(const struct node *node)
{
    struct blob *roster = statemachine_roster(node->sm);
    uint64_t sum = roster != NULL ? checksum(0, blob_slice(roster)) : 0;
    blob_unref(roster);
    return sum;
}

struct blob *roster_for(const struct node *node, const struct member_report *report)
{
    bool is_current =
        node->role == RAFT_LEADER && statemachine_applied_term(node->sm) == node->term;
    if (!report->witness || !is_current || report->roster_checksum == roster_checksum(node))
        return NULL;
    return statemachine_roster(node->sm);
}

void roster_adopt(struct node *node, raft_id from, struct slice roster)
{
    if (!node_is_witness(node) || from != node->leader ||
        !statemachine_adopt_roster(node->sm, roster))
        return;
    configs_installed(node);
    node_wake(node);
}
