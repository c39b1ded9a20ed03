/* locate_members.c - finds members that have moved to other addresses.
 *
 * A member that moves sends the others its new address when it connects to them.  But if all
 * members have moved, none can reach another, and without a leader the log cannot spread the new
 * addresses.  So while some member has not been heard from for SILENT_MS, this node sends GET
 * /raft/whois once a second to every address that it knows.  Those are the members' addresses, and
 * the ones from --join, --peers and --discover.
 *
 * A new address in an answer changes only where this node looks for the member, not the Raft
 * configuration.  The transport still checks the member's identity when it connects.
 *
 * The answers serve three more purposes:
 *
 *   - A node without a leader learns of members that were added while it was away.  That matters if
 *     such a member is now the leader and cannot connect to this node.
 *   - A polled address may belong to a new node that a firewall keeps from connecting to any
 *     member.  Its answer then contains its request to join, which we forward to the cluster
 *     (ask_member.h).
 *   - An answer may show that another cluster has formed at a voter's address
 *     (survivor_notice.h). */
#include <server/discovery/locate_members.h>

#include <base/blob.h>
#include <base/config/values.h>
#include <base/encoding/json.h>
#include <base/encoding/json_tree.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/slice.h>
#include <dial/http_client.h>
#include <dial/name_lookup.h>
#include <node/node.h>
#include <peer/peer.h>
#include <raft/raft.h>
#include <server/bootstrap/ask_member.h>
#include <server/discovery/discover_dns.h>
#include <server/discovery/survivor_notice.h>
#include <server/loop.h>
#include <server/options/options.h>
#include <server/process.h>

#include <cjson/cJSON.h>
#include <event2/event.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    FIRST_ROUND_MS = 250,
    ROUND_MS = 1000,
    /* A member counts as silent after this long.  A healthy member sends a status report every
     * second. */
    SILENT_MS = 3000,
    LOG_AGAIN_ROUNDS = 10,
    /* The most GET /raft/whois requests in flight.  The limit allows one request to each known
     * address.  The member list, --join and --peers give up to MEMBERS_MAX addresses each, and DNS
     * gives up to CONTACTS_MAX. */
    REQUESTS_MAX = 3 * MEMBERS_MAX + CONTACTS_MAX,
};

struct locator {
    struct process *process;
    struct event *timer;
    /* The number of times that this node has polled the other nodes with GET /raft/whois. */
    unsigned round;
    /* To avoid flooding the log, certificate warnings are suppressed until this round. */
    unsigned next_warning_round;
    /* The node's state when the timer last fired.  `bootstrapping` is true if the node was waiting
     * for the initial members of a new cluster.  `seeks_leader` is true if it had no leader and was
     * not bootstrapping. */
    bool bootstrapping, seeks_leader;
    struct lookup *lookup; /* The DNS lookup for --discover that is in progress, or NULL. */
    struct locate_request {
        struct locator *locator;
        /* The HTTP request in progress, or NULL if this slot is free. */
        struct http_client *client;
        char contact[ADDRESS_MAX + 1];
        bool is_listed; /* True if DNS or the flags list `contact`.  They name each node once. */
        /* Peer TLS may be configured with several pre-shared keys ("cluster keys").  This is the
         * index of the key to try, modulo the number of keys. */
        unsigned key;
        /* A random number from the reply to our GET /raft/whois, if the node at `contact` is new
         * and has asked us to forward a request to the cluster (ask_member.h).  We must include the
         * number when we send the cluster's response back to that node. */
        uint64_t nonce;
    } requests[REQUESTS_MAX];
};

/* Returns true if the member `id` has been silent for longer than SILENT_MS.  With an `id` of 0,
 * returns true if any member has. */
static bool is_silent(const struct node *node, raft_id id)
{
    struct node_member members[MEMBERS_MAX];
    uint32_t n = node_members(node, members);
    for (uint32_t i = 0; i < n; i++)
        if ((id == 0 || members[i].id == id) && members[i].silence_ms > SILENT_MS)
            return true;
    return false;
}

static bool is_live_member_address(const struct node *node, const char *contact)
{
    struct node_member members[MEMBERS_MAX];
    uint32_t n = node_members(node, members);
    for (uint32_t i = 0; i < n; i++) {
        const char *address = node_address(node, members[i].id);
        if (address != NULL && members[i].silence_ms <= SILENT_MS && strcmp(address, contact) == 0)
            return true;
    }
    return false;
}

/* Call when a reply to GET /raft/whois says that member `id` is now at `raft_addr`.  Switches to
 * that address, unless this node has heard from the member within SILENT_MS. */
