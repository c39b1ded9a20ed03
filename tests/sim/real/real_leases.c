/* real_leases.c - clients that keep leases alive at any node, and know until when each was promised
 * to them: for its time to live from the moment when they sent the last request that was answered.
 * No lease may end before that (I19), by whatever clock its leader measures.  One lease is never
 * renewed, and one is a key's own, which is touched.  These two may not outlast their time by more
 * than a fifth, counting only the time in which a leader proposed entries that were committed
 * (I30).  The key is excused from I19 if wrong wall clocks have looked like an outage.  An
 * outage counts from the last entry's stamp, so the key may also end early by that stamp's lag,
 * which the simulator's drifting clocks cause. */
#include "tests/sim/real/real.h"

#include <inttypes.h>
#include <stdlib.h>

enum { UNRENEWED = 3, TOUCHED, LEASES, TTL_MS = LEASE_TTL_MIN_MS };
enum {
    GAP_US = 30 * 1000,  /* between two proposals; a longer one is time without a leader */
    TERM_US = 50 * 1000, /* a leader's last 20 ms, and the gap before a batch that was committed
                            only in part */
};

static struct {
    uint64_t id;
    uint64_t until_us; /* promised; 0: nothing yet */
    bool granted;
    bool is_excused;
    uint64_t lag_us;           /* of the last stamps of the terms that have ended since its put */
    uint64_t ended_us;         /* its end was committed; 0: it was not */
    bool left;                 /* it is not renewed any more */
    raft_index index;          /* of its grant or latest touch; 0: not committed yet */
    uint64_t since_us, led_us; /* when that was committed, and the time with a leader since */
    uint32_t terms;            /* that have begun since */
    char key[24];
} leases[LEASES];
static uint64_t last_id;
static uint64_t latest_lag_us; /* of the stamp of the latest committed entry */

static struct proposal {
    raft_term term;
    uint64_t at_us; /* 0: this time does not count */
    uint64_t proposed_us;
} proposals[REAL_LOG_MAX], latest; /* by index; the latest committed */

struct ask {
    struct op op;
    uint32_t node, boot_id, slot;
    uint64_t id, sent_us;
};

/* In the time of the world: the leader's clock may run fast. */
uint64_t real_lease_promised_us(const struct real_world *w)
{
    return (uint64_t)TTL_MS * 1000 * 1000 / (w->options.skewed_clocks ? 2000 : 1045);
}

static void check(const struct real_world *w, uint32_t slot)
{
    uint64_t until_us = leases[slot].until_us, ended_us = leases[slot].ended_us;
    MUST(leases[slot].is_excused || ended_us == 0 || until_us <= ended_us + leases[slot].lag_us,
         "I19: lease %" PRIu64 " ended %" PRIu64 " us early, at %" PRIu64, leases[slot].id,
         until_us - ended_us, w->now_us);
}

static void done(struct op *op)
{
    struct real_world *w = real_world();
    struct ask *ask = op->user;
    struct real_node *m = &w->node[ask->node];
    if (!m->dying && m->boot_id == ask->boot_id && op->err == OK &&
        leases[ask->slot].id == ask->id) {
        uint64_t until_us = ask->sent_us + real_lease_promised_us(w);
        MUST(op->type != OP_KEEPALIVE || op->keepalive.ttl_ms == TTL_MS,
             "a keepalive returns another TTL");
        real_check_commit(w, m);
        leases[ask->slot].granted = true;
        if (until_us > leases[ask->slot].until_us)
            leases[ask->slot].until_us = until_us;
        w->coverage[REAL_LEASES_KEPT]++;
        check(w, ask->slot);
    }
    op_clear(op);
    free(ask);
}

static void end(struct real_world *w, uint32_t slot)
{
    leases[slot].ended_us = w->now_us;
    w->coverage[REAL_LEASES_ENDED]++;
    check(w, slot);
}

void real_leases_turn(struct real_world *w, const struct real_node *m)
{
    const struct node *node = m->node;
    if (!w->options.leases)
        return;
    raft_index applied = statemachine_applied(node->sm);
    /* The time under a damaged leader does not count, because its state is not examined below. */
    bool counts = applied >= node->commit && !node->modes.stopping && !m->corrupted;
    for (raft_index i = raft_last_index(node->raft);
         node->role == RAFT_LEADER && i > w->committed && i < REAL_LOG_MAX &&
         proposals[i].term < node->term;
         i--)
        proposals[i] = (struct proposal){ node->term, counts ? w->now_us : 0, w->now_us };
    /* Only the state shows whether a COMMAND_EXPIRE has deleted the key. */
    if (leases[TOUCHED].granted && leases[TOUCHED].ended_us == 0 && !m->corrupted &&
        applied >= leases[TOUCHED].index &&
        statemachine_read_lease(node->sm, leases[TOUCHED].id, &(struct lease){ 0 }) == ERR_NO_LEASE)
        end(w, TOUCHED);
}

