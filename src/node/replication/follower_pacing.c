/* follower_pacing.c - chooses the followers that get new entries immediately.
 *
 * An entry is committed once a majority has it.  So the leader chooses just enough of the fastest
 * followers for a majority, and sends new entries to them immediately.  Entries for the other
 * followers are delayed by up to config.linger_ms, so that several entries share one message and
 * one disk flush.
 *
 * Example: in a cluster of three, the leader and one follower are a majority.  If follower B
 * acknowledges in 1 ms and follower C in 3 ms, B gets each entry at once, and C gets batches.
 *
 * The choice affects latency only.  If B turns slow, one or two commits take linger_ms longer, and
 * then C takes B's place. */
#include <node/replication/follower_pacing.h>

#include <base/arithmetic.h>
#include <base/err.h>
#include <node/shared/configs.h>
#include <node/shared/moving_average.h>
#include <peer/peer.h>
#include <wire/command/command_result.h>
#include <wire/configuration.h>
#include <wire/frame/frame.h>

/* A follower that is more than this many entries behind the leader is not keeping up. */
enum { LAG_MAX = 16 * 1024 };

void pacing_sent(struct node *node, struct peer *peer, raft_index last)
{
    if (peer->pace.timed != 0)
        return;
    peer->pace.timed = last;
    peer->pace.since_us = node_now_us(node);
}

static void set_linger(struct node *node, struct peer *peer, uint32_t linger_ms)
{
    if (peer->pace.linger_ms == linger_ms)
        return;
    peer->pace.linger_ms = linger_ms;
    node->network->ops->linger(node->network, peer->id, linger_ms);
}

static bool keeps_up(const struct node *node, const struct raft_progress *progress)
{
    return !progress->witness && !progress->probing && !progress->snapshot &&
           progress->match + LAG_MAX >= raft_last_index(node->raft);
}

/* Returns how many followers must acknowledge an entry to commit it.  The leader may delay its
 * appends to the remaining followers.  Returns UINT32_MAX, so that no follower is delayed, during a
 * joint configuration or if the leader is not a voter. */
static uint32_t followers_needed(const struct node *node)
{
    const struct configuration *current = configs_current(node);
    bool is_voter = configs_is_voter(node, node->config.identity.id);
    return current->members.joint || !is_voter ? UINT32_MAX : configs_voters(current) / 2;
}

/* Returns the follower's average time to acknowledge an append.  If an append has already been
 * waiting for longer, returns that wait instead.  Returns UINT64_MAX if the follower is
 * unreachable, or does not keep up with the log. */
static uint64_t delay_us(struct node *node, const struct raft_progress *member)
{
    const struct peer *peer = peers_find(node, member->id);
    if (peer == NULL || peer->silent || !keeps_up(node, member))
        return UINT64_MAX;
    uint64_t waiting = peer->pace.timed != 0 ? node_now_us(node) - peer->pace.since_us : 0;
    return max_u64(waiting, peer->pace.ack_us);
}

/* Returns how many voters acknowledge faster than members[i]. Of two with the same delay, the
 * earlier one in the array counts as faster. */
static uint32_t rank(const struct raft_progress *members, const uint64_t *delays, uint32_t n,
                     uint32_t i)
{
    uint32_t quicker = 0;
    for (uint32_t j = 0; j < n; j++) {
        bool is_quicker = delays[j] < delays[i] || (delays[j] == delays[i] && j < i);
        if (members[j].voter && is_quicker)
            quicker++;
    }
    return quicker;
}

static void rank_followers(struct node *node)
{
    struct raft_progress members[RAFT_MEMBERS_MAX];
    uint64_t delays[RAFT_MEMBERS_MAX];
    uint32_t n = raft_progress(node->raft, members);
    uint32_t needed = followers_needed(node);
    for (uint32_t i = 0; i < n; i++)
        delays[i] = delay_us(node, &members[i]);
    for (uint32_t i = 0; i < n; i++) {
        struct peer *peer = peers_find(node, members[i].id);
        if (peer == NULL)
            continue;
        bool quick =
            needed == UINT32_MAX || (members[i].voter && rank(members, delays, n, i) < needed);
        bool waits = !quick && delays[i] != UINT64_MAX;
        set_linger(node, peer, waits ? node->config.linger_ms : 0);
    }
}

void pacing_acknowledged(struct node *node, const struct raft_msg *msg)
{
    struct peer *peer = peers_find(node, msg->from);
    if (peer == NULL || node->role != RAFT_LEADER || !msg->append_reply.ok ||
        peer->pace.timed == 0 || msg->append_reply.match < peer->pace.timed)
        return;
    peer->pace.ack_us = moving_average(peer->pace.ack_us, node_now_us(node) - peer->pace.since_us);
    peer->pace.timed = 0;
    rank_followers(node);
}

void pacing_reset(struct node *node, struct peer *peer)
{
    peer->pace.timed = 0;
    peer->pace.ack_us = 0;
    set_linger(node, peer, 0);
}

void pacing_flush(struct node *node, raft_id id)
{
    struct peer *peer = peers_find(node, id);
    if (peer == NULL || peer->pace.linger_ms == 0)
        return;
    node->network->ops->linger(node->network, id, 0);
    node->network->ops->linger(node->network, id, peer->pace.linger_ms);
}

bool pacing_is_immediate(struct node *node, raft_id id)
{
    const struct peer *peer = peers_find(node, id);
    return peer == NULL || peer->pace.linger_ms == 0;
}
