/* real_client.c - clients: each sends one request at a time to any node, and records the result.
 * Only requests that were certainly not applied are retried; unanswered ones stay open in the
 * history. */
#include "tests/sim/real/real.h"

#include <inttypes.h>
#include <node/health/serving.h>
#include <stdlib.h>

/* ---- requests */

static struct real_op *op_new(struct real_world *w)
{
    struct real_op *op = memory_new(sizeof *op);
    TAILQ_INSERT_TAIL(&w->ops, op, link);
    return op;
}

static void op_free(struct real_op *op)
{
    TAILQ_REMOVE(&real_world()->ops, op, link);
    op_clear(&op->op);
    free(op);
}

/* What a node that ended in the middle of something had in its hands. */
void real_clients_end(struct real_world *w)
{
    struct real_op *op;
    while ((op = TAILQ_FIRST(&w->ops)) != NULL)
        op_free(op);
}

/* ---- the history */

static void steps_of(const struct real_op *op, struct linear_step *steps)
{
    const struct real_world *w = real_world();
    static const enum linear_kind kinds[] = { [KV_SET] = LINEAR_SET,
                                              [KV_DELETE] = LINEAR_DELETE,
                                              [KV_GET] = LINEAR_GET,
                                              [KV_ADD] = LINEAR_ADD,
                                              [KV_GUARD] = LINEAR_COMPARE };
    for (uint32_t i = 0; i < op->n; i++) {
        const struct kv_op *kv = &op->kv[i];
        steps[i] = (struct linear_step){ .kind = kinds[kv->type],
                                         .key = w->key[op->key[i]],
                                         .expected = kv->revision,
                                         .revision = LINEAR_NOT_KNOWN,
                                         .version = LINEAR_NOT_KNOWN };
        if (kv->type == KV_SET)
            steps[i].value = op->value[i];
        if (kv->type == KV_ADD)
            steps[i].by = (int64_t)kv->number;
        if (kv->type == KV_GUARD && kv->aspect == ASPECT_VERSION)
            steps[i].version = kv->number;
        if (kv->type == KV_GUARD && kv->aspect == ASPECT_EXISTS) {
            steps[i].found_known = true;
            steps[i].found = kv->number != 0;
        }
        if (kv->condition == CONDITION_REVISION)
            steps[i].condition = LINEAR_IF_REVISION;
        if (kv->condition == CONDITION_EXISTS)
            steps[i].condition = LINEAR_IF_EXISTS;
    }
}

static void record_op(struct real_op *op, enum linear_outcome outcome, struct linear_step *steps,
                      const struct command_result *result)
{
    struct real_world *w = real_world();
    static const char *const names[] = { "ok", "failed", "condition", "unknown" };
    struct linear_op entry = { .process = op->client,
                               .call = op->call,
                               .end = ++w->sequence,
                               .outcome = outcome,
                               .n = op->n,
                               .steps = steps,
                               .failed_revision = LINEAR_NOT_KNOWN };
    if (op->kind == REAL_TXN) {
        entry.n_if = entry.n_else = 1;
        entry.otherwise = result != NULL && result->otherwise;
    }
    if (outcome == LINEAR_CONDITION) {
        entry.failed_step = result->failed_op;
        entry.failed_revision = result->failed_revision;
    }
    linear_add(w->history, &entry);
    w->coverage[REAL_HISTORY_OPS]++;
    TRACE("%10" PRIu64 "  client %u op %" PRIu64 ": %s (%s)", w->now_us, op->client, op->call,
          names[outcome], err_name(op->op.err));
}

static void not_answered(struct real_op *op)
{
    struct linear_step steps[REAL_STEPS_MAX];
    steps_of(op, steps);
    op->op.err = ERR_TIMEOUT;
    record_op(op, LINEAR_UNKNOWN, steps, NULL);
    real_world()->coverage[REAL_UNKNOWN]++;
}

/* ---- answers */

