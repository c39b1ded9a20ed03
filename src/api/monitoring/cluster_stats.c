/* cluster_stats.c - GET /cluster/stats, /cluster/stats/clients and /cluster/stats/slow, which
 * combine the figures of all members, and GET /raft/stats/, with which this node fetches them.
 *
 * Each response lists the members, with an "error" for those whose figures are missing. */
#include <api/call.h>
#include <api/http_worker.h>
#include <api/monitoring/ask_members.h>
#include <api/monitoring/client_accounts.h>
#include <api/monitoring/client_stats.h>
#include <api/monitoring/handlers.h>
#include <api/monitoring/metrics.h>
#include <api/parameters.h>
#include <api/respond.h>
#include <auth/auth.h>
#include <base/blob.h>
#include <base/encoding/json.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/panic.h>
#include <base/slice.h>
#include <node/op.h>

#include <cjson/cJSON.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    /* Any identity may ask for the counters, so all askers share one round, however many they are.
     * The console asks once a second, and so never gets the same round twice. */
    COUNTERS_TIMEOUT_MS = 2000,
    COUNTERS_REUSE_MS = 500,
    SLOWEST_MAX = 25,
};

/* ---- What the three routes share */

/* The parsed answers.  `rows` point into `trees`. */
struct gathered {
    cJSON *trees[MEMBERS_MAX];
    cJSON **rows;
    size_t n_rows;
};

typedef void member_fields_fn(struct json *out, cJSON *answer, const char *name);

/* Begins the response with its "members".  `list` names the array that each answer must have, whose
 * elements become the rows; NULL if there is none. */
static void begin_reply(struct json *out, const struct member_answers *answers, const char *list,
                        member_fields_fn *write_fields, struct gathered *all)
{
    *all = (struct gathered){ .rows = memory_new_array(1, sizeof(cJSON *)) };
    json_init_object(out);
    json_open(out, "members", '[');
    for (uint32_t i = 0; i < answers->n; i++) {
        const struct member_answer *answer = &answers->at[i];
        const struct blob *body = answer->body;
        cJSON *tree =
            body != NULL ? cJSON_ParseWithLength((const char *)body->data, body->size) : NULL;
        cJSON *rows = list != NULL ? tree_get(tree, list) : NULL, *row;
        uint64_t id;
        all->trees[i] = tree;
        json_open(out, NULL, '{');
        json_id(out, "id", answer->id);
        json_text(out, "name", answer->name);
        if (body == NULL) {
            json_text(out, "error", answer->why);
        } else if (!text_read_id(slice_text(tree_text_or_empty(tree, "node")), &id) ||
                   id != answer->id) {
            json_text(out, "error", "another node answers at its address");
        } else {
            write_fields(out, tree, answer->name);
            size_t capacity = all->n_rows + (size_t)cJSON_GetArraySize(rows) + 1;
            all->rows = memory_grow(all->rows, capacity, sizeof(cJSON *));
            cJSON_ArrayForEach(row, rows) all->rows[all->n_rows++] = row;
        }
        json_close(out, '}');
    }
    json_close(out, ']');
}

/* Sorts the rows, and writes the first `max` of them as the array `list`. */
static void write_rows(struct json *out, const char *list, struct gathered *all,
                       int (*compare)(const void *, const void *), size_t max)
{
    qsort(all->rows, all->n_rows, sizeof(cJSON *), compare);
    json_open(out, list, '[');
    for (size_t i = 0; i < all->n_rows && i < max; i++) {
        char *text = cJSON_PrintUnformatted(all->rows[i]);
        require_memory(text != NULL);
        json_digits(out, NULL, slice_text(text));
        cJSON_free(text);
    }
    json_close(out, ']');
}

static void end_reply(struct call *call, struct json *out, struct gathered *all)
{
    for (size_t i = 0; i < MEMBERS_MAX; i++)
        cJSON_Delete(all->trees[i]);
    free(all->rows);
    call_reply_object(call, 200, out);
}

/* Closes and frees `own`, this node's answer. */
static void ask(struct call *call, struct member_question *question, struct json *own,
                member_answers_fn *finish)
{
    if (question->timeout_ms == 0) /* Answer well before the client gives up. */
        question->timeout_ms = call->parameters.timeout_ms / 2 + 1;
    json_close(own, '}');
    ask_members(call, question, json_slice(own), finish);
    json_fini(own);
}

static int compare_descending(const void *a, const void *b, const char *name)
{
    uint64_t one = tree_number(*(cJSON *const *)a, name, 0);
    uint64_t other = tree_number(*(cJSON *const *)b, name, 0);
    return (one < other) - (one > other);
}

/* ---- GET /cluster/stats */

