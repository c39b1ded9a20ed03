/* lease_commands.c - holdfast lease: grant, keep alive, revoke and list. */
#include "session.h"

#include <holdfast/json.h>
#include <holdfast/text.h>

#include <cjson/cJSON.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void print_id(cJSON *json)
{
    char id[TABLE_CELL_MAX];
    client_cell(json, "lease", id);
    puts(id);
}

static void print_kept(cJSON *json)
{
    char ttl[TABLE_CELL_MAX];
    client_cell(json, "ttl_ms", ttl);
    printf("renewed for %s\n", ttl);
}

static void print_revoked(cJSON *json)
{
    char deleted[TABLE_CELL_MAX];
    client_cell(json, "deleted", deleted);
    printf("revoked, with %s\n", COUNTED(strtoull(deleted, NULL, 10), "key"));
}

static void print_leases(cJSON *json)
{
    static const char *const headings[] = { "LEASE", "TTL", "KEYS" };
    static const char *const names[] = { "lease", "ttl_ms", "keys_count" };
    client_print_rows(cJSON_GetObjectItemCaseSensitive(json, "leases"), 3, headings, names);
    if (cJSON_IsTrue(cJSON_GetObjectItemCaseSensitive(json, "more")))
        puts("there are more: see GET /leases in holdfast-api(7)");
}

static bool is_id(const char *text)
{
    uint64_t id;
    return text_read_id(slice_text(text), &id);
}

int client_lease(struct session *session, const struct client_flags *flags, int argc, char **argv)
{
    const char *what = argc > 0 ? argv[0] : "list";
    char path[64];
    if (strcmp(what, "list") == 0 && argc <= 1)
        return client_show_parsed(session, flags,
                                  holdfast_document(session->db, "/leases", &session->call),
                                  print_leases);
    if (strcmp(what, "grant") == 0 && argc == 2) {
        char why[WHY_MAX], ttl[32];
        uint64_t ms;
        if (!value_duration(argv[1], LEASE_TTL_MIN_MS, LEASE_TTL_MAX_MS, &ms, why))
            return usage_error("%s", why);
        cJSON *body = cJSON_CreateObject();
        snprintf(ttl, sizeof ttl, "%llums", (unsigned long long)ms); /* the API has no unit "d" */
        cJSON_AddStringToObject(body, "ttl", ttl);
        return client_show_parsed(session, flags, client_request(session, "POST", "/leases", body),
                                  print_id);
    }
    bool keeps = strcmp(what, "keepalive") == 0, revokes = strcmp(what, "revoke") == 0;
    if ((keeps || revokes) && argc == 2 && is_id(argv[1])) {
        snprintf(path, sizeof path, "/leases/%s%s", argv[1], keeps ? "/keepalive" : "");
        return client_show_parsed(session, flags,
                                  client_request(session, keeps ? "POST" : "DELETE", path, NULL),
                                  keeps ? print_kept : print_revoked);
    }
    return usage_error("lease takes: list | grant TIME | keepalive LEASE | revoke LEASE, as in: "
                       "holdfast lease grant 30s");
}
