/* statemachine.c - loads the state at startup and flushes it in batches.
 *
 * The meta rows go with every batch, in the same transaction as the changes of the entries up to
 * the applied index that they record: never one without the other. */
#include "statemachine_private.h"

#include <holdfast/text.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- meta: readable text; numbers are decimal, the digest is hexadecimal */

enum { META_TEXT_SIZE = 48, META_ROWS = 4 };

static const char *const meta_names[META_ROWS] = { "applied_index", "applied_term", "revision",
                                                   "keys" };
static const char *const divergence_names[] = { [DIVERGENCE_UNDECIDED] = "undecided ",
                                           [DIVERGENCE_CONFIRMED] = "differs " };

static enum err get_text(struct statemachine *sm, const char *name, struct slice *text)
{
    return sm->store->ops->get(sm->store, TABLE_META, slice_text(name), text);
}

/* Call after load_meta. */
static enum err load_digest(struct statemachine *sm)
{
    struct slice text;
    uint64_t digest;
    enum err err = get_text(sm, "digest", &text);
    if (err == ERR_NOT_FOUND)
        return sm->applied == 0 ? OK : ERR_CORRUPT;
    if (err == OK && !text_read_id(text, &digest))
        err = ERR_CORRUPT;
    if (err == OK)
        sm->sum = digest - digest_counts(sm->revision, sm->keys);
    return err;
}

static enum err load_divergence(struct statemachine *sm)
{
    struct slice text;
    enum err err = get_text(sm, "divergence", &text);
    if (err != OK)
        return err == ERR_NOT_FOUND ? OK : err;
    for (int divergence = DIVERGENCE_UNDECIDED; divergence <= DIVERGENCE_CONFIRMED; divergence++) {
        size_t size = strlen(divergence_names[divergence]);
        struct slice name = slice_of(divergence_names[divergence], size);
        if (!slice_has_prefix(text, name))
            continue;
        text = slice_of((const char *)text.data + size, text.size - size);
        sm->divergence = (enum state_divergence)divergence;
        return text_read_number(text, &sm->divergence_index) ? OK : ERR_CORRUPT;
    }
    return ERR_CORRUPT;
}

/* All rows are there, or none in a store that has never seen a batch. */
static enum err load_meta(struct statemachine *sm)
{
    uint64_t numbers[META_ROWS] = { 0, 0, 1, 0 };
    unsigned found = 0;
    for (unsigned i = 0; i < META_ROWS; i++) {
        struct slice text;
        enum err err = get_text(sm, meta_names[i], &text);
        if (err == ERR_NOT_FOUND)
            continue;
        if (err != OK)
            return err;
        if (!text_read_number(text, &numbers[i]))
            return ERR_CORRUPT;
        found++;
    }
    if ((found != 0 && found != META_ROWS) || numbers[2] == 0)
        return ERR_CORRUPT;
    sm->applied = sm->durable = numbers[0];
    sm->applied_term = numbers[1];
    sm->revision = numbers[2];
    sm->keys = numbers[3];
    return OK;
}

static void put_text(struct statemachine *sm, const char *name, const char *text)
{
    size_t size = strlen(text);
    memcpy(pending_put(&sm->open, TABLE_META, slice_text(name), size), text, size);
}

static void put_divergence(struct statemachine *sm)
{
    char text[META_TEXT_SIZE];
    sm->divergence_unsaved = false;
    if (sm->divergence == DIVERGENCE_NONE) {
        pending_delete(&sm->open, TABLE_META, slice_text("divergence"));
        return;
    }
    snprintf(text, sizeof text, "%s%" PRIu64, divergence_names[sm->divergence],
             sm->divergence_index);
    put_text(sm, "divergence", text);
}

static void put_meta(struct statemachine *sm)
{
    char text[META_TEXT_SIZE];
    const uint64_t numbers[META_ROWS] = { sm->applied, sm->applied_term, sm->revision, sm->keys };
    for (unsigned i = 0; i < META_ROWS; i++) {
        snprintf(text, sizeof text, "%" PRIu64, numbers[i]);
        put_text(sm, meta_names[i], text);
    }
    snprintf(text, sizeof text, "%016" PRIx64, statemachine_digest(sm));
    put_text(sm, "digest", text);
    identities_save_clock(sm);
    history_prepare(sm);
    if (sm->divergence_unsaved)
        put_divergence(sm);
}

/* ---- load and free */

