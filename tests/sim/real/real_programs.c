/* real_programs.c - clients that send random programs and compactions, read pages and the past, and
 * watch ranges.  Every answer is compared with the model (I24).
 *
 * A read continues with its next page, and a program with a read that it has deferred, on the same
 * node but after a pause.  So flushes, sweeps and snapshots happen in between. */
#include "tests/sim/real/real_store.h"

#include <statemachine/statemachine_compaction.h>

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

enum { CLIENTS = 6, WATCHERS = 2, PAUSE_US = 60000, LONG_PAUSE_US = 800000 };

/* One request, with all the ops that it takes. */
struct request {
    struct op op;
    uint32_t client, node, boot_id;
    bool submitted;
    uint64_t floor_revision; /* acknowledged when it began */
    uint64_t compacted;      /* on its node, when it began */
    struct kv_position view; /* of a read that continues */
    struct node_stats began; /* of its node */
    uint64_t horizon;        /* the same */
    struct blob *command;    /* a deferred read borrows from it */
    struct watch_cursor cursor, before;
};

static struct client {
    struct request *request;   /* NULL: none is under way */
    struct watch_cursor watch; /* the range and position with which a watcher goes to any node */
} clients[CLIENTS];

static struct kv_op ops[PROGRAM_OPS_MAX];

static struct statemachine *state_of(const struct request *request)
{
    return real_world()->node[request->node].node->sm;
}

static void end_request(struct request *request)
{
    clients[request->client].request = NULL;
    op_clear(&request->op);
    blob_unref(request->command);
    free(request);
}

/* ---- answers; each returns whether the request continues */

static void check_freshness(const struct request *request, uint64_t revision)
{
    struct real_world *w = real_world();
    if (request->op.read.consistency != CONSISTENCY_LINEARIZABLE)
        return;
    MUST(revision >= request->floor_revision, "I11: n%u serves revision %" PRIu64 " after %" PRIu64,
         request->node + 1, revision, request->floor_revision);
    real_acked(w, 0, revision);
}

/* Turns the op into the last of the reads that its result has deferred. */
static bool read_deferred_get(struct request *request)
{
    struct op *op = &request->op;
    struct command command;
    uint32_t i = op->write.result->n;
    EXPECT_EQ(command_decode(blob_slice(request->command), ops, &command), OK);
    while (i > 0 && !op->write.result->results[i - 1].deferred)
        i--;
    if (i-- == 0)
        return false;
    request->view = op->write.result->results[i].view;
    op_clear(op);
    op->type = ops[i].scope == SCOPE_KEY ? OP_GET : OP_LIST;
    if (op->type == OP_GET) {
        op->get.key = ops[i].key;
    } else {
        op->list.query = list_query_of(&ops[i]);
        op->list.query.limit = 3;
    }
    op->read.consistency = CONSISTENCY_STALE;
    op_read_at(op, request->view);
    real_world()->coverage[REAL_DEFERRED_READS]++;
    return true;
}

static bool on_result(struct real_world *w, struct request *request)
{
    const struct command_result *result = request->op.write.result;
    struct slice command = blob_slice(request->command);
    w->coverage[REAL_QUOTA_REFUSALS] += err_public(request->op.err) == ERR_NO_SPACE;
    EXPECT(result != NULL || request->op.err != ERR_COMPACTED);
    if (result == NULL)
        return false;
    EXPECT(result->index <= real_store.last);
    const struct real_entry *entry = &real_store.after[result->index];
    if (command_is_readonly(command)) {
        check_freshness(request, result->revision);
        struct blob *wanted =
            model_query(&real_store.model, command, result->revision, entry->compacted);
        check_result(&real_store.model, command, blob_slice(wanted), result);
        blob_unref(wanted);
        w->coverage[REAL_READONLY_PROGRAMS]++;
    } else {
        EXPECT(entry->result != NULL);
        check_result(&real_store.model, command, blob_slice(entry->result), result);
        real_acked(w, result->index, result->revision);
        w->coverage[result->err == OK ? REAL_PROGRAMS : REAL_LATE_FAILURES] +=
            result->err == OK || result->failed_op > 0;
        w->coverage[REAL_REVERTS] += result->n > 0 && result->results[0].put > 0;
    }
    return result->err == OK && read_deferred_get(request);
}

static void count_continued_read(struct real_world *w, const struct request *request)
{
    struct node_stats now;
    node_stats(w->node[request->node].node, &now);
    w->coverage[REAL_READS_ACROSS_FLUSHES] += now.flushes > request->began.flushes;
    w->coverage[REAL_READS_ACROSS_SWEEPS] +=
        statemachine_horizon(state_of(request)) > request->horizon;
    w->coverage[REAL_READS_ACROSS_INSTALLS] +=
        now.snapshots_installed > request->began.snapshots_installed;
}