static void next_soon(struct real_world *w, uint32_t client)
{
    uint32_t think = w->healed ? 20000 : w->options.think_us;
    w->client[client].current = NULL;
    sim_heap_add(&w->heap, w->now_us + 1 + sim_below(&w->random, 2 * think), REAL_CLIENT, client, 0,
                 0);
}

static const char *text_of(struct slice value, char text[32])
{
    MUST(value.size < 32, "a value that nobody wrote");
    slice_copy(text, value);
    text[value.size] = '\0';
    return text;
}

enum err real_get(struct statemachine *sm, struct linear_step *step, char text[32])
{
    struct kv_item item;
    struct blob *buffer;
    enum err err = statemachine_get(sm, kv_view_at(statemachine_revision(sm)),
                                    slice_text(step->key), SIZE_MAX, &item, &buffer);
    if (err == OK) {
        step->value = text_of(item.value, text);
        step->revision = item.revision;
        step->version = item.version;
    }
    blob_unref(buffer);
    return err;
}

static void record_results(struct real_op *op, const struct command_result *result,
                           struct linear_step *steps, char text[REAL_STEPS_MAX][32])
{
    struct real_client *client = &real_world()->client[op->client];
    bool txn = op->kind == REAL_TXN; /* a comparison, and an operation in each branch */
    uint32_t first = !txn ? 0 : result->otherwise ? 2 : 1, n = txn ? 1 : op->n;
    MUST(result->n == op->n + txn, "a result has %u parts, the request %u", result->n, op->n);
    MUST(!txn || result->results[result->otherwise ? 1 : 3].type == KV_SKIP,
         "both branches are applied");
    for (uint32_t i = first; i < first + n; i++) {
        const struct kv_result *r = &result->results[i + (txn && i == 2)]; /* after the KV_SKIP */
        struct kv_item item = { .value = r->value, .revision = r->revision, .version = r->version };
        struct slice items = r->value;
        MUST(r->type == op->kv[i].type, "a result is of another operation");
        client->revision[op->key[i]] = 0;
        if (r->type == KV_DELETE) {
            steps[i].found_known = true;
            steps[i].revision = result->revision;
            steps[i].found = r->deleted > 0;
        }
        if (r->type == KV_DELETE || (r->type == KV_GET && !kv_items_next(&items, &item)))
            continue;
        if (r->type != KV_SET)
            steps[i].value = text_of(item.value, text[i]);
        steps[i].revision = client->revision[op->key[i]] = item.revision;
        steps[i].version = item.version;
    }
}

static void count_write(struct real_world *w, const struct real_op *op, bool applied)
{
    static const enum real_counter good[REAL_KINDS] = {
        [REAL_SET] = REAL_SETS,      [REAL_DELETE] = REAL_DELETES, [REAL_SET_IF] = REAL_CAS,
        [REAL_BATCH] = REAL_BATCHES, [REAL_COUNT] = REAL_COUNTS,   [REAL_TXN] = REAL_TXNS
    };
    if (applied)
        w->coverage[good[op->kind]]++;
    else
        w->coverage[op->kind == REAL_BATCH ? REAL_BATCHES_FAILED : REAL_CAS_FAILED]++;
}

static void again(struct real_world *w, const struct real_op *op);

