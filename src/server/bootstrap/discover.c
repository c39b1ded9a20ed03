/* discover.c - a node without a data directory finds the others by name.  In rounds it looks up the
 * name, asks every address, and answers the same question itself, until discover_rules.c decides to
 * begin or to join a cluster.  Nothing is written and nothing else is served meanwhile. */
#include "discover.h"
#include "../process.h"

#include <holdfast/address.h>
#include <holdfast/clock.h>
#include <holdfast/http_client.h>
#include <holdfast/json.h>
#include <holdfast/panic.h>
#include <holdfast/thread.h>
#include <holdfast/tls.h>

#include <cjson/cJSON.h>
#include <event2/event.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    LOOK_MS = 10,       /* polls for the end of a lookup, and for answers */
    PAUSE_MIN_MS = 250, /* between rounds while something changes */
    PAUSE_MAX_MS = 4000,
    ASK_TIMEOUT_MS = 2000,
    LOG_AGAIN_MS = 10 * 1000,
    WHOIS_MAX = 16 * 1024,
};

struct asking {
    struct seeker *seeker;
    struct answer *answer;
};

struct seeker {
    const struct options *options;
    struct tls *tls; /* or NULL */
    struct event_base *base;
    struct http_server *server;
    struct event *sigterm, *sigint;
    bool ending;
    struct discovery discovery;
    struct round round;
    struct asking askings[ANSWERS_MAX];
    uint32_t n_pending;
    char logged[WHY_MAX];
    uint64_t logged_ms;
};

static void turn(struct seeker *seeker, uint32_t ms)
{
    struct timeval time = { ms / 1000, (ms % 1000) * 1000 };
    event_base_loopexit(seeker->base, &time);
    event_base_dispatch(seeker->base);
}

/* ---- what this node answers */

static void write_whois(struct json *json, const struct discovery *discovery)
{
    json_id(json, "waits", discovery->nonce);
    json_text(json, "raft_addr", discovery->raft_addr);
    json_u64(json, "expect", discovery->expect);
    json_open(json, "ready", '[');
    for (uint32_t i = 0; i < discovery->ready.n; i++)
        json_text(json, NULL, discovery->ready.at[i]);
    json_close(json, ']');
}

static void on_request(void *arg, struct http_request *request)
{
    const struct seeker *seeker = arg;
    struct json json;
    bool whois = http_request_method(request) == HTTP_GET &&
                 slice_equal(http_request_path(request), slice_text("/raft/whois"));
    json_init_object(&json);
    if (whois) {
        write_whois(&json, &seeker->discovery);
    } else {
        json_open(&json, "error", '{');
        json_text(&json, "code", "no_leader");
        json_text(&json, "message", "this node has not joined a cluster yet");
        json_text(&json, "outcome", "not_applied");
        json_close(&json, '}');
    }
    json_close(&json, '}');
    http_reply(request, whois ? 200 : 503, "application/json", NULL, 0, json_slice(&json));
    json_fini(&json);
}

static bool open_port(struct seeker *seeker, char *why)
{
    struct http_config config = {
        .address = seeker->options->raft_listen,
        .tls = seeker->tls,
        .headers_max = 4096,
        .body_max = 64 * 1024,
        .connections_max = 64,
        .evict_after_ms = 1000,
        .held_max = 1024 * 1024,
        .headers_timeout_ms = 2000,
        .body_timeout_ms = 2000,
        .idle_timeout_ms = 2000,
        .write_timeout_ms = 2000,
    };
    char message[HTTP_MESSAGE_MAX];
    if (http_server_new(seeker->base, &config, on_request, NULL, seeker, &seeker->server,
                        message) == OK)
        return true;
    return reject(why, "--raft-listen: %s", message);
}

/* ---- what the others answer */

static bool read_address(const cJSON *item, char out[ADDRESS_MAX + 1])
{
    const char *text = cJSON_GetStringValue(item);
    if (text == NULL || !address_valid(slice_text(text)))
        return false;
    snprintf(out, ADDRESS_MAX + 1, "%s", text);
    return true;
}

static bool read_set(const cJSON *json, const char *name, struct address_list *out)
{
    const cJSON *item, *array = cJSON_GetObjectItemCaseSensitive(json, name);
    bool good = cJSON_IsArray(array);
    out->n = 0;
    cJSON_ArrayForEach(item, array) good =
        good && out->n < MEMBERS_MAX && read_address(item, out->at[out->n]) && ++out->n > 0;
    return good;
}

