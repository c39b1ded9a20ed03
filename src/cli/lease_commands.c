/* lease_commands.c - holdfast lease: grant, keep alive, revoke and list. */
#include "session.h"

#include <holdfast/json.h>
#include <holdfast/text.h>

#include <cjson/cJSON.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void print_id(const struct client_flags *flags, const struct holdfast_result *result)
{
    cJSON *json = cJSON_ParseWithLength(result->json.data, result->json.size);
    char id[TABLE_CELL_MAX];
    (void)flags;
    client_cell(json, "lease", id);
    puts(id);
    cJSON_Delete(json);
}

static void print_kept(const struct client_flags *flags, const struct holdfast_result *result)
{
    cJSON *json = cJSON_ParseWithLength(result->json.data, result->json.size);
    char ttl[TABLE_CELL_MAX];
    (void)flags;
    client_cell(json, "ttl_ms", ttl);
    printf("renewed for %s\n", ttl);
    cJSON_Delete(json);
}

static void print_revoked(const struct client_flags *flags, const struct holdfast_result *result)
{
    cJSON *json = cJSON_ParseWithLength(result->json.data, result->json.size);
    char deleted[TABLE_CELL_MAX];
    (void)flags;
    client_cell(json, "deleted", deleted);
    printf("revoked, with %s %s\n", deleted, strcmp(deleted, "1") == 0 ? "key" : "keys");
    cJSON_Delete(json);
}

static void print_leases(const struct client_flags *flags, const struct holdfast_result *result)
{
    static const char *const headings[] = { "LEASE", "TTL", "KEYS" };
    static const char *const names[] = { "lease", "ttl_ms", "keys_count" };
    cJSON *json = cJSON_ParseWithLength(result->json.data, result->json.size);
    (void)flags;
    client_print_rows(cJSON_GetObjectItemCaseSensitive(json, "leases"), 3, headings, names);
    if (cJSON_IsTrue(cJSON_GetObjectItemCaseSensitive(json, "more")))
        puts("there are more: see GET /leases in holdfast-api(7)");
    cJSON_Delete(json);
}

static bool is_id(const char *text)
{
    uint64_t id;
    return text_read_id(slice_text(text), &id);
}

static struct holdfast_result *grant(struct session *session, const struct holdfast_call *call,
                                     const char *ttl)
{
    struct json body;
    json_init_object(&body);
    json_text(&body, "ttl", ttl);
    json_close(&body, '}');
    struct holdfast_result *result = holdfast_request(session->db, "POST", "/leases",
                                                      holdfast_bytes(body.data, body.size), call);
    json_fini(&body);
    return result;
}

int client_lease(struct session *session, const struct client_flags *flags, int argc, char **argv)
{
    struct holdfast_call call = client_call(flags);
    const char *what = argc > 0 ? argv[0] : "list";
    char path[64];
    if (strcmp(what, "list") == 0 && argc <= 1)
        return client_show(session, flags, holdfast_document(session->db, "/leases", &call),
                           print_leases);
    if (strcmp(what, "grant") == 0 && argc == 2) {
        char why[WHY_MAX];
        uint64_t ms;
        if (!value_duration(argv[1], LEASE_TTL_MIN_MS, LEASE_TTL_MAX_MS, &ms, why))
            return usage_error("%s", why);
        return client_show(session, flags, grant(session, &call, argv[1]), print_id);
    }
    bool keeps = strcmp(what, "keepalive") == 0, revokes = strcmp(what, "revoke") == 0;
    if ((keeps || revokes) && argc == 2 && is_id(argv[1])) {
        snprintf(path, sizeof path, "/leases/%s%s", argv[1], keeps ? "/keepalive" : "");
        return client_show(session, flags,
                           holdfast_request(session->db, keeps ? "POST" : "DELETE", path,
                                            holdfast_bytes(NULL, 0), &call),
                           keeps ? print_kept : print_revoked);
    }
    return usage_error("lease takes: list | grant TIME | keepalive LEASE | revoke LEASE, as in: "
                       "holdfast lease grant 30s");
}
