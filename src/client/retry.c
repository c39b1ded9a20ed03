/* retry.c - tries a request on one node after another, until it succeeds or must be given up.
 *
 * A call proceeds in rounds.  Each round asks every endpoint once, and a growing pause separates
 * the rounds.  The central rule is that a write that may have been applied is not sent again,
 * unless it has an idempotency key.
 *
 * A node that is suspended, or that has no leader, would leave a write unanswered until the
 * deadline.  The write's outcome would then be unknown.  So before the library sends a request to a
 * node that has not served one recently, it asks whether the node is ready (GET /readyz).  It skips
 * that check if there is no other node to choose.
 *
 * A request that waits is sent as a series of short polls.  So no proxy times out, a node that
 * hangs is noticed, and a client that hangs loses its place in the queue of a lock. */
#include <client/retry.h>

#include <base/arithmetic.h>
#include <base/encoding/json_tree.h>
#include <base/error_text.h>
#include <base/os/clock.h>
#include <client/buffer.h>
#include <client/curl_handles.h>
#include <client/entropy.h>
#include <client/exchange.h>
#include <client/fork.h>
#include <client/handle.h>
#include <client/idempotency.h>
#include <client/nodes.h>
#include <client/response_parser.h>
#include <client/tls_errors.h>

#include <cjson/cJSON.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    /* The initial timeout of the readiness check is a tenth of the call's remaining time, clamped
     * to these bounds. */
    READY_CHECK_MIN_MS = 250,
    READY_CHECK_MAX_MS = 1000,
    /* A TLS connection gets at least this long to be set up, if the deadline allows.  Giving up
     * earlier would waste the work that a busy node has put into the handshake. */
    HANDSHAKE_MS = 1500,
    BACKOFF_MIN_MS = 20,
    BACKOFF_MAX_MS = 400,
    /* A write is not retried if less than this time is left before the deadline. */
    WRITE_AGAIN_MIN_MS = 50,
    /* After each failed round, the call doubles the pause between rounds, and the timeout for
     * checking a node's readiness.  The doubling stops after this many rounds. */
    DOUBLINGS_MAX = 5,
    /* One dead node must not use up a call's timeout.  So an attempt that can be repeated elsewhere
     * gets only half of the call's remaining time, provided that the half exceeds this minimum.
     * Less would be too short even for a healthy node, so the attempt then gets all of the time. */
    ATTEMPT_SHARE_MIN_MS = 300,
    /* Likewise, connecting gets only a quarter of the call's remaining time, provided that the
     * quarter exceeds this minimum. */
    CONNECT_SHARE_MIN_MS = 200,
    /* The shortest and the longest time that a node accepts in ?wait= and ?poll=. */
    WAIT_MIN_MS = 100,
    WAIT_MAX_MS = 10 * 60 * 1000,
    POLL_MS = 5000,
    STATUS_STILL_WAITING = 202,
    STATUS_TOO_MANY_REQUESTS = 429,
};

/* The state of one library call across all its attempts. */
struct client_call {
    struct holdfast *db;
    const struct request *request;
    struct result *result;
    struct connection *connection;
    /* The only node that may be asked, if the application named one.  Otherwise NULL. */
    const char *only_node;
    uint64_t deadline_ms;
    uint32_t timeout_ms;
    /* The time until which the request may wait, or 0.  `deadline_ms` is this time plus
     * `timeout_ms`, except before the first answer to a wait without a limit. */
    uint64_t wait_until_ms;
    uint32_t poll_ms;
    char resume[RESUME_SIZE + 1]; /* What the last poll has answered, or "". */
    /* A time shortly before the deadline.  From then on, the request is sent even to nodes whose
     * GET /readyz says that they cannot serve requests. */
    uint64_t last_resort_ms;
    struct idempotency key;
    unsigned token_version; /* The version of the handle's token when the call began. */
    bool switched_token;    /* True once the call has used its one retry with a new token. */
    struct round round;
    unsigned rounds; /* How many passes over all nodes have failed so far. */
    bool was_redirected;
    /* The node that must be asked next, for example after a redirect, or "" if the choice is
     * free. */
    char next[HOLDFAST_URL_MAX];
    /* The pause that an overloaded node asked for in its Retry-After header, or 0. */
    uint32_t retry_after_ms;
    /* How many nodes have failed because of TLS in the current pass over the nodes.  If all did,
     * the call gives up, because waiting does not repair a certificate. */
    unsigned untrusted;
};

