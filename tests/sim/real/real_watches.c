/* real_watches.c - clients that watch, and resume at another node now and then, or when theirs
 * fails.
 *
 * Some watch all keys.  Each revision changes something, so each must come, once and in order
 * (I20), and the same to all of them.  Others watch a single key: they must get just those
 * revisions in which the others saw it change. */
#include "tests/sim/real/real.h"

#include <inttypes.h>
#include <stdlib.h>

enum { WATCHERS = 4, ALL_KEYS = 2 };

static struct {
    uint64_t next; /* the first revision that it has not seen; 0: none yet */
    bool busy;
} watchers[WATCHERS];

/* What is known of each revision. */
static struct {
    uint64_t hash; /* of its changes; 0: not seen yet */
    bool touched[REAL_KEYS_MAX];
    bool claimed[REAL_KEYS_MAX],
        claim[REAL_KEYS_MAX]; /* a watcher of that key has passed it: it was changed, or not */
} truth[REAL_LOG_MAX];

struct query {
    struct op op;
    struct watch_cursor watch;
    uint32_t node, boot_id, client_id;
};

static void compare(const struct real_world *w, uint64_t revision, uint32_t key)
{
    if (truth[revision].hash != 0 && truth[revision].claimed[key])
        MUST(truth[revision].claim[key] == truth[revision].touched[key],
             "I20: revision %" PRIu64 " %s %s, but its watcher saw otherwise", revision,
             truth[revision].touched[key] ? "changes" : "does not change", w->key[key]);
}

/* Takes the changes of one revision off the page.  Returns the revision; 0 at the end. */
static uint64_t next_revision(const struct real_world *w, const struct encoded_items *page,
                              size_t *at, uint64_t *hash, bool touched[REAL_KEYS_MAX])
{
    struct kv_change change;
    uint64_t revision = 0;
    size_t from = *at;
    memset(touched, 0, REAL_KEYS_MAX * sizeof *touched);
    for (size_t next = *at; encoded_items_next_change(page, &next, &change); *at = next) {
        if (revision != 0 && change.item.revision != revision)
            break;
        revision = change.item.revision;
        for (uint32_t k = 0; k < w->options.keys; k++)
            touched[k] = touched[k] || slice_equal(change.item.key, slice_text(w->key[k]));
    }
    if (revision != 0)
        *hash = checksum(1, slice_of(page->bytes + from, *at - from));
    return revision;
}

static void see_revision(struct real_world *w, const struct query *query, uint64_t revision,
                         uint64_t hash, const bool touched[REAL_KEYS_MAX])
{
    uint64_t *next = &watchers[query->client_id].next;
    MUST(revision == *next,
         "I20: n%u reports revision %" PRIu64 " to a watcher that expects %" PRIu64,
         query->node + 1, revision, *next);
    MUST(truth[revision].hash == 0 || truth[revision].hash == hash,
         "I20: n%u reports other changes in revision %" PRIu64, query->node + 1, revision);
    truth[revision].hash = hash;
    memcpy(truth[revision].touched, touched, sizeof truth[revision].touched);
    for (uint32_t k = 0; k < w->options.keys; k++)
        compare(w, revision, k);
    *next = revision + 1;
    w->coverage[REAL_WATCHED]++;
}

static void see_all(struct real_world *w, const struct query *query)
{
    bool touched[REAL_KEYS_MAX];
    uint64_t revision, hash;
    for (size_t at = 0;
         (revision = next_revision(w, &query->op.watch.changes, &at, &hash, touched)) != 0;)
        see_revision(w, query, revision, hash, touched);
}

/* All from `from` on, up to what the watch has scanned, was changed in these revisions, and in no
 * other. */
static void see_key(struct real_world *w, const struct query *query, uint64_t from, uint32_t key)
{
    const struct encoded_items *page = &query->op.watch.changes;
    bool touched[REAL_KEYS_MAX];
    size_t at = 0;
    uint64_t hash, changed = next_revision(w, page, &at, &hash, touched);
    for (uint64_t revision = from; revision < query->watch.next.revision && revision < REAL_LOG_MAX;
         revision++) {
        truth[revision].claimed[key] = true;
        truth[revision].claim[key] = changed == revision;
        if (changed == revision)
            changed = next_revision(w, page, &at, &hash, touched);
        compare(w, revision, key);
    }
    MUST(changed == 0, "I20: n%u repeats a revision, or reports one that it has passed",
         query->node + 1);
}

static void plan_next(struct real_world *w, uint32_t client_id)
{
    sim_heap_add(&w->heap, w->now_us + sim_below(&w->random, 30000), REAL_WATCH, client_id, 0, 0);
}

static void done(struct op *op)
{
    struct real_world *w = real_world();
    struct query *query = op->user;
    const struct real_node *m = &w->node[query->node];
    struct watch_cursor *watch = &query->watch;
    uint64_t *next = &watchers[query->client_id].next, from = *next;
    watchers[query->client_id].busy = false;
    if (!m->dying && m->boot_id == query->boot_id && op->err == OK) {
        if (query->client_id < ALL_KEYS)
            see_all(w, query);
        else
            see_key(w, query, from, query->client_id % w->options.keys);
        MUST(watch->next.revision >= from, "I20: n%u goes back to revision %" PRIu64,
             query->node + 1, watch->next.revision);
        MUST(query->client_id >= ALL_KEYS || watch->next.revision == *next,
             "I20: n%u has passed revision %" PRIu64 " without reporting it", query->node + 1,
             *next);
        *next = watch->next.revision;
    } else if (!m->dying && m->boot_id == query->boot_id && op->err == ERR_COMPACTED) {
        MUST(op->watch.oldest > from, "I20: n%u has revision %" PRIu64 " and refuses it",
             query->node + 1, from);
        *next = op->watch.oldest;
        w->coverage[REAL_WATCHES_COMPACTED]++;
    }
    op_clear(op);
    free(query);
}

void real_watches_begin(struct real_world *w)
{
    memset(watchers, 0, sizeof watchers);
    memset(truth, 0, sizeof truth);
    w->coverage[REAL_WATCH_RUNS] += w->options.watches;
    for (uint32_t i = 0; i < WATCHERS && w->options.watches; i++) {
        watchers[i].next = 2; /* the first that changes something */
        plan_next(w, i);
    }
}

void real_watches_next(struct real_world *w, uint32_t client_id)
{
    uint32_t node = sim_below(&w->random, w->options.n);
    plan_next(w, client_id);
    if (watchers[client_id].busy || !real_is_up(w, node) || w->node[node].paused)
        return;
    const char *key = w->key[client_id % w->options.keys];
    struct query *query = memory_new(sizeof *query);
    *query =
        (struct query){ .node = node, .boot_id = w->node[node].boot_id, .client_id = client_id };
    query->watch.next.revision = watchers[client_id].next;
    if (client_id >= ALL_KEYS) { /* a key ends before the same with a zero behind it */
        query->watch.lower = slice_text(key);
        query->watch.upper = slice_of(key, strlen(key) + 1);
    }
    query->op = (struct op){ .type = OP_WATCH,
                             .done = done,
                             .user = query,
                             .watch.cursor = &query->watch,
                             .deadline_ms = real_local_ms(&w->node[node]) +
                                            sim_between(&w->random, 10, 1000) };
    watchers[client_id].busy = true;
    real_submit_op(w, node, &query->op);
}
