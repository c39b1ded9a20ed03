/* doctor_cluster.c - runs `holdfast doctor` against a live cluster.
 *
 * Doctor asks each node for its /status, and one node for the list of members (/cluster/info).  It
 * stores the responses in a struct observed_cluster, called a sample.  If the sample shows a
 * transient state, such as an election, doctor waits and takes another.  Then doctor_diagnose.c
 * turns the last sample into findings. */
#include <tools/doctor/cluster/doctor_cluster.h>

#include <api/api.h>
#include <auth/token_expiry.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/overload.h>
#include <node/node.h>
#include <node/situation.h>
#include <peer/refusal.h>
#include <server/stand_in.h>
#include <statemachine/statemachine.h>
#include <tools/doctor/cluster/doctor_bundle.h>
#include <tools/doctor/cluster/doctor_clients.h>
#include <tools/doctor/cluster/doctor_diagnose.h>
#include <tools/doctor/cluster/doctor_identity.h>
#include <tools/doctor/cluster/doctor_quotas.h>
#include <tools/visits.h>
#include <wire/member_report.h>
#include <wire/node_identity.h>

#include <cjson/cJSON.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { SAMPLES_MAX = 3, EXTENDED_SAMPLES_MAX = 5, RESAMPLE_MS = 700 };

/* ---- Parsing the responses of /status and /cluster/info */

/* Returns UINT64_MAX if the JSON member is missing or null. */
static uint64_t number(const cJSON *json, const char *name)
{
    return tree_number(json, name, UINT64_MAX);
}

static void join_texts(const cJSON *list, const char *separator, char *out, size_t size)
{
    const cJSON *item;
    out[0] = '\0';
    cJSON_ArrayForEach(item, list)
    {
        if (cJSON_IsString(item))
            text_append(out, size, separator, item->valuestring);
    }
}

static struct observed_names read_names(const cJSON *list)
{
    const cJSON *item;
    struct observed_names names = { 0 };
    cJSON_ArrayForEach(item, list)
    {
        if (cJSON_IsString(item) && names.n < OBSERVED_NAMES_MAX)
            snprintf(names.at[names.n++], sizeof names.at[0], "%s", item->valuestring);
    }
    return names;
}

static void read_unreachable(const cJSON *list, struct observed_node *out)
{
    const cJSON *item;
    out->n_unreachable = 0;
    cJSON_ArrayForEach(item, list)
    {
        if (out->n_unreachable == MEMBERS_MAX)
            break;
        struct observed_link *link = &out->unreachable[out->n_unreachable++];
        tree_copy_text(item, "id", link->id, sizeof link->id);
        tree_copy_text(item, "step", link->step, sizeof link->step);
        tree_copy_text(item, "why", link->why, sizeof link->why);
        tree_copy_text(item, "raft_addr", link->raft_addr, sizeof link->raft_addr);
        link->refusal = refusal_kind_of(tree_text(item, "refusal"));
        link->calls_back = tree_is_true(item, "calls_back");
    }
}

static void read_waiting_for(const cJSON *list, struct observed_node *out)
{
    const cJSON *item;
    out->bootstrapping = cJSON_IsArray(list);
    out->n_waiting_for = 0;
    cJSON_ArrayForEach(item, list)
    {
        if (cJSON_IsString(item) && out->n_waiting_for < VOTERS_MAX)
            snprintf(out->waiting_for[out->n_waiting_for++], sizeof out->waiting_for[0], "%s",
                     item->valuestring);
    }
}

static void read_space(const cJSON *json, struct observed_space *out)
{
    out->known = cJSON_IsObject(json);
    out->data = number(json, "data_bytes");
    out->history = number(json, "history_bytes");
    out->reusable = number(json, "reusable_bytes");
    out->free = number(json, "free_bytes");
    out->quota = number(json, "quota_bytes");
    out->own_quota = tree_number(json, "own_quota_bytes",
                                 cJSON_HasObjectItem(json, "own_quota_bytes") ? 0 : UINT64_MAX);
    out->largest_snapshot = number(json, "largest_snapshot_bytes");
    tree_copy_text(json, "low", out->low, sizeof out->low);
    tree_copy_text(json, "cause", out->cause, sizeof out->cause);
    tree_copy_text(json, "advice", out->advice, sizeof out->advice);
}

