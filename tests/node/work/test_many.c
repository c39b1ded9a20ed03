/* test_many.c - ten times as many watchers, waiters, keys, leases, roles or tokens cost at most 15
 * times as much.
 *
 * Each row of SCENES is a list of steps.  One node on a virtual clock runs them with FEW things,
 * and another with MANY.  The cost of a step is counted in units of work (work.h), so it is the
 * same in every run. */
#include "tests/node/one_node.h"
#include "tests/support/test.h"

#include <base/limits.h>
#include <base/log.h>
#include <node/requests/parking.h>
#include <node/shared/node_private.h>
#include <statemachine/statemachine_reads.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_lease.h>

#include <stdio.h>
#include <stdlib.h>

enum { FEW = 300, MANY = 10 * FEW, GROWTH_MAX = 15, STEPS_MAX = 8 };
enum { LEASE = 1, HOUR_MS = 3600 * 1000, SHORT_MS = 2000, NAME_SIZE = 16, GROUP = 100 };

/* Number 7 has the folder "k/00007/", and in it the key "k/00007/a". */
struct thing {
    char key[NAME_SIZE], folder[NAME_SIZE], after_folder[NAME_SIZE], name[NAME_SIZE];
    struct op request, watch;
    struct watch_cursor cursor;
    struct credential credential; /* Of the watch. */
    uint64_t last_event;          /* The revision of the watch's latest event. */
};

static struct {
    struct cluster *cluster;
    struct node *node;
    struct thing *things;
    uint32_t n;
    uint64_t pending, watching; /* The numbers of requests and of watches in progress. */
    uint64_t events, expected_events;
} scene;

#define FOR_EACH(item)                                                                             \
    for (struct thing * (item) = scene.things; (item) < scene.things + scene.n; (item)++)

static uint64_t id_of(const struct thing *thing)
{
    return (uint64_t)(thing - scene.things) + 1;
}

/* ---- requests */

static void on_done(struct op *op)
{
    ck_assert_int_eq(op->err, OK);
    op_clear(op);
    scene.pending--;
}

static void submit(struct op *op)
{
    op->deadline_ms = cluster_now(scene.cluster) + HOUR_MS;
    op->read.max_stale_ms = UINT64_MAX;
    op->done = on_done;
    scene.pending++;
    node_submit(scene.node, op);
}

static void submit_write(struct op *op, struct blob *command)
{
    *op = (struct op){ .type = OP_WRITE, .write.command = command };
    submit(op);
}

static void write_once(struct blob *command)
{
    static struct op op;
    submit_write(&op, command);
}

static void submit_each(struct kv_op op)
{
    FOR_EACH (thing) {
        op.key = slice_text(thing->key);
        submit_write(&thing->request, command_encode_program(&op, 1));
    }
    scene.expected_events += scene.watching;
}

static void submit_batch(struct kv_op op)
{
    struct kv_op *ops = memory_new_array(scene.n, sizeof *ops);
    for (uint32_t i = 0; i < scene.n; i++) {
        ops[i] = op;
        ops[i].key = slice_text(scene.things[i].key);
    }
    write_once(command_encode_program(ops, scene.n));
    free(ops);
    scene.expected_events += scene.watching;
}

static void submit_on_all(struct kv_op op)
{
    op.scope = SCOPE_PREFIX;
    op.key = slice_text("k/");
    write_once(command_encode_program(&op, 1));
    scene.expected_events += scene.watching;
}

/* ---- keys and leases */

static void put_each(void)
{
    submit_each((struct kv_op){ .type = KV_SET });
}

static void put_batch(void)
{
    submit_batch((struct kv_op){ .type = KV_SET });
}

static void delete_prefix(void)
{
    submit_on_all((struct kv_op){ .type = KV_DELETE });
}

static void revert(void)
{
    submit_on_all(
        (struct kv_op){ .type = KV_REVERT, .as_of = statemachine_revision(scene.node->sm) - 1 });
}