enum verdict { CALL_DONE, CALL_TRY_NEXT };

/* Extends the call's deadline by the time that a DNS lookup took, so that one dead name server
 * cannot use up the call's whole timeout.  Only lookups during the first pass over the nodes count.
 *
 * The deadline is not extended if the call is a write that may already have been applied.  A late
 * retry could arrive after the cluster has forgotten the write's idempotency key, and the write
 * would be applied twice. */
static void extend_deadline_by_lookup(struct client_call *call, uint64_t lookup_ms)
{
    if (call->rounds > 0 || call->key.outcome_unknown)
        return;
    call->deadline_ms += lookup_ms;
    call->last_resort_ms += lookup_ms;
}

/* Updates `call->db->nodes` after a request to `node`: whether that node responded, and which node
 * is the leader.
 *
 * Set `shows_readiness` if the HTTP status shows whether the node can serve requests: for GET
 * /readyz, or if the response shows that the node knows a leader.  Any status but 503 then marks
 * the node as ready. */
static void learn_from(struct client_call *call, const char *node, const struct exchange *exchange,
                       bool shows_readiness)
{
    struct holdfast *db = call->db;
    char url[HOLDFAST_URL_MAX];
    call->next[0] = '\0';
    extend_deadline_by_lookup(call, exchange->lookup_ms);
    uint64_t now = clock_boot_ms();
    pthread_mutex_lock(&db->lock);
    if (exchange->end != EXCHANGE_COMPLETED) {
        if (exchange->end != EXCHANGE_NO_MEMORY && exchange->end != EXCHANGE_TOO_BIG)
            nodes_on_failure(&db->nodes, node, now);
    } else {
        if (exchange->status == 503)
            nodes_on_failure(&db->nodes, node, now);
        else
            nodes_on_response(&db->nodes, node, shows_readiness, now);
        if (nodes_find_endpoint(&db->nodes, node, exchange->leader, url))
            nodes_set_leader(&db->nodes, url);
        else if (strcmp(db->nodes.leader, node) == 0)
            nodes_set_leader(&db->nodes, "");
    }
    pthread_mutex_unlock(&db->lock);
}

/* Sets the result's error for a request that could not be sent to `node` at all. */
static void report_unreachable(struct client_call *call, const char *node,
                               const struct exchange *exchange)
{
    if (exchange->untrusted) {
        result_error(call->result, HOLDFAST_UNTRUSTED, "%s", exchange->error);
        call->result->public.hint = result_text(call->result, exchange->hint);
        call->untrusted++;
    } else {
        result_error(call->result, HOLDFAST_UNREACHABLE, "cannot reach %s: %s", node,
                     exchange->error);
    }
}

/* Sets the result's error and outcome for an exchange that ended without a complete response, and
 * decides whether another node may be tried. */
static enum verdict handle_failure(struct client_call *call, const char *node,
                                   const struct exchange *exchange)
{
    struct result *result = call->result;
    bool is_write = call->request->is_write;
    result->public.outcome =
        is_write && exchange->end != EXCHANGE_NOT_SENT ? HOLDFAST_UNKNOWN : HOLDFAST_NOT_APPLIED;
    switch (exchange->end) {
    case EXCHANGE_NOT_SENT:
        report_unreachable(call, node, exchange);
        return CALL_TRY_NEXT;
    case EXCHANGE_TOO_BIG:
        result_error(result, HOLDFAST_TOO_LARGE, "the response from %s is larger than %zu bytes",
                     node, call->db->answer_max);
        return CALL_DONE;
    case EXCHANGE_NO_MEMORY:
        result->failed = true;
        return CALL_DONE;
    case EXCHANGE_LOST:
    case EXCHANGE_COMPLETED:
        break;
    }
    if (exchange->sink_aborted) {
        result_error(result, HOLDFAST_BAD_ARGUMENT, "the caller aborted the response from %s",
                     node);
        return CALL_DONE;
    }
    if (exchange->body.failed)
        result->failed = true;
    result_error(result, exchange->timed_out ? HOLDFAST_TIMEOUT : HOLDFAST_BROKEN_ANSWER,
                 exchange->timed_out ? "%s did not answer in time: %s"
                                     : "the connection to %s broke before it answered: %s",
                 node, exchange->error);
    bool must_not_repeat = is_write || (call->request->is_stream && exchange->sink_begun);
    return must_not_repeat || result->failed ? CALL_DONE : CALL_TRY_NEXT;
}