static void read_limits(const cJSON *list, uint64_t turned_away[OVERLOAD_COUNT])
{
    const cJSON *item;
    cJSON_ArrayForEach(item, list)
    {
        for (enum overload limit = 0; limit < OVERLOAD_COUNT; limit++)
            if (strcmp(tree_text_or_empty(item, "limit"), overload_report(limit).name) == 0)
                turned_away[limit] = number(item, "total");
    }
}

static struct observed_optional read_optional(const cJSON *list, const char *name)
{
    const cJSON *json = tree_get(list, name);
    struct observed_optional out = { .is_optional = json != NULL,
                                     .requests = number(json, "requests"),
                                     .open = number(json, "open"),
                                     .quiet_ms = number(json, "quiet_ms") };
    tree_copy_text(json, "last_from", out.last_from, sizeof out.last_from);
    return out;
}

static void read_token_warnings(const cJSON *list, struct token_warnings *out)
{
    const cJSON *item;
    out->n = 0;
    cJSON_ArrayForEach(item, list)
    {
        if (out->n == TOKEN_WARNINGS_MAX)
            break;
        struct token_warning *token = &out->at[out->n++];
        tree_copy_text(item, "name", token->name, sizeof token->name);
        token->expires_ms = tree_number(item, "expires_at_ms", 0);
        token->sent_ms = tree_number(item, "sent_at_ms", 0);
    }
}

static void read_protections(const cJSON *status, struct observed_node *out)
{
    const cJSON *optional = tree_get(status, "optional");
    out->lacks_peer_tls = strcmp(tree_text_or_empty(tree_get(status, "tls"), "peers"), "none") == 0;
    out->peer_tls_is_optional = read_optional(optional, "peer-tls").is_optional;
    out->client_tls = read_optional(optional, "client-tls");
    out->auth = read_optional(optional, "auth");
    out->is_root_token_unused = tree_is_true(status, "root_token_unused");
    join_texts(tree_get(status, "audit_reads"), ",", out->audit_reads, sizeof out->audit_reads);
    read_token_warnings(tree_get(status, "token_warnings"), &out->tokens);
    out->cluster_time_ms = tree_number(status, "cluster_time_ms", 0);
}

/* A node of release 0.3.0 names no situations, but shows the evidence for the main ones. */
static void read_situations(const cJSON *status, struct observed_node *out)
{
    const cJSON *item, *named = tree_get(status, "situations");
    struct observed_names obstacles = read_names(tree_get(status, "not_ready"));
    struct identity_evidence evidence = {
        .has_met_newer = tree_get(status, "newer_cluster_at") != NULL,
        .has_met_older = tree_get(status, "other_cluster_at") != NULL,
        .has_fence_record = observed_has(&obstacles, "fenced"),
        .is_listed_elsewhere = observed_has(&obstacles, "disputed"),
    };
    if (observed_has(&out->alarms, "state_differs"))
        evidence.divergence = DIVERGENCE_CONFIRMED;
    else if (observed_has(&out->alarms, "state_undecided"))
        evidence.divergence = DIVERGENCE_UNDECIDED;
    out->situations = named == NULL ? situations_of(&evidence) : 0;
    cJSON_ArrayForEach(item, named)
    {
        for (enum situation s = 0; s < NAMED_SITUATIONS; s++)
            if (strcmp(tree_text_or_empty(item, "name"), SITUATIONS[s].name) == 0)
                out->situations |= 1U << s;
    }
    tree_copy_text(status, evidence.has_met_newer ? "newer_cluster_at" : "other_cluster_at",
                   out->other_cluster_at, sizeof out->other_cluster_at);
}

