/* test_flush.c - the way of changes into the store: whole or not at all, once, and
 * never without the applied index that goes with them; and what is done when the store fails. */
#include "statemachine_fixture.h"
#include "tests/statemachine/counting_store.h"
#include "tests/support/test.h"

#include <storage/memory/memory_disk.h>

#include <inttypes.h>

/* ---- batches */

TEST(nothing_is_flushed_if_no_entry_was_applied)
{
    struct machine m;
    raft_index applied;
    machine_init(&m);
    ck_assert_ptr_null(statemachine_seal(m.sm, &applied));
    set(&m, "a", "1");
    machine_flush(&m);
    ck_assert_ptr_null(statemachine_seal(m.sm, &applied));
    machine_fini(&m);
}

static void expect_meta(const struct state_job *job, const char *key, const char *value)
{
    const struct state_change *change = job->changes;
    while (change->table == TABLE_META && !slice_equal(change->key, slice_text(key)))
        change++;
    ck_assert_msg(change->table == TABLE_META, "there is no row %s", key);
    ck_assert_msg(slice_equal(change->value, slice_text(value)), "%s is %.*s, should be %s", key,
                  (int)change->value.size, (const char *)change->value.data, value);
}

TEST(a_flush_is_sorted_and_carries_the_applied_index)
{
    struct machine m;
    raft_index applied;
    machine_init(&m);
    memory_disk_hold(m.disk, true);
    set(&m, "b", "1");
    set(&m, "a", "1");
    apply_one(&m, op_delete("b"));
    machine_apply(&m, NULL);
    struct state_job *job = statemachine_seal(m.sm, &applied);
    ck_assert_uint_eq(applied, 4);
    char digest[17];
    snprintf(digest, sizeof digest, "%016" PRIx64, statemachine_digest(m.sm));
    expect_meta(job, "applied_index", "4");
    expect_meta(job, "applied_term", "1");
    expect_meta(job, "digest", digest);
    expect_meta(job, "keys", "1");
    expect_meta(job, "revision", "4");
    size_t appended = 0;
    for (const struct state_change *at = job->changes + 1; at < job->changes + job->n; at++) {
        ck_assert(at[-1].table < at->table ||
                  (at[-1].table == at->table && slice_compare(at[-1].key, at->key) < 0));
        appended += at->table == TABLE_REVISIONS;
    }
    ck_assert_uint_eq(appended, 3);
    m.store->ops->submit(m.store, job);
    machine_fini(&m);
}

TEST(an_empty_entry_is_flushed_too)
{
    struct machine m;
    machine_init(&m);
    machine_apply(&m, NULL);
    machine_flush(&m);
    machine_crash(&m, 0);
    ck_assert_uint_eq(statemachine_applied(m.sm), 1);
    machine_fini(&m);
}

TEST(entries_are_applied_while_a_flush_is_in_flight)
{
    struct machine m;
    machine_init(&m);
    memory_disk_hold(m.disk, true);
    set(&m, "a", "1");
    size_t one = statemachine_unsaved_bytes(m.sm);
    ck_assert_uint_gt(one, 0);
    ck_assert(machine_submit(&m));
    ck_assert(statemachine_is_flushing(m.sm));
    ck_assert_uint_eq(statemachine_durable_index(m.sm), 0);
    size_t sealed = statemachine_unsaved_bytes(m.sm);
    ck_assert_uint_ge(sealed, one);
    set(&m, "b", "1");
    ck_assert_uint_eq(statemachine_unsaved_bytes(m.sm), sealed + one);
    ck_assert_uint_eq(statemachine_applied(m.sm), 2);

    ck_assert(memory_disk_write(m.disk, true));
    ck_assert_uint_eq(statemachine_durable_index(m.sm), 0); /* not before the completion */
    machine_drain(&m);
    ck_assert_uint_eq(statemachine_durable_index(m.sm), 1);
    ck_assert(!statemachine_is_flushing(m.sm));
    ck_assert_uint_eq(statemachine_unsaved_bytes(m.sm), one);
    ck_assert(machine_submit(&m));
    ck_assert(memory_disk_write(m.disk, true));
    machine_drain(&m);
    ck_assert_uint_eq(statemachine_durable_index(m.sm), 2);
    ck_assert_uint_eq(statemachine_unsaved_bytes(m.sm), 0);
    ck_assert_str_eq(value_of(&m, "a"), "1");
    ck_assert_str_eq(value_of(&m, "b"), "1");
    machine_fini(&m);
}

