/* test_import.c - the steps of an import: numbers, sessions, leases, and the sweep. */
#include "statemachine_fixture.h"
#include "tests/support/test.h"

#include <statemachine/statemachine_import.h>
#include <statemachine/statemachine_leases.h>

#include <stdio.h>

static struct encoded_items items;

/* Version 0: a delete. */
static void add(const char *key, uint64_t created, uint64_t modified, uint64_t version,
                uint64_t lease)
{
    encoded_items_add(&items, &(struct kv_item){ .key = slice_text(key),
                                                 .revision = modified,
                                                 .create_revision = created,
                                                 .version = version,
                                                 .lease = lease });
}

static enum err step(struct machine *m, uint64_t session, enum import_action action,
                     uint64_t revision)
{
    struct blob *command = command_encode_import(
        &(struct import_step){ action, session, 1, revision, encoded_items_slice(&items) });
    encoded_items_clear(&items);
    return command != NULL ? machine_apply(m, command)->err : ERR_BAD_REQUEST;
}

static void restart_if(bool wanted, struct machine *m)
{
    if (wanted) {
        machine_flush(m);
        machine_crash(m, 0);
    }
    for (uint64_t work = UINT64_MAX; wanted && statemachine_is_sweeping(m->sm);)
        ck_assert_int_eq(statemachine_sweep(m->sm, &work), OK);
    expect_verified(m);
}

/* Each change as key@revision, with "?" if it has no time. */
static void expect_history(struct machine *m, const char *expected)
{
    const struct history_query query = { .limit = 20, .examined_max = UINT64_MAX };
    struct history_result result = { 0 };
    struct kv_change change;
    char text[200] = "", *end = text;
    ck_assert_int_eq(statemachine_history(m->sm, &query, &result, &(uint64_t){ UINT64_MAX }), OK);
    for (size_t at = 0, i = 0; encoded_items_next_change(&result.changes, &at, &change); i++)
        end += sprintf(end, "%.1s@%d%s ", (const char *)change.item.key.data,
                       (int)change.item.revision, result.times_ms[i] == 0 ? "?" : "");
    history_result_clear(&result);
    ck_assert_str_eq(text, expected);
}

/* It starts over once, in a cluster that had keys before.  Returns the state's digest. */
static uint64_t import_twice(bool restarts)
{
    struct machine m;
    machine_init(&m);
    set(&m, "a", "old");
    apply_one(&m, op_delete("a"));
    for (uint64_t base = 10; base <= 20; base += 10) {
        ck_assert_int_eq(step(&m, base, IMPORT_BEGIN, base), OK);
        ck_assert_int_eq(step(&m, base, IMPORT_CLEAR, 0), OK);
        restart_if(restarts, &m);
        add("a", 2, 2, 1, 7), add("b", 3, 9, 32, 8), add("c", 4, 9, 2, 0);
        ck_assert_int_eq(step(&m, base, IMPORT_LOAD, base - 1), OK);
        restart_if(restarts, &m);
        add("c", 4, 5, 1, 0), add("c", 0, base, 0, 0), add("absent", 0, base, 0, 0);
        add("b", 3, 8, 31, 8), add("b", 3, 9, 32, 8); /* the watch repeats what a page had */
        ck_assert_int_eq(step(&m, base, IMPORT_LOAD, base), OK);
        restart_if(restarts, &m);
        add("b", 3, base + 1, 33, 0), add("d", base + 2, base + 2, 1, 0);
        ck_assert_int_eq(step(&m, base, IMPORT_APPEND, base), OK);
        restart_if(restarts, &m);
    }
    ck_assert_int_eq(step(&m, 20, IMPORT_FINISH, 22), OK);
    ck_assert_uint_eq(statemachine_oldest_watchable(m.sm), 21);
    const struct changes_query all = { .bytes_max = 1000, .revision_bytes_max = 1000 };
    struct kv_position open_watch = { 20, 0 };
    ck_assert_int_eq(statemachine_changes(m.sm, &all, &open_watch, &items, &(uint64_t){ 1000 }),
                     ERR_COMPACTED);
    expect_history(&m, "d@22 b@21 b@9? a@2? ");
    ck_assert_uint_eq(item_of(&m, "a").revision, 2);
    ck_assert_uint_eq(item_of(&m, "b").version, 33);
    ck_assert(statemachine_lease(m.sm, 7) != NULL && statemachine_lease(m.sm, 8) == NULL);
    restart_if(true, &m);
    machine_compact(&m, set(&m, "a", "new")->revision);
    machine_compact(&m, set(&m, "e", "new")->revision);
    machine_flush(&m);
    ck_assert_uint_eq(count_rows(m.store, TABLE_REVISIONS), 4); /* one for each key */
    uint64_t digest = statemachine_digest(m.sm);
    machine_fini(&m);
    return digest;
}

