/* real_space.c - tier 2: small disks, a client that fills them, another program that takes and
 * releases their space, and the invariants of flow control (I25).
 *
 * A node counts its reserves in pages, so pages of a few bytes scale them down.  The log has its
 * blocks from the start. */
#include "tests/sim/mutants.h"
#include "tests/sim/real/real.h"

#include <node/requests/writes/history_retention.h>
#include <node/shared/configs.h>
#include <node/shared/peers.h>
#include <node/space/space.h>
#include <statemachine/statemachine_charges.h>
#include <wire/command/command_header.h>

#include <inttypes.h>
#include <stdlib.h>

enum {
    LOG_BYTES = 32 << 20,
    UNCHARGED_BYTES = 2048, /* the rows of the counters, the members and the configuration */
};

/* What holds for one state, until a restart or a snapshot. */
struct bounds {
    uint64_t charge_limit; /* the highest that the node has promised */
    uint64_t bytes;        /* the most that it may need, */
    uint64_t charged;      /* at this total; 0: not known yet */
    bool cannot_grow;      /* the node has known that since before it made its unsaved changes */
};

static struct {
    struct sim_random dice;
    uint64_t taken[SIM_NODES_MAX];    /* by the other program */
    uint64_t promised[SIM_NODES_MAX]; /* the highest charge limit ever */
    struct bounds bounds[SIM_NODES_MAX];
    uint64_t stalled_us; /* when a node last was */
    bool stalled[SIM_NODES_MAX];
    bool compacted_early[SIM_NODES_MAX], knew_of_space[SIM_NODES_MAX]; /* after its last turn */
    uint64_t wanted; /* the largest charge that has waited */
    bool was_full;   /* some leader has raised the alarm, perhaps for a larger write */
    uint32_t next_key;
    struct real_filler filler;
} all;

void real_space_begin(struct real_world *w)
{
    memset(&all, 0, sizeof all);
    all.dice.state = w->seed ^ UINT64_C(0x7370616365);
}

void real_space_options(struct real_world *w)
{
    struct real_options *o = &w->options;
    /* Never with real_auth.c: the model does not know its charges. */
    o->small_disks = (w->seed % 24 == 0 || w->seed % 24 == 6 || w->seed % 24 == 14) &&
                     !o->lease_stress && machine_slowness(&w->machine) == 1;
    if (!o->small_disks)
        return;
    o->snapshot_chunk = 16 * 1024; /* a full state must arrive in time */
    o->snapshot_rate = 0;
    o->history_bytes = sim_between(&all.dice, 1000, 200 * 1000);
    sim_heap_add(&w->heap, w->now_us, REAL_SPACE, 0, 0, 0);
}

void real_space_new_disk(struct real_world *w, uint32_t i)
{
    struct memory_disk *disk = w->node[i].disk;
    if (w->options.state_page_bytes != 0)
        disk->state_file.page_bytes = w->options.state_page_bytes;
    if (!w->options.small_disks)
        return;
    disk->log_file.allocated_bytes = LOG_BYTES;
    disk->state_file.page_bytes = 8u << sim_below(&all.dice, 2);
    disk->free_bytes = DISK_RESERVE_BYTES + 1000 * sim_between(&all.dice, 50, 120);
    all.taken[i] = 0;
}

/* ---- the client */

struct request {
    struct op op;
    uint64_t asked_us;
    bool deletes;
};

static bool was_any_stalled(const struct real_world *w, uint64_t since_us)
{
    for (uint32_t i = 0; i < w->options.n; i++)
        if (real_is_up(w, i) && (all.stalled[i] || w->node[i].node->modes.space_stalled))
            return true;
    return all.stalled_us >= since_us;
}

static void on_answer(struct op *op)
{
    struct real_world *w = real_world();
    struct request *request = op->user;
    if (err_public(op->err) == ERR_NO_SPACE) {
        MUST(op->outcome == OUTCOME_NOT_APPLIED, "I25: a refused write may have been applied");
        MUST(!request->deletes ||
                 (op->write.result == NULL && was_any_stalled(w, request->asked_us)),
             "I25: a delete is refused");
        w->coverage[REAL_SPACE_REFUSALS] += op->write.result == NULL;
    }
    if (request->asked_us == all.filler.asked_us) {
        all.filler.is_waiting = false;
        all.filler.err = err_public(op->err);
    }
    op_clear(op);
    free(request);
}

