/* real_store.c - the multi-version store under pressure, and its model.
 *
 * The model (tests/statemachine/model/kv_model.h) applies each entry when it is first committed,
 * and forgets nothing.  So it knows the result of every entry and the answer to every read, on any
 * node.  This file compares the nodes' state machines with it; real_programs.c does so for their
 * answers. */
#include "tests/sim/real/real_store.h"

#include <statemachine/statemachine_charges.h>
#include <statemachine/statemachine_compaction.h>

#include <inttypes.h>

enum { FULL_CHECK_ONE_IN = 32, EXTRA_MS = 500, LARGE_CACHE = 1 << 20 };

struct real_store real_store;

/* What a node's state machine showed after its last turn. */
static struct observed {
    uint32_t boot_id;
    bool started, was_applying, was_sweeping;
    raft_index applied, readable;
    uint64_t horizon;
} observed[SIM_NODES_MAX];

/* ---- options: of dice of their own, so that the other options of a seed stay what they are */

void real_store_options(struct real_world *w)
{
    struct sim_random dice = { .state = w->seed ^ UINT64_C(0x6d766363) };
    struct real_options *o = &w->options;
    /* The history is a part of snapshots, and they must arrive in time. */
    o->history_bytes = (uint64_t)o->snapshot_chunk * sim_between(&dice, 1, 50);
    o->history_age_ms = sim_below(&dice, 3) == 0 ? sim_between(&dice, 100, 2000) : 0;
    /* Never with real_leases.c or real_retries.c, whose leases have the same ids. */
    o->programs = (w->seed % 12 == 0 || w->seed % 12 == 4) && !o->lease_stress;
    if (!o->programs)
        return;
    /* Milder faults than in other runs, so that enough is committed. */
    o->safety_ms += EXTRA_MS;
    o->fault_us *= 2;
    o->loss /= 4;
    o->delay_us = 100 + o->delay_us / 8;
    o->log_us /= 8;
    o->think_us *= 4;
    o->state_us = sim_swarm(&dice, 20000);
    o->write_buffer_bytes =
        sim_below(&dice, 4) != 0 ? sim_between(&dice, 2000, 40000) : LARGE_CACHE;
    o->quota = sim_below(&dice, 3) == 0 ? sim_between(&dice, 3000, 30000) : 0;
    o->unfinished_crashes = sim_swarm(&dice, 300);
    if (o->snapshot_chunk < 700)
        o->snapshot_chunk = 700;
}

void real_store_configure(const struct real_world *w, struct node_config *config)
{
    config->history_bytes = w->options.history_bytes;
    config->history_age_ms = w->options.history_age_ms;
    config->write_buffer_bytes = w->options.write_buffer_bytes;
    config->quota = w->options.quota >> config->identity.id % 5; /* a new leader may lower it */
}

void real_store_heal(struct real_world *w)
{
    w->options.quota = 0;
    if (machine_commit_us(&w->machine) >
        1000) /* a flush for every few changes would take too long */
        w->options.write_buffer_bytes = LARGE_CACHE;
    for (uint32_t i = 0; i < w->options.n; i++) {
        if (!real_is_up(w, i))
            continue;
        struct node_config config = w->node[i].node->config;
        real_store_configure(w, &config);
        node_reconfigure(w->node[i].node, &config);
    }
}

/* ---- the model */

static void on_difference(const char *text)
{
    sim_fail("I24: %s (%s)", text, check_context);
}

void real_store_begin(struct real_world *w)
{
    struct real_store *store = &real_store;
    for (raft_index i = 1; i <= store->last; i++)
        blob_unref(store->after[i].result);
    model_fini(&store->model);
    kv_random_fini(&store->random);
    model_init(&store->model);
    store->last = 0;
    store->after[0].revision = store->model.revision;
    memset(observed, 0, sizeof observed);
    check_on_failure = on_difference;

    kv_random_init(&store->random, w->seed);
    store->random.reverts = w->options.programs && (w->seed % 24 == 4 || w->options.small_disks);
    for (uint32_t i = 0; i < store->random.n_keys; i++) {
        struct blob *key = store->random.keys[i];
        size_t size = key->size < REAL_KEY_BYTES ? key->size : REAL_KEY_BYTES;
        store->random.keys[i] = blob_copy(slice_of(key->data + key->size - size, size));
        blob_unref(key);
    }
    w->coverage[REAL_PROGRAM_RUNS] += w->options.programs;
    real_programs_begin(w);
}

static void count_entry(struct real_world *w, const struct command *command, uint64_t compacted)
{
    if (command->type == COMMAND_COMPACT && real_store.model.compacted > compacted)
        w->coverage[command->vouched ? REAL_LEADER_COMPACTIONS : REAL_CLIENT_COMPACTIONS]++;
}

void real_store_committed(struct real_world *w, const struct record *record)
{
    static struct kv_op ops[PROGRAM_OPS_MAX];
    struct real_store *store = &real_store;
    struct command command;
    struct blob *result = NULL;
    uint64_t compacted = store->model.compacted;
    if (!w->options.programs && !w->options.waiters)
        return;
    MUST(record->index == store->last + 1, "the model has missed an entry");
    if (record->kind == RAFT_DATA && real_auth_admitted(w, record->index) &&
        command_decode(record->payload, ops, &command) == OK) {
        result = model_apply(&store->model, record);
        count_entry(w, &command, compacted);
    } else {
        store->model.clock_ms += record->elapsed_ms;
    }
    store->after[++store->last] =
        (struct real_entry){ result, store->model.revision, store->model.compacted,
                             store->model.data_bytes, store->model.charged };
}