static void note_address(struct locator *locator, struct bufferevent *connection, raft_id id,
                         const char *raft_addr)
{
    struct node *node = locator->process->node;
    const char *known = node_address(node, id);
    if (known == NULL || strcmp(known, raft_addr) == 0 || !is_silent(node, id))
        return;
    /* The certificate must name the member's old host too.  Without that check, any node with a
     * valid certificate could claim to be a member that has moved. */
    if (certificate_matches_host(connection, known) &&
        certificate_matches_host(connection, raft_addr)) {
        node_member_moved(node, id, raft_addr);
    } else if (locator->round >= locator->next_warning_round) {
        locator->next_warning_round = locator->round + LOG_AGAIN_ROUNDS;
        log_recurring(
            LOG_LEVEL_WARN, "a member has moved, but its certificate does not name both hosts",
            "peer=%016" PRIx64 " from=%s to=%s advice=\"give it one that does: holdfast cert "
            "issue NAME OLD_HOST NEW_HOST\"",
            id, known, raft_addr);
    }
}

static void greet_unknown_members(struct node *node, const cJSON *whois)
{
    const cJSON *members = tree_get(whois, "members");
    for (int i = 0; i < MEMBERS_MAX; i++) {
        const cJSON *member = cJSON_GetArrayItem(members, i);
        const char *raft_addr = answer_raft_addr(member);
        uint64_t id;
        if (raft_addr != NULL && answer_id(member, "id", &id))
            node_greet_if_unknown(node, id, raft_addr);
    }
}

/* ---- relaying the request of a new node that cannot connect to any member */

static void on_answer_sent(void *arg, const struct http_client_response *response)
{
    struct locate_request *request = arg;
    (void)response;
    request->client = NULL;
}

/* Completes relay_request, which submitted a new node's request (to join, or for the cluster id) to
 * our cluster.  POSTs the cluster's `response` to the new node at `request->contact`. */
static void on_relayed_response(void *arg, const struct http_client_response *response)
{
    struct locate_request *request = arg;
    struct process *process = request->locator->process;
    char headers[128];
    request->client = NULL;
    if (response->failure != HTTP_CLIENT_OK)
        return;
    struct http_client_request answer = ask_member_request(
        process->peer_tls, request->key, request->contact, blob_slice(response->body));
    snprintf(headers, sizeof headers,
             NONCE_HEADER ": %016" PRIx64 "\r\n" QUESTION_STATUS_HEADER ": %d\r\n", request->nonce,
             response->status);
    answer.path = "/raft/answer";
    answer.headers = headers;
    request->client = http_client_start(process->loop.base, &answer, on_answer_sent, request);
}

/* Sends a request to `address`.  If `join` is not empty, it is the body of a request to join the
 * cluster.  Otherwise the request is GET /raft/whois.  A header names this node's raft address, so
 * that the receiver can tell which member is asking.
 *
 * This function does not check the host name in the receiver's certificate, so the callback `done`
 * must. */
static void send_question(struct locate_request *slot, const char *address, struct slice join,
                          http_client_fn *done)
{
    struct process *process = slot->locator->process;
    struct http_client_request request =
        ask_member_request(process->peer_tls, slot->key, address, join);
    char headers[ADDRESS_MAX + 128];
    snprintf(headers, sizeof headers, "%s" RAFT_ADDR_HEADER ": %s\r\n", request.headers,
             node_identity(process->node)->raft_addr);
    request.headers = headers;
    request.any_host = true;
    slot->client = http_client_start(process->loop.base, &request, done, slot);
}

/* Forwards a new node's request to our own cluster.  We have opened `connection` to the new node,
 * and have fetched the request from there (ask_member.h).
 *
 * `join_body` is the body of a request to join, or "" if the new node only wants the cluster's
 * id. */
static void relay_request(struct locate_request *slot, struct bufferevent *connection,
                          const char *join_body)
{
    cJSON *json = cJSON_Parse(join_body);
    const char *raft_addr = join_body[0] != '\0' ? answer_raft_addr(json) : slot->contact;
    /* Send the new node's request to our own raft port, to reuse the normal handler.  We are the
     * TLS client then, so the handler sees our certificate, not the new node's.  Therefore check
     * the new node's certificate here. */
    if (raft_addr != NULL && certificate_matches_host(connection, raft_addr))
        send_question(slot, slot->locator->process->options.raft_listen, slice_text(join_body),
                      on_relayed_response);
    cJSON_Delete(json);
}

/* ---- another cluster at a voter's address */

/* Returns true if a new cluster has taken over the address of one of our
 * voters.  `whois` is the identity that the node at that address has reported.
 *
 * Also notifies a new cluster that our cluster's data still exists, so that the new cluster can
 * alert the operator. */
static bool notify_if_new_cluster(struct locate_request *request, struct bufferevent *connection,
                                  const cJSON *whois)
{
    struct process *process = request->locator->process;
    struct json notice;
    json_init(&notice);
    bool is_new_cluster = certificate_matches_host(connection, request->contact) &&
                          survivor_notice_prepare(process, request->contact, whois, &notice);
    if (is_new_cluster) {
        struct http_client_request post = ask_member_request(process->peer_tls, request->key,
                                                             request->contact, json_slice(&notice));
        post.path = SURVIVOR_NOTICE_PATH;
        request->client = http_client_start(process->loop.base, &post, on_answer_sent, request);
    }
    json_fini(&notice);
    return is_new_cluster;
}