const struct real_filler *real_space_write(struct real_world *w, uint32_t value_bytes)
{
    static const char value[REAL_FILL_BYTES];
    char key[32];
    uint32_t i = sim_below(&all.dice, w->options.n);
    all.filler = (struct real_filler){ .asked_us = w->now_us, .err = ERR_TIMEOUT };
    if (!real_is_up(w, i) || w->node[i].paused || (w->healed && !real_is_member(w, i)))
        return &all.filler;
    /* The leader cannot tell from a put that keeps the value how much it writes. */
    bool keeps_value = !w->healed && sim_below(&all.dice, 4) == 0;
    snprintf(key, sizeof key, "fill/%u",
             keeps_value ? all.next_key - sim_below(&all.dice, 8) : ++all.next_key);
    struct kv_op kv = { .type = KV_SET, .key = slice_text(key), .value = { value, value_bytes } };
    if (value_bytes == 0)
        kv = (struct kv_op){ .type = KV_DELETE, .scope = SCOPE_PREFIX, .key = slice_text("fill/") };
    else if (keeps_value)
        kv = (struct kv_op){ KV_SET, .key = kv.key, .keep_value = true,
                             .condition = CONDITION_EXISTS };
    struct request *request = memory_new(sizeof *request);
    request->asked_us = w->now_us;
    request->deletes = value_bytes == 0;
    request->op = (struct op){ .type = OP_WRITE,
                               .deadline_ms = real_local_ms(&w->node[i]) +
                                              (w->healed ? 3000 : w->options.timeout_ms),
                               .write.command = command_encode_program(&kv, 1),
                               .done = on_answer,
                               .user = request };
    all.filler.is_waiting = true;
    TRACE("%10" PRIu64 "  the filler writes %u bytes on n%u", w->now_us, value_bytes, i + 1);
    real_submit_op(w, i, &request->op);
    return &all.filler;
}

/* ---- the other program */

static void leave_free(struct real_world *w, uint32_t i, uint64_t bytes)
{
    struct memory_disk *disk = w->node[i].disk;
    uint64_t available = disk->free_bytes + all.taken[i];
    disk->free_bytes = min_u64(bytes, available);
    all.taken[i] = available - disk->free_bytes;
    all.bounds[i].cannot_grow &= disk->free_bytes == 0;
    TRACE("%10" PRIu64 "  n%u has %" PRIu64 " bytes free", w->now_us, i + 1, disk->free_bytes);
}

void real_space_next(struct real_world *w)
{
    static const uint64_t left[] = { 0, DISK_RESERVE_BYTES + 10000, UINT64_MAX, UINT64_MAX };
    struct sim_random *dice = &all.dice;
    uint32_t i = sim_below(dice, w->options.n);
    if (sim_below(dice, 16) == 0)
        leave_free(w, i, left[sim_below(dice, 4)]);
    else
        real_space_write(w, sim_below(dice, 40) == 0 ? 0 : sim_between(dice, 1, REAL_FILL_BYTES));
    sim_heap_add(&w->heap, w->now_us + 1 + sim_swarm(dice, 80000), REAL_SPACE, 0, 0, 0);
}

void real_space_heal(struct real_world *w)
{
    for (uint32_t i = 0; i < w->options.n && w->options.small_disks; i++)
        leave_free(w, i, UINT64_MAX);
}

/* ---- what must hold */

void real_space_started(uint32_t i)
{
    all.bounds[i] = (struct bounds){ 0 };
}

void real_space_promised(uint32_t i, uint64_t charge_limit)
{
    all.promised[i] = max_u64(all.promised[i], charge_limit);
}

void real_space_committed(struct real_world *w, const struct record *record)
{
    static struct kv_op ops[PROGRAM_OPS_MAX];
    struct command command;
    uint32_t promises = 0;
    if (record->kind != RAFT_DATA || !command_has_type(record->payload, COMMAND_LIMITS))
        return;
    MUST(command_decode(record->payload, ops, &command) == OK, "a charge limit cannot be decoded");
    for (uint32_t i = 0; i < w->options.n; i++)
        promises += all.promised[i] >= command.charge_limit;
    w->coverage[REAL_CHARGE_LIMITS]++;
    MUST(promises > (w->options.churn > 0 ? 0 : w->options.n / 2),
         "I25: only %u nodes have promised the charge limit of entry %" PRIu64, promises,
         record->index);
}

static void check_account(struct real_world *w, uint32_t i)
{
    const struct statemachine *sm = w->node[i].node->sm;
    struct state_account account = statemachine_account(sm);
    const uint64_t numbers[] = { account.charged, account.charge_limit, account.data_bytes,
                                 account.quota };
    uint64_t sum = checksum(1, slice_of(numbers, sizeof numbers));
    uint64_t *agreed = &w->account[statemachine_applied(sm)];
    MUST(*agreed == 0 || *agreed == sum,
         "I25: n%u has another account than others after entry %" PRIu64, i + 1,
         statemachine_applied(sm));
    *agreed = sum;
}

