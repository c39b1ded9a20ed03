/* test_tolerance.c - which voters the leader says may fail, and what happens when they do. */
#include "tests/node/cluster.h"
#include "tests/raft/raft_fixture.h"
#include "tests/support/test.h"

#include <base/log.h>
#include <node/shared/configs.h>

enum { SETTLE_MS = 6000 };

/* Members are numbered from the leader, 0, to the witness, which is last. */
struct scene {
    uint32_t n;
    bool witness;
    const char *cuts; /* "12 30": nothing gets from 1 to 2, or from 3 to 0 */
    uint8_t may_fail;
    unsigned needed;
};

static const struct scene scenes[] = {
    { 1, false, "", 0, 1 },
    { 3, false, "", 1, 0 },
    { 3, false, "12", 0, 1 },
    { 3, true, "", 1, 0 },
    { 3, true, "12 21", 0, 1 },
    { 3, true, "21", 0, 1 },
    { 3, true, "01 10", 0, 1 | 4 }, /* 1 falls behind the mark */
    { 5, false, "", 2, 0 },
    { 5, false, "12", 1, 0 },
    { 5, false, "12 13 24 34", 0, 1 }, /* the followers are two pairs */
    { 5, true, "", 2, 0 },
    { 5, true, "14 24 34", 1, 0 },
    { 5, true, "12 13 23", 0, 1 }, /* only the witness could connect them */
};

static struct cluster *cluster;
static uint32_t at[CLUSTER_NODES_MAX];

static enum err put(uint32_t i)
{
    struct client_op op;
    client_put(cluster, at[i], &op, "key", "value", 2000);
    client_wait(&op);
    return op.err;
}

static void set_up(const struct scene *scene, uint64_t seed)
{
    uint32_t copies = scene->n - scene->witness;
    cluster =
        cluster_new(&(struct cluster_options){ .n = scene->n,
                                               .seed = seed,
                                               .delay_min_ms = 1,
                                               .delay_max_ms = 4,
                                               .witnesses = (uint32_t)scene->witness << copies });
    cluster_run(cluster, 3000);
    for (uint32_t i = 0; i < scene->n; i++)
        at[i] = i < copies ? ((uint32_t)cluster_leader(cluster) + i) % copies : i;
    for (size_t i = 0; i < strlen(scene->cuts); i += 3)
        cluster_link(cluster, at[scene->cuts[i] - '0'], at[scene->cuts[i + 1] - '0'], false);
    cluster_run(cluster, SETTLE_MS);
    ck_assert_int_eq(put(0), OK);
    cluster_run(cluster, 100);
}

static uint8_t ask_leader(uint32_t n, unsigned *needed)
{
    struct client_op op;
    client_info(cluster, at[0], &op, 100);
    client_wait(&op);
    *needed = 0;
    for (uint32_t i = 0; i < n; i++)
        for (uint32_t j = 0; j < op.n_info; j++)
            *needed |=
                (unsigned)(op.info[j].is_needed && op.info[j].id == cluster_id(cluster, at[i]))
                << i;
    return op.may_fail;
}

/* They fail during a write, so the logs of the others differ. */
static bool survives(const struct scene *scene, unsigned failed)
{
    struct client_op op;
    bool serves = false;
    set_up(scene, failed);
    client_put(cluster, at[0], &op, "key", "last", 100);
    cluster_run(cluster, 2);
    for (uint32_t i = 0; i < scene->n; i++)
        if (failed >> i & 1)
            cluster_crash(cluster, at[i], 0);
    cluster_run(cluster, 3000);
    for (uint32_t i = 0; i < scene->n - scene->witness && !serves; i++)
        serves = !(failed >> i & 1) && put(i) == OK;
    cluster_free(cluster);
    return serves;
}

static void check_promise(const struct scene *scene, uint8_t may_fail, unsigned needed)
{
    for (unsigned failed = 1; failed < 1u << scene->n; failed++)
        if (__builtin_popcount(failed) == (may_fail > 0 ? may_fail : 1) && !(failed & needed))
            ck_assert_msg(survives(scene, failed), "cuts \"%s\": it stops without %#x", scene->cuts,
                          failed);
}

TEST_SETTINGS(.before_all = test_log_errors_only);

TEST(the_figure_follows_from_members_and_links)
{
    for (const struct scene *scene = scenes; scene < scenes + sizeof scenes / sizeof *scenes;
         scene++) {
        unsigned needed;
        set_up(scene, 1);
        uint8_t may_fail = ask_leader(scene->n, &needed);
        cluster_free(cluster);
        ck_assert_msg(may_fail == scene->may_fail && needed == scene->needed,
                      "scene %td: %u may fail, and %#x may not", scene - scenes, may_fail, needed);
        check_promise(scene, may_fail, needed);
        for (unsigned one = 1; one <= needed; one *= 2)
            ck_assert_msg(!(one & needed) || !survives(scene, one), "scene %td: %#x may fail",
                          scene - scenes, one);
    }
}

/* 1 - 2 - 3, and 4 reaches only the leader.  2 has a majority, unless 1 or 3 has a longer log. */
TEST(a_candidate_cannot_count_on_a_voter_that_may_have_a_longer_log)
{
    unsigned needed;
    set_up(&(struct scene){ .n = 5, .cuts = "13 14 24 34" }, 1);
    ck_assert_uint_eq(ask_leader(5, &needed), 0);
    ck_assert_uint_eq(needed, 1);
    cluster_link(cluster, at[0], at[2], false);
    ck_assert_int_eq(put(0), OK);
    cluster_crash(cluster, at[0], 0);
    ck_assert_int_eq(cluster_await_leader(cluster), -1);
    cluster_free(cluster);
}

static bool is_joint(struct cluster *all, void *arg)
{
    (void)arg;
    return configs_current(cluster_node(all, at[0]))->members.joint;
}

/* 3 replaces 2, which is down: the new voters could lose one, but the old ones cannot. */
TEST(a_joint_configuration_needs_both_majorities)
{
    struct client_op op;
    unsigned needed;
    set_up(&(struct scene){ .n = 3, .cuts = "" }, 1);
    cluster_crash(cluster, at[2], 0);
    cluster_run(cluster, SETTLE_MS);
    at[3] = cluster_add_joiner(cluster, at[0]);
    struct member_change change = { .type = MEMBER_REPLACE,
                                    .id = cluster_id(cluster, at[2]),
                                    .new_id = cluster_id(cluster, at[3]) };
    strcpy(change.raft_addr, cluster_raft_addr(cluster, at[3]));
    client_change(cluster, at[0], &op, &change, SETTLE_MS);
    ck_assert(cluster_run_until(cluster, is_joint, NULL, SETTLE_MS));
    ck_assert_uint_eq(ask_leader(4, &needed), 0);
    ck_assert_uint_eq(needed, 1 | 2);
    cluster_run(cluster, SETTLE_MS);
    ck_assert_uint_eq(ask_leader(4, &needed), 1);
    cluster_free(cluster);
}
