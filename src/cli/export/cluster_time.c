/* cluster_time.c - reads the cluster's clock once, and then follows the monotonic clock. */
#include <cli/export/cluster_time.h>

#include <base/encoding/json_tree.h>
#include <base/os/clock.h>

#include <cjson/cJSON.h>

struct holdfast_result *cluster_time_read(struct cluster_time *time, struct holdfast *db,
                                          const struct holdfast_call *call)
{
    if (time->offset_ms != 0)
        return NULL;
    struct holdfast_call plain = HOLDFAST_CALL_INIT;
    plain.timeout_ms = call->timeout_ms;
    struct holdfast_result *result = holdfast_status(db, &plain);
    if (result->error != HOLDFAST_OK)
        return result;
    cJSON *json = cJSON_ParseWithLength(result->json.data, result->json.size);
    time->offset_ms = tree_number(json, "cluster_time_ms", clock_wall_ms()) - clock_boot_ms();
    time->has_leader = cJSON_IsString(cJSON_GetObjectItemCaseSensitive(json, "leader"));
    cJSON_Delete(json);
    holdfast_result_free(result);
    return NULL;
}

uint64_t cluster_time_now(const struct cluster_time *time)
{
    return clock_boot_ms() + time->offset_ms;
}