static void written(struct real_op *op)
{
    struct real_world *w = real_world();
    const struct command_result *result = op->op.write.result;
    struct linear_step steps[REAL_STEPS_MAX];
    char text[REAL_STEPS_MAX][32];
    steps_of(op, steps);
    real_check_commit(w, &w->node[op->node]);
    if (op->op.outcome == OUTCOME_APPLIED) {
        MUST(result != NULL && result->err == OK, "applied, but without a result");
        record_results(op, result, steps, text);
        real_acked(w, result->index, result->revision);
        count_write(w, op, true);
        w->coverage[REAL_TXNS_ELSE] += result->otherwise;
        record_op(op, LINEAR_OK, steps, result);
    } else if (op->op.outcome == OUTCOME_UNKNOWN) {
        const struct real_node *m = &w->node[op->node];
        raft_term term = max_u64(op->op.write.forwarded.term, op->op.write.proposed.term);
        bool is_abandoned =
            term < m->node->term && op->op.err == serving_refusal(m->node, GATE_WAIT);
        MUST(real_local_ms(m) >= op->op.deadline_ms ||
                 m->node->stats.snapshots_installed != op->installs || is_abandoned,
             "I32: n%u gives up op %" PRIu64 " before its deadline", op->node + 1, op->call);
        w->coverage[REAL_UNKNOWN]++;
        record_op(op, LINEAR_UNKNOWN, steps, NULL);
    } else if (result != NULL && result->err == ERR_CONDITION_FAILED) {
        w->client[op->client].revision[op->key[result->failed_op]] = result->failed_revision;
        real_acked(w, result->index, result->revision);
        count_write(w, op, false);
        record_op(op, LINEAR_CONDITION, steps, result);
    } else {
        w->coverage[REAL_NOT_APPLIED]++;
        w->coverage[REAL_COUNTS_FAILED] += op->op.err == ERR_OUT_OF_RANGE;
        record_op(op, LINEAR_FAILED, steps, NULL);
        if (op->op.err != ERR_SHUTTING_DOWN && sim_below(&w->random, 2) == 0) {
            again(w, op);
            return;
        }
    }
    next_soon(w, op->client);
}

/* False: the node is damaged and ends; the request ends with it. */
static bool read_value(struct real_op *op)
{
    struct real_world *w = real_world();
    struct statemachine *sm = node_statemachine(w->node[op->node].node);
    struct linear_step step;
    char text[32];
    steps_of(op, &step);
    enum err err = real_get(sm, &step, text);
    uint64_t revision = statemachine_revision(sm);
    if (err != OK && err != ERR_KEY_NOT_FOUND) { /* as any reader must; does not return */
        struct node *node = w->node[op->node].node;
        next_soon(w, op->client);
        op_free(op);
        node_damaged(node, err);
        return false;
    }
    real_check_read(w, op);
    if (op->kind == REAL_GET_STALE)
        return true; /* of the past: checked, but no part of the history */
    w->client[op->client].revision[op->key[0]] = err == OK ? step.revision : 0;
    if (revision > w->acked_revision)
        w->acked_revision = revision;
    record_op(op, LINEAR_OK, &step, NULL);
    return true;
}

static void done(struct op *base)
{
    struct real_op *op = base->user;
    struct real_world *w = real_world();
    if (!op->abandoned && !w->node[op->node].dying) {
        if (base->type == OP_WRITE) {
            written(op);
        } else {
            if (base->err != OK)
                w->coverage[base->err == ERR_TOO_STALE ? REAL_TOO_STALE : REAL_READS_REFUSED]++;
            else if (!read_value(op))
                return;
            next_soon(w, op->client);
        }
    }
    op_free(op);
}

/* ---- questions */

static uint32_t pick_kind(struct real_world *w)
{
    uint32_t sum = 0, kind = 0;
    for (int i = 0; i < REAL_KINDS; i++)
        sum += w->options.mix[i];
    uint32_t at = sim_below(&w->random, sum);
    while (at >= w->options.mix[kind])
        at -= w->options.mix[kind++];
    return kind;
}

static void fill_step(struct real_world *w, struct real_op *op, uint32_t i, enum kv_op_type type,
                      bool condition)
{
    struct real_client *client = &w->client[op->client];
    op->key[i] = sim_below(&w->random, w->options.keys);
    op->kv[i] = (struct kv_op){ .type = type, .key = slice_text(w->key[op->key[i]]) };
    bool counts = w->options.txns && op->key[i] == 0;
    if (type == KV_SET) {
        snprintf(op->value[i], sizeof op->value[i], "%u.%" PRIu64, op->client,
                 ++client->next_value);
        if (counts) /* where adding on would wrap */
            snprintf(op->value[i], sizeof op->value[i], "%" PRId64,
                     INT64_MAX - sim_below(&w->random, 20));
        op->kv[i].value = slice_text(op->value[i]);
    }
    if (!condition)
        return;
    op->kv[i].condition = sim_below(&w->random, 8) == 0 ? CONDITION_EXISTS : CONDITION_REVISION;
    if (op->kv[i].condition == CONDITION_REVISION)
        op->kv[i].revision = client->revision[op->key[i]];
}