bool doctor_read_status(struct holdfast_bytes bytes, uint64_t before_ms, uint64_t after_ms,
                        struct observed_node *out)
{
    cJSON *json = cJSON_ParseWithLength(bytes.data, bytes.size);
    tree_copy_text(json, "id", out->id, sizeof out->id);
    tree_copy_text(json, "name", out->name, sizeof out->name);
    tree_copy_text(json, "raft_addr", out->raft_addr, sizeof out->raft_addr);
    tree_copy_text(json, "cluster_id", out->cluster, sizeof out->cluster);
    /* Only a restored or recovered cluster reports a lineage.  A cluster without a lineage is its
     * own origin. */
    if (!lineage_parse(tree_text_or_empty(json, "lineage"), &out->lineage))
        out->lineage = (struct lineage){ .origin = strtoull(out->cluster, NULL, 16) };
    out->lineage.purpose = recovery_purpose_of(tree_text_or_empty(json, "purpose"));
    tree_copy_text(json, "state", out->state, sizeof out->state);
    tree_copy_text(json, "leader", out->leader, sizeof out->leader);
    tree_copy_text(json, "digest", out->digest, sizeof out->digest);
    tree_copy_text(json, "version", out->version, sizeof out->version);
    out->alarms = read_names(tree_get(json, "alarms"));
    read_situations(json, out);
    read_unreachable(tree_get(json, "unreachable"), out);
    read_limits(tree_get(json, "limits_reached"), out->turned_away);
    read_protections(json, out);
    read_space(tree_get(json, "space"), &out->space);
    join_texts(tree_get(json, "can_lead"), ",", out->can_lead, sizeof out->can_lead);
    tree_copy_text(json, "waits_for", out->waits_for, sizeof out->waits_for);
    out->witness = tree_is_true(json, "witness");
    out->fewer_copies_ms = number(json, "fewer_copies_ms");
    out->term = number(json, "term");
    out->last.term = tree_number(json, "log_last_term", 0);
    out->last.index = tree_number(json, "log_last_index", 0);
    out->log_write_us = number(json, "log_write_us");
    out->round_trip_us = cJSON_GetNumberValue(cJSON_GetObjectItem(json, "majority_round_trip_us"));
    out->clock_ahead_ms = cJSON_GetNumberValue(cJSON_GetObjectItem(json, "clock_ahead_ms"));
    out->keys = number(json, "keys");
    out->timeline = strtoull(tree_text_or_empty(json, "timeline"), NULL, 16);
    out->applied = number(json, "applied_index");
    out->revision = tree_number(json, "revision", 0);
    out->stopping = tree_is_true(json, "stopping");
    out->receiving = tree_is_true(json, "receiving");
    out->repaired = tree_is_true(json, "repaired_since_start");
    out->repairs = tree_number(json, "repairs", 0);
    out->compacted_early = tree_is_true(json, "compacted_early");
    read_waiting_for(tree_get(json, "waiting_for"), out);
    out->fetching = cJSON_IsObject(tree_get(json, "snapshot_fetch"));
    uint64_t wall_ms = number(json, "time_ms");
    out->time_ms = number(json, "cluster_time_ms");
    out->last_backup_ms = number(json, "last_backup_at_ms");
    out->backup_lag_ms = number(json, "backup_lag_ms");
    out->backup_end.index = tree_number(json, "backup_last_index", 0);
    out->backup_end.term = tree_number(json, "backup_last_term", 0);
    out->file_bytes = number(json, "file_bytes");
    out->unused_bytes = number(json, "unused_bytes");
    out->clock_known = wall_ms != UINT64_MAX;
    if (out->clock_known) {
        /* Assume that the node has read its clock halfway through the request. */
        uint64_t half_request_ms = (after_ms - before_ms) / 2;
        out->clock_offset_ms = (int64_t)(wall_ms - (before_ms + half_request_ms));
        out->clock_error_ms = (int64_t)(half_request_ms + 1);
    }
    out->responds = out->id[0] != '\0';
    cJSON_Delete(json);
    return out->responds;
}

