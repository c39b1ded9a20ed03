/* test_data_end.c - the verdict on a backup beside a surviving node. */
#include "tests/support/test.h"

#include <tools/doctor/data_end.h>

#include <string.h>

static const struct data_end survivor = {
    .cluster = 7, .timeline = 8, .last = { .index = 60, .term = 2 }, .applied = 10, .revision = 1000
};

static struct data_end backup_at(raft_term term, raft_index index, uint64_t revision)
{
    return (struct data_end){ .cluster = 7,
                              .timeline = 8,
                              .last = { .index = index, .term = term },
                              .applied = index,
                              .revision = revision };
}

static enum backup_verdict judge(struct data_end backup, struct data_end node)
{
    return data_end_judge(&backup, &node);
}

TEST(the_term_counts_before_the_entry)
{
    ck_assert_int_eq(judge(backup_at(3, 16, 1005), survivor), VERDICT_LATER);
    ck_assert_int_eq(judge(backup_at(2, 61, 1005), survivor), VERDICT_LATER);
    ck_assert_int_eq(judge(backup_at(2, 60, 1005), survivor), VERDICT_NOT_LATER);
    ck_assert_int_eq(judge(backup_at(1, 9, 999), survivor), VERDICT_NOT_LATER);
}

TEST(both_ids_must_be_known_and_equal)
{
    const struct data_end later = backup_at(2, 61, 1005);
    struct data_end other = later, rebuilt = later, old = later;
    other.cluster++;
    rebuilt.timeline++;
    old.timeline = 0;
    ck_assert_int_eq(judge(other, survivor), VERDICT_RELATED);
    ck_assert_int_eq(judge(rebuilt, survivor), VERDICT_UNRELATED);
    ck_assert_int_eq(judge(old, survivor), VERDICT_RELATED);

    struct data_end without_log = survivor, without_state = survivor;
    without_log.cluster = without_state.timeline = 0;
    ck_assert_int_eq(judge(later, without_log), VERDICT_RELATED);
    ck_assert_int_eq(judge(later, without_state), VERDICT_RELATED);
}

TEST(only_a_restored_cluster_can_have_a_twin)
{
    struct data_end restored = survivor;
    restored.is_restored = true;
    ck_assert_int_eq(judge(backup_at(2, 70, 999), restored), VERDICT_RELATED);
    ck_assert_int_eq(judge(backup_at(2, 70, 1000), restored), VERDICT_LATER);
    ck_assert_int_eq(judge(backup_at(2, 70, 1060), restored), VERDICT_LATER);
    ck_assert_int_eq(judge(backup_at(2, 70, 1061), restored), VERDICT_RELATED);
    ck_assert_int_eq(judge(backup_at(2, 70, 1061), survivor), VERDICT_LATER);
    ck_assert_int_eq(judge(backup_at(2, 8, 1001), restored), VERDICT_RELATED);
    ck_assert_int_eq(judge(backup_at(2, 8, 1000), restored), VERDICT_NOT_LATER);
    ck_assert_int_eq(judge(backup_at(2, 8, 998), restored), VERDICT_NOT_LATER);
    ck_assert_int_eq(judge(backup_at(2, 8, 997), restored), VERDICT_RELATED);
    restored.revision = 0;
    ck_assert_int_eq(judge(backup_at(2, 70, 1000), restored), VERDICT_NEEDS_REVISION);
    restored.applied = 0;
    ck_assert_int_eq(judge(backup_at(2, 70, 1000), restored), VERDICT_RELATED);
}

TEST(the_longest_text_is_read_back_and_no_part_of_it)
{
    const uint64_t max = UINT64_MAX;
    const struct data_end end = { max, max - 1, true, { max - 2, max - 3 }, max - 4, max - 5 };
    struct data_end read;
    char text[DATA_END_TEXT_MAX], again[DATA_END_TEXT_MAX];
    data_end_text(&end, text);
    ck_assert(data_end_parse(text, &read));
    data_end_text(&read, again);
    ck_assert_str_eq(text, again);
    for (size_t size = strlen(text); size-- > 0;) {
        text[size] = '\0';
        ck_assert(!data_end_parse(text, &read));
    }
}
