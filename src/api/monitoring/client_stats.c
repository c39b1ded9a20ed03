/* client_stats.c - GET /stats/clients and GET /stats/slow, which say who does what on this node. */
#include <api/monitoring/client_stats.h>

#include <api/call.h>
#include <api/http_worker.h>
#include <api/monitoring/call_accounting.h>
#include <api/monitoring/client_accounts.h>
#include <api/monitoring/handlers.h>
#include <api/parameters.h>
#include <api/respond.h>
#include <auth/auth.h>
#include <auth/permission_checks.h>
#include <auth/role_edits.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/budget.h>
#include <base/encoding/json.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/slice.h>
#include <statemachine/statemachine_auth.h>
#include <wire/command/command_auth.h>

#include <stdlib.h>
#include <string.h>

enum { SLOW_LISTED_MAX = 100 };

static void begin_reply(struct json *out, const struct call *call)
{
    json_init_object(out);
    json_id(out, "node", call->worker->api->identity.id);
    json_text(out, "name", call->worker->api->identity.name);
}

/* ---- GET /stats/clients */

struct listed_client {
    const char *name, *kind, *limit;
    struct client_counts counts;
    struct client_holdings held;
};

static int compare_names(const void *a, const void *b)
{
    const struct listed_client *one = a, *other = b;
    int order = strcmp(one->kind, other->kind);
    return order != 0 ? order : strcmp(one->name, other->name);
}

static int compare_busiest_first(const void *a, const void *b)
{
    uint64_t a_us = ((const struct listed_client *)a)->counts.time_us;
    uint64_t b_us = ((const struct listed_client *)b)->counts.time_us;
    return a_us != b_us ? (a_us < b_us) - (a_us > b_us) : compare_names(a, b);
}

/* Sums the clients that have the same name.  Returns how many are left. */
static size_t merge_namesakes(struct listed_client *clients, size_t n)
{
    size_t kept = 0;
    qsort(clients, n, sizeof *clients, compare_names);
    for (size_t i = 0; i < n; i++) {
        if (kept == 0 || compare_names(&clients[kept - 1], &clients[i]) != 0) {
            clients[kept++] = clients[i];
            continue;
        }
        struct listed_client *sum = &clients[kept - 1];
        client_counts_add(&sum->counts, &clients[i].counts);
        sum->held.watches += clients[i].held.watches;
        sum->held.connections += clients[i].held.connections;
        sum->limit = sum->limit[0] != '\0' ? sum->limit : clients[i].limit;
    }
    return kept;
}

static void write_client(struct json *out, const struct listed_client *client)
{
    static const struct client_counts nothing;
    if (memcmp(&client->counts, &nothing, sizeof nothing) == 0 && client->held.watches == 0 &&
        client->held.connections == 0)
        return;
    json_open(out, NULL, '{');
    json_text(out, "client", client->name);
    json_text(out, "kind", client->kind);
    json_u64(out, "requests", client->counts.requests);
    json_u64(out, "writes", client->counts.writes);
    json_u64(out, "bytes_in", client->counts.bytes_in);
    json_u64(out, "bytes_out", client->counts.bytes_out);
    json_u64(out, "time_us", client->counts.time_us);
    json_u64(out, "refused", client->counts.refused);
    if (client->limit[0] != '\0')
        json_text(out, "limit", client->limit);
    json_u64(out, "watches", client->held.watches);
    json_u64(out, "connections", client->held.connections);
    json_close(out, '}');
}

void client_stats_write_clients(struct json *out, const struct call *call)
{
    struct api *api = call->worker->api;
    struct client_row *rows = memory_new_array(ACCOUNTS_MAX, sizeof *rows);
    struct listed_client *clients = memory_new_array(ACCOUNTS_MAX, sizeof *clients);
    struct listed_client others = { "others", "others", "", .held = accounting_held_by_all(api) };

    size_t n = client_accounts_list(api->accounts, call_now_us(call), rows, &others.counts);
    for (size_t i = 0; i < n; i++) {
        const char *kind = rows[i].key & CLIENT_AUTHENTICATED_BIT ? "identity" : "address";
        struct client_holdings held = accounting_held_by(api, rows[i].key);
        clients[i] =
            (struct listed_client){ rows[i].name, kind, rows[i].limit.text, rows[i].counts, held };
        others.held.watches = saturating_sub(others.held.watches, held.watches);
        others.held.connections = saturating_sub(others.held.connections, held.connections);
    }
    n = merge_namesakes(clients, n);
    qsort(clients, n, sizeof *clients, compare_busiest_first);
    begin_reply(out, call);
    uint64_t uptime_ms = call_now_ms(call) - api->started_ms;
    json_u64(out, "seconds", min_u64(uptime_ms / 1000 + 1, ACCOUNT_SECONDS));
    json_open(out, "clients", '[');
    for (size_t i = 0; i < n; i++)
        write_client(out, &clients[i]);
    write_client(out, &others);
    json_close(out, ']');
    free(clients);
    free(rows);
}