void doctor_read_info(struct holdfast_bytes bytes, struct observed_cluster *out)
{
    cJSON *json = cJSON_ParseWithLength(bytes.data, bytes.size);
    const cJSON *item;
    out->n_members = 0;
    tree_copy_text(json, "cluster_id", out->id, sizeof out->id);
    out->from_leader = tree_is_true(json, "from_leader");
    out->may_fail = number(json, "may_fail");
    join_texts(tree_get(json, "must_not_fail"), " or ", out->must_not_fail,
               sizeof out->must_not_fail);
    join_texts(tree_get(json, "weaknesses"), ", ", out->weaknesses, sizeof out->weaknesses);
    out->has_broken_link = tree_number(json, "broken_links", 0) > 0;
    out->version = number(json, "cluster_version");
    out->upgrade_to = number(json, "upgrade_to");
    join_texts(tree_get(json, "upgrade_waits_for"), ", ", out->upgrade_waits_for,
               sizeof out->upgrade_waits_for);
    cJSON_ArrayForEach(item, tree_get(json, "members"))
    {
        if (out->n_members == MEMBERS_MAX)
            break;
        struct observed_member *member = &out->members[out->n_members++];
        *member = (struct observed_member){ 0 };
        tree_copy_text(item, "id", member->id, sizeof member->id);
        tree_copy_text(item, "name", member->name, sizeof member->name);
        tree_copy_text(item, "role", member->role, sizeof member->role);
        if (tree_is_true(item, "leaving"))
            strcpy(member->role, "leaving");
        tree_copy_text(item, "http_addr", member->http_addr, sizeof member->http_addr);
        tree_copy_text(item, "raft_addr", member->raft_addr, sizeof member->raft_addr);
        member->match = number(item, "match_index");
        member->supported = number(item, "supported_version");
        member->lag = number(item, "lag");
        for (enum health i = 0; i < HEALTH_COUNT; i++)
            if (strcmp(tree_text_or_empty(item, "health"), health_name(i)) == 0)
                member->health = i;
    }
    cJSON_Delete(json);
}

/* Adds the members that a node's /status lists under "survivors" to cluster->survivors, without
 * duplicates. */
static void read_survivors(struct holdfast_bytes bytes, struct observed_node *node,
                           struct observed_cluster *cluster)
{
    cJSON *json = cJSON_ParseWithLength(bytes.data, bytes.size);
    const cJSON *list = tree_get(json, "survivors"), *item;
    cJSON_ArrayForEach(item, list)
    {
        struct survivor survivor;
        if (node->raft_addr[0] == '\0' || !api_read_survivor(item, &survivor))
            continue;
        node->knows_survivors = true;
        node->is_survivor |= strcmp(survivor.raft_addr, node->raft_addr) == 0;
        uint32_t i = 0;
        while (i < cluster->n_survivors &&
               strcmp(cluster->survivors[i].raft_addr, survivor.raft_addr) != 0)
            i++;
        if (i == cluster->n_survivors && i < MEMBERS_MAX)
            cluster->survivors[cluster->n_survivors++] = survivor;
    }
    cJSON_Delete(json);
}

/* ---- Querying the nodes */

static bool seen_already(const struct observed_cluster *cluster, const char *id)
{
    for (uint32_t i = 0; i < cluster->n_nodes; i++)
        if (cluster->nodes[i].responds && strcmp(cluster->nodes[i].id, id) == 0)
            return true;
    return false;
}

static bool is_member_alive(const struct observed_cluster *cluster, const char *address)
{
    for (uint32_t i = 0; i < cluster->n_members; i++)
        if (strcasecmp(cluster->members[i].http_addr, address) == 0)
            return cluster->from_leader && cluster->members[i].health != HEALTH_DOWN;
    return false;
}

