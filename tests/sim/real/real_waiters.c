/* real_waiters.c - clients whose writes wait until a condition holds (I33).
 *
 * They wait at any node for a job to pop, a task to claim, or a slot of a semaphore.  Other writes
 * supply those, or take them without waiting.  Each command ends with a get of a key that names its
 * request.  So the committed entries, applied to the model of real_store.c, show what has really
 * become of each request. */
#include "tests/sim/real/real_store.h"

#include <wire/command/command_header.h>

#include <inttypes.h>
#include <stdlib.h>

enum {
    REQUESTS_MAX = 1024,
    REQUESTS_IN_FAULTS_MAX = 600,
    OPEN_MAX = 32,
    /* Stored results and tasks stay in the state, and snapshots must arrive in time. */
    IDEMPOTENT_MAX = 10,
    TASKS_MAX = 2,
    SLOTS_MAX = 2,
    LONG_MS = 600 * 1000,
    FIRST_LEASE = 1000000, /* above the ids of real_leases.c and real_retries.c */
    NAME_SIZE = 24,
};

enum resource { JOB, TASK, SLOT, RESOURCES };
static const char *const resource_names[] = { "job", "task", "slot" };

enum action {
    SUPPLY, /* Appends a job, releases a claim or adds a task, or frees a slot. */
    TAKE,
    READ, /* Waits for a free slot, but only reads, and so has no log entry. */
};

static struct request {
    enum action action;
    enum resource resource;
    uint64_t wait_ms; /* 0: it does not wait */
    bool is_poll, is_idempotent;
    uint64_t waited_before_ms; /* in earlier polls */

    /* A request is sent again after a poll, and after a failure if it is idempotent.  The following
     * fields describe its latest copy.  Times in ms are by the clock of that copy's node. */
    struct op op;
    uint32_t node, boot_id;
    bool is_unanswered, must_resend;
    uint64_t submitted_ms;
    uint64_t queued_ms; /* When it had passed its barrier, and became a waiter; 0: not yet. */
    raft_term queued_term;
    uint64_t queued_installs;

    bool had_unknown_outcome;
    raft_index applied; /* the entry that has applied it; 0: none */
    uint64_t result_checksum;
    bool has_taken;
    bool is_job_queued; /* It has appended a job, and no pop has taken that job. */
} requests[REQUESTS_MAX];

static struct {
    uint32_t n_requests, n_idempotent;
    uint32_t first_open; /* No earlier request is open, or will be sent again. */
    enum resource favourite;
    bool is_available[RESOURCES]; /* after the last committed entry */
} all;

static uint32_t id_of(const struct request *request)
{
    return (uint32_t)(request - requests);
}

static bool is_open(const struct real_world *w, const struct request *request)
{
    return request->is_unanswered && w->node[request->node].boot_id == request->boot_id;
}

static bool is_cancelled(const struct request *request)
{
    return request->op.cancelled;
}

static bool is_time_up(const struct real_world *w, const struct request *request)
{
    return real_local_ms(&w->node[request->node]) >= request->op.write.wait_until_ms;
}

static bool is_waiting(const struct real_world *w, const struct request *request)
{
    return is_open(w, request) && request->queued_ms != 0 && !is_cancelled(request) &&
           !is_time_up(w, request);
}

/* Returns the first open request after `previous`, which may be NULL. */
static struct request *next_open(const struct real_world *w, const struct request *previous)
{
    for (uint32_t id = previous != NULL ? id_of(previous) + 1 : all.first_open; id < all.n_requests;
         id++)
        if (is_open(w, &requests[id]))
            return &requests[id];
    return NULL;
}

/* ---- what the log has made of the requests */

static uint64_t count_keys(const char *prefix)
{
    const struct model *model = &real_store.model;
    const struct list_query query = { .prefix = slice_text(prefix), .count_only = true };
    struct list_result list = model_list(model, kv_view_at(model->revision), &query);
    uint64_t n = list.n;
    list_result_clear(&list);
    return n;
}

static struct request *request_named(struct slice name)
{
    char text[NAME_SIZE] = "";
    uint32_t id;
    if (name.size >= sizeof text)
        return NULL;
    slice_copy(text, name);
    return sscanf(text, "request/%" SCNu32, &id) == 1 && id < all.n_requests ? &requests[id] : NULL;
}

