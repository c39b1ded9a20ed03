/* node_info.c - the routes that describe this node: GET /status, GET /version, and GET /, which
 * lists all routes.  The file also defines the node's alarms.
 *
 * /status contacts no other node, so it works without a quorum.  `holdfast doctor` bases its
 * diagnosis on that response. */
#include <api/monitoring/node_info.h>

#include <admission/admission.h>
#include <admission/audited_prefixes.h>
#include <api/api.h>
#include <api/call.h>
#include <api/etcd/etcd_api.h>
#include <api/http_worker.h>
#include <api/monitoring/handlers.h>
#include <api/respond.h>
#include <api/security/unprotected_calls.h>
#include <auth/auth.h>
#include <auth/protection_rules.h>
#include <auth/token_expiry.h>
#include <base/encoding/json.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/os/shortage.h>
#include <base/overload.h>
#include <base/progress_report.h>
#include <base/slice.h>
#include <node/node.h>
#include <node/obstacle.h>
#include <node/op.h>
#include <node/situation.h>
#include <peer/refusal.h>
#include <storage/directory_identity.h>
#include <tls/tls.h>
#include <wire/member_report.h>
#include <wire/node_identity.h>

#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { WAITING_SILENCE_MS = 2000, SLOW_DISK_US = 250 * 1000, DAY_S = 24 * 60 * 60 };

const char *info_state_name(enum raft_role role)
{
    return raft_role_name(role == RAFT_PRECANDIDATE ? RAFT_CANDIDATE : role);
}

void info_write_id_or_null(struct json *out, const char *name, raft_id id)
{
    if (id != 0)
        json_id(out, name, id);
    else
        json_null(out, name);
}

void info_write_text_or_null(struct json *out, const char *name, const char *text)
{
    if (text != NULL && text[0] != '\0')
        json_text(out, name, text);
    else
        json_null(out, name);
}

const struct node_member *info_find_member(const struct node_cluster *cluster, raft_id id)
{
    for (uint32_t i = 0; i < cluster->n; i++)
        if (cluster->at[i].id == id)
            return &cluster->at[i];
    return NULL;
}

const char *info_member_label(const struct node_member *member)
{
    return member->name[0] != '\0' ? member->name : member->raft_addr;
}

void info_write_cluster(struct json *out, const struct identity *identity)
{
    char lineage[LINEAGE_TEXT_MAX];
    json_id(out, "cluster_id", identity->cluster);
    lineage_text(identity->lineage, lineage);
    if (identity->lineage.founded_ms != 0)
        json_text(out, "lineage", lineage);
    if (identity->lineage.purpose != PURPOSE_UNSTATED)
        json_text(out, "purpose", recovery_purpose_name(identity->lineage.purpose));
}

void info_write_timeline(struct json *out, const struct node_status *status)
{
    /* A witness may never have seen the first configuration, from which the timeline derives. */
    info_write_id_or_null(out, "timeline", status->witness ? 0 : status->timeline);
}

void info_write_leader(struct json *out, const struct call *call, const struct node_status *status,
                       const struct node_cluster *cluster)
{
    const struct node_member *leader = info_find_member(cluster, status->leader);
    char url[ADDRESS_MAX + sizeof "https://"] = "";

    info_write_id_or_null(out, "leader", status->leader);
    info_write_text_or_null(out, "leader_name", leader != NULL ? leader->name : NULL);
    if (status->leader != 0 && status->leader_http[0] != '\0')
        stpcpy(stpcpy(url, api_url_scheme(call->worker->api, call->is_secure)),
               status->leader_http);
    info_write_text_or_null(out, "leader_url", url);
}

/* ---- Certificates */

int64_t info_certificate_expiry(const struct api *api)
{
    int64_t clients = api->config.tls != NULL ? tls_expires(api->config.tls) : 0;
    int64_t peers = api->config.peer_tls != NULL ? tls_expires(api->config.peer_tls) : 0;
    return clients == 0 || (peers != 0 && peers < clients) ? peers : clients;
}

