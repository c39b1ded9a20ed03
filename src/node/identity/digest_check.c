/* digest_check.c - verifies that all nodes hold the same data, by comparing hashes (digests) of
 * their states.  The Raft core is not involved.
 *
 * In each *round*, the leader asks every node, including itself, for the digest of its state at one
 * log index.  Each node replies once it has applied that entry.  A digest that a majority of the
 * voters reports is the *agreed* digest.  The leader sends the agreed digest to the nodes, and each
 * node compares it with its own.
 *
 * A node whose own digest differs stops serving.  But the leader may be faulty and have sent a
 * wrong digest, so the node asks the other followers for theirs.  If the leader and the followers
 * that confirm the leader's digest form a majority, the node marks itself as diverged.  Otherwise
 * the node resumes serving once a leader sends an agreed digest that matches the node's own.
 *
 * A diverged node neither serves clients nor leads until it is replaced, even after a restart.  Its
 * digests no longer count, but its Raft vote does.
 *
 * If a majority replies but no digest has a majority, all nodes that replied stop serving.  The
 * leader keeps asking, so that a returning member can break the tie. */
#include <node/identity/digest_check.h>

#include <base/log.h>
#include <node/shared/configs.h>
#include <node/shared/modes.h>
#include <node/shared/peers.h>
#include <peer/peer.h>
#include <statemachine/statemachine.h>

#include <inttypes.h>
#include <string.h>

enum {
    /* The state's digest is remembered for this many of the last applied entries. */
    NEWEST_MAX = 1024,
    /* A digest that a peer has asked for is saved separately, so that it is still known when its
     * entry is no longer among the last NEWEST_MAX.  The node keeps this many of those digests, the
     * most recent ones. */
    ASKED_MAX = 8,
    /* The leader starts a new round of comparing digests when the current round is this many
     * election timeouts old.  If the log has grown, it starts one sooner: once a majority has
     * agreed on a digest, or a member has replied that it cannot supply one. */
    ROUND_TIMEOUTS = 10,
};

struct digest_sample {
    raft_index index; /* The index of a log entry, or 0 if this sample is unused. */
    uint64_t digest;  /* The hash of the state after the entry `index` was applied. */
};

struct digests {
    /* The digest after entry i is at newest[i % NEWEST_MAX]. */
    struct digest_sample newest[NEWEST_MAX];
    struct digest_sample asked[ASKED_MAX];
    uint32_t n_asked;
    /* The latest digest that a majority of the voters has reported, as far as this node knows. */
    struct digest_sample agreed;
    /* True if this node determined `agreed` itself, by counting the replies as leader.  False if it
     * only received `agreed` from a leader, which may be faulty. */
    bool is_agreed_firsthand;
    /* If the leader sends a digest that differs from this node's, this node asks the other members
     * for theirs, in case the leader is wrong.  `verification_request` is the id of that request,
     * or 0 if there is none.  `leaders` is the digest that the leader sent. */
    uint64_t verification_request;
    struct digest_sample leaders;

    /* The current round, which compares the digests at the log index `index`.  `round` is the id of
     * the leader's request, and `round_term` is the leader's term. */
    uint64_t round;
    raft_term round_term;
    raft_index index;
    /* On a follower, the leader that is waiting for this node's digest at `index`, or 0 if none is.
     * The follower replies once it has applied that entry. */
    raft_id waiting_leader;
    /* On the leader, the time at which the current round began. */
    uint64_t round_ms;
    uint64_t due_ms; /* On the leader, when to ask the members for their digests again. */
    /* On the leader, true if a majority has reported the same digest in this round. */
    bool decided;
    /* On the leader, true if a majority of the nodes has reported a digest, but no majority agrees
     * on the same digest. */
    bool undecided;
    /* On the leader, true if a member was asked for its digest in this round, and replied that it
     * cannot supply one.  This round may then never reach a result, so the leader may start the
     * next round before this one times out. */
    bool has_failed_reply;
    /* True if digest_run has one of these events to process:
     *   - This node has found that its data differs from the majority's, or matches again.
     *   - This node is the leader, and its own digest for the current round is ready.
     * digest_run clears the flag. */
    bool changed;
};