static void read_histories(void)
{
    FOR_EACH (thing) {
        thing->request =
            (struct op){ .type = OP_HISTORY,
                         .history.query = { .key = slice_text(thing->key), .limit = 10 } };
        submit(&thing->request);
    }
}

static void grant_one(void)
{
    write_once(command_encode_lease(&(struct lease_info){ .id = LEASE, .ttl_ms = HOUR_MS }));
}

static void await_answers(void)
{
    while (scene.pending > 0)
        cluster_run(scene.cluster, 1);
}

/* In groups: a burst of MANY would wait for disk space, which has a price that FEW never pay. */
static void attach(struct thing *thing, uint64_t lease)
{
    const struct kv_op put = { KV_SET, .key = slice_text(thing->key), .lease = lease };
    submit_write(&thing->request, command_encode_program(&put, 1));
    if (id_of(thing) % GROUP == 0)
        await_answers();
    scene.expected_events += scene.watching > 0;
}

static void attach_each(void)
{
    FOR_EACH (thing)
        attach(thing, LEASE);
}

static void revoke_one(void)
{
    write_once(command_encode_end_lease(LEASE));
    scene.expected_events += scene.watching;
}

static void grant_each(void)
{
    FOR_EACH (thing)
        submit_write(&thing->request, command_encode_lease(&(struct lease_info){
                                          .id = id_of(thing), .ttl_ms = SHORT_MS }));
}

static void attach_to_own(void)
{
    FOR_EACH (thing)
        attach(thing, id_of(thing));
}

static void renew_each(void)
{
    FOR_EACH (thing) {
        thing->request = (struct op){ .type = OP_KEEPALIVE, .keepalive.lease = id_of(thing) };
        submit(&thing->request);
    }
}

static void revoke_each(void)
{
    FOR_EACH (thing)
        submit_write(&thing->request, command_encode_end_lease(id_of(thing)));
}

static void let_expire(void)
{
    scene.expected_events += scene.watching;
}

/* ---- watchers, which ask again after each answer, as the APIs do */

static void on_events(struct op *op);

static void ask_for_events(struct thing *thing)
{
    thing->watch = (struct op){ .type = OP_WATCH,
                                .deadline_ms = UINT64_MAX,
                                .credential = thing->credential,
                                .watch.cursor = &thing->cursor,
                                .done = on_events,
                                .user = thing };
    node_submit(scene.node, &thing->watch);
}

static void on_events(struct op *op)
{
    struct thing *thing = op->user;
    struct kv_change change;
    bool has_ended = op->err != OK || atomic_load(&op->cancelled);
    for (size_t at = 0; encoded_items_next_change(&op->watch.changes, &at, &change);) {
        ck_assert(slice_equal(change.item.key, slice_text(thing->key)));
        ck_assert_uint_gt(change.item.revision, thing->last_event);
        thing->last_event = change.item.revision;
        scene.events++;
    }
    op_clear(op);
    if (has_ended)
        scene.watching--;
    else
        ask_for_events(thing);
}

static void watch_one(struct thing *thing, bool is_folder, uint64_t revision)
{
    thing->cursor = (struct watch_cursor){
        .lower = slice_text(is_folder ? thing->folder : thing->key),
        .upper = is_folder ? slice_text(thing->after_folder)
                           : slice_of(thing->key, strlen(thing->key) + 1),
        .next.revision = revision,
        .previous = true,
    };
    thing->last_event = 0;
    scene.watching++;
    ask_for_events(thing);
}

static void watch_each(bool is_folder, uint64_t revision)
{
    FOR_EACH (thing)
        watch_one(thing, is_folder, revision);
}

static void watch_keys(void)
{
    watch_each(false, statemachine_revision(scene.node->sm) + 1);
}

static void watch_folders(void)
{
    watch_each(true, statemachine_revision(scene.node->sm) + 1);
}

/* These two follow three changes of each key. */
static void resume_keys(void)
{
    watch_each(false, 1);
    scene.expected_events += 3 * scene.watching;
}

static void resume_folders(void)
{
    watch_each(true, 1);
    scene.expected_events += 3 * scene.watching;
}

