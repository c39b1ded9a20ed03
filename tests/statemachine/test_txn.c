/* test_txn.c - transactions: comparisons with the state before, one of two branches, counters,
 * lists. */
#include "statemachine_fixture.h"
#include "tests/support/test.h"

#include <wire/command/command_auth.h>
#include <wire/command/command_header.h>

/* ---- short forms */

static struct kv_op compare(const char *key, enum kv_aspect aspect, enum kv_relation relation,
                            uint64_t number)
{
    return (struct kv_op){ .type = KV_GUARD,
                           .key = slice_text(key),
                           .aspect = aspect,
                           .relation = relation,
                           .number = number };
}

static struct kv_op compare_value(const char *key, enum kv_relation relation, const char *value)
{
    return (struct kv_op){ .type = KV_GUARD,
                           .key = slice_text(key),
                           .aspect = ASPECT_VALUE,
                           .relation = relation,
                           .value = slice_text(value) };
}

static struct kv_op each(struct kv_op comparison)
{
    comparison.scope = SCOPE_PREFIX;
    comparison.holds_if_empty = true;
    return comparison;
}

static struct kv_op op_add(const char *key, int64_t by)
{
    return (struct kv_op){ .type = KV_ADD, .key = slice_text(key), .number = (uint64_t)by };
}

static struct kv_op op_list(const char *prefix, uint64_t limit)
{
    return (struct kv_op){ KV_GET, SCOPE_PREFIX, .key = slice_text(prefix), .number = limit };
}

static struct blob *txn_of(const struct kv_op *ops, uint32_t n_if, uint32_t n_then, uint32_t n_else)
{
    struct blob *command = command_encode_txn(ops, n_if, n_then, n_else);
    ck_assert_ptr_nonnull(command);
    return command;
}

static const struct command_result *apply_txn(struct machine *m, const struct kv_op *ops,
                                              uint32_t n_if, uint32_t n_then, uint32_t n_else)
{
    return machine_apply(m, txn_of(ops, n_if, n_then, n_else));
}

static bool holds(struct machine *m, struct kv_op comparison)
{
    const struct command_result *result = apply_txn(m, &comparison, 1, 0, 0);
    ck_assert_int_eq(result->err, OK);
    return !result->otherwise;
}

/* ---- comparisons */

TEST(every_comparison_operator_works_on_every_target)
{
    struct machine m;
    machine_init(&m);
    set(&m, "b", "1");
    set(&m, "a", "m"); /* created at 3 */
    set(&m, "a", "m"); /* revision 4, version 2 */
    static const struct {
        enum kv_aspect aspect;
        uint64_t number;
    } is[] = { { ASPECT_REVISION, 4 }, { ASPECT_CREATE_REVISION, 3 }, { ASPECT_VERSION, 2 } };
    for (unsigned i = 0; i < 3; i++)
        for (int by = -1; by <= 1; by++) {
            uint64_t number = is[i].number + (uint64_t)by;
            ck_assert(holds(&m, compare("a", is[i].aspect, RELATION_EQ, number)) == (by == 0));
            ck_assert(holds(&m, compare("a", is[i].aspect, RELATION_NE, number)) == (by != 0));
            ck_assert(holds(&m, compare("a", is[i].aspect, RELATION_LT, number)) == (by > 0));
            ck_assert(holds(&m, compare("a", is[i].aspect, RELATION_LTE, number)) == (by >= 0));
            ck_assert(holds(&m, compare("a", is[i].aspect, RELATION_GT, number)) == (by < 0));
            ck_assert(holds(&m, compare("a", is[i].aspect, RELATION_GTE, number)) == (by <= 0));
        }
    ck_assert(holds(&m, compare_value("a", RELATION_EQ, "m")));
    ck_assert(!holds(&m, compare_value("a", RELATION_EQ, "mm")));
    ck_assert(holds(&m, compare_value("a", RELATION_LT, "mm")));
    ck_assert(holds(&m, compare_value("a", RELATION_GTE, "")));
    ck_assert(holds(&m, compare_value("a", RELATION_NE, "n")));
    ck_assert(holds(&m, compare("a", ASPECT_EXISTS, RELATION_EQ, 1)));
    ck_assert(!holds(&m, compare("a", ASPECT_EXISTS, RELATION_EQ, 0)));
    machine_fini(&m);
}

