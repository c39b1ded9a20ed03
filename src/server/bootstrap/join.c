/* join.c - asks an existing cluster to admit this node.
 *
 * The node sends its request to the raft port of any member, and retries until it is admitted or
 * finally refused.  The response contains the cluster's id and initial configuration, with which
 * the node creates its data directory.
 *
 * The node proposes a random id for itself.  If an operator has already added a learner for the
 * node's address, the node gets that learner's id instead.
 *
 * A node may crash after it was admitted and before it created its directory.  It then joins again
 * from the same raft address with a new id, and replaces the member that never started. */
#include <server/bootstrap/join.h>

#include <base/blob.h>
#include <base/config/values.h>
#include <base/encoding/json.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/os/clock.h>
#include <base/os/random.h>
#include <base/slice.h>
#include <dial/http_client.h>
#include <node/node.h>
#include <server/bootstrap/ask_member.h>
#include <server/options/options.h>
#include <server/process.h>
#include <server/supervisor.h>
#include <storage/meta_table.h>
#include <wire/cluster_version.h>
#include <wire/formats.h>
#include <wire/node_identity.h>

#include <cjson/cJSON.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { RETRY_MS = 500, LOG_AGAIN_MS = 10 * 1000, NO_SUCH_MEMBER_RETRIES = 20 };

/* identity.members stores a list of the members' raft addresses.  The list begins with this prefix
 * if the node has joined an existing cluster, and has no prefix if the node was one of the
 * cluster's initial members. */
static const char JOINED[] = "joined ";

bool server_has_joined(const struct identity *identity)
{
    return strncmp(identity->members, JOINED, strlen(JOINED)) == 0;
}

/* ---- the request */

static void write_request(struct json *json, const struct process *process, uint64_t cluster)
{
    const struct options *options = &process->options;
    json_open(json, NULL, '{');
    json_id(json, "id", process->config.identity.id);
    if (process->config.identity.incarnation_chosen)
        json_id(json, "incarnation", raft_incarnation_of(process->config.identity.incarnation));
    json_text(json, "name", options->id);
    json_text(json, "raft_addr", options->raft_addr);
    json_u64(json, "format_version", FRAME_VERSION_OLDEST);
    json_u64(json, "cluster_version", cluster_version_supported());
    if (options->learner)
        json_bool(json, "learner", true);
    if (options->witness)
        json_bool(json, "witness", true);
    if (options->rejoin)
        json_bool(json, "rejoin", true);
    if (options->replace[0] != '\0')
        json_text(json, "replace", options->replace);
    if (cluster != 0)
        json_id(json, "cluster_id", cluster);
    json_close(json, '}');
}

/* ---- the response */

/* Reads the cluster's id from a member's response to our join request.  If the cluster was restored
 * or recovered from an earlier cluster, also reads the "lineage", which names that earlier
 * cluster. */
static bool read_cluster(const cJSON *json, struct identity *identity)
{
    const char *lineage = tree_text(json, "lineage");
    identity->lineage.purpose = recovery_purpose_of(tree_text_or_empty(json, "purpose"));
    return answer_id(json, "cluster_id", &identity->cluster) &&
           (lineage == NULL || lineage_parse(lineage, &identity->lineage));
}

static bool read_member(const cJSON *json, struct node_peer *out)
{
    const char *raft_addr = answer_raft_addr(json);
    const char *role = tree_text(json, "role");
    if (!answer_id(json, "id", &out->id) || out->id == 0 || raft_addr == NULL || role == NULL)
        return false;
    snprintf(out->raft_addr, sizeof out->raft_addr, "%s", raft_addr);
    out->learner = strcmp(role, "learner") == 0;
    return true;
}