/* ---- the digests of this node's recent states */

/* Sets *out to the digest of this node's state just after it applied the entry `index`.  Returns
 * false if that entry is not applied yet, or if the digest is no longer remembered. */
static bool digest_at(const struct node *node, raft_index index, uint64_t *out)
{
    const struct digests *d = node->digests;
    const struct digest_sample *sample = &d->newest[index % NEWEST_MAX];
    for (uint32_t i = 0; i < ASKED_MAX && sample->index != index; i++)
        if (d->asked[i].index == index)
            sample = &d->asked[i];
    *out = sample->digest;
    return index > 0 && sample->index == index;
}

/* Saves this node's digest at `index`, the log index that the leader has asked about.  The node
 * later compares it with the majority's digest.  The copy in the ring buffer `d->newest` is not
 * enough, because under load it may be overwritten before that comparison. */
static void remember_digest(struct node *node, raft_index index, uint64_t digest)
{
    struct digests *d = node->digests;
    d->asked[d->n_asked % ASKED_MAX] = (struct digest_sample){ index, digest };
    d->n_asked++;
}

/* ---- recording whether this node's data differs */

static void set_divergence(struct node *node, enum state_divergence divergence, raft_index index)
{
    if (statemachine_divergence(node->sm) == divergence ||
        statemachine_divergence(node->sm) == DIVERGENCE_CONFIRMED)
        return;
    log_info("compared this node's data with the other members'",
             "index=%" PRIu64 " agreed=%016" PRIx64 " applied=%" PRIu64 " digest=%016" PRIx64,
             index, node->digests->agreed.digest, statemachine_applied(node->sm),
             statemachine_digest(node->sm));
    statemachine_set_divergence(node->sm, divergence, index);
    node->digests->changed = true;
    node_wake(node);
}

void digest_contradicted(struct node *node, raft_index index)
{
    set_divergence(node, DIVERGENCE_UNDECIDED, index);
}

/* ---- asking the other members whether the leader is right that this node's data differs */

static void count_confirmations(struct node *node)
{
    struct digests *d = node->digests;
    uint32_t voters = configs_data_voters(configs_current(node));
    uint32_t agree = 0;
    for (uint32_t i = 0; i < node->n_peers; i++)
        if (node->peers[i].digest.confirms && configs_is_voter(node, node->peers[i].id))
            agree++;
    if (agree <= voters / 2)
        return;
    d->verification_request = 0;
    set_divergence(node, DIVERGENCE_CONFIRMED, d->leaders.index);
}

static void verify_leaders_digest(struct node *node)
{
    struct digests *d = node->digests;
    struct frame frame = { .type = FRAME_DIGEST, .request = ++node->next_request };
    frame.digest.term = node->term;
    frame.digest.index = d->agreed.index;
    d->verification_request = frame.request;
    d->leaders = d->agreed;
    set_divergence(node, DIVERGENCE_UNDECIDED, d->agreed.index);
    for (uint32_t i = 0; i < node->n_peers; i++) {
        struct peer *peer = &node->peers[i];
        peer->digest.confirms = peer->id == node->leader;
        if (peer->member && !peer->witness && !peer->digest.confirms)
            peers_send(node, peer->id, LANE_CONTROL, &frame);
    }
    count_confirmations(node);
}

/* Compares this node's digest of its data with the digest that a majority has reported, and records
 * whether the node has diverged.  Does nothing if the node has no digest for the same log index. */
static void compare_with_agreed(struct node *node)
{
    const struct digest_sample *agreed = &node->digests->agreed;
    uint64_t own;
    if (!digest_at(node, agreed->index, &own))
        return;
    if (own != agreed->digest) {
        if (node->digests->is_agreed_firsthand)
            set_divergence(node, DIVERGENCE_CONFIRMED, agreed->index);
        else if (statemachine_divergence(node->sm) != DIVERGENCE_CONFIRMED)
            verify_leaders_digest(node);
        return;
    }
    node->stats.digests_agreed++;
    if (agreed->index >= statemachine_divergence_index(node->sm))
        set_divergence(node, DIVERGENCE_NONE, agreed->index);
}

