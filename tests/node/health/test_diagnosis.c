/* test_diagnosis.c - a node is degraded only if it is much worse than a majority, for a long
 * time. */
#include "tests/support/test.h"

#include <node/health/diagnosis.h>

static void set_link(struct cluster_sample *all, uint32_t a, uint32_t b, uint32_t us)
{
    all->at[a].measured.round_trip_us[b] = all->at[b].measured.round_trip_us[a] = us;
}

/* Voters whose disks and links all take this long; the first one is diagnosed. */
static struct cluster_sample alike(uint8_t n, uint32_t us)
{
    struct cluster_sample all = { .n = n, .election_min_ms = 150 };
    for (uint32_t i = 0; i < n; i++) {
        all.at[i] = (struct member_sample){ i + 1, true, { .log_write_us = us, .n = n }, 0 };
        for (uint32_t j = 0; j < n; j++) {
            all.at[i].measured.peer[j] = j + 1;
            all.at[i].measured.round_trip_us[j] = us;
        }
    }
    return all;
}

TEST(no_node_is_marked_degraded_if_all_are_slow)
{
    for (uint8_t n = 1; n <= 7; n++) {
        struct cluster_sample all = alike(n, 900000);
        all.at[0].measured.log_write_us *= 4;
        ck_assert_uint_eq(diagnosis_symptoms(&all), 0);
    }
}

TEST(disk_latency_is_compared_with_a_majority_of_voters)
{
    struct cluster_sample all = alike(3, 200);
    all.at[0].measured.log_write_us = 40000;
    ck_assert_uint_eq(diagnosis_symptoms(&all), 0);
    all.at[0].measured.log_write_us = 60000;
    ck_assert_uint_eq(diagnosis_symptoms(&all), 1 << DEGRADED_DISK);
    all.at[1].voter = false;
    ck_assert_uint_eq(diagnosis_symptoms(&all), 0);
    all.at[1] = (struct member_sample){ .id = 2, .voter = true }; /* silent */
    ck_assert_uint_eq(diagnosis_symptoms(&all), 0);
}

TEST(slow_links_are_blamed_on_the_node_they_share)
{
    struct cluster_sample all = alike(3, 200);
    set_link(&all, 0, 1, 80000);
    ck_assert_uint_eq(diagnosis_symptoms(&all), 0);
    set_link(&all, 0, 2, 90000);
    ck_assert_uint_eq(diagnosis_majority_us(&all, 0), 80000);
    ck_assert_uint_eq(diagnosis_symptoms(&all), 1 << DEGRADED_NETWORK);
    all.self = 1;
    ck_assert_uint_eq(diagnosis_symptoms(&all), 0);
    all.self = 0;
    all.election_min_ms = 900; /* set for this distance */
    ck_assert_uint_eq(diagnosis_symptoms(&all), 0);
}

TEST(a_clock_is_wrong_if_a_majority_is_ahead_of_it_or_behind_it)
{
    struct cluster_sample all = alike(3, 200);
    all.at[1].clock_ahead_ms = 5000;
    ck_assert_uint_eq(diagnosis_symptoms(&all), 0);
    all.at[2].clock_ahead_ms = -7000;
    ck_assert_uint_eq(diagnosis_symptoms(&all), 0);
    all.at[2].clock_ahead_ms = 7000;
    ck_assert_int_eq(diagnosis_clock_ms(&all), -5000);
    ck_assert_uint_eq(diagnosis_symptoms(&all), 1 << DEGRADED_CLOCK);
}

TEST(degradation_begins_and_ends_only_after_repeated_checks)
{
    struct degradation_tracker tracker = { 0 };
    for (int look = 1; look <= 600; look++) {
        diagnosis_advance(&tracker, look % 60 != 0, 60);
        ck_assert_uint_eq(tracker.degraded, 0);
    }
    for (int look = 0; look < 60; look++)
        diagnosis_advance(&tracker, 1, 60);
    for (int look = 0; look < RECOVERY_CHECKS; look++) {
        ck_assert_uint_eq(tracker.degraded, 1);
        diagnosis_advance(&tracker, 0, 60);
    }
    ck_assert_uint_eq(tracker.degraded, 0);
}