static bool has_no_watchers(struct cluster *cluster, void *arg)
{
    (void)cluster, (void)arg;
    return scene.watching == 0;
}

static void cancel_watchers(void)
{
    FOR_EACH (thing)
        atomic_store(&thing->watch.cancelled, true);
    ck_assert(cluster_run_until(scene.cluster, has_no_watchers, NULL, SHORT_MS));
}

/* ---- writes with ?wait= */

static void wait_with(struct thing *thing, struct blob *command)
{
    thing->watch = (struct op){ .type = OP_WRITE,
                                .write = { .wait_until_ms = cluster_now(scene.cluster) + HOUR_MS,
                                           .attempt_ms = HOUR_MS } };
    thing->watch.write.command = command_encode_must_be_ready(blob_slice(command), true);
    blob_unref(command);
    submit(&thing->watch);
    scene.pending--; /* await_waiters counts the request. */
}

static void wait_for_key(struct thing *thing, const char *key)
{
    const struct kv_op ops[] = { { KV_GUARD, .key = slice_text(key), .aspect = ASPECT_EXISTS,
                                   .relation = RELATION_EQ, .number = 1 },
                                 { KV_SET, .key = slice_text(thing->name) } };
    wait_with(thing, command_encode_txn(ops, 1, 1, 0));
}

static void wait_for_job(struct thing *thing, const char *prefix)
{
    const struct kv_op pop = { KV_POP, SCOPE_PREFIX, .key = slice_text(prefix) };
    wait_with(thing, command_encode_program(&pop, 1));
}

static void wait_for_own_keys(void)
{
    FOR_EACH (thing)
        wait_for_key(thing, thing->key);
}

static void wait_for_one_key(void)
{
    FOR_EACH (thing)
        wait_for_key(thing, scene.things[0].key);
}

static void wait_at_own_queues(void)
{
    FOR_EACH (thing)
        wait_for_job(thing, thing->folder);
}

static void wait_at_one_queue(void)
{
    FOR_EACH (thing)
        wait_for_job(thing, "k/");
}

static void await_waiters(void)
{
    scene.pending += scene.n;
    put_batch();
}

/* ---- roles and tokens */

static void add_roles(void)
{
    static struct auth_role role = { .n = 1 };
    FOR_EACH (thing) {
        role.name = slice_text(thing->name);
        role.permissions[0] = (struct auth_permission){ .scope = GRANT_PREFIX,
                                                        .access = ACCESS_READ,
                                                        .key = slice_text(thing->folder) };
        submit_write(&thing->request, command_encode_role(&role));
    }
}

static void add_token(struct thing *thing)
{
    const struct auth_token token = { .id = id_of(thing),
                                      .name = slice_text(thing->name),
                                      .digest = { 1 },
                                      .n_roles = 1,
                                      .roles = { slice_text(thing->name) } };
    thing->credential =
        (struct credential){ .kind = CREDENTIAL_TOKEN, .id = token.id, .digest = { 1 } };
    submit_write(&thing->request, command_encode_token(&token));
}

static void add_tokens(void)
{
    FOR_EACH (thing)
        add_token(thing);
}

static void add_tokens_that_watch(void)
{
    for (uint32_t first = 0; first < scene.n; first += GROUP) {
        for (uint32_t i = first; i < first + GROUP; i++)
            add_token(&scene.things[i]);
        await_answers();
        for (uint32_t i = first; i < first + GROUP; i++)
            watch_one(&scene.things[i], false, statemachine_revision(scene.node->sm) + 1);
    }
}

static void get_with_tokens(void)
{
    FOR_EACH (thing) {
        thing->request = (struct op){ .type = OP_GET,
                                      .get.key = slice_text(thing->key),
                                      .credential = thing->credential };
        submit(&thing->request);
    }
}

static void delete_roles(void)
{
    FOR_EACH (thing)
        submit_write(&thing->request, command_encode_delete_role(slice_text(thing->name)));
}

static void delete_tokens(void)
{
    FOR_EACH (thing)
        submit_write(&thing->request, command_encode_delete_token(slice_text(thing->name)));
}