/* A new read is refused before the compaction revision, one under way only before the horizon. */
static bool on_read(struct real_world *w, struct request *request)
{
    struct op *op = &request->op;
    const struct read_point *read = &op->read;
    const struct statemachine *sm = state_of(request);
    if (op->err == ERR_COMPACTED) {
        EXPECT(read->revision <
               (read->resumed ? statemachine_horizon(sm) : statemachine_compacted(sm)));
        EXPECT(read->revision != 0);
        w->coverage[read->resumed ? REAL_READS_OVERTAKEN : REAL_READS_COMPACTED]++;
    }
    if (op->err != OK && op->err != ERR_KEY_NOT_FOUND)
        return false;
    if (read->resumed) {
        count_continued_read(w, request);
    } else {
        request->view = kv_view_at(read->revision != 0 ? read->revision : read->seen_revision);
        EXPECT(read->seen_revision >= request->compacted);
        w->coverage[REAL_PAST_READS] += read->seen_revision < statemachine_revision(sm);
        if (read->revision == 0)
            check_freshness(request, read->seen_revision);
    }
    EXPECT_EQ(read->seen_revision, request->view.revision - 1);
    if (op->type == OP_GET) {
        struct kv_item item = op->get.item;
        item.key = op->get.key;
        check_item(model_get(&real_store.model, request->view, item.key),
                   op->err == OK ? &item : NULL);
        return false;
    }
    check_list(&real_store.model, request->view, &op->list.query, &op->list.page);
    if (!op->list.page.more)
        return false;
    op_next_page(op);
    return true;
}

/* I20: exactly the changes between the two positions of the cursor. */
static bool on_changes(struct real_world *w, struct request *request)
{
    const struct op *op = &request->op;
    const struct watch_cursor *cursor = &request->cursor, *before = &request->before;
    const struct statemachine *sm = state_of(request);
    struct watch_cursor *own = &clients[request->client].watch;
    bool is_new = before->previous_from == 0;
    if (op->err == ERR_COMPACTED) {
        EXPECT(cursor->next.revision <
               (is_new ? statemachine_compacted(sm) : statemachine_horizon(sm)));
        own->next = (struct kv_position){ op->watch.oldest, 0 };
    }
    if (op->err != OK)
        return false;
    const struct changes_query query = { cursor->lower, cursor->upper,
                                         cursor->previous ? cursor->previous_from : 0,
                                         .keys_only = cursor->keys_only };
    EXPECT(!is_new || before->next.revision >= request->compacted);
    EXPECT(!kv_position_before(cursor->next, before->next));
    EXPECT(cursor->next.revision <= real_store.model.revision + 1);
    check_changes(&real_store.model, &query, statemachine_horizon(sm), before->next, cursor->next,
                  &op->watch.changes);
    w->coverage[REAL_RANGES_WATCHED] += op->watch.changes.size > 0;
    own->next = cursor->next;
    return sim_below(&w->random, 8) != 0;
}

static void done(struct op *op)
{
    struct real_world *w = real_world();
    struct request *request = op->user;
    struct real_node *m = &w->node[request->node];
    bool continues = false;
    request->submitted = false;
    if (!m->dying && m->boot_id == request->boot_id) {
        real_check_commit(w, m);
        snprintf(check_context, sizeof check_context, "an answer of n%u to an op of type %d",
                 request->node + 1, (int)op->type);
        TRACE("%10" PRIu64 "  program client %u: %s", w->now_us, request->client,
              err_name(op->err));
        EXPECT(m->corrupted || (op->err != ERR_CORRUPT && op->err != ERR_IO));
        continues = (op->type == OP_WRITE   ? on_result
                     : op->type == OP_WATCH ? on_changes
                                            : on_read)(w, request);
    }
    if (!continues)
        end_request(request);
}

/* ---- requests */

/* The other clients' keys begin with the letters from 'c' to 'l', and ours do not. */
static void spare_other_clients(struct kv_op *op)
{
    struct slice first = slice_text("c");
    if (op->scope == SCOPE_PREFIX && op->key.size == 0) {
        /* Only the list of a prefix can have a pattern or a delimiter. */
        op->scope = SCOPE_RANGE;
        op->match = op->delimiter = (struct slice){ 0 };
    }
    if (op->scope == SCOPE_RANGE && kv_range_contains(op->key, op->end, first))
        op->end = first;
}