/* ---- the leader asks the members for their digests */

static void send_request(struct node *node, const struct peer *peer)
{
    const struct digests *d = node->digests;
    struct frame frame = { .type = FRAME_DIGEST, .request = d->round };
    frame.digest.term = node->term;
    frame.digest.index = d->index;
    frame.digest.agreed_index = d->agreed.index;
    frame.digest.agreed = d->agreed.digest;
    frame.digest.undecided = d->undecided;
    peers_send(node, peer->id, LANE_CONTROL, &frame);
}

static bool has_sent_digest(const struct peer *peer)
{
    return peer->digest.answered && peer->digest.answer == DIGEST_KNOWN;
}

static void log_diverged_peer(struct peer *peer, raft_index index)
{
    if (!peer->digest.logged)
        log_error("a member's data differs from the majority's; it serves no clients until it is "
                  "replaced",
                  "member=%s index=%" PRIu64, peer->raft_addr, index);
    peer->digest.logged = true;
}

static void log_agreeing_peer(struct peer *peer, raft_index index)
{
    if (peer->digest.logged)
        log_info("a member's data matches the majority's again", "member=%s index=%" PRIu64,
                 peer->raft_addr, index);
    peer->digest.logged = false;
}

/* On the leader, asks the members for their digests.  Once the current round of comparison has
 * ended, each request also carries the result: the majority's digest, or that there is none.
 *
 * If `is_periodic` is true, repeats earlier requests, in case they were lost.  Otherwise sends a
 * request only to deliver the result to a member that has not been sent it. */
static void send_requests(struct node *node, bool is_periodic)
{
    const struct digests *d = node->digests;
    bool ended = d->decided || d->undecided;
    for (uint32_t i = 0; i < node->n_peers; i++) {
        struct peer *peer = &node->peers[i];
        bool agrees =
            d->decided && has_sent_digest(peer) && peer->digest.digest == d->agreed.digest;
        bool knows_it_differs = peer->digest.answered && peer->digest.answer == DIGEST_DIVERGED;
        if (knows_it_differs || (d->decided && has_sent_digest(peer) && !agrees))
            log_diverged_peer(peer, d->index);
        else if (agrees)
            log_agreeing_peer(peer, d->index);
        bool is_finished = knows_it_differs || (agrees && peer->digest.notified);
        if (is_finished || peer->witness)
            continue;
        bool lacks_result = ended && !peer->digest.notified;
        if (!is_periodic && !lacks_result)
            continue;
        peer->digest.notified = ended;
        send_request(node, peer);
    }
}

static void begin_round(struct node *node, uint64_t now_ms)
{
    struct digests *d = node->digests;
    uint64_t own;
    d->round = ++node->next_request;
    d->round_term = node->term;
    d->round_ms = now_ms;
    /* Compare at the newest index, because the nodes forget the digests of older entries. */
    d->index = raft_last_index(node->raft);
    d->decided = d->undecided = d->has_failed_reply = false;
    for (uint32_t i = 0; i < node->n_peers; i++)
        node->peers[i].digest.answered = node->peers[i].digest.notified = false;
    if (digest_at(node, d->index, &own))
        remember_digest(node, d->index, own);
}

/* ---- the leader counts the replies */

/* A tally of the state digests that voters have reported.  `votes` holds the `n` digests reported
 * so far, and `voters` is the total number of voters. */
struct count {
    uint64_t votes[RAFT_MEMBERS_MAX];
    uint32_t n;
    uint32_t voters;
    uint32_t best;
    /* The digest that has the most votes so far, namely `best` votes. */
    uint64_t digest;
};

