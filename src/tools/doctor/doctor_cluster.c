/* doctor_cluster.c - collects each node's status and view of the cluster. */
#include "doctor.h"

#include <holdfast/clock.h>

#include <cjson/cJSON.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

enum { LOOKS_MAX = 3, LOOK_AGAIN_MS = 700, LOOK_AGAIN_MAX_MS = 5000 };

/* ---- answers */

static void copy_text(const cJSON *json, const char *name, char *out, size_t size)
{
    const char *text = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(json, name));
    snprintf(out, size, "%s", text != NULL ? text : "");
}

static uint64_t number(const cJSON *json, const char *name)
{
    const cJSON *item = cJSON_GetObjectItemCaseSensitive(json, name);
    bool good = cJSON_IsNumber(item) && item->valuedouble >= 0 && item->valuedouble < 1e18;
    return good ? (uint64_t)item->valuedouble : UINT64_MAX;
}

static void join_alarms(const cJSON *list, char *out, size_t size)
{
    const cJSON *item;
    out[0] = '\0';
    cJSON_ArrayForEach(item, list)
    {
        size_t used = strlen(out);
        if (cJSON_IsString(item))
            snprintf(out + used, size - used, "%s%s", used > 0 ? "," : "", item->valuestring);
    }
}

bool doctor_read_status(struct holdfast_bytes bytes, uint64_t before_ms, uint64_t after_ms,
                        struct seen_node *out)
{
    cJSON *json = cJSON_ParseWithLength(bytes.data, bytes.size);
    copy_text(json, "id", out->id, sizeof out->id);
    copy_text(json, "name", out->name, sizeof out->name);
    copy_text(json, "cluster_id", out->cluster, sizeof out->cluster);
    copy_text(json, "recovered_from", out->recovered_from, sizeof out->recovered_from);
    copy_text(json, "state", out->state, sizeof out->state);
    copy_text(json, "leader", out->leader, sizeof out->leader);
    copy_text(json, "digest", out->digest, sizeof out->digest);
    copy_text(json, "version", out->version, sizeof out->version);
    join_alarms(cJSON_GetObjectItemCaseSensitive(json, "alarms"), out->alarms, sizeof out->alarms);
    out->term = number(json, "term");
    out->heartbeat_ms = number(json, "heartbeat_ms");
    out->log_write_us = number(json, "log_write_us");
    out->round_trip_us = cJSON_GetNumberValue(cJSON_GetObjectItem(json, "majority_round_trip_us"));
    out->clock_ahead_ms = cJSON_GetNumberValue(cJSON_GetObjectItem(json, "clock_ahead_ms"));
    out->commit = number(json, "commit_index");
    out->applied = number(json, "applied_index");
    out->stopping = cJSON_IsTrue(cJSON_GetObjectItemCaseSensitive(json, "stopping"));
    out->waits = cJSON_IsArray(cJSON_GetObjectItemCaseSensitive(json, "waiting_for"));
    out->fetching = cJSON_IsObject(cJSON_GetObjectItemCaseSensitive(json, "snapshot_fetch"));
    uint64_t time_ms = number(json, "time_ms");
    out->clock_known = time_ms != UINT64_MAX;
    if (out->clock_known) {
        out->clock_ms = (int64_t)(time_ms - (before_ms + (after_ms - before_ms) / 2));
        out->clock_off_ms = (int64_t)((after_ms - before_ms) / 2 + 1);
    }
    out->answers = out->id[0] != '\0';
    cJSON_Delete(json);
    return out->answers;
}