static uint64_t checksum_of(const struct command_result *result)
{
    uint64_t sum = 2 * result->revision + result->otherwise;
    for (uint32_t i = 0; i < result->n; i++)
        sum = checksum(sum, result->results[i].value);
    return sum;
}

static bool was_ready(const struct request *request, const struct command_result *result)
{
    return request->resource == SLOT ? !result->otherwise : result->results[0].value.size > 0;
}

static void take_job(struct slice items, const char *taker)
{
    struct kv_item job;
    struct request *supplier = kv_items_next(&items, &job) ? request_named(job.value) : NULL;
    MUST(supplier != NULL && supplier->is_job_queued, "I33: %s has a job that is not in the queue",
         taker);
    supplier->is_job_queued = false;
}

void real_waiters_committed(struct real_world *w, const struct record *record)
{
    static struct kv_op ops[PROGRAM_OPS_MAX];
    static struct kv_result results[PROGRAM_OPS_MAX];
    struct command command;
    struct command_result result;
    const struct blob *encoded = w->options.waiters ? real_store.after[record->index].result : NULL;
    if (encoded == NULL || command_decode(record->payload, ops, &command) != OK ||
        command.type != COMMAND_PROGRAM || command.n == 0)
        return;
    struct request *request = request_named(ops[command.n - 1].key);
    MUST(result_decode(blob_slice(encoded), results, &result) == OK, "the model has no result");
    if (request == NULL || result.err != OK || result.replayed || request->action == READ)
        return;
    TRACE("%10" PRIu64 "  request %u is applied by entry %" PRIu64, w->now_us, id_of(request),
          record->index);
    MUST(request->applied == 0, "I33: request %u is applied by entries %" PRIu64 " and %" PRIu64,
         id_of(request), request->applied, record->index);
    MUST(request->is_unanswered || request->had_unknown_outcome,
         "I33: request %u is applied after its client was told that it is not", id_of(request));
    request->applied = record->index;
    request->result_checksum = checksum_of(&result);
    request->has_taken = request->action == TAKE && was_ready(request, &result);
    request->is_job_queued = request->action == SUPPLY && request->resource == JOB;
    if (request->has_taken && request->resource == JOB)
        take_job(result.results[0].value, "a client");
    all.is_available[JOB] = count_keys("jobs/") > 0;
    all.is_available[TASK] = count_keys("tasks/") > count_keys("claims/");
    all.is_available[SLOT] = count_keys("slots/") < SLOTS_MAX;
}

void real_check_jobs(struct real_world *w, struct statemachine *sm)
{
    const struct list_query query = { .prefix = slice_text("jobs/") };
    struct list_result list = { 0 };
    struct kv_item job;
    uint64_t work = UINT64_MAX;
    if (!w->options.waiters)
        return;
    MUST(statemachine_list(sm, kv_view_at(statemachine_revision(sm)), &query, &list, &work) == OK,
         "the state cannot be read");
    for (struct slice rest = encoded_items_slice(&list.items); rest.size > 0;
         kv_items_next(&rest, &job))
        take_job(rest, "the final state");
    list_result_clear(&list);
    for (uint32_t id = 0; id < all.n_requests; id++)
        MUST(!requests[id].is_job_queued, "I33: the job of request %u is lost", id);
}

/* ---- answers */

/* Returns true if `a` is certainly ahead of `b` in the same line.  A waiter's place is fixed at
 * some moment between `submitted_ms` and `queued_ms`. */
static bool is_ahead(const struct request *a, const struct request *b)
{
    return a->node == b->node && a->resource == b->resource && a->action == b->action &&
           a->queued_ms + b->waited_before_ms < b->submitted_ms + a->waited_before_ms;
}

/* A node sets the op's deadline whenever it makes an attempt. */
static uint64_t last_attempt_ms(const struct request *request)
{
    return request->op.deadline_ms - request->op.write.attempt_ms;
}

/* The attempts of one round are in flight together, and a fault can hit only the first of them.  So
 * a waiter may be served before an earlier one, but it must not be attempted before it. */