TEST(an_absent_key_has_revision_0_version_0_and_no_value)
{
    struct machine m;
    machine_init(&m);
    ck_assert(holds(&m, compare("a", ASPECT_REVISION, RELATION_EQ, 0)));
    ck_assert(holds(&m, compare("a", ASPECT_VERSION, RELATION_LT, 1)));
    ck_assert(holds(&m, compare("a", ASPECT_EXISTS, RELATION_EQ, 0)));
    ck_assert(!holds(&m, compare_value("a", RELATION_EQ, "")));
    ck_assert(!holds(&m, compare_value("a", RELATION_NE, "x")));
    ck_assert(!holds(&m, compare_value("a", RELATION_GTE, "")));
    machine_fini(&m);
}

TEST(a_prefix_is_compared_key_by_key)
{
    struct machine m;
    machine_init(&m);
    ck_assert(holds(&m, each(compare("app/", ASPECT_EXISTS, RELATION_EQ, 0)))); /* there is none */
    ck_assert(holds(&m, each(compare("app/", ASPECT_EXISTS, RELATION_EQ, 1))));
    ck_assert(holds(&m, each(compare_value("app/", RELATION_EQ, "x"))));
    set(&m, "app/a", "x");
    set(&m, "app/b", "x");
    machine_flush(&m);
    set(&m, "app/c", "y"); /* at 4 */
    set(&m, "apq", "z");
    ck_assert(!holds(&m, each(compare("app/", ASPECT_EXISTS, RELATION_EQ, 0))));
    ck_assert(holds(&m, each(compare("app/", ASPECT_EXISTS, RELATION_EQ, 1))));
    ck_assert(holds(&m, each(compare("app/", ASPECT_REVISION, RELATION_LTE, 4))));
    ck_assert(!holds(&m, each(compare("", ASPECT_REVISION, RELATION_LTE, 4))));
    ck_assert(!holds(&m, each(compare_value("app/", RELATION_EQ, "x"))));
    apply_one(&m, op_delete("app/c"));
    ck_assert(holds(&m, each(compare_value("app/", RELATION_EQ, "x"))));
    machine_fini(&m);
}

/* ---- branches */

TEST(one_branch_is_applied_and_only_that)
{
    struct machine m;
    machine_init(&m);
    const struct kv_op ops[] = { compare("lock", ASPECT_EXISTS, RELATION_EQ, 0),
                                 compare("other", ASPECT_VERSION, RELATION_EQ, 0),
                                 op_set("lock", "me"),
                                 op_get("lock"),
                                 op_get("lock"),
                                 op_set("missed", "1"),
                                 op_delete_prefix("x") };
    const struct command_result *result = apply_txn(&m, ops, 2, 2, 3);
    ck_assert(result->err == OK && !result->otherwise && result->n == 8 && result->revision == 2);
    ck_assert(result->results[0].holds && result->results[1].holds);
    ck_assert(result->results[2].type == KV_SET && result->results[2].created);
    ck_assert(slice_equal(item_in(&result->results[3]).value, slice_text("me")));
    for (int i = 4; i < 8; i++)
        ck_assert_int_eq(result->results[i].type, KV_SKIP);
    ck_assert_ptr_null(value_of(&m, "missed"));

    result = apply_txn(&m, ops, 2, 2, 3);
    ck_assert(result->err == OK && result->otherwise && result->n == 8 && result->revision == 3);
    ck_assert(result->results[0].type == KV_GUARD && !result->results[0].holds);
    for (int i = 1; i < 5; i++)
        ck_assert_int_eq(result->results[i].type, KV_SKIP);
    ck_assert(slice_equal(item_in(&result->results[5]).value, slice_text("me")));
    ck_assert(result->results[6].created && result->results[7].deleted == 0);
    ck_assert_uint_eq(item_of(&m, "lock").version, 1);
    expect_verified(&m);

    result = apply_txn(&m, ops, 2, 2, 0); /* an empty branch changes nothing */
    ck_assert(result->err == OK && result->otherwise && result->revision == 3);
    result = apply_txn(&m, NULL, 0, 0, 0);
    ck_assert(result->err == OK && !result->otherwise && result->revision == 3);
    machine_fini(&m);
}

