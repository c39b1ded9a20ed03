/* test_model.c - the multi-version store against a list of all changes (kv_model.h).
 *
 * One random log goes to the model and to three replicas.  Each replica applies it with its own
 * budgets.  Between any two slices of work it may seal, flush, sweep, restart, install another
 * replica's snapshot, or continue one of its reads in progress.  No result and no digest may depend
 * on any of that (B50).
 *
 * HOLDFAST_MODEL_SEEDS sets the number of runs; a failure names the seed that repeats it. */
#include "tests/statemachine/model/kv_check_past.h"
#include "tests/statemachine/model/kv_model_quotas.h"
#include "tests/statemachine/statemachine_fixture.h"
#include "tests/storage/harness.h"
#include "tests/support/test.h"

#include <auth/permission_checks.h>
#include <base/log.h>
#include <base/pattern.h>
#include <statemachine/statemachine_charges.h>
#include <statemachine/statemachine_checks.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_quotas.h>
#include <wire/checksum.h>
#include <wire/command/command_header.h>

#include <inttypes.h>

enum { REPLICAS = 3, READS = 6, ENTRIES = 400, PARTS_MAX = 1000 * 1000 };

/* An entry of the log, and the state after it. */
struct entry {
    struct record record;
    struct blob *payload, *wanted;
    uint64_t revision, compacted, keys, leases, ttls_ms, saved_results, data_bytes, charged;
    uint64_t quotas; /* the sum of quota_checksum, from fresh counts */

    /* From the first replica that applied it: */
    struct blob *result;
    uint64_t digest, history_bytes;
};

struct read_in_progress {
    struct checked_read read;
    raft_index applied, readable; /* after a restart it waits until the replica is there again */
    unsigned char pattern[16];    /* the read may borrow these */
    struct auth_role role;
    struct auth_rights rights;
};

struct replica {
    struct harness stores;
    struct statemachine *sm;
    struct state_job *unsubmitted; /* sealed; a restart loses it */
    bool in_entry;                 /* this state machine has begun the next entry */
    uint64_t work_max;
    uint32_t flush_every, sweep_every; /* events, on average */
    raft_index paused_until;           /* the length of the log */
    struct read_in_progress reads[READS];
    struct checked_history history;
    raft_index history_applied; /* like `applied` of a read */
};

struct world {
    uint64_t seed;
    struct kv_random random;
    struct model model;
    struct entry log[ENTRIES + 16 + MODEL_QUOTAS_MAX]; /* log[0] is the empty state */
    raft_index last;
    uint64_t times_ms[ENTRIES + 16 + MODEL_QUOTAS_MAX]; /* by revision */
    struct replica replicas[REPLICAS];
};

/* A test in which one of these never happened proves little. */
static struct {
    uint64_t seals_in_entry, seals_in_sweep, loads_in_entry, loads_in_sweep, other_entries;
    uint64_t installs, reads_across_loads, reads_compacted, reads_in_entry, reads_ahead;
    uint64_t reads_deferred, rollbacks, retries_after_compaction, hot_keys;
    uint64_t clocks_behind, histories_compacted;
    uint64_t reverted, reverts_skipped, over_quota, over_charge_limit, claims, pops, touches;
    uint64_t levels, patterns, readers, past_counts, expired_keys, orphans, overdue;
    uint64_t over_bytes, over_keys, reverts_over_quota, overlaps, loads_in_entry_with_quotas;
} seen;

static bool one_in(struct world *world, uint64_t n)
{
    return random_one_in(&world->random, n);
}

static uint64_t budget(struct world *world, const struct replica *replica)
{
    uint64_t most = replica->work_max >> random_below(&world->random, 12);
    return 1 + random_below(&world->random, most + (most == 0));
}

/* ---- the log */

/* The clocks of the leaders differ, and many entries have the same time. */
static uint64_t next_time(struct world *world)
{
    return 300 * (world->last + random_below(&world->random, 8));
}

static void record_time(struct world *world, const struct entry *entry)
{
    const struct entry *before = entry - 1;
    uint64_t floor_ms = world->times_ms[before->revision], time_ms = entry->record.time_ms;
    bool is_behind = time_ms < floor_ms && before->revision > before->compacted;
    if (entry->revision == before->revision)
        return;
    world->times_ms[entry->revision] = is_behind ? floor_ms : time_ms;
    seen.clocks_behind += is_behind;
}

static uint64_t quota_checksum(struct quota_info quota)
{
    const uint64_t numbers[] = { quota.max_bytes, quota.max_keys, quota.bytes, quota.keys,
                                 quota.is_counting };
    return checksum(checksum(0, quota.prefix), slice_of(numbers, sizeof numbers));
}