/* ---- crashes */

/* B44: wherever the crash falls, the applied index, the revision and the effects agree. */
TEST(the_applied_index_is_stored_atomically_with_its_effects)
{
    for (size_t kept = 0; kept < 2; kept++) {
        struct machine m;
        machine_init(&m);
        set(&m, "a", "1");
        machine_flush(&m);
        memory_disk_hold(m.disk, true);
        set(&m, "a", "2");
        apply_one(&m, op_set("b", "2"));
        machine_submit(&m);
        set(&m, "a", "3"); /* applied, not in the batch */
        machine_crash(&m, kept);
        ck_assert_uint_eq(statemachine_applied(m.sm), kept ? 3 : 1);
        ck_assert_uint_eq(statemachine_durable_index(m.sm), kept ? 3 : 1);
        ck_assert_uint_eq(statemachine_revision(m.sm), kept ? 4 : 2);
        ck_assert_uint_eq(statemachine_keys(m.sm), kept ? 2 : 1);
        ck_assert_str_eq(value_of(&m, "a"), kept ? "2" : "1");
        ck_assert_int_eq(value_of(&m, "b") != NULL, kept == 1);
        machine_replay(&m);
        ck_assert_str_eq(value_of(&m, "a"), "3");
        machine_fini(&m);
    }
}

/* B24: over any number of crashes each entry has its effect exactly once. */
TEST(every_entry_is_applied_exactly_once)
{
    struct machine m;
    uint64_t seed = 24;
    machine_init(&m);
    memory_disk_hold(m.disk, true);
    for (uint64_t i = 1; i <= 500; i++) {
        ck_assert_uint_eq(set(&m, "counter", "x")->results[0].version, i);
        if (next_random(&seed) % 10 == 0 && !statemachine_is_flushing(m.sm))
            machine_submit(&m);
        if (next_random(&seed) % 10 == 0 && memory_disk_write(m.disk, true))
            machine_drain(&m);
        if (next_random(&seed) % 20 == 0) {
            machine_crash(&m, next_random(&seed) % 2);
            machine_replay(&m);
        }
        ck_assert_uint_eq(item_of(&m, "counter").version, i);
        ck_assert_uint_eq(statemachine_revision(m.sm), i + 1);
    }
    machine_fini(&m);
}

/* ---- damage */

static enum err list_error(struct statemachine *sm, struct list_query query)
{
    struct list_result result = { 0 };
    enum err err = statemachine_list(sm, kv_view_at(statemachine_revision(sm)), &query, &result,
                                     &(uint64_t){ UINT64_MAX });
    list_result_clear(&result);
    return err;
}

static enum err changes_error(struct statemachine *sm)
{
    struct changes_query query = { .previous_from = 1,
                                   .bytes_max = SIZE_MAX,
                                   .revision_bytes_max = SIZE_MAX };
    struct kv_position at = { statemachine_horizon(sm) + 1, 0 };
    struct encoded_items page = { 0 };
    enum err err = statemachine_changes(sm, &query, &at, &page, &(uint64_t){ UINT64_MAX });
    encoded_items_clear(&page);
    return err;
}

