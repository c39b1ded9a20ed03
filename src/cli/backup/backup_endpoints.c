/* backup_endpoints.c - compares each endpoint's cluster id and timeline with those in the backup.
 */
#include <cli/backup/backup_endpoints.h>

#include <backup/backup_listing.h>
#include <base/encoding/json_tree.h>
#include <wire/node_identity.h>

#include <cjson/cJSON.h>
#include <stdlib.h>
#include <string.h>

struct sighting {
    struct log_place cluster; /* Zero unless a node has answered that is not fenced. */
    struct lineage lineage;
    bool has_leader;
};

static bool is_fenced(const cJSON *status)
{
    const cJSON *obstacle;
    cJSON_ArrayForEach(obstacle, tree_get(status, "not_ready"))
    {
        if (cJSON_IsString(obstacle) && strcmp(obstacle->valuestring, "fenced") == 0)
            return true;
    }
    return false;
}

static struct sighting ask_status(struct holdfast *db, const char *url, uint32_t timeout_ms)
{
    struct sighting out = { 0 };
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    call.node = url;
    call.timeout_ms = timeout_ms;
    struct holdfast_result *result = holdfast_status(db, &call);
    cJSON *status = cJSON_ParseWithLength(result->json.data, result->json.size);
    if (result->error == HOLDFAST_OK && !is_fenced(status)) {
        out.cluster.cluster = strtoull(tree_text_or_empty(status, "cluster_id"), NULL, 16);
        out.cluster.timeline = strtoull(tree_text_or_empty(status, "timeline"), NULL, 16);
        if (!lineage_parse(tree_text_or_empty(status, "lineage"), &out.lineage))
            out.lineage = (struct lineage){ .origin = out.cluster.cluster };
        out.lineage.purpose = recovery_purpose_of(tree_text_or_empty(status, "purpose"));
        out.has_leader = result->status->leader[0] != '\0';
    }
    cJSON_Delete(status);
    holdfast_result_free(result);
    return out;
}

static bool find(struct holdfast *db, struct log_place cluster, bool is_member, uint32_t timeout_ms,
                 char out[HOLDFAST_URL_MAX])
{
    char urls[HOLDFAST_ENDPOINTS_MAX][HOLDFAST_URL_MAX];
    const size_t n = holdfast_nodes(db, urls, HOLDFAST_ENDPOINTS_MAX);
    for (size_t i = 0; i < n; i++) {
        memcpy(out, urls[i], HOLDFAST_URL_MAX);
        if (log_place_same_cluster(ask_status(db, out, timeout_ms).cluster, cluster) == is_member)
            return true;
    }
    return false;
}

bool backup_endpoints_find_cluster(struct holdfast *db, struct log_place cluster,
                                   uint32_t timeout_ms, char out[HOLDFAST_URL_MAX])
{
    return find(db, cluster, true, timeout_ms, out);
}

bool backup_endpoints_find_other(struct holdfast *db, struct log_place cluster, uint32_t timeout_ms,
                                 char out[HOLDFAST_URL_MAX])
{
    return find(db, cluster, false, timeout_ms, out);
}

static bool has_taken_over(struct sighting newer, struct sighting older)
{
    return newer.lineage.purpose == PURPOSE_TAKE_OVER &&
           newer.cluster.timeline == older.cluster.timeline &&
           lineage_supersedes(newer.lineage, older.lineage);
}

bool backup_endpoints_find_successor(struct holdfast *db, const char *node, uint32_t timeout_ms,
                                     char out[HOLDFAST_URL_MAX])
{
    char urls[HOLDFAST_ENDPOINTS_MAX][HOLDFAST_URL_MAX];
    const size_t n = holdfast_nodes(db, urls, HOLDFAST_ENDPOINTS_MAX);
    for (size_t i = 0; i < n; i++) {
        if (strcmp(urls[i], node) == 0)
            continue;
        memcpy(out, urls[i], HOLDFAST_URL_MAX);
        const struct sighting seen = ask_status(db, out, timeout_ms);
        if (seen.has_leader && seen.lineage.purpose == PURPOSE_TAKE_OVER &&
            has_taken_over(seen, ask_status(db, node, STATUS_LONG_TIMEOUT_MS)))
            return true;
    }
    return false;
}

bool backup_endpoints_is_copy(struct holdfast *db, const char *node)
{
    return ask_status(db, node, STATUS_LONG_TIMEOUT_MS).lineage.purpose == PURPOSE_COPY;
}

static size_t count_runs(const struct backup_listing *listing, struct log_place cluster)
{
    size_t n = 0;
    for (const struct backup_run *run = listing->runs; run < listing->runs + listing->n_runs; run++)
        n += run->n_segments > 0 && log_place_same_cluster(run->segments[0].begin, cluster);
    return n;
}

/* Returns true if one of the two clusters has taken over from the other. */
static bool is_settled(struct sighting other, struct log_place followed, struct sighting own)
{
    return log_place_same_cluster(own.cluster, followed) &&
           (has_taken_over(own, other) || has_taken_over(other, own));
}

bool backup_endpoints_find_rival(struct holdfast *db, const char *folder, struct log_place followed,
                                 const char *node, uint32_t timeout_ms, char out[HOLDFAST_URL_MAX])
{
    char urls[HOLDFAST_ENDPOINTS_MAX][HOLDFAST_URL_MAX];
    const size_t n = holdfast_nodes(db, urls, HOLDFAST_ENDPOINTS_MAX);
    struct backup_listing listing;
    backup_listing_read(folder, &listing);
    const bool has_other_runs = count_runs(&listing, followed) < listing.n_runs;
    bool is_found = false;
    for (size_t i = 0; has_other_runs && i < n && !is_found; i++) {
        memcpy(out, urls[i], HOLDFAST_URL_MAX);
        const struct sighting seen = ask_status(db, out, timeout_ms);
        is_found = seen.has_leader && !log_place_same_cluster(seen.cluster, followed) &&
                   count_runs(&listing, seen.cluster) > 0 &&
                   !is_settled(seen, followed, ask_status(db, node, STATUS_LONG_TIMEOUT_MS));
    }
    backup_listing_fini(&listing);
    return is_found;
}