static void append(struct world *world, struct blob *payload /* takes; NULL: a no-op */)
{
    struct model *model = &world->model;
    raft_index index = ++world->last;
    struct entry *entry = &world->log[index];
    entry->payload = payload;
    entry->record =
        (struct record){ index, 1 + index / 100, RAFT_NOOP, next_time(world), .payload = { 0 } };
    entry->record.elapsed_ms =
        one_in(world, 4) ? random_below(&world->random, RANDOM_TTL_MS / 2) : 0;
    entry->record.has_awaited_expiry = index % 3 == 0;
    if (payload != NULL) {
        entry->record.kind = RAFT_DATA;
        entry->record.payload = blob_slice(payload);
    }
    entry->wanted = model_apply(model, &entry->record);
    entry->revision = model->revision;
    entry->compacted = model->compacted;
    entry->keys = model_count(model, model->revision);
    entry->leases = model->leases.n;
    for (size_t i = 0; i < model->leases.n; i++)
        entry->ttls_ms += model->leases.at[i].ttl_ms;
    entry->saved_results = model->n_saved;
    entry->data_bytes = model->data_bytes;
    entry->charged = model->charged;
    for (size_t i = 0; i < model->n_quotas; i++)
        entry->quotas += quota_checksum(model_quota(model, i, kv_view_at(model->revision)));
    record_time(world, entry);
}

/* There are few idempotency keys, so some are used for another request. */
static struct blob *with_idempotency_key(struct world *world, struct blob *command /* takes */)
{
    char key = (char)('a' + random_below(&world->random, 20));
    char done = (char)('a' + random_below(&world->random, 20));
    struct idempotency idempotency = { slice_of(&key, 1), slice_of(&done, 1),
                                       checksum(0, blob_slice(command)),
                                       IDEMPOTENCY_WINDOW_MAX_MS };
    struct blob *keyed = command_encode_idempotent(&idempotency, blob_slice(command));
    blob_unref(command);
    return keyed;
}

/* Such a run stores no results, because the model does not know their charge. */
static bool has_limits(const struct world *world)
{
    return world->seed % 3 == 0;
}

static struct blob *random_limits(struct world *world)
{
    uint64_t charge_limit = world->model.charged + random_below(&world->random, 200 * 1000);
    uint64_t quota = random_below(&world->random, 2 * world->model.data_bytes + 1);
    return command_encode_limits(has_limits(world) && one_in(world, 2) ? charge_limit
                                                                       : CHARGE_LIMIT_UNSET,
                                 one_in(world, 3) ? quota : 0);
}

static bool has_idempotency_key(const struct blob *payload)
{
    static struct kv_op decoded[PROGRAM_OPS_MAX];
    struct command command;
    return command_decode(blob_slice(payload), decoded, &command) == OK &&
           command.idempotency.key.size > 0;
}

static struct blob *next_command(struct world *world)
{
    struct blob *earlier = world->log[random_below(&world->random, world->last + 1)].payload;
    if (earlier != NULL && has_idempotency_key(earlier) && one_in(world, 2))
        return blob_ref(earlier);
    if (one_in(world, 100))
        return NULL;
    if ((has_limits(world) || world->seed % 10 == 0) && one_in(world, 30))
        return random_limits(world);
    bool sets_quota = world->seed % 4 != 2 && one_in(world, 15);
    struct blob *command = sets_quota ? random_quota_command(&world->random, &world->model)
                                      : random_command(&world->random, &world->model);
    return !has_limits(world) && one_in(world, 10) ? with_idempotency_key(world, command) : command;
}

/* ---- what always holds */

