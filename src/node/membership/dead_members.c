/* dead_members.c - the rules for replacing and removing dead members. */
#include <node/membership/dead_members.h>

bool dead_is_dead(const struct dead_facts *facts, const struct member_facts *member)
{
    return facts->dead_after_ms != 0 && member->down_ms >= facts->dead_after_ms &&
           !member->has_never_joined;
}

/* Returns true if a learner was asked to replace the member `id`, and that learner is up.  The
 * promotion of the learner will remove the member. */
static bool is_being_replaced(const struct dead_facts *facts, raft_id id)
{
    for (const struct member_facts *at = facts->at; at < facts->at + facts->n; at++) {
        bool is_up = !at->has_never_joined && at->down_ms == 0;
        if (at->replaces == id && is_up)
            return true;
    }
    return false;
}

/* Returns a learner that can take the place of `voter` now, or 0.  Either both or neither must be a
 * witness, so that the number of copies of the data stays the same. */
static raft_id find_successor(const struct dead_facts *facts, const struct member_facts *voter)
{
    for (const struct member_facts *at = facts->at; at < facts->at + facts->n; at++)
        if (at->is_ready && at->replaces == 0 && at->is_witness == voter->is_witness)
            return at->id;
    return 0;
}

static bool has_spare_voter(const struct dead_facts *facts)
{
    uint32_t voters = 0;
    for (uint32_t i = 0; i < facts->n; i++)
        if (facts->at[i].is_voter)
            voters++;
    return voters > facts->min_voters;
}

static struct dead_decision decide_for(const struct dead_facts *facts,
                                       const struct member_facts *member)
{
    if (!dead_is_dead(facts, member) || is_being_replaced(facts, member->id))
        return (struct dead_decision){ DEAD_NONE, 0, 0 };
    if (!member->is_voter)
        return (struct dead_decision){ DEAD_REMOVE, member->id, 0 };
    raft_id successor = find_successor(facts, member);
    if (successor != 0)
        return (struct dead_decision){ DEAD_REPLACE, member->id, successor };
    return (struct dead_decision){ has_spare_voter(facts) ? DEAD_REMOVE : DEAD_KEEP, member->id,
                                   0 };
}

static bool changes_members(struct dead_decision decision)
{
    return decision.action == DEAD_REMOVE || decision.action == DEAD_REPLACE;
}

struct dead_decision dead_decide(const struct dead_facts *facts)
{
    struct dead_decision best = { DEAD_NONE, 0, 0 };
    uint64_t best_down_ms = 0;
    for (const struct member_facts *at = facts->at; at < facts->at + facts->n; at++) {
        struct dead_decision decision = decide_for(facts, at);
        bool is_better = changes_members(decision) == changes_members(best)
                             ? at->down_ms > best_down_ms
                             : changes_members(decision);
        if (decision.action != DEAD_NONE && is_better) {
            best = decision;
            best_down_ms = at->down_ms;
        }
    }
    return best;
}