void doctor_read_info(struct holdfast_bytes bytes, struct seen_cluster *out)
{
    cJSON *json = cJSON_ParseWithLength(bytes.data, bytes.size);
    const cJSON *item;
    out->n_members = 0;
    copy_text(json, "cluster_id", out->id, sizeof out->id);
    out->from_leader = cJSON_IsTrue(cJSON_GetObjectItemCaseSensitive(json, "from_leader"));
    cJSON_ArrayForEach(item, cJSON_GetObjectItemCaseSensitive(json, "members"))
    {
        if (out->n_members == MEMBERS_MAX)
            break;
        struct seen_member *member = &out->members[out->n_members++];
        *member = (struct seen_member) { 0 };
        copy_text(item, "id", member->id, sizeof member->id);
        copy_text(item, "name", member->name, sizeof member->name);
        copy_text(item, "role", member->role, sizeof member->role);
        copy_text(item, "http_addr", member->http_addr, sizeof member->http_addr);
        copy_text(item, "raft_addr", member->raft_addr, sizeof member->raft_addr);
        member->match = number(item, "match_index");
        member->lag = number(item, "lag");
        member->silence_ms = number(item, "last_contact_ms");
    }
    cJSON_Delete(json);
}

/* ---- asking */

struct asking {
    struct holdfast *db;
    uint32_t timeout_ms;
};

static bool seen_already(const struct seen_cluster *cluster, const char *id)
{
    for (uint32_t i = 0; i < cluster->n_nodes; i++)
        if (cluster->nodes[i].answers && strcmp(cluster->nodes[i].id, id) == 0)
            return true;
    return false;
}

static void ask_node(struct asking *asking, const char *url, struct seen_cluster *out)
{
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    struct seen_node node = { .answers = false };
    snprintf(node.url, sizeof node.url, "%s", url);
    call.node = url;
    call.timeout_ms = asking->timeout_ms;
    uint64_t before_ms = clock_wall_ms();
    struct holdfast_result *result = holdfast_status(asking->db, &call);
    if (result->error != HOLDFAST_OK)
        snprintf(node.why, sizeof node.why, "%s", result->message);
    else if (!doctor_read_status(result->json, before_ms, clock_wall_ms(), &node))
        snprintf(node.why, sizeof node.why, "the response is not from Holdfast");
    holdfast_result_free(result);
    /* A node may have two names: localhost and 127.0.0.1. */
    if (!node.answers || !seen_already(out, node.id))
        out->nodes[out->n_nodes++] = node;
}

/* Asks any node if `node` is NULL; the leader's own view comes with it if there is a leader. */
static void ask_members(struct asking *asking, const char *node, struct seen_cluster *out)
{
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    call.node = node;
    call.timeout_ms = asking->timeout_ms;
    struct holdfast_result *result = holdfast_info(asking->db, &call);
    if (result->error == HOLDFAST_OK)
        doctor_read_info(result->json, out);
    if (result->error == HOLDFAST_UNTRUSTED || result->error == HOLDFAST_UNAUTHENTICATED ||
        result->error == HOLDFAST_FORBIDDEN) {
        snprintf(out->refused, sizeof out->refused, "%s", result->message);
        snprintf(out->hint, sizeof out->hint, "%s",
                 result->error == HOLDFAST_UNTRUSTED
                     ? result->hint
                     : "the doctor needs a valid token: --token-file=FILE, or HOLDFAST_TOKEN");
    }
    holdfast_result_free(result);
}

/* A node that lost its disk, or an old one, may have answered first: each cluster is asked for its
 * members. */
static void choose_cluster(struct asking *asking, struct seen_cluster *out)
{
    struct seen_cluster *other = memory_new(sizeof *other);
    for (uint32_t i = 0; i < out->n_nodes; i++) {
        const struct seen_node *node = &out->nodes[i];
        bool asked = !node->answers || doctor_takes_part(out, node);
        for (uint32_t j = 0; j < i; j++)
            asked = asked || strcmp(out->nodes[j].cluster, node->cluster) == 0;
        if (asked)
            continue;
        *other = *out;
        ask_members(asking, node->url, other);
        if (doctor_prefers(other, out))
            *out = *other;
    }
    free(other);
}