/* Returns the number of whole days until the first of this node's certificates expires.  The result
 * is negative if a certificate has already expired, and INT64_MAX if the node has no
 * certificate. */
static int64_t days_left(const struct api *api, uint64_t wall_ms)
{
    int64_t expiry_s = info_certificate_expiry(api);
    if (expiry_s == 0)
        return INT64_MAX;
    int64_t left_s = expiry_s - (int64_t)(wall_ms / 1000);
    int64_t days = left_s / DAY_S;
    return left_s < 0 ? days - 1 : days;
}

static const char *tls_kind(const struct tls *tls)
{
    if (tls == NULL)
        return "none";
    return tls_expires(tls) != 0 ? "certificate" : "cluster_key";
}

static void write_tls(struct json *out, const struct api *api, uint64_t wall_ms)
{
    int64_t first = info_certificate_expiry(api), days = days_left(api, wall_ms);
    json_open(out, "tls", '{');
    json_text(out, "clients", tls_kind(api->config.tls));
    json_text(out, "peers", tls_kind(api->config.peer_tls));
    info_write_text_or_null(out, "expires", first > 0 ? TIME_TEXT((uint64_t)first * 1000) : NULL);
    json_u64_or_null(out, "days_left", first > 0, days > 0 ? (uint64_t)days : 0);
    json_close(out, '}');
}

/* ---- Alarms.  They are computed from the node's current status, so an alarm ends as soon as its
 * cause does. */

static bool is_degraded(const struct node_status *status, enum degradation cause)
{
    return (status->degraded & (1u << cause)) != 0;
}

void alarms_of(const struct api *api, const struct node_status *status, struct alarm out[ALARMS])
{
    const struct admission *admission = api->config.admission;
    bool has_auth_flag = admission != NULL && admission_requires_auth(admission);
    bool requires_auth = status->auth_enabled || (has_auth_flag && !api->config.auth_is_optional);
    const struct alarm all[] = {
        { "disk_stalled", status->disk_stalled },
        { "disk_slow", status->log_write_us > SLOW_DISK_US || is_degraded(status, DEGRADED_DISK) },
        { "network_slow", is_degraded(status, DEGRADED_NETWORK) },
        { "clock_wrong", is_degraded(status, DEGRADED_CLOCK) },
        { "no_space", status->no_space },
        { "quota", status->at_quota },
        { "state_damaged", status->repairing },
        { "state_differs", situations_raise(status->situations, "state_differs") },
        { "state_undecided", situations_raise(status->situations, "state_undecided") },
        { "certificate_expires", days_left(api, status->wall_ms) < CERTIFICATE_WARN_DAYS },
        { "reload_refused", api->is_reload_refused },
        { "auth_open", status->has_identities && !requires_auth },
        { "importing", status->importing },
        { "split", status->split },
        { "unknown_entry", status->unknown_entry != 0 },
    };
    static_assert(sizeof all / sizeof all[0] == ALARMS, "ALARMS counts the rows");
    memcpy(out, all, sizeof all);
}

/* ---- GET /status */

static void write_obstacles(struct json *out, const struct obstacles *obstacles)
{
    json_open(out, "not_ready", '[');
    for (uint32_t i = 0; i < obstacles->n; i++)
        json_text(out, NULL, obstacles->at[i]->code);
    json_close(out, ']');
}

void info_write_alarms(struct json *out, const struct api *api, const struct node_status *status)
{
    struct alarm alarms[ALARMS];
    alarms_of(api, status, alarms);
    json_open(out, "alarms", '[');
    for (int i = 0; i < ALARMS; i++)
        if (alarms[i].is_raised)
            json_text(out, NULL, alarms[i].name);
    json_close(out, ']');
}