static bool read_response(struct process *process, struct slice text)
{
    struct node_config *config = &process->config;
    cJSON *json = cJSON_ParseWithLength(text.data, text.size);
    const cJSON *member;
    bool good = read_cluster(json, &config->identity);
    if (config->identity.incarnation_chosen)
        good = good && answer_id(json, "id", &config->identity.id) && config->identity.id != 0;
    config->n_members = 0;
    cJSON_ArrayForEach(member, tree_get(json, "first_members"))
    {
        good = good && config->n_members < MEMBERS_MAX &&
               read_member(member, &config->members[config->n_members]);
        if (good)
            config->n_members++;
    }
    /* Record as many of the current members' addresses as fit in `identity.members`.  This list is
     * not the Raft configuration.  The node uses it only for log messages, and to contact the
     * members if it has to join again. */
    char *out = config->identity.members;
    size_t used = (size_t)snprintf(out, META_TEXT_MAX, "%s", JOINED);
    size_t first = used;
    struct node_peer peer;
    cJSON_ArrayForEach(member, tree_get(json, "members"))
    {
        good = good && read_member(member, &peer);
        if (good && used + strlen(peer.raft_addr) + sizeof "," < META_TEXT_MAX)
            used += (size_t)snprintf(out + used, META_TEXT_MAX - used, "%s%s",
                                     used > first ? "," : "", peer.raft_addr);
    }
    cJSON_Delete(json);
    return good && config->n_members > 0;
}

/* ---- retrying until a member accepts or refuses */

/* The reason why a request to join has failed.  `code`, `why` and `hint` come from the member's
 * error response; `code` and `hint` are "" if it had none.  If no response arrived, `failure` says
 * why. */
struct join_error {
    char code[64], message[320], hint[240];
    enum http_client_failure failure;
};

static void read_error(const struct http_client_response *response, struct join_error *out)
{
    cJSON *json = cJSON_ParseWithLength((const char *)response->body->data, response->body->size);
    const cJSON *error = tree_get(json, "error");
    out->failure = response->failure;
    tree_copy_text(error, "code", out->code, sizeof out->code);
    tree_copy_text(error, "message", out->message, sizeof out->message);
    tree_copy_text(error, "hint", out->hint, sizeof out->hint);
    if (out->message[0] == '\0')
        snprintf(out->message, sizeof out->message, "%s",
                 response->status == 0 ? response->why
                                       : "the response is not from a Holdfast node");
    cJSON_Delete(json);
}

/* Returns true if the request to join was refused for good, so that a retry is pointless.
 *
 * The error "no_such_member" means that the answering node does not know the member named in
 * --replace.  That node may merely be lagging, so this error is final only after
 * NO_SUCH_MEMBER_RETRIES retries.  *no_such_member_count counts its occurrences. */
static bool is_final(const struct join_error *error, unsigned *no_such_member_count)
{
    static const char *const codes[] = {
        "bad_request", "member_exists",          "too_large",
        "refused",     "unsupported_media_type", "method_not_allowed"
    };
    if (strcmp(error->code, "no_such_member") == 0) {
        *no_such_member_count += 1;
        return *no_such_member_count > NO_SUCH_MEMBER_RETRIES;
    }
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++)
        if (strcmp(error->code, codes[i]) == 0)
            return true;
    return false;
}

static const char *what_to_check(const struct join_error *error)
{
    if (strcmp(error->code, "no_such_member") == 0)
        return "does --replace name a member shown by holdfast member list";
    if (error->failure == HTTP_CLIENT_RESOLVE)
        return "does getent hosts find that name on this machine";
    if (error->failure == HTTP_CLIENT_UNTRUSTED)
        return "do both nodes have the same cluster key, or valid certificates of one CA that "
               "name their hosts";
    if (error->failure == HTTP_CLIENT_HANDSHAKE)
        return "are these raft addresses, do both nodes have the same cluster key or CA";
    return "are these raft addresses, is a node listening there, is there a leader; if this node "
           "cannot dial out, was its raft address given to holdfast member add";
}