static void fill_count(struct real_world *w, struct real_op *op, uint32_t i)
{
    op->key[i] = 0;
    op->kv[i] = (struct kv_op){ .type = KV_ADD,
                                .key = slice_text(w->key[0]),
                                .number = sim_below(&w->random, 12) - (uint64_t)1 };
}

static void fill_comparison(struct real_world *w, struct real_op *op)
{
    bool exists = sim_below(&w->random, 2) == 0;
    op->key[0] = sim_below(&w->random, w->options.keys);
    op->kv[0] = (struct kv_op){ .type = KV_GUARD,
                                .key = slice_text(w->key[op->key[0]]),
                                .relation = RELATION_EQ,
                                .aspect = exists ? ASPECT_EXISTS : ASPECT_VERSION,
                                .number = sim_below(&w->random, exists ? 2 : 5) };
}

static void fill_txn(struct real_world *w, struct real_op *op)
{
    static const enum kv_op_type types[] = { KV_SET, KV_GET, KV_DELETE };
    op->n = 3;
    fill_comparison(w, op);
    for (uint32_t i = 1; i < op->n; i++) {
        fill_step(w, op, i, types[sim_below(&w->random, 3)], false);
        if (w->options.mix[REAL_BATCH] == 0) { /* keys are searched one by one */
            op->key[i] = op->key[0];
            op->kv[i].key = op->kv[0].key;
        }
        if (op->key[i] == 0 && sim_below(&w->random, 2) == 0)
            fill_count(w, op, i);
    }
}

static void fill(struct real_world *w, struct real_op *op)
{
    static const enum kv_op_type types[] = { KV_SET, KV_GET, KV_DELETE };
    op->n = 1;
    if (op->kind == REAL_TXN) {
        fill_txn(w, op);
    } else if (op->kind == REAL_COUNT) {
        fill_count(w, op, 0);
    } else if (op->kind == REAL_BATCH) {
        op->n = sim_between(&w->random, 2, REAL_STEPS_MAX);
        for (uint32_t i = 0; i < op->n; i++) {
            enum kv_op_type type = types[sim_below(&w->random, 3)];
            fill_step(w, op, i, type, sim_below(&w->random, 4) == 0);
        }
    } else if (op->kind == REAL_SET || op->kind == REAL_SET_IF) {
        fill_step(w, op, 0, KV_SET, op->kind == REAL_SET_IF);
    } else {
        fill_step(w, op, 0, op->kind == REAL_DELETE ? KV_DELETE : KV_GET, false);
    }
}

static bool is_read(const struct real_op *op)
{
    return op->kind == REAL_GET || op->kind == REAL_GET_LEASE || op->kind == REAL_GET_STALE;
}