static void add_node(const struct visit *visit, const struct holdfast_result *info,
                     struct observed_cluster *out)
{
    const struct holdfast_result *result = visit->status;
    struct observed_node node = { .phase = visit->phase };
    node.is_refusing = visit->outcome == VISIT_WITNESS || visit->outcome == VISIT_REFUSING;
    if (visit->outcome != VISIT_OK)
        snprintf(node.why, sizeof node.why, "%s", result->message);
    else if (!doctor_read_status(result->json, visit->asked_ms, visit->answered_ms, &node))
        snprintf(node.why, sizeof node.why, "the response is not from Holdfast");
    if (result->error == HOLDFAST_UNTRUSTED)
        snprintf(node.tls_advice, sizeof node.tls_advice, "%s", result->hint);
    if (node.is_refusing && out->refused[0] == '\0') {
        snprintf(out->refused, sizeof out->refused, "%s: %s", visit_address(visit),
                 result->message);
        snprintf(out->hint, sizeof out->hint, "%s", result->hint);
    }
    node.is_unrelated = !visit->is_endpoint && visit_has_other_timeline(visit, info);
    /* The diagnosis tells clusters apart by their ids, and would take a node of another cluster for
     * a member that has lost its data. */
    bool has_our_id = node.is_unrelated && strcmp(node.cluster, out->id) == 0;
    bool is_in_the_way = node.responds && !visit_is_trusted(visit, info) &&
                         is_member_alive(out, visit_address(visit));
    if (has_our_id || is_in_the_way)
        node = (struct observed_node){ .why = VISIT_STRANGER };
    if (node.responds)
        read_survivors(result->json, &node, out);
    memcpy(node.url, visit->url, sizeof node.url);
    /* Two URLs may lead to the same node, such as localhost and 127.0.0.1.  List it only once. */
    if (!node.responds || !seen_already(out, node.id))
        out->nodes[out->n_nodes++] = node;
}

/* Fetches /cluster/info from the URL `node`, or from any node if `node` is NULL.  The response
 * includes each member's health and lag if the answering node can reach the leader.  The caller
 * frees the result. */
static struct holdfast_result *query_members(struct holdfast *db, const char *node,
                                             struct observed_cluster *out)
{
    const struct holdfast_call call = { .size = sizeof call, .node = node };
    struct holdfast_result *result = holdfast_info(db, &call);
    if (result->error == HOLDFAST_OK)
        doctor_read_info(result->json, out);
    const char *hint = connect_is_foreign(result) ? CONNECT_FOREIGN_HINT : NULL;
    if (result->error == HOLDFAST_UNTRUSTED)
        hint = result->hint;
    else if (result->error == HOLDFAST_UNAUTHENTICATED || result->error == HOLDFAST_FORBIDDEN)
        hint = "the doctor needs a valid token: --token-file=FILE, or HOLDFAST_TOKEN";
    if (hint != NULL) {
        snprintf(out->refused, sizeof out->refused, "%s", result->message);
        snprintf(out->hint, sizeof out->hint, "%s", hint);
    }
    return result;
}

static void add_nodes(struct visits *visits, const struct holdfast_result *info,
                      struct observed_cluster *out)
{
    size_t first = visits->n;
    visits_ask(visits, info, false);
    for (size_t i = first; i < visits->n; i++)
        add_node(&visits->at[i], info, out);
}

/* Chooses the cluster that doctor reports on, and leaves it in *out.  The endpoints may lead to
 * nodes of several clusters, for example if one node has lost its disk and started anew.  On entry,
 * *out describes the cluster of the first node that answered, which may be the wrong one.  So this
 * function also fetches the member lists of the other clusters, and keeps the best according to
 * doctor_is_better_cluster. */