enum err real_store_refusal(raft_index index)
{
    static struct kv_result results[PROGRAM_OPS_MAX];
    struct command_result result;
    const struct blob *encoded = index <= real_store.last ? real_store.after[index].result : NULL;
    if (encoded == NULL || result_decode(blob_slice(encoded), results, &result) != OK)
        return OK;
    return result.err == ERR_CLUSTER_QUOTA || result.err == ERR_QUOTA_EXCEEDED ? result.err : OK;
}

/* ---- the nodes' state machines */

bool real_has_unfinished_entry(struct memory_disk *disk)
{
    struct slice key = slice_text(META_UNFINISHED_KEYS);
    const struct memory_row *row = memory_table_seek(&disk->tables[TABLE_META], key);
    return row != NULL && slice_equal(row->key, key);
}

bool real_store_wants_crash(struct real_world *w, uint32_t i)
{
    if (!w->options.programs || !real_has_unfinished_entry(w->node[i].disk))
        return false;
    w->coverage[REAL_UNFINISHED_FLUSHES]++;
    return sim_chance(&w->random, w->options.unfinished_crashes);
}

void real_store_started(struct real_world *w, uint32_t i)
{
    w->coverage[REAL_UNFINISHED_LOADS] += statemachine_is_applying(w->node[i].node->sm);
}

/* As when its disk is full: without a delay, and past all reads.  Few runs last long enough for the
 * sweeps that a node schedules itself. */
void real_store_force_sweep(struct real_world *w, uint32_t i)
{
    struct node *node = w->node[i].node;
    if (node->modes.installing || statemachine_is_sweeping(node->sm))
        return;
    statemachine_begin_sweep(node->sm, statemachine_compacted(node->sm) - sim_below(&w->random, 2));
    w->node[i].woken = true;
    real_turn(w, i);
}

static void check_numbers(const struct real_node *m)
{
    const struct statemachine *sm = m->node->sm;
    const struct real_entry *applied = &real_store.after[statemachine_applied(sm)];
    EXPECT(statemachine_readable_index(sm) <= real_store.last);
    EXPECT_EQ(statemachine_revision(sm),
              real_store.after[statemachine_readable_index(sm)].revision);
    EXPECT_EQ(statemachine_applied_revision(sm), applied->revision);
    EXPECT_EQ(statemachine_compacted(sm), applied->compacted);
    EXPECT(statemachine_horizon(sm) <= applied->compacted);
    if (statemachine_is_applying(sm))
        return;
    EXPECT_EQ(statemachine_account(sm).data_bytes, applied->data_bytes);
    if (!real_world()->options.auth)
        EXPECT_EQ(statemachine_account(sm).charged, applied->charged);
}

static void check_random_read(struct statemachine *sm)
{
    struct real_store *store = &real_store;
    struct checked_read read =
        read_random(&store->random, &store->model, sm, statemachine_revision(sm));
    uint64_t work = 1 + random_below(&store->random, 200);
    while (read_step(&read, &store->model, sm, work))
        ;
    read_clear(&read);
}

static void check_leases(struct statemachine *sm)
{
    for (uint64_t id = 1; id <= RANDOM_LEASES && !statemachine_is_applying(sm); id++)
        if (statemachine_lease(sm, id) != NULL)
            check_lease_keys(&real_store.model, sm, id, UINT64_MAX);
}

/* I24: whatever a node is in the middle of, all revisions since its horizon are there, exactly. */
void real_store_turn(struct real_world *w, uint32_t i)
{
    const struct real_node *m = &w->node[i];
    struct statemachine *sm = m->node->sm;
    if (!w->options.programs || m->corrupted)
        return;
    const struct observed before = observed[i];
    const struct observed now = { m->boot_id,
                                  true,
                                  statemachine_is_applying(sm),
                                  statemachine_is_sweeping(sm),
                                  statemachine_applied(sm),
                                  statemachine_readable_index(sm),
                                  statemachine_horizon(sm) };
    bool restarted = !before.started || before.boot_id != now.boot_id;
    bool shows_early = now.readable > now.applied && now.readable != before.readable;
    bool swept =
        !restarted && !now.was_sweeping && (before.was_sweeping || now.horizon > before.horizon);
    observed[i] = now;
    if (!restarted && !swept && now.readable == before.readable && now.applied == before.applied &&
        now.was_applying == before.was_applying && now.horizon == before.horizon)
        return;
    w->coverage[REAL_SWEEPS] += swept;
    w->coverage[REAL_SHOWN_EARLY] += shows_early;
    snprintf(check_context, sizeof check_context, "the state of n%u after entry %" PRIu64, i + 1,
             now.applied);
    check_numbers(m);
    check_random_read(sm);
    if (restarted || swept || shows_early || random_one_in(&real_store.random, FULL_CHECK_ONE_IN)) {
        check_everything(&real_store.model, sm);
        check_leases(sm);
    }
}
