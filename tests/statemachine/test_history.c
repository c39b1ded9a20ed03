/* test_history.c - earlier revisions, changes and compaction, by example. */
#include "statemachine_fixture.h"
#include "tests/support/test.h"

#include <statemachine/statemachine_charges.h>

enum { TEXT_MAX = 1024 };

static void print_version(const struct kv_item *item, char *text)
{
    size_t used = strlen(text);
    snprintf(text + used, TEXT_MAX - used, "%.*s@%d,%d,%d", (int)item->value.size,
             (const char *)item->value.data, (int)item->create_revision, (int)item->revision,
             (int)item->version);
}

/* As text: "key:before>after", and each version as value@created,revision,version. */
static const char *changes_from(struct machine *m, uint64_t revision)
{
    static char text[TEXT_MAX];
    struct changes_query query = { .previous_from = 1,
                                   .bytes_max = SIZE_MAX,
                                   .revision_bytes_max = SIZE_MAX };
    struct kv_position at = { revision, 0 };
    struct encoded_items page = { 0 };
    struct kv_change change;
    enum err err = statemachine_changes(m->sm, &query, &at, &page, &(uint64_t){ UINT64_MAX });
    if (err == ERR_COMPACTED)
        return "compacted";
    ck_assert(err == OK && at.revision == statemachine_revision(m->sm) + 1 && at.sub == 0);
    text[0] = '\0';
    for (size_t i = 0; encoded_items_next_change(&page, &i, &change);) {
        size_t used = strlen(text);
        snprintf(text + used, TEXT_MAX - used, "%s%.*s:", used > 0 ? " " : "",
                 (int)change.item.key.size, (const char *)change.item.key.data);
        if (change.has_previous)
            print_version(&change.previous, text);
        if (!change.deleted)
            print_version(&change.item, strcat(text, ">"));
    }
    encoded_items_clear(&page);
    return text;
}

TEST(each_change_comes_with_the_version_that_it_replaced)
{
    struct machine m;
    machine_init(&m);
    set(&m, "a", "1");
    set(&m, "a", "22");
    machine_flush(&m);
    set(&m, "a", "");
    apply_one(&m, op_delete("a"));
    ck_assert_str_eq(changes_from(&m, 2),
                     "a:>1@2,2,1 a:1@2,2,1>22@2,3,2 a:22@2,3,2>@2,4,3 a:@2,4,3");
    machine_fini(&m);
}

TEST(the_changes_of_a_program_are_in_its_order)
{
    struct machine m;
    machine_init(&m);
    set(&m, "p1", "x");
    set(&m, "p2", "y");
    struct kv_op ops[] = { op_set("p3", "z"),   op_get("p1"),          op_set("a", "1"),
                           op_delete("absent"), op_delete_prefix("p"), op_set("a", "2"),
                           op_delete("a"),      op_set("a", "3") };
    apply_ops(&m, ops, 8);
    ck_assert_str_eq(changes_from(&m, 4), "p3:>z@4,4,1 a:>1@4,4,1 p1:x@2,2,1 p2:y@3,3,1 p3:z@4,4,1 "
                                          "a:1@4,4,1>2@4,4,2 a:2@4,4,2 a:>3@4,4,1");
    machine_fini(&m);
}

/* Reads the changes from `revision` on, with a small budget for each call, and keeps those in the
 * range of `filter`. */
static struct encoded_items read_in_pages(struct machine *m, uint64_t revision,
                                          const struct changes_query *query,
                                          const struct changes_query *filter, uint64_t *cost)
{
    struct encoded_items all = { 0 };
    uint64_t before = statemachine_rows_work(m->sm);
    for (struct kv_position at = { revision, 0 }; kv_position_before(at, latest_view(m));) {
        struct encoded_items page = { 0 };
        struct kv_change change;
        uint64_t work = WORK_SLICE / 4;
        ck_assert_int_eq(statemachine_changes(m->sm, query, &at, &page, &work), OK);
        for (size_t i = 0; encoded_items_next_change(&page, &i, &change);)
            if (kv_range_contains(filter->lower, filter->upper, change.item.key))
                encoded_items_add_change(&all, &change);
        encoded_items_clear(&page);
    }
    *cost = statemachine_rows_work(m->sm) - before;
    return all;
}