static void check_counters(struct world *world, struct replica *replica)
{
    struct statemachine *sm = replica->sm;
    raft_index applied = statemachine_applied(sm), readable = statemachine_readable_index(sm);
    const struct entry *entry = &world->log[applied];
    uint64_t leases = 0, ttls_ms = 0;
    snprintf(check_context, sizeof check_context,
             "HOLDFAST_SEED=%" PRIu64 ", replica %d, after entry %" PRIu64, world->seed,
             (int)(replica - world->replicas), applied);
    EXPECT(readable == applied || (readable == applied + 1 && replica->in_entry));
    EXPECT(statemachine_durable_index(sm) <= applied);
    EXPECT_EQ(statemachine_revision(sm), world->log[readable].revision);
    EXPECT_EQ(statemachine_applied_revision(sm), entry->revision);
    EXPECT_EQ(statemachine_compacted(sm), entry->compacted);
    EXPECT(statemachine_horizon(sm) <= entry->compacted);
    EXPECT_EQ(statemachine_digest(sm), entry->digest);
    if (statemachine_is_applying(sm))
        return;
    EXPECT_EQ(statemachine_keys(sm), entry->keys);
    EXPECT_EQ(statemachine_account(sm).data_bytes, entry->data_bytes);
    uint64_t quotas = 0;
    for (uint32_t i = 0; i < statemachine_n_quotas(sm); i++)
        quotas += quota_checksum(statemachine_quota(sm, i));
    EXPECT_EQ(quotas, entry->quotas);
    if (has_limits(world))
        EXPECT_EQ(statemachine_account(sm).charged, entry->charged);
    for (struct lease lease = { 0 }; statemachine_read_next_lease(sm, lease.info.id, &lease) == OK;
         leases++)
        ttls_ms += lease.info.ttl_ms;
    EXPECT_EQ(leases, entry->leases);
    EXPECT_EQ(ttls_ms, entry->ttls_ms);
    EXPECT_EQ(statemachine_idempotency_keys(sm), entry->saved_results);
    EXPECT_EQ(statemachine_history_bytes(sm), entry->history_bytes);
}

static void check_leases(struct world *world, struct replica *replica)
{
    uint64_t keys, counted = 0;
    if (statemachine_is_applying(replica->sm))
        return;
    for (struct lease lease = { 0 };
         statemachine_read_next_lease(replica->sm, lease.info.id, &lease) == OK;) {
        check_lease_keys(&world->model, replica->sm, lease.info.id, budget(world, replica));
        counted += lease.n_keys;
    }
    statemachine_count_leases(replica->sm, &keys);
    EXPECT_EQ(keys, counted);
}

/* ---- reads */

static void continue_read(struct world *world, struct replica *replica,
                          struct read_in_progress *slot)
{
    struct statemachine *sm = replica->sm;
    if (statemachine_applied(sm) < slot->applied ||
        statemachine_readable_index(sm) < slot->readable)
        return;
    slot->applied = statemachine_applied(sm);
    slot->readable = statemachine_readable_index(sm);
    seen.reads_in_entry += statemachine_is_applying(sm);
    seen.reads_ahead += slot->readable > slot->applied;
    /* Some reads hurry, so that even with a budget of 1 many come to their end. */
    bool more, hurries = one_in(world, 4);
    do
        more = read_step(&slot->read, &world->model, sm, budget(world, replica));
    while (more && hurries);
    seen.reads_compacted += slot->read.compacted && slot->read.steps > 1;
    if (more)
        return;
    read_clear(&slot->read);
    auth_rights_fini(&slot->rights);
}

static void begin_read(struct world *world, struct replica *replica, struct read_in_progress *slot,
                       struct checked_read read)
{
    *slot = (struct read_in_progress){ .read = read };
    continue_read(world, replica, slot);
}

static struct slice random_pattern(struct world *world, unsigned char *buf)
{
    static const struct slice parts[] = { { "*", 1 }, { "**", 2 }, { "**", 2 },   { "a", 1 },
                                          { "/", 1 }, { "\0", 1 }, { "\xff", 1 }, { "\\a", 2 } };
    unsigned char *end = buf;
    for (uint64_t n = 1 + random_below(&world->random, 4); n > 0; n--)
        end = slice_copy(end, parts[random_below(&world->random, 8)]);
    return slice_of(buf, (size_t)(end - buf));
}

static void choose_rights(struct world *world, struct read_in_progress *slot)
{
    static const enum auth_scope scopes[] = { GRANT_KEY, GRANT_PREFIX, GRANT_RANGE };
    slot->role.n = (uint32_t)random_below(&world->random, 7);
    for (uint32_t i = 0; i < slot->role.n; i++) {
        struct auth_permission *p = &slot->role.permissions[i];
        p->scope = scopes[random_below(&world->random, 3)];
        p->access = (enum auth_access)(ACCESS_READ + random_below(&world->random, 3));
        p->key = p->scope == GRANT_KEY ? random_key(&world->random) : random_bound(&world->random);
        if (p->scope == GRANT_RANGE)
            p->end = random_bound(&world->random);
    }
    auth_rights_init(&slot->rights, &(const struct auth_role *){ &slot->role }, 1);
}

