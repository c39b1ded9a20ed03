/* prometheus.c - GET /metrics, which sends the node's metrics in the text format of Prometheus,
 * version 0.0.4.  Most series without labels are defined by the tables in metrics.c.  This file
 * writes the remaining series.
 *
 * Every series exists from the first scrape, even while it is 0, so that rates and alerts notice
 * the first event.  The exception is the series for rarely used methods of etcd's API, which appear
 * only after the method's first call.  A value that this node does not know is NaN. */
#include <api/call.h>
#include <api/etcd/etcd_api.h>
#include <api/http_worker.h>
#include <api/monitoring/call_accounting.h>
#include <api/monitoring/client_accounts.h>
#include <api/monitoring/handlers.h>
#include <api/monitoring/member_lag.h>
#include <api/monitoring/metrics.h>
#include <api/monitoring/node_info.h>
#include <api/respond.h>
#include <auth/token_expiry.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/histogram.h>
#include <base/limits.h>
#include <base/overload.h>
#include <base/slice.h>
#include <base/text_stream.h>
#include <node/node.h>
#include <node/obstacle.h>
#include <node/op.h>
#include <raft/raft.h>
#include <wire/command/command_quota.h>
#include <wire/leader_view.h>
#include <wire/member_report.h>

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

/* ---- Writing the text format */