/* The keys "a0" to "a3" change often, also several times in one revision, amid many other keys. */
LOOP_TEST(a_narrow_range_gets_its_changes_without_paying_for_the_others, 1, 5)
{
    enum { ROUNDS = 200, OTHERS = 300 };
    static const char *const keys[] = { "a0", "a0", "a0", "a0", "a1", "a1", "a2", "a3" };
    const struct slice bounds[][2] = { { slice_text("a0"), slice_of("a0", 3) },
                                       { slice_text("a3"), slice_of("a3", 3) },
                                       { slice_text("a"), slice_text("b") },
                                       { slice_text(""), slice_text("a2") },
                                       { slice_text("z"), slice_text("") } };
    uint64_t random = (uint64_t)_i;
    struct machine m;
    machine_init(&m);
    for (int round = 0; round < ROUNDS; round++) {
        struct kv_op ops[3];
        uint32_t n = 1 + (uint32_t)(next_random(&random) % 3);
        for (uint32_t i = 0; i < n; i++) {
            const char *key = keys[next_random(&random) % 8];
            ops[i] = next_random(&random) % 40 < (uint64_t)_i ? op_delete(key) : op_set(key, "v");
        }
        apply_ops(&m, ops, n);
        set_many(&m, "other/", OTHERS);
        if (round == ROUNDS / 4)
            machine_compact(&m, statemachine_revision(m.sm) / 2);
        if (round == ROUNDS / 2)
            machine_flush(&m);
    }
    apply_one(&m, op_delete("a3"));
    for (size_t i = 0; i < 2 * sizeof bounds / sizeof bounds[0]; i++) {
        const struct changes_query all = { .previous_from = 1,
                                           .bytes_max = WATCH_BYTES,
                                           .revision_bytes_max = WATCH_REVISION_BYTES };
        struct changes_query narrow = all;
        narrow.lower = bounds[i / 2][0];
        narrow.upper = bounds[i / 2][1];
        if (i % 2 == 1)
            narrow.bytes_max = 1000;
        uint64_t from = statemachine_horizon(m.sm) + i % 4, scan_cost, cost;
        struct encoded_items wanted = read_in_pages(&m, from, &all, &narrow, &scan_cost);
        struct encoded_items got = read_in_pages(&m, from, &narrow, &all, &cost);
        ck_assert(slice_equal(encoded_items_slice(&got), encoded_items_slice(&wanted)));
        ck_assert_uint_lt(cost, scan_cost / 4);
        encoded_items_clear(&wanted);
        encoded_items_clear(&got);
    }
    machine_fini(&m);
}

TEST(a_compaction_moves_only_forward_and_not_into_the_future)
{
    struct machine m;
    machine_init(&m);
    set(&m, "a", "1");
    set(&m, "a", "2");
    ck_assert_int_eq(machine_apply(&m, command_encode_compact(4))->err, ERR_OUT_OF_RANGE);
    ck_assert_int_eq(machine_apply(&m, command_encode_compact(3))->err, OK);
    ck_assert_int_eq(machine_apply(&m, command_encode_compact(3))->err, ERR_COMPACTED);
    ck_assert_int_eq(machine_apply(&m, command_encode_compact(2))->err, ERR_COMPACTED);
    ck_assert_uint_eq(statemachine_compacted(m.sm), 3);
    ck_assert_uint_eq(statemachine_revision(m.sm), 3);
    ck_assert_str_eq(value_at(&m, kv_view_at(2), "a"), "1"); /* for a read that is under way */
    machine_fini(&m);
}

TEST(a_sweep_keeps_the_compaction_revision_with_its_deletes)
{
    struct machine m;
    struct kv_item item;
    machine_init(&m);
    set(&m, "a", "1");
    set(&m, "b", "1");
    set(&m, "c", "1");
    apply_ops(&m, (struct kv_op[]){ op_delete("a"), op_set("b", "2") }, 2);
    set(&m, "c", "2");
    machine_compact(&m, 5);
    machine_flush(&m);
    machine_crash(&m, 0);
    ck_assert_str_eq(changes_from(&m, 4), "compacted");
    ck_assert_str_eq(changes_from(&m, 5), "a: b:>2@3,5,2 c:1@4,4,1>2@4,6,2");
    ck_assert_int_eq(try_get(m.sm, kv_view_at(4), "c", &item), ERR_COMPACTED);
    ck_assert_str_eq(value_at(&m, kv_view_at(5), "c"), "1");
    machine_fini(&m);
}

static uint64_t find_compaction(struct machine *m, uint64_t bytes, uint64_t time_ms)
{
    uint64_t revision;
    ck_assert_int_eq(statemachine_find_compaction(m->sm, bytes, time_ms, &revision), OK);
    return revision;
}

