/* test_statemachine_changes.c - the list of changes: each change of an entry, in order, once, and nothing else. */
#include "test_statemachine_support.h"

#include <holdfast/limits.h>

static bool find_replaced(void *sm, const struct kv_change *change, struct slice *value)
{
    return statemachine_replaced_value(sm, change, value, &(uint64_t){ 0 });
}

static void add_values(const struct kv_change *change, char *out, size_t capacity)
{
    size_t size = strlen(out);
    snprintf(out + size, capacity - size, "%s%.*s:", size > 0 ? " " : "", (int)change->key.size,
             (const char *)change->key.data);
    size = strlen(out);
    if (change->existed)
        snprintf(out + size, capacity - size, "%.*s@%d,%d,%d", (int)change->before.value.size,
                 (const char *)change->before.value.data, (int)change->before.create_revision,
                 (int)change->before.revision, (int)change->before.version);
    size = strlen(out);
    if (change->exists)
        snprintf(out + size, capacity - size, ">%.*s@%d,%d,%d", (int)change->after.value.size,
                 (const char *)change->after.value.data, (int)change->after.create_revision,
                 (int)change->after.revision, (int)change->after.version);
}

/* The last entry's changes as text: "key:before>after", a version as value@created,revision,version. */
static const char *changes(struct machine *m)
{
    static char text[4096];
    const struct change_list *list = statemachine_changes(m->sm);
    struct changes_head head;
    text[0] = '\0';
    for (uint32_t i = 0; i < list->n; i++) {
        ck_assert_int_eq(statemachine_read_begin(m->sm), OK);
        struct blob *whole = changes_complete(list->parts[i], find_replaced, m->sm);
        statemachine_read_end(m->sm);
        struct slice part = blob_slice(whole);
        struct kv_change change;
        size_t at = 0;
        ck_assert(changes_read_head(part, &head));
        ck_assert(head.at.part == i && head.last == (i + 1 == list->n) && head.time_ms == m->last);
        ck_assert_uint_eq(head.at.revision, statemachine_revision(m->sm));
        while (changes_next(part, &at, &change))
            add_values(&change, text, sizeof text);
        ck_assert_uint_eq(at, part.size);
        blob_unref(whole);
    }
    return text;
}

START_TEST(each_change_is_listed_with_what_it_replaced)
{
    struct machine m;
    machine_init(&m);
    set(&m, "a", "1");
    ck_assert_str_eq(changes(&m), "a:>1@2,2,1");
    set(&m, "a", "22");
    ck_assert_str_eq(changes(&m), "a:1@2,2,1>22@2,3,2");
    machine_flush(&m); /* where the old row stands makes no difference */
    set(&m, "a", "");
    ck_assert_str_eq(changes(&m), "a:22@2,3,2>@2,4,3");
    apply_one(&m, op_delete("a"));
    ck_assert_str_eq(changes(&m), "a:@2,4,3");
    machine_fini(&m);
}
END_TEST

START_TEST(a_batch_lists_its_changes_in_order)
{
    struct machine m;
    machine_init(&m);
    set(&m, "p1", "x");
    set(&m, "p2", "y");
    struct kv_op ops[] = { op_set("p3", "z"), op_get("p1"), op_set("a", "1"), op_delete("absent"),
                           op_delete_prefix("p"), op_set("a", "2"), op_delete("a"), op_set("a", "3") };
    apply_ops(&m, ops, 8);
    ck_assert_str_eq(changes(&m), "p3:>z@4,4,1 a:>1@4,4,1 p3:z@4,4,1 p1:x@2,2,1 p2:y@3,3,1 "
                                  "a:1@4,4,1>2@4,4,2 a:2@4,4,2 a:>3@4,4,1");
    machine_fini(&m);
}
END_TEST