static void delete_tokens_that_watch(void)
{
    /* Begin just after a periodic scan, so that FEW and MANY pay for equally many. */
    cluster_run(scene.cluster, parking_deadline(scene.node) + 1 - cluster_now(scene.cluster));
    FOR_EACH (thing) {
        submit_write(&thing->request, command_encode_delete_token(slice_text(thing->name)));
        if (id_of(thing) % GROUP == 0)
            await_answers();
    }
    ck_assert(cluster_run_until(scene.cluster, has_no_watchers, NULL, SHORT_MS));
}

/* ---- the scenes */

static const struct {
    const char *name;
    void (*steps[STEPS_MAX])(void);
} SCENES[] = {
    { "watchers of keys",
      { watch_keys, put_batch, put_each, delete_prefix, revert, cancel_watchers } },
    { "watchers of folders",
      { watch_folders, put_batch, put_each, delete_prefix, revert, cancel_watchers } },
    { "watchers that resume",
      { put_batch, put_each, delete_prefix, resume_keys, cancel_watchers, resume_folders } },
    { "keys of a revision", { put_batch, delete_prefix, revert, read_histories } },
    { "keys of a lease", { grant_one, attach_each, watch_keys, revoke_one } },
    { "leases", { grant_each, attach_to_own, renew_each, revoke_each } },
    { "leases that expire", { watch_keys, grant_each, attach_to_own, let_expire } },
    { "waiters for one key", { wait_for_one_key, await_waiters } },
    { "waiters for different keys", { wait_for_own_keys, await_waiters } },
    { "waiters at one queue", { wait_at_one_queue, await_waiters } },
    { "waiters at different queues", { wait_at_own_queues, await_waiters } },
    { "roles and tokens",
      { put_batch, add_roles, add_tokens, get_with_tokens, add_roles, delete_roles,
        delete_tokens } },
    { "tokens with a watcher each",
      { add_roles, add_tokens_that_watch, put_batch, delete_tokens_that_watch } },
};

static bool is_settled(struct cluster *cluster, void *arg)
{
    (void)cluster, (void)arg;
    return scene.pending == 0 && scene.events >= scene.expected_events;
}

/* A node charges no units for some searches in memory.  But they compare keys or names, so count
 * the comparisons (include.am has the linker's flag). */