/* A pattern, a delimiter and a reader, each at times. */
static void add_filters(struct world *world, struct read_in_progress *slot)
{
    static const struct slice delimiters[] = { { "/", 1 },    { "a", 1 },  { "\0", 1 },
                                               { "\xff", 1 }, { "aa", 2 }, { "a/", 2 } };
    struct list_query *query = &slot->read.query;
    if (one_in(world, 3))
        query->match = slot->read.changes.match = random_pattern(world, slot->pattern);
    if (slot->read.type != READ_LIST)
        return;
    if (one_in(world, 2))
        query->delimiter = delimiters[random_below(&world->random, 6)];
    if (one_in(world, 4)) {
        choose_rights(world, slot);
        query->reader = &slot->rights;
    }
    seen.levels += query->delimiter.size > 0;
    seen.patterns += query->match.size > 0;
    seen.readers += query->reader != NULL;
}

/* Returns a count at a random view.  One of its bounds is always the same, so the replica can
 * derive most of these counts from each other (src/statemachine/mvcc/counts.c). */
static struct checked_read related_count(struct world *world, const struct statemachine *sm)
{
    struct checked_read read = { .type = READ_LIST, .query.count_only = true };
    read.view = read_random_view(&world->random, &world->model, sm, statemachine_revision(sm));
    read.query.descending = one_in(world, 2);
    if (!one_in(world, 4))
        read.query.after = random_key(&world->random);
    seen.past_counts += read.view.revision <= statemachine_revision(sm);
    return read;
}

static void read_something(struct world *world, struct replica *replica)
{
    struct read_in_progress *slot = &replica->reads[random_below(&world->random, READS)];
    struct statemachine *sm = replica->sm;
    if (slot->read.type == READ_NONE && one_in(world, 4)) {
        *slot = (struct read_in_progress){ .read = related_count(world, sm) };
    } else if (slot->read.type == READ_NONE) {
        *slot = (struct read_in_progress){ .read = read_random(&world->random, &world->model, sm,
                                                               statemachine_revision(sm)) };
        add_filters(world, slot);
    }
    continue_read(world, replica, slot);
}

/* Takes one step, or all; begins another history if the last has ended. */
static void read_history(struct world *world, struct replica *replica, bool completely)
{
    struct checked_history *history = &replica->history;
    struct statemachine *sm = replica->sm;
    if (statemachine_applied(sm) < replica->history_applied)
        return;
    replica->history_applied = statemachine_applied(sm);
    if (history->query.limit == 0)
        *history = history_random(&world->random, &world->model);
    seen.histories_compacted +=
        history->page.n > 0 && history->page.oldest.revision < statemachine_compacted(sm);
    while (history_step(history, &world->model, world->times_ms, sm, budget(world, replica)) &&
           completely)
        ;
}

/* As the node that serves the request does, but in a slot that may take its time. */
static void read_deferred_results(struct world *world, struct replica *replica,
                                  const struct entry *entry, const struct command_result *result)
{
    static struct kv_op ops[PROGRAM_OPS_MAX];
    struct command command;
    for (uint32_t i = 0; i < result->n; i++) {
        struct read_in_progress *slot = &replica->reads[random_below(&world->random, READS)];
        if (!result->results[i].deferred || slot->read.type != READ_NONE)
            continue;
        EXPECT_EQ(command_decode(entry->record.payload, ops, &command), OK);
        begin_read(world, replica, slot, read_deferred(&ops[i], result->results[i].view));
        seen.reads_deferred++;
    }
}

/* A follower may get the leader's result while it is still deleting the entry's last range. */
static void read_results_early(struct world *world, struct replica *replica,
                               const struct entry *entry)
{
    static struct kv_result results[PROGRAM_OPS_MAX];
    struct command_result result;
    EXPECT_EQ(result_decode(blob_slice(entry->wanted), results, &result), OK);
    read_deferred_results(world, replica, entry, &result);
}

/* ---- applying */

static bool is_revert(const struct entry *entry)
{
    static struct kv_op ops[PROGRAM_OPS_MAX];
    struct command command;
    return command_decode(entry->record.payload, ops, &command) == OK && command.n > 0 &&
           ops[0].type == KV_REVERT;
}