/* Revision r is made at time r - 1, and all have the same size. */
TEST(the_revision_to_compact_at_follows_from_size_and_age)
{
    struct machine m;
    machine_init(&m);
    for (int i = 0; i < 100; i++) {
        set(&m, "a", "1");
        if (i == 60)
            machine_flush(&m);
    }
    uint64_t each = statemachine_history_bytes(m.sm) / 100;
    for (uint64_t kept = 0; kept < 100; kept++) {
        ck_assert_uint_eq(find_compaction(&m, kept * each, 0), 101 - kept);
        ck_assert_uint_eq(find_compaction(&m, UINT64_MAX, 101 - kept), 101 - kept);
    }
    ck_assert_uint_eq(find_compaction(&m, 10 * each + 1, 0), 90);
    ck_assert_uint_eq(find_compaction(&m, 10 * each, 50), 91);
    ck_assert_uint_eq(find_compaction(&m, 70 * each, 50), 50);
    ck_assert_uint_eq(find_compaction(&m, UINT64_MAX, 0), 0);

    machine_apply(&m, command_encode_compact(71));
    ck_assert_uint_eq(statemachine_history_bytes(m.sm), 30 * each);
    ck_assert_uint_eq(statemachine_unswept_bytes(m.sm), 70 * each);
    ck_assert_uint_eq(find_compaction(&m, 50 * each, 20), 71);
    machine_fini(&m);
}

/* Overwrites random keys, each time in a new revision of `per_revision` changes, and compacts. */
static void overwrite_and_compact(struct machine *m, uint32_t keys, uint32_t revisions,
                                  uint32_t per_revision)
{
    static char names[1000][8];
    static struct kv_op ops[1000];
    uint64_t seed = 1;
    while (revisions-- > 0) {
        for (uint32_t i = 0; i < per_revision; i++) {
            snprintf(names[i], sizeof names[i], "%u",
                     (unsigned)(next_random(&seed) % keys) % 100000);
            ops[i] = op_set(names[i], "value");
        }
        apply_ops(m, ops, per_revision);
    }
    set(m, "last", "value");
    machine_apply(m, command_encode_compact(statemachine_revision(m->sm)));
    statemachine_begin_sweep(m->sm, UINT64_MAX);
    machine_flush(m);
}

TEST(the_flushes_of_a_sweep_do_not_rewrite_the_same_pages)
{
    enum { CHANGES = 2000, ROWS_PER_PAGE = 8 /* by the write buffer's estimate, at least */ };
    struct machine m;
    uint64_t pages = 0;
    machine_init(&m);
    overwrite_and_compact(&m, 500, CHANGES, 1);
    while (statemachine_is_sweeping(m.sm)) {
        struct buffer_usage open, sealed;
        ck_assert_int_eq(statemachine_sweep(m.sm, &(uint64_t){ 500 }), OK);
        statemachine_buffer_usage(m.sm, &open, &sealed);
        pages += open.swept_pages;
        if (statemachine_has_unflushed(m.sm))
            machine_flush(&m);
    }
    ck_assert_uint_gt(pages, 0);
    ck_assert_uint_lt(pages, CHANGES / ROWS_PER_PAGE);
    machine_fini(&m);
}

TEST(a_sweep_of_more_than_its_queue_holds_leaves_nothing_behind_after_a_crash)
{
    enum { CHANGES = 300 * 1000 };
    struct machine m;
    machine_init(&m);
    overwrite_and_compact(&m, 1000, CHANGES / 1000, 1000);
    struct buffer_usage open = { 0 }, sealed;
    while (open.swept_pages < 1000) {
        ck_assert_int_eq(statemachine_sweep(m.sm, &(uint64_t){ 1000 }), OK);
        statemachine_buffer_usage(m.sm, &open, &sealed);
    }
    machine_flush(&m);
    machine_crash(&m, SIZE_MAX);
    ck_assert(statemachine_is_sweeping(m.sm));
    ck_assert_int_eq(statemachine_sweep(m.sm, &(uint64_t){ UINT64_MAX }), OK);
    machine_flush(&m);
    ck_assert_uint_eq(count_rows(m.store, TABLE_REVISIONS), statemachine_keys(m.sm));
    machine_fini(&m);
}

/* Its tombstones count as history, but the values that it deletes do not. */
TEST(a_large_delete_keeps_its_values_and_adds_little_history)
{
    enum { KEYS = 40, SIZE = 400 * 1000 };
    static char value[SIZE + 1];
    struct machine m;
    machine_init(&m);
    memset(value, 'x', SIZE);
    for (int i = 0; i < KEYS; i++)
        set(&m, (char[]){ 'k', (char)('0' + i), '\0' }, value);
    machine_compact(&m, KEYS + 1);
    apply_one(&m, op_delete_prefix("k"));
    machine_flush(&m);
    ck_assert_uint_lt(statemachine_history_bytes(m.sm), KEYS * 200);

    struct changes_query query = { .previous_from = 1,
                                   .bytes_max = WATCH_BYTES,
                                   .revision_bytes_max = WATCH_REVISION_BYTES };
    struct kv_position at = kv_view_at(KEYS + 1);
    int deletes = 0;
    while (kv_position_before(at, latest_view(&m))) {
        struct encoded_items page = { 0 };
        struct kv_change change;
        ck_assert_int_eq(statemachine_changes(m.sm, &query, &at, &page, &(uint64_t){ 1 }), OK);
        ck_assert_uint_lt(page.size, WATCH_REVISION_BYTES + SIZE + 200);
        for (size_t i = 0; encoded_items_next_change(&page, &i, &change); deletes++)
            ck_assert(change.deleted && change.has_previous && change.previous.value.size == SIZE);
        encoded_items_clear(&page);
    }
    ck_assert_int_eq(deletes, KEYS);
    struct list_result before =
        list_at(&m, kv_view_at(KEYS + 1), (struct list_query){ .bytes_max = UINT32_MAX });
    ck_assert(before.n == KEYS && before.items.size > KEYS * SIZE);
    list_result_clear(&before);
    machine_fini(&m);
}