static void log_waiting(const struct join_error *error, const char *asked, uint64_t *logged_ms)
{
    uint64_t now = clock_monotonic_ms();
    if (*logged_ms != 0 && now - *logged_ms < LOG_AGAIN_MS)
        return;
    *logged_ms = now;
    log_warn("waiting to join the cluster", "asked=%s why=\"%s\" check=\"%s\"", asked,
             error->message, what_to_check(error));
}

enum joining { JOINING_RETRY, JOINING_DONE, JOINING_REFUSED, JOINING_GIVEN_UP };

static enum joining judge_response(struct process *process, const char *address,
                                   const struct http_client_response *response,
                                   struct join_error *error, unsigned *no_such_member_count,
                                   struct error_text *why)
{
    if (response->status == 200 && read_response(process, blob_slice(response->body)))
        return JOINING_DONE;
    read_error(response, error);
    if (response->status == 200) {
        error_text_set(why, "the response from %.200s is not from a Holdfast node", address);
    } else if (strcmp(error->code, "tls_required") == 0) {
        error_text_set(why,
                       "this cluster accepts only authenticated nodes: copy the cluster key from "
                       "another node and add --cluster-key-file=FILE, or add --peer-cert, "
                       "--peer-key and --peer-ca if the others have them");
    } else if (strcmp(error->code, "outdated") == 0) {
        error_text_set(why, "the member at %.200s " OUTDATED_PEER ": " OUTDATED_PEER_ADVICE,
                       address);
    } else if (is_final(error, no_such_member_count)) {
        if (process->must_discover && !process->options.rejoin &&
            strcmp(error->code, "member_exists") == 0)
            log_info("if this node is that member and has lost its data, --rejoin lets it replace "
                     "itself",
                     "");
        error_text_set(why, "the cluster refuses this node: %s%s%s", error->message,
                       error->hint[0] != '\0' ? "; " : "", error->hint);
    } else {
        return JOINING_RETRY;
    }
    return JOINING_REFUSED;
}

bool join_must_discover_again(const struct join_attempt *attempt)
{
    /* Keep asking the same members if one has answered that the name in --replace is unknown.  The
     * operator sees that error only after NO_SUCH_MEMBER_RETRIES such answers, and discovering the
     * members again would reset the count. */
    if (attempt->n_unknown > 0)
        return false;
    /* Before discovering again, try every address with every TLS secret.  That takes two requests
     * per address, because --cluster-key-file may contain two secrets, and a member may accept only
     * one of them. */
    bool has_tried_all = attempt->n_requests >= 2 * attempt->n_addresses;
    return has_tried_all && attempt->elapsed_ms >= DISCOVER_AGAIN_MS;
}

static enum joining ask_members(struct process *process, struct question *question,
                                struct json *body, struct error_text *why)
{
    const struct address_list *join = &process->options.join;
    uint64_t logged_ms = 0, began_ms = clock_monotonic_ms();
    unsigned no_such_member_count = 0, tries = 0;
    for (uint32_t i = 0;; i = (i + 1) % join->n) {
        struct http_client_response response;
        struct join_error error;
        if (strcmp(join->at[i], process->options.raft_addr) == 0)
            continue;
        /* --cluster-key-file may hold two keys, and the members may accept only one of them.  So
         * switch to the next key after each pass over the --join addresses. */
        unsigned key = tries / join->n;
        tries++;
        json_fini(body);
        json_init(body);
        write_request(body, process, process->join_cluster[i]);
        question->join = json_slice(body);
        ask_member_send(question, key, join->at[i], &response);
        enum joining result =
            judge_response(process, join->at[i], &response, &error, &no_such_member_count, why);
        blob_unref(response.body);
        if (result != JOINING_RETRY)
            return result;
        log_waiting(&error, join->at[i], &logged_ms);
        ask_member_pause(question, RETRY_MS);
        const struct join_attempt attempt = { join->n, tries, no_such_member_count,
                                              clock_monotonic_ms() - began_ms };
        if (process->must_discover && join_must_discover_again(&attempt))
            return JOINING_GIVEN_UP;
    }
}