static void check_lateness(const struct real_world *w, const struct record *record)
{
    const struct proposal before = latest;
    latest = proposals[record->index].term == record->term
                 ? proposals[record->index]
                 : (struct proposal){ record->term, 0, w->now_us };
    for (uint32_t i = UNRENEWED; i <= TOUCHED; i++) {
        if (!leases[i].granted || leases[i].ended_us != 0)
            continue;
        leases[i].terms += latest.term != before.term;
        if (latest.term == before.term && before.at_us >= leases[i].since_us &&
            latest.at_us - before.at_us <= GAP_US)
            leases[i].led_us += latest.at_us - before.at_us;
        uint64_t slowest = w->options.skewed_clocks ? 500 : 955; /* clock rate, per thousand */
        MUST(leases[i].led_us * slowest / 1000 <= TTL_MS * 1200 + leases[i].terms * TERM_US,
             "I30: lease %" PRIu64 " was never renewed, and has lasted %" PRIu64
             " us under %u leaders",
             leases[i].id, leases[i].led_us, leases[i].terms + 1);
    }
}

void real_leases_committed(struct real_world *w, const struct record *record)
{
    static struct kv_op ops[PROGRAM_OPS_MAX];
    struct command command;
    if (!w->options.leases)
        return;
    if (record->term != latest.term)
        leases[TOUCHED].lag_us += latest_lag_us;
    check_lateness(w, record);
    latest_lag_us = real_clocks_lag_us(record, latest.proposed_us);
    leases[TOUCHED].is_excused |= real_clocks_mistook_outage(record);
    if (record->kind != RAFT_DATA || command_decode(record->payload, ops, &command) != OK)
        return;
    for (uint32_t i = 0; i < LEASES; i++) {
        bool is_named = i == TOUCHED
                            ? command.n == 1 && slice_equal(ops[0].key, slice_text(leases[i].key))
                            : leases[i].id == command.lease.id;
        if (is_named && command.type == COMMAND_END_LEASE && leases[i].ended_us == 0)
            end(w, i);
        if (is_named && (command.type == COMMAND_SET_LEASE || command.type == COMMAND_PROGRAM)) {
            leases[i].index = record->index;
            leases[i].since_us = w->now_us;
            leases[i].led_us = leases[i].terms = 0;
        }
    }
}

bool real_leases_remain(const struct real_world *w)
{
    for (uint32_t i = 0; w->options.leases && i < LEASES; i++)
        if (leases[i].granted && leases[i].ended_us == 0)
            return true;
    return false;
}

static void plan_next(struct real_world *w)
{
    sim_heap_add(&w->heap, w->now_us + sim_below(&w->random, 100000), REAL_LEASE, 0, 0, 0);
}

void real_leases_begin(struct real_world *w)
{
    memset(leases, 0, sizeof leases);
    memset(proposals, 0, sizeof proposals);
    latest = proposals[0];
    last_id = latest_lag_us = 0;
    w->options.leases = w->seed % 3 == 2; /* not drawn, like the roles */
    w->coverage[REAL_LEASE_RUNS] += w->options.leases;
    if (w->options.leases)
        plan_next(w);
}

void real_leases_next(struct real_world *w)
{
    uint32_t node = sim_below(&w->random, w->options.n), slot = sim_below(&w->random, LEASES);
    bool begins =
        !leases[slot].granted ||
        leases[slot].ended_us != 0; /* each attempt has an id of its own, as clients' have */
    plan_next(w);
    if (!begins && (slot == UNRENEWED || sim_below(&w->random, slot == TOUCHED ? 8 : 40) == 0))
        leases[slot].left = true;
    if (!real_is_up(w, node) || w->node[node].paused || (leases[slot].left && !begins))
        return;
    if (begins) {
        memset(&leases[slot], 0, sizeof leases[slot]);
        leases[slot].id = ++last_id;
        snprintf(leases[slot].key, sizeof leases[slot].key, "ttl/%" PRIu64, last_id);
    }
    struct lease_info info = { .id = leases[slot].id, .ttl_ms = TTL_MS };
    struct ask *ask = memory_new(sizeof *ask);
    *ask = (struct ask){ .node = node,
                         .boot_id = w->node[node].boot_id,
                         .slot = slot,
                         .id = info.id,
                         .sent_us = w->now_us };
    ask->op = (struct op){ .type = begins || slot == TOUCHED ? OP_WRITE : OP_KEEPALIVE,
                           .done = done,
                           .user = ask,
                           .deadline_ms =
                               real_local_ms(&w->node[node]) + sim_between(&w->random, 50, 2000) };
    const struct kv_op on_key = { begins ? KV_SET : KV_TOUCH, .key = slice_text(leases[slot].key),
                                  .ttl_ms = TTL_MS, .lease = begins ? info.id : 0 };
    if (slot == TOUCHED)
        ask->op.write.command = command_encode_program(&on_key, 1);
    else if (begins)
        ask->op.write.command = command_encode_lease(&info);
    else
        ask->op.keepalive.lease = info.id;
    real_submit_op(w, node, &ask->op);
    real_repeat_old_question(w, node);
}