static enum verdict handle_invalid_response(struct client_call *call, const char *node, int status)
{
    bool is_write = call->request->is_write;
    result_error(call->result, HOLDFAST_BROKEN_ANSWER,
                 "%s answered %d with something that is not Holdfast's", node, status);
    call->result->public.outcome = is_write ? HOLDFAST_UNKNOWN : HOLDFAST_NOT_APPLIED;
    return is_write ? CALL_DONE : CALL_TRY_NEXT;
}

static bool is_told_to_wait(const struct holdfast_result *r)
{
    return r->error == HOLDFAST_OVERLOADED && r->http_status == STATUS_TOO_MANY_REQUESTS;
}

static enum verdict handle_error_response(struct client_call *call, const char *node, cJSON *json,
                                          struct exchange *exchange)
{
    struct holdfast_result *r = &call->result->public;
    bool retryable = false;
    if (response_requires_tls(json) && !url_is_https(node)) {
        tls_explain_required(node, exchange);
        exchange->untrusted = true;
        r->outcome = HOLDFAST_NOT_APPLIED;
        report_unreachable(call, node, exchange);
        return CALL_TRY_NEXT;
    }
    if (!response_read_error(call->result, json, &retryable)) {
        if (!call->request->wants_raw_response)
            return handle_invalid_response(call, node, exchange->status);
        /* The caller asked for the raw response, so a body that is not in Holdfast's error format
         * is acceptable.  For example, /health sends such a body with its 503.  Report a generic
         * error with the HTTP status. */
        result_error(call->result, HOLDFAST_SERVER_ERROR, "%s answered %d", node, exchange->status);
    }
    /* After many wrong tokens from one address, a node refuses further ones with 429.  It may only
     * lag behind a new token, so give the other nodes one chance. */
    if (r->error == HOLDFAST_OVERLOADED && exchange->refuses_credential) {
        r->error = HOLDFAST_UNAUTHENTICATED;
        retryable = call->rounds == 0;
    }
    /* A raw response is the caller's to judge, unless the node has not looked at the request. */
    if (call->request->wants_raw_response && strcmp(r->code, "witness") != 0 && !is_told_to_wait(r))
        return CALL_DONE;
    if (!call->request->is_write)
        r->outcome = HOLDFAST_NOT_APPLIED;
    if (r->error == HOLDFAST_OVERLOADED)
        call->retry_after_ms = exchange->retry_after_ms;
    bool timed_out_read = r->error == HOLDFAST_TIMEOUT && !call->request->is_write;
    bool again = r->outcome == HOLDFAST_NOT_APPLIED && (retryable || timed_out_read);
    return again ? CALL_TRY_NEXT : CALL_DONE;
}

/* Continues at `location` if that is an endpoint, and otherwise at the same node.  From now on the
 * request has redirect=0, so any node forwards it to the leader. */
static enum verdict handle_redirect(struct client_call *call, const char *node,
                                    const char *location)
{
    call->result->public.outcome = HOLDFAST_NOT_APPLIED;
    result_error(call->result, HOLDFAST_NO_LEADER, "%s redirects to %s", node,
                 location[0] != '\0' ? location : "an unusable Location");
    if (!call->was_redirected && !nodes_find_endpoint(&call->db->nodes, node, location, call->next))
        snprintf(call->next, sizeof(call->next), "%s", node);
    call->was_redirected = true;
    return CALL_TRY_NEXT;
}