static void check_order(struct real_world *w, const struct request *served)
{
    uint64_t attempt_ms = last_attempt_ms(served);
    for (struct request *other = NULL; (other = next_open(w, other)) != NULL;) {
        /* If an earlier copy of `other` has been applied, it has had its turn. */
        if (!is_waiting(w, other) || other->action != TAKE || other->applied != 0)
            continue;
        w->coverage[REAL_WAITS_IN_ORDER] += is_ahead(served, other);
        MUST(!is_ahead(other, served) || other->queued_ms >= attempt_ms ||
                 last_attempt_ms(other) >= attempt_ms,
             "I33: request %u overtakes request %u at n%u", id_of(served), id_of(other),
             served->node + 1);
    }
}

static void check_end_of_wait(struct real_world *w, const struct request *request)
{
    const struct node *node = w->node[request->node].node;
    if (!was_ready(request, request->op.write.result)) {
        MUST(is_time_up(w, request) && !request->is_poll,
             "I33: request %u is applied without its %s, although it should wait", id_of(request),
             resource_names[request->resource]);
        w->coverage[REAL_WAITS_TIMED_OUT]++;
        return;
    }
    if (request->queued_ms == 0 || is_time_up(w, request))
        return;
    if (request->action == TAKE)
        check_order(w, request);
    w->coverage[REAL_WAITS_SERVED]++;
    w->coverage[REAL_WAITS_FORWARDED] += request->op.write.forwarded.request != 0;
    w->coverage[REAL_WAITS_ACROSS_TERMS] += node->term != request->queued_term;
    w->coverage[REAL_WAITS_ACROSS_INSTALLS] +=
        node->stats.snapshots_installed != request->queued_installs;
}

static void on_applied(struct real_world *w, const struct request *request)
{
    const struct command_result *result = request->op.write.result;
    MUST(request->action == READ ||
             (request->applied != 0 && checksum_of(result) == request->result_checksum),
         "I33: n%u answers request %u with a result that the log does not have", request->node + 1,
         id_of(request));
    if (result->replayed)
        w->coverage[REAL_WAITS_REPLAYED]++;
    else if (request->wait_ms > 0)
        check_end_of_wait(w, request);
}

static void on_not_applied(struct real_world *w, struct request *request)
{
    const struct op *op = &request->op;
    MUST(request->applied == 0 || request->had_unknown_outcome,
         "I33: n%u reports request %u as not applied (%s), but entry %" PRIu64 " has applied it",
         request->node + 1, id_of(request), err_name(op->err), request->applied);
    if (op->err == ERR_NOT_READY) {
        MUST(request->is_poll && is_time_up(w, request), "I33: request %u stops waiting early",
             id_of(request));
        request->waited_before_ms += op->write.waited_us / 1000;
        request->must_resend = true;
        w->coverage[REAL_WAITS_POLLED]++;
    } else if (request->queued_ms != 0) {
        w->coverage[is_cancelled(request) ? REAL_WAITS_CANCELLED : REAL_WAITS_FAILED]++;
    }
}

static void done(struct op *op)
{
    struct real_world *w = real_world();
    struct request *request = op->user;
    struct real_node *m = &w->node[request->node];
    enum outcome outcome = m->dying ? OUTCOME_UNKNOWN : op->outcome;
    if (!m->dying)
        real_check_commit(w, m);
    TRACE("%10" PRIu64 "  request %u ends: outcome=%d (%s)", w->now_us, id_of(request),
          (int)outcome, err_name(op->err));
    request->is_unanswered = false;
    if (outcome == OUTCOME_APPLIED)
        on_applied(w, request);
    else if (outcome == OUTCOME_NOT_APPLIED)
        on_not_applied(w, request);
    else
        request->had_unknown_outcome = true;
    request->must_resend |= request->is_idempotent && outcome != OUTCOME_APPLIED;
    op_clear(op);
}

/* ---- wake-ups */

/* A node may delay a waiter whose condition holds only while it has a read or a write in flight, or
 * holds a turn for a follower.  So a lost wake-up shows at once, before another change hides it. */