TEST(a_transaction_branch_does_not_see_the_other)
{
    struct machine m;
    machine_init(&m);
    set(&m, "a/1", "1");
    set(&m, "a/2", "2");
    const struct kv_op ops[] = { compare("none", ASPECT_EXISTS, RELATION_EQ, 1),
                                 op_delete_prefix("a/"), op_set("b", "1"), op_delete_prefix("a/"),
                                 op_delete_prefix("b") };
    const struct command_result *result = apply_txn(&m, ops, 1, 2, 2);
    ck_assert(result->err == OK && result->otherwise);
    ck_assert_uint_eq(result->results[4].deleted, 2);
    ck_assert_uint_eq(result->results[5].deleted, 0);
    ck_assert_uint_eq(statemachine_keys(m.sm), 0);
    expect_verified(&m);
    machine_fini(&m);
}

TEST(a_failure_undoes_the_branch)
{
    struct machine m;
    machine_init(&m);
    set(&m, "text", "abc");
    const struct kv_op ops[] = { compare("text", ASPECT_EXISTS, RELATION_EQ, 1), op_set("a", "1"),
                                 op_add("n", 1), op_add("text", 1) };
    const struct command_result *result = apply_txn(&m, ops, 1, 3, 0);
    ck_assert_int_eq(result->err, ERR_NO_INTEGER);
    ck_assert_uint_eq(result->failed_op, 3);
    ck_assert_uint_eq(result->revision, 2);
    ck_assert_ptr_null(value_of(&m, "a"));
    ck_assert_ptr_null(value_of(&m, "n"));
    expect_verified(&m);
    machine_fini(&m);
}

/* ---- counters */

static enum err add(struct machine *m, const char *key, int64_t by)
{
    struct kv_op op = op_add(key, by);
    return apply_txn(m, &op, 0, 1, 0)->err;
}

TEST(add_increments_a_counter)
{
    struct machine m;
    machine_init(&m);
    ck_assert_int_eq(add(&m, "n", 5), OK);
    ck_assert(m.result.results[0].created &&
              slice_equal(m.result.results[0].value, slice_text("5")));
    ck_assert_int_eq(add(&m, "n", -7), OK);
    ck_assert(!m.result.results[0].created && m.result.results[0].version == 2);
    ck_assert_str_eq(value_of(&m, "n"), "-2");
    ck_assert_int_eq(add(&m, "n", INT64_MIN), ERR_OUT_OF_RANGE);
    ck_assert_int_eq(add(&m, "n", INT64_MIN + 2), OK);
    ck_assert_str_eq(value_of(&m, "n"), "-9223372036854775808");
    ck_assert_int_eq(add(&m, "n", -1), ERR_OUT_OF_RANGE);
    ck_assert_int_eq(add(&m, "n", INT64_MAX), OK);
    ck_assert_str_eq(value_of(&m, "n"), "-1");
    set(&m, "n", "9223372036854775807");
    ck_assert_int_eq(add(&m, "n", 1), ERR_OUT_OF_RANGE);
    ck_assert_int_eq(add(&m, "n", 0), OK);
    const struct kv_op twice[] = { op_set("n", "1"), op_add("n", 1), op_add("n", 1), op_get("n") };
    ck_assert(
        slice_equal(item_in(&apply_txn(&m, twice, 0, 4, 0)->results[3]).value, slice_text("3")));
    expect_verified(&m);
    machine_fini(&m);
}

