/* test_statemachine_program.c - programs.  What they mean is compared with a real etcd in
 * tests/cluster/etcd_api/test_etcd_random.py; this is about giving the same answer on every node. */
#include "tests/unit/test_statemachine_support.h"

enum { OPS_MAX = 10 };

static struct kv_op random_op(uint64_t *seed, uint32_t left)
{
    static const enum kv_op_type types[] = { KV_SET,   KV_SET,   KV_SET,          KV_DELETE,
                                             KV_RANGE, KV_GUARD, KV_DELETE_RANGE, KV_SKIP };
    static const char letters[] = "abcdefghijkl";
    struct kv_op op = { .type = types[next_random(seed) % 8] };
    op.key = op.value = slice_of(letters + next_random(seed) % 12, 1);
    op.number = next_random(seed) % 4;
    op.keep_value = op.type == KV_SET && next_random(seed) % 16 == 0;
    op.ranged = op.type == KV_DELETE_RANGE ||
                ((op.type == KV_RANGE || op.type == KV_GUARD) && next_random(seed) % 4 > 0);
    if (op.ranged && next_random(seed) % 2)
        op.end = slice_of(letters + next_random(seed) % 12, 1);
    if (op.type == KV_GUARD || op.type == KV_SKIP)
        op.skip = (uint16_t)(next_random(seed) % (left + 1));
    if (op.type == KV_GUARD) {
        op.aspect = ASPECT_VERSION;
        op.relation = (enum kv_relation)(RELATION_EQ + next_random(seed) % 6);
    }
    return op;
}

START_TEST(results_do_not_depend_on_apply_pauses_or_flushes)
{
    static struct machine calm, busy;
    uint64_t seed = 1, pauses = 0;
    machine_init(&calm);
    machine_init(&busy);
    for (raft_index index = 1; index <= 20000; index++) {
        struct kv_op ops[OPS_MAX];
        uint32_t n = (uint32_t)(next_random(&seed) % (OPS_MAX + 1));
        for (uint32_t i = 0; i < n; i++)
            ops[i] = random_op(&seed, n - i - 1);
        struct blob *command = command_encode_program(ops, n);
        const struct record entry = { index, 1, RAFT_DATA, index, blob_slice(command) };
        struct command_result whole, parts;
        ck_assert_int_eq(statemachine_apply(calm.sm, &entry, &whole), OK);
        for (bool done = false; !done; pauses += !done) {
            uint64_t work = 1 + next_random(&seed) % 3;
            ck_assert_int_eq(statemachine_apply_part(busy.sm, &entry, &work, &parts, &done), OK);
            if (next_random(&seed) % 64 == 0 && statemachine_unsaved(busy.sm))
                machine_flush(&busy);
        }
        struct blob *a = result_encode(&whole), *b = result_encode(&parts);
        ck_assert_msg(slice_equal(blob_slice(a), blob_slice(b)), "entry %d", (int)index);
        ck_assert_uint_eq(statemachine_digest(calm.sm), statemachine_digest(busy.sm));
        blob_unref(a);
        blob_unref(b);
        blob_unref(command);
    }
    ck_assert_uint_gt(pauses, 20000);
    machine_fini(&calm);
    machine_fini(&busy);
}
END_TEST

int main(void)
{
    const TTest *tests[] = { results_do_not_depend_on_apply_pauses_or_flushes };
    return run_tests("programs", tests, sizeof tests / sizeof tests[0], 300);
}