static void write_limits_reached(struct json *out)
{
    json_open(out, "limits_reached", '[');
    for (enum overload limit = 0; limit < OVERLOAD_COUNT; limit++) {
        struct overload_report report = overload_report(limit);
        if (!report.is_recent)
            continue;
        json_open(out, NULL, '{');
        json_text(out, "limit", report.name);
        json_u64(out, "total", report.count);
        json_close(out, '}');
    }
    json_close(out, ']');
}

/* Lists the members that a new cluster is still waiting for, which are the members that this node
 * has not heard from recently. */
static void write_waiting(struct json *out, const struct node_cluster *cluster)
{
    json_open(out, "waiting_for", '[');
    for (uint32_t i = 0; i < cluster->n; i++)
        if (cluster->at[i].silence_ms > WAITING_SILENCE_MS)
            json_text(out, NULL, cluster->at[i].raft_addr);
    json_close(out, ']');
}

static void write_links(struct json *out, const struct node_cluster *cluster)
{
    bool receiving = false;
    for (uint32_t i = 0; i < cluster->n; i++)
        receiving = receiving || cluster->at[i].receiving;
    json_bool(out, "receiving", receiving); /* True while a large message is arriving. */
    /* The members that this node cannot connect to. */
    json_open(out, "unreachable", '[');
    for (uint32_t i = 0; i < cluster->n; i++) {
        const struct node_member *member = &cluster->at[i];
        if (member->link.step == NULL)
            continue;
        json_open(out, NULL, '{');
        json_id(out, "id", member->id);
        json_text(out, "raft_addr", member->raft_addr);
        json_text(out, "step", member->link.step);
        json_text(out, "why", member->link.why);
        if (member->link.refusal != REFUSED_OTHER)
            json_text(out, "refusal", refusal_kind_name(member->link.refusal));
        json_bool(out, "calls_back", member->link.calls_back);
        json_close(out, '}');
    }
    json_close(out, ']');
    /* A node of another cluster (`cluster->other`) may answer at the address of one of our members,
     * because `holdfast restore` and `holdfast recover` create a new cluster that may reuse old
     * addresses.  `is_newer` means that we are the old cluster, and the other one was created from
     * our data. */
    if (cluster->other.raft_addr[0] != '\0')
        json_text(out, cluster->other.is_newer ? "newer_cluster_at" : "other_cluster_at",
                  cluster->other.raft_addr);
}

static void write_situations(struct json *out, const struct node_status *status,
                             const struct node_cluster *cluster)
{
    const struct blanks blanks = { .address = cluster->other.raft_addr,
                                   .url = status->leader_http };
    json_open(out, "situations", '[');
    for (enum situation s = 0; s < NAMED_SITUATIONS; s++) {
        if (!situations_have(status->situations, s))
            continue;
        char *advice = situation_advice(s, blanks);
        json_open(out, NULL, '{');
        json_text(out, "name", SITUATIONS[s].name);
        if (SITUATIONS[s].alarm != NULL)
            json_text(out, "alarm", SITUATIONS[s].alarm);
        json_text(out, "why", SITUATIONS[s].sentence);
        json_text(out, "advice", advice);
        json_close(out, '}');
        free(advice);
    }
    json_close(out, ']');
}

static void write_survivors(struct json *out, const struct node_cluster *cluster)
{
    if (cluster->n_survivors == 0)
        return;
    json_open(out, "survivors", '[');
    for (uint32_t i = 0; i < cluster->n_survivors; i++)
        api_write_survivor(out, &cluster->survivors[i]);
    json_close(out, ']');
}

static void write_log(struct json *out, const struct node_status *status,
                      const struct node_cluster *cluster)
{
    json_u64(out, "log_first_index", status->first);
    json_u64(out, "log_last_index", status->last);
    json_u64(out, "log_last_term", cluster->last_term);
    json_open(out, "log_terms", '[');
    for (uint32_t i = 0; i < cluster->n_log_terms; i++) {
        json_open(out, NULL, '{');
        json_u64(out, "term", cluster->log_terms[i].term);
        json_u64(out, "first_index", cluster->log_terms[i].first);
        json_close(out, '}');
    }
    json_close(out, ']');
}

