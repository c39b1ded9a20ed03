/* real_leases.c - clients that keep leases alive at any node, and know until when each was promised to them: for its time to
 * live from the moment when they sent the last request that was answered.  No lease may end before that (I19), by whatever
 * clock its leader measures. */
#include "tests/sim/real/real.h"

#include <inttypes.h>
#include <stdlib.h>

enum { LEASES = 4, TTL_MS = LEASE_TTL_MIN_MS };

static struct {
    uint64_t id;
    uint64_t until_us; /* promised; 0: nothing yet */
    bool granted;
    uint64_t ended_us; /* its end was committed; 0: it was not */
    bool left;         /* it is not renewed any more */
} leases[LEASES];
static uint64_t last_id;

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
    MUST(ended_us == 0 || until_us <= ended_us, "I19: lease %" PRIu64 " ended %" PRIu64 " us early, at %" PRIu64, leases[slot].id,
         until_us - ended_us, w->now_us);
}

static void done(struct op *op)
{
    struct real_world *w = real_world();
    struct ask *ask = op->user;
    struct real_node *m = &w->node[ask->node];
    if (!m->dying && m->boot_id == ask->boot_id && op->err == OK && leases[ask->slot].id == ask->id) {
        uint64_t until_us = ask->sent_us + real_lease_promised_us(w);
        MUST(op->type != OP_KEEPALIVE || op->keepalive.ttl_ms == TTL_MS, "a keepalive returns another TTL");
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

void real_leases_committed(struct real_world *w, const struct record *record)
{
    static struct kv_op ops[PROGRAM_OPS_MAX];
    struct command command;
    if (!w->options.leases || record->kind != RAFT_DATA || command_decode(record->payload, ops, &command) != OK ||
        command.type != COMMAND_END_LEASE)
        return;
    for (uint32_t i = 0; i < LEASES; i++) {
        if (leases[i].id != command.lease.id || leases[i].ended_us != 0)
            continue;
        leases[i].ended_us = w->now_us;
        w->coverage[REAL_LEASES_ENDED]++;
        check(w, i);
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
    last_id = 0;
    w->options.leases = w->seed % 3 == 2; /* not drawn, like the roles */
    w->coverage[REAL_LEASE_RUNS] += w->options.leases;
    if (w->options.leases)
        plan_next(w);
}

void real_leases_next(struct real_world *w)
{
    uint32_t node = sim_below(&w->random, w->options.n), slot = sim_below(&w->random, LEASES);
    bool begins = !leases[slot].granted || leases[slot].ended_us != 0; /* each attempt has an id of its own, as clients' have */
    plan_next(w);
    if (!begins && sim_below(&w->random, 40) == 0)
        leases[slot].left = true;
    if (!real_is_up(w, node) || w->node[node].paused || (leases[slot].left && !begins))
        return;
    if (begins) {
        memset(&leases[slot], 0, sizeof leases[slot]);
        leases[slot].id = ++last_id;
    }
    struct lease_info info = { .id = leases[slot].id, .ttl_ms = TTL_MS };
    struct ask *ask = memory_new(sizeof *ask);
    *ask = (struct ask){ .node = node, .boot_id = w->node[node].boot_id, .slot = slot, .id = info.id, .sent_us = w->now_us };
    ask->op = (struct op){ .type = begins ? OP_WRITE : OP_KEEPALIVE, .done = done, .user = ask,
                           .deadline_ms = real_local_ms(&w->node[node]) + sim_between(&w->random, 50, 2000) };
    if (begins)
        ask->op.write.command = command_encode_lease(&info);
    else
        ask->op.keepalive.lease = info.id;
    real_submit_op(w, node, &ask->op);
}
