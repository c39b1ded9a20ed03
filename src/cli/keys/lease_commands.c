/* lease_commands.c - the command `holdfast lease`, which lists, grants, renews or revokes leases.
 * Each subcommand sends one request, so `keepalive` renews a lease only once. */
#include <base/config/command_line.h>
#include <base/config/values.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/slice.h>
#include <cli/commands.h>
#include <cli/session/client_flags.h>
#include <cli/session/output.h>
#include <cli/session/session.h>

#include <cjson/cJSON.h>
#include <stdio.h>
#include <string.h>

static void print_id(const struct client_flags *, cJSON *json)
{
    puts(CELL(json, "lease"));
}

static void print_kept(const struct client_flags *, cJSON *json)
{
    printf("renewed for %s\n", CELL(json, "ttl_ms"));
}

static void print_revoked(const struct client_flags *, cJSON *json)
{
    printf("revoked, with %s\n", COUNTED(tree_number(json, "deleted", 0), "key"));
}

static void print_leases(const struct client_flags *, cJSON *json)
{
    static const char *const headings[] = { "LEASE", "TTL", "KEYS" };
    static const char *const names[] = { "lease", "ttl_ms", "keys_count" };
    client_print_rows(tree_get(json, "leases"), 3, headings, names);
    if (tree_is_true(json, "more"))
        puts("there are more: see GET /leases in holdfast-api(7)");
}

int client_lease(struct session *session, int argc, char **argv)
{
    const char *what = argc > 0 ? argv[0] : "list";
    char path[64];
    if (strcmp(what, "list") == 0 && argc <= 1)
        return client_get_and_show(session, "/leases", print_leases);
    if (strcmp(what, "grant") == 0 && argc == 2) {
        char ttl[32];
        struct error_text why;
        uint64_t ms;
        if (!value_duration(argv[1], LEASE_TTL_MIN_MS, LEASE_TTL_MAX_MS, &ms, &why))
            return usage_error("%s", why.text);
        cJSON *body = cJSON_CreateObject();
        /* Send milliseconds, because the user may write days ("2d"), which the API does not
         * accept. */
        snprintf(ttl, sizeof ttl, "%llums", (unsigned long long)ms);
        cJSON_AddStringToObject(body, "ttl", ttl);
        return client_show_parsed(session, client_request(session, "POST", "/leases", body),
                                  print_id);
    }
    bool keeps = strcmp(what, "keepalive") == 0, revokes = strcmp(what, "revoke") == 0;
    if ((keeps || revokes) && argc == 2) {
        uint64_t id;
        if (!text_read_id(slice_text(argv[1]), &id))
            return usage_error(
                "\"%.40s\" is not a lease id, which has 16 hexadecimal digits; to see "
                "the ids, run: holdfast lease list",
                argv[1]);
        snprintf(path, sizeof path, "/leases/%s%s", argv[1], keeps ? "/keepalive" : "");
        return client_show_parsed(session,
                                  client_request(session, keeps ? "POST" : "DELETE", path, NULL),
                                  keeps ? print_kept : print_revoked);
    }
    return usage_error("lease takes: list | grant TIME | keepalive LEASE | revoke LEASE, as in: "
                       "holdfast lease grant 30s");
}
