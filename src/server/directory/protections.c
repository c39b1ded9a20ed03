/* protections.c - collects the facts about a node's flags and data, by which protection_rules.c
 * decides.
 *
 * A node records which protections it requires, so that later starts can be compared with them.
 * The record is a row of the log, which is written before any entry of this run, and which a
 * witness and a node with a damaged state have too.  The state gets a copy with each flush, for
 * backups.  That copy counts too if it is newer than the log's row, because a restore and release
 * 0.2.0 write only the state. */
#include <server/directory/protections.h>

#include <auth/protection_rules.h>
#include <auth/stance.h>
#include <base/config/values.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/os/address.h>
#include <base/slice.h>
#include <server/tls_files.h>
#include <statemachine/statemachine_auth.h>
#include <storage/meta_rows.h>
#include <storage/meta_table.h>
#include <storage/readonly.h>
#include <storage/state_store.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* ---- the record */

struct protected_data protections_of_state(const struct statemachine *sm)
{
    return (struct protected_data){ .recorded = statemachine_protections(sm),
                                    .state_requires_auth = statemachine_auth_enabled(sm) };
}

/* The index up to which the state had been flushed when the log's row was written. */
static const char INDEX_ROW[] = "protections_index";

/* One of the two copies of the record.  An absent copy is all 0. */
struct record_copy {
    uint64_t protections;
    uint64_t flushed_index;
};

/* A newer state only adds protections, because it may be another member's snapshot. */
static uint64_t merge_records(struct record_copy log, struct record_copy state)
{
    bool is_log_newer = log.flushed_index != 0 && log.flushed_index >= state.flushed_index;
    return log.protections | (is_log_newer ? 0 : state.protections);
}

static uint64_t read_log_number(struct log_store *log, const char *row)
{
    char text[META_TEXT_MAX];
    uint64_t number;
    bool is_read =
        log->ops->meta_get(log, row, text) == OK && text_read_number(slice_text(text), &number);
    return is_read ? number : 0;
}

struct protected_data protections_of_node(struct node *node, struct log_store *log)
{
    struct node_member members[MEMBERS_MAX];
    const struct statemachine *sm = node_statemachine(node);
    struct record_copy in_log = { read_log_number(log, PROTECTIONS_ROW),
                                  read_log_number(log, INDEX_ROW) };
    struct record_copy in_state = { statemachine_protections(sm), statemachine_durable_index(sm) };
    return (struct protected_data){ .recorded = merge_records(in_log, in_state),
                                    .state_requires_auth = node_auth_enabled(node),
                                    .has_peers = node_members(node, members) > 1 };
}

static bool note_auth_enabled(void *arg, const struct readonly_item *item)
{
    struct protected_data *data = arg;
    data->state_requires_auth = slice_equal(item->key, slice_text(AUTH_ENABLED_KEY));
    return false;
}

/* Returns ERR_NOT_FOUND if the environment, or its record, does not exist. */
static enum err read_environment(const char *path, enum readonly_env which,
                                 struct record_copy *record, struct protected_data *out,
                                 struct error_text *why)
{
    struct readonly *env;
    char text[META_TEXT_MAX];
    const char *index_row = which == READONLY_LOG ? INDEX_ROW : "applied_index";
    enum err err = readonly_open(path, which, &env, why);
    if (err != OK)
        return err;
    out->is_new = false;
    err = readonly_begin(env);
    if (err != OK)
        error_text_set(why, "cannot read %.300s: %s", path, err_text(err));
    if (err == OK && which == READONLY_LOG) {
        out->state_requires_auth =
            readonly_row(env, AUTH_ROW, text, sizeof text) && strcmp(text, AUTH_ROW_ENABLED) == 0;
        out->has_peers =
            readonly_row(env, PEER_ROW_PREFIX "0", text, sizeof text) && text[0] != '\0';
    }
    /* The log of a restored node does not have that row yet. */
    if (err == OK && which == READONLY_STATE && !out->state_requires_auth)
        err = readonly_items(env, TABLE_AUTH, slice_text(AUTH_ENABLED_KEY), false,
                             note_auth_enabled, out);
    if (err == OK && !readonly_number(env, PROTECTIONS_ROW, &record->protections))
        err = ERR_NOT_FOUND;
    if (err == OK && !readonly_number(env, index_row, &record->flushed_index))
        record->flushed_index = 0;
    readonly_close(env);
    return err;
}