static void apply_part(struct world *world, struct replica *replica)
{
    struct statemachine *sm = replica->sm;
    struct entry *entry = &world->log[statemachine_applied(sm) + 1];
    struct command_result result;
    uint64_t given = budget(world, replica), work = given;
    bool done;
    EXPECT_EQ(statemachine_apply_part(sm, &entry->record, &work, &result, &done), OK);
    EXPECT(work <= given);
    EXPECT_EQ(statemachine_applied(sm), entry->record.index - !done);
    EXPECT(!done || !statemachine_is_applying(sm));
    replica->in_entry = !done;
    if (!done && statemachine_readable_index(sm) == entry->record.index)
        read_results_early(world, replica, entry);
    if (!done)
        return;
    check_result(&world->model, entry->record.payload, blob_slice(entry->wanted), &result);
    struct blob *encoded = result_encode(&result);
    if (entry->result == NULL) {
        entry->result = blob_ref(encoded);
        entry->digest = statemachine_digest(sm);
        entry->history_bytes = statemachine_history_bytes(sm);
        seen.rollbacks += result.err != OK && result.failed_op > 20;
        if (result.n > 0 && result.results[0].type == KV_REVERT) {
            seen.reverted += result.results[0].put > 0 && result.results[0].deleted > 0;
            seen.reverts_skipped += result.results[0].skipped;
        }
        for (uint32_t i = 0; i < result.n; i++) {
            struct slice items = result.results[i].value;
            struct kv_item item;
            seen.touches += result.results[i].type == KV_TOUCH;
            if (result.results[i].type == KV_POP && kv_items_next(&items, &item))
                ++*(items.size > 0 ? &seen.claims : &seen.pops);
        }
        if (command_has_type(entry->record.payload, COMMAND_EXPIRE) && result.n > 0)
            seen.expired_keys += result.results[0].deleted;
        seen.overdue += result.err == ERR_OVERDUE;
        seen.orphans += world->model.n_orphans;
        seen.over_quota += result.err == ERR_CLUSTER_QUOTA;
        seen.over_bytes += result.err == ERR_QUOTA_EXCEEDED && !result.has_too_many_keys;
        seen.over_keys += result.has_too_many_keys;
        seen.reverts_over_quota += result.err == ERR_QUOTA_EXCEEDED && is_revert(entry);
        seen.overlaps += result.err == ERR_QUOTA_OVERLAP;
        seen.over_charge_limit += result.needed_bytes > 0;
        seen.retries_after_compaction += result.replayed && result.revision < entry->compacted;
    }
    EXPECT(slice_equal(blob_slice(encoded), blob_slice(entry->result)));
    blob_unref(encoded);
    read_deferred_results(world, replica, entry, &result);
}

/* ---- flushing and sweeping */

/* One of the three steps of a flush: seal, submit, complete. */
static void advance_flush(struct replica *replica)
{
    struct harness *stores = &replica->stores;
    raft_index applied;
    if (!statemachine_is_flushing(replica->sm)) {
        replica->unsubmitted = statemachine_seal(replica->sm, &applied);
        EXPECT(replica->unsubmitted == NULL || applied == statemachine_applied(replica->sm));
        seen.seals_in_entry += statemachine_is_applying(replica->sm);
        seen.seals_in_sweep += statemachine_is_sweeping(replica->sm);
    } else if (replica->unsubmitted != NULL) {
        stores->state->ops->submit(stores->state, replica->unsubmitted);
        replica->unsubmitted = NULL;
    } else {
        wait_state(stores, stores->n_flushed + 1);
        statemachine_flushed(replica->sm, stores->flushed);
    }
}

static void finish_flush(struct replica *replica)
{
    while (statemachine_is_flushing(replica->sm))
        advance_flush(replica);
}

static void flush_all(struct replica *replica)
{
    finish_flush(replica);
    advance_flush(replica);
    finish_flush(replica);
    EXPECT_EQ(statemachine_unsaved_bytes(replica->sm), 0);
    EXPECT_EQ(statemachine_durable_index(replica->sm), statemachine_applied(replica->sm));
}

static void advance_sweep(struct world *world, struct replica *replica, bool completely)
{
    struct statemachine *sm = replica->sm;
    uint64_t horizon = statemachine_horizon(sm), revision = statemachine_compacted(sm);
    if (statemachine_is_sweeping(sm)) {
        EXPECT_EQ(statemachine_sweep(sm, &(uint64_t){ budget(world, replica) }), OK);
        EXPECT_EQ(statemachine_horizon(sm), horizon);
    } else if (horizon < revision) {
        if (!completely && one_in(world, 2))
            revision -= random_below(&world->random, revision - horizon);
        statemachine_begin_sweep(sm, revision);
        EXPECT_EQ(statemachine_horizon(sm), revision);
    }
}

/* ---- restarts and snapshots */

static void load(struct world *world, struct replica *replica)
{
    statemachine_free(replica->sm);
    EXPECT_EQ(statemachine_new(replica->stores.state, &replica->sm), OK);
    replica->unsubmitted = NULL;
    replica->in_entry = false;
    check_counters(world, replica);
    EXPECT_EQ(statemachine_verify(replica->sm), OK);
    seen.loads_in_entry += statemachine_is_applying(replica->sm);
    seen.loads_in_entry_with_quotas +=
        statemachine_is_applying(replica->sm) && statemachine_n_quotas(replica->sm) > 0;
    seen.loads_in_sweep += statemachine_is_sweeping(replica->sm);
    for (int i = 0; i < READS; i++)
        seen.reads_across_loads += replica->reads[i].read.type != READ_NONE;
}