static void count_vote(struct count *count, uint64_t digest)
{
    uint32_t same = 1;
    for (uint32_t i = 0; i < count->n; i++)
        if (count->votes[i] == digest)
            same++;
    count->votes[count->n++] = digest;
    if (same > count->best) {
        count->best = same;
        count->digest = digest;
    }
}

static bool get_leader_digest(const struct node *node, uint64_t *own)
{
    return statemachine_divergence(node->sm) != DIVERGENCE_CONFIRMED &&
           digest_at(node, node->digests->index, own);
}

static void count_votes(struct node *node, struct count *count)
{
    struct raft_progress members[RAFT_MEMBERS_MAX];
    uint32_t n = raft_progress(node->raft, members);
    *count = (struct count){ 0 };
    for (uint32_t i = 0; i < n; i++) {
        const struct peer *peer = peers_find(node, members[i].id);
        uint64_t own;
        if (!members[i].voter || members[i].witness)
            continue;
        count->voters++;
        if (members[i].id == node->config.identity.id && get_leader_digest(node, &own))
            count_vote(count, own);
        else if (peer != NULL && has_sent_digest(peer))
            count_vote(count, peer->digest.digest);
    }
}

/* Compares the digests that the voters have reported in this round.  If a majority has the same
 * digest, that digest becomes the agreed one. */
static void decide(struct node *node)
{
    struct digests *d = node->digests;
    struct count count;
    count_votes(node, &count);
    if (count.best > count.voters / 2) {
        d->agreed = (struct digest_sample){ d->index, count.digest };
        d->is_agreed_firsthand = true;
        d->undecided = false;
        if (!d->decided)
            compare_with_agreed(node);
        d->decided = true;
        return;
    }
    bool late = node_now(node) >= d->round_ms + raft_network_timeout(node->raft);
    bool has_majority_replied = count.n > count.voters / 2;
    /* The missing replies may still give one digest a majority. */
    bool awaits_replies = count.n < count.voters && !late;
    if (d->undecided || !has_majority_replied || awaits_replies)
        return;
    d->undecided = true;
    uint64_t own;
    if (digest_at(node, d->index, &own))
        set_divergence(node, DIVERGENCE_UNDECIDED, d->index);
}

void digest_on_reply(struct node *node, raft_id from, const struct frame *frame)
{
    struct digests *d = node->digests;
    struct peer *peer = peers_find(node, from);
    if (d->verification_request != 0 && frame->request == d->verification_request) {
        peer->digest.confirms = frame->digest_reply.status == DIGEST_KNOWN &&
                                frame->digest_reply.digest == d->leaders.digest;
        count_confirmations(node);
        return;
    }
    if (node->role != RAFT_LEADER || d->round_term != node->term || frame->request != d->round)
        return;
    peer->digest.answered = true;
    peer->digest.answer = frame->digest_reply.status;
    peer->digest.digest = frame->digest_reply.digest;
    d->has_failed_reply = d->has_failed_reply || !has_sent_digest(peer);
    decide(node);
    send_requests(node, false);
}

/* ---- a follower answers the request for its digest */

static void send_reply(struct node *node, raft_id to, uint64_t request, raft_index index)
{
    struct frame frame = { .type = FRAME_DIGEST_REPLY, .request = request };
    uint64_t own;
    if (statemachine_divergence(node->sm) == DIVERGENCE_CONFIRMED) {
        frame.digest_reply.status = DIGEST_DIVERGED;
    } else if (digest_at(node, index, &own)) {
        frame.digest_reply.status = DIGEST_KNOWN;
        frame.digest_reply.digest = own;
        remember_digest(node, index, own);
    }
    peers_send(node, to, LANE_CONTROL, &frame);
}