static bool has_reason_to_delay(const struct real_world *w, const struct real_node *m)
{
    const struct node *node = m->node;
    bool may_hold_turn = node->stats.forwarded_in > 0;
    return m->applied < w->committed || node->n_reads > 0 || node->n_writes > 0 || may_hold_turn ||
           node->modes.installing;
}

void real_waiters_turn(struct real_world *w, const struct real_node *m)
{
    if (!w->options.waiters)
        return;
    for (struct request *request = NULL; (request = next_open(w, request)) != NULL;) {
        if (request->node != m->self)
            continue;
        bool is_waiter = request->op.done != done; /* waiters.c intercepts the completion */
        if (is_waiter && request->queued_ms == 0) {
            request->queued_ms = real_local_ms(m);
            request->queued_term = m->node->term;
            request->queued_installs = m->node->stats.snapshots_installed;
        }
        MUST(!is_waiting(w, request) || !all.is_available[request->resource] ||
                 has_reason_to_delay(w, m),
             "I33: n%u is idle, although there is a %s for request %u", m->self + 1,
             resource_names[request->resource], id_of(request));
    }
}

/* ---- requests */

static struct kv_op on_prefix(enum kv_op_type type, const char *prefix, struct slice value)
{
    return (struct kv_op){ type, SCOPE_PREFIX, .key = slice_text(prefix), .value = value };
}

static struct kv_op supplying_op(enum resource resource, struct slice name)
{
    const struct slice none = { 0 };
    if (resource == JOB)
        return on_prefix(KV_APPEND, "jobs/", name);
    if (resource == SLOT)
        return on_prefix(KV_POP, "slots/", none);
    return count_keys("tasks/") < TASKS_MAX ? on_prefix(KV_APPEND, "tasks/", none)
                                            : on_prefix(KV_POP, "claims/", none);
}

static struct blob *program_of(const struct request *request, struct slice name)
{
    const struct slice none = { 0 };
    const struct kv_op get_name = { KV_GET, .key = name };
    struct kv_op ops[] = { on_prefix(KV_POP, "jobs/", none), get_name, get_name };
    if (request->action == SUPPLY) {
        ops[0] = supplying_op(request->resource, name);
    } else if (request->resource == TASK) {
        ops[0].key = slice_text("tasks/");
        ops[0].to = slice_text("claims/");
        ops[0].lease = FIRST_LEASE + id_of(request);
        ops[0].ttl_ms = 10 * LONG_MS;
    } else if (request->resource == SLOT) {
        ops[0] = on_prefix(KV_GUARD, "slots/", none);
        ops[0].aspect = ASPECT_COUNT;
        ops[0].relation = RELATION_LT;
        ops[0].number = SLOTS_MAX;
        if (request->action == TAKE)
            ops[1] = on_prefix(KV_APPEND, "slots/", none);
        return command_encode_txn(ops, 1, 1, 1);
    }
    return command_encode_program(ops, 2);
}

static struct blob *command_of(const struct request *request)
{
    char name[NAME_SIZE];
    snprintf(name, sizeof name, "request/%u", id_of(request));
    struct blob *program = program_of(request, slice_text(name));
    struct blob *flagged = command_encode_must_be_ready(blob_slice(program), request->wait_ms > 0);
    blob_unref(program);
    if (!request->is_idempotent)
        return flagged;
    const struct idempotency idempotency = { slice_text(name), .window_ms = 10 * LONG_MS };
    struct blob *command = command_encode_idempotent(&idempotency, blob_slice(flagged));
    blob_unref(flagged);
    return command;
}

static void submit(struct real_world *w, struct request *request, uint32_t node,
                   uint32_t timeout_ms)
{
    static const char *const actions[] = { "supply", "take", "read" };
    uint64_t now_ms = real_local_ms(&w->node[node]);
    request->node = node;
    request->boot_id = w->node[node].boot_id;
    request->is_unanswered = true;
    request->must_resend = false;
    request->submitted_ms = now_ms;
    request->queued_ms = 0;
    request->op = (struct op){ .type = OP_WRITE,
                               .deadline_ms = now_ms + timeout_ms,
                               .write = { .command = command_of(request),
                                          .wait_until_ms =
                                              request->wait_ms > 0 ? now_ms + request->wait_ms : 0,
                                          .attempt_ms = timeout_ms,
                                          .is_poll = request->is_poll,
                                          .waited_before_ms = request->waited_before_ms },
                               .done = done,
                               .user = request };
    TRACE("%10" PRIu64 "  request %u: %s a %s wait_ms=%" PRIu64 " poll=%d idempotent=%d on n%u",
          w->now_us, id_of(request), actions[request->action], resource_names[request->resource],
          request->wait_ms, request->is_poll, request->is_idempotent, node + 1);
    real_submit_op(w, node, &request->op);
}

