/* test_modes.c - what a node may do in each mode.  The table is that of
 * "Modes" in docs/internals/HEALTH.md.  Each row puts a healthy follower into one mode, and asks
 * every question. */
#include "cluster.h"
#include "tests/support/test.h"

#include <base/log.h>
#include <node/health/member_health.h>
#include <node/health/serving.h>
#include <node/shared/modes.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static bool is_ready(const struct node *node)
{
    struct obstacles obstacles;
    serving_obstacles(node, &obstacles);
    return obstacles_allow_serving(&obstacles);
}

static bool accepts_requests(const struct node *node)
{
    return serving_refusal(node, GATE_CLIENT) == OK && serving_refusal(node, GATE_DATA) == OK;
}

static const struct {
    const char *name;
    bool (*is_allowed)(const struct node *node);
} QUESTIONS[] = {
    { "ready", is_ready },
    { "requests", accepts_requests },
    { "apply", modes_can_apply },
    { "flush", modes_can_flush },
    { "compact", modes_can_compact_log },
    { "snapshot", modes_can_create_snapshot },
    { "fetch", modes_can_begin_fetch },
    { "own-work", modes_can_begin_background_work },
    { "maintain", modes_can_maintain_state },
    { "announce", modes_can_announce },
    { "vote", modes_can_vote },
    { "lead", modes_is_fit_to_lead },
};

static const struct mode {
    const char *name;
    struct mode_flags flags;
    enum state_divergence divergence;
    bool is_catching_up;
    bool is_leader;     /* the row tests the leader instead of a follower */
    const char *denied; /* the questions whose answer is no, in their order */
    enum health health;
} MODES[] = {
    { "healthy", .denied = "", .health = HEALTH_OK },
    { "catching up", .is_catching_up = true, .denied = "ready", .health = HEALTH_BEHIND },
    { "bypassed", { .bypassed = true }, .denied = "ready", .health = HEALTH_BEHIND },
    { "installing",
      { .installing = true },
      .denied = "ready apply flush compact snapshot maintain lead",
      .health = HEALTH_BEHIND },
    /* The repair of a real stateless node also refuses requests, which no flag shows. */
    { "stateless",
      { .stateless = true, .installing = true },
      .denied = "ready apply flush compact snapshot maintain announce vote lead",
      .health = HEALTH_DAMAGED },
    { "rewriting", { .rewriting = true }, .denied = "flush fetch", .health = HEALTH_DEFRAGMENTING },
    { "out of space",
      { .snapshot_too_large = true },
      .denied = "ready",
      .health = HEALTH_NO_SPACE },
    { "out of space, but needed",
      { .snapshot_too_large = true, .logs_only = true },
      .denied = "ready",
      .health = HEALTH_NO_SPACE },
    { "disk hangs", { .disk_stall_warning = true }, .denied = "", .health = HEALTH_HUNG },
    { "disk stalled",
      { .disk_stall_warning = true, .disk_stalled = true },
      .denied = "ready lead",
      .health = HEALTH_HUNG },
    { "disk stalled, as leader",
      { .disk_stall_warning = true, .disk_stalled = true },
      .is_leader = true,
      .denied = "ready",
      .health = HEALTH_HUNG },
    { "suspected to have diverged", .divergence = DIVERGENCE_UNDECIDED, .denied = "ready requests",
      .health = HEALTH_DIVERGED },
    { "diverged", .divergence = DIVERGENCE_CONFIRMED, .denied = "ready requests lead",
      .health = HEALTH_DIVERGED },
    { "diverged, as leader", .divergence = DIVERGENCE_CONFIRMED, .is_leader = true,
      .denied = "ready requests lead", .health = HEALTH_DIVERGED },
    { "abstaining", { .abstains = true }, .denied = "vote", .health = HEALTH_OK },
    { "fenced",
      { .fenced = true, .abstains = true },
      .denied = "ready requests vote",
      .health = HEALTH_OK },
    { "disputed", { .disputed = true }, .denied = "ready requests", .health = HEALTH_OK },
    { "listening", { .listening = true }, .denied = "", .health = HEALTH_OK },
    { "duplicated", { .duplicated = true }, .denied = "", .health = HEALTH_SLOW },
    { "contradicted",
      { .contradicted = true },
      .divergence = DIVERGENCE_UNDECIDED,
      .denied = "ready requests vote lead",
      .health = HEALTH_DIVERGED },
    { "removed", { .removed = true }, .denied = "ready requests", .health = HEALTH_STOPPING },
    { "stopping",
      { .stopping = true },
      .denied = "ready requests own-work maintain announce",
      .health = HEALTH_STOPPING },
    { "stopping while rewriting",
      { .stopping = true, .rewriting = true },
      .denied = "ready requests flush fetch own-work maintain announce",
      .health = HEALTH_STOPPING },
};

static void list_denied(const struct node *node, char *out, size_t size)
{
    out[0] = '\0';
    for (size_t i = 0; i < sizeof QUESTIONS / sizeof QUESTIONS[0]; i++) {
        size_t used = strlen(out);
        if (!QUESTIONS[i].is_allowed(node))
            snprintf(out + used, size - used, "%s%s", used > 0 ? " " : "", QUESTIONS[i].name);
    }
}

TEST_SETTINGS(.before_all = test_log_errors_only);

LOOP_TEST(each_mode_denies_what_the_table_says, 0, sizeof MODES / sizeof MODES[0])
{
    const struct mode *mode = &MODES[_i];
    struct cluster *cluster = cluster_new(&(struct cluster_options){ .n = 3,
                                                                     .seed = 5,
                                                                     .disk_min_ms = 1,
                                                                     .disk_max_ms = 2,
                                                                     .delay_min_ms = 1,
                                                                     .delay_max_ms = 2 });
    ck_assert_int_ge(cluster_await_leader(cluster), 0);
    cluster_run(cluster, 1000);
    uint32_t leader = (uint32_t)cluster_leader(cluster);
    struct node *node = cluster_node(cluster, mode->is_leader ? leader : (leader + 1) % 3);

    node->modes = mode->flags;
    statemachine_set_divergence(node->sm, mode->divergence, statemachine_applied(node->sm));
    if (mode->is_catching_up)
        node->catch_up_index = UINT64_MAX;

    char denied[128];
    list_denied(node, denied, sizeof denied);
    ck_assert_msg(strcmp(denied, mode->denied) == 0,
                  "%s: expected to deny \"%s\", but denies \"%s\"", mode->name, mode->denied,
                  denied);
    ck_assert_msg(health_own(node) == mode->health, "%s: expected the health %s, but has %s",
                  mode->name, health_name(mode->health), health_name(health_own(node)));
    cluster_free(cluster);
}