static void begin(FILE *out, const char *name, const char *type, const char *help)
{
    fprintf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

/* Begins a line of the metric `name` with its first label, whose value `text` gets its quotes and
 * backslashes escaped.  Node names appear in labels, and may contain such characters. */
static void begin_series(FILE *out, const char *name, const char *label, const char *text)
{
    fprintf(out, "%s{%s=\"", name, label);
    for (; *text != '\0'; text++) {
        if (*text == '"' || *text == '\\')
            putc('\\', out);
        putc(*text == '\n' ? ' ' : *text, out);
    }
}

static double scale_of(enum metric_unit unit)
{
    static const double scales[] = { [UNIT_ONE] = 1, [UNIT_MS] = 1e-3, [UNIT_US] = 1e-6 };
    return scales[unit];
}

/* The upper bounds of the histogram buckets: `bounds_us` for durations in microseconds, and
 * `bounds_one` for counts. */
static const uint64_t bounds_us[] = { 100,    250,    500,     1000,    2500,
                                      5000,   10000,  25000,   50000,   100000,
                                      250000, 500000, 1000000, 2500000, 10000000 };
static const uint64_t bounds_one[] = { 1, 2, 5, 10, 20, 50, 100, 200, 500, 1000 };

/* Writes the bucket, sum and count lines of one histogram.  `label` is "" or has labels with a
 * trailing comma, such as `kind="read",`. */
static void put_histogram(FILE *out, const char *name, const char *label, enum metric_unit unit,
                          const struct histogram *h)
{
    const uint64_t *bounds = unit == UNIT_ONE ? bounds_one : bounds_us;
    size_t n = unit == UNIT_ONE ? sizeof bounds_one / sizeof *bounds_one
                                : sizeof bounds_us / sizeof *bounds_us;
    int label_size = (int)strlen(label);
    for (size_t i = 0; i < n; i++)
        fprintf(out, "%s_bucket{%sle=\"%g\"} %" PRIu64 "\n", name, label,
                (double)bounds[i] * scale_of(unit), histogram_count_up_to(h, bounds[i]));
    fprintf(out, "%s_bucket{%sle=\"+Inf\"} %" PRIu64 "\n", name, label, h->count);
    /* In the _sum and _count lines, no "le" label follows `label`, so omit its trailing comma. */
    if (label_size > 0)
        fprintf(out, "%s_sum{%.*s} %.9g\n%s_count{%.*s} %" PRIu64 "\n", name, label_size - 1, label,
                (double)h->total * scale_of(unit), name, label_size - 1, label, h->count);
    else
        fprintf(out, "%s_sum %.9g\n%s_count %" PRIu64 "\n", name, (double)h->total * scale_of(unit),
                name, h->count);
}

static void put_table(FILE *out, const char *prefix, const struct metric *table, size_t n,
                      const struct collected *collected)
{
    for (const struct metric *metric = table; metric < table + n; metric++) {
        char name[96];
        if (metric->metric == NULL)
            continue;
        snprintf(name, sizeof name, "%s%s", prefix, metric->metric);
        if (metric->kind == METRIC_HISTOGRAM) {
            begin(out, name, "histogram", metric->help);
            put_histogram(out, name, "", metric->unit, metric_value(metric, collected));
            continue;
        }
        uint64_t number = *(const uint64_t *)metric_value(metric, collected);
        begin(out, name, metric->kind == METRIC_COUNTER ? "counter" : "gauge", metric->help);
        if (metric->unit == UNIT_ONE)
            fprintf(out, "%s %" PRIu64 "\n", name, number);
        else
            fprintf(out, "%s %.13g\n", name, (double)number * scale_of(metric->unit));
    }
}

/* ---- Requests */

static void put_requests(FILE *out, const struct api *api, const struct collected *collected)
{
    begin(out, "holdfast_http_requests_total", "counter",
          "Requests answered, by route, such as GET /kv/{key}, and code: 2xx to 5xx.");
    for (size_t i = 0; i < api->n_routes + OTHER_ROWS; i++) {
        uint64_t classes[6] = { 0 };
        for (size_t slot = 0; slot < STATUS_SLOTS; slot++)
            classes[accounting_statuses[slot] / 100] += collected->counts[i].by_status[slot];
        for (int class = 2; class <= 5; class++)
            fprintf(out, "holdfast_http_requests_total{route=\"%s\",code=\"%dxx\"} %" PRIu64 "\n",
                    accounting_row_name(api, i), class, classes[class]);
    }
    begin(out, "holdfast_http_responses_total", "counter", "Responses by code, the HTTP status.");
    for (size_t slot = 0; slot < STATUS_SLOTS && accounting_statuses[slot] != 0; slot++) {
        uint64_t n = 0;
        for (size_t i = 0; i < api->n_routes + OTHER_ROWS; i++)
            n += collected->counts[i].by_status[slot];
        fprintf(out, "holdfast_http_responses_total{code=\"%d\"} %" PRIu64 "\n",
                accounting_statuses[slot], n);
    }
    begin(out, "holdfast_http_errors_total", "counter",
          "Error responses by error; overloaded, too_large and no_space mean that a limit"
          " was reached.");
    for (int err = OK + 1; err <= ERR_INTERNAL; err++)
        fprintf(out, "holdfast_http_errors_total{error=\"%s\"} %" PRIu64 "\n",
                err_name((enum err)err), collected->errors[err]);
    begin(out, "holdfast_http_request_seconds", "histogram",
          "Time from a whole request to its response, by kind: read, write, list, batch "
          "or other. A batch that only reads counts as read, and a lease's renewal or a watch as "
          "other.");
    for (size_t i = 0; i < ROUTE_CLASSES; i++) {
        char label[32];
        snprintf(label, sizeof label, "kind=\"%s\",", route_class_names[i]);
        put_histogram(out, "holdfast_http_request_seconds", label, UNIT_US,
                      &collected->classes[i].latency);
    }
}

/* ---- The node and its cluster */

static void put_messages(FILE *out, const struct node_stats *stats)
{
    begin(out, "holdfast_raft_messages_total", "counter",
          "Raft messages, by type and direction: in or out.");
    for (int type = 0; type < RAFT_MSG_TYPES; type++) {
        const char *name = raft_msg_type_name((enum raft_msg_type)type);
        fprintf(out,
                "holdfast_raft_messages_total{type=\"%s\",direction=\"in\"} %" PRIu64 "\n"
                "holdfast_raft_messages_total{type=\"%s\",direction=\"out\"} %" PRIu64 "\n",
                name, stats->msgs_in[type], name, stats->msgs_out[type]);
    }
}

#define UNKNOWN UINT64_MAX

static void put_gauge(FILE *out, const char *name, uint64_t number, const char *help)
{
    begin(out, name, "gauge", help);
    if (number != UNKNOWN)
        fprintf(out, "%s %" PRIu64 "\n", name, number);
    else
        fprintf(out, "%s NaN\n", name);
}

static void put_status(FILE *out, const struct api *api, const struct collected *collected)
{
    const struct node_status *status = &collected->status;
    bool has_revision = node_status_has_revision(status);
    struct alarm alarms[ALARMS];

    begin(out, "holdfast_info", "gauge",
          "Always 1; the labels name, id, cluster and version identify this node.");
    begin_series(out, "holdfast_info", "name", api->identity.name);
    fprintf(out, "\",id=\"%016" PRIx64 "\",cluster=\"%016" PRIx64 "\",version=\"%s\"} 1\n",
            api->identity.id, api->identity.cluster, PACKAGE_VERSION);
    put_gauge(out, "holdfast_is_leader", status->role == RAFT_LEADER,
              "1 if this node is the leader.");
    put_gauge(out, "holdfast_is_witness", status->witness, "1 on a witness.");
    put_gauge(out, "holdfast_has_leader", status->leader != 0, "1 if this node knows a leader.");
    put_gauge(out, "holdfast_ready", obstacles_allow_serving(&status->obstacles),
              "1 if this node can serve clients, as /readyz says.");
    put_gauge(out, "holdfast_lag_entries",
              status->leader != 0 ? saturating_sub(status->leader_commit, status->applied)
                                  : UNKNOWN,
              "Entries that the leader has committed and this node has not applied; NaN while it "
              "knows no leader.");
    put_gauge(out, "holdfast_catching_up", status->catching_up,
              "1 until this node has applied the writes from before its start. Until then it "
              "serves only stale reads.");
    put_gauge(out, "holdfast_space_low", status->space_low,
              "1 if the quota or this node's disk will soon refuse writes.");
    put_gauge(out, "holdfast_revision", has_revision ? status->revision : UNKNOWN,
              "Revision of the store; NaN while catching up, and on a witness.");
    put_gauge(out, "holdfast_keys", has_revision ? status->keys : UNKNOWN,
              "Number of keys; NaN while catching up, and on a witness.");
    begin(out, "holdfast_alarm", "gauge",
          "1 while this node raises the alarm that the label alarm names.");
    alarms_of(api, status, alarms);
    for (int i = 0; i < ALARMS; i++)
        fprintf(out, "holdfast_alarm{alarm=\"%s\"} %d\n", alarms[i].name, alarms[i].is_raised);
}

static void put_limits(FILE *out)
{
    begin(out, "holdfast_limit_reached_total", "counter", "Refusals of clients, by limit.");
    for (enum overload limit = 0; limit < OVERLOAD_COUNT; limit++) {
        struct overload_report report = overload_report(limit);
        fprintf(out, "holdfast_limit_reached_total{limit=\"%s\"} %" PRIu64 "\n", report.name,
                report.count);
    }
}

static void put_members(FILE *out, const struct collected *collected)
{
    const struct node_cluster *cluster = &collected->cluster;
    begin(out, "holdfast_members", "gauge", "Members by kind: voter or learner.");
    uint32_t voters = 0;
    for (uint32_t i = 0; i < cluster->n; i++)
        if (cluster->at[i].voter)
            voters++;
    fprintf(out, "holdfast_members{kind=\"voter\"} %u\nholdfast_members{kind=\"learner\"} %u\n",
            voters, cluster->n - voters);
    put_gauge(out, "holdfast_voters_may_fail",
              collected->has_progress ? collected->view.may_fail : UNKNOWN,
              "How many more voters can fail without stopping the cluster; NaN except on the "
              "leader. Unhealthy voters and broken links lower it.");
}

static void put_by_member(FILE *out, const struct node_cluster *cluster, const double *values,
                          const char *name, const char *help)
{
    begin(out, name, "gauge", help);
    for (uint32_t i = 0; i < cluster->n; i++) {
        begin_series(out, name, "member", info_member_label(&cluster->at[i]));
        fprintf(out, isnan(values[i]) ? "\"} NaN\n" : "\"} %.9g\n", values[i]);
    }
}

static void put_member_health(FILE *out, const struct collected *collected)
{
    const struct node_cluster *cluster = &collected->cluster;
    const struct leader_view *view = collected->has_progress ? &collected->view : NULL;
    double silence[MEMBERS_MAX], can_lead[MEMBERS_MAX], lag[MEMBERS_MAX], round_trip[MEMBERS_MAX],
        ahead[MEMBERS_MAX];
    for (uint32_t i = 0; i < cluster->n; i++) {
        const struct node_member *member = &cluster->at[i];
        silence[i] = member->silence_ms == UINT64_MAX ? HUGE_VAL : (double)member->silence_ms / 1e3;
        can_lead[i] = member->can_lead;
        uint64_t behind = member->witness ? 0 : member_lag(view, member->id);
        lag[i] = behind == UINT64_MAX ? NAN : (double)behind;
        round_trip[i] = member->is_measured ? member->round_trip_us / 1e6 : NAN;
        ahead[i] = member->is_measured ? (double)member->clock_ahead_ms / 1e3 : NAN;
    }
    put_by_member(out, cluster, silence, "holdfast_member_silence_seconds",
                  "Time since this node heard from the member, or +Inf if it never has.");
    put_by_member(out, cluster, can_lead, "holdfast_member_can_lead",
                  "1 if the member is healthy enough to lead now, and is neither a learner nor a "
                  "witness.");
    put_by_member(out, cluster, lag, "holdfast_member_lag_entries",
                  "Log entries that the member has not confirmed. NaN if the member is down, or if "
                  "this node is not the leader.");
    put_by_member(out, cluster, round_trip, "holdfast_member_round_trip_seconds",
                  "Shortest of the last five round trips to the member, or NaN if it does not "
                  "answer.");
    put_by_member(out, cluster, ahead, "holdfast_member_clock_ahead_seconds",
                  "How far the member's clock is at least ahead of this node's; negative if "
                  "behind, and NaN if it does not answer.");
    begin(out, "holdfast_member_degraded", "gauge",
          "1 if the member is degraded, by cause: disk, network or clock.");
    for (const struct node_member *member = cluster->at; member < cluster->at + cluster->n;
         member++)
        for (int i = 0; i < DEGRADATIONS; i++) {
            begin_series(out, "holdfast_member_degraded", "member", info_member_label(member));
            fprintf(out, "\",cause=\"%s\"} %d\n", degradation_name((enum degradation)i),
                    member->measured.degraded >> i & 1);
        }
}

/* ---- etcd's series that have labels */

static void put_peer_failures(FILE *out, const struct collected *collected)
{
    const struct node_cluster *cluster = &collected->cluster;
    begin(out, "etcd_network_peer_sent_failures_total", "counter",
          "Status reports that an unreachable member has not answered, about one a "
          "second. The label To is its id.");
    for (uint32_t i = 0; i < cluster->n; i++)
        if (cluster->at[i].id != collected->status.id)
            fprintf(out, "etcd_network_peer_sent_failures_total{To=\"%" PRIx64 "\"} %" PRIu64 "\n",
                    cluster->at[i].id, cluster->at[i].reports_unanswered);
}

static const char *type_of_method(const char *service, const char *method)
{
    if (strcmp(method, "LeaseKeepAlive") == 0 || strstr(service, ".Watch/") != NULL)
        return "bidi_stream";
    bool streams = strcmp(method, "Watch") == 0 || strcmp(method, "Snapshot") == 0 ||
                   strcmp(method, "Observe") == 0 || strcmp(method, "RangeStream") == 0;
    return streams ? "server_stream" : "unary";
}

/* Writes the Prometheus labels of the gRPC method `name` to `out`, with a trailing comma.  Writes
 * "" for an uncommon method that has never been called (`started` is 0), because such a method is
 * left out of the metrics. */
static void label_method(char *out, size_t size, const char *name, uint64_t started)
{
    const char *method = strchr(name, '/') + 1;
    bool is_common = strstr(name, ".KV/") != NULL || strstr(name, ".Watch/") != NULL ||
                     strstr(name, ".Lease/") != NULL;
    out[0] = '\0';
    if (is_common || started > 0)
        snprintf(out, size, "grpc_method=\"%s\",grpc_service=\"%.*s\",grpc_type=\"%s\",", method,
                 (int)(method - 1 - name), name, type_of_method(name, method));
}

static void put_methods(FILE *out, const struct collected *collected)
{
    static const char *const codes[GRPC_CODES] = {
        "OK",
        "Canceled",
        "Unknown",
        "InvalidArgument",
        "DeadlineExceeded",
        "NotFound",
        "AlreadyExists",
        "PermissionDenied",
        "ResourceExhausted",
        "FailedPrecondition",
        "Aborted",
        "OutOfRange",
        "Unimplemented",
        "Internal",
        "Unavailable",
        "DataLoss",
        "Unauthenticated",
    };
    const struct method_counts *counts = collected->methods;
    char labels[METHODS_MAX][160];
    size_t n = 0;
    for (; etcd_method_name(n) != NULL; n++)
        label_method(labels[n], sizeof labels[n], etcd_method_name(n), counts[n].started);
    begin(out, "grpc_server_started_total", "counter",
          "Calls of etcd's API begun, by grpc_method, grpc_service and grpc_type.");
    for (size_t i = 0; i < n; i++)
        if (labels[i][0] != '\0')
            fprintf(out, "grpc_server_started_total{%.*s} %" PRIu64 "\n",
                    (int)strlen(labels[i]) - 1, labels[i], counts[i].started);
    begin(out, "grpc_server_handled_total", "counter",
          "Calls finished, by grpc_code, grpc_method, grpc_service and grpc_type.");
    for (size_t i = 0; i < n; i++)
        for (size_t code = 0; labels[i][0] != '\0' && code < GRPC_CODES; code++)
            fprintf(out, "grpc_server_handled_total{grpc_code=\"%s\",%.*s} %" PRIu64 "\n",
                    codes[code], (int)strlen(labels[i]) - 1, labels[i], counts[i].handled[code]);
    begin(out, "grpc_server_handling_seconds", "histogram",
          "Duration of calls, by grpc_method, grpc_service and grpc_type.");
    for (size_t i = 0; i < n; i++)
        if (labels[i][0] != '\0')
            put_histogram(out, "grpc_server_handling_seconds", labels[i], UNIT_US,
                          &counts[i].latency);
}

/* ---- Clients, by identity */

/* `at` is the offset of the counter in struct client_counts. */
static void put_by_identity(FILE *out, const struct client_row *rows, size_t n, size_t at,
                            enum metric_unit unit, const char *name, const char *help)
{
    begin(out, name, "counter", help);
    for (size_t i = 0; i < n; i++) {
        uint64_t number;
        memcpy(&number, (const char *)&rows[i].counts + at, sizeof number);
        begin_series(out, name, "identity", rows[i].name);
        fprintf(out, "\"} %.15g\n", (double)number * scale_of(unit));
    }
}

static void put_identities(FILE *out, const struct call *call)
{
    struct client_row *rows = memory_new_array(IDENTITY_SERIES_MAX + 1, sizeof *rows);
    /* The first row has no name, and sums all other clients. */
    size_t n = 1 + client_accounts_list_series(call->worker->api->accounts, call_now_us(call),
                                               rows + 1, &rows[0].counts);
    put_by_identity(out, rows, n, offsetof(struct client_counts, requests), UNIT_ONE,
                    "holdfast_client_requests_total", "Requests of an identity.");
    put_by_identity(out, rows, n, offsetof(struct client_counts, bytes_in), UNIT_ONE,
                    "holdfast_client_received_bytes_total",
                    "Bytes in the requests of an identity.");
    put_by_identity(out, rows, n, offsetof(struct client_counts, bytes_out), UNIT_ONE,
                    "holdfast_client_sent_bytes_total", "Bytes in the responses to an identity.");
    put_by_identity(out, rows, n, offsetof(struct client_counts, time_us), UNIT_US,
                    "holdfast_client_work_seconds_total",
                    "Time that this node has worked for an identity.");
    put_by_identity(out, rows, n, offsetof(struct client_counts, refused), UNIT_ONE,
                    "holdfast_client_refused_total",
                    "Requests of an identity that were refused by a limit, or for lack of a "
                    "credential or a permission.");
    free(rows);
}

/* A client that may not know the names gets one series, for the first token of the list. */
static void put_tokens(FILE *out, const struct collected *collected, size_t at, const char *name,
                       const char *help)
{
    const struct token_warnings *tokens = &collected->cluster.tokens;
    begin(out, name, "gauge", help);
    for (uint32_t i = 0; i < tokens->n && (i == 0 || collected->cluster.may_operate); i++) {
        uint64_t time_ms;
        memcpy(&time_ms, (const char *)&tokens->at[i] + at, sizeof time_ms);
        begin_series(out, name, "identity",
                     collected->cluster.may_operate ? tokens->at[i].name : "");
        fprintf(out, "\"} %" PRIu64 "\n", time_ms / 1000);
    }
}

static void put_token_warnings(FILE *out, const struct collected *collected)
{
    put_tokens(out, collected, offsetof(struct token_warning, expires_ms),
               "holdfast_token_expiry_timestamp_seconds",
               "Unix time at which an identity's token expires, if that is soon or has passed.");
    put_tokens(out, collected, offsetof(struct token_warning, sent_ms),
               "holdfast_token_refused_timestamp_seconds",
               "Unix time at which a client last sent an identity's expired token, or 0.");
}

/* ---- The process, under the names that Prometheus's client libraries use */

static void put_process(FILE *out, uint64_t uptime_ms)
{
    struct rusage usage;
    unsigned long long size = 0, resident = 0;
    FILE *statm = fopen("/proc/self/statm", "re");
    if (statm != NULL) {
        if (fscanf(statm, "%llu %llu", &size, &resident) != 2)
            resident = 0;
        fclose(statm);
    }
    getrusage(RUSAGE_SELF, &usage);
    begin(out, "process_cpu_seconds_total", "counter", "CPU time of the process.");
    fprintf(out, "process_cpu_seconds_total %.6f\n",
            (double)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
                (double)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6);
    put_gauge(out, "process_resident_memory_bytes", resident * (uint64_t)sysconf(_SC_PAGESIZE),
              "Memory of the process, mapped files included.");
    begin(out, "holdfast_uptime_seconds", "gauge", "Time since this node started.");
    fprintf(out, "holdfast_uptime_seconds %.3f\n", (double)uptime_ms / 1000);
}

/* ---- The quotas of prefixes */

/* A label must be UTF-8 and tell any two prefixes apart, so the prefix is percent-encoded. */
static void put_quota(FILE *out, const char *name, struct slice prefix, const char *resource,
                      uint64_t number)
{
    const unsigned char *bytes = prefix.data;
    fprintf(out, "%s{prefix=\"", name);
    for (size_t i = 0; i < prefix.size; i++) {
        bool is_plain = bytes[i] >= ' ' && bytes[i] <= '~' && strchr("%\"\\", bytes[i]) == NULL;
        fprintf(out, is_plain ? "%c" : "%%%02X", bytes[i]);
    }
    fprintf(out, "\",resource=\"%s\"} %" PRIu64 "\n", resource, number);
}

static void put_quotas(FILE *out, const struct op *op)
{
    uint32_t n = op->type == OP_QUOTA_LIST && op->err == OK ? op->quotas.n : 0;
    begin(out, "holdfast_prefix_quota_used", "gauge",
          "Use of a quota, by prefix (percent-encoded) and resource: bytes or keys.");
    for (uint32_t i = 0; i < n; i++) {
        const struct quota_info *quota = &op->quotas.at[i];
        put_quota(out, "holdfast_prefix_quota_used", quota->prefix, "bytes", quota->bytes);
        put_quota(out, "holdfast_prefix_quota_used", quota->prefix, "keys", quota->keys);
    }
    begin(out, "holdfast_prefix_quota_limit", "gauge", "Limit of a quota, by prefix and resource.");
    for (uint32_t i = 0; i < n; i++) {
        const struct quota_info *quota = &op->quotas.at[i];
        if (quota->max_bytes > 0)
            put_quota(out, "holdfast_prefix_quota_limit", quota->prefix, "bytes", quota->max_bytes);
        if (quota->max_keys > 0)
            put_quota(out, "holdfast_prefix_quota_limit", quota->prefix, "keys", quota->max_keys);
    }
}

/* ---- The response */

static void reply(struct call *call)
{
    const struct api *api = call->worker->api;
    const struct collected *collected = call->ctx;
    struct text_stream stream;
    FILE *out = text_stream_open(&stream);
    put_status(out, api, collected);
    put_members(out, collected);
    put_member_health(out, collected);
    put_table(out, "holdfast_", metrics_table, metrics_n, collected);
    put_messages(out, &collected->node);
    put_requests(out, api, collected);
    put_limits(out);
    if (collected->cluster.may_operate)
        put_identities(out, call);
    put_token_warnings(out, collected);
    put_quotas(out, &call->op);
    put_table(out, "etcd_", etcd_metrics_table, etcd_metrics_n, collected);
    put_peer_failures(out, collected);
    put_methods(out, collected);
    put_process(out, call_now_ms(call) - api->started_ms);
    char *text = text_stream_close(&stream);
    call_reply(call, 200, "text/plain; version=0.0.4; charset=utf-8", slice_of(text, stream.size));
    free(text);
}

/* A node that cannot read its state now still reports all other metrics. */
static void on_collected(struct call *call)
{
    struct collected *collected = call->ctx;
    if (call->is_probe) /* That port checks no credential. */
        collected->cluster.may_operate = false;
    if (!collected->cluster.may_operate || collected->node.quotas == 0) {
        reply(call);
        return;
    }
    call_use_short_timeout(call);
    call_prepare(call, OP_QUOTA_LIST);
    call_submit_stale(call, reply);
}

/* The permission is checked against this node's own state, because the metrics matter most when
 * there is no leader. */
void metrics_get(struct call *call)
{
    call->on_auth_error = NULL;
    metrics_collect(call, on_collected);
}