static void choose_cluster(struct visits *visits, struct observed_cluster *out)
{
    struct observed_cluster *other = memory_new(sizeof *other);
    for (uint32_t i = 0; i < out->n_nodes; i++) {
        const struct observed_node *node = &out->nodes[i];
        bool queried = !node->responds || node->is_unrelated || doctor_in_cluster(out, node);
        for (uint32_t j = 0; j < i; j++)
            queried = queried || strcmp(out->nodes[j].cluster, node->cluster) == 0;
        if (queried)
            continue;
        *other = *out;
        struct holdfast_result *info = query_members(visits->db, node->url, other);
        if (doctor_is_better_cluster(other, out)) {
            *out = *other;
            add_nodes(visits, info, out);
        }
        holdfast_result_free(info);
    }
    free(other);
}

static bool any_down(const struct observed_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->n_members; i++)
        if (cluster->members[i].health == HEALTH_DOWN)
            return true;
    return false;
}

/* Replaces `visits`, which are those of the previous sample. */
static void sample(struct visits *visits, struct observed_cluster *out)
{
    struct holdfast *db = visits->db;
    struct visits earlier = *visits;
    memset(out, 0, sizeof *out);
    struct holdfast_result *info = query_members(db, NULL, out);
    visits_init(visits, db, NULL);
    /* If the leader hears from all members, one that was silent may only have paused. */
    visits->earlier = !out->from_leader || any_down(out) ? &earlier : NULL;
    add_nodes(visits, info, out);
    holdfast_result_free(info);
    choose_cluster(visits, out);
    visits->earlier = NULL;
    visits_fini(&earlier);
    for (uint32_t i = 0; i < out->n_nodes && !out->from_leader; i++)
        if (strcmp(out->nodes[i].state, "leader") == 0 && doctor_in_cluster(out, &out->nodes[i]))
            holdfast_result_free(query_members(db, out->nodes[i].url, out));
}

/* Returns true if there is one leader, all responding nodes follow that leader, and the leader
 * reaches all of them.  Otherwise an election or a restart may be in progress, and querying the
 * nodes again may give a different result. */
static bool is_stable(const struct observed_cluster *cluster)
{
    unsigned leaders = 0;
    const struct observed_node *first = NULL;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        if (!doctor_in_cluster(cluster, node))
            continue;
        if (strcmp(node->state, "leader") == 0)
            leaders++;
        if (first == NULL)
            first = node;
        if (node->term != first->term || strcmp(node->leader, first->leader) != 0)
            return false;
    }
    return leaders == 1 && cluster->from_leader && doctor_views_agree(cluster);
}

/* Returns the term of the leader that has reported on the members, or 0. */
static uint64_t leader_term(const struct observed_cluster *cluster)
{
    uint64_t term = 0;
    for (uint32_t i = 0; cluster->from_leader && i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        if (doctor_in_cluster(cluster, node) && node->term != UINT64_MAX)
            term = max_u64(term, node->term);
    }
    return term;
}

bool doctor_needs_another_sample(const struct observed_cluster *cluster,
                                 struct doctor_sampling *sampling)
{
    uint64_t term = leader_term(cluster);
    bool may_be_new_leader = term != 0 && term != sampling->previous_term;
    sampling->previous_term = term;
    sampling->n_samples++;
    /* The broken link may be a false alarm from members that have just started: a link counts as
     * working only after its two ends have exchanged two status reports.  So allow more samples
     * than usual. */
    if (cluster->has_broken_link)
        return sampling->n_samples < EXTENDED_SAMPLES_MAX;
    /* A new leader reports each member as down until that member has answered it.  For a member
     * that we cannot query, such as a witness, that report is all we have.  So allow more samples
     * than usual. */
    if (may_be_new_leader && any_down(cluster))
        return sampling->n_samples < EXTENDED_SAMPLES_MAX;
    return !is_stable(cluster) && sampling->n_samples < SAMPLES_MAX;
}

static bool any_behind(const struct observed_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->n_members; i++)
        if (cluster->members[i].lag != UINT64_MAX && cluster->members[i].lag > 0)
            return true;
    return false;
}