static struct blob *draw_write(struct kv_random *random)
{
    struct command command;
    if (random_one_in(random, 12))
        return command_encode_compact(real_store.model.revision -
                                      random_below(random, MIN(real_store.model.revision, 6)));
    if (real_world()->seed % 36 == 4 && random_one_in(random, 15))
        return random_quota_command(random, &real_store.model);
    struct blob *drawn = random_command(random, &real_store.model);
    EXPECT_EQ(command_decode(blob_slice(drawn), ops, &command), OK);
    if (command.type != COMMAND_PROGRAM)
        return drawn;
    /* The model does not count reads.  Three ranges of our keys always fit in an ordinary entry. */
    for (uint32_t i = 0, ranges = 0; i < command.n; i++) {
        if (ops[i].scope != SCOPE_KEY && !ops[i].deferrable && ++ranges > 3)
            ops[i] = (struct kv_op){ .type = KV_SKIP };
        if (ops[i].value.size > REAL_VALUE_BYTES)
            ops[i].value.size = REAL_VALUE_BYTES;
        if (!ops[i].deferrable)
            spare_other_clients(&ops[i]);
    }
    bool reverts = command.n > 0 && ops[0].type == KV_REVERT;
    if (!reverts &&
        random_one_in(random, 8)) { /* a delete that may be shown early, unless something follows */
        ops[command.n++] = (struct kv_op){ KV_DELETE, SCOPE_RANGE, .end = slice_text("c") };
        if (random_one_in(random, 2))
            ops[command.n++] =
                (struct kv_op){ KV_GET, .key = random_key(random), .condition = CONDITION_EXISTS };
    }
    struct blob *program = command_encode_program(ops, command.n);
    blob_unref(drawn);
    return program;
}

static void draw_read(struct kv_random *random, struct op *op)
{
    const struct model *model = &real_store.model;
    uint64_t oldest = model->compacted > 3 ? model->compacted - 3 : 1;
    op->type = random_one_in(random, 4) ? OP_GET : OP_LIST;
    if (op->type == OP_GET)
        op->get.key = random_key(random);
    else
        op->list.query = random_query(random);
    if (random_one_in(random, 2))
        op->read.revision = oldest + random_below(random, model->revision + 1 - oldest);
    if (random_one_in(random, 2))
        op->read.consistency = CONSISTENCY_STALE;
}

static struct request *new_request(struct real_world *w, uint32_t client, uint32_t node)
{
    struct kv_random *random = &real_store.random;
    struct request *request = memory_new(sizeof *request);
    struct op *op = &request->op;
    *request = (struct request){ .client = client,
                                 .node = node,
                                 .boot_id = w->node[node].boot_id,
                                 .floor_revision = w->acked_revision,
                                 .cursor = clients[client].watch };
    *op = (struct op){
        .type = OP_WRITE, .read.max_stale_ms = UINT64_MAX, .done = done, .user = request
    };
    request->compacted = statemachine_compacted(state_of(request));
    request->horizon = statemachine_horizon(state_of(request));
    node_stats(w->node[node].node, &request->began);
    uint64_t kind = random_below(random, 8);
    if (client < WATCHERS) {
        op->type = OP_WATCH;
        op->watch.cursor = &request->cursor;
    } else if (kind < 2) {
        draw_read(random, op);
    } else {
        request->command =
            kind == 2 ? random_readonly_program(random, &real_store.model) : draw_write(random);
        op->write.command = blob_ref(request->command);
    }
    return request;
}

static void plan_next(struct real_world *w, uint32_t client)
{
    bool is_slow = clients[client].request != NULL && !clients[client].request->submitted &&
                   sim_below(&w->random, 8) == 0;
    uint64_t pause_us = sim_below(&w->random, is_slow ? LONG_PAUSE_US : PAUSE_US);
    sim_heap_add(&w->heap, w->now_us + pause_us * machine_slowness(&w->machine), REAL_PROGRAM,
                 client, 0, 0);
}

void real_programs_begin(struct real_world *w)
{
    for (uint32_t i = 0; i < CLIENTS; i++) {
        if (clients[i].request != NULL)
            end_request(clients[i].request);
        clients[i] = (struct client){ .watch = { .next.revision = 2, .previous = i == 0 } };
        if (i > 0) {
            clients[i].watch.lower = random_bound(&real_store.random);
            clients[i].watch.upper = slice_text("c");
        }
        if (w->options.programs)
            plan_next(w, i);
    }
}

void real_programs_next(struct real_world *w, uint32_t client)
{
    struct request *request = clients[client].request;
    if (request != NULL && request->boot_id != w->node[request->node].boot_id) {
        end_request(request);
        request = NULL;
    }
    uint32_t node = request != NULL ? request->node : sim_below(&w->random, w->options.n);
    bool is_running = real_is_up(w, node) && !w->node[node].paused;
    if (is_running && sim_below(&w->random, 16) == 0) {
        real_store_force_sweep(w, node);
    } else if (is_running && (request == NULL || !request->submitted)) {
        if (request == NULL)
            request = clients[client].request = new_request(w, client, node);
        request->submitted = true;
        request->before = request->cursor;
        request->op.deadline_ms = real_local_ms(&w->node[node]) +
                                  sim_between(&w->random, 50, 600) * machine_slowness(&w->machine);
        TRACE("%10" PRIu64 "  program client %u: op of type %d on n%u", w->now_us, client,
              (int)request->op.type, node + 1);
        real_submit_op(w, node, &request->op);
    }
    plan_next(w, client);
}