enum err statemachine_new(struct state_store *store, struct statemachine **out)
{
    struct statemachine *sm = memory_new(sizeof *sm);
    sm->store = store;
    sm->job.owner = sm;
    pending_init(&sm->stage);
    pending_init(&sm->open);
    pending_init(&sm->sealed);

    enum err err = view_open_store(sm);
    if (err == OK)
        err = load_meta(sm);
    if (err == OK)
        err = history_load_compacted(sm);
    if (err == OK)
        err = load_digest(sm);
    if (err == OK)
        err = load_divergence(sm);
    if (err == OK)
        err = history_load(sm);
    if (err == OK)
        err = members_load(sm);
    leases_init(sm);
    idempotency_init(sm);
    if (err == OK)
        err = identities_load(sm);
    if (err == OK)
        err = configuration_load(sm);
    view_close_store(sm);
    if (err != OK) {
        statemachine_free(sm);
        sm = NULL;
    }
    *out = sm;
    return err;
}

void statemachine_free(struct statemachine *sm)
{
    if (sm == NULL)
        return;
    ASSERT(!sm->reading);
    apply_fini(sm);
    members_fini(sm);
    identities_fini(sm);
    leases_fini(sm);
    idempotency_fini(sm);
    history_fini(&sm->history);
    past_fini(sm);
    pending_clear(&sm->stage);
    pending_clear(&sm->open);
    pending_clear(&sm->sealed);
    free(sm->job.changes);
    free(sm);
}

/* ---- accessors */

raft_index statemachine_applied(const struct statemachine *sm)
{
    return sm->applied;
}

uint64_t statemachine_revision(const struct statemachine *sm)
{
    return sm->revision;
}

uint64_t statemachine_keys(const struct statemachine *sm)
{
    return sm->keys;
}

size_t statemachine_pending_bytes(const struct statemachine *sm)
{
    return sm->open.bytes + sm->sealed.bytes;
}

size_t statemachine_unsaved_bytes(const struct statemachine *sm)
{
    return statemachine_pending_bytes(sm) + sm->history.open_bytes + sm->history.sealed_bytes;
}

size_t statemachine_pending_rows(const struct statemachine *sm)
{
    return sm->open.n + sm->sealed.n;
}

raft_index statemachine_durable(const struct statemachine *sm)
{
    return sm->durable;
}

bool statemachine_unsaved(const struct statemachine *sm)
{
    return !sm->failed && (sm->applied != sm->durable || sm->bootstrapped ||
                           sm->divergence_unsaved || sm->history.excess);
}

bool statemachine_urgent(const struct statemachine *sm)
{
    return sm->divergence_unsaved || sm->urgent;
}

enum state_divergence statemachine_divergence(const struct statemachine *sm)
{
    return sm->divergence;
}

raft_index statemachine_divergence_index(const struct statemachine *sm)
{
    return sm->divergence_index;
}

void statemachine_set_divergence(struct statemachine *sm, enum state_divergence divergence,
                                 raft_index index)
{
    sm->divergence = divergence;
    sm->divergence_index = index;
    sm->divergence_unsaved = true;
}

bool statemachine_sealed(const struct statemachine *sm)
{
    return sm->sealed_out;
}

/* ---- batches */

struct state_job *statemachine_seal(struct statemachine *sm, raft_index *applied)
{
    ASSERT(!sm->sealed_out && !sm->reading);
    if (!statemachine_unsaved(sm))
        return NULL;
    sm->urgent = false;
    sm->bootstrapped = false;
    past_forget(sm);
    put_meta(sm);
    sm->sealed = sm->open;
    pending_init(&sm->open);
    sm->sealed_applied = sm->applied;
    sm->sealed_out = true;

    sm->job.n = sm->sealed.n;
    sm->job.changes =
        memory_grow(sm->job.changes, sm->job.n + sm->history.n_open, sizeof *sm->job.changes);
    pending_changes(&sm->sealed, sm->job.changes);
    history_seal(&sm->history, &sm->job);
    *applied = sm->sealed_applied;
    return &sm->job;
}

void statemachine_flushed(struct statemachine *sm, struct state_job *job)
{
    ASSERT(sm->sealed_out && job == &sm->job && !sm->reading);
    pending_clear(&sm->sealed);
    history_flushed(&sm->history, job);
    free(sm->job.changes);
    sm->job.changes = NULL;
    sm->job.n = 0;
    sm->durable = sm->sealed_applied;
    sm->sealed_out = false;
}
