/* ask_member.c - delivers one HTTP request, such as a request to join, from a new node to a member
 * of the cluster.  ask_member.h describes the exchange.
 *
 * The new node's main event loop is not running yet.  So the functions here block, and run a
 * private event loop while they wait. */
#include <server/bootstrap/ask_member.h>

#include <auth/stance.h>
#include <base/blob.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>
#include <base/log.h>
#include <base/os/address.h>
#include <base/os/random.h>
#include <base/panic.h>
#include <peer/peer.h>
#include <server/directory/protections.h>
#include <server/tls_files.h>
#include <tls/tls.h>
#include <wire/node_identity.h>

#include <cjson/cJSON.h>
#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { REQUEST_TIMEOUT_MS = 5000, RESPONSE_MAX = 1024 * 1024 };

struct http_client_request ask_member_request(struct tls *tls, unsigned key, const char *address,
                                              struct slice join)
{
    return (struct http_client_request){
        .address = address,
        .tls = tls,
        .key = key,
        .method = join.size > 0 ? "POST" : "GET",
        .path = join.size > 0 ? "/cluster/members" : "/raft/whois",
        .headers = "Content-Type: application/json\r\n",
        .body = join,
        .response_max = RESPONSE_MAX,
        .connect_timeout_ms = REQUEST_TIMEOUT_MS,
        .response_timeout_ms = REQUEST_TIMEOUT_MS,
    };
}

enum err ask_member_listen(struct event_base *base, const struct options *options, struct tls *tls,
                           http_handler_fn *handler, void *arg, struct http_server **out,
                           struct error_text *why)
{
    struct http_config config = {
        .address = options->raft_listen,
        .tls = tls,
        .members_only = true,
        .headers_max = 4096,
        .body_max = 64 * 1024,
        .connections_max = 64,
        .evict_after_ms = 1000,
        .buffered_max = 1024 * 1024,
        .headers_timeout_ms = 2000,
        .body_timeout_ms = 2000,
        .idle_timeout_ms = 2000,
        .write_timeout_ms = 2000,
    };
    return http_server_new(base, &config, handler, NULL, arg, out, why);
}

void ask_member_refuse(struct http_request *request)
{
    static const char body[] = "{\"error\":{\"code\":\"no_leader\",\"message\":\"this node has not "
                               "joined a cluster yet\",\"outcome\":\"not_applied\"}}";
    http_reply(request, 503, "application/json", NULL, 0, slice_text(body));
}

void ask_member_reply(struct http_request *request, struct json *json)
{
    json_close(json, '}');
    http_reply(request, 200, "application/json", NULL, 0, json_slice(json));
    json_fini(json);
}

const char *answer_raft_addr(const cJSON *object)
{
    const char *text = tree_text(object, "raft_addr");
    return text != NULL && address_valid(slice_text(text)) ? text : NULL;
}

bool answer_id(const cJSON *object, const char *name, uint64_t *out)
{
    const char *text = tree_text(object, name);
    return text != NULL && text_read_id(slice_text(text), out);
}

bool certificate_matches_host(struct bufferevent *connection, const char *address)
{
    char host[256];
    struct error_text why;
    uint16_t port;
    return address_parse(address, false, host, &port, &why) && tls_matches_host(connection, host);
}

/* ---- serving a member that connects to this node to fetch its request */

/* Returns true if the incoming HTTP `request` is from a member of the cluster that we want to join.
 *
 * We hand our join request to such a member when it connects to us (ask_member.h).  An unrelated
 * cluster may still list our address and connect too, and must not get our join request. */
static bool is_from_member(const struct question *question, struct http_request *request)
{
    const char *sender = http_request_header(request, RAFT_ADDR_HEADER);
    char host[256];
    for (uint32_t i = 0; sender != NULL && i < question->members->n; i++)
        if (strcmp(sender, question->members->at[i]) == 0 &&
            question->process->join_cluster[i] == 0)
            return http_request_matches_host(request, server_host_of(sender, host));
    return false;
}

static void answer_whois(const struct question *question, struct http_request *request)
{
    struct json json;
    json_init_object(&json);
    json_bool(&json, "joining", true);
    json_text(&json, "raft_addr", question->process->options.raft_addr);
    if (question->has_failed && is_from_member(question, request)) {
        json_id(&json, "nonce", question->nonce);
        json_string(&json, "join", question->join);
    }
    ask_member_reply(request, &json);
}