/* Writes how far this node is in downloading a snapshot, or null if it is not downloading one. */
static void write_fetch(struct json *out, const struct node_status *status)
{
    if (!status->fetching) {
        json_null(out, "snapshot_fetch");
        return;
    }
    uint64_t percent = status->fetch_size > 0 ? status->fetch_bytes * 100 / status->fetch_size : 0;
    json_open(out, "snapshot_fetch", '{');
    json_u64(out, "percent", percent);
    json_u64(out, "bytes", status->fetch_bytes);
    json_u64(out, "size", status->fetch_size);
    json_close(out, '}');
}

static void write_transfer(struct json *out, const struct node_cluster *cluster,
                           const struct node_transfer *transfer)
{
    static const struct {
        const char *name, *what;
    } kinds[] = {
        [TRANSFER_FETCH] = { "fetch", "fetching a snapshot" },
        [TRANSFER_DEFRAG] = { "defrag", "defragmenting" },
        [TRANSFER_SEND] = { "send", "sending a snapshot" },
        [TRANSFER_BACKUP] = { "backup", "sending a backup" },
    };
    char what[PROGRESS_TEXT_MAX], text[PROGRESS_TEXT_MAX];
    uint64_t remaining_ms = progress_remaining_ms(&transfer->progress);
    snprintf(what, sizeof what, "%s", kinds[transfer->kind].what);
    const struct node_member *to = info_find_member(cluster, transfer->to);
    if (to != NULL)
        text_append(what, sizeof what, " to ", info_member_label(to));
    progress_text(what, &transfer->progress, text);
    json_open(out, NULL, '{');
    json_text(out, "kind", kinds[transfer->kind].name);
    json_text(out, "text", text);
    json_u64(out, "bytes", transfer->progress.done);
    json_u64(out, "size", transfer->progress.total);
    json_u64_or_null(out, "remaining_ms", remaining_ms != UINT64_MAX, remaining_ms);
    json_close(out, '}');
}

static void write_integrity(struct json *out, const struct node_status *status)
{
    json_bool(out, "scrubbing", status->scrubbing);
    json_u64_or_null(out, "scrubbed_at_ms", status->scrubbed_ms != 0, status->scrubbed_ms);
    json_u64(out, "repairs", status->repairs);
    json_bool(out, "repaired_since_start", status->repaired);
    json_u64_or_null(out, "last_backup_at_ms", status->last_backup_ms != 0, status->last_backup_ms);
    json_u64_or_null(out, "backup_lag_ms", status->backup_lag_ms != 0, status->backup_lag_ms);
    json_u64(out, "backup_last_index", status->backup_end.index);
    json_u64(out, "backup_last_term", status->backup_end.term);
    json_u64(out, "file_bytes", status->file_bytes);
    json_u64(out, "unused_bytes", status->unused_bytes);
    json_bool(out, "defragmenting", status->defragmenting);
}

static void write_space(struct json *out, const struct node_status *status)
{
    json_open(out, "space", '{');
    json_u64(out, "data_bytes", status->data_bytes);
    json_u64(out, "history_bytes", status->history_bytes);
    json_u64(out, "reusable_bytes", status->reusable_bytes);
    json_u64(out, "free_bytes", status->free_bytes);
    json_u64_or_null(out, "quota_bytes", status->quota > 0, status->quota);
    json_u64_or_null(out, "own_quota_bytes", status->own_quota > 0, status->own_quota);
    if (status->space_low)
        json_text(out, "low", status->near_quota ? "quota" : "disk");
    else
        json_null(out, "low");
    if (status->snapshot_too_large)
        json_u64(out, "largest_snapshot_bytes", status->largest_snapshot_bytes);
    if (status->shortage != SHORTAGE_BLOCKS) {
        json_text(out, "cause", shortage_cause(status->shortage));
        json_text(out, "advice", shortage_advice(status->shortage));
    }
    json_close(out, '}');
}