void stats_clients(struct call *call)
{
    struct json out;
    client_stats_write_clients(&out, call);
    call_reply_object(call, 200, &out);
}

/* ---- GET /stats/slow */

/* `rights` is NULL if the asker may read every key. */
static void write_subject(struct json *out, const struct slow_request *request,
                          const struct auth_rights *rights)
{
    static const char *const names[] = { [SUBJECT_KEY] = "key",
                                         [SUBJECT_PREFIX] = "prefix",
                                         [SUBJECT_START] = "start" };
    struct slice key = slice_of(request->key, request->key_size);
    /* The rest of a cut key is unknown, so it could be any key with this prefix. */
    bool is_prefix = request->subject == SUBJECT_PREFIX || request->is_cut;
    bool may_read = rights == NULL || (is_prefix ? auth_allows_prefix(rights, ACCESS_READ, key)
                                                 : auth_allows_key(rights, ACCESS_READ, key));
    if (request->subject == SUBJECT_NONE || !may_read)
        return;
    json_bytes(out, names[request->subject], key);
    if (request->is_cut)
        json_bool(out, "cut", true);
}

static void write_request(struct json *out, const struct slow_request *request,
                          const struct auth_rights *rights)
{
    json_open(out, NULL, '{');
    reply_write_time(out, "time", request->wall_ms);
    json_text(out, "client", request->client);
    json_text(out, "address", request->address);
    json_text(out, "route", request->route);
    json_u64(out, "status", (uint64_t)request->status);
    write_subject(out, request, rights);
    json_u64(out, "bytes_in", request->bytes_in);
    json_u64(out, "bytes_out", request->bytes_out);
    json_u64(out, "took_us", request->took_us);
    json_u64(out, "work_us", request->work_us);
    json_u64(out, "catch_up_us", request->catch_up_us);
    json_u64(out, "disk_us", request->disk_us);
    json_u64(out, "turn_us", request->turn_us);
    json_u64(out, "forward_us", request->forward_us);
    json_u64(out, "queue_us", request->queue_us);
    json_u64(out, "replicate_us", request->replicate_us);
    json_u64(out, "log_us", request->log_us);
    json_close(out, '}');
}

static void write_slow(struct json *out, const struct call *call, const struct auth_rights *rights)
{
    struct slow_request *requests = memory_new_array(SLOW_LISTED_MAX, sizeof *requests);
    /* One byte longer than any name, so that a longer text matches none. */
    char client[ACCOUNT_NAME_SIZE + 1];
    text_copy(client, sizeof client, call->parameters.client);
    size_t n = client_accounts_list_slow(call->worker->api->accounts, call_now_us(call),
                                         call->parameters.given & PARAM_CLIENT ? client : NULL,
                                         requests, SLOW_LISTED_MAX);
    begin_reply(out, call);
    json_open(out, "requests", '[');
    for (size_t i = 0; i < n; i++)
        write_request(out, &requests[i], rights);
    json_close(out, ']');
    free(requests);
}

static void on_own_roles_read(struct call *call)
{
    if (call_op_failed(call))
        return;
    const struct auth_list *list = call->op.auth.list;
    struct auth_role *roles = memory_new_array(TOKEN_ROLES_MAX, sizeof *roles);
    const struct auth_role *held[TOKEN_ROLES_MAX];
    struct auth_token token = { 0 };
    struct auth_rights rights;
    struct json out;
    uint32_t n = 0;

    bool is_root = list->n_tokens > 0 && token_decode(blob_slice(list->tokens[0]), &token) &&
                   auth_has_role(&token, slice_text(AUTH_ROOT));
    for (uint32_t i = 0; i < list->n_roles && n < TOKEN_ROLES_MAX; i++) {
        held[n] = &roles[n];
        n += role_decode(blob_slice(list->roles[i]), &roles[n]) ? 1 : 0;
    }
    auth_rights_init(&rights, held, n);
    write_slow(&out, call, is_root ? NULL : &rights);
    auth_rights_fini(&rights);
    free(roles);
    (*(client_stats_fn **)call->ctx)(call, &out);
}

void client_stats_write_slow(struct call *call, client_stats_fn *finish)
{
    enum credential_kind kind = call->op.credential.kind;
    struct json out;
    if (kind != CREDENTIAL_ROOT && kind != CREDENTIAL_UNCHECKED && kind != CREDENTIAL_NODE) {
        call->ctx = memory_new(sizeof finish);
        *(client_stats_fn **)call->ctx = finish;
        call_read_auth(call, true, on_own_roles_read);
        return;
    }
    write_slow(&out, call, NULL);
    finish(call, &out);
}

static void reply_slow(struct call *call, struct json *out)
{
    call_reply_object(call, 200, out);
}

void stats_slow(struct call *call)
{
    client_stats_write_slow(call, reply_slow);
}