static bool take_answer(struct question *question, struct http_request *request)
{
    const char *text = http_request_header(request, NONCE_HEADER);
    const char *status = http_request_header(request, QUESTION_STATUS_HEADER);
    uint64_t nonce;
    if (http_request_method(request) != HTTP_POST || text == NULL ||
        !text_read_id(slice_text(text), &nonce) || nonce != question->nonce || status == NULL ||
        strlen(status) != 3)
        return false;
    blob_unref(question->response.body);
    question->response =
        (struct http_client_response){ .status = atoi(status),
                                       .body = blob_copy(http_request_body(request)) };
    event_base_loopbreak(question->base);
    return true;
}

static void on_request(void *arg, struct http_request *request)
{
    struct question *question = arg;
    struct slice path = http_request_path(request);
    if (slice_equal(path, slice_text("/raft/whois")))
        answer_whois(question, request);
    else if (slice_equal(path, slice_text("/raft/answer")) && take_answer(question, request))
        http_reply(request, 200, "application/json", NULL, 0, slice_text("{}"));
    else
        ask_member_refuse(request);
}

/* ---- sending the request to a member */

void ask_member_init(struct question *question, const struct process *process,
                     const struct address_list *members, struct slice join)
{
    *question = (struct question){
        .process = process, .members = members, .join = join, .base = event_base_new()
    };
    require_memory(question->base != NULL);
    random_bytes(&question->nonce, sizeof question->nonce);
}

void ask_member_fini(struct question *question)
{
    blob_unref(question->response.body);
    http_server_free(question->server);
    /* Run libevent's deferred callbacks, which still hold references to the closed connections. */
    event_base_loop(question->base, EVLOOP_NONBLOCK);
    event_base_free(question->base);
}

static void on_response(void *arg, const struct http_client_response *response)
{
    struct question *question = arg;
    question->client = NULL;
    question->response = *response;
    question->response.body = response->body != NULL ? blob_ref(response->body) : blob_new(0);
    event_base_loopbreak(question->base);
}

/* Leaves the response in question->response, unless an answer is there already.  Returns its
 * status, or 0 if there is none, or if a member has delivered an answer instead. */
static int exchange(struct question *question, const struct http_client_request *request)
{
    if (question->response.body != NULL)
        return 0;
    question->client = http_client_start(question->base, request, on_response, question);
    event_base_dispatch(question->base);
    bool has_response = question->client == NULL;
    http_client_cancel(question->client);
    question->client = NULL;
    return has_response ? question->response.status : 0;
}

static int status_of_get(struct question *question, unsigned key, const char *address,
                         const char *path)
{
    struct http_client_request request =
        ask_member_request(question->process->peer_tls, key, address, slice_text(""));
    request.path = path;
    int status = exchange(question, &request);
    if (status != 0) {
        blob_unref(question->response.body);
        question->response.body = NULL;
    }
    return status;
}

/* A member of 0.2.0 would admit this node, which could then never talk to it.  It states no
 * version, but its raft port lacks a route that all later releases have. */
static void refuse_outdated_member(struct question *question, unsigned key, const char *address)
{
    static const char refusal[] = "{\"error\":{\"code\":\"outdated\"}}";
    if (status_of_get(question, key, address, "/raft/stats/counters") == 404 &&
        status_of_get(question, key, address, "/raft/whois") == 200)
        question->response =
            (struct http_client_response){ .status = 409, .body = blob_copy(slice_text(refusal)) };
}

void ask_member_send(struct question *question, unsigned key, const char *address,
                     struct http_client_response *out)
{
    const struct process *process = question->process;
    struct http_client_request request =
        ask_member_request(process->peer_tls, key, address, question->join);
    struct error_text why;
    /* A member refuses the opposite stance now, so that it gains no learner that it cannot talk to.
     */
    char headers[160];
    snprintf(headers, sizeof headers, "%s%s", request.headers,
             auth_stance_headers(protections_of_flags(&process->options) & STANCE_OF_FLAGS).text);
    if (question->join.size > 0)
        request.headers = headers;
    if (question->server == NULL &&
        ask_member_listen(question->base, &process->options, process->peer_tls, on_request,
                          question, &question->server, &why) != OK)
        log_debug("members cannot dial this node yet", "why=\"%s\"", why.text);
    if (question->join.size > 0)
        refuse_outdated_member(question, key, address);
    exchange(question, &request);
    *out = question->response;
    question->response.body = NULL;
    question->has_failed |= out->failure != HTTP_CLIENT_OK;
}

static void on_paused(evutil_socket_t fd, short what, void *base)
{
    (void)fd, (void)what;
    event_base_loopbreak(base);
}

void ask_member_pause(struct question *question, uint32_t ms)
{
    struct event *timer = http_event_new(question->base, 0, -1, 0, on_paused, question->base);
    event_add(timer, &(struct timeval){ ms / 1000, ms % 1000 * 1000 });
    event_base_dispatch(question->base);
    event_free(timer);
}