TEST(a_corrupt_or_missing_value_is_never_served)
{
    for (int missing = 0; missing < 2; missing++) {
        struct machine m;
        struct kv_item item;
        machine_init(&m);
        set(&m, "a", "1");
        set(&m, "b", "1");
        set(&m, "c", "1");
        machine_flush(&m);
        machine_crash(&m, 0);
        struct memory_table *revisions = &m.disk->tables[TABLE_REVISIONS];
        struct slice of_b = memory_table_next(memory_table_first(revisions))->key;
        if (missing)
            memory_table_delete(m.disk, TABLE_REVISIONS, of_b);
        else
            ck_assert(memory_disk_corrupt_state(m.disk, TABLE_REVISIONS, of_b, 3));
        ck_assert_int_eq(try_get(m.sm, latest_view(&m), "a", &item), OK);
        ck_assert_int_eq(try_get(m.sm, latest_view(&m), "b", &item), ERR_CORRUPT);
        ck_assert_int_eq(list_error(m.sm, (struct list_query){ 0 }), ERR_CORRUPT);
        ck_assert_int_eq(changes_error(m.sm), ERR_CORRUPT);
        machine_fini(&m);
    }
}

TEST(a_corrupt_row_is_never_served)
{
    struct machine m;
    struct kv_item item;
    machine_init(&m);
    set(&m, "a", "1");
    set(&m, "b", "1");
    machine_flush(&m);
    ck_assert(memory_disk_corrupt_state(m.disk, TABLE_KEYS, slice_text("b"), 3));
    ck_assert_int_eq(try_get(m.sm, latest_view(&m), "a", &item), OK);
    ck_assert_int_eq(try_get(m.sm, latest_view(&m), "b", &item), ERR_CORRUPT);
    ck_assert_int_eq(list_error(m.sm, (struct list_query){ 0 }), ERR_CORRUPT);
    ck_assert_int_eq(list_error(m.sm, (struct list_query){ .descending = true }), ERR_CORRUPT);

    /* nor built upon */
    struct kv_op ops[] = { op_set("c", "1"), op_set("b", "2") };
    struct blob *command = batch_of(ops, 2);
    struct record entry = { 3, 1, RAFT_DATA, 0, .payload = blob_slice(command) };
    ck_assert_int_eq(statemachine_apply(m.sm, &entry, &m.result), ERR_CORRUPT);
    ck_assert_uint_eq(statemachine_applied(m.sm), 2);
    raft_index applied;
    ck_assert(!statemachine_has_unflushed(m.sm));
    ck_assert_ptr_null(statemachine_seal(m.sm, &applied));
    blob_unref(command);
    machine_fini(&m);
}

/* Writes one change behind the state machine's back. */
static void write_row(struct machine *m, enum state_table table, struct slice key,
                      struct slice value)
{
    struct state_change change = { table, key, value };
    struct state_job job = { .changes = &change, .n = 1 };
    m->store->ops->submit(m->store, &job);
    memory_disk_crash(m->disk, 0, 0); /* the completion is not for the machine */
    m->store = state_memory_open(m->disk, NULL);
}

static enum err boot_error(struct machine *m)
{
    struct statemachine *sm;
    enum err err = statemachine_new(m->store, &sm);
    if (err != OK)
        ck_assert_ptr_null(sm);
    statemachine_free(sm);
    return err;
}

TEST(invalid_meta_rows_are_refused_at_start)
{
    static const struct {
        const char *key, *value;
    } cases[] = {
        { "applied_index", "" }, { "applied_index", "12x" }, { "applied_term", "-1" },
        { "revision", "0" },     { "revision", "007" },      { "keys", "18446744073709551616" },
        { "keys", " 1" },        { "applied_index", NULL },  { "keys", NULL },
    };
    struct machine m;
    machine_init(&m);
    set(&m, "a", "1");
    machine_flush(&m);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct slice value =
            cases[i].value != NULL ? slice_text(cases[i].value) : slice_of(NULL, 0);
        write_row(&m, TABLE_META, slice_text(cases[i].key), value);
        ck_assert_msg(boot_error(&m) == ERR_CORRUPT, "%s=%s", cases[i].key, cases[i].value);
        const char *right = strcmp(cases[i].key, "revision") == 0 ? "2" : "1";
        write_row(&m, TABLE_META, slice_text(cases[i].key), slice_text(right));
        ck_assert_int_eq(boot_error(&m), OK);
    }
    machine_fini(&m);
}

