/* node.c - creates a node from its stores, and frees it. */
#include <node/node.h>

#include <base/blob.h>
#include <base/log.h>
#include <base/panic.h>
#include <node/events.h>
#include <node/health/backup_lag.h>
#include <node/health/repair.h>
#include <node/identity/lost_writes.h>
#include <node/log/leader_promise.h>
#include <node/log/log_writer.h>
#include <node/op_dispatch.h>
#include <node/replication/cluster_clock.h>
#include <node/replication/raft_core.h>
#include <node/requests/parking.h>
#include <node/shared/configs.h>
#include <node/shared/node_private.h>
#include <node/shared/peers.h>
#include <node/snapshot/log_compaction.h>
#include <node/status.h>
#include <node/tasks.h>
#include <storage/snapshot_store.h>
#include <wire/node_identity.h>

#include <inttypes.h>
#include <stdlib.h>

/* A leader sends a follower at most this many unacknowledged appends. */
enum { MAX_INFLIGHT = 64 };

static void trace(void *arg, uint32_t what, const uint64_t v[4])
{
    (void)arg;
    log_debug("raft", "event=%s a=%" PRIu64 " b=%" PRIu64 " c=%" PRIu64 " d=%" PRIu64,
              raft_trace_name(what), v[0], v[1], v[2], v[3]);
}

static void start_raft(struct node *node, const struct log_boot *log)
{
    const struct node_config *config = &node->config;
    struct raft_config raft_config = {
        .self = config->identity.id,
        .incarnation = raft_incarnation_of(config->identity.incarnation),
        .election_min_ms = config->election_min_ms,
        .election_max_ms = config->election_max_ms,
        .heartbeat_ms = config->heartbeat_ms,
        .batch_entries = RAFT_BATCH_MAX,
        .max_inflight = MAX_INFLIGHT,
        .witness = config->identity.witness,
        .pre_vote = config->pre_vote,
        .check_quorum = config->check_quorum,
        .seed = config->seed,
        .trace = log_get_level() >= LOG_LEVEL_DEBUG ? trace : NULL,
    };
    struct raft_boot boot = {
        .term = log->term,
        .vote = log->vote,
        .base_index = log->base,
        .base_term = log->base_term,
        .last_index = log->last,
        .commit = node->modes.stateless ? log->base : statemachine_applied(node->sm),
        .stateless = node->modes.stateless,
        .promised_ms = promise_longest_ms(node),
        .ranges = log->ranges,
        .n_ranges = log->n_ranges,
    };
    struct raft_config_at *configs = configs_for_boot(node, &boot.n_configs);
    boot.members = node->configs->at[0].configuration.members;
    boot.configs = configs;
    core_start(node, &raft_config, &boot);
    free(configs);
}

static void start_modules(struct node *node, const struct log_boot *log)
{
    backup_lag_start(node);
    log_writer_start(node, log);
    promise_start(node);
    start_raft(node, log);
    cluster_clock_start(node);
    compact_start(node, log->base);
    tasks_start(node);
    TAILQ_INIT(&node->infos);
    TAILQ_INIT(&node->changes);
}

static enum err boot_stores(struct node *node, struct error_text *why)
{
    struct log_boot log = { 0 };
    enum err err = node->log->ops->boot(node->log, &log);
    if (err != OK) {
        error_text_set(why, "the log cannot be read: %s", err_text(err));
        return err;
    }
    err = statemachine_new(node->state, &node->sm);
    if (err != OK) {
        error_text_set(why, "the state cannot be read: %s", err_text(err));
    } else if (statemachine_applied(node->sm) > log.last) {
        err = ERR_CORRUPT;
        error_text_set(why,
                       "the state is newer (entry %" PRIu64 ") than the log (entry %" PRIu64
                       "): the log directory was lost or replaced",
                       statemachine_applied(node->sm), log.last);
    } else if (statemachine_applied(node->sm) < log.base && !node->modes.stateless) {
        err = ERR_CORRUPT;
        error_text_set(why,
                       "the log begins after entry %" PRIu64 ", the state ends at entry %" PRIu64
                       ": "
                       "the state directory was lost or replaced",
                       log.base, statemachine_applied(node->sm));
    } else {
        err = configs_boot(node, log.first, log.last, why);
        if (err == OK)
            err = repair_boot(node, why);
        if (err == OK)
            start_modules(node, &log);
    }
    free(log.ranges);
    return err;
}