bool protections_of_directory(const char *path, struct protected_data *out, struct error_text *why)
{
    struct record_copy in_log = { 0 }, in_state = { 0 };
    *out = (struct protected_data){ .is_new = true };
    enum err err = read_environment(path, READONLY_LOG, &in_log, out, why);
    if (err == OK || err == ERR_NOT_FOUND)
        err = read_environment(path, READONLY_STATE, &in_state, out, why);
    out->recorded = merge_records(in_log, in_state);
    out->is_new = out->is_new && err == ERR_NOT_FOUND;
    return err == OK || err == ERR_NOT_FOUND;
}

void protections_record(const struct options *options, struct node *node, struct log_store *log)
{
    uint64_t required = protections_required(options);
    if (read_log_number(log, PROTECTIONS_ROW) == required &&
        protections_of_node(node, log).recorded == required)
        return;
    struct log_job *job = log_job_new(0, 2);
    meta_put_number(&job->meta[0], PROTECTIONS_ROW, required);
    meta_put_number(&job->meta[1], INDEX_ROW, statemachine_durable_index(node_statemachine(node)));
    log->ops->submit(log, job);
}

/* ---- the facts */

/* Each of these protections keeps anonymous clients out. */
static const uint64_t CLIENT_PROTECTIONS = PROTECTED_BY_AUTH | PROTECTED_BY_CLIENT_CERT;

static bool has_peer_tls(const struct options *options)
{
    return options->cluster_key_file[0] != '\0' || options->peer_cert[0] != '\0';
}

uint64_t protections_required(const struct options *options)
{
    uint64_t required = 0;
    if (options->auth && !options->optional.auth)
        required |= PROTECTED_BY_AUTH;
    if (options->tls_client_required && !options->optional.client_tls)
        required |= PROTECTED_BY_CLIENT_CERT;
    if (has_peer_tls(options) && !options->optional.peer_tls)
        required |= PROTECTED_BY_PEER_TLS;
    return required;
}

static bool authenticates_clients(const struct options *options)
{
    return (protections_required(options) & CLIENT_PROTECTIONS) != 0;
}

/* Returns true if only --optional lets anonymous clients in. */
static bool is_open_on_purpose(const struct options *options)
{
    return (options->auth || options->tls_client_required) && !authenticates_clients(options);
}

uint64_t protections_covered(const struct options *options)
{
    uint64_t covered = protections_required(options);
    /* --auth replaces required certificates.  The reverse would give each holder of a certificate
     * full access, whatever its roles. */
    if (options->auth)
        covered |= CLIENT_PROTECTIONS;
    if (options->tls_client_required)
        covered |= PROTECTED_BY_CLIENT_CERT;
    /* Data that every client may read needs no protection on the raft port. */
    if (options->optional.peer_tls || is_open_on_purpose(options))
        covered |= PROTECTED_BY_PEER_TLS;
    return covered;
}

static uint64_t fact_if(bool holds, uint64_t fact)
{
    return holds ? fact : 0;
}

static uint64_t stance_of(const struct options *options)
{
    if (options->witness)
        return 0;
    return fact_if(authenticates_clients(options), STANCE_LOGIN) |
           fact_if(!options->auth && !options->tls_client_required, STANCE_OPEN) |
           fact_if(options->auth && !options->optional.auth, STANCE_ROLES) |
           fact_if(!options->auth, STANCE_NO_ROLES);
}