TEST(invalid_member_rows_are_refused_at_start)
{
    struct machine m;
    struct member_info member = { 7, slice_text("n"), slice_text("h:1"), slice_text("h:2") };
    struct kv_op op = op_set("a", "1");
    struct blob *announcement = command_encode_announce(&member), *batch = batch_of(&op, 1);
    struct slice seven = slice_of("\0\0\0\0\0\0\0\7", 8), eight = slice_of("\0\0\0\0\0\0\0\10", 8);
    machine_init(&m);
    write_row(&m, TABLE_MEMBERS, seven, blob_slice(announcement));
    ck_assert_int_eq(boot_error(&m), OK);
    write_row(&m, TABLE_MEMBERS, eight, blob_slice(announcement)); /* under another's id */
    ck_assert_int_eq(boot_error(&m), ERR_CORRUPT);
    write_row(&m, TABLE_MEMBERS, eight, blob_slice(batch));
    ck_assert_int_eq(boot_error(&m), ERR_CORRUPT);
    write_row(&m, TABLE_MEMBERS, eight, slice_text("rubbish"));
    ck_assert_int_eq(boot_error(&m), ERR_CORRUPT);
    blob_unref(announcement);
    blob_unref(batch);
    machine_fini(&m);
}

/* ---- a store that fails */

static enum err act_get(struct statemachine *sm)
{
    struct kv_item item;
    return try_get(sm, kv_view_at(4), "b1", &item);
}

static enum err act_list(struct statemachine *sm)
{
    return list_error(sm, (struct list_query){ 0 });
}

static enum err act_sweep(struct statemachine *sm)
{
    enum err err = OK;
    statemachine_begin_sweep(sm, statemachine_compacted(sm));
    while (err == OK && statemachine_is_sweeping(sm))
        err = statemachine_sweep(sm, &(uint64_t){ WORK_SLICE });
    return err;
}

static enum err act_apply(struct statemachine *sm)
{
    struct kv_op ops[] = { op_set("a", "2"), op_delete_prefix("b"), op_set("c", "2"),
                           if_exists(op_get("absent")) };
    struct blob *command = batch_of(ops, 4);
    struct record entry = { statemachine_applied(sm) + 1, 9, RAFT_DATA, 0,
                            .payload = blob_slice(command) };
    struct command_result result;
    raft_index applied;
    enum err err = statemachine_apply(sm, &entry, &result);
    if (err != OK) {
        ck_assert_uint_eq(statemachine_applied(sm), entry.index - 1);
        ck_assert_ptr_null(statemachine_seal(sm, &applied));
    }
    blob_unref(command);
    return err;
}

/* The store fails at its first call, at its second, and so on, until the action needs no more. */
TEST(a_store_that_fails_is_reported_and_nothing_is_applied)
{
    enum err (*const actions[])(struct statemachine *) = {
        act_get, act_list, changes_error, act_sweep, act_apply, statemachine_verify,
    };
    struct machine m;
    struct member_info member = { 7, slice_text("n"), slice_text("h:1"), slice_text("h:2") };
    machine_init(&m);
    set(&m, "a", "0");
    set(&m, "a", "1");
    set(&m, "b1", "1");
    set(&m, "b2", "1");
    apply_one(&m, op_delete("b1"));
    machine_apply(&m, command_encode_announce(&member));
    machine_apply(&m, command_encode_compact(4));
    machine_flush(&m);
    for (size_t i = 0; i < sizeof actions / sizeof actions[0]; i++) {
        enum err err = ERR_IO;
        for (uint64_t failing = 1; err != OK; failing++) {
            struct counting_store store = counting_store_of(m.store);
            struct statemachine *sm;
            store.failing_call = failing;
            err = statemachine_new(&store.base, &sm);
            if (err == OK)
                err = actions[i](sm);
            ck_assert_msg(err == (store.calls >= failing ? ERR_IO : OK), "action %zu, call %d: %s",
                          i, (int)failing, err_text(err));
            statemachine_free(sm);
        }
    }
    machine_fini(&m);
}