TEST(add_refuses_values_that_are_not_integers)
{
    static const char *const texts[] = { "",
                                         "-",
                                         "x",
                                         "1 ",
                                         " 1",
                                         "+1",
                                         "1.0",
                                         "1e3",
                                         "01",
                                         "-0",
                                         "00",
                                         "0x1",
                                         "9223372036854775808",
                                         "-9223372036854775809",
                                         "18446744073709551616",
                                         "1\n" };
    struct machine m;
    machine_init(&m);
    for (unsigned i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        set(&m, "n", texts[i]);
        ck_assert_msg(add(&m, "n", 1) == ERR_NO_INTEGER, "\"%s\" was taken for an integer",
                      texts[i]);
        ck_assert_str_eq(value_of(&m, "n"), texts[i]);
    }
    set(&m, "n", "0");
    ck_assert_int_eq(add(&m, "n", 1), OK);
    set(&m, "n", "-9223372036854775808");
    ck_assert_int_eq(add(&m, "n", 1), OK);
    machine_fini(&m);
}

/* ---- lists */

/* The keys of a list's result, one after the other. */
static const char *keys_of(const struct kv_result *result)
{
    static char text[4096];
    struct slice items = result->value;
    struct kv_item item;
    size_t used = 0;
    while (kv_items_next(&items, &item) && used + item.key.size + 2 < sizeof text) {
        memcpy(text + used, item.key.data, item.key.size);
        used += item.key.size;
        text[used++] = ' ';
    }
    ck_assert_uint_eq(items.size, 0);
    text[used] = '\0';
    return text;
}

TEST(lists_see_the_operations_before_them)
{
    struct machine m;
    machine_init(&m);
    set(&m, "a/1", "1");
    set(&m, "a/2", "2");
    machine_flush(&m);
    set(&m, "a/3", "3");
    set(&m, "b", "4");
    const struct kv_op ops[] = { op_list("a/", 10), op_delete("a/2"), op_set("a/0", "0"),
                                 op_list("a/", 3),  op_list("a/", 2), op_delete_prefix("a/"),
                                 op_list("a/", 1),  op_list("", 1000) };
    const struct command_result *result = apply_txn(&m, ops, 0, 8, 0);
    ck_assert_int_eq(result->err, OK);
    ck_assert_str_eq(keys_of(&result->results[0]), "a/1 a/2 a/3 ");
    ck_assert_str_eq(keys_of(&result->results[3]), "a/0 a/1 a/3 ");
    ck_assert(!result->results[3].more);
    ck_assert_str_eq(keys_of(&result->results[4]), "a/0 a/1 ");
    ck_assert(result->results[4].more);
    ck_assert_str_eq(keys_of(&result->results[6]), "");
    ck_assert(!result->results[6].more);
    ck_assert_str_eq(keys_of(&result->results[7]), "b ");
    expect_verified(&m);
    machine_fini(&m);
}

TEST(lists_are_bounded)
{
    static char value[BATCH_RESULT_MAX / 7 + 1];
    struct machine m;
    machine_init(&m);
    memset(value, 'v', sizeof value - 1);
    set(&m, "a", value);
    set(&m, "b", value);
    struct kv_op lists[8];
    for (int i = 0; i < 8; i++)
        lists[i] = op_list("", 1000);
    const struct command_result *result = apply_txn(&m, lists, 0, 6, 0);
    ck_assert_int_eq(result->err, OK);
    ck_assert_str_eq(keys_of(&result->results[5]), "a ");
    ck_assert(result->results[5].more);
    result = apply_txn(&m, lists, 0, 8, 0); /* together they are too much */
    ck_assert_int_eq(result->err, ERR_TOO_LARGE);
    ck_assert_uint_eq(result->failed_op, 6);
    machine_fini(&m);
}