uint64_t protections_of_flags(const struct options *options)
{
    const struct optional_protections *optional = &options->optional;
    bool has_client_tls = options->tls_cert[0] != '\0';
    bool joins = options->join.n > 0 || options->discover.kind != DISCOVER_NONE;
    return stance_of(options) | fact_if(options->auth, WITH_AUTH) |
           fact_if(options->tls_client_required, WITH_CLIENT_CERTS) |
           fact_if(options->tls_client_ca[0] != '\0', WITH_CLIENT_CA) |
           fact_if(has_client_tls, WITH_CLIENT_TLS) |
           fact_if(has_peer_tls(options), WITH_PEER_TLS) |
           fact_if(options->root_token_file[0] != '\0', WITH_ROOT_TOKEN) |
           fact_if(options->insecure, WITH_INSECURE) | fact_if(options->witness, WITH_WITNESS) |
           fact_if(joins, WITH_JOIN) | fact_if(joins || options->peers.n > 0, NEEDS_PEERS) |
           fact_if(optional->auth, OPTIONAL_AUTH) |
           fact_if(optional->client_tls, OPTIONAL_CLIENT_TLS) |
           fact_if(optional->peer_tls, OPTIONAL_PEER_TLS) |
           fact_if(authenticates_clients(options), REQUIRES_LOGIN) |
           fact_if(has_client_tls && !optional->client_tls, REQUIRES_CLIENT_TLS) |
           fact_if(has_peer_tls(options) && !optional->peer_tls, REQUIRES_PEER_TLS);
}

uint64_t protections_of_data(uint64_t covered, struct protected_data data)
{
    uint64_t dropped = data.recorded & ~covered;
    return fact_if(data.state_requires_auth, STANCE_WAIVED) | fact_if(data.has_peers, NEEDS_PEERS) |
           fact_if(data.is_new, AT_FOUNDING) |
           fact_if((data.recorded & CLIENT_PROTECTIONS) != 0, HAD_LOGIN) |
           fact_if((dropped & PROTECTED_BY_AUTH) != 0, DROPS_AUTH) |
           fact_if((dropped & PROTECTED_BY_CLIENT_CERT) != 0, DROPS_CLIENT_CERTS) |
           fact_if((dropped & PROTECTED_BY_PEER_TLS) != 0, DROPS_PEER_TLS);
}

uint64_t protections_at_start(const struct options *options, struct protected_data data)
{
    return AT_START | protections_of_flags(options) |
           protections_of_data(protections_covered(options), data);
}

/* ---- the verdict on a start */

static bool judge(const struct options *options, uint64_t facts, struct error_text *why)
{
    const struct protection_rule *rule = protection_refusal(facts);
    if (rule == NULL)
        return true;
    char http_host[256], raft_host[256];
    bool listens_widely =
        (facts & EXPOSED_CLIENT_PORT) != 0 && address_is_loopback(options->http_addr, false);
    const struct protection_names names = {
        .id = options->id,
        .http_addr = listens_widely ? options->http_listen : options->http_addr,
        .http_host = server_host_of(options->http_addr, http_host),
        .raft_addr = options->raft_addr,
        .raft_host = server_host_of(options->raft_addr, raft_host),
    };
    protection_explain(rule, &names, why);
    return false;
}

bool protections_check(const struct options *options, struct protected_data data,
                       struct error_text *why)
{
    return judge(options, protections_at_start(options, data), why);
}

/* Returns `exposed` if other machines can reach a port.  Finding out may wait for DNS, so this
 * function does it only if the answer matters. */
static uint64_t exposure_of(const char *address, const char *listen, uint64_t facts,
                            uint64_t exposed)
{
    return fact_if(protection_refusal(facts | exposed) != protection_refusal(facts) &&
                       !(address_is_loopback(address, true) && address_is_loopback(listen, true)),
                   exposed);
}

bool protections_check_flags(const struct options *options, struct error_text *why)
{
    uint64_t facts = AT_START | protections_of_flags(options);
    facts |= exposure_of(options->http_addr, options->http_listen, facts, EXPOSED_CLIENT_PORT);
    facts |= exposure_of(options->raft_addr, options->raft_listen, facts, EXPOSED_RAFT_PORT);
    return judge(options, facts, why);
}