static void write_classes(struct json *out, const char *name, const struct class_counts *a,
                          const struct class_counts *b)
{
    json_open(out, name, '{');
    json_u64(out, "count", a->latency.count + b->latency.count);
    json_u64(out, "failed", a->failed + b->failed);
    json_u64(out, "time_us", a->latency.total + b->latency.total);
    json_close(out, '}');
}

static void copy_counters(struct json *out, cJSON *answer, const char *name)
{
    static const char *const kinds[] = { "reads", "writes" };
    static const char *const fields[] = { "count", "failed", "time_us" };
    (void)name;
    json_u64(out, "uptime_ms", tree_number(answer, "uptime_ms", 0));
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        json_open(out, kinds[i], '{');
        for (size_t j = 0; j < sizeof fields / sizeof fields[0]; j++)
            json_u64(out, fields[j], tree_number(tree_get(answer, kinds[i]), fields[j], 0));
        json_close(out, '}');
    }
}

static void reply_counters(struct call *call, const struct member_answers *answers)
{
    struct gathered all;
    struct json out;
    begin_reply(&out, answers, NULL, copy_counters, &all);
    end_reply(call, &out, &all);
}

static void on_own_counters(struct call *call)
{
    const struct api *api = call->worker->api;
    const struct class_counts *classes = ((const struct collected *)call->ctx)->classes;
    struct member_question question = { "/raft/stats/counters", COUNTERS_TIMEOUT_MS,
                                        COUNTERS_REUSE_MS };
    struct json own;
    json_init_object(&own);
    json_id(&own, "node", api->identity.id);
    json_u64(&own, "uptime_ms", call_now_ms(call) - api->started_ms);
    write_classes(&own, "reads", &classes[CLASS_READ], &classes[CLASS_LIST]);
    write_classes(&own, "writes", &classes[CLASS_WRITE], &classes[CLASS_BATCH]);
    if (call->from_node)
        call_reply_object(call, 200, &own);
    else
        ask(call, &question, &own, reply_counters);
}

void cluster_stats(struct call *call)
{
    metrics_collect(call, on_own_counters);
}

/* ---- GET /cluster/stats/clients */

static const char *const client_figures[] = { "requests", "writes",  "bytes_in", "bytes_out",
                                              "time_us",  "refused", "watches",  "connections" };

static bool is_others(const cJSON *client)
{
    return strcmp(tree_text_or_empty(client, "kind"), "others") == 0;
}

/* The sums do not show a client that keeps just one node busy. */
static void write_busiest(struct json *out, cJSON *answer, const char *name)
{
    const cJSON *client, *busiest = NULL;
    uint64_t time_us = 0;
    (void)name;
    cJSON_ArrayForEach(client, tree_get(answer, "clients"))
    {
        time_us += tree_number(client, "time_us", 0);
        if (!is_others(client) &&
            tree_number(client, "time_us", 0) > tree_number(busiest, "time_us", 0))
            busiest = client;
    }
    json_u64(out, "seconds", tree_number(answer, "seconds", 0));
    json_u64(out, "time_us", time_us);
    if (busiest == NULL)
        return;
    json_text(out, "busiest_client", tree_text_or_empty(busiest, "client"));
    json_u64(out, "busiest_time_us", tree_number(busiest, "time_us", 0));
}

static int compare_names(const void *a, const void *b)
{
    const cJSON *one = *(cJSON *const *)a, *other = *(cJSON *const *)b;
    int order = strcmp(tree_text_or_empty(one, "client"), tree_text_or_empty(other, "client"));
    return order != 0 ? order
                      : strcmp(tree_text_or_empty(one, "kind"), tree_text_or_empty(other, "kind"));
}

static int compare_names_then_refusals(const void *a, const void *b)
{
    int order = compare_names(a, b);
    return order != 0 ? order : compare_descending(a, b, "refused");
}

static int compare_heaviest_first(const void *a, const void *b)
{
    int order = compare_descending(a, b, "time_us");
    return order != 0 ? order : compare_names(a, b);
}

/* Leaves one row for each client.  Its "limit" is that of the member that has refused it most. */
static void add_up_clients(struct gathered *all)
{
    size_t kept = 0;
    qsort(all->rows, all->n_rows, sizeof(cJSON *), compare_names_then_refusals);
    for (size_t i = 0; i < all->n_rows; i++) {
        if (kept == 0 || compare_names(&all->rows[kept - 1], &all->rows[i]) != 0) {
            all->rows[kept++] = all->rows[i];
            continue;
        }
        for (size_t j = 0; j < sizeof client_figures / sizeof client_figures[0]; j++) {
            cJSON *sum = tree_get(all->rows[kept - 1], client_figures[j]);
            uint64_t more = tree_number(all->rows[i], client_figures[j], 0);
            if (cJSON_IsNumber(sum))
                cJSON_SetNumberHelper(sum, sum->valuedouble + (double)more);
        }
    }
    all->n_rows = kept;
}