/* No flush is in flight, so the durable charges are those of the disk. */
static void check_file(struct real_world *w, uint32_t i)
{
    struct memory_disk *disk = w->node[i].disk;
    struct bounds *bounds = &all.bounds[i];
    struct charges durable = statemachine_account(w->node[i].node->sm).durable;
    uint64_t needed = disk->state_bytes + durable.prepaid, owned = disk->state_file.allocated_bytes;
    uint64_t paid =
        bounds->charged == 0 ? needed : bounds->bytes + durable.charged - bounds->charged;
    MUST(needed <= paid + UNCHARGED_BYTES, "I25: the state of n%u grows by more than was charged",
         i + 1);
    MUST(needed <= owned || durable.charged > bounds->charge_limit || bounds->charge_limit == 0,
         "I25: n%u has promised more than its file holds", i + 1);
    MUST(disk->state_bytes <= owned || !bounds->cannot_grow,
         "I25: n%u applies more than its file holds", i + 1);
    bounds->bytes = min_u64(paid, needed);
    bounds->charged = durable.charged;
}

/* Beyond its own charge limit a real node takes the disk's reserve, or its flush waits until the
 * other program has freed space. */
static void grow_file(struct memory_disk *disk, uint64_t *taken)
{
    uint64_t growth = saturating_sub(disk->state_bytes, disk->state_file.allocated_bytes);
    disk->state_file.allocated_bytes += growth;
    *(disk->free_bytes >= growth ? &disk->free_bytes : taken) -= growth;
}

/* It has space for any write, and so has a majority with it, by their reports. */
static bool knows_of_space(const struct node *node)
{
    const struct configuration *current = configs_current(node);
    const uint64_t plenty = 3 * REAL_FILL_BYTES + all.wanted;
    uint32_t n = 1;
    for (uint32_t k = 0; k < current->members.n; k++) {
        const struct peer *peer = peers_find(node, current->members.at[k].id);
        n += peer != NULL && current->members.at[k].voter &&
             node_now(node) < peer->report_valid_until_ms &&
             peer->report.space.free_bytes >= plenty;
    }
    return space_last_sample(node)->report.free_bytes >= plenty &&
           n > configs_voters(current) / 2 && configs_data_voters(current) > 2;
}

/* A report takes effect one turn after it arrives. */
static void check_history(struct real_world *w, uint32_t i)
{
    const struct node *node = w->node[i].node;
    struct node_status status;
    space_status(node, &status);
    all.was_full |= status.no_space && node->role == RAFT_LEADER;
    all.wanted = max_u64(all.wanted, space_last_sample(node)->report.wanted_bytes);
    bool compacted_early = retention_compacted_early(node), knows = knows_of_space(node);
    MUST(!compacted_early || all.compacted_early[i] || all.was_full || !knows ||
             !all.knew_of_space[i],
         "I25: n%u compacts the history early for a minority", i + 1);
    all.compacted_early[i] = compacted_early;
    all.knew_of_space[i] = knows;
}

void real_space_turn(struct real_world *w, uint32_t i)
{
    const struct real_node *m = &w->node[i];
    const struct statemachine *sm = m->node->sm;
    const struct space_sample *sample = space_last_sample(m->node);
    struct bounds *bounds = &all.bounds[i];
    real_space_promised(i, sample->report.charge_limit);
    if (!statemachine_is_applying(sm) && !mutant("applied-differently"))
        check_account(w, i);
    if (!w->options.small_disks || real_is_witness(w, i))
        return;
    check_history(w, i);
    if (all.stalled[i] != m->node->modes.space_stalled) {
        all.stalled[i] = !all.stalled[i];
        all.stalled_us = w->now_us;
        w->coverage[REAL_SPACE_STALLS] += all.stalled[i];
    }
    if (m->node->modes.installing) {
        real_space_started(i);
        return;
    }
    bounds->charge_limit = max_u64(bounds->charge_limit, sample->report.charge_limit);
    if (statemachine_is_flushing(sm) || real_has_unfinished_entry(m->disk))
        return;
    check_file(w, i);
    grow_file(m->disk, &all.taken[i]);
    bounds->cannot_grow |= m->disk->free_bytes == 0 && sample->state.space.disk_bytes == 0 &&
                           !statemachine_has_unflushed(sm);
}