/* Waits briefly, and then asks the leader again for the members' progress.  Marks a member as
 * `stuck` if it is still behind and has acknowledged no further entry in the meantime. */
static void find_stuck(struct holdfast *db, struct observed_cluster *cluster)
{
    struct observed_cluster *later = memory_new(sizeof *later);
    poll(NULL, 0, RESAMPLE_MS);
    holdfast_result_free(query_members(db, NULL, later));
    for (uint32_t i = 0; later->from_leader && i < cluster->n_members; i++) {
        struct observed_member *member = &cluster->members[i];
        bool was_behind = member->lag != UINT64_MAX && member->lag > 0;
        for (uint32_t j = 0; was_behind && j < later->n_members; j++) {
            const struct observed_member *now = &later->members[j];
            if (strcmp(now->id, member->id) == 0 && now->lag > 0)
                member->stuck = now->match == member->match;
        }
    }
    free(later);
}

/* A node that requires a certificate ends the connection, and the reset may overtake the TLS alert
 * that says why.  So it also counts as a refusal if the node drops several connections in a row,
 * and then answers `certified`.  That handle is NULL if the doctor has no certificate. */
static enum anonymous_access ask_anonymously(struct holdfast *anonymous, struct holdfast *certified,
                                             const char *url, const char *id)
{
    enum { DROPS_MAX = 3 };
    const struct holdfast_call call = { .size = sizeof call, .node = url };
    for (int drops = 0; drops < DROPS_MAX; drops++) {
        struct holdfast_result *result = holdfast_status(anonymous, &call);
        bool is_served = result->error == HOLDFAST_OK && strcmp(result->status->id, id) == 0;
        bool is_refused =
            result->error == HOLDFAST_UNAUTHENTICATED || result->error == HOLDFAST_UNTRUSTED;
        bool is_dropped = result->http_status == 0 && result->error != HOLDFAST_TIMEOUT;
        holdfast_result_free(result);
        if (is_served || is_refused)
            return is_served ? ANONYMOUS_SERVED : ANONYMOUS_REFUSED;
        if (!is_dropped || certified == NULL)
            return ANONYMOUS_UNKNOWN;
    }
    struct holdfast_result *result = holdfast_status(certified, &call);
    bool is_up = result->error == HOLDFAST_OK;
    holdfast_result_free(result);
    return is_up ? ANONYMOUS_REFUSED : ANONYMOUS_UNKNOWN;
}

/* Prefers the member's advertised address, because an endpoint may be a proxy with its own rules.
 */
static const char *own_url(const struct visits *visits, const struct observed_cluster *cluster,
                           const struct observed_node *node)
{
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        const struct visit *visit = visits_at(visits, cluster->members[i].http_addr);
        if (visit != NULL && visit->outcome == VISIT_OK &&
            strcmp(visit->status->status->id, node->id) == 0)
            return visit->url;
    }
    return node->url;
}

/* Finds out which nodes require a credential, by asking without one: /status does not say. */
static void find_open_nodes(const struct connect *connect, struct holdfast_options options,
                            const struct visits *visits, struct observed_cluster *cluster)
{
    struct holdfast *anonymous, *certified = options.cert != NULL ? visits->db : NULL;
    if (cluster->n_members < 2 || (options.token == NULL && options.cert == NULL))
        return;
    options.token = options.cert = options.key = NULL;
    options.read_token = NULL;
    if (holdfast_open(connect->endpoints, &options, &anonymous, NULL) != HOLDFAST_OK)
        return;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        struct observed_node *node = &cluster->nodes[i];
        /* A node with --optional would report our request as that of a forgotten client. */
        bool is_changing_over = node->auth.is_optional || node->client_tls.is_optional;
        if (doctor_in_cluster(cluster, node) && !node->witness && !is_changing_over)
            node->anonymous =
                ask_anonymously(anonymous, certified, own_url(visits, cluster, node), node->id);
    }
    holdfast_close(anonymous);
}

