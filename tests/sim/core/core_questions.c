/* core_questions.c - tier 1: every question that a follower could ask, with every delay (I8).
 *
 * A question changes no state, so the simulator need not draw a few and send them.  After each
 * event it shows each leader the worst question of each node: the one that the node asked at its
 * last moment in the leader's term, when the most was committed.  It also shows the question that
 * the node would ask now, in whatever term it is. */
#include "tests/sim/core/core.h"

#include <inttypes.h>

static void ask(struct core_world *w, const struct core_node *leader,
                const struct core_question *asked)
{
    raft_index index = raft_read_index_for(leader->raft, asked->question);
    w->coverage[CORE_QUESTIONS] += index != 0;
    w->coverage[CORE_QUESTIONS_LATE] += index != 0 && index < w->committed;
    MUST(index == 0 || index >= asked->floor,
         "I8: %" PRIu64 " answers a question of %" PRIu64 " with %" PRIu64 " though %" PRIu64
         " was committed",
         leader->id, asked->question.from, index, asked->floor);
}

static struct core_question *latest_question(struct core_world *w, const struct core_node *n)
{
    return &w->question_of[n->update.term][core_vote_slot(n)];
}

static void ask_leader(struct core_world *w, const struct core_node *leader)
{
    for (uint32_t slot = 0; slot <= CORE_NODES_MAX; slot++) {
        const struct core_question *asked = &w->question_of[leader->update.term][slot];
        if (asked->question.from != 0)
            ask(w, leader, asked);
    }
    for (uint32_t i = 0; i < w->n; i++)
        if (w->node[i]->up && w->node[i]->update.term != leader->update.term)
            ask(w, leader, latest_question(w, w->node[i]));
}

void core_check_questions(struct core_world *w)
{
    for (uint32_t i = 0; i < w->n; i++) {
        const struct core_node *n = w->node[i];
        if (n->up)
            *latest_question(w, n) = (struct core_question){
                .question = { n->id, n->config.incarnation, n->update.term },
                .floor = w->committed,
            };
    }
    for (uint32_t i = 0; i < w->n; i++)
        if (w->node[i]->up && w->node[i]->update.role == RAFT_LEADER)
            ask_leader(w, w->node[i]);
}