/* Writes what an operator needs to judge whether the cluster can lose a node now.  That includes
 * whether writes currently reach their quorum only through a witness, and which members could take
 * over as leader. */
static void write_redundancy(struct json *out, const struct node_status *status,
                             const struct node_cluster *cluster)
{
    json_bool(out, "witness", status->witness);
    json_u64_or_null(out, "fewer_copies_ms", status->fewer_copies_ms != 0, status->fewer_copies_ms);
    json_bool(out, "bypassed", status->bypassed);
    json_u64_or_null(out, "refused_by_mark", status->refused_by_mark != 0, status->refused_by_mark);
    info_write_text_or_null(out, "waits_for", status->waits_for);
    json_open(out, "can_lead", '[');
    for (const struct node_member *at = cluster->at; at < cluster->at + cluster->n; at++)
        if (at->can_lead && (at->id != status->id || status->refused_by_mark == 0))
            json_text(out, NULL, info_member_label(at));
    json_close(out, ']');
}

static void write_audit_reads(struct json *out, const struct admission *admission)
{
    const struct audited_prefixes *audited = admission_audited_prefixes(admission);
    json_open(out, "audit_reads", '[');
    for (size_t i = 0; i < audited->n; i++)
        json_string(out, NULL, audited->at[i]);
    json_close(out, ']');
}

static void write_token_warnings(struct json *out, const struct token_warnings *tokens)
{
    json_open(out, "token_warnings", '[');
    for (const struct token_warning *at = tokens->at; at < tokens->at + tokens->n; at++) {
        json_open(out, NULL, '{');
        info_write_text_or_null(out, "name", at->name);
        json_u64(out, "expires_at_ms", at->expires_ms);
        json_u64_or_null(out, "sent_at_ms", at->sent_ms != 0, at->sent_ms);
        json_close(out, '}');
    }
    json_close(out, ']');
}

static void write_security(struct json *out, struct call *call)
{
    const struct api *api = call->worker->api;
    write_tls(out, api, call->node_status.wall_ms);
    unprotected_calls_write(out, call);
    json_bool(out, "root_token_unused",
              protection_lacks_login_for_root_token(api->config.protections) &&
                  !call->node_status.auth_enabled);
    if (call->op.cluster->may_operate && api->config.admission != NULL)
        write_audit_reads(out, api->config.admission);
    write_token_warnings(out, &call->op.cluster->tokens);
}