START_TEST(an_entry_without_changes_has_an_empty_change_list)
{
    struct machine m;
    machine_init(&m);
    set(&m, "a", "1");
    machine_apply(&m, NULL);
    ck_assert_str_eq(changes(&m), "");
    set(&m, "a", "1");
    apply_one(&m, op_get("a"));
    ck_assert_str_eq(changes(&m), "");
    set(&m, "a", "1");
    struct kv_op failing[] = { op_set("b", "1"), op_delete_prefix("a"), if_revision(op_set("c", "1"), 77) };
    ck_assert_int_eq(apply_ops(&m, failing, 3)->err, ERR_CONDITION_FAILED);
    ck_assert_str_eq(changes(&m), "");
    machine_fini(&m);
}
END_TEST

static void nothing(struct machine *m)
{
    (void)m;
}

START_TEST(a_large_revision_is_split_into_fragments)
{
    enum { KEYS = 5000 };
    struct machine m;
    machine_init(&m);
    m.part = 100;
    m.between = nothing;
    for (int i = 0; i < KEYS; i++) {
        char key[32];
        snprintf(key, sizeof key, "key-%05d", i);
        set(&m, key, "0123456789");
    }
    apply_one(&m, op_delete_prefix("key-"));
    const struct change_list *list = statemachine_changes(m.sm);
    ck_assert_uint_gt(list->n, 2);
    int n = 0;
    for (uint32_t i = 0; i < list->n; i++) {
        struct kv_change change;
        ck_assert_uint_le(list->parts[i]->size, CHANGES_PART_BYTES);
        for (size_t at = 0; changes_next(blob_slice(list->parts[i]), &at, &change); n++)
            ck_assert(!change.exists && change.before.revision == (uint64_t)n + 2);
    }
    ck_assert_int_eq(n, KEYS);
    changes(&m);
    machine_fini(&m);
}
END_TEST

START_TEST(replaced_values_are_omitted_above_the_size_limit)
{
    enum { LARGE = 1024 * 1024, VALUES = CHANGES_OLD_BYTES_MAX / LARGE + 2 };
    struct machine m;
    char *value = memory_new(LARGE + 1);
    memset(value, 'x', LARGE);
    machine_init(&m);
    for (int i = 0; i < VALUES; i++)
        set(&m, (char[]){ 'k', (char)('a' + i), '\0' }, value);
    machine_flush(&m);
    machine_crash(&m, 0); /* from here on none of them stands elsewhere */
    apply_one(&m, op_delete_prefix("k"));
    const struct change_list *list = statemachine_changes(m.sm);
    int kept = 0, omitted = 0;
    for (uint32_t i = 0; i < list->n; i++) {
        struct kv_change change;
        for (size_t at = 0; changes_next(blob_slice(list->parts[i]), &at, &change);) {
            kept += change.before.value.size == LARGE && !change.old_omitted;
            omitted += change.before.value.size == 0 && change.old_omitted;
        }
    }
    ck_assert_int_eq(omitted, 2);
    ck_assert_int_eq(kept, VALUES - 2);
    free(value);
    machine_fini(&m);
}
END_TEST

START_TEST(a_malformed_change_list_is_refused)
{
    struct machine m;
    machine_init(&m);
    set(&m, "a", "value");
    set(&m, "a", "other");
    struct slice part = blob_slice(statemachine_changes(m.sm)->parts[0]);
    for (size_t size = 0; size < part.size; size++) {
        struct kv_change change;
        unsigned char *cut = memory_new(size + 1); /* so that a sanitizer sees what is read behind it */
        memcpy(cut, part.data, size);
        size_t at = 0;
        ck_assert(!changes_next(slice_of(cut, size), &at, &change));
        free(cut);
    }
    machine_fini(&m);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        each_change_is_listed_with_what_it_replaced,       a_batch_lists_its_changes_in_order,
        an_entry_without_changes_has_an_empty_change_list, a_large_revision_is_split_into_fragments,
        replaced_values_are_omitted_above_the_size_limit,  a_malformed_change_list_is_refused,
    };
    return run_tests("changes", tests, sizeof tests / sizeof tests[0], 60);
}