TEST(an_import_keeps_its_numbers_and_leaves_no_rows_whenever_a_node_sweeps)
{
    ck_assert_uint_eq(import_twice(false), import_twice(true));
}

/* A cluster without keys counts as empty, although the leases of expired keys may remain. */
TEST(an_imported_key_may_have_the_id_of_an_orphaned_lease)
{
    const struct slice name = slice_text("a");
    struct machine m;
    machine_init(&m);
    apply_one(&m, (struct kv_op){ KV_SET, .key = name, .lease = 7, .ttl_ms = 1000 });
    m.elapsed_ms = 2000;
    ck_assert_uint_eq(machine_apply(&m, command_encode_expire_keys(&name, 1))->results[0].deleted,
                      1);
    ck_assert_int_eq(step(&m, 1, IMPORT_BEGIN, 10), OK);
    add("a", 2, 2, 1, 7);
    ck_assert_int_eq(step(&m, 1, IMPORT_LOAD, 10), OK);
    restart_if(true, &m);
    ck_assert_uint_eq(statemachine_next_key_expiry(m.sm), UINT64_MAX);
    machine_fini(&m);
}

TEST(clearing_frees_the_values_without_a_later_compaction)
{
    struct machine m;
    machine_init(&m);
    ck_assert_int_eq(step(&m, 1, IMPORT_BEGIN, 5), OK);
    add("a", 2, 2, 1, 0), add("b", 3, 4, 2, 0);
    ck_assert_int_eq(step(&m, 1, IMPORT_LOAD, 5), OK);
    restart_if(true, &m);
    ck_assert_int_eq(step(&m, 1, IMPORT_CLEAR, 0), OK);
    restart_if(true, &m);
    machine_flush(&m);
    ck_assert_uint_eq(count_rows(m.store, TABLE_REVISIONS), 2); /* their tombstones */
    machine_fini(&m);
}

/* Loads LOADED_KEYS keys that begin with `prefix` into revision 5. */
enum { LOADED_KEYS = 2000 };
static void load_keys(struct machine *m, const char *prefix)
{
    enum { KEYS_PER_STEP = 100 };
    for (int i = 1; i <= LOADED_KEYS; i++) {
        char key[32];
        snprintf(key, sizeof key, "%s%04d", prefix, i);
        add(key, 2, 2, 1, 0);
        if (i % KEYS_PER_STEP == 0)
            ck_assert_int_eq(step(m, 1, IMPORT_LOAD, 5), OK);
    }
}

/* Begins or continues a count of all keys at revision 5. */
static void count_keys(struct machine *m, struct list_result *result, uint64_t work)
{
    const struct list_query all = { .count_only = true };
    ck_assert_int_eq(statemachine_list(m->sm, kv_view_at(5), &all, result, &work), OK);
}

static void expect_count(struct machine *m, uint64_t expected)
{
    struct list_result result = { 0 };
    count_keys(m, &result, UINT64_MAX);
    ck_assert_uint_eq(result.n, expected);
    list_result_clear(&result);
}