/* ---- limits */

TEST(ranges_in_a_transaction_are_limited)
{
    struct machine m;
    struct kv_op ops[PROGRAM_RANGES_MAX + 1];
    machine_init(&m);
    for (int i = 0; i <= PROGRAM_RANGES_MAX; i++)
        ops[i] = each(compare("a/", ASPECT_VERSION, RELATION_EQ, 1));
    ck_assert_int_eq(apply_txn(&m, ops, PROGRAM_RANGES_MAX, 0, 0)->err, OK);
    ck_assert_int_eq(apply_txn(&m, ops, PROGRAM_RANGES_MAX + 1, 0, 0)->err, ERR_TOO_LARGE);
    ck_assert_uint_eq(m.result.failed_op, PROGRAM_RANGES_MAX);
    ops[PROGRAM_RANGES_MAX] = op_list("", 1);
    ck_assert_int_eq(apply_txn(&m, ops, PROGRAM_RANGES_MAX, 1, 0)->err, ERR_TOO_LARGE);
    /* A branch that is not taken cannot fail it. */
    ck_assert_int_eq(apply_txn(&m, ops, PROGRAM_RANGES_MAX, 0, 1)->err, OK);
    machine_fini(&m);
}

TEST(compared_keys_are_limited)
{
    enum { GUARDS = 250, SEARCH = 16, KEYS = (PROGRAM_READ_MAX / GUARDS - SEARCH) / 4 };
    struct machine m;
    struct kv_op ops[GUARDS];
    machine_init(&m);
    set_many(&m, "k", KEYS);
    for (int i = 0; i < GUARDS; i++)
        ops[i] = each(compare("k", ASPECT_VERSION, RELATION_EQ, 1));
    ck_assert(apply_txn(&m, ops, GUARDS, 0, 0)->err == OK && !m.result.otherwise);
    set(&m, "k", "1");
    ck_assert_int_eq(apply_txn(&m, ops, GUARDS, 0, 0)->err, ERR_TOO_LARGE);
    ck_assert_uint_eq(m.result.failed_op, GUARDS - 1);
    machine_fini(&m);
}

TEST(a_long_key_counts_as_many_compared_keys)
{
    enum { GUARDS = 250, WEIGHT = 4 + 64 * 18, KEYS = PROGRAM_READ_MAX / GUARDS / WEIGHT };
    static char key[KEY_SIZE_MAX + 1];
    struct machine m;
    struct kv_op ops[GUARDS];
    machine_init(&m);
    for (int i = 0; i < GUARDS; i++)
        ops[i] = each(compare("k", ASPECT_VERSION, RELATION_EQ, 1));
    for (int i = 0; i <= KEYS; i++) {
        if (i == KEYS)
            ck_assert_int_eq(apply_txn(&m, ops, GUARDS, 0, 0)->err, OK);
        snprintf(key, sizeof key, "k%0*d", KEY_SIZE_MAX - 1, i);
        set(&m, key, "1");
    }
    ck_assert_int_eq(apply_txn(&m, ops, GUARDS, 0, 0)->err, ERR_TOO_LARGE);
    machine_fini(&m);
}

/* ---- permissions: whatever a transaction names, whichever branch is applied */

static const struct command_result *txn_as(struct machine *m, uint64_t token,
                                           const struct kv_op *ops, uint32_t n_if, uint32_t n_then,
                                           uint32_t n_else)
{
    struct blob *txn = txn_of(ops, n_if, n_then, n_else),
                *as = command_encode_as_user(token, 0, blob_slice(txn));
    blob_unref(txn);
    return machine_apply(m, as);
}

