/* test_statemachine_charge_rule.c - a program whose next cluster version charges more for each row
 * accepts the data of this one, and computes the prepaid deletes again when the version rises. */
#include "test_statemachine_support.h"

#include "src/statemachine/mvcc/rows.h"

enum { OLD = CLUSTER_VERSION_NEWEST, NEXT = OLD + 1, KEYS = 2500, SURCHARGE = 1000 };

/* These three replace the program's. */
uint16_t cluster_version_supported(void)
{
    return NEXT;
}

uint16_t charge_rule_of(uint16_t cluster_version)
{
    return cluster_version == NEXT ? NEXT : CLUSTER_VERSION_FIRST;
}

uint64_t charge_of_row(uint16_t rule, enum state_table table, size_t key_size, size_t value_size)
{
    return state_row_charge(table, key_size, value_size) + (rule == NEXT ? SURCHARGE : 0);
}

/* Applies at most `parts` small parts of the entry, with a flush after each.  True: it is done. */
static bool configure(struct machine *m, uint16_t version, unsigned parts)
{
    struct configuration c = { .members = { .n = 1, .version = version }, .raft_addr = { "a:1" } };
    c.members.at[0] = (struct raft_member){ .id = 2, .voter = true, .incarnation = 3 };
    struct blob *payload = configuration_encode(&c);
    const struct record entry = { m->last + 1, 1, RAFT_MEMBERS, 1, .payload = blob_slice(payload) };
    bool done = false;
    while (!done && parts-- > 0) {
        ck_assert_int_eq(statemachine_apply_part(m->sm, &entry, &(uint64_t){ 500 }, &m->result, &done), OK);
        machine_flush_if_needed(m);
        expect_verified(m);
    }
    blob_unref(payload);
    if (done) { /* keeps the machine's log in step; it is never replayed */
        m->log = memory_grow(m->log, 2 * (m->last + 1), sizeof *m->log);
        m->log[m->last++] = NULL;
    }
    return done;
}

static void fill(struct machine *m, uint16_t version)
{
    machine_init(m);
    ck_assert(configure(m, version, 100));
    set_many(m, "key/", KEYS);
    set_many(m, "gone/", 100);
    apply_one(m, op_delete_prefix("gone/"));
}

/* As a start, a snapshot and a restore do. */
static struct charges reload(struct machine *m)
{
    uint64_t digest = statemachine_digest(m->sm);
    machine_flush_if_needed(m);
    machine_crash(m, 0);
    expect_verified(m);
    ck_assert_uint_eq(statemachine_digest(m->sm), digest);
    return statemachine_account(m->sm).durable;
}

START_TEST(old_data_keeps_its_rule_until_the_version_rises)
{
    struct machine m, founded_later;
    fill(&m, OLD);
    struct charges before = reload(&m);
    ck_assert_uint_eq(before.prepaid, KEYS * delete_charge(CLUSTER_VERSION_FIRST, strlen("key/0000000")));
    ck_assert(configure(&m, OLD, 1));

    ck_assert(configure(&m, NEXT, 100));
    struct charges after = reload(&m);
    fill(&founded_later, NEXT);
    ck_assert_uint_eq(after.prepaid, reload(&founded_later).prepaid);
    ck_assert_uint_gt(after.prepaid, before.prepaid);
    ck_assert_uint_eq(after.charged - before.charged, after.prepaid - before.prepaid);

    apply_one(&m, op_delete_prefix(""));
    ck_assert_uint_eq(reload(&m).prepaid, 0);
    machine_fini(&m);
    machine_fini(&founded_later);
}
END_TEST

START_TEST(a_crash_while_the_rule_changes_leads_to_the_same_digest)
{
    struct machine steady, crashing;
    fill(&steady, OLD);
    fill(&crashing, OLD);
    ck_assert(configure(&steady, NEXT, 100));
    unsigned parts = 1;
    for (; !configure(&crashing, NEXT, parts); parts *= 2)
        reload(&crashing);
    ck_assert_uint_gt(parts, 4);
    ck_assert_uint_eq(statemachine_digest(crashing.sm), statemachine_digest(steady.sm));
    machine_fini(&steady);
    machine_fini(&crashing);
}
END_TEST

static void restore(struct machine *m, uint64_t revision)
{
    const struct restore_point point = { revision, .latest = { statemachine_revision(m->sm), 1 } };
    for (bool done = false; !done;)
        ck_assert_int_eq(statemachine_restore(m->sm, &point, &(uint64_t){ WORK_SLICE }, &done), OK);
    machine_flush(m);
    machine_crash(m, 0);
    expect_verified(m);
}

START_TEST(a_restore_goes_back_to_a_revision_of_the_old_rule)
{
    struct machine m;
    fill(&m, OLD);
    ck_assert(configure(&m, NEXT, 100));
    uint64_t charged = statemachine_account(m.sm).charged;
    restore(&m, 1);
    ck_assert_uint_eq(statemachine_account(m.sm).durable.prepaid, 0);
    ck_assert_uint_le(statemachine_account(m.sm).charged, charged);
    machine_fini(&m);
}
END_TEST

START_TEST(an_old_backup_founds_a_cluster_of_the_new_rule)
{
    struct machine m;
    fill(&m, OLD);
    restore(&m, statemachine_revision(m.sm));
    ck_assert(!configure(&m, NEXT, 2) && statemachine_awaits_jump(m.sm));
    ck_assert(configure(&m, NEXT, 100));
    ck_assert_uint_eq(reload(&m).prepaid, KEYS * delete_charge(NEXT, strlen("key/0000000")));
    machine_fini(&m);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        old_data_keeps_its_rule_until_the_version_rises,
        a_crash_while_the_rule_changes_leads_to_the_same_digest,
        a_restore_goes_back_to_a_revision_of_the_old_rule,
        an_old_backup_founds_a_cluster_of_the_new_rule,
    };
    return run_tests("charge rule", tests, sizeof tests / sizeof *tests, 120);
}