static void reply_clients(struct call *call, const struct member_answers *answers)
{
    struct gathered all;
    struct json out;
    begin_reply(&out, answers, "clients", write_busiest, &all);
    add_up_clients(&all);
    json_u64(&out, "seconds", ACCOUNT_SECONDS);
    write_rows(&out, "clients", &all, compare_heaviest_first, SIZE_MAX);
    end_reply(call, &out, &all);
}

void cluster_stats_clients(struct call *call)
{
    struct member_question question = { .path = "/raft/stats/clients" };
    struct json own;
    client_stats_write_clients(&own, call);
    ask(call, &question, &own, reply_clients);
}

/* ---- GET /cluster/stats/slow
 *
 * Each member leaves out the keys that the asker may not read.  So the path names the asker:
 * /raft/stats/slow/root, /raft/stats/slow/token/ID or /raft/stats/slow/certificate/NAME. */

static void name_the_member(struct json *out, cJSON *answer, const char *name)
{
    cJSON *request;
    (void)out;
    cJSON_ArrayForEach(request, tree_get(answer, "requests")) if (cJSON_IsObject(request))
        tree_set_text(request, "member", name);
}

static int compare_slowest_first(const void *a, const void *b)
{
    return compare_descending(a, b, "took_us");
}

static void reply_slow(struct call *call, const struct member_answers *answers)
{
    struct gathered all;
    struct json out;
    begin_reply(&out, answers, "requests", name_the_member, &all);
    write_rows(&out, "requests", &all, compare_slowest_first, SLOWEST_MAX);
    end_reply(call, &out, &all);
}

/* Takes one byte more than any name has, so that a longer text matches no client. */
static void append_name(char path[QUESTION_PATH_MAX], const char *before, struct slice name)
{
    text_append(path, QUESTION_PATH_MAX, "", before);
    for (size_t i = 0; i < name.size && i <= ACCOUNT_NAME_SIZE; i++) {
        char escape[4];
        snprintf(escape, sizeof escape, "%%%02X", ((const unsigned char *)name.data)[i]);
        text_append(path, QUESTION_PATH_MAX, "", escape);
    }
}
static_assert(2 * 3 * (ACCOUNT_NAME_SIZE + 1) + 64 < QUESTION_PATH_MAX, "two names fit the path");

static void on_own_slow(struct call *call, struct json *own)
{
    const struct credential *asker = &call->op.credential;
    struct member_question question = { .path = "/raft/stats/slow/" };
    if (asker->kind == CREDENTIAL_ROOT || asker->kind == CREDENTIAL_UNCHECKED)
        text_append(question.path, sizeof question.path, "", "root");
    else if (asker->kind == CREDENTIAL_CERTIFICATE)
        append_name(question.path, "certificate/", slice_text(asker->name));
    else
        snprintf(question.path, sizeof question.path, "/raft/stats/slow/token/%016" PRIx64,
                 asker->id);
    if (call->parameters.given & PARAM_CLIENT)
        append_name(question.path, "?client=", call->parameters.client);
    ask(call, &question, own, reply_slow);
}

void cluster_stats_slow(struct call *call)
{
    client_stats_write_slow(call, on_own_slow);
}

/* ---- GET /raft/stats/ */

static bool strip_prefix(struct slice *text, const char *prefix)
{
    size_t size = strlen(prefix);
    if (!slice_has_prefix(*text, slice_text(prefix)))
        return false;
    *text = slice_of((const char *)text->data + size, text->size - size);
    return true;
}

/* The member that asks has verified the credential. */
static bool read_asker(struct slice text, struct credential *out)
{
    if (strip_prefix(&text, "token/")) {
        *out = (struct credential){ .kind = CREDENTIAL_TOKEN, .is_confirmed = true };
        return text_read_id(text, &out->id);
    }
    if (strip_prefix(&text, "certificate/")) {
        *out = (struct credential){ .kind = CREDENTIAL_CERTIFICATE };
        text_copy(out->name, sizeof out->name, text);
        return strlen(out->name) == text.size;
    }
    return slice_equal(text, slice_text("root"));
}

void cluster_stats_for_peer(struct call *call)
{
    struct slice view = call_path_rest(call);
    call->parameters.consistency = CONSISTENCY_STALE;
    if (slice_equal(view, slice_text("counters")))
        cluster_stats(call);
    else if (slice_equal(view, slice_text("clients")))
        stats_clients(call);
    else if (strip_prefix(&view, "slow/") && read_asker(view, &call->op.credential))
        stats_slow(call);
    else
        call_fail_err(call, ERR_NO_ROUTE, "this node has no such figures");
}