static void make_tokens(struct machine *m)
{
    struct auth_role role = {
        .name = slice_text("app"),
        .n = 2,
        .permissions = { { .scope = GRANT_PREFIX,
                           .access = ACCESS_WRITE,
                           .key = slice_text("app/") },
                         { .scope = GRANT_KEY, .access = ACCESS_READ, .key = slice_text("seen") } }
    };
    struct auth_token token = {
        .id = 1, .name = slice_text("one"), .n_roles = 1, .roles = { slice_text("app") }
    };
    memset(token.digest, 7, sizeof token.digest);
    ck_assert_int_eq(machine_apply(m, command_encode_role(&role))->err, OK);
    ck_assert_int_eq(machine_apply(m, command_encode_token(&token))->err, OK);
}

TEST(comparisons_and_both_branches_are_authorized)
{
    struct machine m;
    machine_init(&m);
    set(&m, "secret", "42");
    set(&m, "seen", "1");
    set(&m, "app/a", "1");
    make_tokens(&m);
    uint64_t revision = statemachine_revision(m.sm);
    const struct kv_op yes = compare("app/a", ASPECT_EXISTS, RELATION_EQ, 1);
    const struct kv_op no = compare("app/a", ASPECT_EXISTS, RELATION_EQ, 0);
    const struct kv_op guesses[] = { compare_value("secret", RELATION_EQ, "42"),
                                     compare("secret", ASPECT_EXISTS, RELATION_EQ, 1),
                                     compare("secret", ASPECT_VERSION, RELATION_GT, 0),
                                     compare("absent", ASPECT_EXISTS, RELATION_EQ, 1),
                                     each(compare("", ASPECT_VERSION, RELATION_EQ, 1)),
                                     each(compare("app", ASPECT_VERSION, RELATION_EQ, 1)),
                                     each(compare("seen", ASPECT_VERSION, RELATION_EQ, 1)) };
    for (unsigned i = 0; i < sizeof guesses / sizeof guesses[0]; i++) {
        ck_assert_int_eq(txn_as(&m, 1, (struct kv_op[]){ yes, guesses[i] }, 2, 0, 0)->err,
                         ERR_FORBIDDEN);
        ck_assert_uint_eq(m.result.failed_op, 1);
        /* Also if an earlier comparison would end it before. */
        ck_assert_int_eq(txn_as(&m, 1, (struct kv_op[]){ no, guesses[i] }, 2, 0, 0)->err,
                         ERR_FORBIDDEN);
    }
    const struct kv_op refused[] = { op_get("secret"),    op_set("secret", "1"),
                                     op_add("seen", 0),   op_add("secret", 0),
                                     op_set("seen", "2"), op_delete("seen"),
                                     op_list("", 1),      op_list("app", 1),
                                     op_list("seen", 1),  op_delete_prefix("app") };
    for (unsigned i = 0; i < sizeof refused / sizeof refused[0]; i++) {
        const struct kv_op in_then[] = { no, op_set("app/a", "2"), refused[i],
                                         op_set("app/a", "3") };
        const struct kv_op in_else[] = { yes, op_set("app/a", "2"), op_set("app/a", "3"),
                                         refused[i] };
        ck_assert_int_eq(txn_as(&m, 1, in_then, 1, 2, 1)->err,
                         ERR_FORBIDDEN); /* `else` would be applied */
        ck_assert_uint_eq(m.result.failed_op, 2);
        ck_assert_int_eq(txn_as(&m, 1, in_else, 1, 1, 2)->err,
                         ERR_FORBIDDEN);          /* `then` would be applied */
        ck_assert_uint_eq(m.result.failed_op, 4); /* after the skip */
    }
    ck_assert_uint_eq(statemachine_revision(m.sm), revision);
    const struct kv_op good[] = { yes,
                                  compare_value("seen", RELATION_EQ, "1"),
                                  each(compare("app/", ASPECT_VERSION, RELATION_EQ, 1)),
                                  op_add("app/a", 1),
                                  op_list("app/", 5),
                                  op_get("seen") };
    ck_assert_int_eq(txn_as(&m, 1, good, 3, 3, 0)->err, OK);
    ck_assert(!m.result.otherwise);
    machine_fini(&m);
}