/* Closing writes a batch that was submitted, but reports no completion. */
static void restart(struct world *world, struct replica *replica)
{
    raft_index durable = statemachine_durable_index(replica->sm);
    harness_reopen(&replica->stores);
    load(world, replica);
    EXPECT(statemachine_applied(replica->sm) >= durable);
}

/* Leaves part of an entry in the store that is not the log's, as in a backup that is restored. */
static void restart_in_another_entry(struct world *world, struct replica *replica)
{
    struct blob *command = random_command(&world->random, &world->model);
    struct record other = { statemachine_applied(replica->sm) + 1, 1, RAFT_DATA, 1,
                            .payload = blob_slice(command) };
    struct command_result result;
    bool done = false;
    flush_all(replica);
    while (!done) {
        uint64_t work = 1 + random_below(&world->random, 50);
        EXPECT_EQ(statemachine_apply_part(replica->sm, &other, &work, &result, &done), OK);
        if (!done && one_in(world, 4))
            flush_all(replica);
        done |= one_in(world, 20);
    }
    restart(world, replica);
    seen.other_entries += statemachine_is_applying(replica->sm);
    blob_unref(command);
}

static void install_snapshot(struct world *world, struct replica *replica)
{
    struct replica *source = &world->replicas[random_below(&world->random, REPLICAS)];
    struct snapshot_info info;
    finish_flush(source);
    if (statemachine_durable_index(source->sm) <= statemachine_applied(replica->sm))
        return;
    finish_flush(replica);
    snapshot_transfer(&source->stores, &replica->stores, SNAPSHOT_CHUNK_MAX, &info);
    EXPECT_EQ(info.index, statemachine_durable_index(source->sm));
    EXPECT_EQ(info.revision, world->log[info.index].revision);
    EXPECT_EQ(info.keys, world->log[info.index].keys);
    EXPECT_EQ(info.digest, world->log[info.index].digest);
    struct snapshot_job verify = { .type = SNAPSHOT_VERIFY, .checks = &statemachine_checks };
    EXPECT_EQ(snapshot_do(&replica->stores, &verify), OK);
    snapshot_install(&replica->stores, &info, 1);
    load(world, replica);
    EXPECT_EQ(statemachine_applied(replica->sm), info.index);
    seen.installs++;
}

/* ---- a run */

static void act_between_parts(struct world *world, struct replica *replica)
{
    check_counters(world, replica);
    if (one_in(world, replica->flush_every))
        advance_flush(replica);
    if (one_in(world, replica->sweep_every))
        advance_sweep(world, replica, false);
    if (!replica->in_entry || one_in(world, 2))
        read_something(world, replica);
    if (one_in(world, 8))
        read_history(world, replica, one_in(world, 8));
    if (one_in(world, 8))
        check_times(&world->random, world->times_ms, replica->sm);
    if (one_in(world, 500))
        EXPECT_EQ(statemachine_verify(replica->sm), OK);
    if (one_in(world, 100))
        check_leases(world, replica);
    check_counters(world, replica);
}

/* Applies up to the end of the log; unless `completely`, it may stop anywhere before. */
static void catch_up(struct world *world, struct replica *replica, bool completely)
{
    bool stops = !completely && one_in(world, 3);
    for (uint64_t parts = 0; statemachine_applied(replica->sm) < world->last; parts++) {
        EXPECT(parts < PARTS_MAX);
        apply_part(world, replica);
        act_between_parts(world, replica);
        if (stops && one_in(world, 10))
            return;
    }
}

static void take_turn(struct world *world, struct replica *replica)
{
    act_between_parts(world, replica);
    if (world->last < replica->paused_until)
        return;
    if (world->last == replica->paused_until || one_in(world, 50))
        install_snapshot(world, replica);
    catch_up(world, replica, false);
    if (one_in(world, replica->in_entry ? 10 : 60)) {
        if (one_in(world, 2))
            flush_all(replica);
        restart(world, replica);
    }
    if (!replica->in_entry && one_in(world, 50))
        restart_in_another_entry(world, replica);
    if (one_in(world, 100))
        replica->paused_until = world->last + random_below(&world->random, 40);
}