static void read_answer(const struct discovery *discovery, struct slice text, struct answer *out)
{
    cJSON *json = cJSON_ParseWithLength(text.data, text.size);
    const cJSON *expect = cJSON_GetObjectItemCaseSensitive(json, "expect"), *item;
    if (!read_address(cJSON_GetObjectItemCaseSensitive(json, "raft_addr"), out->raft_addr)) {
        cJSON_Delete(json);
        return;
    }
    if (server_read_id(json, "waits", &out->nonce) && read_set(json, "ready", &out->set) &&
        cJSON_IsNumber(expect)) {
        out->kind = ANSWER_WAITS;
        out->expect = expect->valuedouble >= 0 && expect->valuedouble <= VOTERS_MAX
                          ? (uint32_t)expect->valuedouble
                          : 0;
    } else if (server_read_id(json, "cluster_id", &out->cluster) &&
               read_set(json, "first_members", &out->set)) {
        out->kind = ANSWER_MEMBER;
        cJSON_ArrayForEach(item, cJSON_GetObjectItemCaseSensitive(json, "vacant"))
        {
            const char *address = cJSON_GetStringValue(item);
            if (address != NULL && strcmp(address, discovery->raft_addr) == 0)
                out->vacant = true;
        }
    }
    cJSON_Delete(json);
}

static void on_answer(void *arg, const struct http_client_response *response)
{
    struct asking *asking = arg;
    struct answer *answer = asking->answer;
    char host[256], why[ADDRESS_WHY_MAX];
    uint16_t port;
    asking->seeker->n_pending--;
    if (response->status == 200)
        read_answer(&asking->seeker->discovery, blob_slice(response->body), answer);
    if (answer->kind != ANSWER_NONE &&
        !(address_parse(answer->raft_addr, false, host, &port, why) &&
          tls_matches_host(response->connection, host))) {
        log_warn("a node's certificate does not name the host of its raft address",
                 "asked=%s raft_addr=%s", answer->contact, answer->raft_addr);
        answer->kind = ANSWER_NONE;
    }
}

static void ask(struct seeker *seeker, const char *contact)
{
    struct round *round = &seeker->round;
    struct http_client_request request = {
        .address = contact,
        .tls = seeker->tls,
        .any_host = true, /* DNS gives addresses, certificates have names: the answer says which */
        .method = "GET",
        .path = "/raft/whois",
        .headers = "",
        .response_max = WHOIS_MAX,
        .connect_timeout_ms = ASK_TIMEOUT_MS,
        .response_timeout_ms = ASK_TIMEOUT_MS,
    };
    for (uint32_t i = 0; i < round->n; i++)
        if (strcmp(round->answers[i].contact, contact) == 0)
            return;
    if (round->n == ANSWERS_MAX)
        return;
    struct asking *asking = &seeker->askings[round->n];
    *asking = (struct asking) { .seeker = seeker, .answer = &round->answers[round->n++] };
    snprintf(asking->answer->contact, sizeof asking->answer->contact, "%s", contact);
    seeker->n_pending++;
    http_client_start(seeker->base, &request, on_answer, asking);
}

/* ---- a lookup, on its own thread so that requests are answered meanwhile */

struct lookup_job {
    const struct options *options;
    struct contacts *found;
    char *why;
    bool good;
    atomic_bool done;
};

static void *run_lookup(void *arg)
{
    struct lookup_job *job = arg;
    job->good =
        discover_look_up(&job->options->discover, job->options->dns_server, job->found, job->why);
    atomic_store(&job->done, true);
    return NULL;
}

static bool look_up(struct seeker *seeker, struct contacts *out, char *why)
{
    struct lookup_job job = { .options = seeker->options, .found = out, .why = why };
    pthread_t thread;
    if (!thread_start(&thread, "lookup", run_lookup, &job))
        panic(EXIT_STATUS_IO, "cannot create a thread");
    while (!atomic_load(&job.done))
        turn(seeker, LOOK_MS);
    pthread_join(thread, NULL);
    return job.good;
}

/* ---- rounds */

static void run_round(struct seeker *seeker, const struct contacts *seen)
{
    struct round *round = &seeker->round;
    const struct contacts *known = &seeker->discovery.known;
    memset(round, 0, sizeof *round);
    round->seen = *seen;
    for (uint32_t i = 0; i < seen->n; i++)
        ask(seeker, seen->at[i]);
    for (uint32_t i = 0; i < known->n; i++)
        ask(seeker, known->at[i]);
    while (seeker->n_pending > 0)
        turn(seeker, LOOK_MS);
}

/* Logs a new reason at once, an old one every ten seconds.  Returns true if it is new. */
static bool log_reason(struct seeker *seeker, const char *why)
{
    uint64_t now_ms = clock_monotonic_ms();
    bool fresh = strcmp(why, seeker->logged) != 0;
    if (fresh || now_ms - seeker->logged_ms >= LOG_AGAIN_MS) {
        log_info("looking for the other nodes", "at=%s why=\"%s\"", seeker->options->discover.name,
                 why);
        snprintf(seeker->logged, sizeof seeker->logged, "%s", why);
        seeker->logged_ms = now_ms;
    }
    return fresh;
}

