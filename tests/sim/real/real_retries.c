/* real_retries.c - clients that repeat their writes with an idempotency key, at any node and
 * without waiting for the earlier copies.
 *
 * Some count: every answer to the nth increment must be n (I21).  The others take turns at a lock,
 * a key with a time to live: the times that were promised to its holders must not overlap (I22).
 * As in I19, such a key may end early if wrong wall clocks have looked like an outage. */
#include "tests/sim/real/real.h"

#include <wire/command/command_header.h>

#include <inttypes.h>
#include <stdlib.h>

enum { COUNTERS = 2, CLIENTS = 5, HOLDS_MAX = 1024, NAME_SIZE = 24 };

static struct client {
    uint64_t request; /* its number is the key; 0: none */
    uint64_t begun_us;
    uint32_t unanswered; /* copies, with those whose outcome is unknown */
    char done[NAME_SIZE];
    uint64_t count;
    struct hold *hold; /* the next request releases it */
} clients[CLIENTS];
static uint64_t last_request, last_lease;

static struct hold {
    uint64_t token, asked_us, from_us, until_us;
    uint64_t outage_us; /* mistaken_outage_us at `from_us` */
} holds[HOLDS_MAX];
static uint32_t n_holds;
static uint64_t mistaken_outage_us; /* when the latest was committed */

struct copy {
    struct op op;
    uint32_t node, boot_id, client_id;
    uint64_t request, count;
};

/* ---- answers */

static bool may_follow(const struct hold *earlier, const struct hold *later)
{
    return earlier->until_us <= later->from_us || earlier->asked_us < later->outage_us;
}

static void take_lock(struct real_world *w, struct client *client, uint64_t token)
{
    MUST(n_holds < HOLDS_MAX, "the simulator has too few holds");
    struct hold *new = client->hold = &holds[n_holds++];
    *new = (struct hold){ token, client->begun_us, w->now_us,
                          client->begun_us + real_lease_promised_us(w), mistaken_outage_us };
    for (const struct hold *old = holds; old < new; old++)
        MUST(old->token < token ? may_follow(old, new) : may_follow(new, old),
             "I22: the lock is held with tokens %" PRIu64 " and %" PRIu64, old->token, token);
    w->coverage[REAL_LOCKS_TAKEN]++;
}

static void answered(struct real_world *w, const struct copy *copy)
{
    struct client *client = &clients[copy->client_id];
    const struct command_result *result = copy->op.write.result;
    MUST(result == NULL || result->err == OK, "I21: a repeated write fails with %s",
         err_name(copy->op.err));
    if (result != NULL && copy->client_id < COUNTERS)
        MUST(result->results[0].version == copy->count,
             "I21: after increment %" PRIu64 " the counter is %" PRIu64, copy->count,
             result->results[0].version);
    w->coverage[REAL_REPLAYED] += result != NULL && result->replayed;
    if (copy->request != client->request)
        return;
    if (--client->unanswered == 0)
        snprintf(client->done, sizeof client->done, "%" PRIu64, client->request);
    /* If no copy was applied, the same write may come with a new key. */
    if (result != NULL || client->unanswered == 0)
        client->request = 0;
    if (result == NULL)
        return;
    if (copy->client_id < COUNTERS)
        client->count++;
    else if (client->hold != NULL)
        client->hold = NULL;
    else if (!result->otherwise)
        take_lock(w, client, result->results[1].revision);
}

static void done(struct op *op)
{
    struct real_world *w = real_world();
    struct copy *copy = op->user;
    const struct real_node *m = &w->node[copy->node];
    bool heard = !m->dying && m->boot_id == copy->boot_id && sim_below(&w->random, 8) != 0;
    if (heard && op->outcome != OUTCOME_UNKNOWN)
        answered(w, copy);
    op_clear(op);
    free(copy);
}

void real_retries_committed(const struct real_world *w, const struct record *record)
{
    if (real_clocks_mistook_outage(record))
        mistaken_outage_us = w->now_us;
}

/* ---- requests */

static struct blob *command_of(const struct real_world *w, uint32_t client_id)
{
    static const char *const counters[COUNTERS] = { "count/0", "count/1" };
    struct client *client = &clients[client_id];
    struct slice lock = slice_text("locks/l");
    struct kv_op ops[] = {
        { .type = KV_GUARD, .key = lock, .aspect = ASPECT_EXISTS, .relation = RELATION_EQ },
        { .type = KV_SET, .key = lock, .lease = ++last_lease, .ttl_ms = LEASE_TTL_MIN_MS },
    };
    uint32_t n_if = client_id >= COUNTERS;
    if (client_id < COUNTERS) {
        ops[0] =
            (struct kv_op){ .type = KV_ADD, .key = slice_text(counters[client_id]), .number = 1 };
    } else if (client->hold != NULL) {
        ops[0].aspect = ASPECT_REVISION;
        ops[0].number = client->hold->token;
        ops[1] = (struct kv_op){ .type = KV_DELETE, .key = lock };
        if (client->hold->until_us > w->now_us)
            client->hold->until_us = w->now_us;
    }
    char key[NAME_SIZE];
    snprintf(key, sizeof key, "%" PRIu64, client->request);
    struct idempotency idempotency = { slice_text(key), slice_text(client->done), client_id,
                                       3600 * 1000 };
    struct blob *txn = command_encode_txn(ops, n_if, 1, 0);
    struct blob *command = command_encode_idempotent(&idempotency, blob_slice(txn));
    blob_unref(txn);
    return command;
}

static void plan_next(struct real_world *w)
{
    sim_heap_add(&w->heap, w->now_us + sim_below(&w->random, 80000), REAL_RETRY, 0, 0, 0);
}

void real_retries_begin(struct real_world *w)
{
    memset(clients, 0, sizeof clients);
    last_request = last_lease = mistaken_outage_us = n_holds = 0;
    if (w->seed % 6 == 3) /* never with real_leases.c, which has the same ids */
        plan_next(w);
}

void real_retries_next(struct real_world *w)
{
    uint32_t node = sim_below(&w->random, w->options.n), client_id = sim_below(&w->random, CLIENTS);
    struct client *client = &clients[client_id];
    plan_next(w);
    if (!real_is_up(w, node) || w->node[node].paused)
        return;
    if (client->request == 0) {
        client->request = ++last_request;
        client->begun_us = w->now_us;
        client->unanswered = 0;
        if (sim_below(&w->random, 4) == 0) /* it lets the lock expire */
            client->hold = NULL;
    } else if (sim_below(&w->random, 2) == 0) {
        return;
    }
    client->unanswered++;
    struct copy *copy = memory_new(sizeof *copy);
    *copy = (struct copy){ .node = node,
                           .boot_id = w->node[node].boot_id,
                           .client_id = client_id,
                           .request = client->request,
                           .count = client->count + 1 };
    copy->op = (struct op){
        .type = OP_WRITE, .done = done, .user = copy, .write.command = command_of(w, client_id)
    };
    copy->op.deadline_ms = real_local_ms(&w->node[node]) + sim_between(&w->random, 50, 1000);
    real_submit_op(w, node, &copy->op);
}