static struct request *request_new(enum action action, enum resource resource, uint64_t wait_ms)
{
    MUST(all.n_requests < REQUESTS_MAX, "the simulator has too few requests");
    struct request *request = &requests[all.n_requests++];
    *request = (struct request){ .action = action, .resource = resource, .wait_ms = wait_ms };
    return request;
}

/* ---- clients during the faults */

static struct request *draw_waiter(struct real_world *w, enum resource resource)
{
    struct sim_random *r = &w->random;
    uint32_t short_ms = sim_between(r, 100, 1000) * machine_slowness(&w->machine);
    enum action action = resource == SLOT && sim_below(r, 6) == 0 ? READ : TAKE;
    struct request *request = request_new(action, resource, sim_below(r, 2) ? LONG_MS : short_ms);
    request->is_poll = request->wait_ms < LONG_MS && sim_below(r, 2) == 0;
    /* The model does not know how much space a stored result takes. */
    request->is_idempotent = action == TAKE && !w->options.small_disks &&
                             all.n_idempotent < IDEMPOTENT_MAX && sim_below(r, 4) == 0;
    all.n_idempotent += request->is_idempotent;
    return request;
}

/* Keeps supply and demand close, so that each condition often comes true and false. */
static struct request *draw_request(struct real_world *w)
{
    struct sim_random *r = &w->random;
    enum resource resource = sim_below(r, 3) == 0 ? sim_below(r, RESOURCES) : all.favourite;
    uint32_t n_open = 0, n_waiting = 0;
    for (struct request *request = NULL; (request = next_open(w, request)) != NULL;) {
        n_open++;
        n_waiting += request->queued_ms != 0 && request->resource == resource;
    }
    if (n_open >= OPEN_MAX || all.n_requests >= REQUESTS_IN_FAULTS_MAX)
        return NULL;
    if (sim_chance(r, n_waiting > w->options.n ? 600 : 200))
        return request_new(SUPPLY, resource, 0);
    return sim_below(r, 8) == 0 ? request_new(TAKE, resource, 0) : draw_waiter(w, resource);
}

static struct request *first_to_resend(const struct real_world *w)
{
    while (all.first_open < all.n_requests && !is_open(w, &requests[all.first_open]) &&
           !requests[all.first_open].must_resend)
        all.first_open++;
    for (uint32_t id = all.first_open; id < all.n_requests; id++)
        if (requests[id].must_resend)
            return &requests[id];
    return NULL;
}

static void cancel(struct real_world *w, struct request *request)
{
    TRACE("%10" PRIu64 "  request %u is cancelled", w->now_us, id_of(request));
    request->op.cancelled = true;
}

static void plan_next(struct real_world *w)
{
    uint32_t pause_us = sim_below(&w->random, 40000 * machine_slowness(&w->machine));
    sim_heap_add(&w->heap, w->now_us + pause_us, REAL_WAITER, 0, 0, 0);
}

void real_waiters_next(struct real_world *w)
{
    uint32_t node = sim_below(&w->random, w->options.n);
    plan_next(w);
    for (struct request *request = NULL; (request = next_open(w, request)) != NULL;)
        if (sim_chance(&w->random, 5))
            cancel(w, request);
    for (uint32_t n = sim_between(&w->random, 1, 3);
         n > 0 && real_is_up(w, node) && !w->node[node].paused; n--) {
        struct request *request = first_to_resend(w);
        if (request == NULL || sim_below(&w->random, 2) == 0)
            request = draw_request(w);
        if (request != NULL)
            submit(w, request, node, w->options.timeout_ms);
    }
}