static void prepare(struct real_world *w, struct real_op *op, uint32_t node, uint32_t timeout_ms)
{
    static const enum consistency consistencies[REAL_KINDS] = {
        [REAL_GET] = CONSISTENCY_LINEARIZABLE,
        [REAL_GET_LEASE] = CONSISTENCY_LEASE,
        [REAL_GET_STALE] = CONSISTENCY_STALE
    };
    op->node = node;
    op->boot_id = w->node[node].boot_id;
    op->call = ++w->sequence;
    op->asked_us = w->now_us;
    op->installs = w->node[node].node->stats.snapshots_installed;
    op->floor_index = w->acked_index;
    op->floor_revision = w->acked_revision;
    op->op = (struct op){ .type = is_read(op) ? OP_BARRIER : OP_WRITE,
                          .deadline_ms = real_local_ms(&w->node[node]) + timeout_ms,
                          .read.consistency = consistencies[op->kind],
                          .read.max_stale_ms = UINT64_MAX,
                          .done = done,
                          .user = op };
    if (op->kind == REAL_GET_STALE && sim_below(&w->random, 2) == 0)
        op->op.read.max_stale_ms = sim_below(&w->random, 500);
    if (is_read(op))
        return;
    op->op.write.only_term = w->options.local_only ? w->node[node].node->term : 0;
    op->op.write.command = op->kind == REAL_TXN ? command_encode_txn(op->kv, 1, 1, 1)
                                                : command_encode_program(op->kv, op->n);
}

static uint32_t pick_node(struct real_world *w)
{
    int leader = real_leader(w);
    uint32_t i = sim_below(&w->random, w->options.n);
    if (leader >= 0 && sim_below(&w->random, 2) == 0)
        i = (uint32_t)leader;
    return i;
}

static void ask(struct real_world *w, struct real_op *op)
{
    static const char *const names[] = { "set",    "get",   "lease-get", "stale-get", "delete",
                                         "set-if", "batch", "add",       "txn" };
    uint32_t node = pick_node(w), client = op->client;
    if (!real_is_up(w, node)) { /* the node is down: certainly not applied */
        op_free(op);
        next_soon(w, client);
        return;
    }
    prepare(w, op, node, w->options.timeout_ms);
    w->client[client].current = op;
    TRACE("%10" PRIu64 "  client %u op %" PRIu64 ": %s %s=%s on n%u", w->now_us, client, op->call,
          names[op->kind], w->key[op->key[0]], op->value[0], node + 1);
    sim_heap_add(&w->heap, w->now_us + 150000 + 2000 * w->options.timeout_ms, REAL_GIVE_UP, client,
                 (uint32_t)op->call, 0);
    if (w->node[node].paused) { /* in its socket: for the client the same as a slow node */
        op->abandoned = true;
        w->client[client].current = NULL;
        if (!is_read(op))
            not_answered(op);
        next_soon(w, client);
    }
    real_submit(w, op);
    real_repeat_old_question(w, node);
}

static void again(struct real_world *w, const struct real_op *op)
{
    struct real_op *copy = op_new(w);
    copy->client = op->client;
    copy->kind = op->kind;
    copy->n = op->n;
    memcpy(copy->key, op->key, sizeof copy->key);
    memcpy(copy->kv, op->kv, sizeof copy->kv);
    memcpy(copy->value, op->value, sizeof copy->value);
    for (uint32_t i = 0; i < op->n; i++) /* the values moved with it */
        if (copy->kv[i].type == KV_SET)
            copy->kv[i].value = slice_text(copy->value[i]);
    w->coverage[REAL_RETRIES]++;
    w->client[op->client].current = copy;
    sim_heap_add(&w->heap, w->now_us + sim_below(&w->random, 50000), REAL_CLIENT, op->client, 0, 0);
}

void real_client_next(struct real_world *w, uint32_t client)
{
    struct real_op *op = w->client[client].current;
    if (op != NULL && op->call != 0)
        return; /* it is waiting for an answer */
    if (w->healed && op == NULL)
        return;
    if (op == NULL) {
        op = op_new(w);
        op->client = client;
        op->kind = pick_kind(w);
        if (w->options.txns && !is_read(op) && sim_below(&w->random, 3) == 0)
            op->kind = sim_below(&w->random, 2) == 0 ? REAL_COUNT : REAL_TXN;
        fill(w, op);
    }
    w->client[client].current = NULL;
    ask(w, op);
}

/* ---- no answer */

static void leave(struct real_world *w, uint32_t client)
{
    struct real_op *op = w->client[client].current;
    op->abandoned = true;
    if (!is_read(op))
        not_answered(op);
    next_soon(w, client);
}

