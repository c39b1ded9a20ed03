/* test_token_clock.c - a token's life begins at the cluster's time, even at a node that does not
 * know that time when the request arrives.  The real handlers run on the virtual clock. */
#include "tests/api/rest_fixture.h"
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <base/config/when.h>
#include <base/error_text.h>
#include <base/log.h>
#include <node/node.h>

enum { HOUR_MS = 3600 * 1000, DAY_MS = 24 * HOUR_MS };
enum { STARTS_AHEAD, STARTS_BEHIND, MISSES_A_STEP, CASES };

static struct cluster *cluster;

static uint64_t now_ms(void *unused)
{
    (void)unused;
    return cluster_now(cluster);
}

static void use_virtual_clock(struct api_config *config)
{
    config->now_ms = now_ms;
}

static void run_a_moment(void *unused)
{
    (void)unused;
    cluster_run(cluster, 1);
}

static uint64_t clock_of(uint32_t node)
{
    struct node_status status;
    node_status(cluster_node(cluster, node), &status);
    return status.clock_ms;
}

LOOP_TEST(a_token_lives_for_its_ttl_whatever_time_its_node_had, 0, CASES)
{
    struct rest rest;
    struct when expires;
    struct error_text why;
    log_setup(LOG_LEVEL_ERROR, LOG_FORMAT_TEXT, "test");
    cluster = cluster_new(&(struct cluster_options){ .n = 3, .seed = 1, .delay_max_ms = 2 });
    uint32_t leader = (uint32_t)cluster_await_leader(cluster);
    uint32_t cut_off = (leader + 1) % 3;
    cluster_run(cluster, 2000);
    cluster_isolate(cluster, cut_off, true);
    if (_i == MISSES_A_STEP) {
        for (uint32_t i = 0; i < 3; i++)
            cluster_set_clock(cluster, i, -DAY_MS);
    } else {
        cluster_crash(cluster, cut_off, 0);
        cluster_set_clock(cluster, cut_off, _i == STARTS_AHEAD ? DAY_MS : -DAY_MS);
        cluster_run(cluster, HOUR_MS / 60);
        cluster_restart(cluster, cut_off);
    }
    cluster_run(cluster, 3000);
    uint64_t before_ms = clock_of(leader);

    rest_init(&rest, &(struct rest_backend){ cluster_node(cluster, cut_off), run_a_moment, NULL },
              use_virtual_clock);
    rest_begin(&rest, "POST", "/auth/tokens?timeout=1m", NULL,
               slice_text("{\"name\":\"guest\",\"roles\":[\"root\"],\"ttl\":\"1h\"}"));
    rest_until_busy(&rest);
    cluster_isolate(cluster, cut_off, false);
    const struct rest_response *response = rest_end(&rest);
    rest_expect(response, 201);
    ck_assert(when_parse(slice_text(rest_text(response, "expires")), &expires, &why));
    ck_assert_uint_ge(expires.value, before_ms + HOUR_MS - 1000);
    ck_assert_uint_le(expires.value, clock_of(leader) + HOUR_MS + 1000);
    api_detach(rest.server);
    cluster_free(cluster);
    rest_fini(&rest);
}