static uint64_t comparisons;
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __real_memcmp(const void *a, const void *b, size_t size);
int __wrap_memcmp(const void *a, const void *b, size_t size);
int __wrap_memcmp(const void *a, const void *b, size_t size)
{
    comparisons++;
    return __real_memcmp(a, b, size);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* A task that overspends is charged only its budget, so add the work on rows, which has no limit.
 */
static uint64_t work_so_far(void)
{
    return scene.node->work_done + statemachine_rows_work(scene.node->sm) + comparisons;
}

static void run_scene(void (*const steps[STEPS_MAX])(void), uint32_t n, uint64_t costs[STEPS_MAX])
{
    /* Taking and answering a request is not charged.  Without that, a step might be nothing but
     * searches in a tree, which alone grow about 15 times. */
    enum { SETTLE_MS = 10, WORK_REQUEST = 32 };
    log_set_level(LOG_LEVEL_ERROR);
    memset(&scene, 0, sizeof scene);
    scene.cluster =
        cluster_new(&(struct cluster_options){ .n = 1, .seed = 1, .has_instant_disks = true });
    ck_assert_int_eq(cluster_await_leader(scene.cluster), 0);
    cluster_run(scene.cluster, SHORT_MS);
    scene.node = cluster_node(scene.cluster, 0);
    scene.n = n;
    scene.things = memory_new_array(n, sizeof *scene.things);
    FOR_EACH (thing) {
        unsigned number = (uint16_t)id_of(thing);
        snprintf(thing->key, NAME_SIZE, "k/%05u/a", number);
        snprintf(thing->folder, NAME_SIZE, "k/%05u/", number);
        snprintf(thing->after_folder, NAME_SIZE, "k/%05u0", number);
        snprintf(thing->name, NAME_SIZE, "n%05u", number);
    }
    for (int i = 0; i < STEPS_MAX && steps[i] != NULL; i++) {
        uint64_t before = work_so_far();
        steps[i]();
        ck_assert(cluster_run_until(scene.cluster, is_settled, NULL, HOUR_MS));
        cluster_run(scene.cluster, SETTLE_MS);
        ck_assert_uint_eq(scene.events, scene.expected_events);
        costs[i] = work_so_far() - before + (uint64_t)n * WORK_REQUEST;
    }
    cluster_free(scene.cluster);
    free(scene.things);
}

LOOP_TEST(ten_times_as_many_cost_at_most_15_times_as_much, 0, sizeof SCENES / sizeof SCENES[0])
{
    uint64_t few[STEPS_MAX] = { 0 }, many[STEPS_MAX] = { 0 };
    run_scene(SCENES[_i].steps, FEW, few);
    run_scene(SCENES[_i].steps, MANY, many);
    for (int i = 0; i < STEPS_MAX; i++)
        ck_assert_msg(many[i] <= GROWTH_MAX * few[i],
                      "%s, step %d: %d cost %llu units of work, but %d cost %llu", SCENES[_i].name,
                      i + 1, FEW, (unsigned long long)few[i], MANY, (unsigned long long)many[i]);
}

/* ---- one watch that is far behind */

enum { LARGE_RANGE = 20000, OTHER_CHANGES = 100000, BATCH = 500 };

static void put_under(char folder, unsigned n_puts, unsigned n_keys)
{
    static char keys[BATCH][NAME_SIZE];
    static struct kv_op ops[BATCH];
    for (unsigned first = 0; first < n_puts; first += BATCH) {
        for (unsigned i = 0; i < BATCH; i++) {
            snprintf(keys[i], NAME_SIZE, "%c/%05u", folder, (first + i) % n_keys);
            ops[i] = (struct kv_op){ KV_SET, .key = slice_text(keys[i]) };
        }
        write_once(command_encode_program(ops, BATCH));
        await_answers();
    }
}

static uint64_t first_other_revision;

static void fill_range_and_change_others(void)
{
    put_under('a', LARGE_RANGE, LARGE_RANGE);
    first_other_revision = statemachine_revision(scene.node->sm) + 1;
    put_under('z', OTHER_CHANGES, BATCH);
    put_each();
    await_answers();
    cluster_run(scene.cluster, SHORT_MS);
}

/* The range has unchanged keys from `lower` on, and then the key of the only thing. */
static void catch_up(const char *lower, struct slice upper)
{
    scene.things->cursor = (struct watch_cursor){ .lower = slice_text(lower),
                                                  .upper = upper,
                                                  .next.revision = first_other_revision };
    scene.things->last_event = 0;
    scene.watching++;
    scene.expected_events++;
    ask_for_events(scene.things);
}

static void catch_up_with_small_range(void)
{
    catch_up("a/19000", slice_text("l"));
}

static void catch_up_with_large_range(void)
{
    catch_up("a/", slice_text("l"));
}

/* A bound that is longer than any key rules out a search (change_search_is_possible). */
static void catch_up_by_scan(void)
{
    static char upper[KEY_SIZE_MAX + 1];
    memset(upper, 'l', sizeof upper);
    catch_up("a/", slice_of(upper, sizeof upper));
}

TEST(a_range_too_large_to_search_costs_little_more_than_a_scan)
{
    void (*const steps[STEPS_MAX])(void) = {
        fill_range_and_change_others, catch_up_by_scan, cancel_watchers,
        catch_up_with_large_range,    cancel_watchers,  catch_up_with_small_range,
    };
    uint64_t costs[STEPS_MAX] = { 0 };
    run_scene(steps, 1, costs);
    uint64_t scan = costs[1], large = costs[3], small = costs[5];
    ck_assert_uint_le(large, scan + scan / 8);
    ck_assert_uint_le(small, scan / 8);
}
