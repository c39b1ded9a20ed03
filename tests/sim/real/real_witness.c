/* real_witness.c - tier 2: which nodes are witnesses, what they may receive and store, and the
 * failover that they are for (I27). */
#include "tests/sim/real/real.h"

#include <node/shared/roster.h>

#include <inttypes.h>

/* The last first member is one, unless a change has to bring the first.  The last spare is another.
 */
void real_witness_options(struct real_world *w)
{
    struct real_options *o = &w->options;
    if (o->n == 1)
        o->n = o->first = 3;
    if (o->first > 1 && (o->first == o->n || sim_below(&w->random, 4) != 0))
        o->witnesses = 1u << (o->first - 1);
    o->witnesses |= 1u << (o->n - 1);
    if (sim_below(&w->random, 3) == 0)
        for (uint32_t i = 0; i < o->n; i++)
            w->node[i].priority = (uint8_t)sim_below(&w->random, 2);
}

bool real_has_mark(const struct real_node *m, raft_index index, raft_term term)
{
    struct raft_position mark;
    const struct meta_put *row = m->identity.witness ? memory_meta_get(m->disk, "mark") : NULL;
    return row != NULL && sscanf(row->text, "%" SCNu64 " %" SCNu64, &mark.index, &mark.term) == 2 &&
           !raft_is_before(mark, (struct raft_position){ index, term });
}

void real_witness_check_frame(struct real_world *w, const struct node *sender,
                              const struct frame *frame)
{
    const struct raft_msg *msg = &frame->raft.msg;
    MUST(
        frame->type != FRAME_SNAPSHOT_CHUNK && frame->type != FRAME_FORWARD &&
            (frame->type != FRAME_RAFT || (msg->type != RAFT_APPEND && msg->type != RAFT_SNAPSHOT)),
        "I27: a witness is sent data");
    if (frame->type != FRAME_RAFT || (msg->type != RAFT_MARK && msg->type != RAFT_HEARTBEAT))
        return;
    struct raft_position mark = { msg->mark.index, msg->term };
    if (msg->type == RAFT_HEARTBEAT)
        mark = (struct raft_position){ msg->heartbeat.commit, msg->heartbeat.commit_term };
    if (raft_is_before(w->mark, mark))
        w->mark = mark;
    if (mark.index <= sender->commit)
        return;
    MUST(!w->calm, "I27, rule 4: an uncommitted entry is marked without a fault");
    const struct raft_members *members = &configs_current(sender)->members;
    uint32_t witnesses = 0;
    for (uint32_t i = 0; i < members->n; i++)
        witnesses += members->at[i].witness && configs_is_voter(sender, members->at[i].id);
    w->coverage[REAL_MARKS]++;
    w->coverage[REAL_TWO_WITNESSES] += witnesses == 2;
}

bool real_waits_for_marked_entry(const struct real_world *w)
{
    bool is_any_missing = w->minority != 0;
    for (uint32_t i = 0; i < w->options.n; i++) {
        const struct real_node *m = &w->node[i];
        if (m->identity.witness)
            continue;
        is_any_missing |= m->corrupted || m->replaced;
        if (m->node != NULL && !m->corrupted && configs_is_voter(m->node, m->identity.id) &&
            !raft_is_before(raft_last_position(m->node->raft), w->mark))
            return false;
    }
    return is_any_missing && w->mark.index > 0;
}

/* The voting witness of a cluster in which all voters run and any one may fail; else NULL. */
static const struct node *witness_of_whole_cluster(const struct real_world *w)
{
    const struct node *witness = NULL,
                      *leader = real_leader(w) >= 0 ? w->node[real_leader(w)].node : NULL;
    if (leader == NULL || !real_members_settled(w) ||
        configs_data_voters(configs_current(leader)) < 2)
        return NULL;
    for (uint32_t i = 0; i < w->options.n; i++) {
        if (!configs_is_voter(leader, w->peers[i].id))
            continue;
        if (!real_is_up(w, i) || w->node[i].corrupted || w->node[i].replaced)
            return NULL;
        if (real_is_witness(w, i))
            witness = w->node[i].node;
    }
    return witness;
}

static bool is_at_rest(const struct real_world *w, const struct node *witness)
{
    const struct node *leader = w->node[real_leader(w)].node;
    return leader->fewer_copies_since_ms == 0 &&
           roster_checksum(witness) == roster_checksum(leader) &&
           configs_last_index(witness) == configs_last_index(leader);
}

void real_must_fail_over(struct real_world *w, uint64_t patience_us,
                         void (*must_write)(struct real_world *))
{
    const struct node *witness;
    if (w->machine.hiccups > 0 || w->options.small_disks) /* these are faults that never end */
        return;
    for (uint64_t end = w->now_us + patience_us;; real_run_event(w)) {
        if ((witness = witness_of_whole_cluster(w)) == NULL)
            return;
        if (is_at_rest(w, witness))
            break;
        MUST(w->now_us < end, "I27: the witness stays in use, or its roster stays outdated");
    }
    /* On a slower machine, one quick write on two members makes the third look late. */
    w->calm = machine_commit_us(&w->machine) < 1000 * w->options.election_min_ms;
    for (int i = 0; i < 3; i++)
        must_write(w);
    w->calm = false;
    if ((witness = witness_of_whole_cluster(w)) == NULL || !is_at_rest(w, witness))
        return; /* a learner was promoted, or a node was late */
    uint32_t victim = sim_below(&w->random, 2) == 0 ? (uint32_t)real_leader(w)
                                                    : sim_below(&w->random, w->options.n);
    if (!real_is_up(w, victim))
        return;
    w->coverage[REAL_FAILOVERS]++;
    real_crash(w, victim, 0, 0);
    must_write(w);
    real_restart(w, victim);
}