bool server_can_join(const struct options *options, struct error_text *why)
{
    for (uint32_t i = 0; i < options->join.n; i++)
        if (strcmp(options->join.at[i], options->raft_addr) != 0)
            return true;
    return reject(why, "--join lists only this node: give another member's raft address");
}

bool server_join(struct process *process, struct error_text *why)
{
    if (!server_can_join(&process->options, why))
        return false;
    struct identity *identity = &process->config.identity;
    if (identity->id == 0) {
        random_bytes(&identity->id, sizeof identity->id);
        random_bytes(identity->incarnation, sizeof identity->incarnation);
        identity->incarnation_chosen = true;
    }
    struct json body;
    json_init(&body);
    log_info("asking to join a cluster", "members=%u", process->options.join.n);
    struct question question;
    ask_member_init(&question, process, &process->options.join, slice_text(""));
    enum joining result = ask_members(process, &question, &body, why);
    ask_member_fini(&question);
    json_fini(&body);
    process->must_join = result == JOINING_GIVEN_UP;
    if (result == JOINING_DONE)
        log_info("joined the cluster", "id=%016" PRIx64 " cluster=%016" PRIx64 " members=%u",
                 process->config.identity.id, process->config.identity.cluster,
                 process->config.n_members);
    return result != JOINING_REFUSED;
}

/* ---- a witness that is an initial member asks for its cluster's id */

/* Returns true if `whois`, a peer's response to GET /raft/whois, shows that the peer is still
 * bootstrapping, with the same initial members as this node. */
static bool awaits_same_members(const cJSON *whois, const struct identity *identity)
{
    char members[META_TEXT_MAX] = "";
    const cJSON *item;
    cJSON_ArrayForEach(item, tree_get(whois, "first_members"))
    {
        if (cJSON_IsString(item))
            text_append(members, sizeof members, ",", item->valuestring);
    }
    return tree_is_true(whois, "bootstrapping") && strcmp(members, identity->members) == 0;
}

void server_ask_cluster_id(struct process *process)
{
    const struct address_list *peers = &process->options.peers;
    struct identity *identity = &process->config.identity;
    uint64_t cluster = 0, log_ms = 0;
    struct question question;
    ask_member_init(&question, process, peers, slice_text(""));
    for (unsigned tries = 0;; tries++) {
        const char *address = peers->at[tries % peers->n];
        struct http_client_response response;
        struct join_error error;
        ask_member_send(&question, tries / peers->n, address, &response);
        cJSON *json = cJSON_ParseWithLength((const char *)response.body->data, response.body->size);
        /* read_cluster adopts the peer's cluster id.  Do that only if the peer is still
         * bootstrapping, and has the same list of initial members as this node.  Any other peer may
         * belong to an unrelated cluster. */
        if (answer_id(json, "cluster_id", &cluster) && cluster != 0 &&
            awaits_same_members(json, identity))
            read_cluster(json, identity);
        read_error(&response, &error);
        cJSON_Delete(json);
        blob_unref(response.body);
        if (cluster == 0 && clock_monotonic_ms() >= log_ms) {
            log_ms = clock_monotonic_ms() + LOG_AGAIN_MS;
            log_info("a new witness waits for a node with data to start", "asked=%s why=\"%s\"",
                     address, error.message);
        }
        if (cluster != 0)
            break;
        /* Once every peer has been asked for the cluster id, report readiness to systemd even
         * without an answer.  `systemctl start` blocks until then.  A script that starts the nodes
         * one after another would otherwise wait for this node, while this node waits for its
         * peers. */
        if (tries + 1 >= peers->n)
            systemd_ready();
        ask_member_pause(&question, RETRY_MS / peers->n);
    }
    ask_member_fini(&question);
}