/* Frees a node, even one whose modules have not started. */
static void free_memory(struct node *node)
{
    configs_fini(node);
    statemachine_free(node->sm);
    for (size_t i = 0; i < node->n_allocations; i++)
        free(node->allocations[i]);
    free(node->allocations);
    free(node);
}

enum err node_new(const struct node_config *config, const struct node_host *host,
                  struct log_store *log, struct state_store *state,
                  struct snapshot_store *snapshots, struct network *network, struct node **out,
                  struct error_text *why)
{
    ASSERT(config->n_members <= MEMBERS_MAX);
    struct node *node = memory_new(sizeof *node);
    node->config = *config;
    node->host = *host;
    node->log = log;
    node->state = state;
    node->modes.stateless = state->damaged;
    node->snapshots = snapshots;
    node->network = network;
    node->peers = node_alloc(node, PEERS_MAX * sizeof *node->peers);
    node->on_update = events_on_update;
    node->complete = status_complete;
    node->on_barrier_passed = op_dispatch_on_barrier_passed;
    /* A late reply to a request from before a restart must not match a new request.  So the high 32
     * bits of the request ids are random, and never zero. */
    node->next_request = (node->config.seed | 1) << 32;

    enum err err = boot_stores(node, why);
    if (err != OK) {
        free_memory(node);
        return err;
    }
    lost_load(node);
    peers_greet_all(node);
    events_check_removed(node);
    log_info("started",
             "id=%016" PRIx64 " cluster=%016" PRIx64 " term=%" PRIu64 " last_index=%" PRIu64
             " applied=%" PRIu64 " members=%u",
             config->identity.id, config->identity.cluster, node->term, raft_last_index(node->raft),
             statemachine_applied(node->sm), configs_current(node)->members.n);
    *out = node;
    return OK;
}

void node_free(struct node *node)
{
    if (node == NULL)
        return;
    node->modes.stopping = true;
    op_dispatch_expire(node, EXPIRE_ALL);
    parking_refuse_all(node, ERR_SHUTTING_DOWN);
    tasks_fini(node);
    cluster_clock_stop(node); /* The tasks read the clock while they complete their requests. */
    free_memory(node);
}

void node_reconfigure(struct node *node, const struct node_config *config)
{
    node->config.degraded_after_ms = config->degraded_after_ms;
    node->config.remove_dead_after_ms = config->remove_dead_after_ms;
    node->config.min_voters = config->min_voters;
    node->config.flush_ms = config->flush_ms;
    node->config.scrub_ms = config->scrub_ms;
    node->config.log_keep = config->log_keep;
    node->config.quota = config->quota;
    node->config.leader_priority = config->leader_priority;
    node->config.snapshot_rate = config->snapshot_rate;
    node->config.write_buffer_bytes = config->write_buffer_bytes;
    node->config.history_bytes = config->history_bytes;
    node->config.history_age_ms = config->history_age_ms;
    node_wake(node);
}

struct statemachine *node_statemachine(struct node *node)
{
    return node->sm;
}

bool node_auth_enabled(const struct node *node)
{
    return node->auth_enabled;
}

uint32_t node_request_timeout_ms(const struct node *node)
{
    return atomic_load_explicit(&node->request_timeout_ms, memory_order_relaxed);
}

const struct identity *node_identity(const struct node *node)
{
    return &node->config.identity;
}