void real_waiters_begin(struct real_world *w)
{
    memset(&all, 0, sizeof all);
    if (!w->options.waiters)
        return;
    all.favourite = sim_below(&w->random, RESOURCES);
    all.is_available[SLOT] = true;
    plan_next(w);
}

void real_waiters_end(void)
{
    for (struct request *request = requests; request < &requests[all.n_requests]; request++) {
        real_world()->coverage[REAL_WAITS_UNKNOWN] +=
            request->wait_ms > 0 && request->has_taken && request->had_unknown_outcome;
        op_clear(&request->op); /* A node that panics can drop an op. */
    }
    all.n_requests = 0;
}

/* ---- after healing */

static const struct request *first_due(const struct real_world *w)
{
    for (struct request *request = NULL; (request = next_open(w, request)) != NULL;)
        if (!is_waiting(w, request) || all.is_available[request->resource])
            return request;
    return NULL;
}

void real_must_wake_waiters(struct real_world *w, uint64_t patience_us)
{
    uint64_t end_us = w->now_us + patience_us;
    for (const struct request *due; (due = first_due(w)) != NULL; real_run_event(w))
        MUST(w->now_us < end_us, "I33: request %u at n%u does not end after healing", id_of(due),
             due->node + 1);
}

static bool serves_clients(const struct real_world *w, uint32_t i)
{
    return real_is_up(w, i) && real_is_member(w, i) && !real_is_witness(w, i) &&
           !w->node[i].corrupted;
}

static bool has_waiter(const struct real_world *w, uint32_t node)
{
    for (struct request *request = NULL; (request = next_open(w, request)) != NULL;)
        if (request->node == node && request->resource == all.favourite && request->action == TAKE)
            return true;
    return false;
}

/* Returns a node that has served no waiter since the entry `first`, or -1. */
static int find_starved_node(const struct real_world *w, raft_index first)
{
    bool has_served[SIM_NODES_MAX] = { false };
    for (const struct request *request = requests; request < &requests[all.n_requests]; request++)
        has_served[request->node] |= request->has_taken && request->applied >= first;
    for (uint32_t i = 0; i < w->options.n; i++)
        if (serves_clients(w, i) && !has_served[i])
            return (int)i;
    return -1;
}

/* Each node always has a waiter, and gets its turn although supplies come one at a time. */
static void must_take_turns(struct real_world *w, uint64_t patience_us)
{
    enum { PAUSE_US = 100000 };
    uint32_t timeout_ms = (uint32_t)(patience_us / 2000), n_supplies = 0;
    raft_index first = UINT64_MAX;
    for (int starved; (starved = find_starved_node(w, first)) >= 0;) {
        MUST(n_supplies <= 4 * w->options.n, "I33: the waiters at n%d get none of %u %ss",
             starved + 1, n_supplies, resource_names[all.favourite]);
        for (uint32_t i = 0; i < w->options.n; i++)
            if (serves_clients(w, i) && !has_waiter(w, i))
                submit(w, request_new(TAKE, all.favourite, LONG_MS), i, timeout_ms);
        for (uint64_t end_us = w->now_us + PAUSE_US; w->now_us < end_us;)
            real_run_event(w);
        real_must_wake_waiters(w, patience_us);
        if (all.is_available[all.favourite] || real_leader(w) < 0)
            continue;
        first = min_u64(first, w->committed + 1);
        submit(w, request_new(SUPPLY, all.favourite, 0), (uint32_t)real_leader(w), timeout_ms);
        real_must_wake_waiters(w, patience_us);
        n_supplies++;
    }
    w->coverage[REAL_WAITS_TURNS]++;
}

void real_must_serve_all_nodes(struct real_world *w, uint64_t patience_us)
{
    if (!w->options.waiters)
        return;
    w->keeps_order = true; /* A leader drops a forwarded write that a later one has overtaken. */
    real_must_wake_waiters(w, patience_us);
    if (!w->options.small_disks) /* A node with a full disk sends its waiters away. */
        must_take_turns(w, patience_us);
    for (struct request *request = NULL; (request = next_open(w, request)) != NULL;)
        cancel(w, request);
    real_must_wake_waiters(w, patience_us);
    w->keeps_order = false;
}