TEST(a_count_from_before_a_load_is_not_reused)
{
    struct list_result paused = { 0 };
    struct machine m;
    machine_init(&m);
    ck_assert_int_eq(step(&m, 1, IMPORT_BEGIN, 5), OK);
    load_keys(&m, "c");
    expect_count(&m, LOADED_KEYS);
    load_keys(&m, "b");
    /* This count has passed the place of the keys "a..." when they arrive, and misses them. */
    count_keys(&m, &paused, 1000);
    ck_assert(!paused.complete);
    load_keys(&m, "a");
    count_keys(&m, &paused, UINT64_MAX);
    list_result_clear(&paused);
    expect_count(&m, 3 * LOADED_KEYS);
    machine_fini(&m);
}

TEST(only_the_latest_session_changes_keys_and_only_in_order)
{
    struct machine m;
    machine_init(&m);
    ck_assert_int_eq(step(&m, 1, IMPORT_BEGIN, 5), OK);
    ck_assert_int_eq(step(&m, 2, IMPORT_BEGIN, 5), OK);
    ck_assert_int_eq(step(&m, 1, IMPORT_LOAD, 5), ERR_LOCK_HELD);
    ck_assert_int_eq(apply_one(&m, op_set("a", "1"))->err, ERR_IMPORTING);
    for (int n = IMPORT_ITEMS_MAX; n <= IMPORT_ITEMS_MAX + 1; n++) {
        for (int i = 0; i < n; i++)
            add("a", 2, 3, 2, 0);
        ck_assert_int_eq(step(&m, 2, IMPORT_LOAD, 5), n > IMPORT_ITEMS_MAX ? ERR_BAD_REQUEST : OK);
    }
    ck_assert_int_eq(step(&m, 2, IMPORT_FINISH, 5), ERR_OUT_OF_RANGE); /* it is not exact yet */
    ck_assert_int_eq(step(&m, 2, IMPORT_APPEND, 6), ERR_OUT_OF_RANGE);
    add("a", 2, 7, 3, 0);
    ck_assert_int_eq(step(&m, 2, IMPORT_APPEND, 5), ERR_BAD_REQUEST);
    ck_assert_int_eq(step(&m, 2, IMPORT_APPEND, 5), OK);
    ck_assert_int_eq(step(&m, 2, IMPORT_FINISH, 5), OK);
    ck_assert_int_eq(step(&m, 2, IMPORT_CLEAR, 0), ERR_LOCK_HELD);
    ck_assert_uint_eq(set(&m, "a", "1")->revision, 6);
    machine_fini(&m);
}

/* A backup may catch the links of an import at any point of a sweep. */
TEST(each_state_of_an_import_passes_verification)
{
    static const char *const keys[] = { "a", "b", "c" };
    for (uint64_t seed = 0; seed < 20; seed++) {
        struct machine m;
        uint64_t random = seed;
        machine_init(&m);
        ck_assert_int_eq(step(&m, 1, IMPORT_BEGIN, 10), OK);
        for (int i = 0; i < 200; i++) {
            uint64_t dice = next_random(&random) % 16, now = statemachine_revision(m.sm);
            uint64_t at = dice < 3 ? now + 1 : 1 + next_random(&random) % now;
            for (int n = 0; n < 2 && dice < 6; n++) {
                uint64_t version = next_random(&random) % 3;
                add(keys[next_random(&random) % 3], version > 0, at, version, 0);
            }
            if (dice < 6)
                ck_assert_int_eq(
                    step(&m, 1, dice < 3 ? IMPORT_APPEND : IMPORT_LOAD, now + (dice == 3)), OK);
            else if (dice == 6)
                machine_apply(&m, command_encode_compact(at));
            else if (dice == 7 && machine_apply(&m, NULL) != NULL)
                machine_flush(&m), machine_crash(&m, 0);
            else if (statemachine_is_sweeping(m.sm))
                ck_assert_int_eq(statemachine_sweep(m.sm, &(uint64_t){ 1 + dice % 2 * 100 }), OK);
            else
                statemachine_begin_sweep(m.sm, at);
            ck_assert_msg(statemachine_verify(m.sm) == OK, "seed %u, step %d", (unsigned)seed, i);
        }
        machine_fini(&m);
    }
}