/* Fills `call->result`, which is blank, from a complete response. */
static enum verdict handle_response(struct client_call *call, const char *node,
                                    struct exchange *exchange)
{
    struct result *result = call->result;
    struct holdfast_result *r = &result->public;
    r->http_status = exchange->status;
    response_take_body(result, &exchange->body, exchange->is_packed);
    r->leader = result_text(result, exchange->leader);
    r->revision = exchange->revision;
    if (exchange->status == 307 || exchange->status == 308)
        return handle_redirect(call, node, exchange->location);
    cJSON *json = result->tree;
    bool accepts_any_body = call->request->wants_raw_response || call->request->sink != NULL;
    if (exchange->status < 200 || exchange->status > 299)
        return handle_error_response(call, node, json, exchange);
    if (json == NULL && !accepts_any_body)
        return handle_invalid_response(call, node, exchange->status);
    r->outcome = HOLDFAST_APPLIED;
    return CALL_DONE;
}

/* Returns true if the call has no other node to fall back on, because the application named one
 * node or the handle has only one endpoint. */
static bool has_single_node(const struct client_call *call)
{
    return call->only_node != NULL || call->db->nodes.n_endpoints == 1;
}

/* Returns true if the request should be sent even to a node whose readiness check answered 503. */
static bool accepts_unready_node(const struct client_call *call, uint64_t now)
{
    const struct request *request = call->request;
    if (request->works_without_leader)
        return true;
    bool is_deadline_near = now >= call->last_resort_ms;
    /* If a request carries ?timeout=, an unready node may hold the request for that long, waiting
     * for a leader.  That could leave no time to try other nodes, so use an unready node only as a
     * last resort. */
    bool waits_for_leader = request->takes_timeout;
    if (waits_for_leader)
        return is_deadline_near;
    bool have_all_nodes_failed = call->rounds > 0;
    return is_deadline_near || have_all_nodes_failed;
}

/* Records in the result why `node` failed its readiness check.  If the result already has an HTTP
 * response from an earlier attempt, keeps that response, which is more informative. */
static void report_unready(struct client_call *call, const char *node,
                           const struct exchange *exchange)
{
    struct result *result = call->result;
    struct holdfast_result *r = &result->public;
    r->attempts++;
    if (r->http_status != 0)
        return;
    r->node = result_text(result, node);
    r->outcome = HOLDFAST_NOT_APPLIED;
    if (exchange->end == EXCHANGE_COMPLETED) {
        r->http_status = exchange->status;
        result_error(result, HOLDFAST_NO_LEADER, "%s has no leader, or is stopping", node);
    } else if (exchange->timed_out) {
        result_error(result, HOLDFAST_TIMEOUT, "%s did not answer in time: %s", node,
                     exchange->error);
    } else {
        report_unreachable(call, node, exchange);
    }
}

/* Returns the connect timeout, which is normally `ms`.  For https it is at least HANDSHAKE_MS,
 * because a node answers slowly while many clients do TLS handshakes at once.  The result never
 * exceeds `remaining`. */
static uint32_t time_to_connect(const char *node, uint32_t ms, uint32_t remaining)
{
    uint32_t min_ms = url_is_https(node) ? HANDSHAKE_MS : 0;
    ms = ms < min_ms ? min_ms : ms;
    return ms < remaining ? ms : remaining;
}

/* Sends GET /readyz to the node with a short timeout.  `out` gets the status and the headers, and
 * the body is discarded. */
