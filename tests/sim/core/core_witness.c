/* core_witness.c - tier 1: which nodes are witnesses, and their rules (I27), numbered as under
 * "The witness" in docs/internals/MEMBERSHIP.md.  A breach of rule 1 shows as a leader without a
 * committed entry. */
#include "tests/sim/core/core.h"

#include <raft/raft_state.h>

#include <inttypes.h>

/* The last voter is one, unless a change has to bring the first.  The last spare is another. */
void core_witness_options(struct core_world *w)
{
    static const uint32_t sizes[] = { 3, 3, 3, 3, 5, 5, 2, 4 };
    struct core_options *o = &w->options;
    o->voters = sizes[sim_below(&w->random, 8)];
    o->spares += o->change > 0 && o->spares == 0;
    if (o->spares == 0 || sim_below(&w->random, 4) != 0)
        o->witnesses = 1u << (o->voters - 1);
    if (o->spares > 0)
        o->witnesses |= 1u << (o->voters + o->learners + o->spares - 1);
}

static struct raft_position end_of(const struct core_log *log)
{
    return (struct raft_position){ log->last, log->at[log->last].term };
}

bool core_has_mark(const struct core_node *n, raft_index index, raft_term term)
{
    return !raft_is_before(n->disk_mark, (struct raft_position){ index, term });
}

/* A node in a later term, or with a new disk, may have had the entry when it acknowledged it. */
static uint32_t holders_of(const struct core_world *w, const struct core_node *leader,
                           raft_index index)
{
    uint32_t set = 0;
    for (uint32_t i = 0; i < w->n; i++) {
        const struct core_node *n = w->node[i];
        if (i == w->wiped || n->disk_term > leader->update.term ||
            (n->disk.last >= index &&
             core_chain_at(w, &n->disk, index) == leader->log.at[index].chain))
            set |= 1u << i;
    }
    return set;
}

static void check_mark(struct core_world *w, struct core_node *n, struct raft_position mark)
{
    if (!raft_is_before(n->sent_mark, mark))
        return; /* a repetition, perhaps under another configuration */
    n->sent_mark = mark;
    MUST(mark.index <= n->log.last && n->log.at[mark.index].term == mark.term,
         "I27, rule 3: %" PRIu64 " marks entry %" PRIu64 ", which is not of its term", n->id,
         mark.index);
    if (mark.index <= n->update.commit)
        return;
    w->coverage[CORE_MARKS]++;
    MUST(core_is_majority(core_config(w, n), holders_of(w, n, mark.index) | w->options.witnesses),
         "I27, rule 3: %" PRIu64 " marks entry %" PRIu64 ", which too few disks have", n->id,
         mark.index);
    MUST(!w->calm, "I27, rule 4: %" PRIu64 " marks an uncommitted entry without a fault", n->id);
}

void core_check_witnesses(struct core_world *w, struct core_node *n, const struct raft_event *event)
{
    MUST(!n->config.witness || n->update.role == RAFT_FOLLOWER,
         "I27: the witness %" PRIu64 " campaigns", n->id);
    MUST(!w->calm || n->update.role != RAFT_LEADER || !n->update.fewer_copies,
         "I27, rule 4: fewer copies without a fault");
    for (uint32_t i = 0; i < n->update.n_msgs; i++) {
        const struct raft_msg *msg = &n->update.msgs[i];
        if (!w->node[core_slot(msg->to)]->config.witness)
            continue;
        MUST(msg->type != RAFT_APPEND && msg->type != RAFT_SNAPSHOT &&
                 msg->type != RAFT_TIMEOUT_NOW,
             "I27: the witness %" PRIu64 " is sent: %s", msg->to, raft_msg_type_name(msg->type));
        MUST(!w->calm || event->type != RAFT_READ,
             "I27, rule 4: a read goes to the witness without a fault");
        if (msg->type == RAFT_MARK)
            check_mark(w, n, (struct raft_position){ msg->mark.index, msg->term });
    }
}

bool core_waits_for_marked_entry(const struct core_world *w)
{
    struct raft_position mark = { 0 }, best = { 0 };
    for (uint32_t i = 0; i < w->n; i++) {
        const struct core_node *n = w->node[i];
        if (!n->up)
            continue;
        if (n->config.witness && raft_is_before(mark, raft_last_position(n->raft)))
            mark = raft_last_position(n->raft);
        if (core_all_voters(core_config(w, n)) >> i & 1 && raft_is_before(best, end_of(&n->log)))
            best = end_of(&n->log);
    }
    return raft_is_before(best, mark);
}

/* The oracle cannot follow a disk that goes back, so a copy of the witness gets the request. */
void core_check_old_copy(const struct core_world *w, const struct core_node *witness)
{
    static struct raft copy;
    static struct raft_update update;
    struct raft_msg msg = { .type = RAFT_VOTE,
                            .from = witness->update.leader,
                            .to = witness->id,
                            .term = witness->update.term + 1,
                            .vote = { w->committed - 1, w->committed_at[w->committed - 1].term,
                                      .transfer = true } };
    copy = *witness->raft;
    raft_handle(&copy, &(struct raft_event){ .type = RAFT_RECV, .now = copy.now, .recv.msg = &msg },
                &update);
    MUST(update.term == msg.term && update.vote == 0,
         "I27, rule 5: a witness votes for an old copy");
}
