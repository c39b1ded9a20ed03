/* test_statemachine_history.c - the changes of past revisions are all there, in order, as far back as they are kept,
 * wherever they stand. */
#include "test_statemachine_support.h"
#include "src/storage/memory/memory_disk.h"

struct seen {
    uint64_t first, last, n; /* revisions */
    uint32_t in_memory;
};

static bool see(void *arg, const struct changes_head *head, struct slice part, struct blob *shared)
{
    struct seen *seen = arg;
    struct kv_change change;
    size_t at = 0;
    ck_assert(changes_next(part, &at, &change));
    ck_assert(seen->n == 0 || head->at.revision == seen->last + 1);
    char value[24];
    snprintf(value, sizeof value, "%d", (int)head->at.revision);
    ck_assert(slice_equal(change.after.value, slice_text(value)));
    seen->first = seen->n == 0 ? head->at.revision : seen->first;
    seen->last = head->at.revision;
    seen->n++;
    seen->in_memory += shared != NULL;
    return true;
}

static struct seen read_from(struct machine *m, uint64_t revision)
{
    struct seen seen = { 0 };
    ck_assert_int_eq(statemachine_read_changes(m->sm, (struct change_position){ revision, 0 }, see, &seen), OK);
    return seen;
}

/* Each value is the revision that it is set in. */
static void write_more(struct machine *m, int n)
{
    for (int i = 0; i < n; i++) {
        char value[24];
        snprintf(value, sizeof value, "%d", (int)statemachine_revision(m->sm) + 1);
        set(m, i % 2 ? "a" : "b", value);
    }
}

static void expect(struct machine *m, uint64_t first)
{
    uint64_t last = statemachine_revision(m->sm);
    ck_assert_uint_eq(statemachine_first_change(m->sm), first);
    struct seen seen = read_from(m, first);
    ck_assert(seen.first == first && seen.last == last && seen.n == last - first + 1);
    seen = read_from(m, last);
    ck_assert(seen.first == last && seen.n == 1);
    ck_assert_uint_eq(read_from(m, last + 1).n, 0);
    ck_assert_int_eq(statemachine_read_changes(m->sm, (struct change_position){ first - 1, 0 }, see, &seen), ERR_COMPACTED);
}

START_TEST(the_history_survives_flush_crash_and_restart)
{
    struct machine m;
    machine_init(&m);
    write_more(&m, 100);
    expect(&m, 2);
    machine_flush(&m);
    expect(&m, 2);
    ck_assert_uint_eq(read_from(&m, 2).in_memory, 100);
    write_more(&m, 50);
    machine_crash(&m, 0);
    expect(&m, 2);
    machine_replay(&m);
    write_more(&m, 50);
    expect(&m, 2);
    ck_assert_uint_lt(read_from(&m, 2).in_memory, 200);
    machine_flush(&m);
    machine_crash(&m, 0);
    expect(&m, 2);
    ck_assert_uint_eq(read_from(&m, 2).in_memory, 0);
    machine_fini(&m);
}
END_TEST

START_TEST(the_history_is_trimmed_by_size_and_by_age)
{
    struct machine m;
    machine_init(&m);
    statemachine_keep_history(m.sm, 100 * 1000, UINT64_MAX);
    write_more(&m, 1000);
    machine_flush(&m);
    uint64_t bytes = m.disk->state_bytes;
    statemachine_keep_history(m.sm, 10 * 1000, UINT64_MAX);
    write_more(&m, 1);
    machine_flush(&m);
    machine_crash(&m, 0);
    uint64_t first = statemachine_first_change(m.sm);
    ck_assert(first > 700 && first < 950);
    expect(&m, first);
    ck_assert_uint_lt(m.disk->state_bytes, bytes / 3);

    statemachine_keep_history(m.sm, UINT64_MAX, 20); /* an entry's time is its index here */
    write_more(&m, 1);
    machine_flush(&m);
    first = statemachine_first_change(m.sm);
    ck_assert(first <= statemachine_revision(m.sm) - 20 && first >= statemachine_revision(m.sm) - 40);
    expect(&m, first);
    machine_fini(&m);
}
END_TEST

START_TEST(a_history_size_of_zero_keeps_changes_only_in_memory)
{
    struct machine m;
    machine_init(&m);
    write_more(&m, 100);
    machine_flush(&m);
    statemachine_keep_history(m.sm, 0, 1);
    write_more(&m, 100);
    expect(&m, 2);
    machine_flush(&m);
    expect(&m, 2);
    machine_crash(&m, 0);
    ck_assert_uint_eq(statemachine_first_change(m.sm), 202);

    statemachine_keep_history(m.sm, 0, 1);
    write_more(&m, 10);
    statemachine_keep_history(m.sm, 1 << 20, UINT64_MAX); /* begins now; memory has more */
    write_more(&m, 10);
    machine_flush(&m);
    expect(&m, 202);
    machine_crash(&m, 0);
    expect(&m, 212);
    machine_fini(&m);
}
END_TEST

/* More changes follow than memory keeps, while the disk has not yet read the batch. */
START_TEST(a_flush_in_flight_survives_switching_the_history_off)
{
    struct machine m;
    enum { LARGE = 1024 * 1024 };
    char *large = memory_new(LARGE + 1);
    raft_index applied;
    machine_init(&m);
    write_more(&m, 100);
    struct state_job *job = statemachine_seal(m.sm, &applied);
    statemachine_keep_history(m.sm, 0, 1);
    write_more(&m, 100);
    memset(large, 'x', LARGE);
    for (int i = 0; i < RECENT_BYTES_MAX / LARGE + 2; i++)
        set(&m, "large", large);
    write_more(&m, 100);
    m.store->ops->submit(m.store, job);
    machine_drain(&m);
    machine_crash(&m, 0);
    ck_assert_uint_eq(statemachine_revision(m.sm), 101);
    expect(&m, 2);
    free(large);
    machine_fini(&m);
}
END_TEST

START_TEST(a_history_with_a_gap_is_discarded)
{
    struct machine m;
    machine_init(&m);
    write_more(&m, 10);
    machine_flush(&m);
    memory_table_set(m.disk, TABLE_META, slice_text("history"), slice_text("2 9"));
    machine_crash(&m, 0);
    ck_assert_uint_eq(statemachine_first_change(m.sm), 12);
    write_more(&m, 10);
    machine_flush(&m);
    machine_crash(&m, 0);
    expect(&m, 12);
    machine_fini(&m);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        the_history_survives_flush_crash_and_restart,
        the_history_is_trimmed_by_size_and_by_age,
        a_history_size_of_zero_keeps_changes_only_in_memory,
        a_flush_in_flight_survives_switching_the_history_off,
        a_history_with_a_gap_is_discarded,
    };
    return run_tests("history", tests, sizeof tests / sizeof tests[0], 60);
}