static void ask_ready(struct client_call *call, const char *node, uint64_t now,
                      struct exchange *out)
{
    static const struct request ready = { .method = "GET", .target = "/readyz" };
    uint32_t remaining = (uint32_t)min_u64(call->deadline_ms - now, UINT32_MAX);
    /* This readiness check should take only a small part of the call's remaining time, and never
     * more than half. */
    uint64_t tenth = remaining / 10;
    uint32_t timeout = (uint32_t)min_u64(max_u64(tenth, READY_CHECK_MIN_MS), READY_CHECK_MAX_MS);
    /* Double the timeout in each round, because all nodes may be slow or far away. */
    timeout <<= min_u64(call->rounds, DOUBLINGS_MAX);
    timeout = time_to_connect(node, timeout, remaining);
    if (timeout > remaining / 2)
        timeout = remaining / 2 + 1;
    exchange_run(call->db, call->connection, &ready, node, timeout, timeout, out);
    buffer_free(&out->body);
}

/* Asks `node` whether it is ready, and returns true if the request should be sent to it.  Otherwise
 * `call->result` records why the node was skipped. */
static bool check_node(struct client_call *call, const char *node, uint64_t now)
{
    struct exchange exchange;
    ask_ready(call, node, now, &exchange);
    learn_from(call, node, &exchange, true);
    bool usable = exchange.end == EXCHANGE_COMPLETED &&
                  (exchange.status != 503 || accepts_unready_node(call, now));
    if (!usable)
        report_unready(call, node, &exchange);
    return usable;
}

/* Returns true if the last attempt was refused, and can be repeated with a new token. */
static bool switch_token(struct client_call *call)
{
    const struct holdfast_result *r = &call->result->public;
    if (call->switched_token || !handle_renew_token(call->db, r, call->token_version))
        return false;
    /* The cluster stores idempotency keys per identity, so it would not recognize the write. */
    if (call->key.outcome_unknown || r->outcome != HOLDFAST_NOT_APPLIED)
        return false;
    wipe_secret(call->key.token, sizeof(call->key.token));
    pthread_mutex_lock(&call->db->lock);
    strcpy(call->key.token, call->db->token);
    pthread_mutex_unlock(&call->db->lock);
    call->switched_token = true;
    return true;
}

static enum verdict try_node(struct client_call *call, const char *node, uint64_t now)
{
    struct holdfast *db = call->db;
    uint32_t remaining = (uint32_t)(call->deadline_ms - now);
    if (now < call->wait_until_ms)
        remaining = (uint32_t)min_u64(call->deadline_ms - now, call->timeout_ms);
    uint32_t timeout = remaining;
    struct exchange exchange;
    struct result before;
    bool alone = has_single_node(call);
    struct request request = *call->request;
    request.key = call->key.key[0] != '\0' || request.only_acknowledges ? &call->key : NULL;
    uint64_t wait_ms = saturating_sub(call->wait_until_ms, now);
    request.wait_ms = wait_ms > 0 ? min_u64(max_u64(wait_ms, WAIT_MIN_MS), WAIT_MAX_MS) : 0;
    request.poll_ms = call->poll_ms;
    request.forbids_redirect = call->was_redirected;
    request.response_ms = remaining;
    request.resume = call->resume[0] != '\0' ? call->resume : NULL;
    bool can_move_on = !request.is_write || request.key != NULL;
    /* If there are other nodes to try, connecting gets only a quarter of the remaining time.  If
     * the request can be repeated on another node (`can_move_on`), the whole attempt gets only
     * half. */
    if (!alone && can_move_on && remaining / 2 > ATTEMPT_SHARE_MIN_MS)
        timeout = remaining / 2;
    /* Once a client has a place in the queue of a lock, it must move on before its lease ends. */
    if (!alone && request.resume != NULL && wait_ms > 0 && call->request->poll_ms != 0)
        timeout = (uint32_t)min_u64(timeout, (uint64_t)call->poll_ms
                                                 << min_u64(call->rounds, DOUBLINGS_MAX));
    uint32_t connect_ms = remaining;
    if (!alone && remaining / 4 > CONNECT_SHARE_MIN_MS)
        connect_ms = remaining / 4;
    connect_ms = time_to_connect(node, connect_ms, remaining);
    exchange_run(db, call->connection, &request, node, timeout, connect_ms, &exchange);
    result_save(call->result, &before);
    call->result->public.attempts++;
    call->result->public.node = result_text(call->result, node);
    learn_from(call, node, &exchange, exchange.leader[0] != '\0');
    enum verdict verdict = exchange.end == EXCHANGE_COMPLETED
                               ? handle_response(call, node, &exchange)
                               : handle_failure(call, node, &exchange);
    buffer_free(&exchange.body);
    enum idempotency_action next =
        idempotency_next_action(&call->key, call->request, &call->result->public);
    bool has_new_token = switch_token(call);
    if (verdict == CALL_DONE)
        result_clear(&before); /* No earlier error may hide why the call has ended. */
    result_prefer_response(call->result, &before);
    if (next == KEY_SEND_WITHOUT || has_new_token) {
        snprintf(call->next, sizeof(call->next), "%s", node);
        call->retry_after_ms = 0;
        return CALL_TRY_NEXT;
    }
    return next == KEY_USUAL_RULES ? verdict : CALL_TRY_NEXT;
}