static void look(struct asking *asking, struct seen_cluster *out)
{
    char(*urls)[HOLDFAST_URL_MAX] = memory_new_array(HOLDFAST_NODES_MAX, HOLDFAST_URL_MAX);
    memset(out, 0, sizeof *out);
    ask_members(asking, NULL, out);
    size_t n = holdfast_nodes(asking->db, urls, HOLDFAST_NODES_MAX);
    for (size_t i = 0; i < n && i < HOLDFAST_NODES_MAX; i++)
        ask_node(asking, urls[i], out);
    choose_cluster(asking, out);
    for (uint32_t i = 0; i < out->n_nodes && !out->from_leader; i++)
        if (strcmp(out->nodes[i].state, "leader") == 0 && doctor_takes_part(out, &out->nodes[i]))
            ask_members(asking, out->nodes[i].url, out);
    free(urls);
}

/* Whether there is one leader that all responding nodes follow and that hears from them.  If not,
 * an election or a restart may be in progress, so check again. */
static bool settled(const struct seen_cluster *cluster)
{
    unsigned leaders = 0;
    const struct seen_node *first = NULL;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct seen_node *node = &cluster->nodes[i];
        if (!doctor_takes_part(cluster, node))
            continue;
        leaders += strcmp(node->state, "leader") == 0;
        if (first == NULL)
            first = node;
        if (node->term != first->term || strcmp(node->leader, first->leader) != 0)
            return false;
    }
    return leaders == 1 && cluster->from_leader && doctor_views_agree(cluster);
}

/* Long enough for the leader to notice a member that was killed just now. */
static int look_again_ms(const struct seen_cluster *cluster)
{
    uint64_t heard_ms = doctor_heard_ms(cluster);
    return (heard_ms < LOOK_AGAIN_MAX_MS ? (int)heard_ms : LOOK_AGAIN_MAX_MS) + 200;
}

static bool any_behind(const struct seen_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->n_members; i++)
        if (cluster->members[i].lag != UINT64_MAX && cluster->members[i].lag > 0)
            return true;
    return false;
}

/* Finds members that lag behind and do not catch up. */
static void find_stuck(struct asking *asking, struct seen_cluster *cluster)
{
    struct seen_cluster *later = memory_new(sizeof *later);
    poll(NULL, 0, LOOK_AGAIN_MS);
    ask_members(asking, NULL, later);
    for (uint32_t i = 0; later->from_leader && i < cluster->n_members; i++) {
        struct seen_member *member = &cluster->members[i];
        for (uint32_t j = 0; j < later->n_members; j++)
            if (strcmp(later->members[j].id, member->id) == 0 && member->lag != UINT64_MAX &&
                member->lag > 0 && later->members[j].lag > 0)
                member->stuck = later->members[j].match == member->match;
    }
    free(later);
}

static bool any_answer(const struct seen_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->n_nodes; i++)
        if (cluster->nodes[i].answers)
            return true;
    return false;
}

int doctor_online(struct report *report, struct connect *connect, uint32_t timeout_ms)
{
    struct holdfast_options options = HOLDFAST_OPTIONS_INIT;
    struct asking asking = { .timeout_ms = timeout_ms };
    int opened = connect_open(connect, &options, &asking.db);
    if (opened != COMMAND_OK)
        return opened;
    struct seen_cluster *cluster = memory_new(sizeof *cluster);
    look(&asking, cluster);
    bool any = any_answer(cluster);
    for (int looks = 1; any && !settled(cluster) && looks < LOOKS_MAX; looks++) {
        poll(NULL, 0, look_again_ms(cluster));
        look(&asking, cluster);
    }
    if (any && any_behind(cluster))
        find_stuck(&asking, cluster);
    if (any)
        doctor_diagnose(report, cluster);
    else if (cluster->refused[0] != '\0')
        problem(report, "cluster", cluster->hint, "%s", cluster->refused);
    else
        problem(report, "cluster",
                "start the nodes, or name others with --endpoints or HOLDFAST_ENDPOINTS",
                "no node answers at %s", connect->endpoints);
    if (report->bundle != NULL)
        bundle_add_nodes(report->bundle, asking.db, cluster, timeout_ms);
    holdfast_close(asking.db);
    free(cluster);
    int status = report_end(report);
    return any ? status : COMMAND_NO_CLUSTER;
}