void digest_on_request(struct node *node, raft_id from, const struct frame *frame)
{
    struct digests *d = node->digests;
    /* A request that is not from the leader comes from a follower whose digest differs from the one
     * that the leader announced.  That follower wants our digest, to check whether the leader is
     * right. */
    if (from != node->leader) {
        send_reply(node, from, frame->request, frame->digest.index);
        return;
    }
    if (frame->digest.term != node->term)
        return;
    if (d->round_term == node->term && frame->request < d->round)
        return; /* This digest request was delayed, and the leader has since sent a newer one. */
    d->round_term = node->term;
    d->round = frame->request;
    /* `d->agreed` is the majority's digest at some log index.  This node can compare its own digest
     * only after applying that index, so do not replace `d->agreed` before then.  Otherwise the
     * index would keep moving ahead of a lagging node, which would never be checked. */
    if (frame->digest.agreed_index > 0 && d->agreed.index <= statemachine_applied(node->sm)) {
        d->agreed = (struct digest_sample){ frame->digest.agreed_index, frame->digest.agreed };
        d->is_agreed_firsthand = false;
        compare_with_agreed(node);
    }
    uint64_t own;
    if (frame->digest.undecided && digest_at(node, frame->digest.index, &own))
        set_divergence(node, DIVERGENCE_UNDECIDED, frame->digest.index);
    d->waiting_leader = 0;
    if (frame->digest.index <= statemachine_applied(node->sm)) {
        send_reply(node, from, frame->request, frame->digest.index);
        return;
    }
    d->waiting_leader = from;
    d->index = frame->digest.index;
}

void digest_applied(struct node *node)
{
    struct digests *d = node->digests;
    raft_index index = statemachine_applied(node->sm);
    d->newest[index % NEWEST_MAX] = (struct digest_sample){ index, statemachine_digest(node->sm) };
    if (index == d->agreed.index)
        compare_with_agreed(node);
    if (index != d->index)
        return;
    remember_digest(node, index, statemachine_digest(node->sm));
    if (node->role == RAFT_LEADER)
        d->changed = true;
    else if (d->waiting_leader != 0)
        send_reply(node, d->waiting_leader, d->round, index);
    d->waiting_leader = 0;
}

/* ---- work per loop iteration */

uint64_t digest_deadline(const struct node *node)
{
    return node->role == RAFT_LEADER ? node->digests->due_ms : UINT64_MAX;
}

static bool round_is_due(const struct node *node, uint64_t now_ms)
{
    const struct digests *d = node->digests;
    uint64_t expiry_ms = d->round_ms + ROUND_TIMEOUTS * (uint64_t)node->config.election_min_ms;
    bool is_over = d->decided || d->has_failed_reply;
    bool has_log_grown = d->index < raft_last_index(node->raft);
    return d->round_term != node->term || now_ms >= expiry_ms || (is_over && has_log_grown);
}

bool digest_run(struct node *node, uint64_t now_ms)
{
    struct digests *d = node->digests;
    bool changed = d->changed;
    d->changed = false;
    bool leads = node->role == RAFT_LEADER;
    bool due = leads && now_ms >= d->due_ms;
    if (leads && changed && d->round_term == node->term)
        decide(node);
    if (due) {
        d->due_ms = now_ms + node->config.election_min_ms;
        if (round_is_due(node, now_ms))
            begin_round(node, now_ms);
        decide(node);
    }
    if (due || (leads && changed && d->round_term == node->term))
        send_requests(node, due);
    return changed && node_is_diverged(node);
}

void digest_start(struct node *node)
{
    if (node->digests == NULL)
        node->digests = node_alloc(node, sizeof *node->digests);
    struct digests *d = node->digests;
    raft_index index = statemachine_applied(node->sm);
    memset(d->newest, 0, sizeof d->newest);
    memset(d->asked, 0, sizeof d->asked);
    d->newest[index % NEWEST_MAX] = (struct digest_sample){ index, statemachine_digest(node->sm) };
    if (node_is_diverged(node))
        log_error("this node's data was found to differ from the other members'; it serves no "
                  "clients",
                  "index=%" PRIu64 " since=%" PRIu64 " see=\"holdfast doctor\"", index,
                  statemachine_divergence_index(node->sm));
}

raft_index digest_round_index(const struct node *node)
{
    return node->digests->index;
}