static uint32_t random_below(uint32_t n)
{
    uint32_t x;
    if (getentropy(&x, sizeof(x)) != 0)
        x = (uint32_t)clock_boot_ms();
    return x % n;
}

/* Sleeps before the call tries all nodes once more, and resets the record of which nodes were
 * tried.  The pause grows exponentially with each pass over the nodes, and half of the pause is
 * random.  Returns false, without sleeping, if the pause would reach the call's deadline. */
static bool back_off(struct client_call *call)
{
    uint32_t max_ms =
        call->rounds < DOUBLINGS_MAX ? (uint32_t)BACKOFF_MIN_MS << call->rounds : BACKOFF_MAX_MS;
    uint32_t pause_ms = max_ms / 2 + random_below(max_ms / 2 + 1);
    if (pause_ms < call->retry_after_ms)
        pause_ms = call->retry_after_ms;
    call->retry_after_ms = 0;
    uint64_t now = clock_boot_ms();
    if (now < call->last_resort_ms && now + pause_ms > call->last_resort_ms)
        pause_ms = (uint32_t)(call->last_resort_ms - now);
    if (now + pause_ms >= call->deadline_ms)
        return false;
    struct timespec time = { .tv_sec = pause_ms / 1000,
                             .tv_nsec = (long)(pause_ms % 1000) * 1000000 };
    /* A signal may cut the sleep short, which only brings the next attempt forward. */
    clock_nanosleep(CLOCK_MONOTONIC, 0, &time, NULL);
    call->rounds++;
    call->round.n_asked = 0;
    call->untrusted = 0;
    return true;
}

/* Chooses the next node to ask, and writes its URL to `node`.  If all nodes have been asked, it
 * first pauses and starts over.  Returns false if the call must give up. */
static bool choose_node(struct client_call *call, char node[HOLDFAST_URL_MAX])
{
    struct holdfast *db = call->db;
    if (call->only_node != NULL) {
        snprintf(node, HOLDFAST_URL_MAX, "%s", call->only_node);
        return call->result->public.attempts == 0 || call->next[0] != '\0' ||
               (call->retry_after_ms > 0 && is_told_to_wait(&call->result->public) &&
                back_off(call));
    }
    if (call->next[0] != '\0') {
        memcpy(node, call->next, HOLDFAST_URL_MAX);
        return true;
    }
    /* An overloaded node has asked this client to wait.  Wait even before trying another node,
     * because that node would only forward a write to the same leader. */
    if (call->retry_after_ms > 0 && !back_off(call))
        return false;
    for (;;) {
        pthread_mutex_lock(&db->lock);
        bool found = nodes_pick(&db->nodes, &call->round, call->request->wants_leader,
                                clock_boot_ms(), node);
        pthread_mutex_unlock(&db->lock);
        if (found)
            return true;
        if (call->untrusted > 0 && call->untrusted == call->round.n_asked)
            return false;
        if (!back_off(call))
            return false;
        if (call->request->retrying != NULL)
            call->request->retrying(call->request->retrying_arg, call->result->public.message);
    }
}

/* If the connection has been idle for a while, tests it with a quick GET /readyz.  A firewall may
 * have dropped it silently.  Without the test, the real request would wait for its whole timeout,
 * and a write would end with an unknown outcome.  If the test fails, libcurl closes the connection,
 * and the real request gets a new one. */