static enum discovery_verdict seek(struct seeker *seeker)
{
    uint32_t pause_ms = PAUSE_MIN_MS;
    while (!seeker->ending) {
        char why[WHY_MAX];
        struct contacts seen;
        enum discovery_verdict verdict = DISCOVERY_WAIT;
        if (look_up(seeker, &seen, why)) {
            run_round(seeker, &seen);
            verdict = discovery_decide(&seeker->discovery, &seeker->round, why);
        }
        if (verdict != DISCOVERY_WAIT)
            return verdict;
        bool fresh = log_reason(seeker, why);
        pause_ms = fresh                             ? PAUSE_MIN_MS
                   : pause_ms * 3 / 2 < PAUSE_MAX_MS ? pause_ms * 3 / 2
                                                     : PAUSE_MAX_MS;
        uint64_t until_ms = clock_monotonic_ms() + pause_ms;
        while (!seeker->ending && clock_monotonic_ms() < until_ms)
            turn(seeker, LOOK_MS);
    }
    return DISCOVERY_WAIT;
}

static void on_signal(int number, short what, void *arg)
{
    (void)number, (void)what;
    ((struct seeker *)arg)->ending = true;
}

static void close_seeker(struct seeker *seeker)
{
    if (seeker->server != NULL)
        http_server_free(seeker->server);
    if (seeker->sigterm != NULL)
        event_free(seeker->sigterm);
    if (seeker->sigint != NULL)
        event_free(seeker->sigint);
    event_base_free(seeker->base);
    free(seeker);
}

static struct seeker *open_seeker(const struct process *process, char *why)
{
    struct seeker *seeker = memory_new(sizeof *seeker);
    seeker->options = &process->options;
    seeker->tls = process->peer_tls;
    seeker->discovery.raft_addr = process->options.raft_addr;
    seeker->discovery.expect = (uint32_t)process->options.expect;
    random_bytes(&seeker->discovery.nonce, sizeof seeker->discovery.nonce);
    seeker->base = event_base_new();
    if (seeker->base == NULL)
        panic(EXIT_STATUS_IO, "cannot create the event loop");
    seeker->sigterm = evsignal_new(seeker->base, SIGTERM, on_signal, seeker);
    seeker->sigint = evsignal_new(seeker->base, SIGINT, on_signal, seeker);
    if (seeker->sigterm == NULL || seeker->sigint == NULL ||
        event_add(seeker->sigterm, NULL) != 0 || event_add(seeker->sigint, NULL) != 0)
        panic(EXIT_STATUS_IO, "cannot set up signal handlers");
    if (open_port(seeker, why))
        return seeker;
    close_seeker(seeker);
    return NULL;
}

bool server_discover(struct process *process, bool *stopped, char *why)
{
    struct options *options = &process->options;
    struct seeker *seeker = open_seeker(process, why);
    *stopped = false;
    if (seeker == NULL)
        return false;
    enum discovery_verdict verdict = seek(seeker);
    *stopped = verdict == DISCOVERY_WAIT;
    options->join.n = options->peers.n = 0;
    if (verdict == DISCOVERY_BEGIN)
        for (uint32_t i = 0; i < seeker->discovery.ready.n; i++)
            if (strcmp(seeker->discovery.ready.at[i], options->raft_addr) != 0)
                memcpy(options->peers.at[options->peers.n++], seeker->discovery.ready.at[i],
                       sizeof options->peers.at[0]);
    for (uint32_t i = 0; verdict == DISCOVERY_JOIN && i < seeker->round.n; i++)
        if (seeker->round.answers[i].kind == ANSWER_MEMBER && options->join.n < VOTERS_MAX)
            /* A certificate may not name the address that DNS has given. */
            memcpy(options->join.at[options->join.n++],
                   seeker->tls != NULL ? seeker->round.answers[i].raft_addr
                                       : seeker->round.answers[i].contact,
                   sizeof options->join.at[0]);
    close_seeker(seeker);
    if (verdict == DISCOVERY_BEGIN)
        log_info("all nodes are ready: creating the cluster", "nodes=%u", options->peers.n + 1);
    else if (verdict == DISCOVERY_JOIN)
        log_info("found a cluster to join", "at=%s", options->join.at[0]);
    process->must_join = verdict == DISCOVERY_JOIN;
    return verdict != DISCOVERY_BEGIN || server_begin(process, why);
}
