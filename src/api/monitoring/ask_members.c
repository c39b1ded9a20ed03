/* ask_members.c - runs the rounds of requests.  They live on the node's thread, which owns the TLS
 * settings for peers.  Each request opens a connection, so sharing the rounds and limiting their
 * number keeps clients from flooding the raft ports. */
#include <api/monitoring/ask_members.h>

#include <api/call.h>
#include <api/client_budgets.h>
#include <api/http_worker.h>
#include <api/monitoring/node_info.h>
#include <api/respond.h>
#include <api/task_queue.h>
#include <base/encoding/json_tree.h>
#include <base/err.h>
#include <base/panic.h>
#include <dial/http_client.h>
#include <node/node.h>
#include <node/op.h>
#include <tls/tls.h>

#include <cjson/cJSON.h>
#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { ROUNDS_MAX = 8, ANSWER_MAX = 4 * 1024 * 1024 };

/* The state of one call. */
struct asker {
    struct asker *next;
    struct call *call;
    struct member_question question;
    struct node_cluster cluster;
    struct blob *own;
    struct member_answers answers;
    member_answers_fn *finish;
};

struct member_round {
    struct member_round *next;
    struct api *api;
    struct member_question question;
    struct event *timer; /* First the deadline, then the end of the reuse. */
    bool has_ended;
    struct asker *askers;
    struct member_answers answers;
    struct member_request {
        struct member_round *round;
        struct member_answer *answer;
        char raft_addr[ADDRESS_MAX + 1];
        unsigned key;
        struct http_client *client; /* NULL once the request has ended. */
    } requests[MEMBERS_MAX];
};

static void release_answers(struct member_answers *answers)
{
    while (answers->n > 0)
        blob_unref(answers->at[--answers->n].body);
}

/* ---- A round */

static void finish_call(struct call *call)
{
    struct asker *asker = call->ctx;
    asker->finish(call, &asker->answers);
}

static void deliver(const struct member_round *round, struct asker *asker)
{
    asker->answers = round->answers;
    for (uint32_t i = 0; i < asker->answers.n; i++) {
        struct member_answer *answer = &asker->answers.at[i];
        if (answer->id == round->api->identity.id)
            answer->body = asker->own;
        if (answer->body != NULL)
            blob_ref(answer->body);
    }
    call_from_main(asker->call, asker->call->worker, finish_call);
}

static void set_timer(struct member_round *round, uint32_t ms)
{
    event_add(round->timer, &(struct timeval){ ms / 1000, (suseconds_t)(ms % 1000) * 1000 });
}

static void cancel_requests(struct member_round *round)
{
    for (uint32_t i = 0; i < round->answers.n; i++) {
        http_client_cancel(round->requests[i].client);
        round->requests[i].client = NULL;
    }
}

static void free_round(struct member_round *round)
{
    struct member_round **link = &round->api->member_rounds;
    while (*link != round)
        link = &(*link)->next;
    *link = round->next;
    cancel_requests(round);
    release_answers(&round->answers);
    event_free(round->timer);
    free(round);
}

static void end_round(struct member_round *round)
{
    cancel_requests(round);
    round->has_ended = true;
    set_timer(round, round->question.reuse_ms);
    while (round->askers != NULL) {
        struct asker *asker = round->askers;
        round->askers = asker->next;
        deliver(round, asker);
    }
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    struct member_round *round = arg;
    (void)fd, (void)what;
    if (round->has_ended)
        free_round(round);
    else
        end_round(round);
}

static void end_if_complete(struct member_round *round)
{
    for (uint32_t i = 0; i < round->answers.n; i++)
        if (round->requests[i].client != NULL)
            return;
    end_round(round);
}

static void read_response(const struct http_client_response *response, struct member_answer *answer)
{
    if (response->failure != HTTP_CLIENT_OK) {
        snprintf(answer->why, sizeof answer->why, "it did not answer (%s)", response->why);
    } else if (response->status == 200) {
        answer->body = blob_ref(response->body);
    } else {
        cJSON *json =
            cJSON_ParseWithLength((const char *)response->body->data, response->body->size);
        snprintf(answer->why, sizeof answer->why, "it answered with status %d (%.200s)",
                 response->status, tree_text_or_empty(tree_get(json, "error"), "message"));
        cJSON_Delete(json);
    }
}

static void send_request(struct member_request *request);