static void check_idle_connection(struct client_call *call, const char *node, uint64_t now)
{
    uint64_t used_ms = call->connection->used_ms;
    struct exchange exchange;
    if (used_ms != 0 && now >= used_ms + READY_MS && call->result->public.attempts == 0)
        ask_ready(call, node, now, &exchange);
}

static bool is_ready(struct client_call *call, const char *node, uint64_t now)
{
    pthread_mutex_lock(&call->db->lock);
    bool known = nodes_is_ready(&call->db->nodes, node, now);
    pthread_mutex_unlock(&call->db->lock);
    if (!known && !has_single_node(call))
        return check_node(call, node, now);
    check_idle_connection(call, node, now);
    return true;
}

/* Returns true if there is time for another attempt.  A write is not retried just before the
 * deadline: the retry would probably time out, and turn the certain outcome "not applied" into
 * "unknown". */
static bool has_time_for_attempt(const struct client_call *call, uint64_t now)
{
    bool again = call->result->public.attempts > 0 && call->request->is_write;
    return now + (again ? WRITE_AGAIN_MIN_MS : 0) < call->deadline_ms;
}

/* Returns true if a callback of the application has forked during this call, and this process is
 * the child. */
static bool is_inherited(const struct client_call *call)
{
    return fork_is_inherited(call->connection->generation);
}

static void try_until_done(struct client_call *call)
{
    char node[HOLDFAST_URL_MAX];
    while (!request_is_cancelled(call->request) && choose_node(call, node) && !is_inherited(call)) {
        uint64_t now = clock_boot_ms();
        if (!has_time_for_attempt(call, now))
            break;
        round_add(&call->round, node);
        bool ready = is_ready(call, node, now);
        now = clock_boot_ms();
        if (ready && has_time_for_attempt(call, now) && try_node(call, node, now) == CALL_DONE)
            return;
        if (call->result->failed || is_inherited(call))
            return;
    }
    if (call->result->public.attempts == 0)
        result_error(call->result, HOLDFAST_TIMEOUT, "timed out before contacting a node");
}

/* Gives the call its timeout, counted from `start_ms`.  In the last quarter of that time, the call
 * also tries nodes that report that they are not ready. */
static void set_deadline(struct client_call *call, uint64_t start_ms)
{
    call->deadline_ms = start_ms + call->timeout_ms;
    call->last_resort_ms = call->deadline_ms - call->timeout_ms / 4;
}

static void allow_full_wait(struct client_call *call)
{
    uint32_t poll_ms = call->request->poll_ms != 0 ? call->request->poll_ms : POLL_MS;
    call->poll_ms = (uint32_t)max_u64(min_u64(poll_ms, POLL_MS), WAIT_MIN_MS);
    set_deadline(call, call->wait_until_ms);
}

static void set_times(struct client_call *call, uint32_t timeout_ms)
{
    const struct request *request = call->request;
    uint64_t now = clock_boot_ms();
    call->timeout_ms = timeout_ms;
    call->wait_until_ms = request->wait_ms > 0 ? now + min_u64(request->wait_ms, INT64_MAX) : 0;
    call->poll_ms = WAIT_MIN_MS;
    set_deadline(call, now);
    /* A wait without a limit outlasts any outage, so it would hide a wrong address for ever.  It
     * begins with a brief poll, which must be answered within the timeout. */
    bool needs_first_answer = request->wait_ms == HOLDFAST_WAIT_FOREVER &&
                              (request->retrying == NULL || request->waiting != NULL);
    if (request->wait_ms > 0 && !needs_first_answer)
        allow_full_wait(call);
}

/* If a poll has answered that the request is still waiting, prepares the next poll, and returns
 * true. */
