/* stats.c - handles GET /stats, which returns as JSON what this node has counted since it started.
 * Most JSON fields come from the table in metrics.c.  Durations are in microseconds, unless the
 * field's name says otherwise. */
#include <api/call.h>
#include <api/http_worker.h>
#include <api/monitoring/call_accounting.h>
#include <api/monitoring/handlers.h>
#include <api/monitoring/metrics.h>
#include <api/respond.h>
#include <base/encoding/json.h>
#include <base/histogram.h>
#include <base/limits.h>
#include <base/os/memory_limit.h>
#include <node/node.h>
#include <raft/raft.h>

#include <stdio.h>
#include <string.h>

static uint64_t mean(uint64_t total, uint64_t n)
{
    return n > 0 ? total / n : 0;
}

static void write_histogram(struct json *out, const char *name, const struct histogram *h)
{
    json_open(out, name, '{');
    json_u64(out, "count", h->count);
    json_u64(out, "total", h->total);
    json_u64(out, "mean", mean(h->total, h->count));
    json_u64(out, "p50", histogram_quantile(h, 500));
    json_u64(out, "p90", histogram_quantile(h, 900));
    json_u64(out, "p99", histogram_quantile(h, 990));
    json_u64(out, "max", h->max);
    json_close(out, '}');
}

static void write_section(struct json *out, const char *section, const struct collected *collected)
{
    for (size_t i = 0; i < metrics_n; i++) {
        const struct metric *metric = &metrics_table[i];
        if (metric->section == NULL || strcmp(metric->section, section) != 0)
            continue;
        if (metric->kind == METRIC_HISTOGRAM)
            write_histogram(out, metric->name, metric_value(metric, collected));
        else
            json_u64(out, metric->name, *(const uint64_t *)metric_value(metric, collected));
    }
}

static void open_section(struct json *out, const char *section, const struct collected *collected)
{
    json_open(out, section, '{');
    write_section(out, section, collected);
}

static void write_requests(struct json *out, const struct api *api,
                           const struct collected *collected)
{
    uint64_t total = 0;

    json_open(out, "requests", '{');
    json_u64(out, "open", collected->open);
    json_open(out, "by_route", '{');
    for (size_t i = 0; i < api->n_routes + OTHER_ROWS; i++) {
        const struct route_counts *counts = &collected->counts[i];
        bool opened = false;
        for (size_t slot = 0; slot < STATUS_SLOTS; slot++) {
            char status[16] = "other";
            if (counts->by_status[slot] == 0)
                continue;
            if (!opened)
                json_open(out, accounting_row_name(api, i), '{');
            opened = true;
            if (slot < STATUS_SLOTS - 1)
                snprintf(status, sizeof status, "%d", accounting_statuses[slot]);
            json_u64(out, status, counts->by_status[slot]);
            total += counts->by_status[slot];
        }
        if (opened)
            json_close(out, '}');
    }
    json_close(out, '}');
    json_u64(out, "answered", total);
    json_open(out, "failed", '{');
    for (size_t i = 0; i < ROUTE_CLASSES; i++)
        json_u64(out, route_class_names[i], collected->classes[i].failed);
    json_close(out, '}');
    json_close(out, '}');
}

static void write_latency(struct json *out, const struct collected *collected)
{
    json_open(out, "latency_us", '{');
    for (size_t i = 0; i < ROUTE_CLASSES; i++)
        write_histogram(out, route_class_names[i], &collected->classes[i].latency);
    json_close(out, '}');
}

static void write_messages(struct json *out, const char *name, const uint64_t *counts)
{
    json_open(out, name, '{');
    for (int type = 0; type < RAFT_MSG_TYPES; type++) {
        char word[32];
        snprintf(word, sizeof word, "%s", raft_msg_type_name((enum raft_msg_type)type));
        for (char *c = strchr(word, '-'); c != NULL; c = strchr(c, '-'))
            *c = '_'; /* The API's JSON member names use underscores, not hyphens. */
        json_u64(out, word, counts[type]);
    }
    json_close(out, '}');
}

static void write_node(struct json *out, const struct collected *collected)
{
    const struct node_stats *stats = &collected->node;
    open_section(out, "write_stages_us", collected);
    json_close(out, '}');
    write_section(out, "", collected);
    json_open(out, "raft", '{');
    write_messages(out, "messages_in", stats->msgs_in);
    write_messages(out, "messages_out", stats->msgs_out);
    write_section(out, "raft", collected);
    json_close(out, '}');
    open_section(out, "log", collected);
    json_u64(out, "commit_us_mean", mean(stats->log.commit_us_total, stats->log.commits));
    json_close(out, '}');
    open_section(out, "state", collected);
    json_u64(out, "commit_us_mean", mean(stats->state.commit_us_total, stats->state.commits));
    json_u64_or_null(out, "quota_bytes", collected->status.quota > 0, collected->status.quota);
    json_close(out, '}');
    open_section(out, "snapshots", collected);
    json_close(out, '}');
}

static void write_threads(struct json *out, const struct api *api,
                          const struct collected *collected)
{
    json_open(out, "loop", '{');
    json_u64(out, "cpu_us", collected->loop_cpu_us);
    json_close(out, '}');
    json_open(out, "http", '{');
    json_u64(out, "threads", api->config.http_threads);
    json_u64(out, "cpu_us", collected->http_cpu_us);
    json_close(out, '}');
}

static void reply(struct call *call)
{
    const struct api *api = call->worker->api;
    const struct collected *collected = call->ctx;
    struct json out;

    json_init_object(&out);
    json_u64(&out, "uptime_ms", call_now_ms(call) - api->started_ms);
    write_requests(&out, api, collected);
    write_latency(&out, collected);
    write_threads(&out, api, collected);
    write_node(&out, collected);
    open_section(&out, "connections", collected);
    json_u64(&out, "limit", api->config.connections_max);
    json_u64(&out, "bytes_held_limit", memory_budget(HTTP_BUFFERED_MAX));
    json_close(&out, '}');
    if (api->config.network_stats != NULL) {
        open_section(&out, "network", collected);
        json_close(&out, '}');
    } else {
        json_null(&out, "network");
    }
    call_reply_object(call, 200, &out);
}

void stats_get(struct call *call)
{
    metrics_collect(call, reply);
}