/* Any member has the figures of all.  But without a leader the doctor has graver things to report,
 * and most tokens would only wait for one. */
static void check_clients(struct report *report, struct holdfast *db,
                          const struct observed_cluster *cluster, uint32_t timeout_ms)
{
    for (uint32_t i = 0; cluster->from_leader && i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        if (doctor_in_cluster(cluster, node) && strcmp(node->state, "leader") == 0) {
            doctor_check_clients(report, db, node->url, timeout_ms);
            return;
        }
    }
    if (cluster->from_leader)
        noted(report, "clients", "", "not checked: the leader gives no status here");
}

static bool any_responds(const struct observed_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->n_nodes; i++)
        if (cluster->nodes[i].responds)
            return true;
    return false;
}

static bool any_is_in(const struct observed_cluster *cluster, enum stand_in_phase phase)
{
    for (uint32_t i = 0; i < cluster->n_nodes; i++)
        if (cluster->nodes[i].phase == phase)
            return true;
    return false;
}

/* A node may refuse only because the others are down, so those are named too. */
static void report_refusal(struct report *report, const struct observed_cluster *cluster)
{
    problem(report, "cluster", cluster->hint, "%s", cluster->refused);
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        if (!node->is_refusing && strcmp(node->why, cluster->refused) != 0)
            noted(report, node->url, "", "%s", node->why);
    }
}

int doctor_online(struct report *report, struct connect *connect, uint32_t timeout_ms)
{
    struct holdfast_options options = HOLDFAST_OPTIONS_INIT;
    struct holdfast *db;
    options.timeout_ms = timeout_ms;
    int opened = connect_open(connect, &options, &db);
    if (opened != COMMAND_OK)
        return opened;
    struct observed_cluster *cluster = memory_new(sizeof *cluster);
    struct visits visits;
    visits_init(&visits, db, NULL);
    sample(&visits, cluster);
    bool any = any_responds(cluster);
    struct doctor_sampling sampling = { .n_samples = 0 };
    while (any && doctor_needs_another_sample(cluster, &sampling)) {
        poll(NULL, 0, RESAMPLE_MS);
        sample(&visits, cluster);
    }
    find_open_nodes(connect, options, &visits, cluster);
    visits_fini(&visits);
    if (any && any_behind(cluster))
        find_stuck(db, cluster);
    if (any)
        doctor_diagnose(report, cluster);
    else if (cluster->refused[0] != '\0')
        report_refusal(report, cluster);
    else if (any_is_in(cluster, PHASE_REMOVED))
        problem(report, "cluster",
                "stop it; or, if it was removed with --until-restart and is still wanted, restart "
                "it (on Kubernetes: kubectl delete pod NAME); in other cases its log says how to "
                "bring it back",
                "the node at %s was removed from its cluster, but still runs", connect->endpoints);
    else if (any_is_in(cluster, PHASE_JOINING))
        problem(report, "cluster",
                "its log says what it waits for; if all nodes have lost their data, stop them and "
                "restore a backup; nodes that wait because of --bootstrap-marker need no stop, "
                "so run this beside one of those: holdfast restore --running FILE",
                "a node waits without data, and no member of a cluster answers at %s",
                connect->endpoints);
    else
        problem(report, "cluster",
                "start the nodes, or name others with --endpoints or HOLDFAST_ENDPOINTS; if they "
                "are running, check the firewall and the MTU between here and there",
                "no node answers at %s", connect->endpoints);
    if (cluster->from_leader)
        doctor_check_quotas(report, db);
    check_clients(report, db, cluster, timeout_ms);
    if (report->bundle != NULL)
        bundle_add_nodes(report->bundle, db, cluster);
    holdfast_close(db);
    free(cluster);
    int status = report_end(report);
    return any ? status : COMMAND_NO_CLUSTER;
}