void real_client_gives_up(struct real_world *w, uint32_t client, uint64_t call)
{
    struct real_op *op = w->client[client].current;
    if (op == NULL || (uint32_t)op->call != (uint32_t)call || op->call == 0)
        return;
    MUST(w->node[op->node].paused,
         "I13: n%u has not answered op %" PRIu64 " long after its deadline", op->node + 1,
         op->call);
    w->coverage[REAL_GIVEN_UP]++;
    leave(w, client);
}

void real_node_lost(struct real_world *w, uint32_t node)
{
    for (uint32_t client = 0; client < w->options.clients; client++) {
        struct real_op *op = w->client[client].current;
        if (op != NULL && op->call != 0 && op->node == node)
            leave(w, client);
    }
}

void real_clients_start(struct real_world *w)
{
    for (uint32_t i = 0; i < w->options.keys; i++)
        snprintf(w->key[i], sizeof w->key[i], "k%u", i);
    for (uint32_t client = 0; client < w->options.clients; client++)
        next_soon(w, client);
}

struct last_write {
    struct op op;
    uint64_t number;
};

static void last_done(struct op *op)
{
    struct last_write *last = op->user;
    struct real_world *w = real_world();
    if (op->outcome == OUTCOME_APPLIED)
        w->last_write_applied = max_u64(w->last_write_applied, last->number);
    op_clear(op);
    free(last);
}

bool real_write_one(struct real_world *w, uint32_t node)
{
    if (!real_is_up(w, node) || real_is_witness(w, node))
        return false;
    struct kv_op kv = { .type = KV_SET, .key = slice_text("last"), .value = slice_text("write") };
    struct last_write *last = memory_new(sizeof *last);
    last->number = ++w->last_write_sent;
    uint64_t timeout_ms = max_u64(1000, node_request_timeout_ms(w->node[node].node));
    last->op = (struct op){ .type = OP_WRITE,
                            .deadline_ms = real_local_ms(&w->node[node]) + timeout_ms,
                            .write.command = command_encode_program(&kv, 1),
                            .done = last_done,
                            .user = last };
    node_submit(w->node[node].node, &last->op);
    real_turn(w, node);
    return true;
}

/* What the cluster holds in the end belongs to the history: no acknowledged write is missing (I7).
 */
void real_clients_read_all(struct real_world *w)
{
    uint32_t i = 0;
    while (!real_is_up(w, i) || w->node[i].corrupted || !real_is_member(w, i) ||
           w->node[i].applied != w->committed)
        i++;
    struct statemachine *sm = w->node[i].node->sm;
    real_check_written_once(w, sm);
    real_check_jobs(w, sm);
    for (uint32_t key = 0; key < w->options.keys; key++) {
        char text[32] = "";
        struct linear_step step = { .kind = LINEAR_GET,
                                    .key = w->key[key],
                                    .revision = LINEAR_NOT_KNOWN,
                                    .version = LINEAR_NOT_KNOWN };
        struct linear_op op = { .process = 99, .call = ++w->sequence, .n = 1, .steps = &step };
        op.end = ++w->sequence;
        enum err err = real_get(sm, &step, text);
        MUST(err == OK || err == ERR_KEY_NOT_FOUND, "the state cannot be read");
        linear_add(w->history, &op);
    }
}

void real_clients_check(struct real_world *w)
{
    static char report[SIM_WHY_MAX - 64];
    for (uint32_t client = 0; client < w->options.clients; client++)
        MUST(w->client[client].current == NULL, "I13: client %u still waits at the end", client);
    memset(report, 0, sizeof report);
    FILE *out = fmemopen(report, sizeof report - 1, "w");
    enum linear_verdict verdict = linear_check(w->history, out);
    fclose(out);
    w->coverage[REAL_UNDECIDED] += verdict == LINEAR_UNDECIDED;
    MUST(verdict != LINEAR_BAD, "I8: %s", report);
}