/* Every replica applies everything, sweeps as far as it may, and ends its reads. */
static void settle(struct world *world)
{
    for (struct replica *replica = world->replicas; replica < world->replicas + REPLICAS;
         replica++) {
        struct statemachine *sm = replica->sm;
        catch_up(world, replica, true);
        check_everything(&world->model, sm);
        for (uint64_t parts = 0;
             statemachine_is_sweeping(sm) || statemachine_horizon(sm) < world->model.compacted;
             parts++) {
            EXPECT(parts < PARTS_MAX);
            advance_sweep(world, replica, true);
        }
        for (int i = 0; i < READS; i++)
            while (replica->reads[i].read.type != READ_NONE)
                continue_read(world, replica, &replica->reads[i]);
        read_history(world, replica, true);
        flush_all(replica);
        check_counters(world, replica);
        check_leases(world, replica);
        check_everything(&world->model, sm);
    }
}

/* The compaction revision keeps its own changes; here that is one, of a live key. */
static void expect_only_live_rows(struct world *world)
{
    append(world, command_encode_limits(CHARGE_LIMIT_UNSET, 0));
    while (world->model.n_quotas > 0)
        append(world, command_encode_delete_quota(blob_slice(world->model.quotas[0].prefix)));
    while (world->model.n_orphans > 0)
        append(world, command_encode_expire());
    append(world, program_of(op_set("last", "1")));
    append(world, command_encode_compact(world->model.revision));
    settle(world);
    uint64_t keys = world->log[world->last].keys;
    for (int i = 0; i < REPLICAS; i++) {
        struct state_store *store = world->replicas[i].stores.state;
        EXPECT_EQ(count_rows(store, TABLE_KEYS), keys);
        EXPECT_EQ(count_rows(store, TABLE_REVISIONS), keys);
        EXPECT_EQ(count_rows(store, TABLE_DELETED), 0);
        EXPECT_EQ(count_rows(store, TABLE_VERSIONS), 0);
        EXPECT(count_rows(store, TABLE_LEASE_KEYS) < keys);
        EXPECT_EQ(statemachine_history_bytes(world->replicas[i].sm), 0);
        EXPECT_EQ(statemachine_unswept_bytes(world->replicas[i].sm), 0);
    }
}

static struct world *world_new(uint64_t seed, enum kind kind, bool tiny_budgets)
{
    static const uint64_t work[REPLICAS] = { 256, 4096, 1 << 20 };
    struct world *world = memory_new(sizeof *world);
    world->seed = seed;
    kv_random_init(&world->random, seed);
    for (uint32_t i = 0; i < world->random.n_keys; i++) /* patterns treat a slash specially */
        for (unsigned char *b;
             (b = memchr(world->random.keys[i]->data, 'b', world->random.keys[i]->size));)
            *b = '/';
    world->random.reverts = world->random.undos = seed % 2 == 1;
    world->random.queues = seed % 3 == 0;
    if (seed == 2) { /* not left to chance: one key gets the changes of both hot keys */
        blob_unref(world->random.keys[1]);
        world->random.keys[1] = blob_ref(world->random.keys[0]);
        world->random.hot_percent = 90;
    }
    model_init(&world->model);
    for (int i = 0; i < REPLICAS; i++) {
        struct replica *replica = &world->replicas[i];
        replica->work_max = tiny_budgets ? 1 : work[i];
        replica->flush_every = (kind == KIND_LMDB ? 8u : 1u) << random_below(&world->random, 6);
        replica->sweep_every = 1u << random_below(&world->random, 6);
        harness_init(&replica->stores, kind);
        EXPECT_EQ(statemachine_new(replica->stores.state, &replica->sm), OK);
        world->log[0] = (struct entry){ .revision = 1, .digest = statemachine_digest(replica->sm) };
    }
    return world;
}

static void world_free(struct world *world)
{
    for (int i = 0; i < REPLICAS; i++) {
        harness_fini(&world->replicas[i].stores);
        statemachine_free(world->replicas[i].sm);
    }
    for (raft_index i = 1; i <= world->last; i++) {
        blob_unref(world->log[i].payload);
        blob_unref(world->log[i].wanted);
        blob_unref(world->log[i].result);
    }
    model_fini(&world->model);
    kv_random_fini(&world->random);
    free(world);
}

static uint64_t count_changes(const struct model *model, struct slice key)
{
    uint64_t n = 0;
    for (size_t i = 0; i < model->n_changes; i++)
        n += slice_equal(model->changes[i].item.key, key);
    return n;
}

static void run(uint64_t seed, enum kind kind, bool tiny_budgets)
{
    struct world *world = world_new(seed, kind, tiny_budgets);
    while (world->last < ENTRIES) {
        append(world, next_command(world));
        for (int i = 0; i < REPLICAS; i++)
            take_turn(world, &world->replicas[i]);
    }
    settle(world);
    seen.hot_keys += count_changes(&world->model, blob_slice(world->random.keys[0])) > 300;
    expect_only_live_rows(world);
    append(world, program_of(op_delete_prefix("")));
    expect_only_live_rows(world);
    world_free(world);
}