static void on_response(void *arg, const struct http_client_response *response)
{
    struct member_request *request = arg;
    struct tls *tls = request->round->api->config.peer_tls;
    bool may_need_other_key = tls != NULL && (response->failure == HTTP_CLIENT_UNTRUSTED ||
                                              response->failure == HTTP_CLIENT_HANDSHAKE);
    request->client = NULL;
    if (may_need_other_key && ++request->key < tls_key_count(tls)) {
        send_request(request);
        return;
    }
    read_response(response, request->answer);
    end_if_complete(request->round);
}

static void send_request(struct member_request *request)
{
    const struct member_round *round = request->round;
    const struct http_client_request settings = {
        .address = request->raft_addr,
        .tls = round->api->config.peer_tls,
        .key = request->key,
        .full_segments = true,
        .method = "GET",
        .path = round->question.path,
        .headers = "",
        .response_max = ANSWER_MAX,
        .connect_timeout_ms = round->question.timeout_ms / 2 + 1, /* Leaves time for another IP. */
        .response_timeout_ms = round->question.timeout_ms,
    };
    request->client = http_client_start(round->api->base, &settings, on_response, request);
}

static void start_round(struct api *api, struct asker *asker)
{
    struct member_round *round = memory_new(sizeof *round);
    round->api = api;
    round->question = asker->question;
    round->askers = asker;
    round->timer = evtimer_new(api->base, on_timer, round);
    require_memory(round->timer != NULL);
    round->next = api->member_rounds;
    api->member_rounds = round;
    set_timer(round, round->question.timeout_ms);
    for (uint32_t i = 0; i < asker->cluster.n; i++) {
        const struct node_member *member = &asker->cluster.at[i];
        if (member->witness)
            continue;
        struct member_request *request = &round->requests[round->answers.n];
        struct member_answer *answer = &round->answers.at[round->answers.n++];
        *answer = (struct member_answer){ .id = member->id, .why = "it did not answer in time" };
        snprintf(answer->name, sizeof answer->name, "%s", info_member_label(member));
        *request = (struct member_request){ .round = round, .answer = answer };
        snprintf(request->raft_addr, sizeof request->raft_addr, "%s", member->raft_addr);
        if (member->id != api->identity.id)
            send_request(request);
    }
    end_if_complete(round);
}

void ask_members_stop(struct api *api)
{
    for (struct member_round *round = api->member_rounds, *next; round != NULL; round = next) {
        next = round->next;
        free_round(round);
    }
}

/* ---- A call */

static bool can_serve(const struct member_round *round, const struct member_question *question)
{
    return (!round->has_ended || question->reuse_ms > 0) &&
           round->question.timeout_ms == question->timeout_ms &&
           strcmp(round->question.path, question->path) == 0;
}

static void refuse(struct call *call)
{
    call_name_limit(call, "%d questions to the members at a time", ROUNDS_MAX);
    call_reject(call, ERR_OVERLOADED, "try again in a second",
                "this node already asks the other members %d different questions", ROUNDS_MAX);
}

static void join_round(struct call *call)
{
    struct api *api = call->worker->api;
    struct asker *asker = call->ctx;
    struct member_round *round = api->member_rounds;
    unsigned n_running = 0;
    for (; round != NULL && !can_serve(round, &asker->question); round = round->next)
        n_running += !round->has_ended;
    if (round != NULL && round->has_ended) {
        deliver(round, asker);
    } else if (round != NULL) {
        asker->next = round->askers;
        round->askers = asker;
    } else if (n_running < ROUNDS_MAX) {
        start_round(api, asker);
    } else {
        call_from_main(call, call->worker, refuse);
    }
}

static void on_members(struct call *call)
{
    if (!call_op_failed(call))
        call_to_main(call, call->worker, join_round);
}

static void clear_asker(void *ctx)
{
    struct asker *asker = ctx;
    release_answers(&asker->answers);
    blob_unref(asker->own);
}

void ask_members(struct call *call, const struct member_question *question, struct slice own,
                 member_answers_fn *finish)
{
    struct asker *asker = memory_new(sizeof *asker);
    asker->call = call;
    asker->question = *question;
    asker->own = blob_copy(own);
    asker->finish = finish;
    if (call->clear_ctx != NULL)
        call->clear_ctx(call->ctx);
    free(call->ctx);
    call->ctx = asker;
    call->clear_ctx = clear_asker;
    call->op.stats = NULL;
    call->op.cluster = &asker->cluster;
    call_submit(call, OP_STATUS, on_members);
}