static struct kv_op op_revert(const char *prefix, uint64_t to)
{
    return (struct kv_op){ KV_REVERT, SCOPE_PREFIX, slice_text(prefix), .as_of = to };
}

static size_t most_unsaved;

static void note_and_flush(struct machine *m)
{
    size_t unsaved = statemachine_unsaved_bytes(m->sm);
    most_unsaved = unsaved > most_unsaved ? unsaved : most_unsaved;
    machine_flush_if_needed(m);
}

TEST(a_revert_pauses_between_large_values_and_stays_within_the_quota)
{
    enum { KEYS = 8, SIZE = 200 * 1000, BYTES = KEYS * (KEY_OVERHEAD + 2 + SIZE) };
    static char value[SIZE + 1];
    struct machine m;
    machine_init(&m);
    memset(value, 'v', SIZE);
    for (int i = 0; i < KEYS; i++)
        set(&m, (char[]){ 'k', (char)('0' + i), '\0' }, value);
    apply_one(&m, op_delete_prefix("k"));
    machine_flush(&m);
    m.part = 100;
    m.between = note_and_flush;

    machine_apply(&m, command_encode_limits(CHARGE_LIMIT_UNSET, BYTES - 1));
    ck_assert_int_eq(apply_one(&m, op_revert("k", KEYS + 1))->err, ERR_CLUSTER_QUOTA);
    ck_assert_uint_eq(most_unsaved, 0); /* nothing was written and rolled back */
    machine_apply(&m, command_encode_limits(CHARGE_LIMIT_UNSET, BYTES));
    ck_assert_int_eq(apply_one(&m, op_revert("k", KEYS + 1))->err, OK);
    ck_assert(m.result.results[0].put == KEYS && m.result.revision == KEYS + 3);
    ck_assert(most_unsaved > SIZE && most_unsaved < 2 * SIZE);
    machine_fini(&m);
}

static struct kv_op op_undo(const char *prefix, uint64_t revision)
{
    struct kv_op op = op_revert(prefix, revision - 1);
    op.undo = true;
    return op;
}

/* Returns the cost of undoing the delete of one key, after `others` keys have been created and
 * another key of that revision has changed as often. */
static uint64_t work_of_undo(int others)
{
    struct machine m;
    char key[32];
    machine_init(&m);
    set(&m, "k/busy", "first");
    set(&m, "k/quiet", "first");
    uint64_t mistake = apply_one(&m, op_delete_prefix("k/"))->revision;
    for (int i = 0; i < others; i++) {
        (void)snprintf(key, sizeof key, "k/%d", i);
        set(&m, key, "later");
        set(&m, "k/busy", "later");
    }
    machine_flush(&m);
    uint64_t before = statemachine_rows_work(m.sm);
    const struct kv_result *result = apply_one(&m, op_undo("k/", mistake))->results;
    ck_assert(m.result.err == OK && result->put == 1 && result->skipped == 1);
    uint64_t work = statemachine_rows_work(m.sm) - before;
    machine_fini(&m);
    return work;
}

TEST(the_cost_of_an_undo_depends_neither_on_other_keys_nor_on_later_changes)
{
    ck_assert_uint_lt(work_of_undo(2000), 2 * work_of_undo(1));
}

TEST(an_undo_has_no_condition)
{
    struct kv_op op = op_undo("k", 2);
    op.revision = 2;
    ck_assert_ptr_null(command_encode_program(&op, 1));
}

TEST(a_revert_is_alone_in_its_program_and_has_a_revision)
{
    struct kv_op ops[] = { op_revert("k", 1), op_get("k") };
    ck_assert_ptr_null(command_encode_program(ops, 2));
    ops[0].dry_run = true;
    struct blob *preview = batch_of(ops, 1);
    ck_assert(command_is_readonly(blob_slice(preview)));
    blob_unref(preview);
    ops[0].as_of = 0;
    ck_assert_ptr_null(command_encode_program(ops, 1));
}