/* ---- sending GET /raft/whois, and handling the answers */

static void learn_addresses(const struct locate_request *request, struct bufferevent *connection,
                            const cJSON *whois)
{
    struct locator *locator = request->locator;
    const char *raft_addr = answer_raft_addr(whois);
    uint64_t cluster, id;
    if (locator->bootstrapping || !answer_id(whois, "cluster_id", &cluster) ||
        !answer_id(whois, "id", &id))
        return;
    if (cluster != node_identity(locator->process->node)->cluster || raft_addr == NULL)
        return;
    note_address(locator, connection, id, raft_addr);
    if (locator->seeks_leader)
        greet_unknown_members(locator->process->node, whois);
    /* Another peer may have listed this member at a false address, to answer in its name. */
    const char *known = node_address(locator->process->node, id);
    if (request->is_listed && known != NULL && strcmp(known, raft_addr) == 0)
        node_member_answered(locator->process->node, id, request->contact);
}

static void on_reply(void *arg, const struct http_client_response *response)
{
    struct locate_request *request = arg;
    request->client = NULL;
    if (response->status != 200)
        return;
    cJSON *json = cJSON_ParseWithLength((const char *)response->body->data, response->body->size);
    const char *join = tree_text(json, "join");
    if (join != NULL && answer_id(json, "nonce", &request->nonce)) {
        relay_request(request, response->connection, join);
    } else {
        bool is_new_cluster = notify_if_new_cluster(request, response->connection, json);
        /* Take no addresses from a node that belongs to another cluster.  Comparing
         * cluster ids would not be enough: the id is computed from the command line, so nodes that
         * lose their disks and restart can form a new cluster with our id. */
        if (!is_new_cluster)
            learn_addresses(request, response->connection, json);
    }
    cJSON_Delete(json);
}

static void send_whois(struct locator *locator, const char *contact, bool is_listed)
{
    struct process *process = locator->process;
    struct locate_request *slot = NULL;
    for (int i = 0; i < REQUESTS_MAX; i++) {
        if (locator->requests[i].client == NULL) {
            slot = &locator->requests[i];
        } else if (strcmp(locator->requests[i].contact, contact) == 0) {
            locator->requests[i].is_listed |= is_listed;
            return;
        }
    }
    if (slot == NULL || strcmp(node_identity(process->node)->raft_addr, contact) == 0 ||
        (!locator->seeks_leader && is_live_member_address(process->node, contact)))
        return;
    slot->locator = locator;
    slot->key = locator->round;
    slot->is_listed = is_listed;
    snprintf(slot->contact, sizeof slot->contact, "%s", contact);
    send_question(slot, contact, slice_text(""), on_reply);
}

static void on_resolved(void *arg, const void *query)
{
    struct locator *locator = arg;
    const struct contacts *found = &((const struct discover_query *)query)->found;
    locator->lookup = NULL;
    for (uint32_t i = 0; i < found->n; i++)
        send_whois(locator, found->at[i], true);
}

static void on_timer(int fd, short what, void *arg)
{
    struct locator *locator = arg;
    struct process *process = locator->process;
    const struct options *options = &process->options;
    struct node_status status;
    (void)fd, (void)what;
    loop_event_add_ms(locator->timer, ROUND_MS);
    node_status(process->node, &status);
    locator->bootstrapping = status.bootstrapping;
    locator->seeks_leader = status.leader == 0 && !status.bootstrapping;
    if (status.stopping || (!locator->seeks_leader && !is_silent(process->node, 0)))
        return;
    locator->round++;
    struct node_member members[MEMBERS_MAX];
    for (uint32_t i = node_members(process->node, members); i > 0; i--)
        send_whois(locator, members[i - 1].raft_addr, false);
    if (status.bootstrapping)
        return;
    /* A discovery has filled these two lists with other names of the nodes in DNS. */
    bool discovers = options->discover.kind != DISCOVER_NONE;
    for (uint32_t i = 0; i < options->join.n; i++)
        send_whois(locator, options->join.at[i], !discovers && process->join_cluster[i] == 0);
    for (uint32_t i = 0; i < options->peers.n; i++)
        send_whois(locator, options->peers.at[i], !discovers);
    if (discovers && locator->lookup == NULL)
        locator->lookup = discover_lookup(process->loop.base, options, on_resolved, locator);
}

void server_locator_start(struct process *process)
{
    struct locator *locator = memory_new(sizeof *locator);
    process->locator = locator;
    locator->process = process;
    locator->timer = loop_event_new(&process->loop, -1, 0, LOOP_PRIORITY_PEERS, on_timer, locator);
    loop_event_add_ms(locator->timer, FIRST_ROUND_MS);
}

void server_locator_free(struct locator *locator)
{
    if (locator == NULL)
        return;
    for (int i = 0; i < REQUESTS_MAX; i++)
        http_client_cancel(locator->requests[i].client);
    lookup_cancel(locator->lookup);
    event_free(locator->timer);
    free(locator);
}