static void status_done(struct call *call)
{
    const struct api *api = call->worker->api;
    const struct identity *identity = &api->identity;
    const struct node_status *status = &call->node_status;
    char ahead[24];
    struct json out;

    json_init_object(&out);
    json_id(&out, "id", status->id);
    json_text(&out, "name", identity->name);
    json_text(&out, "raft_addr", identity->raft_addr);
    info_write_cluster(&out, identity);
    if (identity->recovered_from != 0)
        json_id(&out, "recovered_from", identity->recovered_from);
    info_write_timeline(&out, status);
    json_text(&out, "state", info_state_name(status->role));
    json_u64(&out, "term", status->term);
    info_write_id_or_null(&out, "voted_for", status->vote);
    info_write_leader(&out, call, status, call->op.cluster);
    json_u64(&out, "commit_index", status->commit);
    json_u64(&out, "applied_index", status->applied);
    json_u64(&out, "durable_index", status->durable);
    write_log(&out, status, call->op.cluster);
    json_bool(&out, "catching_up", status->catching_up);
    json_u64_or_null(&out, "revision", node_status_has_revision(status), status->revision);
    json_u64_or_null(&out, "compacted_revision", node_status_has_revision(status),
                     status->compacted);
    json_bool(&out, "compacted_early", status->compacted_early);
    json_u64_or_null(&out, "keys", node_status_has_revision(status), status->keys);
    if (call->op.err == OK && !status->witness)
        json_id(&out, "digest", status->digest);
    json_u64_or_null(&out, "leader_silence_ms",
                     status->leader != 0 && status->leader_silence_ms != UINT64_MAX,
                     status->leader_silence_ms);
    json_u64(&out, "heartbeat_ms", status->heartbeat_ms);
    json_u64(&out, "log_write_us", status->log_write_us);
    json_u64(&out, "majority_round_trip_us", status->majority_round_trip_us);
    snprintf(ahead, sizeof ahead, "%lld", (long long)status->clock_ahead_ms);
    json_digits(&out, "clock_ahead_ms", slice_text(ahead));
    json_text(&out, "storage", api->config.storage);
    json_text(&out, "version", PACKAGE_VERSION);
    json_u64(&out, "cluster_version", status->cluster_version);
    json_u64(&out, "uptime_ms", call_now_ms(call) - api->started_ms);
    json_u64(&out, "time_ms", status->wall_ms);
    json_u64(&out, "cluster_time_ms", status->clock_ms);
    json_bool(&out, "stopping", status->stopping);
    write_obstacles(&out, &status->obstacles);
    if (status->bootstrapping)
        write_waiting(&out, call->op.cluster);
    write_links(&out, call->op.cluster);
    write_situations(&out, status, call->op.cluster);
    write_survivors(&out, call->op.cluster);
    write_redundancy(&out, status, call->op.cluster);
    write_fetch(&out, status);
    json_open(&out, "progress", '[');
    for (uint32_t i = 0; i < call->op.cluster->n_transfers; i++)
        write_transfer(&out, call->op.cluster, &call->op.cluster->transfers[i]);
    json_close(&out, ']');
    write_integrity(&out, status);
    write_space(&out, status);
    write_security(&out, call);
    info_write_alarms(&out, api, status);
    write_limits_reached(&out);
    if (status->pinned_by != 0)
        json_u64(&out, "pinned_by", (uint64_t)status->pinned_by);
    call_reply_object(call, 200, &out);
}

/* Handles GET /status.  Only clients with the backup permission get the field "digest", a hash of
 * the whole state.  Other clients could use the hash to test guesses about keys that they may not
 * read.
 *
 * So if the client has a token or certificate, the node is asked to check that permission.  The
 * request does not fail if the permission is missing: status_done just leaves out the digest. */
void info_status(struct call *call)
{
    if (call->op.credential.kind == CREDENTIAL_TOKEN ||
        call->op.credential.kind == CREDENTIAL_CERTIFICATE) {
        call->op.need.areas = AREA_BACKUP;
        call->on_auth_error = NULL;
    }
    call_read_members(call, OP_STATUS, status_done);
}

/* ---- GET /version and GET / */

void info_version(struct call *call)
{
    struct json out;

    json_init_object(&out);
    json_text(&out, "holdfast", PACKAGE_VERSION);
    json_u64(&out, "api", 1);
    json_text(&out, "etcdserver", ETCD_VERSION);
    json_text(&out, "etcdcluster", ETCD_CLUSTER_VERSION);
    json_text(&out, "storage", ETCD_CLUSTER_VERSION);
    info_write_text_or_null(&out, "lmdb", call->worker->api->config.lmdb_version);
    json_text(&out, "libevent", event_get_version());
    call_reply_object(call, 200, &out);
}

void info_routes(struct call *call)
{
    const struct api *api = call->worker->api;
    struct json out;

    json_init_object(&out);
    json_text(&out, "holdfast", PACKAGE_VERSION);
    json_text(&out, "documentation", "man 7 holdfast-api");
    json_open(&out, "routes", '[');
    for (size_t i = 0; i < api->n_routes; i++)
        if (api->routes[i].needs != NEEDS_PEER)
            json_text(&out, NULL, api->routes[i].label);
    json_close(&out, ']');
    call_reply_object(call, 200, &out);
}