static bool prepare_next_poll(struct client_call *call)
{
    struct result *result = call->result;
    if (call->request->wait_ms == 0 || result->public.error != HOLDFAST_OK || result->failed ||
        result->public.http_status != STATUS_STILL_WAITING)
        return false;
    const char *resume = tree_text(result->tree, "resume");
    if (!response_is_id(resume)) {
        handle_invalid_response(call, result->public.node, STATUS_STILL_WAITING);
        return false;
    }
    memcpy(call->resume, resume, RESUME_SIZE);
    /* The place in a queue is valid at any node, but this node is known to work. */
    snprintf(call->next, sizeof(call->next), "%s", result->public.node);
    result_clear(result);
    call->switched_token = call->was_redirected = false;
    call->round.n_asked = call->rounds = call->untrusted = 0;
    allow_full_wait(call);
    if (call->request->waiting != NULL)
        call->request->waiting(call->request->retrying_arg);
    return true;
}

static bool call_init(struct client_call *call, const struct holdfast_call *asked,
                      char only_node[HOLDFAST_URL_MAX])
{
    struct holdfast *db = call->db;
    struct error_text why;
    uint32_t timeout_ms = asked->timeout_ms == 0 ? db->timeout_ms : asked->timeout_ms;
    set_times(call, timeout_ms);
    if (asked->node != NULL) {
        if (!url_parse(asked->node, strlen(asked->node), "", only_node, &why) ||
            !nodes_may_send(&db->nodes, only_node, &why)) {
            result_error(call->result, HOLDFAST_BAD_ARGUMENT, "%s", why.text);
            return false;
        }
        call->only_node = only_node;
    }
    call->token_version = handle_token_version(db);
    const char *refusal =
        idempotency_begin(db, call->request, asked->idempotency_key, timeout_ms, &call->key);
    if (refusal != NULL) {
        result_error(call->result, HOLDFAST_BAD_ARGUMENT, "%s", refusal);
        return false;
    }
    call->connection = connection_take(db);
    if (call->connection == NULL)
        call->result->failed = true;
    return call->connection != NULL;
}

/* Takes a cancelled call out of the queue of waiters for a lock.  The node's response becomes the
 * call's result. */
static void withdraw(struct client_call *call)
{
    struct request request = *call->request;
    /* Without a wait, the node grants the lock if its turn has come, and otherwise removes the
     * waiter.  It finds the waiter by `resume`, or else by the idempotency key. */
    request.wait_ms = 0;
    request.cancel = NULL;
    struct client_call last = { .db = call->db,
                                .request = &request,
                                .result = call->result,
                                .connection = call->connection,
                                .key = call->key };
    memcpy(last.resume, call->resume, sizeof(last.resume));
    set_times(&last, call->db->timeout_ms);
    try_until_done(&last);
    wipe_secret(last.key.token, sizeof(last.key.token));
}

void call_run(struct holdfast *db, const struct request *request, const struct holdfast_call *asked,
              struct result *result)
{
    struct client_call call = { .db = db, .request = request, .result = result };
    char only_node[HOLDFAST_URL_MAX];
    if (!call_init(&call, asked, only_node))
        return;
    do
        try_until_done(&call);
    while (!is_inherited(&call) && prepare_next_poll(&call));
    bool may_be_queued = call.key.outcome_unknown || call.resume[0] != '\0';
    if (may_be_queued && result->public.error != HOLDFAST_OK && !is_inherited(&call) &&
        request_is_cancelled(request) && request->cancel->leaves_queue)
        withdraw(&call);
    if (is_inherited(&call)) {
        /* One of the application's callbacks has forked during this call, and we are the child.
         * The connection and the idempotency key belong to the parent, so do not give them back to
         * `db`. */
        result_error(result, HOLDFAST_FORKED, "the call continues in the parent process only");
        result->public.outcome = request->is_write ? HOLDFAST_UNKNOWN : HOLDFAST_NOT_APPLIED;
        wipe_secret(call.key.token, sizeof(call.key.token));
        return;
    }
    if (request->last_key != NULL)
        *request->last_key = call.key;
    if (request->last_resume != NULL)
        memcpy(*request->last_resume, call.resume, sizeof call.resume);
    idempotency_end(db, request, &call.key, &result->public);
    connection_return(db, call.connection);
}