/* `share`: it runs one of that many seeds. */
static void run_seeds(enum kind kind, bool tiny_budgets, uint64_t share)
{
    uint64_t first = test_first_seed(), n = test_setting("HOLDFAST_MODEL_SEEDS", 24);
    memset(&seen, 0, sizeof seen);
    uint64_t i = 0;
    for (; i * share < n; i++)
        run(first + i, kind, tiny_budgets);
    if (n < 8 * share)
        return;
    /* Few seeds reach these cases, and which ones do changes with the number of steps in a read. */
    for (; i < 2 * n && (seen.hot_keys == 0 || seen.overdue == 0 || seen.orphans == 0 ||
                         seen.reverts_over_quota == 0);
         i++)
        run(first + i, kind, tiny_budgets);
    EXPECT(seen.seals_in_entry > 0 && seen.loads_in_entry > 0 && seen.other_entries > 0);
    EXPECT(seen.clocks_behind > 0 && seen.histories_compacted > 0);
    EXPECT(seen.seals_in_sweep > 0 && seen.loads_in_sweep > 0);
    EXPECT(seen.installs > 0 && seen.reads_across_loads > 0 && seen.reads_compacted > 0);
    EXPECT(seen.reads_in_entry > 0 && seen.reads_ahead > 0 && seen.reads_deferred > 0);
    EXPECT(seen.rollbacks > 0 && seen.retries_after_compaction > 0 && seen.hot_keys > 0);
    EXPECT(seen.reverted > 0 && seen.reverts_skipped > 0 && seen.claims > 0 && seen.pops > 0);
    EXPECT(seen.over_quota > 0 && seen.over_charge_limit > 0 && seen.touches > 0);
    EXPECT(seen.levels > 0 && seen.patterns > 0 && seen.readers > 0 && seen.past_counts > 0);
    EXPECT(seen.expired_keys > 0 && seen.orphans > 0 && seen.overdue > 0);
    EXPECT(seen.over_bytes > 0 && seen.over_keys > 0 && seen.reverts_over_quota > 0);
    EXPECT(seen.overlaps > 0 && seen.loads_in_entry_with_quotas > 0);
}

TEST_SETTINGS(.before_all = test_log_errors_only, .length_variable = "HOLDFAST_MODEL_SEEDS");

TEST(replicas_match_the_model)
{
    run_seeds(KIND_MEMORY, false, 1);
}

TEST(replicas_match_the_model_with_a_budget_of_one)
{
    run_seeds(KIND_MEMORY, true, 3);
}

TEST(replicas_match_the_model_on_lmdb)
{
    run_seeds(KIND_LMDB, false, 12);
}

/* The patterns are made from their keys, so that many match, and have states in several words. */
TEST(patterns_of_any_length_match_as_in_the_model)
{
    enum { TRIALS = 2000 };
    static struct pattern pattern;
    struct kv_random random = { .state = 1 };
    unsigned char key[PATTERN_SIZE_MAX / 2], text[PATTERN_SIZE_MAX], buf[PATTERN_BOUNDS_SIZE];
    unsigned matched = 0;
    for (int trial = 0; trial < TRIALS; trial++) {
        size_t size = 1 + random_below(&random, trial % 16 == 0 ? sizeof key : 8), n = 0;
        for (size_t i = 0; i < size; i++)
            key[i] = (unsigned char)"aa/*\\\xff"[random_below(&random, 6)];
        for (size_t i = 0; i < size; i++) {
            bool is_star = random_one_in(&random, 1 + size / 3);
            if (is_star ? random_one_in(&random, 2) : key[i] == '*' || key[i] == '\\')
                text[n++] = is_star ? '*' : '\\';
            text[n++] = is_star ? '*' : key[i];
        }
        struct slice match = slice_of(text, n), lower = { 0 }, upper = { 0 };
        struct slice tried = slice_of(key, size - (size > 1 && random_one_in(&random, 4)));
        uint64_t steps = 0;
        EXPECT(pattern_is_valid(match));
        pattern_compile(&pattern, match);
        pattern_narrow(match, buf, &lower, &upper);
        bool matches = pattern_matches(&pattern, tried, &steps);
        EXPECT_EQ(matches, model_matches(match, tried));
        EXPECT(!matches || kv_range_contains(lower, upper, tried));
        matched += matches;
    }
    EXPECT(matched > TRIALS / 4 && matched < TRIALS * 9 / 10);
}
