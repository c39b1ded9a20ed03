/* one_node.c - the options of a cluster of one node, and its connection to the real clock. */
#include "one_node.h"

#include <base/log.h>
#include <base/os/clock.h>

static void configure(struct node_config *config)
{
    config->election_min_ms = 20;
    config->election_max_ms = 40;
    config->heartbeat_ms = 5;
    config->flush_ms = 20;
    config->history_bytes = 0; /* so that the node compacts its history even in a short test */
}

struct cluster_options one_node_options(void)
{
    return (struct cluster_options){ .n = 1,
                                     .seed = 1,
                                     .write_buffer_bytes = 64 * 1024 * 1024,
                                     .start_ms = clock_monotonic_ms(),
                                     .start_wall_ms = clock_wall_ms(),
                                     .has_instant_disks = true,
                                     .configure = configure };
}

struct cluster *one_node_new(struct state_store *state)
{
    struct cluster_options options = one_node_options();
    options.state = state;
    log_setup(LOG_LEVEL_ERROR, LOG_FORMAT_TEXT, "node1");
    return cluster_new(&options);
}

static void run_until_real_time(void *arg)
{
    struct cluster *cluster = arg;
    cluster_run(cluster, clock_monotonic_ms() - cluster_now(cluster));
}

struct rest_backend one_node_backend(struct cluster *cluster)
{
    return (struct rest_backend){ cluster_node(cluster, 0), run_until_real_time, cluster };
}
